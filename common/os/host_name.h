// The name and identity of this machine.
#pragma once

#include <string>

namespace shoal {

// Returns the name from gethostname(2), or "localhost" if there is none.
std::string HostName();

// Returns an id of the running kernel (a hash of boot_id in random(4)), or "" if unknown. Containers on one machine
// share it. It differs between machines, even clones, and changes with each boot.
std::string MachineId();

}  // namespace shoal
