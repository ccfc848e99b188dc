#include "client/base/slow_waits.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "common/base/log.h"

namespace shoal::client {

void SlowWaits::Note(pb::Method method, std::string_view chunkserver, SteadyTime began, SteadyTime ended) {
  constexpr Duration kLong = 100ms;
  constexpr size_t kKept = 256;
  if (ended - began < kLong) return;
  if (waits_.size() == kKept) waits_.pop_front();
  const char* server = chunkserver.empty() ? "the metaserver" : "chunkserver ";
  waits_.push_back({fmt::format("{} at {}{}", pb::Method_Name(method), server, chunkserver), began, ended});
}

std::string SlowWaits::Since(SteadyTime began) const {
  constexpr int kNamed = 3;
  std::map<std::string, Duration> longest;
  for (const Wait& wait : waits_) {
    if (wait.ended <= began) continue;
    Duration& known = longest[wait.what];
    known = std::max<Duration>(known, wait.ended - std::max(wait.began, began));
  }
  std::string text;
  for (int i = 0; i < kNamed && !longest.empty(); ++i) {
    const auto next = std::ranges::max_element(longest, {}, [](const auto& entry) { return entry.second; });
    text += fmt::format("{}{} ms for {}", i == 0 ? "" : ", ", next->second / 1ms, next->first);
    longest.erase(next);
  }
  return text;
}

void SlowWaits::LogCall(std::string_view call, Duration took) {
  constexpr Duration kLoggedEvery = 5s;
  const SteadyTime now = Now();
  if (now < quiet_until_) return;
  quiet_until_ = now + kLoggedEvery;
  const std::string waits = Since(now - took);
  LogInfo("slow {}: {} ms; meanwhile {}", call, took / 1ms,
          waits.empty() ? "no single answer of a server took long" : "this client waited " + waits);
}

}  // namespace shoal::client
