// Makes the same random system calls, some with odd arguments, on a mount and on a local directory. Every result must
// be the same, and so must the final trees.
#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <set>

#include "tests/cluster/support/cluster.h"
#include "tests/cluster/support/side.h"

namespace shoal::test {
namespace {

uint64_t Hash(std::string_view bytes) { return std::hash<std::string_view>()(bytes); }

// Returns the size and hash of the extended attribute `name`, or the error text if it can't be read.
std::string Xattr(const std::string& path, const std::string& name) {
  char value[4096];
  const ssize_t size = lgetxattr(path.c_str(), name.c_str(), value, sizeof value);
  return size < 0 ? strerror(errno) : fmt::format("{}:{:x}", size, Hash({value, static_cast<size_t>(size)}));
}

std::string Xattrs(const std::string& path) {
  char names[8192];
  const ssize_t size = llistxattr(path.c_str(), names, sizeof names);
  if (size < 0) return strerror(errno);
  std::set<std::string> all;
  for (const char* at = names; at < names + size; at += strlen(at) + 1)
    all.insert(fmt::format("{}={}", at, Xattr(path, at)));
  return fmt::format("{}", fmt::join(all, " "));
}

// Returns a line describing `root` and each path below it: mode, links, owner, extended attributes and content.
std::vector<std::string> Tree(const std::string& root) {
  std::vector<std::string> paths = {root}, lines;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(root)) paths.push_back(entry.path());
  std::ranges::sort(paths);
  for (const std::string& path : paths) {
    struct stat st {};
    EXPECT_EQ(lstat(path.c_str(), &st), 0) << path;
    std::string line = fmt::format("{}: mode {:o} links {} of {}:{} {}", path.substr(root.size()), st.st_mode,
                                   st.st_nlink, st.st_uid, st.st_gid, Xattrs(path));
    if (!S_ISDIR(st.st_mode)) line += fmt::format(" size {}", st.st_size);
    if (S_ISREG(st.st_mode)) line += fmt::format(" text {:x}", Hash(ReadFile(path)));
    if (S_ISLNK(st.st_mode)) line += " to " + std::filesystem::read_symlink(path).string();
    lines.push_back(std::move(line));
  }
  return lines;
}

// Adds rarer system calls and odd arguments to the random operations of Side (tests/cluster/support/side.h).
class Calls : public Side {
 public:
  using Side::Side;

 protected:
  std::string DoWhat(Random& random) override;

 private:
  std::string OddPath(Random& random);
  std::string OddNames(Random& random);
  std::string Make(Random& random);
  std::string OpenOddly(Random& random);
  std::string Position(Random& random);
  std::string ThroughDescriptor(Random& random);
  std::string Stream(Random& random);
  std::string Rights(Random& random);
  std::string Times(Random& random);
};

std::string Calls::DoWhat(Random& random) {
  const uint64_t what = random() % 20;
  if (what < 7) return Side::DoWhat(random);
  if (what < 10) return OddNames(random);
  if (what < 11) return Make(random);
  if (what < 13) return OpenOddly(random);
  if (what < 15) return Position(random);
  if (what < 16) return ThroughDescriptor(random);
  if (what < 17) return Stream(random);
  if (what < 19) return Rights(random);
  return Times(random);
}

std::string Calls::OddPath(Random& random) {
  const std::string path = Path(random);
  const std::string directory = path.substr(0, path.rfind('/') + 1);
  const uint64_t how = random() % 20;
  with_ += fmt::format("[{}]", how);
  switch (how) {
    case 0: return path + "/";
    case 1: return path + "/.";
    case 2: return path + "/..";
    case 3: return path + "//a";
    case 4: return directory + std::string(255, 'n');
    case 5: return directory + std::string(256, 'n');
    case 6: return directory + "\xe9\xff \n";
    case 7: return "";
    default: return path;
  }
}

std::string Calls::OddNames(Random& random) {
  const std::string path = OddPath(random), other = OddPath(random);
  const uint64_t number = random();
  const char *from = path.c_str(), *to = other.c_str();
  switch (random() % 14) {
    case 0: return "mkdir " + InWords(mkdir(from, 0755));
    case 1: return "rmdir " + InWords(rmdir(from));
    case 2: return "unlink " + InWords(unlink(from));
    case 3:
    case 4: {
      // RENAME_WHITEOUT is only used with flags that forbid replacing the target. When ext4 refuses such a replacement,
      // it still changes the directory's times, and Shoal does not.
      static constexpr unsigned kFlags[] = {0,
                                            0,
                                            RENAME_NOREPLACE,
                                            RENAME_EXCHANGE,
                                            RENAME_WHITEOUT | RENAME_NOREPLACE,
                                            RENAME_WHITEOUT | RENAME_EXCHANGE,
                                            RENAME_NOREPLACE | RENAME_EXCHANGE,
                                            8};
      const unsigned flags = kFlags[number % std::size(kFlags)];
      std::string text =
          fmt::format("rename with {} ", flags) + InWords(renameat2(AT_FDCWD, from, AT_FDCWD, to, flags));
      // Remove a whiteout at once. It is a character device, which the mount (nodev) would refuse to open.
      struct stat st {};
      const std::string left = path.substr(0, path.find_last_not_of('/') + 1);
      if (lstat(left.c_str(), &st) == 0 && S_ISCHR(st.st_mode)) text += " whiteout " + InWords(unlink(left.c_str()));
      return text;
    }
    case 5: return "link " + InWords(link(from, to));
    case 6: return "link what it leads to " + InWords(linkat(AT_FDCWD, from, AT_FDCWD, to, AT_SYMLINK_FOLLOW));
    case 7:
    case 8: {
      // None of these targets leads out of the test's tree, even if a path appends ".." to the link.
      const std::string targets[] = {"", "d", "d/../a", "d/a", "e/.", std::string(4000, 't'), "e/"};
      return "symlink " + InWords(symlink(targets[number % std::size(targets)].c_str(), from));
    }
    case 9: {
      static constexpr mode_t kTypes[] = {0, S_IFREG, S_IFSOCK, S_IFIFO, S_IFDIR, S_IFLNK};
      return "mknod " + InWords(mknod(from, kTypes[number % std::size(kTypes)] | 0644, 0));
    }
    case 10: {
      std::string target(number % 12, '\0');
      return "readlink " + InWords(readlink(from, target.data(), target.size())) + target;
    }
    case 11: {
      struct stat st {};
      if (stat(from, &st) != 0) return std::string("stat ") + strerror(errno);
      return fmt::format("stat {:o} {}", st.st_mode, S_ISDIR(st.st_mode) ? 0 : st.st_size);
    }
    case 12: return "truncate " + InWords(truncate(from, static_cast<off_t>(number % 9000) - 500));
    default: return "lstat " + Look(path);
  }
}

// Creates a directory, named pipe or file, with a random mode and umask.
std::string Calls::Make(Random& random) {
  const std::string path = Path(random);
  const uint64_t number = random();
  const auto mode = static_cast<mode_t>(number % 010000);
  static constexpr mode_t kMasks[] = {0, 022, 027, 0777};
  umask(kMasks[number / 010000 % std::size(kMasks)]);
  std::string text;
  if (number % 3 == 0) {
    text = "mkdir " + InWords(mkdir(path.c_str(), mode));
  } else if (number % 3 == 1) {
    text = "mkfifo " + InWords(mkfifo(path.c_str(), mode));
  } else {
    const int fd = open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY, mode);
    text = std::string("create ") + (fd < 0 ? strerror(errno) : "done");
    if (fd >= 0) close(fd);
  }
  umask(022);
  return fmt::format("{} {:o} {}", text, mode, Look(path));
}

std::string Calls::OpenOddly(Random& random) {
  const std::string path = OddPath(random);
  const uint64_t number = random();
  auto flags = static_cast<int>(number % 4) | O_NONBLOCK;
  static constexpr int kFlags[] = {O_CREAT, O_CREAT,    O_EXCL, O_TRUNC, O_APPEND, O_DIRECTORY,
                                   O_PATH,  O_NOFOLLOW, O_SYNC, O_DSYNC, O_NOATIME};
  for (size_t i = 0; i < std::size(kFlags); ++i) {
    if (number >> (4 + 2 * i) & 1 && number >> (5 + 2 * i) & 1) flags |= kFlags[i];
  }
  with_ += fmt::format(" with {:o}", flags);
  const int fd = open(path.c_str(), flags, 0640);
  if (fd < 0) return std::string("open ") + strerror(errno);
  std::string text = fmt::format("open {:o} {}", fcntl(fd, F_GETFL), Look(fd, ""));
  struct stat st {};
  // Skip named pipes: on a mount, writing to one does not update its times (docs/reference/posix.md).
  if (fstat(fd, &st) == 0 && !S_ISFIFO(st.st_mode)) {
    char bytes[3] = {};
    text += " read " + InWords(read(fd, bytes, sizeof bytes)) + fmt::format(" {:x}", Hash({bytes, sizeof bytes}));
    text += " write " + InWords(write(fd, "odd", 3)) + " at " + InWords(lseek(fd, 0, SEEK_CUR));
  }
  return text + " close " + InWords(close(fd));
}

// Makes a random read, write, seek or sync on an open file, and returns its result and the new file position.
std::string Calls::Position(Random& random) {
  const size_t slot = Slot(random), from = Slot(random);
  const int fd = files_[slot];
  const uint64_t number = random(), what = random() % 10;
  if (fd < 0) return "no file";
  const As as(user_ = users_[slot]);
  const auto size = 1 + number / 7 % 9000;
  const auto offset = static_cast<off_t>(number % 30'000) - 2000;
  std::string bytes(size, static_cast<char>('A' + number % 26)), text;
  iovec parts[3] = {{bytes.data(), size / 2}, {nullptr, 0}, {bytes.data() + size / 2, size - size / 2}};
  with_ += fmt::format(" {} length {}", offset, size);
  switch (what) {
    case 0: text = "readv " + InWords(readv(fd, parts, 3)) + fmt::format(" {:x}", Hash(bytes)); break;
    case 1:
    case 2: {
      static constexpr int kWhence[] = {SEEK_SET, SEEK_CUR, SEEK_END, 9};
      text = "lseek " + InWords(lseek(fd, offset, kWhence[number % 4]));
      break;
    }
    case 3: text = "writev " + InWords(writev(fd, parts, 3)); break;
    case 4: text = "append " + InWords(fcntl(fd, F_SETFL, number % 2 ? O_APPEND : 0)); break;
    case 5: {
      if (files_[from] < 0 || from == slot) return "no other file";
      off_t at = std::max<off_t>(offset, 0);
      text = "sendfile " + InWords(sendfile(fd, files_[from], number % 2 ? &at : nullptr, size));
      text += " from " + InWords(lseek(files_[from], 0, SEEK_CUR));
      break;
    }
    case 6: text = "pread " + InWords(pread(fd, bytes.data(), size, offset)) + fmt::format(" {:x}", Hash(bytes)); break;
    case 7: text = "pwritev2 " + InWords(pwritev2(fd, parts, 3, offset, number % 2 ? RWF_DSYNC : RWF_APPEND)); break;
    case 8: text = "fsync " + InWords(number % 2 ? fsync(fd) : fdatasync(fd)); break;
    default: text = "pwrite nothing " + InWords(pwrite(fd, "", 0, offset)); break;
  }
  return text + " now at " + InWords(lseek(fd, 0, SEEK_CUR));
}

// Makes a random call on a file descriptor. The file may have been unlinked since it was opened.
std::string Calls::ThroughDescriptor(Random& random) {
  const size_t slot = Slot(random);
  const int fd = files_[slot];
  const std::string path = Path(random);
  const uint64_t number = random(), what = random() % 9;
  if (fd < 0) return "no file";
  const As as(user_ = users_[slot]);
  const std::string self = "/proc/self/fd/" + std::to_string(fd);
  switch (what) {
    case 0: return "fchmod " + InWords(fchmod(fd, number % 010000)) + " " + Look(fd, "");
    case 1: return "fchown " + InWords(fchown(fd, number % 2 * 1001, number / 2 % 2 * 1001)) + " " + Look(fd, "");
    case 2: return "futimens " + InWords(futimens(fd, nullptr)) + " " + Look(fd, "");
    case 3: return "fsetxattr " + InWords(fsetxattr(fd, "user.x", &number, 5, 0));
    case 4: return "fremovexattr " + InWords(fremovexattr(fd, "user.x"));
    case 5: {
      char value[10];
      return "fgetxattr " + InWords(fgetxattr(fd, "user.x", value, sizeof value));
    }
    case 6: return "link " + InWords(linkat(AT_FDCWD, self.c_str(), AT_FDCWD, path.c_str(), AT_SYMLINK_FOLLOW));
    case 7: return "fallocate badly " + InWords(fallocate(fd, number % 3 ? 0 : FALLOC_FL_PUNCH_HOLE, -1, 10));
    default: return "ftruncate badly " + InWords(ftruncate(fd, -1));
  }
}

// Reads a directory with a small buffer, then seeks back to a random entry. The same entry as before must follow it.
std::string Calls::Stream(Random& random) {
  const int directory = directories_[Slot(random)];
  const uint64_t number = random();
  struct stat st {};
  if (directory < 0 || fstat(directory, &st) != 0 || st.st_nlink == 0) return "no directory";
  const int fd = openat(directory, ".", O_RDONLY | O_DIRECTORY);
  if (fd < 0) return strerror(errno);
  struct Entry {
    std::string name;
    int64_t place;
  };
  alignas(dirent64) char buffer[1000];
  const size_t size = 300 + number % 700;  // large enough for the longest name
  auto read = [&](std::vector<Entry>* entries) {
    const ssize_t n = syscall(SYS_getdents64, fd, buffer, size);
    for (ssize_t at = 0; at < n;) {
      const auto* entry = reinterpret_cast<const dirent64*>(buffer + at);
      entries->push_back({entry->d_name, entry->d_off});
      at += entry->d_reclen;
    }
    return n;
  };
  std::vector<Entry> all, again;
  const bool refuses = syscall(SYS_getdents64, fd, buffer, 5) < 0 && errno == EINVAL;
  ssize_t n = 0;
  while ((n = read(&all)) > 0) continue;
  std::set<std::string> names;
  for (const Entry& entry : all) names.insert(entry.name);
  std::string text = fmt::format("{} entries, end {}, refuses a small buffer: {}", all.size(), n, refuses);
  if (names.size() != all.size()) text += ", some twice";
  const size_t back = number / 700 % all.size();
  if (lseek(fd, all[back].place, SEEK_SET) != all[back].place) text += ", no way back";
  read(&again);
  const std::string next = back + 1 < all.size() ? all[back + 1].name : "the end";
  if ((again.empty() ? "the end" : again[0].name) != next) text += ", another one after " + all[back].name;
  return text + ", close " + InWords(close(fd));
}

std::string Calls::Rights(Random& random) {
  const std::string path = Path(random);
  const uint64_t number = random();
  const char* at = path.c_str();
  const std::string names[] = {"user.",     "user",       "",           "user." + std::string(250, 'x'),
                               "none.x",    "trusted.t",  "security.s", "user." + std::string(251, 'x'),
                               "system.no", "trusted.t2", "user.long"};
  const std::string& name = names[number / 64 % std::size(names)];
  switch (random() % 10) {
    case 0:
    case 1: {
      const auto access = static_cast<int>(number % 8);
      return fmt::format("access {} ", access) + InWords(faccessat(AT_FDCWD, at, access, AT_EACCESS));
    }
    case 2:
    case 3: {
      struct Entry {
        uint16_t tag, permissions;
        uint32_t id;
      };
      auto some = [&](int shift) { return static_cast<uint16_t>(number >> shift & 7); };
      std::vector<Entry> entries = {{1, some(0), UINT32_MAX}, {2, some(3), 1001},         {4, some(6), UINT32_MAX},
                                    {8, some(9), 1001},       {16, some(12), UINT32_MAX}, {32, some(15), UINT32_MAX}};
      // Sometimes drop an entry, which may make the ACL invalid.
      if (number >> 20 & 1) entries.erase(entries.begin() + (number >> 21 & 3));
      std::string value("\2\0\0\0", 4);
      value.append(reinterpret_cast<const char*>(entries.data()), entries.size() * sizeof(Entry));
      const char* which = number >> 23 & 1 ? "system.posix_acl_access" : "system.posix_acl_default";
      return fmt::format("set {} ", which) + InWords(lsetxattr(at, which, value.data(), value.size(), 0)) + " " +
             Look(path);
    }
    case 4: return "remove ACL " + InWords(lremovexattr(at, "system.posix_acl_access")) + " " + Look(path);
    case 5:
    case 6: return "set " + name + " " + InWords(lsetxattr(at, name.c_str(), "value", number % 6, number / 6 % 4));
    case 7: return "get " + name + " " + Xattr(path, name);
    case 8: return "remove " + name + " " + InWords(lremovexattr(at, name.c_str()));
    default: return "list " + Xattrs(path);
  }
}

std::string Calls::Times(Random& random) {
  const std::string path = Path(random);
  timespec times[2];
  std::string text;
  for (timespec& time : times) {
    const uint64_t number = random();
    static constexpr long kSpecial[] = {UTIME_NOW, UTIME_OMIT, 1'000'000'000, -1};
    time.tv_sec = static_cast<time_t>(number % 2000) - 1000;
    time.tv_nsec = number / 2000 % 3 ? static_cast<long>(number / 6000 % 1'000'000'000) : kSpecial[number / 6000 % 4];
    text += fmt::format("{}.{} ", time.tv_sec, time.tv_nsec);
  }
  const int result = utimensat(AT_FDCWD, path.c_str(), times, AT_SYMLINK_NOFOLLOW);
  text += InWords(result);
  struct stat st {};
  if (result != 0 || lstat(path.c_str(), &st) != 0) return "set times " + text;
  if (times[0].tv_nsec >= 0 && times[0].tv_nsec < 1'000'000'000)
    text += fmt::format(" accessed {}.{}", st.st_atim.tv_sec, st.st_atim.tv_nsec);
  if (times[1].tv_nsec >= 0 && times[1].tv_nsec < 1'000'000'000)
    text += fmt::format(" modified {}.{}", st.st_mtim.tv_sec, st.st_mtim.tv_nsec);
  return "set times " + text;
}

TEST(Alike, AMountIsLikeALocalDirectory) {
  umask(022);
  std::unique_ptr<Cluster> cluster = Cluster::Start();
  ASSERT_NE(cluster, nullptr);
  const TempDir local;
  // It and its parent have mode 0700, so let the test's other users pass through them.
  const std::string& above = cluster->dir();
  for (const std::string& closed : {above + "/..", above}) ASSERT_EQ(chmod(closed.c_str(), 0711), 0);
  {
    Calls ours({cluster->mount()}), theirs({local.path()});
    ExpectAlike(&ours, &theirs, 10'000, above);
  }
  if (HasFailure()) return;
  EXPECT_EQ(Tree(cluster->mount()), Tree(local.path()));
  cluster->Remount();
  EXPECT_EQ(Tree(cluster->mount()), Tree(local.path())) << "as another mount sees it";
}

}  // namespace
}  // namespace shoal::test
