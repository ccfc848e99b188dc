// OpenFiles: keeps the number of open replica files within a bound.
#pragma once

#include <list>

#include "chunkserver/store/syncer.h"

namespace shoal {

// Closes the files that nobody has used lately. While something written is not synced, the file that is going to hear
// of an error stays open; too many of those are synced. Owner: the ReplicaStore.
class OpenFiles {
 public:
  OpenFiles(size_t bound, Syncer& syncer) : bound_(bound), syncer_(syncer) {}

  // On a disk thread: its file was just opened.
  void Add(const std::shared_ptr<Replica>& replica);
  // Any thread. Gives the replica up if `agrees`, which is told whether it is listed here.
  void RemoveIf(const std::shared_ptr<Replica>& replica, FunctionRef<bool(bool listed)> agrees);

 private:
  const size_t bound_;
  Syncer& syncer_;
  Mutex mutex_;  // taken before a shard's and a replica's own
  std::list<std::shared_ptr<Replica>> open_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
