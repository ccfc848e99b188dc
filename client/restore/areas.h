// What the calls on the settings of a directory have in common.
#pragma once

#include <chrono>

#include "client/restore/live_path.h"

namespace shoal::api_internal {

// Longer ones would overflow when they are added to a time.
inline bool IsPeriod(std::chrono::seconds period) { return period > 0s && period <= std::chrono::years(100); }
inline std::chrono::seconds WholeSeconds(int64_t ns) { return std::chrono::ceil<std::chrono::seconds>(Duration(ns)); }

// On the loop. Errors: those of WalkToLiveDirectory and the metaserver's; kNotSupported if it has ignored a feed.
Task<Status> SetAreaAt(Shared& shared, std::string path, pb::SetAreaRequest request);

}  // namespace shoal::api_internal
