// The invariants of the metadata, each in a file of its own: one function that looks at all records of a kind and tells
// the run of each that is not as it must be. Errors: those of reading, and kCancelled.
#pragma once

#include <algorithm>

#include "metaserver/check/run.h"

namespace shoal::meta {

// What to do about a finding that `--mend` can't correct.
inline constexpr const char* kNext = "restore a backup, or report a bug with this output";

Status CheckRecords(CheckRun& run);        // every key and value is one that this program knows
Status CheckAreas(CheckRun& run);          // areas, snapshots, their counter, features
Status CheckPolicies(CheckRun& run);       // storage policies: shapes, the feature
Status CheckDirectories(CheckRun& run);    // entries: hashes, cookies, names; their number; links of directories
Status CheckInodes(CheckRun& run);         // type, parent, id, target, xattrs, orphans
Status CheckLinks(CheckRun& run);          // each inode has the names that it counts, each name an inode
Status CheckExtents(CheckRun& run);        // file maps: owner, chunks, counts
Status CheckChunks(CheckRun& run);         // each chunk: owner, replicas or parts, by-server records
Status CheckPastRecords(CheckRun& run);    // lists of versions, holders, the bytes of snapshots
Status CheckSnapshotTrees(CheckRun& run);  // all that a snapshot refers to is in it
Status CheckReferences(CheckRun& run);     // shared chunks: counts, back-references, unfinished copies
Status CheckTrash(CheckRun& run);          // removed names, their counts, dormant inodes
Status CheckQuotas(CheckRun& run);         // usage equals a recount
Status CheckByServer(CheckRun& run);       // each by-server record: the chunk has that replica
Status CheckXattrs(CheckRun& run);         // each xattrs record has an inode that knows of it
Status CheckUnlinked(CheckRun& run);       // orphans, reaped inodes, truncations under way
Status CheckOrders(CheckRun& run);         // orders to drop, replicas kept aside: none is of a record
Status CheckCopies(CheckRun& run);         // changes of the number of copies: what is left of each, and its count
Status CheckSessions(CheckRun& run);       // slots belong to sessions
Status CheckTotals(CheckRun& run);         // the numbers in the commit record; last

void CheckPolicyExists(CheckRun& run, const Key& key, uint32_t policy);  // 0: none

// Among replicas and parts, so that nothing is mended away from a record that wrongly has both.
bool HasPiece(const pb::ChunkRecord& chunk, auto matches) {
  return std::ranges::any_of(chunk.replicas(), matches) || std::ranges::any_of(chunk.parts(), matches);
}

}  // namespace shoal::meta
