// What names this machine.
#pragma once

#include <string>

namespace shoal {

// As gethostname(2) gives it; "localhost" where there is none.
std::string HostName();

// Of the kernel that runs, and its containers: no two machines have the same one, clones neither, and it changes with
// each boot (random(4), boot_id). Empty: not known.
std::string MachineId();

}  // namespace shoal
