// Outdated: the inodes that a mount's kernel may still have cached although their leases are gone.
#pragma once

#include <unordered_map>
#include <vector>

#include "client/state/pin.h"

namespace shoal::client {

// Leases are lost all at once, but dropping a million inodes takes its time. Until an inode's turn has come it stands
// here, so that a recall drops it before it confirms, and the mount before it answers an open, a lock or a question for
// attributes. Open files go first, since programs read those without asking; then directories.
//
// Owner: LeaseKeeper; lives on the engine's loop. No errors. Waits end when the engine stops.
class Outdated {
 public:
  struct One {
    InodeId inode;
    Attr attr;  // as it was; no inode: not known
    bool directory = false;
    JournalEntry record;
  };

  Outdated(Core& core, Caches& caches) : core_(core), caches_(caches), dropped_(core.loop) {}

  // Drops them in the background, before those that were added earlier.
  void Add(std::vector<One> some);
  // Null: it is not outdated.
  const One* Find(InodeId inode) const {
    const auto found = entries_.find(inode);
    return found == entries_.end() ? nullptr : &found->second.one;
  }
  // Drops it out of turn. The caller must not hold up a read or write of the inode's pages.
  Task<void> Drop(InodeId inode);
  // Waits for all, as long as the drops make progress.
  Task<void> AwaitAll();
  bool empty() const { return entries_.empty(); }

 private:
  struct Entry {
    One one;
    Pin pin;  // holds nothing if the file was not open here
    bool dropping = false;
    bool again = false;  // it was added once more meanwhile
  };
  Task<void> Work();
  Task<void> DropOne(InodeId inode);

  Core& core_;
  Caches& caches_;
  std::unordered_map<InodeId, Entry> entries_;
  std::vector<InodeId> queue_;  // the last is next; some may be dropped already
  size_t workers_ = 0;
  SteadyTime progressed_{};
  WaitList dropped_;
};

}  // namespace shoal::client
