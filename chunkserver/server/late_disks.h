// LateDisks: notices a data directory whose disk is mounted after the server has started.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "chunkserver/disk/disk.h"

namespace shoal {

// Detects a disk that is mounted after the server has started. It watches the data directories that were missing or
// empty at startup, and those that have failed. When a disk appears there, it only notifies its owner, which restarts
// the server so that the directory goes through all startup checks.
//
// Owned by ChunkServer, which creates it before opening the disks, and destroys it after them.
class LateDisks {
 public:
  // `appeared` is called when a disk has been mounted at one of `directories`: at most once, on that disk's thread.
  LateDisks(Files& files, const std::vector<DataDirectory>& directories, std::function<void()> appeared);

  // For each disk that has failed, or was missing or empty at startup, checks on that disk's thread whether another
  // data directory of this server has been mounted at its path. `disks` must be in the order of the constructor's
  // `directories`. Does not block.
  void Look(const std::vector<std::unique_ptr<Disk>>& disks, const std::string& server_uuid);

 private:
  struct Watched {
    uint64_t id_at_start = 0;  // disk id in the directory's history file at startup; 0 if there was none
    std::atomic<bool> looking{false};
  };
  static bool HasAppeared(Disk& disk, const Watched& watched, const std::string& server_uuid);

  std::deque<Watched> watched_;
  std::function<void()> appeared_;
  std::atomic<bool> told_{false};
};

}  // namespace shoal
