// LoopDisk: a real kernel file system on a disk that can lose power or return errors. The disk is a loop device over a
// file in lossyfs, the tests' FUSE file system that injects those faults.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/cluster/support/process.h"

namespace shoal::test {

// Creates and mounts a file system on a loop device that can fail or lose power. The destructor removes it. Owned by
// the test, and used by one thread. Errors fail the test.
class LoopDisk {
 public:
  // Returns why this machine can't have a LoopDisk with the file system `type` (no root, no loop devices, no such file
  // system), or "" if it can.
  static std::string Missing(const std::string& type);

  // `mkfs` is the command that creates the file system, without the device argument. `options` are the mount options.
  LoopDisk(const std::string& mkfs, const std::string& options = "defaults");
  ~LoopDisk();

  const std::string& path() const { return mounts_.front().path; }
  // Returns the path of the disk image. Writing to it changes the disk underneath the file system, but not the pages
  // that the kernel has cached.
  std::string image() const { return base_ + "/disk/image"; }
  // Mounts a copy of what a power cut at this moment would leave on the disk, and returns its mount point. The original
  // file system is not affected.
  std::string AfterPowerCut();
  // Makes all of the disk's operations of one kind ("read", "write" or "sync") fail with the errno `error` from now on.
  // An `error` of 0 ends the failures.
  void Fail(const std::string& call, int error);
  // Unmounts the file system and mounts it again, so that nothing of it is cached.
  void Remount();

 private:
  struct Mount {
    std::string device, path;
  };
  void Command(const std::vector<std::string>& command);
  std::string Attach(const std::string& image);
  void MountAt(const Mount& mount, const std::string& options);

  std::string base_, options_;
  const bool is_xfs_;
  std::unique_ptr<Process> server_;
  std::vector<Mount> mounts_;  // the disk itself, followed by the copies that AfterPowerCut has mounted
};

}  // namespace shoal::test
