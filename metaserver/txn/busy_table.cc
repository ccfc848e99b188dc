#include "metaserver/txn/busy_table.h"

namespace shoal::meta {

void BusyTable::Clear(InodeId id) {
  auto it = inodes_.find(id);
  CHECK(it != inodes_.end());
  if (--it->second > 0) return;
  inodes_.erase(it);
  wake_.WakeAll();
}

Task<void> BusyTable::WaitFor(InodeId id) {
  while (Contains(id)) co_await wake_.Wait();
}

}  // namespace shoal::meta
