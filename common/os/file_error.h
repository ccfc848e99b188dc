// Translates the errno of a read, write or sync of a local file; no other code should interpret one. Disks and file
// systems report damage under many names (ENODATA for a bad sector, EBADMSG for a damaged inode), some of which mean
// something else in Shoal's protocol.
#pragma once

#include <string_view>

#include "common/base/result.h"

namespace shoal {

// Translates the errno of a read or write of an open file: kNoSpace or kOverloaded when a resource has run out,
// kReadOnly, kInternal for a bug in the call (EBADF, EFAULT), and kIo for everything else.
Error FileError(int error, std::string_view what);
// Translates the errno of a failed sync, always to kIo, even for a full disk. The kernel has marked the pages clean, so
// earlier writes may be lost and no later sync would report it.
Error SyncError(int error, std::string_view what);

}  // namespace shoal
