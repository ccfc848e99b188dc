// What a mirror's target lacks, and how it gets that.
//
// A file is built under another name and renamed when it is whole. So wherever a round ends, each file of the target
// is as in the last copy or as in the snapshot of an unfinished round. Any other is somebody else's work.
#pragma once

#include <deque>
#include <set>
#include <unordered_map>

#include "client/mirror/mirror_data.h"

namespace shoal::api_internal::mirror {

// What four trees have at one path. A plain value.
struct Versions {
  Item wanted;     // the source's new snapshot
  Item found;      // the target
  Item base;       // the source's snapshot of the last whole round
  Item base_copy;  // the target's
};

// The files that have left their path since the last whole round, by the source's Item::origin.
using Moved = std::unordered_map<InodeId, Baseline>;

// What is to be compared. A plain value.
struct Comparison {
  Versions top;
  uint64_t base_snapshot = 0;          // of top.base
  ChangedInodes at_source, at_target;  // since the last whole round
  std::vector<InodeId> unfinished;     // the tops of those rounds' snapshots, the newest first
  Moved moved;                         // as far as that is known already
  bool trusts_times = false;           // files that unfinished rounds may have made are not read
  bool verifies = false;               // it only matters whether anything differs
};

// Movable; its parts point to its directories.
struct Plan {
  struct Directory {
    Directory* parent = nullptr;
    client::TreePath path;
    Item wanted, found;    // without the first it is removed, without the second made
    bool differs = false;  // in more than its time and names
    bool touched = false;  // its time has to be set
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
    InodeId seed;             // see SendBytes
    InodeId copy;             // once it is whole
    InodeId part;             // what an unfinished round has left of it
    std::vector<Name> links;  // more names that it needs
  };

  std::deque<std::deque<Directory>> levels;  // by depth
  std::deque<Name> removals;                 // of all but directories
  std::deque<File> files;
  Moved moved;

  uint64_t foreign = 0;  // changes by others that the plan would destroy
  client::TreePath first_foreign;
  bool doubtful = false;       // it replaces other bytes than a file's size and time suggest
  bool trusted = false;        // see trusts_times
  std::set<size_t> witnesses;  // the unfinished rounds whose files the target still has

  uint64_t CountChanges() const;
  std::optional<client::TreePath> FirstDifference() const;
};

// Changes nothing. Errors: the engines'.
Task<Status> MakePlan(Round& round, const Comparison& comparison, Plan& plan);
// kStale: the target has something that would stop the plan halfway.
Task<Status> CheckApplicable(Round& round, const Plan& plan);
// Uses the plan up. kStale: somebody has changed the target since it was made.
Task<Status> ApplyMirrorPlan(Round& round, const Comparison& comparison, Plan& plan);

}  // namespace shoal::api_internal::mirror
