// When Shoal may say that all is well: only if it has found nothing wrong, and has looked at everything. Status,
// health, fsck, the web page, the metrics and sync all decide by these pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace shoal {

inline constexpr std::string_view kNotKnownCode = "NOT_KNOWN_YET";  // the health check's code for an incomplete answer

// What the metaserver has not examined yet when it reports on the health of chunks.
struct Unexamined {
  bool records = false;  // the metaserver is still loading its stored list of losses and repairs
  uint32_t servers = 0;  // number of live servers that have not yet reported their missing or damaged replicas
  bool chunks = false;   // the scan of the chunks has not ended, or its result is outdated
};

// Returns why a health report is incomplete, as text for people, or "" if it is complete.
inline std::string WhyNotKnown(const Unexamined& left) {
  if (left.records) return "the metaserver is still loading its list of repairs";
  if (left.servers == 1) return "1 chunkserver has not reported all its replicas yet";
  if (left.servers > 1) return std::to_string(left.servers) + " chunkservers have not reported all their replicas yet";
  return left.chunks ? "the chunks are still being counted" : "";
}

enum class Assessment { kWell, kNotKnownYet, kTrouble };

// Returns kTrouble if `trouble_found`. Otherwise returns kWell only if everything was examined (`why_not_known` is
// empty).
constexpr Assessment Assess(bool trouble_found, std::string_view why_not_known) {
  if (trouble_found) return Assessment::kTrouble;
  return why_not_known.empty() ? Assessment::kWell : Assessment::kNotKnownYet;
}

}  // namespace shoal
