#include "fuse/fs/companions.h"

#include <fcntl.h>

#include <algorithm>

#include "client/state/inode_state.h"
#include "common/os/threads.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

void Companions::Locked(FileHandle& handle, const client::LockRange& range) {
  const Locker locker{handle.kernel->directory, range.pid};
  if (range.IsWholeFile() || handle.locker == locker) return;
  Closed(handle);
  handle.locker = locker;
  lockers_[locker].insert(&handle);
}

void Companions::Closed(FileHandle& handle) {
  if (!handle.locker) return;
  const auto found = lockers_.find(*handle.locker);
  found->second.erase(&handle);
  if (found->second.empty()) lockers_.erase(found);
  handle.locker.reset();
}

void Companions::Opened(FileHandle& handle, uint32_t thread) {
  if ((handle.flags & (O_ACCMODE | O_APPEND)) != O_RDWR) return;
  if (HasLockIn(handle.kernel->directory, thread, handle.inode()).value_or(false))
    handle.handle->state()->lock_users.MakeCompanion(handle.handle->number(), ProcessOf(thread));
}

bool Companions::HasLockers(InodeId directory) const {
  const auto next = lockers_.lower_bound({directory, 0});
  return next != lockers_.end() && next->first.directory == directory;
}

Result<bool> Companions::HasLockIn(InodeId directory, uint32_t thread, InodeId other_than) {
  if (!HasLockers(directory) && !HasLockers(InodeId())) return false;
  const uint32_t process = ProcessOf(thread);
  Status all_usable;
  for (const InodeId place : {directory, InodeId()}) {
    const auto found = lockers_.find({place, process});
    if (found == lockers_.end()) continue;
    for (const FileHandle* handle : found->second) {
      if (handle->released || handle->inode() == other_than) continue;
      const auto holds = [&](const auto& owner) { return engine_.HoldsLocks(handle->inode(), owner.first, false); };
      if (const Status usable = engine_.CheckLocks(*handle->handle); !usable) all_usable = usable;
      else if (std::ranges::any_of(handle->lock_owners, holds)) return true;
    }
  }
  TRY(all_usable);
  return false;
}

}  // namespace shoal::fuse
