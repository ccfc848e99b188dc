// CheckFlags: checks chattr(1) flags in the client, for operations that the metaserver learns of too late to refuse.
#pragma once

#include <cstdint>

#include "client/engine.h"

namespace shoal::client {

// Returns kNotPermitted if the file has one of the flags `forbidden` (common/cluster/file_flags.h). `known` is the
// file's attributes if a lease covers them, else null. Sends no request if they show that the file has neither flags
// nor a file capability. Also fails if the metaserver does not answer in time, or can't read the flags.
Task<Status> CheckFlags(Engine& engine, const Attr* known, InodeId inode, const Cred& cred, uint32_t forbidden);

}  // namespace shoal::client
