// Listings of directories whose names and attributes are all cached.
#pragma once

#include <optional>

#include "client/state/core.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// Builds from the cache the page that the metaserver would return for `request`, ignoring its limit on bytes. Returns
// nothing if the metaserver must be asked. Use only in a mount, where the kernel blocks changes to a directory's names
// while it lists them.
std::optional<DirPage> ListKnown(Core& core, const Cred& cred, const pb::ReadDirRequest& request);

}  // namespace shoal::client
