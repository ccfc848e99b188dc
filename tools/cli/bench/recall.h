// Makes mounts forget what they have cached of some files.
#pragma once

#include "tools/cli/cluster.h"

namespace shoal::cli::bench {

// Touches the inodes as another client, so that the metaserver recalls their leases. That needs a key, but not root,
// and leaves other files cached. Main's thread; ends early after Ctrl-C. Errors: those of connecting and of SetAttr.
Status RecallLeases(const ClientSettings& settings, std::vector<InodeId> inodes);

}  // namespace shoal::cli::bench
