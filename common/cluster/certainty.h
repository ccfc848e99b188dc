// When Shoal may say that all is well: only if it has found nothing wrong, and has looked at everything. Status,
// health, fsck, the web page, the metrics and sync all decide by these pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace shoal {

inline constexpr std::string_view kNotKnownCode = "NOT_KNOWN_YET";  // of the health check

// What an answer about chunks has not taken into account. A plain value.
struct Unexamined {
  bool records = false;  // recorded losses and repairs are still being loaded
  uint32_t servers = 0;  // count as live, but have not reported which of their replicas are missing or damaged
  bool chunks = false;   // the scan has not ended, or is of an earlier state
};

// Empty if the answer is complete.
inline std::string WhyNotKnown(const Unexamined& left) {
  if (left.records) return "the metaserver is still loading its list of repairs";
  if (left.servers == 1) return "1 chunkserver has not reported all its replicas yet";
  if (left.servers > 1) return std::to_string(left.servers) + " chunkservers have not reported all their replicas yet";
  return left.chunks ? "the chunks are still being counted" : "";
}

enum class Assessment { kWell, kNotKnownYet, kTrouble };

// Trouble that was found is certain, however much is left to examine.
constexpr Assessment Assess(bool trouble_found, std::string_view why_not_known) {
  if (trouble_found) return Assessment::kTrouble;
  return why_not_known.empty() ? Assessment::kWell : Assessment::kNotKnownYet;
}

}  // namespace shoal
