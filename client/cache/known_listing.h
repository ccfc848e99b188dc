// Listings of directories whose names and attributes are all cached.
#pragma once

#include <optional>

#include "client/state/core.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// What the metaserver would answer, from the LeaseBook and without a limit on bytes. Nothing: it must be asked. Only
// for a mount, whose kernel lets no name change while it lists a directory.
std::optional<DirPage> ListKnown(Core& core, const Cred& cred, const pb::ReadDirRequest& request);

}  // namespace shoal::client
