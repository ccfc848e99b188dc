// Helpers for the calls that set a directory's trash, quota, snapshot schedule or change feed.
#pragma once

#include <chrono>

#include "client/restore/live_path.h"

namespace shoal::api_internal {

// Returns whether `period` is positive and at most 100 years. Longer ones could overflow when added to a time.
inline bool IsPeriod(std::chrono::seconds period) { return period > 0s && period <= std::chrono::years(100); }
inline std::chrono::seconds WholeSeconds(int64_t ns) { return std::chrono::ceil<std::chrono::seconds>(Duration(ns)); }

// Applies the settings in `request` to the directory at `path`. Call it on the loop. Errors: those of
// WalkToLiveDirectory and the metaserver's.
Task<Status> SetAreaAt(Shared& shared, std::string path, pb::SetAreaRequest request);

}  // namespace shoal::api_internal
