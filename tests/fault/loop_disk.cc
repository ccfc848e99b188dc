#include "tests/fault/loop_disk.h"

#include <gtest/gtest.h>
#include <stdlib.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "tests/support/paths.h"

namespace shoal::test {
namespace {

const std::string kLossyfs = BuildDir() + "/bin/tests/lossyfs";
constexpr char kSize[] = "512M";  // of the disk; mkfs.xfs refuses disks below 300 MB

std::string Run(const std::string& command) {
  Outcome outcome = Shell(command);
  EXPECT_EQ(outcome.exit, 0) << command << "\n" << outcome.Text();
  return outcome.out.substr(0, outcome.out.find('\n'));
}

}  // namespace

std::string LoopDisk::Missing(const std::string& type) {
  if (geteuid() != 0) return "only root can mount a disk";
  if (access("/dev/fuse", R_OK | W_OK) != 0) return "there is no /dev/fuse";
  if (Shell("losetup --find").exit != 0) return "there are no loop devices";
  if (Shell("command -v mkfs." + type).exit != 0) return "there is no mkfs." + type;
  if (Shell("grep -qw " + type + " /proc/filesystems || modprobe " + type).exit != 0)
    return "this kernel does not know " + type;
  return {};
}

LoopDisk::LoopDisk(const std::string& mkfs, const std::string& options)
    : options_(options), is_xfs_(mkfs.starts_with("mkfs.xfs")) {
  const char* parent = getenv("SHOAL_TEST_DIR");
  base_ = std::string(parent ? parent : "/tmp") + "/shoal-loop-XXXXXX";
  EXPECT_NE(mkdtemp(base_.data()), nullptr);
  std::filesystem::create_directory(base_ + "/disk");
  server_ = Process::Start({kLossyfs, base_ + "/disk", base_ + "/socket"});
  EXPECT_TRUE(Eventually([&] { return RunProgram({kLossyfs, "do", base_ + "/socket", "sync"}).exit == 0; }));
  Run("truncate -s " + std::string(kSize) + " " + image());
  Mount mount{Attach(image()), base_ + "/mounted"};
  Run(mkfs + " " + mount.device);
  MountAt(mount, options_);
}

LoopDisk::~LoopDisk() {
  for (const char* call : {"read", "write", "sync"}) Fail(call, 0);
  // Besides unmounting, remove each mount point: that also unmounts the file system in the mount namespaces of other
  // tests. The kernel detaches a loop device only when its last user has gone.
  for (const Mount& mount : mounts_)
    Run("umount " + mount.path + "; rmdir " + mount.path + "; losetup --detach " + mount.device);
  EXPECT_TRUE(Eventually([&] { return Shell("umount " + base_ + "/disk").exit == 0; }));
  rmdir((base_ + "/disk").c_str());
  server_->Wait(Milliseconds(10000));
  std::filesystem::remove_all(base_);
}

void LoopDisk::Command(const std::vector<std::string>& command) {
  std::vector<std::string> all{kLossyfs, "do", base_ + "/socket"};
  all.insert(all.end(), command.begin(), command.end());
  Outcome outcome = RunProgram(all);
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
}

// Attaches a free loop device to `image`, and returns the device's path. Uses direct I/O, so that errors injected into
// the image reach the file system unchanged.
std::string LoopDisk::Attach(const std::string& image) { return Run("losetup --find --show --direct-io=on " + image); }

void LoopDisk::MountAt(const Mount& mount, const std::string& options) {
  std::filesystem::create_directory(mount.path);
  Run("mount -o " + options + " " + mount.device + " " + mount.path);
  mounts_.push_back(mount);
}

std::string LoopDisk::AfterPowerCut() {
  const std::string name = "cut-" + std::to_string(mounts_.size());
  Command({"keep", "image", name});
  const std::string device = Attach(base_ + "/disk/" + name);
  // Without nouuid, XFS refuses to mount a copy of a mounted file system.
  MountAt({device, base_ + "/" + name}, is_xfs_ ? options_ + ",nouuid" : options_);
  return mounts_.back().path;
}

void LoopDisk::Fail(const std::string& call, int error) { Command({"fail", call, std::to_string(error)}); }

void LoopDisk::Remount() {
  Run("umount " + path() + " && mount -o " + options_ + " " + mounts_.front().device + " " + path());
}

}  // namespace shoal::test
