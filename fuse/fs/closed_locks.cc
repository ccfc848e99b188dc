#include "fuse/fs/closed_locks.h"

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

ClosedLocks::ClosedLocks(MountFs& fs) : fs_(fs), changed_(fs.loop()) {}

void ClosedLocks::Closed(const FileHandle& file) { closed_[file.inode()][file.number] = &file; }

void ClosedLocks::Gone(const FileHandle& file) {
  const auto found = closed_.find(file.inode());
  if (found == closed_.end() || found->second.erase(file.number) == 0) return;
  if (found->second.empty()) closed_.erase(found);
  changed_.WakeAll();
}

ClosedLocks::Handles ClosedLocks::OthersOf(const FileHandle& asker) const {
  const auto found = closed_.find(asker.inode());
  Handles others = found == closed_.end() ? Handles() : found->second;
  others.erase(asker.number);
  return others;
}

const FileHandle* ClosedLocks::Find(InodeId inode, uint64_t number) const {
  const auto found = closed_.find(inode);
  return found != closed_.end() && found->second.contains(number) ? found->second.at(number) : nullptr;
}

// Waits until no read, write or FLUSH through the handle is under way. A new request or a lock request shows that
// the file is still open, so that there is no RELEASE to wait for.
Task<void> ClosedLocks::AwaitTransfers(InodeId inode, uint64_t number) {
  const FileHandle* file = Find(inode, number);
  const uint64_t uses = file ? file->uses : 0;
  while (file && !file->released && file->users > 0 && file->uses == uses && !file->locking.any()) {
    co_await changed_.Wait();
    file = Find(inode, number);
  }
}

Task<void> ClosedLocks::Await(const FileHandle& asker) {
  const InodeId inode = asker.inode();
  const Handles others = OthersOf(asker);
  const auto is_open = [&](const Handles::value_type& other) {
    const FileHandle* file = Find(inode, other.first);
    return file && !file->released;
  };
  const auto drain = [&] { return fs_.queue().Drain(fs_.NodeOf(inode), fs_.device(), fs_.options().timeout); };
  // The kernel has queued each RELEASE that is due, or else the reads and writes that hold it back.
  if (std::ranges::any_of(others, is_open)) static_cast<void>(co_await drain());
  if (std::ranges::any_of(others, is_open)) {
    for (const auto& other : others) co_await AwaitTransfers(inode, other.first);
    static_cast<void>(co_await drain());
  }
  for (const auto& other : others) {
    while (Find(inode, other.first) && !is_open(other)) co_await changed_.Wait();
  }
}

}  // namespace shoal::fuse
