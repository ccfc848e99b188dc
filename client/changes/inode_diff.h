// Compares two inodes of one cluster, each live or in a snapshot, without reading their data.
//
// On the loop; arguments outlive the tasks. Errors: the engine's.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// Change counters, ctime, atime, link counts, copies and block counts are not compared. A plain value.
struct InodeDiff {
  bool content = false;     // size or chunks, a link's target, a device's number
  bool attributes = false;  // mode, owner, extended attributes, ACLs, flags; mtime, except of a directory
  explicit operator bool() const { return content || attributes; }
};

// Both have the same type. What the caller may not read counts as different. `to_revert`: `b` is to become like `a`,
// so what KeepServiceRecords keeps is no difference.
Task<Result<InodeDiff>> CompareInodes(Shared& shared, const client::Attr& a, const client::Attr& b,
                                      bool to_revert = false);

// A directory that is reverted keeps its settings as a bucket or volume, and the record of when it came to its path.
// Puts those of `now` in place of those in `wanted`.
void KeepServiceRecords(const client::Xattrs& now, client::Xattrs& wanted);

// The first `limit` indexes at which two regular files have different chunks, up to the end of the longer one.
Task<Result<std::vector<uint64_t>>> DifferingChunks(Shared& shared, const client::Attr& a, const client::Attr& b,
                                                    size_t limit = SIZE_MAX);

}  // namespace shoal::api_internal
