// TransferScheduler: the texts that tell operators which transfers run and why others wait.
#include <fmt/format.h>

#include "metaserver/scheduler/rules.h"

namespace shoal::meta {
namespace {

std::string Waits(TransferKind kind, TransferWait wait) {
  return fmt::format("its {} waits: {}", RuleOf(kind).name, Describe(wait));
}

}  // namespace

const char* Describe(TransferWait wait) {
  using enum TransferWait;
  switch (wait) {
    case kStartingUp: return "the metaserver waits for servers or clients to report, after its start or a restore";
    case kStopped: return "rebalancing is stopped";
    case kPaused: return "policies are paused";
    case kOutsideHours: return "it is outside the hours of rebalancing";
    case kRepairsFirst: return "repairs go first";
    case kBackoff: return "they all pause, as the last one failed";
    case kClusterSlots: return "the cluster runs as many of them at once as it may";
    case kSameChunk: return "another transfer of this chunk is running";
    case kReserve: return "a conversion that needs the chunkservers' reserved room runs alone";
    case kRepairsOnServer: return "repairs go first on one of its chunkservers";
    case kServerSlots: return "one of its chunkservers runs as many of them at once as it may";
    case kRate: return "one of its chunkservers has reached the rate of rebalancing";
    case kClients: return "it leaves time to the clients of a busy server";
  }
  return "";
}

std::string TransferScheduler::Explain(ChunkId chunk) const {
  std::string minor;  // why a low-priority transfer waits; reported only if no repair is pending
  // Go through the kinds backwards, so that a repair's current step is reported rather than the repair itself.
  for (size_t i = kTransferKinds; i-- > 0;) {
    const auto kind = static_cast<TransferKind>(i);
    if (kind == TransferKind::kCompare) continue;  // a comparison copies nothing, so it is not reported
    if (IsRunning(kind, chunk)) return fmt::format("its {} is running", RuleOf(kind).name);
    std::optional<TransferWait> wait;
    const auto waiter = Of(kind).waiting.lower_bound({chunk, 0});
    const auto refusal = Of(kind).refused.find(chunk);
    if (waiter != Of(kind).waiting.end() && waiter->first == chunk) {
      wait = WhyWait(waiters_.at(waiter->second).transfer).value_or(TransferWait::kServerSlots);
    } else if (refusal != Of(kind).refused.end()) {
      wait = refusal->second.first;
    }
    if (!wait) continue;
    if (!IsPaced(kind) && kind != TransferKind::kSetCopies) return Waits(kind, *wait);
    minor = Waits(kind, *wait);
  }
  const std::string repair = ExplainRepair(chunk);
  return repair.empty() ? minor : repair;
}

std::string TransferScheduler::ExplainRepair(ChunkId chunk) const {
  const TransferKind repair = TransferKind::kRepair;
  if (repairs_.Contains(chunk)) {
    const std::optional<TransferWait> wait = WhyWait({.kind = repair});
    return wait ? Waits(repair, *wait) : "its repair is queued";
  }
  const std::optional<SteadyTime> end = repairs_.EndOfPause(chunk);
  if (!end || *end <= now_) return "";
  return fmt::format(
      "its repair pauses for up to {} s, as it failed, met another repair, or found no chunkserver to copy from or to",
      std::chrono::ceil<std::chrono::seconds>(*end - now_).count());
}

std::string TransferScheduler::Explain(ServerId server) const {
  std::string text;
  for (size_t i = 0; i < kTransferKinds; ++i) {
    const auto kind = static_cast<TransferKind>(i);
    if (const size_t count = LaneOf(kind, server).running)
      text += fmt::format("{}{}: {}", text.empty() ? "" : ", ", RuleOf(kind).name, count);
  }
  return text;
}

}  // namespace shoal::meta
