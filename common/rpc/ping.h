// The answer to PING, with the load of this process if that is asked for.
#pragma once

#include "common/rpc/rpc.h"

namespace shoal {

// Returns the processor load of a process, leaving the disk fields empty. Without /proc, the list of threads is empty
// too.
pb::ProcessLoad LoadOfProcess(const std::string& pid = "self");

// Returns the answer to a PING. It includes the process's load only if that was asked for with the cluster key.
pb::PingResponse PingResponseFor(const Request& request);

}  // namespace shoal
