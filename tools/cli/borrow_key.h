// Gets a cluster's addresses and a key from a local mount, which can lend a key to a user who has none.
#pragma once

#include <string>

#include "fuse/ioctl.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

// Fills `settings` with the metaserver addresses and a key for the cluster whose mount holds `path`. Uses the mount's
// key file if the user can read it, else the user's own key, else a key borrowed from the mount. With a borrowed key,
// the mounted directory appears as "/". Explicit --meta and --key options take precedence.
void TakeFromMount(const MountedPath& path, const fuse::MountInfo& info, const Options& options,
                   ClientSettings& settings);

}  // namespace shoal::cli
