// Snapshot operations that take inode and snapshot numbers instead of paths, for the calls that work on whole trees.
//
// The tasks run on the event loop and fail with the engine's errors. `shared` must outlive them. Each `directory` is an
// inode of the live tree, not of a snapshot.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// Returns the snapshots that contain `directory` and in which the caller had access to it, oldest first. Of two with
// one name, it returns the one taken of the nearer ancestor. A non-empty `name` selects only the snapshot of that name.
// If `names_only` is set and the caller owns the directory now, the result also includes, without attributes, the
// snapshots in which the caller had no access.
Task<Result<std::vector<pb::SnapshotInfo>>> SnapshotsOver(Shared& shared, InodeId directory, std::string name = {},
                                                          bool names_only = false);
// Takes a snapshot of `directory`. If `name` is empty, the metaserver chooses a name. `timeout` limits the metaserver's
// wait for clients and chunkservers; 0 selects its default. With `check_only`, it only fails if it may not.
Task<Result<pb::SnapshotInfo>> TakeSnapshotOf(Shared& shared, InodeId directory, std::string name,
                                              Duration timeout = {}, bool check_only = false);
Task<Status> DropSnapshot(Shared& shared, uint64_t number);
Task<Status> NameSnapshot(Shared& shared, uint64_t number, std::string name);
// Returns the attributes of `directory` in the given snapshot, which must contain it, or in the live tree if `snapshot`
// is 0.
Task<Result<client::Attr>> DirectoryAsOf(Shared& shared, InodeId directory, uint64_t snapshot);

std::unexpected<Error> NoSnapshotNamed(const std::string& name, const std::string& path);

}  // namespace shoal::api_internal
