// For a user who can read no key: one that a mount lends.
#pragma once

#include <string>

#include "fuse/ioctl.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

// Takes the cluster's addresses and a key from the mount of `path`: its own key file if the user can read that;
// else the user's; else a lent one, whose "/" is the mounted directory. --meta and --key come first.
void TakeFromMount(const MountedPath& path, const fuse::MountInfo& info, const Options& options,
                   ClientSettings& settings);

}  // namespace shoal::cli
