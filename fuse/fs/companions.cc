#include "fuse/fs/companions.h"

#include <fcntl.h>

#include <algorithm>
#include <array>

#include "client/state/inode_state.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

// Returns whether `handle`, or any lock owner recorded in it, still has a lock on the file.
bool HoldsLocks(const client::Engine& engine, const FileHandle& handle) {
  const auto holds = [&](const auto& owner) { return engine.HoldsLocks(handle.inode(), owner.first, false); };
  return engine.HoldsLocks(handle.inode(), handle.number, true) || std::ranges::any_of(handle.lock_owners, holds);
}

}  // namespace

void Companions::Locked(FileHandle& handle, const client::LockRange& range) {
  const Locker locker{handle.kernel->directory, range.pid, range.IsWholeFile()};
  if (handle.locker == locker) return;
  if (locker.whole_file && (!range.exclusive || (handle.locker && !handle.locker->whole_file))) return;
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

void Companions::Opened(FileHandle& handle, uint32_t process) {
  if ((handle.flags & (O_ACCMODE | O_APPEND)) != O_RDWR || !HasLockers(handle.kernel->directory)) return;
  if (HasLock({handle.kernel->directory, process}, handle.inode()).value_or(false))
    handle.handle->state()->lock_users.MakeCompanion(handle.handle->number(), process);
}

Result<bool> Companions::GuardsRemoval(InodeId directory, uint32_t process) const {
  return HasLockers(directory) ? HasLock({directory, process}) : false;
}

Result<bool> Companions::GuardsReplacement(InodeId directory, uint32_t process) const {
  return HasLockers(directory) ? HasLock({directory, process, true}) : false;
}

Status Companions::CheckLogLock(const FileHandle& handle, const client::LockRange& range) const {
  if (!range.exclusive || !(handle.flags & O_APPEND)) return {};
  TRY(HasLock({handle.kernel->directory, range.pid, true}, handle.inode()));
  return {};
}

bool Companions::HasLockers(InodeId directory) const {
  return std::ranges::any_of(std::array{directory, InodeId()}, [this](InodeId place) {
    const auto next = lockers_.lower_bound({place});
    return next != lockers_.end() && next->first.directory == place;
  });
}

Result<bool> Companions::HasLock(const Locker& who, InodeId other_than) const {
  Status all_usable;
  for (const InodeId place : {who.directory, InodeId()}) {
    const auto end = lockers_.upper_bound({place, who.process, who.whole_file});
    for (auto found = lockers_.lower_bound({place, who.process}); found != end; ++found) {
      for (const FileHandle* handle : found->second) {
        if (handle->released || handle->inode() == other_than) continue;
        if (const Status usable = engine_.CheckLocks(*handle->handle); !usable) all_usable = usable;
        else if (HoldsLocks(engine_, *handle)) return true;
      }
    }
  }
  TRY(all_usable);
  return false;
}

}  // namespace shoal::fuse
