// BusyTable: inodes that operations have to wait for.
#pragma once

#include <unordered_map>

#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal::meta {

// Inodes whose size is being changed in several steps. In memory: after a restart the intents name them again.
// Namespace thread.
class BusyTable {
 public:
  explicit BusyTable(EventLoop& loop) : wake_(loop) {}
  bool Contains(InodeId id) const { return inodes_.contains(id); }
  void Set(InodeId id) { ++inodes_[id]; }
  void Clear(InodeId id);
  // Ends when the inode is not busy.
  Task<void> WaitFor(InodeId id);

 private:
  std::unordered_map<InodeId, int> inodes_;
  WaitList wake_;
};

}  // namespace shoal::meta
