// Listings of directories whose names and attributes are all cached.
#pragma once

#include <optional>

#include "client/state/core.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// Returns the metaserver's answer to `request` from the cache, ignoring its limit on bytes, or nothing if the
// metaserver must be asked. Only for a mount, where the kernel lets no name change while it lists a directory.
std::optional<DirPage> ListKnown(Core& core, const Cred& cred, const pb::ReadDirRequest& request);

}  // namespace shoal::client
