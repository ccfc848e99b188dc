// The priorities, costs and pauses of the kinds of transfers. Only for the sources of TransferScheduler.
#pragma once

#include <algorithm>

#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {

// A transfer costs its bytes, within these bounds, on each of its servers. Small ones wait mostly for messages and
// syncs, which hundreds can share. A few large ones keep a disk busy, and more would only make it seek.
inline constexpr uint64_t kLeastCost = 128 << 10, kLargeCost = 16 << 20;
inline constexpr size_t kLargePerDisk = 3;
inline constexpr uint64_t kCheckCost = kLargePerDisk * kLargeCost / 4;  // of those whose size is not known

// A transfer leaves a server's budget to those of its own and of earlier ranks, and takes no notice of later ones.
enum class Rank : uint8_t { kMend, kRepair, kCheck, kPaced };

// How the scheduler treats one kind. A plain value.
struct TransferRule {
  const char* name;
  Rank rank;
  uint64_t cost = 0;  // 0: by its bytes
  Backoff backoff{};  // after a failure
};

constexpr TransferRule RuleOf(TransferKind kind) {
  using enum TransferKind;
  switch (kind) {
    case kCopyOnWrite: return {"copy for a writer", Rank::kMend};
    case kRepairForWriter: return {"repair for a writer", Rank::kMend};
    case kHeal: return {"repair of a damaged copy", Rank::kMend, kCheckCost, {1s, 60s}};
    case kRecall: return {"recall of a retired copy", Rank::kMend, kCheckCost};
    case kSettle: return {"recovery", Rank::kMend, kCheckCost};
    // These two have no servers yet: their steps, the next two, have.
    case kRepair: return {"repair", Rank::kRepair, 0, {5s, 60s}};
    case kSetCopies: return {"change of the number of copies", Rank::kRepair};
    case kCopyReplica: return {"new copy", Rank::kRepair};
    case kRebuildPart: return {"rebuild of a part", Rank::kRepair, kLargeCost};
    case kCompare: return {"comparison of the copies", Rank::kCheck, kCheckCost};
    case kMove: return {"move", Rank::kPaced};
    case kConvert: return {"conversion", Rank::kPaced, kLargeCost, {50ms, 10s}};
  }
  return {};
}

inline constexpr std::array kStepKinds{TransferKind::kCopyReplica, TransferKind::kRebuildPart};
// These work on one chunk in turn.
inline constexpr std::array kRepairKinds{TransferKind::kRepairForWriter, TransferKind::kRepair,
                                         TransferKind::kSetCopies};
// These share the rate, and yield to repairs and clients.
inline constexpr std::array kPacedKinds{TransferKind::kMove, TransferKind::kConvert};

inline bool IsRepair(TransferKind kind) { return std::ranges::count(kRepairKinds, kind) > 0; }
inline bool IsPaced(TransferKind kind) { return std::ranges::count(kPacedKinds, kind) > 0; }
inline bool IsStep(TransferKind kind) { return std::ranges::count(kStepKinds, kind) > 0; }
inline size_t RankOf(TransferKind kind) { return static_cast<size_t>(RuleOf(kind).rank); }
inline TransferKind OtherPaced(TransferKind kind) {
  return kind == TransferKind::kMove ? TransferKind::kConvert : TransferKind::kMove;
}
inline ServerId FirstTarget(const Transfer& transfer) {
  return transfer.targets.empty() ? ServerId() : transfer.targets[0];
}

// Calls `visit` with each server and whether it receives. A move between the disks of one server is there twice.
template <typename Visit>
void ForServers(const Transfer& transfer, Visit visit) {
  if (transfer.source) visit(transfer.source, false);
  for (const ServerId target : transfer.targets) visit(target, true);
}

}  // namespace shoal::meta
