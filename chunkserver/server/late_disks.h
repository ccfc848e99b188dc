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

// It watches the directories that were missing or empty at the start, and those that have failed. It changes nothing:
// the owner starts the server anew, so that the directory passes all checks of a start.
//
// Owner: ChunkServer, which makes it before it opens the disks, and destroys it after them.
class LateDisks {
 public:
  // `appeared` is called at most once, on a disk's thread.
  LateDisks(Files& files, const std::vector<DataDirectory>& directories, std::function<void()> appeared);

  // Has each disk's thread look for another directory of this server at its path. `disks`: in the order of the
  // directories. Does not block.
  void Look(const std::vector<std::unique_ptr<Disk>>& disks, const std::string& server_uuid);

 private:
  struct Watched {
    uint64_t id_at_start = 0;  // of the directory's history; 0: it had none
    std::atomic<bool> looking{false};
  };
  static bool HasAppeared(Disk& disk, const Watched& watched, const std::string& server_uuid);

  std::deque<Watched> watched_;
  std::function<void()> appeared_;
  std::atomic<bool> told_{false};
};

}  // namespace shoal
