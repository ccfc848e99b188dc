// The mount itself: POSIX behaviour, how it begins and how it ends.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "tests/cluster/support/cluster.h"
#include "tests/cluster/support/two_mounts.h"
#include "tests/support/eventually.h"
#include "tests/support/paths.h"

namespace shoal::test {
namespace {

bool IsMounted(const std::string& path) {
  return ReadFile("/proc/self/mountinfo").find(" " + path + " ") != std::string::npos;
}
bool Lives(pid_t pid) { return kill(pid, 0) == 0; }
// A thread of the process waits in this system call.
bool WaitsIn(pid_t pid, long number) {
  std::error_code gone;
  for (const auto& thread : std::filesystem::directory_iterator("/proc/" + std::to_string(pid) + "/task", gone)) {
    if (ReadFile(thread.path() / "syscall").starts_with(std::to_string(number) + " ")) return true;
  }
  return false;
}

class Mount : public testing::Test {
 protected:
  void SetUp() override {
    cluster_ = Cluster::Start();
    ASSERT_NE(cluster_, nullptr);
  }
  // Everything of the mount is gone.
  void ExpectGone(pid_t pid) {
    EXPECT_TRUE(Eventually([&] { return !Lives(pid); })) << cluster_->Log("mount");
    EXPECT_FALSE(IsMounted(cluster_->mount()));
    EXPECT_NE(access((cluster_->dir() + "/run/mount.pid").c_str(), F_OK), 0);
  }
  Outcome Mnt(std::vector<std::string> words) {
    words.insert(words.begin(), {"mount", "-onosharecache", "--config", cluster_->config()});
    return cluster_->Shoal(words);
  }
  // From here on the mount asks before it answers: it answers changes by itself while it has heard of the metaserver
  // within half a second (Session::MayCallEarly).
  void FreezeMetaserver() {
    cluster_->Freeze("metaserver");
    usleep(700000);
  }
  // Kills a process in this system call, whose request the metaserver answers only afterwards.
  void KillDuring(long number, const std::function<void()>& call) {
    FreezeMetaserver();
    const pid_t child = fork();
    if (child == 0) {
      call();
      _exit(0);
    }
    const std::string now = "/proc/" + std::to_string(child) + "/syscall";
    EXPECT_TRUE(Eventually([&] { return ReadFile(now).starts_with(std::to_string(number) + " "); })) << ReadFile(now);
    EXPECT_EQ(kill(child, SIGKILL), 0);
    EXPECT_EQ(waitpid(child, nullptr, 0), child);
    cluster_->Thaw("metaserver");
  }
  std::unique_ptr<Cluster> cluster_;
};

void ExpectPosix(const Cluster& cluster, const std::string& mount) {
  // Its tests as another user must be able to get there.
  ASSERT_EQ(chmod((cluster.dir() + "/..").c_str(), 0755), 0);
  std::string program = BuildDir() + "/bin/tests/mount_posix_test";
  Outcome outcome = Shell("SHOAL_POSIX_DIR=" + mount + " " + program, Milliseconds(400000 * kSlowness));
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
}

TEST_F(Mount, BehavesAsPosixSays) { ExpectPosix(*cluster_, cluster_->mount()); }

// As on most kernels before Linux 7.2.
TEST(MountWithoutCachedNames, BehavesAsPosixSays) {
  TwoMounts mounts("entry_timeout=0,negative_timeout=0");
  ExpectPosix(mounts.cluster(), mounts.second());
}

TEST_F(Mount, SigtermWritesOutAndLeavesNothing) {
  std::string sum = WritePattern(cluster_->Path("big"), 10 << 20, 5);
  int fd = open(cluster_->Path("unsynced").c_str(), O_RDWR | O_CREAT, 0644);
  ASSERT_GE(fd, 0);
  ASSERT_EQ(write(fd, "bytes in flight", 15), 15);
  pid_t pid = cluster_->Pid("mount");
  ASSERT_EQ(kill(pid, SIGTERM), 0);
  ExpectGone(pid);
  close(fd);
  cluster_->StartMissing();
  EXPECT_EQ(ReadFile(cluster_->Path("unsynced")), "bytes in flight");
  EXPECT_EQ(Sha256OfFile(cluster_->Path("big")), sum);
}

TEST_F(Mount, SigtermWritesOutMappedMemory) {
  int fd = open(cluster_->Path("mapped").c_str(), O_RDWR | O_CREAT, 0644);
  ASSERT_GE(fd, 0);
  ASSERT_EQ(ftruncate(fd, 1 << 20), 0);
  auto* bytes = static_cast<char*>(mmap(nullptr, 1 << 20, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
  ASSERT_NE(bytes, MAP_FAILED);
  bytes[0] = 'a';
  bytes[700000] = 'b';
  pid_t pid = cluster_->Pid("mount");
  ASSERT_EQ(kill(pid, SIGTERM), 0);
  ExpectGone(pid);
  munmap(bytes, 1 << 20);
  close(fd);
  cluster_->StartMissing();
  std::string after = ReadFile(cluster_->Path("mapped"));
  ASSERT_EQ(after.size(), 1u << 20);
  EXPECT_EQ(after[0], 'a');
  EXPECT_EQ(after[700000], 'b');
}

TEST_F(Mount, AccessTimesOutliveIt) {
  auto time_of = [](const std::string& path, timespec stat::*which) {
    struct stat st {};
    EXPECT_EQ(stat(path.c_str(), &st), 0);
    return std::pair((st.*which).tv_sec, (st.*which).tv_nsec);
  };
  std::map<std::string, std::pair<time_t, long>> read_at;
  for (int i = 0; i < 100; ++i) {  // they are sent in groups
    const std::string path = cluster_->Path(std::to_string(i));
    WritePattern(path, 1000, 1);
    EXPECT_EQ(ReadFile(path).size(), 1000u);
    read_at[path] = time_of(path, &stat::st_atim);
    EXPECT_GT(read_at[path], time_of(path, &stat::st_mtim));
  }
  cluster_->Remount();
  for (const auto& [path, time] : read_at) EXPECT_EQ(time_of(path, &stat::st_atim), time) << path;
}

// As an NFS server keeps them.
TEST_F(Mount, FileHandlesOutliveIt) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  struct Handle {
    alignas(file_handle) char bytes[sizeof(file_handle) + MAX_HANDLE_SZ] = {};
    file_handle* get() { return reinterpret_cast<file_handle*>(bytes); }
  };
  ASSERT_EQ(mkdir(cluster_->Path("d").c_str(), 0755), 0);
  const std::vector<std::string> names = {"f", "d", "d/f", "moved", "linked", "removed"};
  std::map<std::string, std::pair<Handle, ino_t>> handles;
  for (const std::string& name : names) {
    const std::string path = cluster_->Path(name);
    if (name != "d") std::ofstream(path) << name;
    auto& [handle, inode] = handles[name];
    int mount = 0;
    handle.get()->handle_bytes = MAX_HANDLE_SZ;
    ASSERT_EQ(name_to_handle_at(AT_FDCWD, path.c_str(), handle.get(), &mount, 0), 0) << strerror(errno);
    struct stat st {};
    ASSERT_EQ(stat(path.c_str(), &st), 0);
    inode = st.st_ino;
  }
  ASSERT_EQ(rename(cluster_->Path("moved").c_str(), cluster_->Path("d/moved").c_str()), 0);
  ASSERT_EQ(link(cluster_->Path("linked").c_str(), cluster_->Path("d/linked").c_str()), 0);
  for (const char* name : {"linked", "removed"}) ASSERT_EQ(unlink(cluster_->Path(name).c_str()), 0);
  const pid_t pid = cluster_->Pid("mount");
  ASSERT_EQ(kill(pid, SIGTERM), 0);
  ExpectGone(pid);
  cluster_->StartMissing();
  const int root = open(cluster_->mount().c_str(), O_RDONLY | O_DIRECTORY);
  ASSERT_GE(root, 0);
  for (const std::string& name : names) {
    auto& [handle, inode] = handles[name];
    const int fd = open_by_handle_at(root, handle.get(), O_RDONLY);
    if (name == "removed") {
      EXPECT_EQ(fd, -1);
      EXPECT_EQ(errno, ESTALE);
      continue;
    }
    ASSERT_GE(fd, 0) << name << ": " << strerror(errno);
    struct stat st {};
    EXPECT_EQ(fstat(fd, &st), 0);
    EXPECT_EQ(st.st_ino, inode);
    char text[10] = {};
    if (S_ISREG(st.st_mode)) {
      EXPECT_EQ(read(fd, text, sizeof text), static_cast<ssize_t>(name.size()));
    }
    close(fd);
  }
  EXPECT_EQ(ReadFile(cluster_->Path("d/f")), "d/f") << "found by its name, too";
  close(root);
}

// Ctrl-C.
TEST_F(Mount, InterruptedInTheForegroundItWritesOutAndLeavesNothing) {
  TempDir place;
  auto foreground =
      Process::Start({Program("shoal"), "mount", "-f", "-onosharecache", "--config", cluster_->config(), place.path()});
  ASSERT_TRUE(Eventually([&] { return IsMounted(place.path()); }));
  int fd = open((place.path() + "/f").c_str(), O_RDWR | O_CREAT, 0644);
  ASSERT_GE(fd, 0);
  ASSERT_EQ(write(fd, "bytes in flight", 15), 15);
  foreground->Signal(SIGINT);
  Outcome outcome = foreground->Wait(Milliseconds(60000));
  close(fd);
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  EXPECT_FALSE(IsMounted(place.path()));
  EXPECT_EQ(ReadFile(cluster_->Path("f")), "bytes in flight");
}

TEST_F(Mount, FusermountAndUmountEndTheProcess) {
  for (const std::string& command : {"fusermount3 -u " + cluster_->mount(), "umount " + cluster_->mount()}) {
    std::ofstream(cluster_->Path("f")) << command;
    pid_t pid = cluster_->Pid("mount");
    Outcome outcome = Shell(command);
    ASSERT_EQ(outcome.exit, 0) << outcome.Text();
    ExpectGone(pid);
    cluster_->StartMissing();
    EXPECT_EQ(ReadFile(cluster_->Path("f")), command);
  }
}

TEST_F(Mount, UmountOfABusyOneNamesItsUsers) {
  auto user = Process::Start({"sleep", "1000"}, cluster_->mount());
  ASSERT_TRUE(user);
  ASSERT_TRUE(Eventually([&] { return ReadFile("/proc/" + std::to_string(user->pid()) + "/comm") == "sleep\n"; }));
  Outcome outcome = cluster_->Shoal({"umount", cluster_->mount()});
  EXPECT_EQ(outcome.exit, 1);
  EXPECT_NE(outcome.err.find("sleep (" + std::to_string(user->pid()) + ")"), std::string::npos) << outcome.Text();
  pid_t pid = cluster_->Pid("mount");
  user->Signal(SIGKILL);
  user->Wait(Milliseconds(10000));
  EXPECT_EQ(cluster_->Shoal({"umount", cluster_->mount()}).exit, 0);
  EXPECT_TRUE(Eventually([&] { return !Lives(pid); }, Milliseconds(3000)));  // `shoal umount` has waited for it
  EXPECT_FALSE(IsMounted(cluster_->mount()));
}

// Who has written it was told that all is well, and is gone.
TEST_F(Mount, UmountSaysThatDataCouldNotBeWritten) {
  TempDir place;
  ASSERT_EQ(Mnt({"-o", "timeout=2s", place.path()}).exit, 0);
  for (const std::string& server : cluster_->Chunkservers()) cluster_->Freeze(server);
  std::ofstream file(place.path() + "/f");
  file << "lost";
  file.close();
  EXPECT_TRUE(file);
  const Outcome outcome = cluster_->Shoal({"umount", place.path()});
  EXPECT_EQ(outcome.exit, 1) << outcome.Text();
  EXPECT_NE(outcome.err.find("has lost data"), std::string::npos) << outcome.Text();
  EXPECT_FALSE(IsMounted(place.path()));
  for (const std::string& server : cluster_->Chunkservers()) cluster_->Thaw(server);
}

TEST_F(Mount, DevStopEndsTheServersThoughDataIsLost) {
  std::ofstream(cluster_->config(), std::ios::app) << "timeout = 2s\n";
  cluster_->Remount();
  for (const std::string& server : cluster_->Chunkservers()) cluster_->Freeze(server);
  std::ofstream(cluster_->Path("f")) << "lost";
  const Outcome outcome = cluster_->Shoal({"dev", "stop", "--dir", cluster_->dir()});
  EXPECT_EQ(outcome.exit, 1) << outcome.Text();
  EXPECT_NE(outcome.err.find("has lost data"), std::string::npos) << outcome.Text();
  for (const std::string& server : cluster_->Chunkservers()) EXPECT_EQ(cluster_->Pid(server), 0) << server;
  EXPECT_EQ(cluster_->Pid("metaserver"), 0);
}

// The command is no obstacle to itself, and the shell that it was started from is called that.
TEST_F(Mount, UmountFromInside) {
  std::string shoal = Program("shoal"), mount = cluster_->mount();
  for (const std::string& command : {shoal + " umount " + mount, shoal + " dev stop --dir " + cluster_->dir()}) {
    Outcome outcome = Shell("cd " + mount + " && { " + command + "; exit $?; }");
    EXPECT_EQ(outcome.exit, 1) << outcome.Text();
    EXPECT_NE(outcome.err.find("started from bash ("), std::string::npos) << outcome.Text();
    EXPECT_NE(outcome.err.find("cd out of it"), std::string::npos) << outcome.Text();
    EXPECT_EQ(outcome.err.find("shoal ("), std::string::npos) << outcome.Text();
  }
  Outcome alone = Shell("cd " + mount + " && exec " + shoal + " umount .");
  EXPECT_EQ(alone.exit, 0) << alone.Text();
  EXPECT_FALSE(IsMounted(mount));
}

TEST_F(Mount, InterruptedInTheForegroundWhileItIsBusyItSaysSo) {
  TempDir place, logs;
  auto foreground = Process::Start({Program("shoal"), "mount", "-f", "-onosharecache", "--config", cluster_->config(),
                                    "--log-file", logs.path() + "/log", place.path()});
  ASSERT_TRUE(Eventually([&] { return IsMounted(place.path()); }));
  auto user = Process::Start({"/bin/bash", "-c", "exec 3> f; printf kept >&3; exec sleep 1000"}, place.path());
  ASSERT_TRUE(Eventually([&] { return ReadFile("/proc/" + std::to_string(user->pid()) + "/comm") == "sleep\n"; }));
  foreground->Signal(SIGINT);
  Outcome outcome = foreground->Wait(Milliseconds(60000));
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  EXPECT_NE(outcome.err.find("still in use by sleep (" + std::to_string(user->pid()) + ")"), std::string::npos)
      << outcome.Text();
  EXPECT_FALSE(IsMounted(place.path()));
  EXPECT_EQ(ReadFile(cluster_->Path("f")), "kept");
}

TEST_F(Mount, ADeadOneIsReplaced) {
  ASSERT_EQ(Shell("printf kept > '" + cluster_->Path("f") + "' && sync '" + cluster_->Path("f") + "'").exit, 0);
  std::ofstream(cluster_->Path("held")) << "may be lost with the process, but keeps nobody waiting";
  cluster_->Kill("mount");
  struct stat st;
  EXPECT_NE(stat(cluster_->Path("f").c_str(), &st), 0);
  EXPECT_EQ(errno, ENOTCONN);
  cluster_->StartMissing();
  EXPECT_EQ(ReadFile(cluster_->Path("f")), "kept");
  const auto start = std::chrono::steady_clock::now();
  (void)ReadFile(cluster_->Path("held"));
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - start, std::chrono::seconds(10 * kSlowness)));
  Outcome twice = Mnt({cluster_->mount()});
  EXPECT_EQ(twice.exit, 1);
  EXPECT_NE(twice.err.find("already has Shoal mounted"), std::string::npos) << twice.Text();
}

TEST_F(Mount, WaitsForTheMetaserverAndNotForEver) {
  TempDir place;
  cluster_->Kill("metaserver");
  Outcome outcome = Mnt({"-o", "timeout=2", place.path()});
  EXPECT_EQ(outcome.exit, 3) << outcome.Text();
  EXPECT_FALSE(IsMounted(place.path()));
  auto waiting =
      Process::Start({Program("shoal"), "mount", "-onosharecache", "--config", cluster_->config(), place.path()});
  ASSERT_TRUE(waiting);
  cluster_->StartMissing();
  outcome = waiting->Wait(Milliseconds(60000));
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  std::ofstream(place.path() + "/through") << "the second mount";
  EXPECT_EQ(ReadFile(cluster_->Path("through")), "the second mount");
  EXPECT_EQ(cluster_->Shoal({"umount", place.path()}).exit, 0);
}

TEST_F(Mount, AKilledProcessIsLetGoWhileTheMetaserverIsFrozen) {
  ASSERT_EQ(mkdir(cluster_->Path("d").c_str(), 0755), 0);
  FreezeMetaserver();
  auto asking = Process::Start({"mkdir", cluster_->Path("d/new")});
  ASSERT_TRUE(asking);
  usleep(500000);  // nothing tells that a request has reached the mount
  EXPECT_TRUE(asking->running());
  asking->Signal(SIGTERM);
  auto begin = Clock::now();
  asking->Wait(Milliseconds(20000));
  TIMED(EXPECT_LT(Clock::now() - begin, std::chrono::seconds(5 * kSlowness)));
  cluster_->Thaw("metaserver");
  EXPECT_EQ(mkdir(cluster_->Path("d/after").c_str(), 0755), 0);
}

// After SIGTERM it opens its own root to write mappings back, and that waits for the metaserver.
TEST_F(Mount, CanBeKilledWhileItWaitsForItself) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root, to see the system calls of the mount";
  const int fd = open(cluster_->Path("f").c_str(), O_RDONLY | O_CREAT, 0644);
  ASSERT_GE(fd, 0);
  // Another client takes the root's lease, under which the mount would answer by itself.
  ASSERT_EQ(cluster_->Shoal({"mkdir", "--config", cluster_->config(), "shoal:/d"}).exit, 0);
  const pid_t pid = cluster_->Pid("mount"), worker = WorkerOf(pid);
  FreezeMetaserver();
  ASSERT_EQ(kill(pid, SIGTERM), 0);
  ASSERT_TRUE(Eventually([&] { return WaitsIn(worker, SYS_openat); }));
  // Requests are read in their order: when this one is answered, the mount has read its own.
  EXPECT_EQ(ioctl(fd, _IO(0, 0)), -1);
  ASSERT_EQ(kill(pid, SIGKILL), 0);
  EXPECT_TRUE(Eventually([&] { return !Lives(pid) && !Lives(worker); }));
  cluster_->Thaw("metaserver");
  cluster_->StartMissing();
  close(fd);
}

TEST_F(Mount, AProcessThatIsKilledWhileItGetsALockLeavesNone) {
  const int reader = open(cluster_->Path("f").c_str(), O_RDONLY | O_CREAT, 0644);
  ASSERT_GE(reader, 0);
  struct flock lock {};
  lock.l_type = F_RDLCK;
  lock.l_whence = SEEK_SET;
  KillDuring(SYS_fcntl, [&] { fcntl(reader, F_SETLK, &lock); });
  const int writer = open(cluster_->Path("f").c_str(), O_RDWR);
  lock.l_type = F_WRLCK;
  EXPECT_TRUE(Eventually([&] { return fcntl(writer, F_SETLK, &lock) == 0; }, Milliseconds(10'000)));
  close(writer);
  close(reader);
}

// What was read last is told before the change: its request goes on when nobody waits for it any more.
TEST_F(Mount, OutlivesAChangeWhoseProcessIsKilled) {
  const std::string path = cluster_->Path("f");
  ASSERT_EQ(Shell("echo text >> " + path + " && cat " + path).out, "text\n");
  const int fd = open(path.c_str(), O_RDONLY);
  const pid_t mount = cluster_->Pid("mount");
  KillDuring(SYS_fchmod, [&] { fchmod(fd, 0600); });
  EXPECT_EQ(fchmod(fd, 0640), 0) << strerror(errno);
  EXPECT_EQ(cluster_->Pid("mount"), mount);
  close(fd);
}

TEST_F(Mount, OfASubdirectory) {
  TempDir place;
  ASSERT_EQ(mkdir(cluster_->Path("sub").c_str(), 0755), 0);
  std::ofstream(cluster_->Path("sub/f")) << "inside";
  std::string config = ReadFile(cluster_->config());
  Outcome outcome = Mnt({":/sub", place.path()});
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
  EXPECT_EQ(ReadFile(place.path() + "/f"), "inside");
  std::ofstream(place.path() + "/g") << "new";
  EXPECT_EQ(ReadFile(cluster_->Path("sub/g")), "new");
  EXPECT_EQ(cluster_->Shoal({"umount", place.path()}).exit, 0);
  outcome = Mnt({":/absent", place.path()});
  EXPECT_EQ(outcome.exit, 1) << outcome.Text();
  EXPECT_NE(outcome.err.find("there is no 'absent'"), std::string::npos) << outcome.Text();
  outcome = Mnt({":/sub/f", place.path()});
  EXPECT_EQ(outcome.exit, 1) << outcome.Text();
  EXPECT_NE(outcome.err.find("not a directory"), std::string::npos) << outcome.Text();
}

TEST_F(Mount, ReadOnlyAndTheHelper) {
  TempDir place;
  std::ofstream(cluster_->Path("f")) << "content";
  Outcome outcome = RunProgram({Program("mount.fuse.shoal"), "none", place.path(), "-n", "-o",
                                "ro,noatime,nosharecache,_netdev,config=" + cluster_->config()});
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
  EXPECT_EQ(ReadFile(place.path() + "/f"), "content");
  EXPECT_EQ(open((place.path() + "/f").c_str(), O_WRONLY), -1);
  EXPECT_EQ(errno, EROFS);
  EXPECT_EQ(cluster_->Shoal({"umount", place.path()}).exit, 0);
}

TEST_F(Mount, TwoMountsSeeEachOthersChanges) {
  TempDir place;
  ASSERT_EQ(Mnt({place.path()}).exit, 0);
  std::string here = cluster_->Path("f"), there = place.path() + "/f";
  for (int i = 0; i < 5; ++i) {
    std::string text = "version " + std::to_string(i) + std::string(static_cast<size_t>(i) * 5000, 'x');
    std::ofstream(i % 2 ? here : there) << text;
    EXPECT_EQ(ReadFile(i % 2 ? there : here), text) << i;  // opened after it was closed
  }
  // Locks hold between mounts.
  int one = open(here.c_str(), O_RDWR), two = open(there.c_str(), O_RDWR);
  struct flock lock {};
  lock.l_type = F_WRLCK;
  lock.l_whence = SEEK_SET;
  ASSERT_EQ(fcntl(one, F_OFD_SETLK, &lock), 0);
  EXPECT_EQ(fcntl(two, F_OFD_SETLK, &lock), -1);
  close(one);
  EXPECT_TRUE(Eventually([&] { return fcntl(two, F_OFD_SETLK, &lock) == 0; }));
  close(two);
  EXPECT_EQ(cluster_->Shoal({"umount", place.path()}).exit, 0);
}

}  // namespace
}  // namespace shoal::test
