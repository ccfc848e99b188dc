#include "tools/cli/bench/verdict.h"

#include <fmt/format.h>

#include <algorithm>

namespace shoal::cli::bench {
namespace {

constexpr double kSaturated = 0.85;
constexpr double kShortestSeconds = 0.25;  // shorter benchmarks can't be judged, as CPU time has a resolution of 10 ms
// If all load counters could be read and no resource is saturated, network latency is reported as the bottleneck when
// one operation takes between kFewestTrips and kMostTrips round-trip times.
constexpr double kFewestTrips = 0.5, kMostTrips = 4;
// Event loops busy-poll for 60 µs before they sleep. At this many operations a second or more, polling alone can make a
// thread look saturated.
constexpr double kPollingRate = 2500;

// Returns true if the resource is saturated. A disk that can serve many requests at once looks fully busy with just one
// request. So a busy disk counts only if, on average, a request is waiting in its queue, or it has at least `jobs` / 2
// requests outstanding. `jobs` is the number of benchmark threads.
bool IsSaturated(const Use& use, uint32_t jobs) {
  if (use.busy < kSaturated) return false;
  return use.kind != Limit::kDisk || use.waiting >= 1 || use.at_work + use.waiting >= jobs / 2.0;
}

// Returns the rank of a kind of resource. Of several saturated resources, the highest ranked is reported as the
// bottleneck. Disks rank lowest, because a shortage of CPU also makes disk requests take longer.
int Precedence(Limit kind) { return kind == Limit::kDisk ? 0 : kind == Limit::kProcessors ? 1 : 2; }

std::string Describe(const Use& use) {
  std::string text = fmt::format("{}: {:.0f}% busy", use.name, std::min(use.busy, 1.0) * 100);
  if (use.kind == Limit::kDisk)
    text += fmt::format(", {:.1f} requests at work and {:.1f} waiting", use.at_work, use.waiting);
  return text;
}

}  // namespace

const char* LimitName(Limit limit) {
  switch (limit) {
    case Limit::kLink: return "link";
    case Limit::kThread: return "thread";
    case Limit::kMetaserver: return "metaserver";
    case Limit::kProcessors: return "processors";
    case Limit::kDisk: return "disk";
    case Limit::kRoundTrips: return "round_trips";
    case Limit::kCache: return "cache";
    case Limit::kUnknown: break;
  }
  return "unknown";
}

Verdict Judge(const Evidence& evidence) {
  if (evidence.cached) return {Limit::kCache, "not the cluster: answered from the mount's cache"};
  if (evidence.seconds < kShortestSeconds || evidence.operations == 0)
    return {Limit::kUnknown, "can't tell: the row was too short"};

  std::vector<Use> full = evidence.uses;
  std::erase_if(full, [&](const Use& use) { return !IsSaturated(use, evidence.jobs); });
  if (!full.empty()) {
    const auto worst =
        std::ranges::max_element(full, {}, [](const Use& use) { return std::pair(Precedence(use.kind), use.busy); });
    std::string text = Describe(*worst);
    const bool may_poll = worst->kind == Limit::kThread || worst->kind == Limit::kMetaserver;
    if (may_poll && static_cast<double>(evidence.operations) / evidence.seconds >= kPollingRate)
      text = "perhaps " + text + ", polling included";
    if (full.size() > 1) text += fmt::format(" (and {} more)", full.size() - 1);
    return {worst->kind, text};
  }

  if (!evidence.unseen.empty()) {
    const size_t others = evidence.unseen.size() - 1;
    return {Limit::kUnknown, "can't tell: no figures from " + evidence.unseen.front() +
                                 (others ? fmt::format(" and {} more", others) : "")};
  }
  const double each = evidence.SecondsEach(), trip = evidence.round_trip;
  if (each >= kFewestTrips * trip && each <= kMostTrips * trip)
    return {Limit::kRoundTrips,
            fmt::format("round trips: {:.1f} of {:.2f} ms; try more --jobs", each / trip, trip * 1e3)};
  if (evidence.uses.empty()) return {Limit::kUnknown, "can't tell"};
  return {Limit::kUnknown,
          "can't tell; the busiest was " + Describe(*std::ranges::max_element(evidence.uses, {}, &Use::busy))};
}

}  // namespace shoal::cli::bench
