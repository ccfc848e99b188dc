// /proc/self/mountinfo, paths of mount points, and the socket that tells of a mount's end.
#include "fuse/mounting/mount_table.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <functional>
#include <future>
#include <thread>

#include "fuse/base/control.h"
#include "fuse/mount.h"
#include "fuse/systemd/units.h"
#include "tests/support/eventually.h"
#include "tests/support/temp_dir.h"

namespace shoal::fuse {
namespace {

TEST(MountTable, ParsesLines) {
  auto mounts = ParseMountInfo(
      "36 35 98:0 /mnt1 /mnt/with\\040blank rw,noatime master:1 shared:2 - ext3 /dev/root rw,errors=continue\n"
      "99 35 0:52 / /mnt/s rw,nosuid - fuse.shoal h:7600:/a rw,user_id=0\n"
      "garbage\n");
  ASSERT_EQ(mounts.size(), 2u);
  EXPECT_EQ(mounts[0].mountpoint, "/mnt/with blank");
  EXPECT_EQ(mounts[0].type, "ext3");
  EXPECT_FALSE(mounts[0].is_shoal());
  EXPECT_EQ(mounts[0].options, "rw,noatime");
  EXPECT_EQ(mounts[1].device, "0:52");
  EXPECT_EQ(mounts[1].source, "h:7600:/a");
  EXPECT_TRUE(mounts[1].is_shoal());
}

TEST(MountTable, FindsTheRoot) {
  EXPECT_TRUE(FindMount("/"));
  EXPECT_FALSE(FindMount("/no/such/mount"));
}

class Folder : public testing::Test {
 protected:
  test::TempDir dir_;
  const std::string path_ = std::filesystem::canonical(dir_.path());
};

TEST_F(Folder, AbsolutePaths) {
  ASSERT_EQ(mkdir((path_ + "/dir").c_str(), 0755), 0);
  ASSERT_EQ(symlink("dir", (path_ + "/link").c_str()), 0);
  EXPECT_EQ(AbsolutePath(path_ + "//dir/"), path_ + "/dir");
  EXPECT_EQ(AbsolutePath(path_ + "/link"), path_ + "/dir");
  EXPECT_EQ(AbsolutePath(path_ + "/dir/.."), path_);
  EXPECT_EQ(AbsolutePath(path_ + "/dir/."), path_ + "/dir");
  EXPECT_EQ(AbsolutePath(path_ + "/not-there"), path_ + "/not-there");
  EXPECT_EQ(AbsolutePath("/"), "/");
  EXPECT_FALSE(AbsolutePath("/no/such/parent"));
}

TEST_F(Folder, UnmountOfWhatIsNoMount) {
  Status status = Unmount(path_);
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kNotFound);
  EXPECT_NE(status.error().message.find(path_), std::string::npos);
  status = Unmount("/proc");
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().message.find("not of Shoal"), std::string::npos) << status.error().message;
}

TEST_F(Folder, MountNeedsAPlaceAndAMetaserver) {
  MountOptions options;
  options.mountpoint = path_;
  Status status = RunMount(options);
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().message.find("no metaserver"), std::string::npos) << status.error().message;
  options.meta = {{"127.0.0.1", 1}};
  options.key_file = path_ + "/no-key";
  options.mountpoint = path_ + "/absent";
  status = RunMount(options);
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().message.find("mkdir -p"), std::string::npos) << status.error().message;
  options.mountpoint = path_;
  status = RunMount(options);
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().message.find("no-key"), std::string::npos) << status.error().message;
}

TEST(MountWatch, SeesTheEndOfTheProcess) {
  std::string device = "test:" + std::to_string(getpid());
  MountWatch nobody(device);
  EXPECT_FALSE(nobody.connected());
  EXPECT_TRUE(nobody.WaitForEnd(0s));
  EXPECT_FALSE(WaitForWriteOut(device, 0s)) << "nobody has confirmed it";
  int ready[2];
  ASSERT_EQ(pipe(ready), 0);
  pid_t child = fork();
  if (child == 0) {
    EventLoop loop("test");
    ControlSocket control;
    bool listens = control.Listen(loop, device, {}, [](Descriptor) {}).has_value() && write(ready[1], "x", 1) == 1;
    if (listens) loop.Run();
    _exit(1);
  }
  char byte;
  ASSERT_EQ(read(ready[0], &byte, 1), 1);
  MountWatch watch(device);
  ASSERT_TRUE(watch.connected());
  EXPECT_EQ(watch.pid(), child);
  EXPECT_FALSE(watch.WaitForEnd(20ms));
  kill(child, SIGKILL);
  EXPECT_TRUE(watch.WaitForEnd(10s));
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
  close(ready[0]);
  close(ready[1]);
}

// Calls `ask` on the processor of `process`, and only while that sleeps.
Status Behind(pid_t process, const std::function<Status()>& ask) {
  const auto pinned = [&] {
    cpu_set_t one{};
    CPU_SET(static_cast<size_t>(sched_getcpu()), &one);
    for (const pid_t who : {0, process}) EXPECT_EQ(sched_setaffinity(who, sizeof one, &one), 0);
    const sched_param none{};
    EXPECT_EQ(sched_setscheduler(0, SCHED_IDLE, &none), 0);
    return ask();
  };
  return std::async(std::launch::async, pinned).get();
}

// After the first round the worker goes first, so that it has often ended by the time the asker looks.
class LossTest : public testing::TestWithParam<int> {};
INSTANTIATE_TEST_SUITE_P(Round, LossTest, testing::Range(0, 20));

TEST_P(LossTest, AWatchHearsWhatCouldNotBeWritten) {
  const std::string device = "test:" + std::to_string(getpid());
  int ready[2];
  ASSERT_EQ(pipe(ready), 0);
  const pid_t child = fork();
  if (child == 0) {
    EventLoop loop("test");
    ControlSocket control;
    auto write_out = [&](const Descriptor& who) {
      const Error lost{ErrorCode::kIo, "lost"};
      TellLoss(who.get(), lost);
      control.Release();
      control.TellLoss(lost);
      _exit(0);
    };
    if (control.Listen(loop, device, {}, write_out) && write(ready[1], "x", 1) == 1) loop.Run();
    _exit(1);
  }
  char byte;
  ASSERT_EQ(read(ready[0], &byte, 1), 1);
  MountWatch watch(device);
  const auto ask = [&] { return WaitForWriteOut(device, 10s); };
  for (const Status& written : {GetParam() > 0 ? Behind(child, ask) : ask(), watch.WaitForEnd(10s)}) {
    ASSERT_FALSE(written);
    EXPECT_EQ(written.error().code, ErrorCode::kIo);
    EXPECT_EQ(written.error().message, "lost");
  }
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
  close(ready[0]);
  close(ready[1]);
}

// The kernel gives the device number of a file system that has ended to the next one.
TEST(ControlSocket, LetsTheNextMountHaveItsNames) {
  const std::string device = "test:" + std::to_string(getpid());
  EventLoop loop("test");
  std::vector<Descriptor> asking;
  auto keep = [&](Descriptor who) { asking.push_back(std::move(who)); };
  ControlSocket ended, next;
  ASSERT_TRUE(ended.Listen(loop, device, {}, keep));
  EXPECT_FALSE(ControlSocket().Listen(loop, device, {}, keep));
  std::thread waiting([&] { EXPECT_TRUE(WaitForWriteOut(device, 10s)); });
  loop.Start();
  ASSERT_TRUE(test::Eventually([&] {
    bool asked = false;
    loop.Sync([&] { asked = !asking.empty(); });
    return asked;
  }));
  loop.Sync([&] {
    ended.Release();
    EXPECT_TRUE(next.Listen(loop, device, {}, keep));
    EXPECT_EQ(asking.size(), 1u);
    asking.clear();  // all is written
  });
  waiting.join();
  EXPECT_TRUE(MountWatch(device).connected());
  loop.Stop();
}

// As after kill -9 while the kernel keeps one of its threads.
TEST(MountWatch, KnowsAProcessThatWasKilledAndDoesNotEnd) {
  const std::string device = "test:" + std::to_string(getpid());
  int ready[2];
  ASSERT_EQ(pipe(ready), 0);
  const pid_t child = fork();
  if (child == 0) {
    EventLoop loop("test");
    ControlSocket control;
    if (!control.Listen(loop, device, {}, [](Descriptor) {})) _exit(1);
    std::thread([&] {
      if (write(ready[1], "x", 1) == 1) loop.Run();
      _exit(1);
    }).detach();
    syscall(SYS_exit, 0);  // of this thread only
  }
  char byte;
  ASSERT_EQ(read(ready[0], &byte, 1), 1);
  MountWatch watch(device);
  EXPECT_EQ(watch.pid(), child);
  EXPECT_TRUE(test::Eventually([&] { return watch.killed(); }));
  kill(child, SIGKILL);
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
  EXPECT_FALSE(watch.killed());
  close(ready[0]);
  close(ready[1]);
}

// The names are those that `systemd-escape --path --suffix=mount` prints.
TEST(MountUnit, IsNamedAsSystemdNamesIt) {
  EXPECT_EQ(MountUnitOf("/"), "-.mount");
  EXPECT_EQ(MountUnitOf("/mnt/shoal"), "mnt-shoal.mount");
  EXPECT_EQ(MountUnitOf("/.a/b-c d/.e:f_\u00e4\\"), R"(\x2ea-b\x2dc\x20d-.e:f_\xc3\xa4\x5c.mount)");
}

}  // namespace
}  // namespace shoal::fuse
