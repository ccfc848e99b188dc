// LogRepeats: keeps a loop of retries from filling the log.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>

namespace shoal {

// Limits identical log lines to kTimes per kPeriod. A hash collision may reset a line's count, so that it is logged
// more often.
class LogRepeats {
 public:
  using Time = std::chrono::system_clock::time_point;
  static constexpr uint64_t kTimes = 5;
  static constexpr std::chrono::minutes kPeriod{1};

  // Returns nullopt if the line is to be suppressed. Otherwise returns how often it was suppressed since it was last
  // logged.
  std::optional<uint64_t> Pass(std::string_view line, Time now) {
    const size_t hash = std::hash<std::string_view>()(line);
    Seen& seen = seen_[hash % seen_.size()];
    if (seen.hash == hash && abs(now - seen.since) < kPeriod)
      return ++seen.times <= kTimes ? std::optional<uint64_t>(0) : std::nullopt;
    const uint64_t left_out = seen.hash == hash && seen.times > kTimes ? seen.times - kTimes : 0;
    seen = {hash, now, 1};
    return left_out;
  }

 private:
  struct Seen {
    size_t hash = 0;
    Time since{};
    uint64_t times = 0;
  };
  std::array<Seen, 1024> seen_;
};

}  // namespace shoal
