// What one mount does, another sees at once.
#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/falloc.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <thread>

#include "common/cluster/acl.h"
#include "tests/cluster/support/two_mounts.h"
#include "tests/support/eventually.h"

namespace shoal::test {
namespace {

bool Exists(const std::string& path) {
  struct stat st {};
  return lstat(path.c_str(), &st) == 0;
}
struct stat Stat(const std::string& path) {
  struct stat st {};
  EXPECT_EQ(lstat(path.c_str(), &st), 0) << path << ": " << strerror(errno);
  return st;
}

class Coherence : public testing::TestWithParam<KernelMode> {
 protected:
  Coherence() : mounts_(GetParam()) {}
  TwoMounts mounts_;
};
INSTANTIATE_TEST_SUITE_P(, Coherence, testing::Values(kCachedNames, kNoExpiry, kNoNames),
                         testing::PrintToStringParamName());

TEST_P(Coherence, NamesAreSeenAtOnce) {
  for (int i = 0; i < 50; ++i) {
    std::string name = "n" + std::to_string(i);
    auto here = [&](const std::string& n) { return i % 2 ? mounts_.a(n) : mounts_.b(n); };
    auto there = [&](const std::string& n) { return i % 2 ? mounts_.b(n) : mounts_.a(n); };
    ASSERT_FALSE(Exists(there(name)));  // and remembers that
    ASSERT_EQ(close(open(here(name).c_str(), O_CREAT | O_WRONLY | O_EXCL, 0640)), 0);
    ASSERT_TRUE(Exists(there(name))) << i;
    ASSERT_EQ(rename(here(name).c_str(), here("moved").c_str()), 0);
    ASSERT_FALSE(Exists(there(name))) << i;
    ASSERT_TRUE(Exists(there("moved"))) << i;
    ASSERT_EQ(link(there("moved").c_str(), there("hard").c_str()), 0) << strerror(errno);
    ASSERT_EQ(Stat(here("moved")).st_nlink, 2u) << i;
    ASSERT_EQ(unlink(here("hard").c_str()), 0);
    ASSERT_EQ(Stat(there("moved")).st_nlink, 1u) << i;
    ASSERT_EQ(mkdir(there("dir").c_str(), 0755), 0);
    ASSERT_EQ(rename(here("moved").c_str(), here("dir/in").c_str()), 0) << strerror(errno);
    ASSERT_TRUE(Exists(there("dir/in")));
    ASSERT_EQ(rmdir(there("dir").c_str()), -1);
    ASSERT_EQ(unlink(there("dir/in").c_str()), 0);
    ASSERT_EQ(rmdir(here("dir").c_str()), 0) << strerror(errno);
    ASSERT_FALSE(Exists(there("dir"))) << i;
  }
}

TEST_P(Coherence, ALongListingIsNeverOld) {
  std::map<std::string, uintmax_t> sizes;
  const auto expect_listed = [&] {
    for (const std::string& directory : {mounts_.a("d"), mounts_.b("d"), mounts_.a("d")}) {
      std::map<std::string, uintmax_t> listed;
      for (const auto& entry : std::filesystem::directory_iterator(directory))
        EXPECT_TRUE(listed.emplace(entry.path().filename(), entry.file_size()).second) << entry.path();
      EXPECT_TRUE(listed == sizes) << directory;
    }
  };
  ASSERT_EQ(mkdir(mounts_.a("d").c_str(), 0755), 0);
  for (int i = 0; i < 2500; ++i) {
    ASSERT_EQ(mknod(mounts_.a("d/" + std::to_string(i)).c_str(), S_IFREG | 0644, 0), 0);
    sizes[std::to_string(i)] = 0;
  }
  expect_listed();
  for (int i = 0; i < 4; ++i) {
    const std::string name = std::to_string(i), path = i % 2 ? mounts_.a("d/" + name) : mounts_.b("d/" + name);
    std::filesystem::resize_file(path, sizes[name] = 7);
    expect_listed();
    std::filesystem::rename(path, path + "moved");
    sizes[name + "moved"] = sizes.extract(name).mapped();
    expect_listed();
  }
}

TEST_P(Coherence, AttributesAreSeenAtOnce) {
  ASSERT_EQ(close(open(mounts_.a("f").c_str(), O_CREAT | O_WRONLY, 0600)), 0);
  for (int i = 0; i < 50; ++i) {
    std::string here = i % 2 ? mounts_.a("f") : mounts_.b("f"), there = i % 2 ? mounts_.b("f") : mounts_.a("f");
    Stat(there);
    const mode_t mode = 0600 + static_cast<mode_t>(i);
    ASSERT_EQ(chmod(here.c_str(), mode), 0);
    ASSERT_EQ(Stat(there).st_mode & 07777, mode);
    ASSERT_EQ(truncate(here.c_str(), 1000 * i), 0);
    ASSERT_EQ(Stat(there).st_size, 1000 * i);
    const timespec times[] = {{i, 1}, {i, 2}};
    ASSERT_EQ(utimensat(AT_FDCWD, here.c_str(), times, 0), 0);
    ASSERT_EQ(Stat(there).st_mtim.tv_sec, i);
  }
}

// Unlike attributes, ACLs have no timeout in the kernel, and nothing here makes it ask for attributes.
TEST_P(Coherence, AclsAreSeenAtOnce) {
  ASSERT_EQ(mkdir(mounts_.a("d").c_str(), 0755), 0);
  const int there = open(mounts_.b("d").c_str(), O_RDONLY | O_DIRECTORY);
  ASSERT_GE(there, 0);
  for (const std::string& name : {std::string(kAccessAcl), std::string(kDefaultAcl)}) {
    for (uint32_t user = 1; user <= 3; ++user) {
      const std::string acl = AclValue({{AclEntry::kOwner, 7, AclEntry::kNoId},
                                        {AclEntry::kUser, 5, user},
                                        {AclEntry::kOwningGroup, 5, AclEntry::kNoId},
                                        {AclEntry::kMask, 5, AclEntry::kNoId},
                                        {AclEntry::kOther, 0, AclEntry::kNoId}});
      EXPECT_EQ(setxattr(mounts_.a("d").c_str(), name.c_str(), acl.data(), acl.size(), 0), 0);
      std::string seen(acl.size(), '\0');
      EXPECT_EQ(fgetxattr(there, name.c_str(), seen.data(), seen.size()), std::ssize(acl));
      EXPECT_EQ(seen, acl) << name << " for user " << user;
    }
  }
  close(there);
}

// What it is told of a file that is new to its kernel is old when it runs at last.
TEST_P(Coherence, WhoRunsLateCachesNothingOld) {
  int fd = open(mounts_.a("f").c_str(), O_CREAT | O_WRONLY, 0644);
  cpu_set_t one;
  CPU_ZERO(&one);
  CPU_SET(sched_getcpu(), &one);
  std::atomic<bool> end = false;
  std::thread busy([&] {
    EXPECT_EQ(sched_setaffinity(0, sizeof one, &one), 0);
    while (!end) {
    }
  });
  std::thread late([&] {
    const sched_param none{};
    EXPECT_EQ(sched_setaffinity(0, sizeof one, &one), 0);
    EXPECT_EQ(sched_setscheduler(0, SCHED_IDLE, &none), 0);
    while (!end) Exists(mounts_.b("f"));
  });
  const auto enough = std::chrono::steady_clock::now() + std::chrono::seconds(5);
  for (int i = 1; !HasFailure() && std::chrono::steady_clock::now() < enough; ++i) {
    EXPECT_EQ(mkdir(mounts_.a("d").c_str(), 0755), 0);  // the other mount forgets all names, and the file with its own
    EXPECT_EQ(rmdir(mounts_.a("d").c_str()), 0);
    std::this_thread::sleep_for(std::chrono::microseconds(i * 7919 % 30'000));
    EXPECT_EQ(write(fd, "x", 1), 1);
    EXPECT_EQ(Stat(mounts_.b("f")).st_size, i);
  }
  end = true;
  busy.join();
  late.join();
  close(fd);
}

// Open files that stay open, unaligned writes into the same pages, by turns.
TEST_P(Coherence, DataIsSeenWhenTheWriteReturns) {
  int fds[] = {open(mounts_.a("f").c_str(), O_RDWR | O_CREAT, 0644), open(mounts_.b("f").c_str(), O_RDWR)};
  ASSERT_GE(fds[0], 0);
  ASSERT_GE(fds[1], 0);
  std::string model(20'000, '\0');
  for (int i = 0; i < 200; ++i) {
    const size_t at = static_cast<size_t>(i * 7919) % 19'000, length = 1 + static_cast<size_t>(i * 31) % 900;
    std::string bytes(length, static_cast<char>('a' + i % 26));
    ASSERT_EQ(pwrite(fds[i % 2], bytes.data(), length, static_cast<off_t>(at)), static_cast<ssize_t>(length));
    model.replace(at, length, bytes);
    std::string seen(at + length, '\0');
    ASSERT_EQ(pread(fds[(i + 1) % 2], seen.data(), seen.size(), 0), static_cast<ssize_t>(seen.size())) << i;
    ASSERT_EQ(seen, model.substr(0, at + length)) << i;
  }
  for (int fd : fds) close(fd);
}

TEST_P(Coherence, AMappingShowsWhatOthersWrite) {
  std::string path = mounts_.a("mapped");
  int fd = open(path.c_str(), O_RDWR | O_CREAT, 0644);
  ASSERT_EQ(ftruncate(fd, 100'000), 0);
  auto* bytes = static_cast<volatile char*>(mmap(nullptr, 100'000, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
  ASSERT_NE(bytes, MAP_FAILED);
  int other = open(mounts_.b("mapped").c_str(), O_RDWR);
  for (int i = 0; i < 50; ++i) {
    const int at = i * 1777;
    const char here = static_cast<char>('a' + i % 26), there = static_cast<char>('A' + i % 26);
    ASSERT_EQ(pwrite(other, &there, 1, at), 1);
    ASSERT_EQ(bytes[at], there) << i;
    bytes[at + 1] = here;
    ASSERT_EQ(msync(const_cast<char*>(bytes), 100'000, MS_SYNC), 0);
    char seen = 0;
    ASSERT_EQ(pread(other, &seen, 1, at + 1), 1);
    ASSERT_EQ(seen, here) << i;
  }
  munmap(const_cast<char*>(bytes), 100'000);
  close(fd);
  close(other);
}

TEST_P(Coherence, WhatTheOtherRemovesKeepsItsAttributesWhileItIsHeld) {
  ASSERT_EQ(mkdir(mounts_.a("gone").c_str(), 0750), 0);
  ASSERT_EQ(mkfifo(mounts_.a("pipe").c_str(), 0640), 0);
  int directory = open(mounts_.a("gone").c_str(), O_RDONLY | O_DIRECTORY),
      pipe = open(mounts_.a("pipe").c_str(), O_PATH);
  ASSERT_GE(directory, 0);
  ASSERT_GE(pipe, 0);
  ASSERT_EQ(rmdir(mounts_.b("gone").c_str()), 0);
  ASSERT_EQ(unlink(mounts_.b("pipe").c_str()), 0);
  struct stat st {};
  EXPECT_EQ(fstat(directory, &st), 0) << strerror(errno);
  EXPECT_EQ(st.st_nlink, 0u);
  EXPECT_EQ(st.st_mode & 07777, 0750u);
  EXPECT_EQ(fstat(pipe, &st), 0) << strerror(errno);
  EXPECT_EQ(st.st_nlink, 0u);
  close(directory);
  close(pipe);
}

TEST_P(Coherence, ACopyGoesOverWhatTheOtherWrote) {
  constexpr size_t kSize = 64 << 10;
  int holes = open(mounts_.a("holes").c_str(), O_RDWR | O_CREAT, 0644),
      to = open(mounts_.a("to").c_str(), O_RDWR | O_CREAT, 0644);
  ASSERT_EQ(ftruncate(holes, kSize), 0);
  int other = open(mounts_.b("to").c_str(), O_RDWR);
  const std::string full(kSize, 'x');
  ASSERT_EQ(pwrite(other, full.data(), kSize, 0), static_cast<ssize_t>(kSize));
  off_t in = 0, out = 0;
  ASSERT_EQ(copy_file_range(holes, &in, to, &out, kSize, 0), static_cast<ssize_t>(kSize));
  EXPECT_EQ(ReadFile(mounts_.b("to")), std::string(kSize, '\0'));
  in = 0, out = 2 * kSize;
  ASSERT_EQ(copy_file_range(holes, &in, to, &out, kSize, 0), static_cast<ssize_t>(kSize));
  EXPECT_EQ(Stat(mounts_.b("to")).st_size, static_cast<off_t>(3 * kSize));
  for (int fd : {holes, to, other}) close(fd);
}

TEST_P(Coherence, ZerosGoOverWhatTheOtherWrote) {
  int here = open(mounts_.a("f").c_str(), O_RDWR | O_CREAT, 0644), there = open(mounts_.b("f").c_str(), O_RDWR);
  const std::string full(30'000, 'x');
  ASSERT_EQ(pwrite(there, full.data(), full.size(), 0), static_cast<ssize_t>(full.size()));
  ASSERT_EQ(fallocate(here, FALLOC_FL_ZERO_RANGE, 10'000, 5'000), 0);
  ASSERT_EQ(pwrite(there, "y", 1, 50'000), 1);
  ASSERT_EQ(fallocate(here, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 20'000, 40'000), 0);
  std::string expected = full;
  expected.replace(10'000, 5'000, 5'000, '\0').replace(20'000, 10'000, 10'000, '\0').resize(50'001);
  EXPECT_EQ(ReadFile(mounts_.a("f")), expected);
  EXPECT_EQ(ReadFile(mounts_.b("f")), expected);
  close(here);
  close(there);
}

TEST_P(Coherence, AnOpenDirectoryIsLeftAsTheOtherHasLastChangedIt) {
  for (const auto& [here, there] : {std::pair(mounts_.a("d"), mounts_.b("d")), {mounts_.b("d"), mounts_.a("d")}}) {
    ASSERT_EQ(mkdir(here.c_str(), 0755), 0);
    const int open_here = open(here.c_str(), O_RDONLY | O_DIRECTORY);
    ASSERT_EQ(chmod(there.c_str(), 0701), 0);
    ASSERT_EQ(rmdir(there.c_str()), 0);
    struct stat st {};
    EXPECT_EQ(fstat(open_here, &st), 0) << strerror(errno);
    EXPECT_EQ(st.st_mode, S_IFDIR | 0701u);
    EXPECT_EQ(st.st_nlink, 0u);
    char entries[1000];
    EXPECT_EQ(syscall(SYS_getdents64, open_here, entries, sizeof entries), -1);
    EXPECT_EQ(errno, ENOENT);
    close(open_here);
  }
}

// Neither can be taken from its old place during a rename.
TEST_P(Coherence, DirectoriesThatTheOtherHasExchangedCanReplaceEachOther) {
  for (const char* name : {"one", "in", "in/two"}) ASSERT_EQ(mkdir(mounts_.a(name).c_str(), 0755), 0);
  const int in_use = open(mounts_.a("in/two").c_str(), O_RDONLY | O_DIRECTORY);
  ASSERT_EQ(renameat2(AT_FDCWD, mounts_.b("one").c_str(), AT_FDCWD, mounts_.b("in/two").c_str(), RENAME_EXCHANGE), 0);
  EXPECT_EQ(rename(mounts_.a("in/two").c_str(), mounts_.a("one").c_str()), 0) << strerror(errno);
  struct stat st {};
  EXPECT_EQ(fstat(in_use, &st), 0) << strerror(errno);
  EXPECT_EQ(st.st_nlink, 0u);
  close(in_use);
}

// Each kernel holds its stores back until its own truncation is answered, which waits for the other's.
TEST_P(Coherence, TruncatingWhatBothHaveStoredIntoStopsNobody) {
  constexpr size_t kSize = 64 << 10;
  ASSERT_EQ(close(open(mounts_.a("f").c_str(), O_CREAT | O_WRONLY, 0644)), 0);
  const auto began = std::chrono::steady_clock::now();
  auto work = [&](const std::string& path) {
    int fd = open(path.c_str(), O_RDWR);
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(ftruncate(fd, kSize), 0) << strerror(errno);
      auto* bytes = static_cast<char*>(mmap(nullptr, kSize, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
      for (size_t at = 0; at < kSize; at += 4096) bytes[at] = 'x';
      EXPECT_EQ(ftruncate(fd, kSize + 1), 0) << strerror(errno);  // no page of the mapping goes
      munmap(bytes, kSize);
    }
    close(fd);
  };
  std::thread one(work, mounts_.a("f")), two(work, mounts_.b("f"));
  one.join();
  two.join();
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::seconds(20)));
}

// Every creation makes the other mount forget the directory, while it creates there itself.
TEST_P(Coherence, CreatingInOneDirectoryStopsNobody) {
  ASSERT_EQ(mkdir(mounts_.a("d").c_str(), 0755), 0);
  std::atomic<int> failed = 0;
  auto work = [&](const std::string& base, const std::string& mark) {
    for (int i = 0; i < 300; ++i) {
      std::string path = base + "/" + mark + std::to_string(i);
      int fd = open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY, 0644);
      if (fd < 0 || write(fd, "x", 1) != 1 || close(fd) != 0) ++failed;
      if (i % 3 == 0 && unlink(path.c_str()) != 0) ++failed;
    }
  };
  std::thread one(work, mounts_.a("d"), "one"), two(work, mounts_.b("d"), "two"), three(work, mounts_.b("d"), "three");
  one.join();
  two.join();
  three.join();
  EXPECT_EQ(failed, 0);
  EXPECT_EQ(CountFiles(mounts_.a("d")), 600u);
  EXPECT_EQ(CountFiles(mounts_.b("d")), 600u);
}

// Small writes into the same pages from both at once: the kernels hold pages that the other wants dropped.
TEST_P(Coherence, WritingIntoOnePageStopsNobody) {
  ASSERT_EQ(close(open(mounts_.a("f").c_str(), O_CREAT | O_WRONLY, 0644)), 0);
  constexpr int kSlots = 64, kRounds = 150;
  std::atomic<int> failed = 0;
  auto work = [&](const std::string& path, int which) {
    int fd = open(path.c_str(), O_RDWR);
    for (int i = 1; i <= kRounds; ++i) {
      const int slot = i % kSlots;
      const uint32_t value = static_cast<uint32_t>(i);
      const off_t at = (slot * 2 + which) * 100;
      uint32_t seen = 0;
      if (pwrite(fd, &value, sizeof value, at) != sizeof value || pread(fd, &seen, sizeof seen, at) != sizeof seen ||
          seen != value) {
        ++failed;
      }
    }
    close(fd);
  };
  std::thread one(work, mounts_.a("f"), 0), two(work, mounts_.b("f"), 1);
  one.join();
  two.join();
  EXPECT_EQ(failed, 0);
  std::string a = ReadFile(mounts_.a("f")), b = ReadFile(mounts_.b("f"));
  EXPECT_EQ(a, b);
  for (int slot = 0; slot < kSlots; ++slot) {
    uint32_t last = static_cast<uint32_t>(kRounds - (kRounds - slot) % kSlots), one_has = 0, two_has = 0;
    if (slot == 0) last = kRounds / kSlots * kSlots;
    memcpy(&one_has, a.data() + slot * 200, sizeof one_has);
    memcpy(&two_has, a.data() + slot * 200 + 100, sizeof two_has);
    EXPECT_EQ(one_has, last) << slot;
    EXPECT_EQ(two_has, last) << slot;
  }
}

TEST_P(Coherence, AppendedLinesStayWhole) {
  ASSERT_EQ(close(open(mounts_.a("log").c_str(), O_CREAT | O_WRONLY, 0644)), 0);
  auto work = [&](const std::string& path, char mark) {
    int fd = open(path.c_str(), O_WRONLY | O_APPEND);
    for (int i = 0; i < 200; ++i) {
      std::string line = std::string(static_cast<size_t>(10 + i), mark) + std::to_string(i) + "\n";
      EXPECT_EQ(write(fd, line.data(), line.size()), static_cast<ssize_t>(line.size()));
    }
    close(fd);
  };
  std::thread one(work, mounts_.a("log"), 'a'), two(work, mounts_.b("log"), 'b');
  one.join();
  two.join();
  std::istringstream lines(ReadFile(mounts_.a("log")));
  int next[] = {0, 0};
  for (std::string line; std::getline(lines, line);) {
    ASSERT_TRUE(line[0] == 'a' || line[0] == 'b') << line;
    int& i = next[line[0] - 'a'];
    ASSERT_EQ(line, std::string(static_cast<size_t>(10 + i), line[0]) + std::to_string(i));
    ++i;
  }
  EXPECT_EQ(next[0], 200);
  EXPECT_EQ(next[1], 200);
}

// What the metaserver was asked only to be told of something.
std::map<std::string, double> Questions(Cluster& cluster) {
  std::map<std::string, double> n;
  for (const char* method : {"LOOKUP", "GET_ATTR", "GET_EXTENTS", "GET_XATTR", "READ_DIR", "ACQUIRE_LEASE"}) {
    n[method] = cluster.Metric("metaserver", "shoal_metaserver_calls_total", std::string("method=\"") + method + "\"");
  }
  return n;
}

// A mount that nobody disturbs asks nobody.
TEST(Leases, WhatIsCachedCostsNoRequests) {
  TwoMounts mounts;
  MakeTree(mounts.a("tree"), 200);
  auto look = [&] {
    return Shell("ls -lR " + mounts.a("tree") + " && cat $(find " + mounts.a("tree") + " -type f | head -20)").out;
  };
  const std::string before = look();
  look();
  const auto first = Questions(mounts.cluster());
  EXPECT_EQ(look(), before);
  EXPECT_EQ(Questions(mounts.cluster()), first);
}

// Who changes names in a directory that is its own asks for nothing besides.
TEST(Leases, ANameCostsOneRequest) {
  TwoMounts mounts;
  ASSERT_EQ(mkdir(mounts.a("d").c_str(), 0755), 0);
  ASSERT_EQ(close(open(mounts.a("d/first").c_str(), O_CREAT | O_WRONLY, 0644)), 0);
  const auto before = Questions(mounts.cluster());
  for (int i = 0; i < 20; ++i) {
    const std::string name = mounts.a("d/f" + std::to_string(i));
    ASSERT_EQ(close(open(name.c_str(), O_CREAT | O_EXCL | O_WRONLY, 0644)), 0);
    ASSERT_EQ(rename(name.c_str(), (name + "x").c_str()), 0);
    EXPECT_EQ(access(name.c_str(), F_OK), -1);
    ASSERT_EQ(mkdir(name.c_str(), 0755), 0);
    ASSERT_EQ(symlink("x", (name + "/link").c_str()), 0);
    ASSERT_EQ(unlink((name + "/link").c_str()), 0);
    ASSERT_EQ(rmdir(name.c_str()), 0);
    ASSERT_EQ(unlink((name + "x").c_str()), 0);
  }
  TIMED(EXPECT_EQ(Questions(mounts.cluster()), before));  // a slow metaserver makes it fetch leases ahead
  EXPECT_EQ(Shell("ls " + mounts.a("d") + " | wc -l").out, "1\n");
  EXPECT_EQ(Shell("ls " + mounts.b("d") + " | wc -l").out, "1\n");
}

// The kernel may come back to a directory that it has forgotten by its number alone, and asks for "." there.
TEST(Leases, ADirectoryIsFoundByItsHandle) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can open a handle";
  TwoMounts mounts;
  ASSERT_EQ(mkdir(mounts.a("d").c_str(), 0755), 0);
  struct {
    file_handle handle;
    char bytes[128];
  } h{};
  h.handle.handle_bytes = sizeof h.bytes;
  int mount_id = 0;
  ASSERT_EQ(name_to_handle_at(AT_FDCWD, mounts.a("d").c_str(), &h.handle, &mount_id, 0), 0) << strerror(errno);
  std::ofstream("/proc/sys/vm/drop_caches") << "2\n";
  int root = open(mounts.a("").c_str(), O_RDONLY | O_DIRECTORY);
  int fd = open_by_handle_at(root, &h.handle, O_RDONLY | O_DIRECTORY);
  if (fd < 0 && errno == EPERM) GTEST_SKIP() << "only root may";
  ASSERT_GE(fd, 0) << strerror(errno);
  struct stat parent {
  }, there{};
  ASSERT_EQ(fstatat(fd, "..", &parent, 0), 0) << strerror(errno);
  ASSERT_EQ(fstat(root, &there), 0);
  EXPECT_EQ(parent.st_ino, there.st_ino);
  close(fd);
  close(root);
}

TEST(Leases, BothNamesOfAnExchangeAreNew) {
  TwoMounts mounts;
  ASSERT_EQ(mkdir(mounts.a("d").c_str(), 0755), 0);
  const std::string one = mounts.a("d/one"), two = mounts.a("d/two");
  for (const std::string& path : {one, two}) ASSERT_EQ(close(open(path.c_str(), O_CREAT | O_WRONLY, 0644)), 0);
  struct stat first {
  }, second{}, now{};
  ASSERT_EQ(stat(one.c_str(), &first), 0);
  ASSERT_EQ(stat(two.c_str(), &second), 0);
  ASSERT_EQ(renameat2(AT_FDCWD, one.c_str(), AT_FDCWD, two.c_str(), RENAME_EXCHANGE), 0);
  for (const auto& [path, before] : {std::pair(one, second), std::pair(two, first)}) {
    ASSERT_EQ(stat(path.c_str(), &now), 0);
    EXPECT_EQ(now.st_ino, before.st_ino);
    EXPECT_GT(now.st_ctim.tv_sec * 1'000'000'000 + now.st_ctim.tv_nsec,
              before.st_ctim.tv_sec * 1'000'000'000 + before.st_ctim.tv_nsec);
  }
}

// The kernel has never heard of what its answer would have told.
TEST(Leases, AKilledListingKeepsNobodyWaiting) {
  TwoMounts mounts;
  ASSERT_EQ(mkdir(mounts.a("d").c_str(), 0755), 0);
  ASSERT_EQ(close(open(mounts.a("d/f").c_str(), O_CREAT | O_RDONLY, 0644)), 0);
  ASSERT_TRUE(Eventually([&] {  // just after a recall, answers give no lease
    const auto before = Questions(mounts.cluster());
    Stat(mounts.b("d"));
    return Questions(mounts.cluster()) == before;
  }));
  mounts.cluster().Freeze("metaserver");
  auto list = Process::Start({"/bin/ls", "-U", mounts.b("d")});
  const std::string call = "/proc/" + std::to_string(list->pid()) + "/syscall";
  EXPECT_TRUE(Eventually([&] { return ReadFile(call).starts_with(std::to_string(SYS_getdents64) + " "); }))
      << ReadFile(call);
  list->Signal(SIGKILL);
  EXPECT_EQ(list->Wait(Milliseconds(10'000)).exit, 128 + SIGKILL);
  mounts.cluster().Thaw("metaserver");
  EXPECT_FALSE(Exists(mounts.b("d/none")));
  const auto start = std::chrono::steady_clock::now();
  int fd = open(mounts.a("d/f").c_str(), O_WRONLY);
  EXPECT_EQ(write(fd, "x", 1), 1);
  close(fd);
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - start, std::chrono::seconds(5)));
}

// The kernel drops pages for it, and waits for the answer to a read: then the process can't end, nor can the reader.
TEST(Leases, AMountThatIsKilledWhileItForgetsKeepsNobodyWaiting) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can help everywhere";
  TwoMounts mounts;
  Cluster& cluster = mounts.cluster();
  WritePattern(mounts.b("f"), 16 << 20, 1);
  const int fd = open(mounts.a("f").c_str(), O_RDONLY);
  char byte;
  ASSERT_EQ(pread(fd, &byte, 1, 0), 1);
  for (const std::string& server : cluster.Chunkservers()) cluster.Freeze(server);
  auto reader = Process::Start({"/usr/bin/tail", "-c", "1", mounts.a("f")});
  const auto is_in = [](const std::string& task, long call) {
    return ReadFile(task + "/syscall").starts_with(std::to_string(call) + " ");
  };
  EXPECT_TRUE(Eventually([&] { return is_in("/proc/" + std::to_string(reader->pid()), SYS_read); }));
  auto writer = Process::Start({"/bin/bash", "-c", "printf x 1<> " + mounts.b("f")});  // an append drops no page
  const pid_t mount = cluster.Pid("mount"), worker = WorkerOf(mount);
  ASSERT_TRUE(Eventually([&] {
    const std::filesystem::directory_iterator tasks("/proc/" + std::to_string(worker) + "/task");
    return std::ranges::any_of(tasks, [&](const auto& task) { return is_in(task.path(), SYS_writev); });
  }));
  EXPECT_EQ(kill(mount, SIGKILL), 0);
  EXPECT_EQ(cluster.Shoal({"umount", "--force", cluster.mount()}).exit, 0);
  EXPECT_EQ(reader->Wait(Milliseconds(10'000)).exit, 1);
  close(fd);
  for (const std::string& server : cluster.Chunkservers()) cluster.Thaw(server);
  EXPECT_EQ(writer->Wait(Milliseconds(60'000)).exit, 0);
  EXPECT_TRUE(Eventually([&] { return cluster.Pid("mount") == 0; }));
  cluster.StartMissing();
}

// A mount that hangs with what it has not written: others wait for its session's end, no longer.
TEST(Leases, AMountThatHangsIsLeftBehind) {
  TwoMounts mounts;
  mounts.cluster().Configure("metaserver", "session-timeout = 5s");
  ASSERT_EQ(close(open(mounts.a("f").c_str(), O_CREAT | O_WRONLY, 0644)), 0);
  int held = open(mounts.a("f").c_str(), O_RDWR);
  const pid_t worker = WorkerOf(mounts.cluster().Pid("mount"));  // first: a write stays in the buffer for a second only
  ASSERT_EQ(pwrite(held, "lost", 4, 0), 4);
  FreezeProcess(worker);
  const auto start = std::chrono::steady_clock::now();
  int fd = open(mounts.b("f").c_str(), O_RDWR);
  ASSERT_GE(fd, 0) << strerror(errno);
  EXPECT_EQ(pwrite(fd, "new", 3, 0), 3) << strerror(errno);
  EXPECT_EQ(fsync(fd), 0);
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - start, std::chrono::seconds(15 * kSlowness)));
  mounts.cluster().Thaw("mount");
  // It is told, and does not write over what is newer.
  EXPECT_EQ(fsync(held), -1);
  EXPECT_EQ(close(held), 0);
  EXPECT_TRUE(Eventually([&] { return ReadFile(mounts.a("f")) == "new"; })) << ReadFile(mounts.a("f"));
  EXPECT_EQ(ReadFile(mounts.b("f")), "new");
  close(fd);
}

}  // namespace
}  // namespace shoal::test
