// BusyTable: inodes that operations have to wait for.
#pragma once

#include <unordered_map>

#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal::meta {

// The inodes that a multi-step truncate or clone has locked, so that other operations on them must wait. In memory
// only: after a restart, unfinished truncates lock their inodes again. Namespace thread.
class BusyTable {
 public:
  explicit BusyTable(EventLoop& loop) : wake_(loop) {}
  bool Contains(InodeId id) const { return inodes_.contains(id); }
  void Set(InodeId id) { ++inodes_[id]; }
  void Clear(InodeId id);
  // Waits until the inode is no longer busy.
  Task<void> WaitFor(InodeId id);

 private:
  std::unordered_map<InodeId, int> inodes_;
  WaitList wake_;
};

}  // namespace shoal::meta
