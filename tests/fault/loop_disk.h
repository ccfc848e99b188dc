// A file system of the kernel on a disk that forgets and fails: a loop device over a file in lossyfs.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/cluster/support/process.h"

namespace shoal::test {

// Made and mounted by the constructor, gone with the object. Owner: the test; one thread. Failures fail the test.
class LoopDisk {
 public:
  // Why there can be none here (no root, no loop devices, no such file system); empty: there can.
  static std::string Missing(const std::string& type);

  // `mkfs`: the command that makes the file system, without the device. `options`: of the mount.
  LoopDisk(const std::string& mkfs, const std::string& options = "defaults");
  ~LoopDisk();

  const std::string& path() const { return mounts_.front().path; }
  // The disk's bytes; writes to it change them under the file system, and in no page that the kernel has cached.
  std::string image() const { return base_ + "/disk/image"; }
  // What a power cut at this moment would leave, mounted elsewhere; here all goes on.
  std::string AfterPowerCut();
  // All the disk's reads, writes or flushes ("sync") fail like that from now on; 0: no more.
  void Fail(const std::string& call, int error);
  // Mounted again, so that nothing of it is cached.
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
  std::vector<Mount> mounts_;  // the disk, and what cuts have left
};

}  // namespace shoal::test
