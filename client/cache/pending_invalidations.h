// PendingInvalidations: the inodes that a mount's kernel may still have cached although their leases are gone.
#pragma once

#include <functional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/state/pin.h"

namespace shoal::client {

// Lists the inodes whose leases are lost, until their entries in the kernel's caches are invalidated. All leases are
// lost at once, and invalidating a million inodes takes time. So a listed inode is invalidated out of turn before the
// client confirms a recall of it, and before the mount answers an open, a lock or a request for attributes. In the
// background, open files go first, since programs read their cached pages without contacting the mount; directories go
// next.
//
// Owned by LeaseKeeper, and used only on the engine's event loop. Returns no errors. Waits end when the engine stops.
class PendingInvalidations {
 public:
  struct One {
    InodeId inode;
    Attr attr;  // the last known attributes; attr.inode is 0 if they are unknown
    bool directory = false;
    JournalEntry record;
  };

  PendingInvalidations(Core& core, Caches& caches) : core_(core), caches_(caches), dropped_(core.loop) {}

  // Queues the inodes for invalidation in the background, ahead of those that were added earlier.
  void Add(std::vector<One> some);
  // Call it when a recall has to end while the kernel may still have dirty pages of the file. They then count as pages
  // of a lost lease: they are invalidated in the background, and written only if no other client has changed the file.
  void LosePages(InodeState& state);
  // Waits until this client's running truncation of the file has ended, which holds dirty pages back, or until `enough`
  // returns true. During a recall, gives up after MappedStores::kAwaitsTruncation, or at once if the file is listed;
  // then calls LosePages and returns false. Other calls that block the file's writes, such as fallocate, count as
  // truncations. Requires that the kernel's cached attributes are invalidated.
  Task<bool> AwaitTruncation(InodeId file, std::function<bool()> enough);
  // Returns the inode's entry, or null if the inode is not waiting for invalidation.
  const One* Find(InodeId inode) const {
    const auto found = entries_.find(inode);
    return found == entries_.end() ? nullptr : &found->second.one;
  }
  // Invalidates the kernel's caches of a listed inode now, ahead of the queue, and waits for that. The caller must not
  // be serving a read or write of the inode, because the invalidation waits for those pages.
  Task<void> Drop(InodeId inode);
  // Waits until all listed inodes are invalidated, or until none has been finished for 3 seconds.
  Task<void> AwaitAll();
  // Returns the directories that were listed since the last call. Some may have been invalidated by now.
  std::vector<InodeId> TakeNewDirectories() { return std::exchange(new_directories_, {}); }
  bool empty() const { return entries_.empty(); }

 private:
  struct Entry {
    One one;
    Pin pin;  // keeps the file's InodeState alive; empty if it had none
    bool dropping = false;
    bool again = false;  // added again during its invalidation, which must therefore be repeated
  };
  Task<void> Work();
  Task<void> DropOne(InodeId inode);

  Core& core_;
  Caches& caches_;
  std::unordered_map<InodeId, Entry> entries_;
  std::vector<InodeId> queue_;  // inodes to invalidate, taken from the back; some may be done already
  std::vector<InodeId> new_directories_;
  size_t workers_ = 0;
  SteadyTime progressed_{};
  WaitList dropped_;
};

}  // namespace shoal::client
