// How many processors this process may use.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace shoal {

// At least 1: SHOAL_PROCESSORS if that is a number, else the lower of the affinity mask and ProcessorQuota.
uint32_t UsableProcessors();

// The lowest limit of the process's control group and of those above it, rounded up. /proc and /sys are below `root`.
std::optional<uint32_t> ProcessorQuota(const std::string& root = "");

}  // namespace shoal
