// The state of a cluster as `shoal status` shows it, and as the metaserver's web page gets it.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace shoal::pb {
class Activity;
class Overview;
class TopResponse;
}  // namespace shoal::pb

namespace shoal {

// Whether nothing is a trouble.
bool IsHealthy(const pb::TopResponse& top);
// Members of the answer, without the schema. `top` has the overview.
nlohmann::ordered_json StatusJson(const pb::TopResponse& top);
// Without `everything`, many servers are summed up by rack, and long lists are shortened.
std::string StatusText(const pb::TopResponse& top, bool everything = false);
// Returns a line that says how far the repair of missing copies is, or what it waits for.
std::string RecoveryText(const pb::Overview& overview);
// How many of so many findings of one kind are shown, where the rest can be asked for.
size_t FindingsShown(size_t findings);
// Rates and mean times, of what happened in `window_ms`.
nlohmann::ordered_json ActivityJson(const pb::Activity& activity, uint32_t window_ms);
// "1.2 ms"; "-" when there was nothing.
std::string FormatMean(uint64_t sum_ns, uint64_t count);
std::string FormatRate(uint64_t count, uint32_t window_ms);      // "12.3k/s"
std::string FormatByteRate(uint64_t bytes, uint32_t window_ms);  // "1.2 MiB/s"
// "######...." of so many characters.
std::string Bar(double part, size_t width);

}  // namespace shoal
