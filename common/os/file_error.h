// What an errno of a local file means. Nobody else looks at one: disks and file systems have many names for the same
// (ENODATA for a bad sector, EBADMSG for a damaged inode), some of which mean something else on the wire.
#pragma once

#include <string_view>

#include "common/base/result.h"

namespace shoal {

// Of reading or writing an open file: kNoSpace and kOverloaded when something has run out, kReadOnly, kInternal for a
// call that is a bug; all else is kIo.
Error FileError(int error, std::string_view what);
// Of a sync: kIo. The kernel has marked the pages clean: whatever has run out, what was written before may be gone, and
// no later sync would say so.
Error SyncError(int error, std::string_view what);

}  // namespace shoal
