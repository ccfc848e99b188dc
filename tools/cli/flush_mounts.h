// Lets a command that inspects files see what was just written: close(2) does not wait for the servers.
#pragma once

#include <string>

#include "tools/cli/cluster.h"

namespace shoal::cli {

// Has the mount of the local `path`, and this machine's other mounts of the cluster, write out what they buffer. Call
// it after connecting with `settings`. A mount that does not answer within two seconds, or finish within ten, is named
// in a warning. Mounts that the user may not open are skipped.
void FlushMounts(Command& command, const ClientSettings& settings, const std::string& path = {});

}  // namespace shoal::cli
