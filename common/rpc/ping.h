// The answer to PING, with the load of this process if that is asked for.
#pragma once

#include "common/rpc/rpc.h"

namespace shoal {

// All of it but the disks. Without /proc it has no threads.
pb::ProcessLoad LoadOfProcess(const std::string& pid = "self");

// A client key is told no load.
pb::PingResponse PingResponseFor(const Request& request);

}  // namespace shoal
