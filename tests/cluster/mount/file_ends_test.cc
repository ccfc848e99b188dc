// Tests the end of a file that several mounts extend: appended bytes must be read as they were written, and nothing may
// be cut off.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/aio_abi.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <map>
#include <optional>
#include <sstream>
#include <thread>
#include <utility>
#include <vector>

#include "tests/cluster/support/two_mounts.h"
#include "tests/support/eventually.h"

namespace shoal::test {
namespace {

constexpr size_t kBlock = 4096;
constexpr off_t kMaxFile = off_t{1} << 52;  // 4 PiB

// Opens a file, and closes it on destruction. Errors fail the test.
class File {
 public:
  File(const std::string& path, int flags) : fd_(open(path.c_str(), flags, 0644)) {
    EXPECT_GE(fd_, 0) << path << ": " << strerror(errno);
  }
  ~File() { close(fd_); }
  File(const File&) = delete;
  File& operator=(const File&) = delete;
  int fd() const { return fd_; }
  void Write(const std::string& bytes) const {
    EXPECT_EQ(write(fd_, bytes.data(), bytes.size()), static_cast<ssize_t>(bytes.size())) << strerror(errno);
  }
  off_t size() const {
    struct stat st {};
    EXPECT_EQ(fstat(fd_, &st), 0) << strerror(errno);
    return st.st_size;
  }

 private:
  int fd_;
};

// A 4 KiB buffer filled with 'x', aligned for O_DIRECT.
struct Block {
  Block() { memset(bytes, 'x', kBlock); }
  ~Block() { free(bytes); }
  Block(const Block&) = delete;
  Block& operator=(const Block&) = delete;
  void* const bytes = std::aligned_alloc(kBlock, kBlock);
};

// Reads or writes one block with io_submit(2), and waits for it. Returns the number of bytes, or -errno.
int64_t Submit(int fd, uint16_t what, const Block& block, off_t offset) {
  aio_context_t context = 0;
  EXPECT_EQ(syscall(SYS_io_setup, 1, &context), 0) << strerror(errno);
  iocb one{};
  one.aio_lio_opcode = what;
  one.aio_fildes = static_cast<uint32_t>(fd);
  one.aio_buf = reinterpret_cast<uint64_t>(block.bytes);
  one.aio_nbytes = kBlock;
  one.aio_offset = offset;
  iocb* all[] = {&one};
  EXPECT_EQ(syscall(SYS_io_submit, context, 1, all), 1) << strerror(errno);
  io_event event{};
  EXPECT_EQ(syscall(SYS_io_getevents, context, 1, 1, &event, nullptr), 1) << strerror(errno);
  syscall(SYS_io_destroy, context);
  return event.res;
}

class FileEnds : public testing::Test {
 protected:
  static void SetUpTestSuite() { mounts_ = std::make_unique<TwoMounts>(); }
  static void TearDownTestSuite() { mounts_.reset(); }
  static std::string a(const std::string& name) { return mounts_->a(name); }
  static std::string b(const std::string& name) { return mounts_->b(name); }

 private:
  static std::unique_ptr<TwoMounts> mounts_;
};
std::unique_ptr<TwoMounts> FileEnds::mounts_;

// When an asynchronous write that would extend the file fails, the kernel truncates the file to the last size it knows.
// That must not cut off what another mount has appended since.
TEST_F(FileEnds, AFailedAsynchronousWriteCutsNothingOff) {
  const Block block;
  const File here(a("aio"), O_RDWR | O_CREAT | O_DIRECT);
  ASSERT_EQ(pwrite(here.fd(), block.bytes, kBlock, 0), static_cast<ssize_t>(kBlock));
  const File there(b("aio"), O_WRONLY | O_APPEND);
  const std::string more(1 << 20, 'b');
  there.Write(more);
  ASSERT_EQ(fsync(there.fd()), 0);
  EXPECT_EQ(Submit(here.fd(), IOCB_CMD_PWRITE, block, kMaxFile), -EFBIG);
  EXPECT_EQ(there.size(), static_cast<off_t>(kBlock + more.size()));
  EXPECT_EQ(ReadFile(a("aio")), std::string(kBlock, 'x') + more);
  // A truncation that the program itself asks for after a failed write must still take effect.
  EXPECT_EQ(Submit(here.fd(), IOCB_CMD_PWRITE, block, kMaxFile), -EFBIG);
  EXPECT_EQ(ftruncate(here.fd(), 10), 0) << strerror(errno);
  EXPECT_EQ(there.size(), 10);
  there.Write(more);
  EXPECT_EQ(pwrite(here.fd(), block.bytes, kBlock, kMaxFile), -1);
  EXPECT_EQ(ftruncate(here.fd(), 20), 0) << strerror(errno);
  EXPECT_EQ(there.size(), 20);
}

TEST_F(FileEnds, AFailedAsynchronousAppendCutsNothingOff) {
  const Block block;
  const File here(a("aio-append"), O_RDWR | O_CREAT | O_DIRECT | O_APPEND);
  ASSERT_EQ(write(here.fd(), block.bytes, kBlock), static_cast<ssize_t>(kBlock));
  const File there(b("aio-append"), O_WRONLY);
  ASSERT_EQ(ftruncate(there.fd(), kMaxFile - 100), 0) << strerror(errno);  // no room for another block
  EXPECT_EQ(Submit(here.fd(), IOCB_CMD_PWRITE, block, 0), -EFBIG);
  EXPECT_EQ(there.size(), kMaxFile - 100);
}

// Follows the file `reads` while one thread for each path in `appends` appends `count` lines. Appends bypass the page
// cache, whose last page holds zeros after the old end of the file. The reader must never see those zeros.
void ReadWhileOthersAppend(const std::string& reads, const std::vector<std::string>& appends, int count) {
  if (const char* given = std::getenv("SHOAL_APPENDS")) count = std::atoi(given);  // fewer under an emulator
  const File reader(reads, O_RDONLY | O_CREAT);
  std::atomic<int> at_work = static_cast<int>(appends.size());
  std::vector<std::thread> writers;
  for (const std::string& path : appends) {
    writers.emplace_back([&at_work, path, count, mark = static_cast<char>('a' + writers.size())] {
      const File log(path, O_WRONLY | O_APPEND);
      for (int i = 0; i < count; ++i) log.Write(std::string(20, mark) + std::to_string(i) + "\n");
      --at_work;
    });
  }
  std::string seen;
  for (bool last = false;;) {
    std::array<char, 64 << 10> part;
    const ssize_t n = read(reader.fd(), part.data(), part.size());
    ASSERT_GE(n, 0) << strerror(errno);
    seen.append(part.data(), static_cast<size_t>(n));
    if (n == 0 && std::exchange(last, at_work == 0)) break;
  }
  for (std::thread& writer : writers) writer.join();
  EXPECT_EQ(std::ranges::count(seen, '\0'), 0);
  EXPECT_EQ(seen, ReadFile(reads));
  std::map<char, int> next;
  std::istringstream lines(seen);
  for (std::string line; std::getline(lines, line);) {
    ASSERT_FALSE(line.empty());
    ASSERT_EQ(line, std::string(20, line[0]) + std::to_string(next[line[0]]++));
  }
  for (size_t i = 0; i < appends.size(); ++i) EXPECT_EQ(next[static_cast<char>('a' + i)], count);
}

TEST_F(FileEnds, WhatWasCopiedCanBeCopiedOnWithoutAStat) {
  const File first(a("first"), O_RDWR | O_CREAT), second(a("second"), O_RDWR | O_CREAT);
  const File third(a("third"), O_WRONLY | O_CREAT);
  first.Write("1234567890");
  off_t in_first = 0, in_second = 0;
  ASSERT_EQ(copy_file_range(first.fd(), &in_first, second.fd(), nullptr, 100, 0), 10) << strerror(errno);
  EXPECT_EQ(copy_file_range(second.fd(), &in_second, third.fd(), nullptr, 100, 0), 10) << strerror(errno);
  EXPECT_EQ(ReadFile(b("third")), "1234567890");
}

TEST_F(FileEnds, AReaderSeesWhatItsOwnMountAppends) { ReadWhileOthersAppend(a("own"), {a("own"), a("own")}, 4000); }

TEST_F(FileEnds, AReaderSeesWhatBothMountsAppend) { ReadWhileOthersAppend(a("both"), {a("both"), b("both")}, 1000); }

// If O_APPEND is set with fcntl after the open, the kernel caches appended bytes at what it believes to be the end of
// the file. Reads must still find them at the true end, after the other mount's appends.
TEST_F(FileEnds, AppendsAfterFcntlAreReadWhereTheyAre) {
  const File here(a("later"), O_RDWR | O_CREAT), there(b("later"), O_WRONLY | O_APPEND);
  ASSERT_EQ(fcntl(here.fd(), F_SETFL, O_APPEND), 0);
  std::string expected;
  for (int i = 0; i < 20; ++i) {
    const std::string one(100 + static_cast<size_t>(i) * 777, static_cast<char>('A' + i)),
        two(one.size(), '0' + i % 10);
    there.Write(one);
    here.Write(two);
    expected += one + two;
    std::string seen(expected.size(), '\0');
    ASSERT_EQ(pread(here.fd(), seen.data(), seen.size(), 0), static_cast<ssize_t>(seen.size()));
    ASSERT_EQ(seen, expected) << i;
  }
  EXPECT_EQ(ReadFile(b("later")), expected);
}

// When a file grows, Linux 7.3 zeroes its cached bytes between the end that it knows and the new end. That must not
// hide what another mount has appended there. The kernel learns the true end within milliseconds, so try many times.
TEST_F(FileEnds, WhatAnotherMountAppendedStaysWhenTheFileGrowsHere) {
  for (int i = 0; i < 120; ++i) {
    const std::string name = "gap-" + std::to_string(i), theirs(100, 'b');
    const File here(a(name), O_RDWR | O_CREAT), direct(a(name), O_WRONLY | O_DIRECT);
    const File there(b(name), O_WRONLY | O_APPEND);
    here.Write("a");
    there.Write(theirs);
    char first = 0;
    ASSERT_EQ(pread(here.fd(), &first, 1, 0), 1);
    if (i % 4 == 0) {
      ASSERT_EQ(pwrite(here.fd(), "", 1, 199), 1) << strerror(errno);
    } else if (i % 4 == 1) {
      ASSERT_EQ(pwrite(direct.fd(), "", 1, 199), 1) << strerror(errno);
    } else if (i % 4 == 2) {
      ASSERT_EQ(ftruncate(here.fd(), 200), 0) << strerror(errno);
    } else {
      ASSERT_EQ(fallocate(here.fd(), 0, 0, 200), 0) << strerror(errno);
    }
    EXPECT_EQ(ReadFile(a(name)), "a" + theirs + std::string(99, '\0')) << i;
  }
}

// When the file grows here, the kernel must not zero another mount's appended bytes in the cached last page. In this
// test, that page is cached through a mapping of an O_APPEND descriptor, whose reads and writes bypass the page cache.
TEST_F(FileEnds, WhatAnotherMountAppendedStaysInTheMappingOfAnAppender) {
  for (int i = 0; i < 60; ++i) {
    const std::string name = "mapped-" + std::to_string(i), theirs(100, 'b');
    const File here(a(name), O_RDWR | O_CREAT | O_APPEND), there(b(name), O_WRONLY | O_APPEND);
    here.Write("a");
    auto* const mapped = static_cast<char*>(mmap(nullptr, kBlock, PROT_READ, MAP_PRIVATE, here.fd(), 0));
    ASSERT_NE(mapped, MAP_FAILED) << strerror(errno);
    there.Write(theirs);
    EXPECT_EQ(*static_cast<volatile char*>(mapped), 'a');
    EXPECT_EQ(fallocate(here.fd(), 0, 0, 200), 0) << strerror(errno);
    EXPECT_EQ(std::string(mapped, 101), "a" + theirs) << i;
    munmap(mapped, kBlock);
  }
}

// Another mount appends in the middle of an open here, after the kernel has fetched the attributes to check
// permissions. Growing the file here must not zero those bytes. An fcntl(2) lease makes the open wait at that point.
TEST_F(FileEnds, WhatAnotherMountAppendedDuringTheOpenStays) {
  for (int i = 0; i < 60; ++i) {
    const std::string name = "opening-" + std::to_string(i), theirs(100, 'b');
    const File there(b(name), O_WRONLY | O_CREAT | O_APPEND);
    there.Write("a");
    std::optional<File> leased(std::in_place, a(name), O_RDONLY);
    ASSERT_EQ(fcntl(leased->fd(), F_SETSIG, SIGURG), 0) << "which is ignored";
    const int taken = fcntl(leased->fd(), F_SETLEASE, F_RDLCK);
    if (taken != 0 && errno == EINVAL) GTEST_SKIP() << "this kernel has no leases";
    ASSERT_EQ(taken, 0) << strerror(errno);
    std::thread opener([&] {
      const File here(a(name), O_RDWR);
      char first = 0;
      EXPECT_EQ(pread(here.fd(), &first, 1, 0), 1);
      EXPECT_EQ(pwrite(here.fd(), "", 1, 199), 1) << strerror(errno);
    });
    EXPECT_TRUE(Eventually([&] { return fcntl(leased->fd(), F_GETLEASE) == F_UNLCK; }));
    there.Write(theirs);
    leased.reset();
    opener.join();
    EXPECT_EQ(ReadFile(a(name)), "a" + theirs + std::string(99, '\0')) << i;
  }
}

// Before an append, the mount drops the file's last page from the kernel's cache, but only if the page may have been
// cached since the previous append. Reads and ordinary writes both cache it, and must not leave it stale.
TEST_F(FileEnds, AppendsAreReadWhoeverHasCachedTheLastPage) {
  const File log(a("log"), O_WRONLY | O_CREAT | O_APPEND), other(a("log"), O_RDWR);
  std::string expected;
  for (int i = 0; i < 300; ++i) {
    const std::string record(50, static_cast<char>('a' + i % 26));
    if (i % 7 == 6) {
      ASSERT_EQ(pwrite(other.fd(), record.data(), record.size(), static_cast<off_t>(expected.size())), 50);
    } else {
      log.Write(record);
    }
    expected += record;
    if (i % 5 == 4) {
      ASSERT_EQ(ReadFile(a("log")), expected) << i;
    }
  }
}

// A mount is killed when its appended bytes are on the chunkservers, but the metaserver does not have the new size. If
// the file is extended later, that range must read as zeros.
TEST(KilledMount, WhatItWasAppendingDoesNotShowWhenTheFileGrows) {
  TwoMounts mounts;
  Cluster& cluster = mounts.cluster();
  const auto stored = [&] {
    double bytes = 0;
    for (const std::string& server : cluster.Chunkservers())
      bytes += cluster.Metric(server, "shoal_chunkserver_written_bytes_total");
    return bytes;
  };
  const std::vector<std::string> names = {"truncated", "allocated", "behind"};
  const std::string first(5000, 'a'), lost(1 << 20, 'b');
  {
    std::vector<std::unique_ptr<File>> files;
    for (const std::string& name : names) {
      files.push_back(std::make_unique<File>(mounts.a(name), O_WRONLY | O_CREAT | O_APPEND));
      files.back()->Write(first);
      ASSERT_EQ(fsync(files.back()->fd()), 0);
    }
    const double before = stored();
    for (const auto& file : files) file->Write(lost);
    EXPECT_TRUE(Eventually([&] { return stored() >= before + static_cast<double>(3 * files.size() * lost.size()); }));
    cluster.Kill("mount");
  }
  EXPECT_EQ(cluster.Shoal({"umount", "--force", cluster.mount()}).exit, 0);
  for (const std::string& name : names) {
    const File file(mounts.b(name), O_RDWR);
    // On a slow machine, the mount may have committed a larger size before it was killed.
    const auto end = static_cast<size_t>(file.size());
    const off_t longer = 3 << 20;
    if (name == "truncated") {
      EXPECT_EQ(ftruncate(file.fd(), longer), 0) << strerror(errno);
    }
    if (name == "allocated") {
      EXPECT_EQ(fallocate(file.fd(), 0, 0, longer), 0) << strerror(errno);
    }
    if (name == "behind") {
      EXPECT_EQ(pwrite(file.fd(), "", 1, longer - 1), 1) << strerror(errno);
    }
    const std::string seen = ReadFile(mounts.b(name));
    ASSERT_EQ(seen.size(), static_cast<size_t>(longer));
    EXPECT_TRUE(seen == (first + lost).substr(0, end) + std::string(seen.size() - end, '\0')) << name;
  }
  cluster.StartMissing();
}

// Tests calls for which the kernel uses its cached file size without asking the mount. They must soon see that another
// mount has extended the file.
class LongerElsewhere : public FileEnds {
 protected:
  // Appends two blocks through the other mount, and expects `look` to return the second. `look` reads what follows the
  // first block of `fd`, and returns "" while it finds nothing there.
  static void Check(const std::string& name, int flags, const std::function<std::string(int fd)>& look) {
    const std::string first(kBlock, 'a'), second(kBlock, 'b');
    const File here(a(name), flags | O_CREAT);
    const File there(b(name), O_WRONLY | O_APPEND);
    there.Write(first);
    EXPECT_EQ(here.size(), static_cast<off_t>(kBlock));
    there.Write(second);
    std::string seen;
    EXPECT_TRUE(Eventually([&] { return !(seen = look(here.fd())).empty(); }));
    EXPECT_EQ(seen, second);
  }
};

TEST_F(LongerElsewhere, Sendfile) {
  Check("sendfile", O_RDONLY, [](int fd) {
    const File to(a("sent"), O_RDWR | O_CREAT | O_TRUNC);
    off_t from = kBlock;
    std::string seen(2 * kBlock, '\0');
    EXPECT_GE(sendfile(to.fd(), fd, &from, seen.size()), 0) << strerror(errno);
    seen.resize(static_cast<size_t>(std::max<ssize_t>(pread(to.fd(), seen.data(), seen.size(), 0), 0)));
    return seen;
  });
}

TEST_F(LongerElsewhere, AsynchronousDirectRead) {
  Check("read", O_RDONLY | O_DIRECT, [](int fd) {
    const Block block;
    const int64_t n = Submit(fd, IOCB_CMD_PREAD, block, kBlock);
    EXPECT_GE(n, 0);
    return std::string(static_cast<const char*>(block.bytes), static_cast<size_t>(std::max<int64_t>(n, 0)));
  });
}

TEST_F(LongerElsewhere, CopyFileRange) {
  Check("copy", O_RDONLY, [](int fd) {
    const File to(a("copied"), O_RDWR | O_CREAT | O_TRUNC);
    off_t from = kBlock;
    EXPECT_GE(copy_file_range(fd, &from, to.fd(), nullptr, 2 * kBlock, 0), 0) << strerror(errno);
    std::string seen(2 * kBlock, '\0');
    seen.resize(static_cast<size_t>(std::max<ssize_t>(pread(to.fd(), seen.data(), seen.size(), 0), 0)));
    return seen;
  });
}

// The mapping is read by write(2) into a pipe. Beyond the kernel's end of the file, that fails with EFAULT, where a
// direct access would raise SIGBUS.
TEST_F(LongerElsewhere, Mapping) {
  Check("mapped", O_RDONLY, [](int fd) {
    void* bytes = mmap(nullptr, 2 * kBlock, PROT_READ, MAP_SHARED, fd, 0);
    EXPECT_NE(bytes, MAP_FAILED);
    std::string seen(kBlock, '\0');
    int pipe[2];
    EXPECT_EQ(pipe2(pipe, O_CLOEXEC), 0);
    const ssize_t n = write(pipe[1], static_cast<char*>(bytes) + kBlock, kBlock);
    seen.resize(n > 0 ? static_cast<size_t>(read(pipe[0], seen.data(), seen.size())) : 0);
    close(pipe[0]);
    close(pipe[1]);
    munmap(bytes, 2 * kBlock);
    return seen;
  });
}

TEST_F(LongerElsewhere, ThePositionAfterAnAppend) {
  const File here(a("position"), O_WRONLY | O_CREAT | O_APPEND), there(b("position"), O_WRONLY | O_APPEND);
  here.Write("12345");
  there.Write("67890");
  EXPECT_TRUE(Eventually([&] {
    here.Write("x");
    return lseek(here.fd(), 0, SEEK_CUR) == here.size();
  }));
}

// The kernel doesn't pass RWF_APPEND on to the mount, but writes at what it believes to be the end of the file. So the
// append must land correctly once the kernel has learned the new size.
TEST_F(LongerElsewhere, AppendsOfPwritev2) {
  const File here(a("flag"), O_RDWR | O_CREAT), there(b("flag"), O_WRONLY | O_APPEND);
  char byte = 'x';
  const iovec one{&byte, 1};
  there.Write("1234567890");
  const File to(a("flag-copy"), O_WRONLY | O_CREAT);
  off_t last = 9;
  EXPECT_TRUE(Eventually([&] { return copy_file_range(here.fd(), &last, to.fd(), nullptr, 1, 0) == 1; }));
  ASSERT_EQ(pwritev2(here.fd(), &one, 1, -1, RWF_APPEND), 1) << strerror(errno);
  EXPECT_EQ(ReadFile(b("flag")), "1234567890x");
}

}  // namespace
}  // namespace shoal::test
