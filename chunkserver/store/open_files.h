// OpenFiles: keeps the number of open replica files within a bound.
#pragma once

#include <list>

#include "chunkserver/store/syncer.h"

namespace shoal {

// Closes replica files that have not been used recently. A file with unsynced writes stays open, so that its descriptor
// receives any write-back error, and a sync of its disk is started. Such a file is closed only once the bound is
// exceeded by more than 512 files. Owned by the ReplicaStore.
class OpenFiles {
 public:
  OpenFiles(size_t bound, Syncer& syncer) : bound_(bound), syncer_(syncer) {}

  // Registers a replica whose file was just opened, and closes others if too many are open. Call on a disk thread.
  void Add(const std::shared_ptr<Replica>& replica);
  // Removes `replica` from the list of open files if `agrees` returns true. `agrees` is called under the lock, and is
  // told whether the replica is in the list. Thread-safe.
  void RemoveIf(const std::shared_ptr<Replica>& replica, FunctionRef<bool(bool listed)> agrees);

 private:
  const size_t bound_;
  Syncer& syncer_;
  Mutex mutex_;  // taken before the locks of the store's shards and of replicas
  std::list<std::shared_ptr<Replica>> open_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
