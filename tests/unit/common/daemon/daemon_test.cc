#include "common/daemon/daemon.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fstream>
#include <future>

#include "tests/support/eventually.h"
#include "tests/support/temp_dir.h"

namespace shoal {
namespace {

// A directory of its own for each test. One thread.
class DaemonTest : public testing::Test {
 protected:
  // Runs `body` in a child and gives its exit code.
  template <typename F>
  int InChild(F body) {
    pid_t pid = fork();
    if (pid == 0) _exit(body());
    int status = 0;
    EXPECT_EQ(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  }
  test::TempDir dir_;
};

TEST_F(DaemonTest, PidFileNamesItsLivingHolderOnly) {
  std::string path = dir_.path() + "/pid";
  EXPECT_EQ(PidFile::Holder(path), std::nullopt);
  {
    auto file = PidFile::Take(path);
    ASSERT_TRUE(file) << file.error().message;
    EXPECT_EQ(PidFile::Holder(path), getpid());
    auto second = PidFile::Take(path);
    ASSERT_FALSE(second);
    EXPECT_EQ(second.error().code, ErrorCode::kBusy);
    EXPECT_NE(second.error().message.find(std::to_string(getpid())), std::string::npos);
  }
  EXPECT_NE(access(path.c_str(), F_OK), 0);
  // One that was left behind by a killed process counts for nothing.
  std::ofstream(path) << getppid() << "\n";
  EXPECT_EQ(PidFile::Holder(path), std::nullopt);
  EXPECT_TRUE(PidFile::Take(path));
}

// `shoal dev status` may look just when a server starts.
TEST_F(DaemonTest, LookingAtAPidFileKeepsNobodyFromTakingIt) {
  const std::string path = dir_.path() + "/pid";
  std::ofstream(path) << "1\n";
  const int looking = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  ASSERT_EQ(flock(looking, LOCK_SH), 0);  // as PidFile::Holder does
  auto taken = std::async(std::launch::async, [&path] { return PidFile::Take(path); });
  EXPECT_EQ(taken.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout);
  close(looking);
  EXPECT_TRUE(taken.get());
}

TEST_F(DaemonTest, APidFileGoesWithItsHolderButNotAnothersInItsPlace) {
  const std::string path = dir_.path() + "/pid";
  auto second = [&] {
    auto first = PidFile::Take(path);
    EXPECT_TRUE(first);
    unlink(path.c_str());
    return PidFile::Take(path);
  }();
  ASSERT_TRUE(second) << second.error().message;
  EXPECT_EQ(PidFile::Holder(path), getpid());
  second = PidFile();
  EXPECT_NE(access(path.c_str(), F_OK), 0);
}

TEST_F(DaemonTest, StartReturnsWhenTheDaemonIsReady) {
  std::string path = dir_.path() + "/pid";
  int code = InChild([&] {
    auto daemon = Daemon::Start("test", false);  // the starting process ends in here
    if (!daemon) return 77;
    auto file = PidFile::Take(path);
    if (getsid(0) == getpid()) return 78;
    (*daemon)->Ready();
    for (;;) pause();
  });
  EXPECT_EQ(code, 0);
  auto pid = PidFile::Holder(path);
  ASSERT_TRUE(pid);
  EXPECT_NE(getsid(*pid), getsid(0));
  kill(*pid, SIGKILL);
  EXPECT_TRUE(test::Eventually([&] { return !PidFile::Holder(path); }));
}

TEST_F(DaemonTest, KeepsNoLockOfWhoeverStartsIt) {
  const std::string path = dir_.path() + "/pid", lock = dir_.path() + "/lock";
  const int code = InChild([&] {
    const int theirs = open(lock.c_str(), O_RDWR | O_CREAT, 0644);  // as flock(1) opens it for a command
    if (theirs < 0 || flock(theirs, LOCK_EX) != 0) return 76;
    auto daemon = Daemon::Start("test", false);
    if (!daemon) return 77;
    auto file = PidFile::Take(path);
    (*daemon)->Ready();
    for (;;) pause();
  });
  EXPECT_EQ(code, 0);
  const auto pid = PidFile::Holder(path);
  ASSERT_TRUE(pid);
  const int mine = open(lock.c_str(), O_RDWR | O_CLOEXEC);
  EXPECT_EQ(flock(mine, LOCK_EX | LOCK_NB), 0);
  close(mine);
  kill(*pid, SIGKILL);
}

TEST_F(DaemonTest, FailureAndDeathAreReported) {
  for (bool dies : {false, true}) {
    std::string out = dir_.path() + "/out";
    int code = InChild([&] {
      if (!freopen(out.c_str(), "w", stderr)) return 76;
      auto daemon = Daemon::Start("test", false);
      if (!daemon) return 77;
      if (dies) _exit(3);
      return (*daemon)->Failed(Error{ErrorCode::kIo, "the disk said no"});
    });
    EXPECT_EQ(code, 1);
    std::ifstream in(out);
    std::string text((std::istreambuf_iterator<char>(in)), {});
    EXPECT_EQ(text, dies ? "test: the process exited while starting; see its log\n" : "test: the disk said no\n");
  }
}

// Whoever tries again at once must find the pid file, the data and the port free.
TEST_F(DaemonTest, AFailedStartReturnsWhenTheDaemonHasEnded) {
  const std::string path = dir_.path() + "/pid";
  for (const bool tells : {false, true}) {
    const int code = InChild([&] {
      auto daemon = Daemon::Start("test", false);
      if (!daemon) return 77;
      const auto file = PidFile::Take(path);
      if (tells) (*daemon)->Failed(Error{ErrorCode::kIo, "the disk said no"});
      daemon->reset();
      usleep(300'000);  // as a server that is slow to close its files
      return 1;
    });
    EXPECT_EQ(code, 1);
    EXPECT_FALSE(PidFile::Holder(path)) << (tells ? "after an error" : "without a word");
  }
}

TEST_F(DaemonTest, SignalsArriveOnTheLoop) {
  int code = InChild([] {
    Signals signals;
    EventLoop loop("test", Duration::zero());
    int reloads = 0, stopped_by = 0;
    signals.Attach(
        loop,
        [&](int signal) {
          stopped_by = signal;
          loop.Stop();
        },
        [&] {
          ++reloads;
          kill(getpid(), SIGTERM);
        });
    kill(getpid(), SIGHUP);
    kill(getpid(), SIGPIPE);
    loop.Run();
    return reloads == 1 && stopped_by == SIGTERM ? 0 : 1;
  });
  EXPECT_EQ(code, 0);
}

TEST_F(DaemonTest, TellsSystemdWhenItIsReady) {
  std::string path = dir_.path() + "/out";
  int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  ASSERT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  EXPECT_EQ(InChild([&] {
              setenv("NOTIFY_SOCKET", path.c_str(), 1);
              auto daemon = Daemon::Start("prog", true);
              if (!daemon) return 1;
              (*daemon)->Ready();
              return 0;
            }),
            0);
  char said[64] = {};
  EXPECT_EQ(recv(fd, said, sizeof said, MSG_DONTWAIT), 7);
  EXPECT_STREQ(said, "READY=1");
  close(fd);
}

}  // namespace
}  // namespace shoal
