#include "tests/cluster/support/side.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <set>

#include "common/os/system_calls.h"
#include "tests/support/eventually.h"
#include "tests/support/seed.h"

namespace shoal::test {
namespace {

// Before Linux 6.13, a local file system gives all changes within one tick of the clock the same time.
void OutwaitTick(int64_t changed_ns) {
  static const bool coarse = !IsLinuxAtLeast(6, 13);
  timespec now{};
  while (coarse && clock_gettime(CLOCK_REALTIME_COARSE, &now) == 0 &&
         now.tv_sec * 1'000'000'000 + now.tv_nsec == changed_ns)
    usleep(500);
}

}  // namespace

std::string InWords(ssize_t result) { return result < 0 ? strerror(errno) : std::to_string(result); }

Side::~Side() {
  for (int fd : files_) close(fd);
  for (int fd : directories_) close(fd);
}

std::string Side::Path(Random& random) {
  static const char* names[] = {"a", "b", "c", "d/a", "d/b", "d", "e", "e/a", "d/e", "d/e/a"};
  const char* name = names[random() % std::size(names)];
  with_ += fmt::format(" {}", name);
  const std::string path = roots_[mount_ % roots_.size()] + "/" + name;
  struct stat st {};
  if (user_) (void)lstat(path.c_str(), &st);  // docs/reference/posix.md: the kernel's idea of the owner
  return path;
}

size_t Side::Slot(Random& random) {
  const size_t slot = random() % kSlots;
  with_ += fmt::format(" #{}", slot);
  return slot;
}

std::string Side::Do(size_t mount, uint64_t dice) {
  mount_ = mount;
  with_.clear();
  may_have_met_closed_lock_ = false;
  Random random(dice);
  user_ = random() % 4 == 0 ? 1001 : 0;
  const As as(user_);
  const std::string result = DoWhat(random);
  return fmt::format("{}{}: {}", user_ ? "another user" : "root", with_, result);
}

std::string Side::DoWhat(Random& random) {
  const uint64_t what = random() % 16;
  if (what < 4) return Names(random);
  if (what < 5) return MoreNames(random);
  if (what < 7) return Attributes(random);
  if (what < 9) return Beneath(random);
  if (what < 11) return Open(random);
  if (what < 14) return Data(random);
  return Ranges(random);
}

std::string Side::Look(int directory, const char* name) {
  struct statx st {};
  if (statx(directory, name, AT_SYMLINK_NOFOLLOW | (*name ? 0 : AT_EMPTY_PATH), STATX_BASIC_STATS | STATX_BTIME, &st) !=
      0)
    return strerror(errno);
  std::string text = fmt::format("mode {:o} links {} of {}:{}", st.stx_mode, st.stx_nlink, st.stx_uid, st.stx_gid);
  if (!S_ISDIR(st.stx_mode)) text += fmt::format(" size {}", st.stx_size);
  else if (st.stx_nlink == 0) return text;  // ext4 knows when it was replaced, but not when it was removed
  if (st.stx_mtime.tv_sec < 1'000'000) text += fmt::format(" mtime {}", st.stx_mtime.tv_sec);
  const auto nanoseconds = [](const statx_timestamp& time) { return time.tv_sec * 1'000'000'000 + time.tv_nsec; };
  const Times now{nanoseconds(st.stx_ctime), nanoseconds(st.stx_mtime)};
  if (auto [at, first] = times_.try_emplace({st.stx_ino, nanoseconds(st.stx_btime)}, now); !first) {
    if (at->second.changed != now.changed) text += " changed";
    if (at->second.modified != now.modified) text += " modified";
    at->second = now;
  }
  OutwaitTick(now.changed);
  return text;
}

std::string Side::List(int fd) {
  DIR* dir = fd < 0 ? nullptr : fdopendir(fd);
  if (!dir) return strerror(errno);
  std::set<std::string> names;
  while (dirent* entry = readdir(dir))
    names.insert(fmt::format("{}:{}", entry->d_name, static_cast<int>(entry->d_type)));
  closedir(dir);
  return fmt::format("{}", fmt::join(names, " "));
}

std::string Side::Names(Random& random) {
  const std::string path = Path(random), other = Path(random);
  switch (random() % 10) {
    case 0:
    case 1: return "mkdir " + InWords(mkdir(path.c_str(), 0750 + random() % 8));
    case 2: return "rmdir " + InWords(rmdir(path.c_str()));
    case 3: return "unlink " + InWords(unlink(path.c_str()));
    case 4:
    case 5: return "rename " + InWords(rename(path.c_str(), other.c_str()));
    case 6: return "link " + InWords(link(path.c_str(), other.c_str()));
    case 7: return "symlink " + InWords(symlink("a", path.c_str()));
    case 8: return "list " + List(open(path.c_str(), O_RDONLY | O_DIRECTORY));
    default: return "stat " + Look(path);
  }
}

std::string Side::MoreNames(Random& random) {
  const std::string path = Path(random), other = Path(random);
  switch (random() % 5) {
    case 0:
      return "rename to nothing " +
             InWords(renameat2(AT_FDCWD, path.c_str(), AT_FDCWD, other.c_str(), RENAME_NOREPLACE));
    case 1: return "exchange " + InWords(renameat2(AT_FDCWD, path.c_str(), AT_FDCWD, other.c_str(), RENAME_EXCHANGE));
    case 2: return "mkfifo " + InWords(mkfifo(path.c_str(), 0640));
    case 3: {
      std::string target(10, '\0');
      return "readlink " + InWords(readlink(path.c_str(), target.data(), target.size())) + target;
    }
    default: return Temporary(random);
  }
}

std::string Side::Temporary(Random& random) {
  const std::string directory = Path(random), name = Path(random);
  if (!IsLinuxAtLeast(6, 1)) return "no temporary";  // docs/reference/posix.md
  const int fd = open(directory.c_str(), O_TMPFILE | O_RDWR, 0640);
  if (fd < 0) return std::string("temporary ") + strerror(errno);
  std::string text = "temporary " + InWords(write(fd, "new", 3));
  const std::string self = "/proc/self/fd/" + std::to_string(fd);
  text += " link " + InWords(linkat(AT_FDCWD, self.c_str(), AT_FDCWD, name.c_str(), AT_SYMLINK_FOLLOW));
  close(fd);
  return text;
}

std::string Side::Attributes(Random& random) {
  const std::string path = Path(random);
  const uint64_t number = random();
  const std::string bytes(1 + number % 40, static_cast<char>('a' + number % 26));
  switch (random() % 9) {
    case 0: return fmt::format("chmod {:o} ", number % 010000) + InWords(chmod(path.c_str(), number % 010000));
    case 1: {
      const auto owner = number % 3 ? static_cast<uid_t>(number % 2 * 1001) : static_cast<uid_t>(-1);
      const auto group = number % 5 || owner == static_cast<uid_t>(-1) ? static_cast<gid_t>(number / 2 % 2 * 1001)
                                                                       : static_cast<gid_t>(-1);
      return fmt::format("chown {}:{} ", static_cast<int>(owner), static_cast<int>(group)) +
             InWords(lchown(path.c_str(), owner, group));
    }
    case 2: {
      const timespec times[] = {{static_cast<time_t>(number % 1000), 0}, {static_cast<time_t>(number % 1000), 0}};
      return "utimens " + InWords(utimensat(AT_FDCWD, path.c_str(), times, AT_SYMLINK_NOFOLLOW));
    }
    case 3: return "touch " + InWords(utimensat(AT_FDCWD, path.c_str(), nullptr, AT_SYMLINK_NOFOLLOW));
    case 4:
      return "setxattr " + InWords(lsetxattr(path.c_str(), number % 2 ? "user.x" : "user.y", bytes.data(), bytes.size(),
                                             number % 5 < 3 ? static_cast<int>(number % 5) : 0));
    case 5: {
      char value[100] = {};
      return "getxattr " + InWords(lgetxattr(path.c_str(), "user.x", value, number % 3 ? sizeof value : 10)) + value;
    }
    case 6: return "removexattr " + InWords(lremovexattr(path.c_str(), number % 2 ? "user.x" : "user.y"));
    case 7: {
      char names[200] = {};
      return "listxattr " + InWords(llistxattr(path.c_str(), names, sizeof names));
    }
    default: return "stat " + Look(path);
  }
}

std::string Side::Open(Random& random) {
  const std::string path = Path(random);
  const uint64_t number = random(), slot = Slot(random);
  if (number % 4 == 0) {
    int& fd = directories_[slot];
    if (fd >= 0) close(fd);
    fd = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    return fd >= 0 ? "directory opened" : std::string("open directory ") + strerror(errno);
  }
  int& fd = files_[slot];
  users_[slot] = user_, through_[slot] = mount_ % 2;
  if (fd >= 0) close(fd);
  if (std::exchange(used_locks_[slot], false)) closed_with_locks_.insert(inodes_[slot]);
  static constexpr int kHow[] = {O_CREAT | O_EXCL, O_CREAT, O_CREAT | O_TRUNC, O_TRUNC, 0, O_CREAT | O_APPEND};
  const int access = number / 7 % 5 == 0 ? O_RDONLY : O_RDWR;
  fd = open(path.c_str(), access | O_NOFOLLOW | O_NONBLOCK | kHow[number / 4 % std::size(kHow)], 0640 + number % 8);
  if (fd < 0) return std::string("open ") + strerror(errno);
  struct stat st {};
  if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode)) {
    inodes_[slot] = st.st_ino;
    return "opened";
  }
  close(std::exchange(fd, -1));  // docs/reference/posix.md: times of pipes
  return "opened something else";
}

// In an open directory.
std::string Side::Beneath(Random& random) {
  const int fd = directories_[Slot(random)];
  if (fd < 0) return "no directory";
  const char* name = random() % 2 ? "a" : "e";
  struct stat st {};
  const bool removed = fstat(fd, &st) == 0 && st.st_nlink == 0;
  std::string result;
  switch (random() % 7) {
    case 0: return "list it " + List(openat(fd, ".", O_RDONLY | O_DIRECTORY));
    case 1: result = "stat beneath " + Look(fd, name); break;
    case 2: return "stat it " + Look(fd, "");
    default: result = Change(fd, random); break;
  }
  return removed && !std::isdigit(result.back()) ? "it is removed" : result;  // whatever the reason that is given
}

std::string Side::Change(int directory, Random& random) {
  const char* name = random() % 2 ? "a" : "e";
  switch (random() % 4) {
    case 0: return "mkdir beneath " + InWords(mkdirat(directory, name, 0755));
    case 1: return "remove beneath " + InWords(unlinkat(directory, name, random() % 2 ? AT_REMOVEDIR : 0));
    case 2: return "rename beneath " + InWords(renameat(directory, "a", directory, "e"));
    default: {
      const int made = openat(directory, name, O_CREAT | O_WRONLY | O_NOFOLLOW | O_NONBLOCK, 0644);
      const std::string text = made < 0 ? strerror(errno) : InWords(write(made, "beneath", 7));
      if (made >= 0) close(made);
      return "write beneath " + text;
    }
  }
}

std::string Side::Data(Random& random) {
  const size_t slot = Slot(random);
  const int fd = files_[slot];
  const uint64_t number = random();
  const auto offset = static_cast<off_t>(number % 30'000);
  const std::string bytes(1 + number / 30'000 % 9'000, static_cast<char>('a' + number % 26));
  const uint64_t what = random() % 8;
  if (what == 7) return "truncate " + InWords(truncate(Path(random).c_str(), offset));
  if (fd < 0) return "no file";
  with_ += fmt::format(" at {} length {}", offset, bytes.size());
  const As as(user_ = users_[slot]);
  switch (what) {
    case 0:
    case 1: return "pwrite " + InWords(pwrite(fd, bytes.data(), bytes.size(), offset));
    case 2: return "write " + InWords(write(fd, bytes.data(), bytes.size()));
    case 3:
    case 4: {
      std::string read(60'000, '\0');
      const ssize_t n = pread(fd, read.data(), read.size(), offset / 2);
      return "read " + InWords(n) + " " + std::to_string(std::hash<std::string>()(read));
    }
    case 5: return "fstat " + Look(fd, "");
    default: return "ftruncate " + InWords(ftruncate(fd, offset));
  }
}

// What was allocated and not written is a hole or not, as its pages happen to be cached: all that counts is that no
// data is in it.
std::string Side::Seek(int fd, off_t offset, int whence) {
  struct stat st {};
  if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) return "of no file";
  const off_t at = lseek(fd, offset, whence);
  if (at < 0 && (errno != ENXIO || offset >= st.st_size)) return strerror(errno);
  lseek(fd, 0, SEEK_SET);
  const off_t end = at < 0 ? st.st_size : at;
  if (end < offset || end > st.st_size) return "outside";
  std::string skipped(static_cast<size_t>(whence == SEEK_DATA ? end - offset : 0), 'x');
  if (pread(fd, skipped.data(), skipped.size(), offset) != static_cast<ssize_t>(skipped.size())) return strerror(errno);
  return skipped.find_first_not_of('\0') == std::string::npos ? "as it is" : "skips data";
}

std::string Side::Mapped(int fd, uint64_t number) {
  struct stat st {};
  if (fstat(fd, &st) != 0 || st.st_size == 0 || !S_ISREG(st.st_mode)) return "nothing to map";
  if (!IsLinuxAtLeast(6, 6) && (fcntl(fd, F_GETFL) & O_APPEND)) return "not mapped";  // docs/reference/posix.md
  const auto size = static_cast<size_t>(st.st_size);
  auto* bytes = static_cast<char*>(mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
  if (bytes == MAP_FAILED) return std::string("map ") + strerror(errno);
  std::string text = "mapped " + std::to_string(std::hash<std::string_view>()({bytes, size}));
  bytes[number % size] = 'M';
  text += " synced " + InWords(msync(bytes, size, MS_SYNC));
  munmap(bytes, size);
  return text;
}

std::string Side::Copy(int from, int to, uint64_t number) {
  off_t in = static_cast<off_t>(number % 20'000), out = static_cast<off_t>(number / 7 % 20'000);
  size_t left = number / 11 % 20'000, copied = 0;
  struct stat st {};
  if (fstat(from, &st) != 0 || fstat(to, &st) != 0)
    return strerror(errno);  // docs/reference/posix.md: the kernel's idea of the length
  while (left > 0) {
    const ssize_t n = copy_file_range(from, &in, to, &out, left, 0);
    if (n < 0) return std::string("copy ") + strerror(errno);
    if (n == 0) break;
    left -= static_cast<size_t>(n), copied += static_cast<size_t>(n);
  }
  return "copied " + std::to_string(copied);
}

std::string Side::Locked(size_t slot, int result) {
  may_have_met_closed_lock_ = result != 0 && errno == EAGAIN && closed_with_locks_.contains(inodes_[slot]);
  used_locks_[slot] |= result == 0;
  return InWords(result);
}

std::string Side::Ranges(Random& random) {
  const size_t slot = Slot(random), to = Slot(random);
  const int fd = files_[slot], other = files_[to];
  const uint64_t number = random(), what = random() % 7;
  const auto offset = static_cast<off_t>(number % 30'000), length = static_cast<off_t>(1 + number / 30'000 % 20'000);
  if (fd < 0) return "no file";
  with_ += fmt::format(" at {} length {}", offset, length);
  const As as(user_ = users_[what == 6 ? to : slot]);
  switch (what) {
    case 0: {
      static constexpr int kModes[] = {0, FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                       FALLOC_FL_ZERO_RANGE, FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE};
      const size_t mode = number / 13 % (IsLinuxAtLeast(5, 14) ? std::size(kModes) : 3);  // no ZERO_RANGE before
      // Only recent versions of ext4 set the times for a hole beyond the end, as Shoal does.
      struct stat st {};
      if ((kModes[mode] & FALLOC_FL_PUNCH_HOLE) && !IsLinuxAtLeast(6, 18) && fstat(fd, &st) == 0 &&
          offset >= st.st_size)
        return "no hole";
      return fmt::format("fallocate {} ", mode) + InWords(fallocate(fd, kModes[mode], offset, length));
    }
    case 1: return "data from there " + Seek(fd, offset, SEEK_DATA);
    case 2: return "hole from there " + Seek(fd, offset, SEEK_HOLE);
    case 3: return Mapped(fd, number);
    case 4: {
      const int operation = number % 3 == 0 ? LOCK_UN : number % 3 == 1 ? LOCK_SH : LOCK_EX;
      return "flock " + Locked(slot, flock(fd, operation | LOCK_NB));
    }
    case 5: {
      struct flock range {};
      range.l_type = static_cast<short>(number % 3 == 0 ? F_UNLCK : number % 3 == 1 ? F_RDLCK : F_WRLCK);
      range.l_start = offset / 1000, range.l_len = length / 1000;
      return "lock " + Locked(slot, fcntl(fd, F_OFD_SETLK, &range));
    }
    default:
      if (other < 0) return "no other file";
      return through_[slot] == through_[to] ? Copy(fd, other, number) : "copy between mounts";
  }
}

void ExpectAlike(Side* ours, Side* theirs, int steps, const std::string& directory) {
  const uint64_t seed = TestSeed();
  if (const char* longer = std::getenv("SHOAL_STEPS")) steps = std::atoi(longer);
  Random choose(seed);
  std::vector<std::string> history;
  for (int step = 0; step < steps; ++step) {
    const uint64_t mount = choose(), dice = choose();
    const std::string expected = theirs->Do(mount, dice);
    std::string got = ours->Do(mount, dice);
    // docs/reference/posix.md: a lock may last a moment longer than its descriptor.
    if (got != expected && ours->may_have_met_closed_lock())
      Eventually([&] { return (got = ours->Do(mount, dice)) == expected; });
    history.push_back(fmt::format("{} {}", mount % 2, expected));
    if (got == expected) continue;
    std::ofstream(directory + "/history") << fmt::format("{}\n", fmt::join(history, "\n"));
    FAIL() << fmt::format("step {} on mount {}: {}\ninstead of {}\nwhat was done before is in {}/history", step,
                          mount % 2, got, expected, directory);
  }
}

}  // namespace shoal::test
