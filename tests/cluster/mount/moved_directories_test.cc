// Directories that another mount moves while they are in use.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <filesystem>
#include <thread>
#include <vector>

#include "tests/cluster/support/two_mounts.h"

namespace shoal::test {
namespace {

namespace fs = std::filesystem;

// The second mount, which has the options, uses the directories. The first one moves them.
class MovedDirectories : public testing::TestWithParam<KernelMode> {
 protected:
  MovedDirectories() : mounts_(GetParam()) {}

  // Both mounts move `top`/from/dir around while the file `below` it is open.
  void MoveByTurns(const std::string& top, const fs::path& below, int rounds) {
    const fs::path here = mounts_.b(top), there = mounts_.a(top);
    for (const fs::path& path : {here / "from/dir" / below.parent_path(), here / "to", here / "end"})
      fs::create_directories(path);
    const int in_use = open((here / "from/dir" / below).c_str(), O_RDWR | O_CREAT, 0644);
    EXPECT_NO_THROW({
      for (int i = 1; i <= rounds; ++i) {
        fs::rename(there / "from/dir", there / "to/dir");
        fs::rename(here / "to/dir", here / "end/dir");
        EXPECT_EQ(write(in_use, "x", 1), 1);
        EXPECT_EQ(fs::file_size(here / "end/dir" / below), static_cast<uintmax_t>(i));
        fs::rename(there / "end/dir", there / "from/dir");
      }
    });
    EXPECT_EQ(unlink((here / "from/dir" / below).c_str()), 0) << strerror(errno);
    for (fs::path left = ("dir" / below).parent_path(); !left.empty(); left = left.parent_path())
      EXPECT_EQ(rmdir((here / "from" / left).c_str()), 0) << strerror(errno);
    close(in_use);
  }

  // An open directory has its new path after ten equal system calls with that path.
  void ExpectFollowed() {
    for (const char* name : {"from/dir", "to"}) fs::create_directories(mounts_.b(name));
    const int in_use = open(mounts_.b("from/dir").c_str(), O_RDONLY | O_DIRECTORY);
    fs::rename(mounts_.a("from/dir"), mounts_.a("to/dir"));
    const std::string moved = mounts_.b("to/dir");
    for (int i = 0; i < 10; ++i) EXPECT_EQ(syscall(SYS_faccessat, AT_FDCWD, moved.c_str(), 0L, 0L, 0L, 0L), 0);
    EXPECT_EQ(fs::read_symlink("/proc/self/fd/" + std::to_string(in_use)), moved);
    close(in_use);
  }

  TwoMounts mounts_;
};
INSTANTIATE_TEST_SUITE_P(, MovedDirectories, testing::Values(kCachedNames, kNoEpoch, kNoExpiry, kNoNames),
                         testing::PrintToStringParamName());

// The kernel can't take one from its old place during a rename.
TEST_P(MovedDirectories, CanBeMovedAgain) { MoveByTurns("top", "file", 3); }

// Nor during another thread's rename, which the mount can't foresee.
TEST_P(MovedDirectories, AreFoundWhileOtherThreadsRename) {
  std::vector<std::jthread> threads;
  for (const char* below : {"file", "a/file", "a/b/c/file"}) {
    threads.emplace_back([this, below, thread = threads.size()] {
      for (int i = 0; i < 9; ++i) MoveByTurns(std::to_string(thread) + "-" + std::to_string(i), below, 1 + i % 3);
    });
  }
}

// That looks like the kernel's second attempt, which would leave the open directory behind as "(deleted)".
TEST_P(MovedDirectories, KeepTheirUsersIfACallIsRepeated) { ExpectFollowed(); }

TEST_P(MovedDirectories, KeepTheirUsersIfTheyReplaceAnother) {
  fs::create_directories(mounts_.b("to/dir"));
  ExpectFollowed();
}

TEST_P(MovedDirectories, KeepTheirUsersWhileAFileIsSaved) {
  fs::create_directories(mounts_.b("other/0"));
  const std::jthread saver([this](const std::stop_token& stop) {
    for (int i = 0; !stop.stop_requested(); ++i)
      fs::rename(mounts_.b("other/" + std::to_string(i)), mounts_.b("other/" + std::to_string(i + 1)));
  });
  ExpectFollowed();
}

}  // namespace
}  // namespace shoal::test
