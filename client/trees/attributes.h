// Reads the attributes of an inode in a cluster, and gives them to another one by the rules of copied.h.
//
// On the loop; arguments outlive the tasks. Errors: the engine's.
#pragma once

#include "client/api/shared.h"
#include "client/trees/copied.h"

namespace shoal::api_internal {

// All that the caller can see, sorted. With kFlagsXattr, if a flag is set. With `unread`, a value that the caller may
// not read is left empty, and sets that.
Task<Result<client::Xattrs>> AllXattrs(Shared& shared, const client::Attr& of, bool* unread = nullptr);

// Of a copy, as it is now.
Task<Result<client::Attributes>> AttributesOfCopy(Shared& shared, InodeId copy);

// Applies ChangeToFill to a directory that was just made.
Task<Result<client::Attr>> MakeFillable(Shared& shared, client::Attr directory);

Task<Status> CopyAttributes(Shared& shared, const client::Attributes& original, const client::Attributes& copy,
                            client::Keep keep, bool with_times = true);

}  // namespace shoal::api_internal
