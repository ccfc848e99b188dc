// How many processors this process may use.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace shoal {

// Returns how many processors this process may use, at least 1: SHOAL_PROCESSORS if that is a positive number, else the
// lower of the affinity mask's count and ProcessorQuota.
uint32_t UsableProcessors();

// Returns the lowest CPU quota of the process's cgroup and its ancestors, rounded up to whole processors, or nullopt if
// there is none. /proc and /sys are read below `root`.
std::optional<uint32_t> ProcessorQuota(const std::string& root = "");

}  // namespace shoal
