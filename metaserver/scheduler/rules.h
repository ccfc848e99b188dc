// The priority, cost and retry delay of each kind of transfer. Private to TransferScheduler's source files.
#pragma once

#include <algorithm>

#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {

// A transfer is charged its size in bytes, clamped to these bounds, against each of its servers' budgets for concurrent
// transfers. So hundreds of small ones run at once, as they mostly wait for messages and syncs, but only a few large
// ones, as more would only make a disk seek.
inline constexpr uint64_t kLeastCost = 128 << 10, kLargeCost = 16 << 20;
inline constexpr size_t kLargePerDisk = 3;
// The fixed cost charged for a transfer whose size is unknown in advance: a quarter of one disk's budget.
inline constexpr uint64_t kCheckCost = kLargePerDisk * kLargeCost / 4;

// Priority classes, highest first. On a server, a transfer competes for the budget with transfers of its own and higher
// priorities, and ignores those of lower ones.
enum class Rank : uint8_t { kMend, kRepair, kCheck, kPaced };

// How the scheduler treats one kind of transfer.
struct TransferRule {
  const char* name;
  Rank rank;
  uint64_t cost = 0;  // fixed charge against a server's budget; 0: charge the transfer's size
  Backoff backoff{};  // the retry delay after a failed transfer
};

constexpr TransferRule RuleOf(TransferKind kind) {
  using enum TransferKind;
  switch (kind) {
    case kCopyOnWrite: return {"copy for a writer", Rank::kMend};
    case kRepairForWriter: return {"repair for a writer", Rank::kMend};
    case kHeal: return {"repair of a damaged copy", Rank::kMend, kCheckCost, {1s, 60s}};
    case kRecall: return {"recall of a retired copy", Rank::kMend, kCheckCost};
    case kSettle: return {"recovery", Rank::kMend, kCheckCost};
    // kRepair and kSetCopies occupy no chunkserver themselves. They start kCopyReplica or kRebuildPart transfers, which
    // do.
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
// The kinds of repair. Only one of them works on a given chunk at a time.
inline constexpr std::array kRepairKinds{TransferKind::kRepairForWriter, TransferKind::kRepair,
                                         TransferKind::kSetCopies};
// The background kinds that share the rebalancing rate limit, and give way to repairs and clients.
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

// Calls `visit(server, receives)` for the source and each target. A move between two disks of one server visits it
// twice.
template <typename Visit>
void ForServers(const Transfer& transfer, Visit visit) {
  if (transfer.source) visit(transfer.source, false);
  for (const ServerId target : transfer.targets) visit(target, true);
}

}  // namespace shoal::meta
