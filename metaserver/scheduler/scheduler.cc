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
// 3. When its turn comes, read WhyHeld and WhyWait from top to bottom: the first reason counts. RuleOf has the limits
//    and the pauses.
#include "metaserver/scheduler/scheduler.h"

#include <fmt/format.h>

#include <climits>

namespace shoal::meta {
namespace {

constexpr size_t kUnlimited = SIZE_MAX;
constexpr size_t kRepairsPerServer = 2;
constexpr Duration kRecent = 1s;

struct TransferRule {
  const char* name;
  size_t in_cluster = kUnlimited;  // transfers at once
  size_t per_server = kUnlimited;
  Backoff backoff{};  // after a failure
};

constexpr TransferRule RuleOf(TransferKind kind) {
  using enum TransferKind;
  switch (kind) {
    case kCopyOnWrite: return {.name = "copy for a writer"};
    case kRepairForWriter: return {.name = "repair for a writer"};
    case kHeal: return {.name = "repair of a damaged copy", .in_cluster = 8, .backoff = {1s, 60s}};
    case kRecall: return {.name = "recall of a retired copy", .in_cluster = 8};
    case kRepair: return {.name = "repair", .in_cluster = 4, .backoff = {5s, 60s}};  // or more: SlotsInCluster
    case kSetCopies: return {.name = "change of the number of copies", .in_cluster = 4};
    // These two are steps of a repair, which has its slot in the cluster already.
    case kCopyReplica: return {.name = "new copy"};
    case kRebuildPart: return {.name = "rebuild of a part", .per_server = kRepairsPerServer};
    case kMove: return {.name = "move", .in_cluster = 64, .per_server = 16};
    case kConvert: return {.name = "conversion", .per_server = 2, .backoff = {50ms, 10s}};
  }
  return {};
}

// These work on one chunk in turn.
constexpr std::array kRepairKinds{TransferKind::kRepairForWriter, TransferKind::kRepair, TransferKind::kSetCopies};
// These share the rate, and yield to repairs and clients.
constexpr std::array kPacedKinds{TransferKind::kMove, TransferKind::kConvert};

bool IsRepair(TransferKind kind) { return std::ranges::count(kRepairKinds, kind) > 0; }
bool IsPaced(TransferKind kind) { return std::ranges::count(kPacedKinds, kind) > 0; }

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
    case kWeakerChunk: return "a chunk that survives fewer failures goes first";
    case kServerSlots: return "one of its chunkservers runs as many of them at once as it may";
    case kRate: return "one of its chunkservers has reached the rate of rebalancing";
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
      if (repairing()) return kRepairsFirst;  // some are queued or running
      break;
    case TransferKind::kConvert:
      if (now.policies_paused) return kPaused;
      if (!now.servers_back || !now.clients_back || !now.reconciled) return kStartingUp;
      if (!now.conversions_in_hours) return kOutsideHours;
      if (repairing()) return kRepairsFirst;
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
  if (running(kind) >= SlotsInCluster(kind)) return kClusterSlots;
  if (IsRepair(kind) && IsBeingRepaired(transfer.chunk)) return kSameChunk;
  if (IsPaced(kind) && IsRunning(kind, transfer.chunk)) return kSameChunk;
  if (kind == TransferKind::kConvert && !transfer.targets.empty() &&
      (reserve_in_use_ || (transfer.use_reserve && running(kind) > 0)))
    return kReserve;
  if (transfer.source && LaneOf(kind, transfer.source).running >= RuleOf(kind).per_server) return kServerSlots;
  for (const ServerId target : transfer.targets) {
    // A rebuild yields to a waiting one for the same target whose chunk is weaker.
    const auto weakest = waiting_rebuilds_.lower_bound({target, INT_MIN, ChunkId()});
    if (kind == TransferKind::kRebuildPart && weakest != waiting_rebuilds_.end() &&
        *weakest < std::tuple(target, transfer.tolerance, ChunkId()))
      return kWeakerChunk;
    if (const auto busy = WhyTargetIsBusy(kind, target)) return busy;
  }
  if (transfer.source && !LaneOf(kind, transfer.source).out.open()) return kRate;
  return std::nullopt;
}

// A budget grows at the rate. A paced transfer may overdraw it, which closes it until time has paid the debt.
std::optional<TransferWait> TransferScheduler::WhyTargetIsBusy(TransferKind kind, ServerId target) const {
  const Lane& lane = LaneOf(kind, target);
  if (lane.running >= RuleOf(kind).per_server) return TransferWait::kServerSlots;
  if (!lane.in.open()) return TransferWait::kRate;
  return std::nullopt;
}

size_t TransferScheduler::SlotsInCluster(TransferKind kind) const {
  return std::max(RuleOf(kind).in_cluster, kind == TransferKind::kRepair ? kRepairsPerServer * live_servers_ : 0);
}

Backoff TransferScheduler::BackoffOf(TransferKind kind) { return RuleOf(kind).backoff; }

double TransferScheduler::RateFrom(ServerId server) const {
  return static_cast<double>(rate_) * std::min(ShareOf(server), metaserver_share());
}

// Where both moves and conversions want to write, each gets half.
uint64_t TransferScheduler::RateTo(TransferKind kind, ServerId server) const {
  constexpr double kNoLimit = 1e15;
  const TransferKind other = kind == TransferKind::kMove ? TransferKind::kConvert : TransferKind::kMove;
  const double rate = RateFrom(server) / (IsRecent(LaneOf(other, server).wanted) ? 2 : 1);
  return static_cast<uint64_t>(std::clamp(rate, 1.0, kNoLimit));
}

std::optional<TransferWait> TransferScheduler::TryStart(const Transfer& transfer) {
  const std::optional<TransferWait> wait = WhyWait(transfer);
  if (!wait) {
    Start(transfer);
    return wait;
  }
  Of(transfer.kind).refused[transfer.chunk] = {*wait, now_};
  for (const ServerId target : transfer.targets) {
    if (*wait == TransferWait::kRate) MutableLane(transfer.kind, target).wanted = now_;
    if (transfer.kind == TransferKind::kRebuildPart)
      waiting_rebuilds_.emplace(target, transfer.tolerance, transfer.chunk);
  }
  return wait;
}

void TransferScheduler::Withdraw(const Transfer& transfer) {
  for (const ServerId target : transfer.targets) waiting_rebuilds_.erase({target, transfer.tolerance, transfer.chunk});
}

void TransferScheduler::Start(const Transfer& transfer) {
  Of(transfer.kind).running.insert(transfer.chunk);
  Of(transfer.kind).refused.erase(transfer.chunk);
  reserve_in_use_ |= transfer.use_reserve;
  Account(transfer, 1, transfer.bytes);
}

void TransferScheduler::Finish(const Transfer& transfer, uint64_t more_bytes) {
  Of(transfer.kind).running.extract(transfer.chunk);
  reserve_in_use_ &= !transfer.use_reserve;
  Account(transfer, -1, more_bytes);
}

void TransferScheduler::Account(const Transfer& transfer, int change, uint64_t bytes) {
  const auto account = [&](ServerId server, Budget Lane::*budget) {
    Lane& lane = MutableLane(transfer.kind, server);
    lane.running += change;
    lane.ran = now_;
    if (IsPaced(transfer.kind)) (lane.*budget).Spend(bytes);
    if (budget != &Lane::in) return;
    lane.receiving += change;
    lane.wanted = now_;
  };
  Of(transfer.kind).ran = now_;
  if (transfer.source) account(transfer.source, &Lane::out);
  for (const ServerId target : transfer.targets) account(target, &Lane::in);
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
  now_ = now;
  live_servers_ = live_servers;
  repairs_.EndPauses(now);
  for (Kind& kind : kinds_) {
    if (!kind.running.empty()) kind.ran = now;
    std::erase_if(kind.refused, [this](const auto& refusal) { return !IsRecent(refusal.second.second); });
  }
  for (auto& [id, server] : servers_) {
    for (const TransferKind kind : kPacedKinds) {
      Lane& lane = server.lanes.at(static_cast<size_t>(kind));
      if (lane.running > 0) lane.ran = now;
      if (lane.receiving > 0) lane.wanted = now;
      lane.in.Grow(now, static_cast<double>(RateTo(kind, id)));
      lane.out.Grow(now, RateFrom(id));
    }
  }
}

void TransferScheduler::ObserveClients(ServerId server, const ClientWork& work) {
  const auto has_run = [&](TransferKind kind) { return IsRecent(LastRun(kind, server)); };
  servers_[server].share.Look(work, std::ranges::any_of(kPacedKinds, has_run));
}

void TransferScheduler::ObserveClients(const ClientWork& work) {
  const auto has_run = [this](TransferKind kind) { return IsRecent(Of(kind).ran); };
  metaserver_share_.Look(work, std::ranges::any_of(kPacedKinds, has_run));
}

double TransferScheduler::ShareOf(ServerId server) const {
  const auto found = servers_.find(server);
  return found == servers_.end() ? 1 : found->second.share.value();
}

const TransferScheduler::Lane& TransferScheduler::LaneOf(TransferKind kind, ServerId server) const {
  static const Lane kIdle{};
  const auto found = servers_.find(server);
  return found == servers_.end() ? kIdle : found->second.lanes.at(static_cast<size_t>(kind));
}

bool TransferScheduler::IsRecent(SteadyTime time) const { return time != SteadyTime{} && now_ - time <= kRecent; }

bool TransferScheduler::IsBeingRepaired(ChunkId chunk) const {
  return std::ranges::any_of(kRepairKinds, [&](TransferKind kind) { return IsRunning(kind, chunk); });
}

// Some are queued for chunks that nobody works on yet.
bool TransferScheduler::RepairsWait() const {
  return repairs_.has_sorted() ||
         std::ranges::any_of(repairs_.unsorted(), [this](ChunkId chunk) { return !IsBeingRepaired(chunk); });
}

size_t TransferScheduler::running_repairs() const {
  size_t count = 0;
  for (const TransferKind kind : kRepairKinds) count += running(kind);
  return count;
}

std::vector<ChunkId> TransferScheduler::ListRepairs() const {
  std::vector<ChunkId> chunks = repairs_.List();
  for (const TransferKind kind : kRepairKinds)
    chunks.insert(chunks.end(), Of(kind).running.begin(), Of(kind).running.end());
  return chunks;
}

std::string TransferScheduler::Explain(ChunkId chunk) const {
  std::string minor;  // a wait that matters less than a repair
  // From the last kind, so that a step is named rather than the repair that waits for it.
  for (size_t i = kTransferKinds; i-- > 0;) {
    const auto kind = static_cast<TransferKind>(i);
    if (IsRunning(kind, chunk)) return fmt::format("its {} is running", RuleOf(kind).name);
    const auto refusal = Of(kind).refused.find(chunk);
    if (refusal == Of(kind).refused.end()) continue;
    if (!IsPaced(kind) && kind != TransferKind::kSetCopies) return Waits(kind, refusal->second.first);
    minor = Waits(kind, refusal->second.first);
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
