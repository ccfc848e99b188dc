// Compares two inodes of one cluster, each live or in a snapshot, without reading their data.
//
// Call these functions on the event loop. Arguments must outlive the returned tasks, which return the engine's errors.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// How two inodes differ. Change counters, ctime, atime, and the numbers of links, replicas and blocks are not compared.
struct InodeDiff {
  bool content = false;     // size or chunks, a link's target, a device's number
  bool attributes = false;  // mode, owner, extended attributes, ACLs, flags; mtime, except of a directory
  explicit operator bool() const { return content || attributes; }
};

// Compares two inodes of the same type. Whatever the caller may not read counts as different. Set `to_revert` if `b` is
// to be reverted to `a`; the attributes that a revert preserves (see KeepServiceRecords) are then ignored.
Task<Result<InodeDiff>> CompareInodes(Shared& shared, const client::Attr& a, const client::Attr& b,
                                      bool to_revert = false);

// Copies from `now` into `wanted` the extended attributes that a reverted directory must keep: its settings as an S3
// bucket or a volume, if it has any, and the record of when it got its path.
void KeepServiceRecords(const client::Xattrs& now, client::Xattrs& wanted);

// Returns the first `limit` indexes at which two regular files have different chunks, up to the end of the longer one.
Task<Result<std::vector<uint64_t>>> DifferingChunks(Shared& shared, const client::Attr& a, const client::Attr& b,
                                                    size_t limit = SIZE_MAX);

}  // namespace shoal::api_internal
