// Flushes local mounts, so that a command that asks the servers about files sees what was just written. This is needed
// because close(2) on a mount normally does not wait for the data to reach the servers.
#pragma once

#include <string>

#include "tools/cli/cluster.h"

namespace shoal::cli {

// Makes the mount that holds the local `path`, and this machine's other mounts of the cluster, write out their buffered
// changes. Call it after connecting with `settings`. Prints a warning for a mount that does not answer within two
// seconds, or finish within ten. Skips mounts that the user may not open.
void FlushMounts(Command& command, const ClientSettings& settings, const std::string& path = {});

}  // namespace shoal::cli
