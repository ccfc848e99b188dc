// Plans and applies the changes that make a mirror's target equal to its source.
//
// A file is built under a temporary name and renamed when complete. So even after an interrupted mirror round, each
// target file matches either the last completed copy or the source snapshot of an interrupted round. A file that
// matches neither was changed by somebody else.
#pragma once

#include <deque>
#include <set>
#include <unordered_map>

#include "client/mirror/mirror_data.h"

namespace shoal::api_internal::mirror {

// The entries at one path in the four trees that a mirror compares.
struct Versions {
  Item wanted;     // the source's new snapshot
  Item found;      // the target
  Item base;       // the source's snapshot from the last completed round
  Item base_copy;  // the target's snapshot from the last completed round
};

// The files that have left their path since the last completed round, or that have several hard links. Keyed by their
// inode number in the source.
using Moved = std::unordered_map<InodeId, Baseline>;

// The input of MakePlan: the trees to compare, and what is known about their changes.
struct Comparison {
  Versions top;
  uint64_t base_snapshot = 0;          // the number of the snapshot that holds top.base
  ChangedInodes at_source, at_target;  // inodes changed since the last completed round
  std::vector<InodeId> unfinished;     // the top directory in each unfinished round's snapshot, newest first
  Moved moved;                         // the files that earlier plans of this round found to be moved or linked
  bool trusts_times = false;           // don't compare the bytes of files that unfinished rounds may have made
  bool verifies = false;               // this is the final check: it only matters whether anything differs
};

// The changes that make the target equal to the source. Entries point into `levels`, so move a Plan, don't copy it.
struct Plan {
  struct Directory {
    Directory* parent = nullptr;
    client::TreePath path;
    // The directory in the source (`wanted`) and in the target (`found`). The plan removes it if `wanted` is unset, and
    // creates it if `found` is unset.
    Item wanted, found;
    bool differs = false;  // its attributes differ, other than the mtime
    bool touched = false;  // its mtime must be set to the source's
  };
  // A name in the target, and what it was when it was compared.
  struct Name {
    Directory* directory = nullptr;
    std::string name;
    InodeId found;
    uint64_t size = 0;
    int64_t mtime_ns = 0;
    bool no_xattrs = true;
    client::TreePath Path() const { return directory->path.Below(name); }
  };
  struct File {
    Name name;
    Item wanted;
    Baseline baseline;
    InodeId seed;             // a target file to clone as the starting content
    InodeId copy;             // the target's file, if it is already complete
    InodeId part;             // a partial copy that an unfinished round has left
    std::vector<Name> links;  // further hard links to create
  };

  std::deque<std::deque<Directory>> levels;  // by depth
  std::deque<Name> removals;                 // names to remove, except directories
  std::deque<File> files;
  Moved moved;

  uint64_t foreign = 0;  // changes by others that the plan would destroy
  client::TreePath first_foreign;
  // The plan replaces a target file that has the source's size and mtime but other bytes. Somebody else may have
  // written those, so the target is snapshotted first.
  bool doubtful = false;
  bool trusted = false;  // some file was taken as equal without comparing its bytes
  // The interrupted rounds that wrote files which the target still has, as indexes in Comparison::unfinished. Their
  // source snapshots are kept, so that later rounds can recognize those files.
  std::set<size_t> witnesses;

  uint64_t CountChanges() const;
  std::optional<client::TreePath> FirstDifference() const;
};

// Compares the trees and fills `plan`. Changes nothing in either cluster. Errors: the engines'.
Task<Status> MakePlan(Round& round, const Comparison& comparison, Plan& plan);
// Returns kStale if something in the target would stop the plan halfway, such as an immutable file.
Task<Status> CheckApplicable(Round& round, const Plan& plan);
// Applies `plan` to the target, and empties it. Returns kStale if somebody has changed the target since planning.
Task<Status> ApplyMirrorPlan(Round& round, const Comparison& comparison, Plan& plan);

}  // namespace shoal::api_internal::mirror
