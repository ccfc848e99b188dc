// NameSync: makes removed names durable, many at once.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "chunkserver/disk/packs.h"
#include "common/base/work_queue.h"
#include "common/os/files.h"

namespace shoal {

// Whoever removes thousands of replicas would wait for as many syncs of directories. Here all that have come while
// others were removed or synced share one. Owner: the Disk, which stops the queue first. Any thread. Errors go to who
// waits.
class NameSync {
 public:
  using Done = std::function<void(const Status&)>;
  // `path`: of the data directory.
  NameSync(Files& files, std::string path, Packs& packs, WorkQueue& queue)
      : files_(files), path_(std::move(path)), packs_(packs), queue_(queue) {}

  // Calls back on the queue's thread when everything removed before from the packs, and from that directory (if any),
  // is gone for ever.
  void Wait(std::string directory, Done done);

 private:
  struct Waiter {
    std::string directory;
    Done done;
  };
  void Run();
  Status SyncAll();

  Files& files_;
  const std::string path_;
  Packs& packs_;
  WorkQueue& queue_;
  std::unique_ptr<DiskFile> all_;  // on the queue's thread; a descriptor of its own: each hears of an error once
  std::mutex mutex_;               // guards what follows
  std::vector<Waiter> waiting_;
};

}  // namespace shoal
