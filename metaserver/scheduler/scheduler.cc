// The rules by which a chunk is, or is not, being copied now. `shoal why`, `shoal rebalance status` and
// `shoal policy show` print the one that applies.
//
// 1. Nobody may have proposed a transfer of the chunk.
//    - A repair is not proposed while the missing copies are on a server that is in maintenance, or has been away for
//      less than the grace period (Chunkservers::GraceLeft). A damaged copy waits for the pause after its last
//      failed repair.
//    - A move waits for a plan of the balancer that includes the chunk. It is dropped if the chunk lacks copies by
//      then, or no longer fits the plan (Mover::IsObsolete).
//    - A conversion waits for a sweep of the policies to reach the chunk. It is put off while the chunk is open for
//      writing, the servers that its policy needs are missing or full (JudgeChunk, PolicyRunner::Start), or its last
//      attempt has just failed.
// 2. A chunk that lacks copies waits in the RepairQueue behind weaker chunks, which survive fewer further failures.
//    The chunks of a server that is gone enter the queue as it has room. If a repair fails, or finds no chunkserver to
//    copy from or to, the chunk leaves the queue for a pause, and holds up nothing meanwhile.
// 3. When its turn comes, read WhyHeld, WhyWait and WhyServerIsBusy from top to bottom: the first reason counts.
//    RuleOf, in rules.h, has the priorities, costs and pauses.
#include "metaserver/scheduler/scheduler.h"

#include "common/base/test_cap.h"
#include "metaserver/scheduler/rules.h"

namespace shoal::meta {
namespace {

const size_t kMostPerServer = TestCap<size_t>(512, 2);  // Limit on the running transfers of one kind on one server.
// Limit on the running repairs in the cluster, because each takes memory in the metaserver.
const size_t kMostRepairs = TestCap<size_t>(32768, 4);
// A copy counts as small if the configured copy rate would allow this many of its size per second.
constexpr uint64_t kSmallPerSecond = 64;
constexpr Duration kRecent = 1s;

}  // namespace

std::optional<TransferWait> TransferScheduler::WhyHeld(TransferKind kind) const {
  using enum TransferWait;
  // These conditions block a whole kind of transfer. After the metaserver starts, repairs, moves and conversions wait
  // until all chunkservers have reconnected or their leases have ended; conversions wait for the clients too. After a
  // metadata restore, repairs and conversions wait until the chunkservers have reported their replicas (`reconciled`).
  const TransferConditions now = conditions_();
  switch (kind) {
    case TransferKind::kRepair:
      if (!now.servers_back || !now.reconciled) return kStartingUp;
      break;
    case TransferKind::kSetCopies:
      if (RepairsWait()) return kRepairsFirst;
      break;
    case TransferKind::kMove:
      if (now.moves_stopped) return kStopped;
      if (!now.servers_back) return kStartingUp;
      if (!now.moves_in_hours) return kOutsideHours;
      if (RepairsAreNew()) return kRepairsFirst;
      break;
    case TransferKind::kConvert:
      if (now.policies_paused) return kPaused;
      if (!now.servers_back || !now.clients_back || !now.reconciled) return kStartingUp;
      if (!now.conversions_in_hours) return kOutsideHours;
      if (RepairsAreNew()) return kRepairsFirst;
      break;
    default: break;
  }
  return std::nullopt;
}

std::optional<TransferWait> TransferScheduler::WhyWait(const Transfer& transfer) const {
  using enum TransferWait;
  const TransferKind kind = transfer.kind;
  if (const auto held = WhyHeld(kind)) return held;
  if (now_ < Of(kind).paused_until) return kBackoff;
  // Skip the cluster-wide limit for a transfer whose targets are chosen: it passed that limit before they were. Moves
  // and conversions are always checked.
  if (transfer.targets.empty() || IsPaced(kind)) {
    if (const auto busy = WhyClusterIsBusy(kind)) return busy;
  }
  if ((IsRepair(kind) || IsPaced(kind)) && IsBeingRepaired(transfer.chunk)) return kSameChunk;
  if (IsPaced(kind) && IsRunning(kind, transfer.chunk)) return kSameChunk;
  if (kind == TransferKind::kConvert && !transfer.targets.empty() &&
      (reserve_in_use_ || (transfer.use_reserve && running(kind) > 0)))
    return kReserve;
  if (const auto obstacle = FindObstacle(transfer)) return obstacle->wait;
  return std::nullopt;
}

std::optional<TransferWait> TransferScheduler::WhyClusterIsBusy(TransferKind kind) const {
  if (IsPaced(kind)) return metaserver_time_.open() ? std::nullopt : std::optional(TransferWait::kClients);
  const Kind& all = Of(kind);
  if (kind != TransferKind::kRepair) {
    const bool never_waits = kind == TransferKind::kCopyOnWrite || kind == TransferKind::kRepairForWriter;
    if (never_waits || all.running.size() + all.waiting.size() < SlotsInCluster(kind, 0)) return std::nullopt;
    return TransferWait::kClusterSlots;
  }
  // Each repair uses two disks, so one repair per disk slot admits twice as many as can run at once. Double that limit
  // if the next chunk is urgent, so that a chunk with one copy left does not wait behind repairs that yield to clients.
  const bool urgent = repairs_.IsNextUrgent();
  const size_t large = copy_rate_.value_or(0) ? std::max<size_t>(4, kCopiesAtSetRate * live_servers_)
                                              : kLargePerDisk * disks() * (urgent ? 2 : 1);
  const size_t most = std::min(kMostRepairs, kMostPerServer * std::max<size_t>(2, live_servers_));
  if (all.load >= large * kLargeCost || all.running.size() >= most) return TransferWait::kClusterSlots;
  if (!urgent && !metaserver_time_.open()) return TransferWait::kClients;
  return std::nullopt;
}

std::optional<TransferScheduler::Obstacle> TransferScheduler::FindObstacle(const Transfer& transfer) const {
  std::optional<Obstacle> found;
  ForServers(transfer, [&](ServerId id, bool receives) {
    if (found) return;
    if (const auto wait = WhyServerIsBusy(transfer, id, receives)) found = {*wait, id};
  });
  return found;
}

std::optional<TransferWait> TransferScheduler::WhyServerIsBusy(const Transfer& transfer, ServerId id,
                                                               bool receives) const {
  using enum TransferWait;
  const TransferKind kind = transfer.kind;
  const Server& server = ServerOf(id);
  if (IsPaced(kind)) {
    const auto has_run = [&](TransferKind step) { return LaneOf(step, id).running > 0 || IsRecent(LastRun(step, id)); };
    if (!server.waiting.at(RankOf(TransferKind::kRepair)).empty() || std::ranges::any_of(kStepKinds, has_run))
      return kRepairsOnServer;
  }
  if (IsStep(kind) && copy_rate_.value_or(0) && receives) {
    size_t receiving = 0;
    for (const TransferKind step : kStepKinds) receiving += LaneOf(step, id).receiving;
    // A server receives at most kCopiesAtSetRate copies at once. Small copies may exceed that number while the server's
    // byte budget for copies lasts.
    if (receiving >= kCopiesAtSetRate && !(IsSmall(transfer) && server.copies.open())) return kServerSlots;
  }
  if (IsFull(server, kind)) return kServerSlots;
  // A server's byte budget refills at the rate limit. A move or conversion may overdraw it; later ones then wait until
  // it has refilled.
  const Lane& lane = LaneOf(kind, id);
  if (IsPaced(kind) && rate_ && !(receives ? lane.in : lane.out).open()) return kRate;
  if (Yields(transfer) && !server.duty.open()) return kClients;
  return std::nullopt;
}

// Returns whether the server has no capacity for another transfer of `kind`. The last one admitted may exceed the
// budget, so that small transfers can't starve large ones. One of each kind may always run, so that no kind starves or
// waits for another that hangs.
bool TransferScheduler::IsFull(const Server& server, TransferKind kind) const {
  const Lane& own = server.lanes.at(static_cast<size_t>(kind));
  if (own.running == 0) return false;
  if (own.running >= kMostPerServer) return true;
  double large = std::min(server.window, static_cast<double>(kLargePerDisk * std::max<size_t>(1, server.disks)));
  // With a copy rate set, leave room for the server to receive kCopiesAtSetRate copies and send as many, all at once.
  if (IsStep(kind) && copy_rate_.value_or(0)) large = std::max(large, 2.0 * kCopiesAtSetRate);
  const uint64_t budget = static_cast<uint64_t>(large) * kLargeCost;
  if (IsPaced(kind) && IsRecent(server.lanes.at(static_cast<size_t>(OtherPaced(kind))).wanted) &&
      own.load >= budget / 2)
    return true;
  uint64_t load = 0;
  for (size_t i = 0; i < kTransferKinds; ++i) {
    if (RankOf(static_cast<TransferKind>(i)) <= RankOf(kind)) load += server.lanes.at(i).load;
  }
  return load >= budget;
}

std::optional<TransferWait> TransferScheduler::WhyTargetIsBusy(TransferKind kind, ServerId target) const {
  return WhyServerIsBusy({.kind = kind}, target, true);
}

// Returns whether the transfer may use only the time in which its servers are not busy with clients.
bool TransferScheduler::Yields(const Transfer& transfer) const {
  if (IsPaced(transfer.kind)) return !rate_ && !hurried_;
  return IsStep(transfer.kind) && !copy_rate_ && transfer.tolerance > 0;
}

bool TransferScheduler::IsSmall(const Transfer& transfer) const {
  return transfer.kind != TransferKind::kRebuildPart && transfer.bytes <= copy_rate_.value_or(0) / kSmallPerSecond;
}

uint64_t TransferScheduler::CostOf(const Transfer& transfer) const {
  if (const uint64_t cost = RuleOf(transfer.kind).cost) return cost;
  if (transfer.kind == TransferKind::kRepair && copy_rate_.value_or(0) && !IsSmall(transfer)) return kLargeCost;
  if (transfer.source && transfer.source == FirstTarget(transfer)) return kCheckCost / 2;
  return std::clamp(transfer.bytes, kLeastCost, kLargeCost);
}

size_t TransferScheduler::SlotsInCluster(TransferKind kind, uint64_t bytes) const {
  const uint64_t cost = RuleOf(kind).cost ? RuleOf(kind).cost : std::clamp(bytes, kLeastCost, kLargeCost);
  const size_t fit = std::max<size_t>(8, kLargePerDisk * disks() * kLargeCost / cost);
  return std::min({fit, kMostRepairs, kMostPerServer * std::max<size_t>(2, live_servers_)});
}

Backoff TransferScheduler::BackoffOf(TransferKind kind) { return RuleOf(kind).backoff; }

double TransferScheduler::RateFrom(ServerId server) const {
  if (!rate_) return static_cast<double>(kDiskRate * DisksOf(server)) * ShareOf(server);
  return static_cast<double>(rate_) * std::min(ShareOf(server), metaserver_share());
}

// If both moves and conversions want to write to the server, each kind gets half of the rate.
uint64_t TransferScheduler::RateTo(TransferKind kind, ServerId server) const {
  constexpr double kNoLimit = 1e15;
  const double rate = RateFrom(server) / (IsRecent(LaneOf(OtherPaced(kind), server).wanted) ? 2 : 1);
  return static_cast<uint64_t>(std::clamp(rate, 1.0, kNoLimit));
}

double TransferScheduler::ShareOf(ServerId server) const {
  const Share& share = ServerOf(server).share;
  return rate_ ? share.value() : hurried_ ? 1 : share.spare();
}

const TransferScheduler::Server& TransferScheduler::ServerOf(ServerId server) const {
  static const Server kIdle{};
  const auto found = servers_.find(server);
  return found == servers_.end() ? kIdle : found->second;
}

TransferScheduler::Server& TransferScheduler::Activate(ServerId server) {
  active_.insert(server);
  return servers_[server];
}

bool TransferScheduler::IsRecent(SteadyTime time) const { return time != SteadyTime{} && now_ - time <= kRecent; }

bool TransferScheduler::IsBeingRepaired(ChunkId chunk) const {
  return std::ranges::any_of(kRepairKinds, [&](TransferKind kind) { return IsRunning(kind, chunk); });
}

// Returns whether repairs are queued for chunks that are not being repaired yet.
bool TransferScheduler::RepairsWait() const {
  constexpr size_t kFew = 64;
  return repairs_.has_sorted() || repairs_.unsorted().size() > kFew ||
         std::ranges::any_of(repairs_.unsorted(), [this](ChunkId chunk) { return !IsBeingRepaired(chunk); });
}

// Returns whether repairs began within the last second, and so may not have chosen their servers yet. During that
// second all moves and conversions wait; afterwards, only those on servers that repairs use.
bool TransferScheduler::RepairsAreNew() const {
  return repairing() && (repairing_since_ == SteadyTime{} || IsRecent(repairing_since_));
}

size_t TransferScheduler::running_repairs() const {
  size_t count = 0;
  for (const TransferKind kind : kRepairKinds) count += running(kind);
  return count;
}

std::vector<ChunkId> TransferScheduler::ListRepairs() const {
  std::vector<ChunkId> chunks = repairs_.List();
  for (const TransferKind kind : kRepairKinds) {
    for (const auto& [chunk, run] : Of(kind).running) chunks.push_back(chunk);
  }
  return chunks;
}

}  // namespace shoal::meta
