// Reads the attributes of an inode in a cluster, and copies them to another inode by the rules of copied.h.
//
// Call these functions on the client's event loop. Their arguments must outlive the tasks. Errors: those of Engine.
#pragma once

#include "client/api/shared.h"
#include "client/trees/copied.h"

namespace shoal::api_internal {

// Returns the extended attributes that the caller can list, sorted, including kFlagsXattr if a chattr flag is set. If
// `unread` is given, a value that the caller may not read is left empty and sets *unread, instead of failing.
Task<Result<client::Xattrs>> AllXattrs(Shared& shared, const client::Attr& of, bool* unread = nullptr);

// Returns the current attributes and extended attributes of the inode `copy`.
Task<Result<client::Attributes>> AttributesOfCopy(Shared& shared, InodeId copy);

// Gives the owner of a new directory rwx permission if it is missing, so that the directory can be filled. Returns the
// resulting attributes.
Task<Result<client::Attr>> MakeFillable(Shared& shared, client::Attr directory);

Task<Status> CopyAttributes(Shared& shared, const client::Attributes& original, const client::Attributes& copy,
                            client::Keep keep, bool with_times = true);

}  // namespace shoal::api_internal
