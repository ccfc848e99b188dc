// Makes mounts forget what they have cached of some files.
#pragma once

#include "tools/cli/cluster.h"

namespace shoal::cli::bench {

// Evicts `inodes` from the mounts' caches: sets their times from a separate client, so that the metaserver recalls the
// mounts' leases on them. This needs a key but not root, and leaves other files cached. Call on the main thread. Ends
// early after Ctrl-C. Returns errors from connecting and from SetAttr.
Status RecallLeases(const ClientSettings& settings, std::vector<InodeId> inodes);

}  // namespace shoal::cli::bench
