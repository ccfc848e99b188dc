// TreeDiff: compares two states of a tree, and looks only where the metaserver says that something has changed.
#pragma once

#include <deque>
#include <unordered_set>

#include "client/changes/inode_diff.h"
#include "client/trees/tree_path.h"

namespace shoal::api_internal {

// A name that may differ between two trees. Inode numbers are the engine's, not the metaserver's.
struct Difference {
  client::TreePath path;  // relative to the top of the tree; empty for the top itself
  size_t directory = 0;   // identifies the parent directory: the caller's `tag` in TreeDiff::Enter
  client::Attr from, to;  // the attributes in each tree; `inode` is zero in a tree that lacks the name
  InodeDiff differs;      // set only if both sides have the same type

  bool SameType() const { return from.inode && to.inode && (from.mode & S_IFMT) == (to.mode & S_IFMT); }
  bool BothDirectories() const { return SameType() && S_ISDIR(from.mode); }
};

// The inodes that may differ between two states of a tree (see ListChangesResponse).
struct ChangedInodes {
  std::unordered_set<InodeId> inodes;  // the metaserver's inode numbers
  bool anywhere = false;  // `inodes` may omit directories above the changed ones, so search all directories
};
// Returns the inodes that changed below the live `directory` between snapshots `from` and `to`; `to` = 0 means now.
// Call on the event loop. Returns the engine's errors, or kCancelled if `work` is abandoned.
Task<Result<ChangedInodes>> ListChangedInodes(Shared& shared, const Work& work, InodeId directory, uint64_t from,
                                              uint64_t to);

// Compares two states of a tree. The caller decides which directories to descend into:
//
//   CO_TRY_ASSIGN(Difference top, co_await diff.Start(from, to));
//   diff.Enter(top);
//   while (!diff.done()) {
//     CO_TRY_ASSIGN(std::vector<Difference> part, co_await diff.Next());
//     for (const Difference& one : part) if (one.BothDirectories()) diff.Enter(one);
//   }
//
// A name is omitted only if it has the same inode on both sides and nothing has changed at or below it. So some
// returned names do not differ: directories above a change, clones, and all names of a file that gained or lost a name.
//
// `shared` and `work` must outlive this object. Use it on the event loop, one task at a time. Methods return the
// engine's errors, with the path in the message, or kCancelled if `work` is abandoned. Don't use it after an error.
class TreeDiff {
 public:
  TreeDiff(Shared& shared, const Work& work) : shared_(shared), work_(work) {}

  // Compares the roots of the two trees. Each may be live, in a snapshot, or missing, and either may be the older one.
  Task<Result<Difference>> Start(client::Attr from, client::Attr to);
  // Queues a pair of directories, the roots or any below them, so that Next returns their names. A side that is not a
  // directory counts as an empty one.
  void Enter(const Difference& directories, size_t tag = 0);
  bool done() const { return pending_.empty(); }
  // Returns the next batch of possibly differing names in the directories passed to Enter. The batch may be empty.
  Task<Result<std::vector<Difference>>> Next();

 private:
  // One side of a directory that is being listed.
  struct Listing {
    InodeId directory;  // the directory to read; set to zero once all its entries have been read
    uint64_t cookie = 0;
    std::vector<client::DirEntry> entries;  // read, but not yet matched with the other side
  };
  struct Pair {
    client::TreePath path;
    size_t tag = 0;
    bool same = false;  // both sides are the same directory, at two times
    Listing from, to;
  };

  bool IsUnchanged(InodeId from, InodeId to, bool directory) const;
  bool HasVanished(InodeId inode, const Error& error) const;
  Task<Status> Read(const Pair& pair, Listing& side);
  void Merge(Pair& pair, std::vector<Difference>& found) const;
  Task<Status> Complete(Difference& one);

  Shared& shared_;
  const Work& work_;
  bool pruned_ = false;  // changed_ is valid, so unchanged inodes can be skipped
  ChangedInodes changed_;
  std::deque<Pair> pending_;
};

// Converts `difference` to what users see: nothing, one change or, if the type differs, a removal and an addition.
std::vector<Change> ChangesOf(const Difference& difference);

}  // namespace shoal::api_internal
