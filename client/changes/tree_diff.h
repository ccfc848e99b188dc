// TreeDiff: compares two states of a tree, and looks only where the metaserver says that something has changed.
#pragma once

#include <deque>
#include <unordered_set>

#include "client/changes/inode_diff.h"
#include "client/trees/tree_path.h"

namespace shoal::api_internal {

// A name that may differ. Inode numbers are the engine's. A plain value.
struct Difference {
  client::TreePath path;  // below the top; empty: that itself
  size_t directory = 0;   // the `tag` that was given to TreeDiff::Enter
  client::Attr from, to;  // without an inode: that side lacks the name
  InodeDiff differs;      // if both have one type

  bool SameType() const { return from.inode && to.inode && (from.mode & S_IFMT) == (to.mode & S_IFMT); }
  bool BothDirectories() const { return SameType() && S_ISDIR(from.mode); }
};

// What may differ between two states of a tree (ListChangesResponse). A plain value.
struct ChangedInodes {
  std::unordered_set<InodeId> inodes;  // the metaserver's numbers
  bool anywhere = false;               // directories above them may be missing there
};
// Below a live directory, between two snapshots; `to` 0: until now. On the loop. Errors: as TreeDiff's.
Task<Result<ChangedInodes>> ListChangedInodes(Shared& shared, const Work& work, InodeId directory, uint64_t from,
                                              uint64_t to);

// The caller decides which directories are compared:
//
//   CO_TRY_ASSIGN(Difference top, co_await diff.Start(from, to));
//   diff.Enter(top);
//   while (!diff.done()) {
//     CO_TRY_ASSIGN(std::vector<Difference> part, co_await diff.Next());
//     for (const Difference& one : part) if (one.BothDirectories()) diff.Enter(one);
//   }
//
// A name is left out only if it has the same inode on both sides, and nothing has changed at or below it. So some
// that are given do not differ: directories above a change, clones, and all names of a file that gained or lost one.
//
// Owner: one call; `shared` and `work` outlive it. On the loop, one task at a time. Errors: the engine's, with the
// path in the message, and kCancelled when the work is given up. After one, it is of no more use.
class TreeDiff {
 public:
  TreeDiff(Shared& shared, const Work& work) : shared_(shared), work_(work) {}

  // Compares the tops. Each is live, in a snapshot, or missing; either may be the older one.
  Task<Result<Difference>> Start(client::Attr from, client::Attr to);
  // Next will give the names in these directories, which are the tops or lie anywhere below them. A side that is not a
  // directory counts as an empty one.
  void Enter(const Difference& directories, size_t tag = 0);
  bool done() const { return pending_.empty(); }
  // Some names of the directories that were entered; perhaps none.
  Task<Result<std::vector<Difference>>> Next();

 private:
  // One side of a directory that is being listed.
  struct Listing {
    InodeId directory;  // none: nothing more is to be read
    uint64_t cookie = 0;
    std::vector<client::DirEntry> entries;  // read, and not yet paired
  };
  struct Pair {
    client::TreePath path;
    size_t tag = 0;
    bool same = false;  // one directory at two times
    Listing from, to;
  };

  bool IsUnchanged(InodeId from, InodeId to, bool directory) const;
  bool HasVanished(InodeId inode, const Error& error) const;
  Task<Status> Read(const Pair& pair, Listing& side);
  void Merge(Pair& pair, std::vector<Difference>& found) const;
  Task<Status> Complete(Difference& one);

  Shared& shared_;
  const Work& work_;
  bool pruned_ = false;  // the next is known
  ChangedInodes changed_;
  std::deque<Pair> pending_;
};

// What users are told of it: nothing, one change, or, if the type differs, a removal and an addition.
std::vector<Change> ChangesOf(const Difference& difference);

}  // namespace shoal::api_internal
