// What Restore and Undo will do. `from` is the state in the snapshot, and `to` the one that is reverted: the live tree,
// or the snapshot that was just taken of it.
//
// Tasks run on the loop, and their arguments outlive them. Errors: the engine's, and kCancelled.
#pragma once

#include "client/api/tree_diff.h"

namespace shoal::api_internal {

// Where the tree is. A plain value.
struct RevertSource {
  pb::SnapshotInfo snapshot;
  InodeId directory;  // live: the tree's top, or else the nearest one above it
  client::Attr top;   // in the snapshot
  // From `directory` down to the top, with what has these names in the snapshot.
  std::vector<std::pair<std::string, client::Attr>> way;
};

// Its size follows the differences, with all that is below added and removed directories. A plain value.
struct RevertPlan {
  static constexpr size_t kNone = SIZE_MAX;

  // One that both states have, perhaps under different names; or one to be made; or one to be removed.
  struct Directory : Difference {
    size_t depth = 0;
    size_t from_name = kNone, to_name = kNone;  // if those have changed
    InodeId live;                               // none: not made yet
    bool keeps_time = false;
    bool conflict = false;  // of its attributes
  };
  // In directories[directory].
  struct Name : Difference {
    std::string name;
    InodeId from_inode, to_inode;                         // the metaserver's numbers
    size_t from_directory = kNone, to_directory = kNone;  // where that side is a directory
    size_t file = kNone;                                  // where `from` is not, unless the name stays
    bool above_top = false;
    bool stays = false;  // it is not reverted
    bool conflict = false;

    bool KeepsDirectory() const { return from_directory != kNone && from_directory == to_directory; }
  };
  // An inode of `from` that is not a directory.
  struct File {
    std::vector<size_t> names;
    InodeId kept;               // the live inode that gets these names; none: a clone does
    size_t present_as = kNone;  // a name that the inode has in `to`
    bool repair = false;        // its attributes are reverted in place
  };

  std::deque<Directory> directories;  // the first is RevertSource::directory
  std::deque<Name> names;             // each behind that of its directory
  std::deque<File> files;

  // Whether the name is made, removed, or given to another inode.
  bool Changes(const Name& name) const;
  // What users are told. False: `each` has returned that. Any thread.
  bool Report(const std::function<bool(const Change&)>& each) const;
};

// Begins a plan, with directories and names. `to`: a snapshot, or 0.
Task<Status> FindDifferences(Shared& shared, const Work& work, const RevertSource& source, uint64_t to,
                             RevertPlan& plan);

// Whose changes Undo reverts. A plain value.
struct UndoScope {
  uint32_t uid = 0;
  int64_t since_ns = 0;
};
// For Undo: lets all else stay, and marks the conflicts.
Task<Status> LimitToUser(Shared& shared, const Work& work, UndoScope scope, uint64_t from, uint64_t to,
                         RevertPlan& plan);

// Then fills in the files.
Task<Status> PlanFiles(Shared& shared, const Work& work, RevertPlan& plan);

// Changes the live tree; `to` must be a snapshot. Errors as of CopyTree. What has changed since `to` stays, with kBusy.
Task<Status> ApplyPlan(Shared& shared, TreeWork& work, RevertPlan& plan);

}  // namespace shoal::api_internal
