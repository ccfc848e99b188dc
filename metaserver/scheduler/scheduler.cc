// The rules by which a chunk is, or is not, being copied now. `shoal why`, `shoal rebalance status` and
// `shoal policy show` print the one that applies.
//
// 1. Nobody may have proposed a transfer of the chunk.
//    - A repair is not proposed while the missing copies are on a server that is in maintenance, or has been away for
//      less than the grace period (Repairer::GraceLeft). A damaged copy waits for the pause after its last failed
//      repair.
//    - A move waits for a plan of the balancer that includes the chunk. It is dropped if the chunk lacks copies by
//      then, or no longer fits the plan (Mover::IsObsolete).
//    - A conversion waits for a sweep of the policies to reach the chunk. It is put off while the chunk is open for
//      writing, the servers that its policy needs are missing or full (JudgeChunk, PolicyRunner::Start), or its last
//      attempt has just failed.
// 2. A chunk that lacks copies waits in the RepairQueue behind weaker chunks, which survive fewer further failures.
//    The chunks of a server that is gone enter the queue as it has room. If a repair fails, or finds no chunkserver to
//    copy from or to, the chunk leaves the queue for a pause, and holds up nothing meanwhile.
// 3. When its turn comes, read WhyHeld, WhyWait and WhyServerIsBusy from top to bottom: the first reason counts. RuleOf
//    has the priorities, costs and pauses.
#include "metaserver/scheduler/scheduler.h"

#include <fmt/format.h>

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

// A transfer costs its bytes, within these bounds, on each of its servers. Small ones wait mostly for messages and
// syncs, which hundreds can share. A few large ones keep a disk busy, and more would only make it seek.
constexpr uint64_t kLeastCost = 128 << 10, kLargeCost = 16 << 20;
constexpr size_t kLargePerDisk = 3;
constexpr uint64_t kCheckCost = kLargePerDisk * kLargeCost / 4;  // of those whose size is not known
const size_t kMostPerServer = TestCap<size_t>(512, 2);           // of one kind
const size_t kMostRepairs = TestCap<size_t>(32768, 4);           // each takes memory in the metaserver
// A server whose link is slower than its disks gets fewer, so that none runs into its timeout.
constexpr Duration kSlowTransfer = 15s;
constexpr double kLeastWindow = 4;

constexpr uint64_t kSmallPerSecond = 64;  // a copy is small if the set rate makes more of them
constexpr Duration kRecent = 1s;
constexpr Duration kObserved = 2s;  // a server's report of its clients goes so far back
constexpr Duration kLongestWait = 30s;
const size_t kPassedOnAtOnce = TestCap<size_t>(64);  // waiters, from one queue to others
constexpr uint64_t kMetaserverCost = 200;  // microseconds of the namespace thread for one transfer

// A transfer leaves a server's budget to those of its own and of earlier ranks, and takes no notice of later ones.
enum class Rank : uint8_t { kMend, kRepair, kCheck, kPaced };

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

constexpr std::array kStepKinds{TransferKind::kCopyReplica, TransferKind::kRebuildPart};
// These work on one chunk in turn.
constexpr std::array kRepairKinds{TransferKind::kRepairForWriter, TransferKind::kRepair, TransferKind::kSetCopies};
// These share the rate, and yield to repairs and clients.
constexpr std::array kPacedKinds{TransferKind::kMove, TransferKind::kConvert};

bool IsRepair(TransferKind kind) { return std::ranges::count(kRepairKinds, kind) > 0; }
bool IsPaced(TransferKind kind) { return std::ranges::count(kPacedKinds, kind) > 0; }
bool IsStep(TransferKind kind) { return std::ranges::count(kStepKinds, kind) > 0; }
size_t RankOf(TransferKind kind) { return static_cast<size_t>(RuleOf(kind).rank); }
TransferKind OtherPaced(TransferKind kind) {
  return kind == TransferKind::kMove ? TransferKind::kConvert : TransferKind::kMove;
}
ServerId FirstTarget(const Transfer& transfer) { return transfer.targets.empty() ? ServerId() : transfer.targets[0]; }

// Calls `visit` with each server and whether it receives. A move between the disks of one server is there twice.
template <typename Visit>
void ForServers(const Transfer& transfer, Visit visit) {
  if (transfer.source) visit(transfer.source, false);
  for (const ServerId target : transfer.targets) visit(target, true);
}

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

std::optional<TransferWait> TransferScheduler::WhyHeld(TransferKind kind) const {
  using enum TransferWait;
  // Servers and clients are `back` once they have reconnected after the metaserver's start, or their leases have ended.
  // After a restore, `reconciled` waits for the servers' reports. `shoal rebalance` sets the hours and the rate.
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
  // One that has its servers was taken up before.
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
  // Each repair uses two servers, so this takes up twice as many as can run. Where the others yield to clients, a chunk
  // with its last copy does not wait for their ends.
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
    // More small ones may run, as long as all together keep to the rate of two.
    if (receiving >= kCopiesAtSetRate && !(IsSmall(transfer) && server.copies.open())) return kServerSlots;
  }
  if (IsFull(server, kind)) return kServerSlots;
  // A budget grows at the rate. A paced transfer may overdraw it, which closes it until time has paid the debt.
  const Lane& lane = LaneOf(kind, id);
  if (IsPaced(kind) && rate_ && !(receives ? lane.in : lane.out).open()) return kRate;
  if (Yields(transfer) && !server.duty.open()) return kClients;
  return std::nullopt;
}

// The last one may overdraw the budget, so that large ones get their turn among small ones. One of each kind may always
// run: no kind starves, or waits for another that hangs.
bool TransferScheduler::IsFull(const Server& server, TransferKind kind) const {
  const Lane& own = server.lanes.at(static_cast<size_t>(kind));
  if (own.running == 0) return false;
  if (own.running >= kMostPerServer) return true;
  const double large = std::min(server.window, static_cast<double>(kLargePerDisk * std::max<size_t>(1, server.disks)));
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

// It runs only in the time that clients leave.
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

// Where both moves and conversions want to write, each gets half.
uint64_t TransferScheduler::RateTo(TransferKind kind, ServerId server) const {
  constexpr double kNoLimit = 1e15;
  const double rate = RateFrom(server) / (IsRecent(LaneOf(OtherPaced(kind), server).wanted) ? 2 : 1);
  return static_cast<uint64_t>(std::clamp(rate, 1.0, kNoLimit));
}

std::optional<TransferWait> TransferScheduler::TryStart(const Transfer& transfer) {
  const std::optional<TransferWait> wait = WhyWait(transfer);
  if (!wait) {
    Start(transfer);
    return wait;
  }
  Of(transfer.kind).refused[transfer.chunk] = {*wait, now_};
  if (IsPaced(transfer.kind) && *wait >= TransferWait::kServerSlots) {
    for (const ServerId target : transfer.targets) MutableLane(transfer.kind, target).wanted = now_;
  }
  return wait;
}

void TransferScheduler::Start(const Transfer& transfer) {
  const uint64_t cost = CostOf(transfer);
  Kind& kind = Of(transfer.kind);
  kind.running.emplace(transfer.chunk, Run{transfer.source, FirstTarget(transfer), cost, now_});
  kind.load += cost;
  kind.refused.erase(transfer.chunk);
  reserve_in_use_ |= transfer.use_reserve;
  if (Yields(transfer) && metaserver_share_.spare() < 1) metaserver_time_.Spend(kMetaserverCost);
  Account(transfer, 1, cost, transfer.bytes);
}

void TransferScheduler::Finish(const Transfer& transfer, uint64_t more_bytes) {
  Kind& kind = Of(transfer.kind);
  const auto [first, last] = kind.running.equal_range(transfer.chunk);
  const auto found = std::find_if(first, last, [&](const auto& one) {
    return one.second.source == transfer.source && one.second.target == FirstTarget(transfer);
  });
  if (found == last) return;
  const Run run = kind.running.extract(found).mapped();
  kind.load -= run.cost;
  reserve_in_use_ &= !transfer.use_reserve;
  Account(transfer, -1, run.cost, more_bytes);
  const double growth = (now_ - run.started < kSlowTransfer ? 1.0 : -1.0) * static_cast<double>(run.cost) / kLargeCost;
  ForServers(transfer, [&](ServerId id, bool) {
    Server& server = Activate(id);
    const double most = std::max(kLeastWindow, static_cast<double>(kLargePerDisk * server.disks));
    server.window = std::clamp(server.window + growth, kLeastWindow, most);
    WakeWaiters(id);
  });
}

void TransferScheduler::Account(const Transfer& transfer, int change, uint64_t cost, uint64_t bytes) {
  Of(transfer.kind).ran = now_;
  ForServers(transfer, [&](ServerId id, bool receives) {
    Lane& lane = MutableLane(transfer.kind, id);
    lane.running += change;
    lane.load = change > 0 ? lane.load + cost : lane.load - cost;
    lane.ran = now_;
    if (IsPaced(transfer.kind) && rate_) (receives ? lane.in : lane.out).Spend(bytes);
    if (!receives) return;
    if (IsStep(transfer.kind) && copy_rate_.value_or(0)) Activate(id).copies.Spend(bytes);
    lane.receiving += change;
    lane.wanted = now_;
  });
}

void TransferScheduler::Enqueue(Transfer transfer, Wake wake) {
  const std::optional<Obstacle> obstacle = FindObstacle(transfer);
  const ServerId server = obstacle ? obstacle->server : FirstTarget(transfer);
  const uint64_t number = ++last_waiter_;
  Activate(server).waiting.at(RankOf(transfer.kind)).emplace(transfer.tolerance, number);
  Of(transfer.kind).waiting.emplace(transfer.chunk, number);
  Of(transfer.kind).refused.erase(transfer.chunk);
  if (IsStep(transfer.kind)) expiring_.insert(number);
  waiters_.emplace(number, Waiter{std::move(transfer), std::move(wake), server, now_});
}

// A waiter is in the queue of one server that holds it up. It goes on to another queue, or starts.
void TransferScheduler::WakeWaiters(ServerId id) {
  for (size_t rank = 0; rank < kRanks; ++rank) {
    std::set<Place>& queue = servers_.at(id).waiting.at(rank);
    for (size_t passed_on = 0; !queue.empty() && passed_on < kPassedOnAtOnce;) {
      const uint64_t number = std::get<1>(*queue.begin());
      Waiter& waiter = waiters_.at(number);
      const Transfer& transfer = waiter.transfer;
      const bool receives = std::ranges::count(transfer.targets, id) > 0;
      if (WhyServerIsBusy(transfer, id, receives)) {
        if (receives) MutableLane(transfer.kind, id).wanted = now_;
        break;
      }
      if (const std::optional<Obstacle> obstacle = FindObstacle(transfer)) {
        waiter.server = obstacle->server;
        Activate(waiter.server).waiting.at(rank).insert(queue.extract(queue.begin()));
        ++passed_on;
        continue;
      }
      const std::optional<TransferWait> wait = WhyWait(transfer);
      if (wait && wait != TransferWait::kSameChunk) break;
      EndWait(number, !wait);
    }
  }
}

void TransferScheduler::EndWait(uint64_t number, bool start) {
  const Waiter waiter = std::move(waiters_.extract(number).mapped());
  const Transfer& transfer = waiter.transfer;
  Activate(waiter.server).waiting.at(RankOf(transfer.kind)).erase({transfer.tolerance, number});
  Of(transfer.kind).waiting.erase({transfer.chunk, number});
  expiring_.erase(number);
  if (start) Start(transfer);
  waiter.wake(start);
}

void TransferScheduler::EndWaits() {
  while (!waiters_.empty()) EndWait(waiters_.begin()->first, false);
}

void TransferScheduler::EndWaits(TransferKind kind) {
  while (!Of(kind).waiting.empty()) EndWait(Of(kind).waiting.begin()->second, false);
}

std::optional<TransferWait> TransferScheduler::WhyOneWaits(TransferKind kind) const {
  return Of(kind).waiting.empty() ? std::nullopt : WhyWait(waiters_.at(Of(kind).waiting.begin()->second).transfer);
}

void TransferScheduler::Pause(TransferKind kind) {
  Of(kind).pause = BackoffOf(kind).After(Of(kind).pause);
  Of(kind).paused_until = now_ + Of(kind).pause;
}

void TransferScheduler::ResetPause(TransferKind kind, bool end_it) {
  Of(kind).pause = {};
  if (end_it) Of(kind).paused_until = {};
}

void TransferScheduler::Tick(SteadyTime now, size_t live_servers) {
  const double seconds = now_ == SteadyTime{} ? 0 : std::chrono::duration<double>(now - now_).count();
  now_ = now;
  live_servers_ = live_servers;
  repairs_.EndPauses(now);
  if (!repairing()) repairing_since_ = {};
  if (repairing() && repairing_since_ == SteadyTime{}) repairing_since_ = now;
  for (Kind& kind : kinds_) {
    if (!kind.running.empty()) kind.ran = now;
    std::erase_if(kind.refused, [this](const auto& refusal) { return !IsRecent(refusal.second.second); });
  }
  metaserver_time_.Grow(now, 1e6 * metaserver_share_.spare());
  while (!expiring_.empty() && now - waiters_.at(*expiring_.begin()).since > kLongestWait)
    EndWait(*expiring_.begin(), false);
  std::erase_if(active_, [&](ServerId id) { return !TickServer(id, servers_.at(id), seconds); });
  for (const ServerId id : active_) WakeWaiters(id);
}

// False: nothing is left to do for it at the next tick.
bool TransferScheduler::TickServer(ServerId id, Server& server, double seconds) {
  bool active = std::ranges::any_of(server.waiting, [](const auto& queue) { return !queue.empty(); });
  size_t yielding = 0;
  for (size_t i = 0; i < kTransferKinds; ++i) {
    const auto kind = static_cast<TransferKind>(i);
    Lane& lane = server.lanes.at(i);
    if (lane.running > 0) lane.ran = now_;
    if (lane.receiving > 0) lane.wanted = now_;
    if (IsPaced(kind) ? !rate_ : IsStep(kind) && !copy_rate_) yielding += lane.running;
    if (IsPaced(kind) && rate_) {
      lane.in.Grow(now_, static_cast<double>(RateTo(kind, id)));
      lane.out.Grow(now_, RateFrom(id));
    } else {
      lane.in = lane.out = {};
    }
    active |= IsRecent(lane.ran) || !lane.in.open() || !lane.out.open();
  }
  server.copies.Grow(now_, static_cast<double>(copy_rate_.value_or(0)) * kCopiesAtSetRate);
  if (!copy_rate_.value_or(0)) server.copies = {};
  // A transfer of any size keeps one disk busy.
  const double used = std::min(1.0, static_cast<double>(yielding) / static_cast<double>(DisksOf(id)));
  server.duty.Pass(seconds, server.share.spare(), used);
  if (active || !server.duty.open() || !server.copies.open()) return true;
  // Time without ticks earns nothing.
  for (Lane& lane : server.lanes) lane.in = lane.out = {};
  server.copies = {};
  return false;
}

void TransferScheduler::SetRate(uint64_t rate, bool hurried) {
  rate_ = rate;
  hurried_ = hurried;
}

void TransferScheduler::SetDisks(ServerId server, size_t disks) {
  disks_ += disks;
  disks_ -= std::exchange(servers_[server].disks, disks);
}

void TransferScheduler::ObserveClients(ServerId id, const ClientWork& work) {
  Server& server = servers_[id];
  if (work.at != Duration{} && std::exchange(server.observed, work.at) == work.at) return;  // nothing new
  const auto has_run = [&](TransferKind kind) {
    const SteadyTime ran = server.lanes.at(static_cast<size_t>(kind)).ran;
    return ran != SteadyTime{} && now_ - ran <= kObserved;
  };
  const bool moving = std::ranges::any_of(kPacedKinds, has_run) || std::ranges::any_of(kStepKinds, has_run);
  server.share.Look(work, moving, server.disks);
}

void TransferScheduler::ObserveClients(const ClientWork& work) {
  const auto has_run = [this](TransferKind kind) { return IsRecent(Of(kind).ran); };
  metaserver_share_.Look(work, std::ranges::any_of(kPacedKinds, has_run) || std::ranges::any_of(kStepKinds, has_run));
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

// Some are queued for chunks that nobody works on yet.
bool TransferScheduler::RepairsWait() const {
  constexpr size_t kFew = 64;
  return repairs_.has_sorted() || repairs_.unsorted().size() > kFew ||
         std::ranges::any_of(repairs_.unsorted(), [this](ChunkId chunk) { return !IsBeingRepaired(chunk); });
}

// They have yet to choose their servers, on which they go first from then on.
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

std::string TransferScheduler::Explain(ChunkId chunk) const {
  std::string minor;  // a wait that matters less than a repair
  // From the last kind, so that a step is named rather than the repair that waits for it.
  for (size_t i = kTransferKinds; i-- > 0;) {
    const auto kind = static_cast<TransferKind>(i);
    if (kind == TransferKind::kCompare) continue;  // it copies nothing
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
