// CheckFlags: what chattr(1) forbids, asked before an operation of which the metaserver hears too late.
#pragma once

#include <cstdint>

#include "client/engine.h"

namespace shoal::client {

// kNotPermitted where the file has one of the flags `forbidden` (common/cluster/file_flags.h). `known`: its attributes,
// if a lease covers them; files without flags cost no request.
Task<Status> CheckFlags(Engine& engine, const Attr* known, InodeId inode, const Cred& cred, uint32_t forbidden);

}  // namespace shoal::client
