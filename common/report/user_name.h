// Names users in reports.
#pragma once

#include <cstdint>
#include <string>

namespace shoal {

// Returns the user's name on this machine, which is also what a mount shows, or else the uid as text. Not thread-safe.
std::string UserName(uint32_t uid);

}  // namespace shoal
