// Tests several mounts of one cluster on one machine, which share a single mount process.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <fstream>
#include <set>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

class SharedMounts : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    if (geteuid() == 0) cluster_ = Cluster::Start({.chunkservers = 1, .replicas = 1, .mount = false});
  }
  static void TearDownTestSuite() { cluster_.reset(); }
  void SetUp() override {
    if (geteuid() != 0) GTEST_SKIP() << "only root's mounts share a process";
    ASSERT_NE(cluster_, nullptr);
  }
  void TearDown() override {
    for (const std::string& place : places_) Shell("umount -l " + place + " 2>&1");
  }
  // Creates a directory to use as a mount point, and returns its path.
  std::string Place() {
    places_.push_back(dir_.path() + "/m" + std::to_string(places_.size()));
    EXPECT_EQ(mkdir(places_.back().c_str(), 0755), 0);
    return places_.back();
  }
  std::vector<std::string> MountCommand(const std::string& source, const std::string& place,
                                        const std::string& options = {}) {
    std::vector<std::string> command = {
        Program("shoal"),   "mount", "--config",
        cluster_->config(), "-o",    "log=" + dir_.path() + "/log" + (options.empty() ? "" : "," + options)};
    if (!source.empty()) command.push_back(source);
    command.push_back(place);
    return command;
  }
  std::string Mount(const std::string& source = {}, const std::string& options = {}) {
    const std::string place = Place();
    Outcome mounted = RunProgram(MountCommand(source, place, options));
    EXPECT_EQ(mounted.exit, 0) << mounted.Text();
    return place;
  }
  pid_t ProcessOf(const std::string& place) { return cluster_->Json({"version", place}).value("mount_pid", 0); }
  static bool Lives(pid_t pid) { return kill(pid, 0) == 0; }
  static bool IsMounted(const std::string& place) {
    return ReadFile("/proc/self/mountinfo").find(" " + place + " ") != std::string::npos;
  }

  static std::unique_ptr<Cluster> cluster_;
  TempDir dir_;
  std::vector<std::string> places_;
};
std::unique_ptr<Cluster> SharedMounts::cluster_;

TEST_F(SharedMounts, AFileIsNotCopiedToItself) {
  const std::string a = Mount(), b = Mount(), alone = Mount("", "nosharecache");
  EXPECT_EQ(ProcessOf(a), ProcessOf(b));
  EXPECT_NE(ProcessOf(a), ProcessOf(alone));
  std::ofstream(a + "/f") << "content";
  for (const char* command : {"cp", "mv"}) {
    Outcome outcome = Shell(std::string(command) + " " + a + "/f " + b + "/f");
    EXPECT_EQ(outcome.exit, 1) << command;
    EXPECT_NE(outcome.err.find("are the same file"), std::string::npos) << outcome.Text();
    EXPECT_EQ(ReadFile(b + "/f"), "content") << command;
  }
}

TEST_F(SharedMounts, EachHasADirectoryASourceAndFlagsOfItsOwn) {
  const std::string first = Mount();
  ASSERT_EQ(Shell("mkdir -p " + first + "/x/y " + first + "/z").exit, 0);
  ASSERT_EQ(cluster_->Shoal({"umount", first}).exit, 0);
  // Mounts must share a process even if the first one is read-only and mounts only a subdirectory.
  const std::string x = Mount(":/x", "ro"), all = Mount(), y = Mount(":/x/y", "noexec,noatime,nosymfollow"),
                    z = Mount(":/z");
  for (const std::string& place : {all, y, z}) EXPECT_EQ(ProcessOf(place), ProcessOf(x));
  std::ofstream(y + "/f") << "content";
  EXPECT_EQ(ReadFile(x + "/y/f"), "content");
  EXPECT_EQ(Shell("cp " + y + "/f " + all + "/x/y/f").exit, 1);
  EXPECT_EQ(open((x + "/g").c_str(), O_WRONLY | O_CREAT, 0644), -1);
  EXPECT_EQ(errno, EROFS);
  const std::string table = Shell("findmnt -rn -o SOURCE,OPTIONS " + y).out;
  EXPECT_NE(table.find(":/x/y"), std::string::npos) << table;
  for (const char* flag : {"nosuid", "nodev", "noexec", "noatime", "nosymfollow"})
    EXPECT_NE(table.find(flag), std::string::npos) << table;

  // A remount changes the flags of that mount point only.
  ASSERT_EQ(cluster_->Shoal({"mount", "-o", "remount,rw", x}).exit, 0);
  ASSERT_EQ(cluster_->Shoal({"mount", "-o", "remount,ro", z}).exit, 0);
  EXPECT_TRUE((std::ofstream(x + "/g") << "writable now").good());
  EXPECT_NE(access(z.c_str(), W_OK), 0);
  EXPECT_EQ(access((all + "/z").c_str(), W_OK), 0);

  const std::string nowhere = Place();
  Outcome absent = RunProgram(MountCommand(":/absent", nowhere));
  EXPECT_EQ(absent.exit, 1);
  EXPECT_NE(absent.err.find("there is no 'absent'"), std::string::npos) << absent.Text();
}

// `mount -a` runs the mount helper again for a directory that is already mounted. That must succeed without mounting it
// twice.
TEST_F(SharedMounts, FromFstab) {
  const std::string all = Mount(), place = Place() + " ";
  ASSERT_EQ(mkdir((all + "/part").c_str(), 0755), 0);
  ASSERT_EQ(mkdir(place.c_str(), 0755), 0);
  const std::string config = ReadFile(cluster_->config()), key = "meta = ";
  const size_t at = config.find(key) + key.size();
  const std::string source = config.substr(at, config.find('\n', at) - at) + ":/part";
  auto mount = [&](const std::string& options) {
    return RunProgram({Program("mount.fuse.shoal"), source, place, "-o",
                       options + ",_netdev,log=" + dir_.path() + "/log,config=" + cluster_->config()});
  };
  for (int i = 0; i < 2; ++i) {
    Outcome outcome = mount("rw");
    EXPECT_EQ(outcome.exit, 0) << outcome.Text();
    EXPECT_EQ(outcome.out.find("already") != std::string::npos, i == 1) << outcome.Text();
  }
  EXPECT_EQ(ProcessOf(place), ProcessOf(all));
  EXPECT_EQ(mount("remount,ro").exit, 0);
  EXPECT_NE(access(place.c_str(), W_OK), 0);
  EXPECT_EQ(Shell("umount '" + place + "'").exit, 0) << "and only once";
  EXPECT_FALSE(Shell("mountpoint '" + place + "'").exit == 0);
}

TEST_F(SharedMounts, ARemountChangesSeveralFlagsOfTheSuperblock) {
  const std::string at = Mount("", "ro");
  ASSERT_EQ(cluster_->Shoal({"mount", "-o", "remount,rw,sync", at}).exit, 0);
  struct statvfs st;
  ASSERT_EQ(statvfs(at.c_str(), &st), 0);
  EXPECT_EQ(st.f_flag & (ST_RDONLY | ST_SYNCHRONOUS), ST_SYNCHRONOUS);
}

TEST_F(SharedMounts, AServerThatDoesNotSyncIsNoLossOfData) {
  const std::string a = Mount("", "timeout=2s,flush_on_close"), b = Mount("", "timeout=2s,flush_on_close");
  ASSERT_EQ(ProcessOf(a), ProcessOf(b));
  std::ofstream(b + "/f") << "stored, and not synced";
  cluster_->Freeze("chunkserver-1");
  const Outcome unmounted = cluster_->Shoal({"umount", a});
  cluster_->Thaw("chunkserver-1");
  EXPECT_EQ(unmounted.exit, 1);
  EXPECT_NE(unmounted.Text().find("could not sync: the last changes are on the servers"), std::string::npos)
      << unmounted.Text();
  EXPECT_NE(ReadFile(dir_.path() + "/log").find("writing out: "), std::string::npos);
}

TEST_F(SharedMounts, TheProcessGoesOnUntilTheLastIsGone) {
  const std::string a = Mount(), b = Mount();
  const pid_t pid = ProcessOf(a);
  const int open_file = open((b + "/f").c_str(), O_RDWR | O_CREAT | O_TRUNC, 0644);
  ASSERT_EQ(write(open_file, "kept", 4), 4);
  Outcome busy = Shell("cd " + b + " && exec " + Program("shoal") + " umount " + a);
  EXPECT_EQ(busy.exit, 0) << busy.Text();
  EXPECT_FALSE(IsMounted(a));
  EXPECT_EQ(ReadFile(b + "/f"), "kept");
  // After the first mount is gone, the client's name at the metaserver must change to the remaining mount point.
  std::string name;
  EXPECT_TRUE(Eventually([&] {
    const nlohmann::json holders = cluster_->Json({"leases"})["holders"];
    name = holders.empty() ? "" : holders[0].value("name", "");
    return name.starts_with("mount:" + b);
  })) << name;
  close(open_file);
  EXPECT_EQ(Shell("umount " + b).exit, 0);
  EXPECT_TRUE(Eventually([&] { return !Lives(pid); }));
  // A new mount starts a new process, and finds the data.
  EXPECT_EQ(ReadFile(Mount() + "/f"), "kept");
}

TEST_F(SharedMounts, ManyThatBeginAtOnceGetOneProcess) {
  std::vector<std::unique_ptr<Process>> commands;
  std::set<pid_t> pids;
  for (int i = 0; i < 6; ++i) commands.push_back(Process::Start(MountCommand("", Place())));
  for (auto& command : commands) {
    Outcome outcome = command->Wait(Milliseconds(60'000));
    EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  }
  for (const std::string& place : places_) pids.insert(ProcessOf(place));
  EXPECT_EQ(pids.size(), 1u);
}

TEST_F(SharedMounts, AfterItsKeeperWasKilledAnotherIsStarted) {
  const std::string a = Mount(), b = Mount();
  ASSERT_EQ(Shell("echo kept > " + a + "/f && sync " + a + "/f").exit, 0);
  const pid_t killed = ProcessOf(a);
  const pid_t keeper = std::stoi(Shell("ps -o ppid= " + std::to_string(killed)).out);
  ASSERT_EQ(kill(keeper, SIGKILL), 0);
  ASSERT_TRUE(Eventually([&] { return !Lives(keeper); }));  // the worker serves the mounts until its keeper is gone
  for (const std::string& place : {b, a}) {
    Outcome mounted = RunProgram(MountCommand("", place));
    EXPECT_EQ(mounted.exit, 0) << mounted.Text();
    EXPECT_EQ(ReadFile(place + "/f"), "kept\n");
  }
  EXPECT_EQ(ProcessOf(a), ProcessOf(b));
  EXPECT_NE(ProcessOf(a), killed);
}

TEST_F(SharedMounts, SigtermWritesOutAndLeavesNone) {
  const std::string a = Mount(), b = Mount();
  const pid_t pid = ProcessOf(a);
  const int open_file = open((b + "/f").c_str(), O_RDWR | O_CREAT | O_TRUNC, 0644);
  ASSERT_EQ(write(open_file, "in flight", 9), 9);
  ASSERT_EQ(kill(pid, SIGTERM), 0);
  EXPECT_TRUE(Eventually([&] { return !Lives(pid); }));
  EXPECT_FALSE(IsMounted(a) || IsMounted(b));
  close(open_file);
  EXPECT_EQ(ReadFile(Mount() + "/f"), "in flight");
}

}  // namespace
}  // namespace shoal::test
