// Snapshots by inode and number, for the calls that work on whole trees.
//
// On the loop; `shared` outlives the tasks. Directories are live ones. Errors: the engine's.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// Those that contain the directory, the oldest first. With a name: that one, or none. `names_only`: also those that
// the caller may not enter there, if that is the directory's owner.
Task<Result<std::vector<pb::SnapshotInfo>>> SnapshotsOver(Shared& shared, InodeId directory, std::string name = {},
                                                          bool names_only = false);
// Without a name, the metaserver makes one.
// `timeout`: for clients and chunkservers; 0: the metaserver's own.
Task<Result<pb::SnapshotInfo>> TakeSnapshotOf(Shared& shared, InodeId directory, std::string name,
                                              Duration timeout = {});
Task<Status> DropSnapshot(Shared& shared, uint64_t number);
Task<Status> NameSnapshot(Shared& shared, uint64_t number, std::string name);
// The directory in a snapshot that contains it; 0: as it is now.
Task<Result<client::Attr>> DirectoryAsOf(Shared& shared, InodeId directory, uint64_t snapshot);

std::unexpected<Error> NoSnapshotNamed(const std::string& name, const std::string& path);

}  // namespace shoal::api_internal
