// TransferScheduler: tracks the running and waiting transfers, and the capacity of each server.
#include "common/base/test_cap.h"
#include "metaserver/scheduler/rules.h"

namespace shoal::meta {
namespace {

// A transfer that takes longer than this lowers its servers' limit on concurrent transfers, so that transfers over a
// slow link do not time out.
constexpr Duration kSlowTransfer = 15s;
constexpr double kLeastWindow = 4;

constexpr Duration kObserved = 2s;  // the time span that a server's report of its client load describes
constexpr Duration kLongestWait = 30s;
// The most waiting transfers that WakeWaiters moves from one queue to other servers' queues in one call.
const size_t kPassedOnAtOnce = TestCap<size_t>(64);
constexpr uint64_t kMetaserverCost = 200;  // the namespace thread's estimated time per transfer, in microseconds
// A few client calls that wait for disk reads can make the metaserver look busy while its thread is idle. So transfers
// may still use the fraction kBesideFewCalls of the thread's time, minus kCallCost seconds for each client call.
constexpr double kBesideFewCalls = 0.6, kCallCost = 200e-6;

}  // namespace

std::optional<TransferWait> TransferScheduler::TryStart(const Transfer& transfer) {
  const std::optional<TransferWait> wait = WhyWait(transfer);
  if (!wait) {
    Start(transfer);
    return wait;
  }
  Of(transfer.kind).refused[transfer.chunk] = {*wait, now_};
  if (transfer.kind == TransferKind::kRepairForWriter) StartWaitingStep(transfer.chunk);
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
  if (Yields(transfer) && MetaserverSpare() < 1) metaserver_time_.Spend(kMetaserverCost);
  Account(transfer, 1, cost, transfer.bytes);
}

// Uses Start, not TryStart: after the Pop, TryStart would apply the urgency of the next chunk in the queue to this one.
std::optional<RepairQueue::Entry> TransferScheduler::StartNextRepair() {
  const RepairQueue::Entry next = repairs_.Pop();
  if (IsBeingRepaired(next.chunk)) {
    PostponeRepair(next.chunk);
    return std::nullopt;
  }
  Start({.kind = TransferKind::kRepair, .chunk = next.chunk, .bytes = next.bytes});
  return next;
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

// Goes through the transfers queued on server `id`. Each one that this server no longer blocks either starts or moves
// to the queue of another server that blocks it.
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

// Starts the chunk's queued repair copy at once, ignoring the limits, because a writer is waiting for that repair.
void TransferScheduler::StartWaitingStep(ChunkId chunk) {
  const auto& waiting = Of(TransferKind::kCopyReplica).waiting;
  const auto step = waiting.lower_bound({chunk, 0});
  if (step != waiting.end() && step->first == chunk) EndWait(step->second, true);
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
  metaserver_time_.Grow(now, 1e6 * MetaserverSpare());
  while (!expiring_.empty() && now - waiters_.at(*expiring_.begin()).since > kLongestWait)
    EndWait(*expiring_.begin(), false);
  std::erase_if(active_, [&](ServerId id) { return !TickServer(id, servers_.at(id), seconds); });
  for (const ServerId id : active_) WakeWaiters(id);
}

// Updates the server's budgets. Returns false if the server is idle and needs no further ticks.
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
  // Estimate the busy fraction of the server's disks: a transfer of any size keeps one disk busy.
  const double used = std::min(1.0, static_cast<double>(yielding) / static_cast<double>(DisksOf(id)));
  server.duty.Pass(seconds, server.share.spare(), used);
  if (active || !server.duty.open() || !server.copies.open()) return true;
  // Reset the budgets, so that the server earns no credit for the time in which it gets no ticks.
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
  // Ignore a report that was seen before.
  if (work.at != Duration{} && std::exchange(server.observed, work.at) == work.at) return;
  const auto has_run = [&](TransferKind kind) {
    const SteadyTime ran = server.lanes.at(static_cast<size_t>(kind)).ran;
    return ran != SteadyTime{} && now_ - ran <= kObserved;
  };
  const bool moving = std::ranges::any_of(kPacedKinds, has_run) || std::ranges::any_of(kStepKinds, has_run);
  server.share.Look(work, moving, server.disks);
}

double TransferScheduler::MetaserverSpare() const {
  const Share& share = metaserver_share_;
  return std::max(share.spare(), std::min(share.value(), kBesideFewCalls - kCallCost * share.calls_per_second()));
}

void TransferScheduler::ObserveClients(const ClientWork& work) {
  const auto has_run = [this](TransferKind kind) { return IsRecent(Of(kind).ran); };
  metaserver_share_.Look(work, std::ranges::any_of(kPacedKinds, has_run) || std::ranges::any_of(kStepKinds, has_run));
}

}  // namespace shoal::meta
