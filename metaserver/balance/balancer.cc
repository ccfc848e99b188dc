#include "metaserver/balance/balancer.h"

#include <algorithm>
#include <ctime>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "metaserver/balance/foreign_fill.h"
#include "metaserver/db/quiet_thread.h"
#include "metaserver/events/journal.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kGlanceInterval = 1s;
constexpr Duration kSettleTime = 1s;  // after the last change of a server
constexpr Duration kPlanLife = 600s;  // the cluster has changed since
constexpr Backoff kAfterVainPlan{5s, 600s};
constexpr double kSparedRoom = 0.02;  // of a server's capacity: moves never take that
constexpr double kHurry = 0.9;        // of the time to a deadline that is planned with

size_t Mix(size_t hash, size_t value) { return (hash ^ value) * 0x9e3779b97f4a7c15ull + (hash >> 29); }

}  // namespace

Balancer::Balancer(const ChunkContext& context, leveldb::DB* db, Mover& mover)
    : ChunkContext(context), mover_(mover), thread_(background_.loop(), db) {}

Task<Status> Balancer::Start() {
  CO_TRY_ASSIGN(const auto record, co_await driver_.Read<pb::BalanceRecord>(BalanceKey()));
  if (record) settings_ = *record;
  const auto calm = [](leveldb::DB*) { LowerThreadPriority(); };
  co_await thread_.Run(calm);
  loaded_ = true;
  co_return Status();
}

// Where no rate is set, a deadline that would be missed takes the time that is else left to clients.
void Balancer::SetRate() {
  const double left = kHurry * static_cast<double>(settings_.finish_by_ns() - WallClock()) / 1e9;
  const bool has_deadline = settings_.finish_by_ns() != 0;
  const uint64_t rate = settings_.rate();
  scheduler_.SetRate(rate && has_deadline ? std::max(rate, mover_.queue().RateFor(left)) : rate,
                     has_deadline && mover_.queue().TimeLeft() > left);
}

void Balancer::Fill(TransferConditions* conditions) const {
  conditions->servers_back &= loaded_;
  conditions->moves_stopped = settings_.stopped();
  conditions->moves_in_hours = InWindow();
  conditions->conversions_in_hours = conditions->moves_in_hours || conversions_asked_;
}

std::map<std::string, ClassIndex> Balancer::Classes() const {
  std::map<std::string, ClassIndex> classes{{"", 0}};
  size_t servers = 0;
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (++servers <= kMaxBalancedServers) classes.emplace(entry.storage_class, classes.size());
  }
  return classes;
}

// Racks and hosts are numbered in the order of their names.
std::vector<BalanceServer> Balancer::Servers() const {
  std::map<std::string, uint16_t> racks, hosts;
  const std::map<std::string, ClassIndex> classes = Classes();
  const std::map<ServerId, uint64_t> foreign = ForeignFill(servers_.registry());
  std::vector<BalanceServer> servers;
  BootTime now = BootNow();
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (servers.size() >= kMaxBalancedServers) break;
    BalanceServer s;
    s.id = id;
    s.rack = racks.emplace(entry.rack, racks.size()).first->second;
    s.host = hosts.emplace(entry.Domain(), hosts.size()).first->second;
    s.storage_class = classes.at(entry.storage_class);
    SpaceSum all = entry.space(), kept = entry.kept_space();
    bool live = servers_.registry().State(entry, now) == ServerState::kLive;
    s.capacity = kept.capacity;
    s.replicas = entry.replicas();
    s.fixed = foreign.at(id);
    s.used = all.used + s.fixed;
    auto spared =
        std::max<uint64_t>(kPlacementReserve, static_cast<uint64_t>(kSparedRoom * static_cast<double>(kept.capacity)));
    s.room = kept.free > spared ? kept.free - spared : 0;
    if (entry.marks.draining || kept.capacity == 0) s.role = BalanceRole::kDraining;
    if (!live || servers_.InMaintenance(entry)) s.role = BalanceRole::kClosed;
    servers.push_back(s);
  }
  return servers;
}

BalancePlan Balancer::Glance() const {
  BalanceInput input;
  input.servers = Servers();
  input.threshold = threshold();
  return PlanBalance(input);
}

bool Balancer::IsDraining() const {
  return std::ranges::any_of(servers_.registry().all(), [&](const auto& s) {
    return s.second.marks.draining && servers_.IsLive(s.first.value) && !drained_.contains(s.first);
  });
}

uint32_t Balancer::MinuteOfDay() {
  time_t now = static_cast<time_t>(WallClock() / 1'000'000'000);
  tm local{};
  ::localtime_r(&now, &local);
  return static_cast<uint32_t>(local.tm_hour * 60 + local.tm_min);
}

bool Balancer::InWindow() const {
  if (!settings_.has_window() || asked_) return true;
  const uint32_t minute = MinuteOfDay();
  uint32_t begin = settings_.window_begin(), end = settings_.window_end();
  return begin < end ? minute >= begin && minute < end : minute >= begin || minute < end;
}

// Why nothing may begin now; empty: it may.
std::string Balancer::WaitText() const {
  const std::optional<TransferWait> wait = scheduler_.WhyHeld(TransferKind::kMove);
  if (wait == TransferWait::kStartingUp)
    return "waiting for the chunkservers to reconnect after the metaserver's start";
  if (wait == TransferWait::kOutsideHours) {
    return fmt::format("waiting for the time window from {:02}:{:02} to {:02}:{:02}", settings_.window_begin() / 60,
                       settings_.window_begin() % 60, settings_.window_end() / 60, settings_.window_end() % 60);
  }
  if (wait == TransferWait::kRepairsFirst || (!wait && mover_.idle() && scheduler_.repairing()))
    return "waiting until missing copies are repaired";
  return wait ? Describe(*wait) : "";
}

void Balancer::NoteChanges(SteadyTime now) {
  size_t seen = Mix(1, policies_.paused()), takers = 0;
  std::set<uint16_t> racks, hosts;
  for (const BalanceServer& s : Servers()) {
    for (size_t value : {size_t{s.id.value}, size_t{s.rack}, size_t{s.host}, static_cast<size_t>(s.role)})
      seen = Mix(seen, value);
    const ServerEntry* entry = servers_.registry().Find(s.id);
    seen = Mix(seen, entry->disks.size() << 8 | entry->marks.draining_disks.size());
    seen = Mix(seen, std::hash<std::string>()(entry->storage_class));
    takers += s.room > 0 && entry->impairment == Impairment::kNone;
    if (entry->marks.draining || servers_.IsGone(s.id.value)) continue;
    racks.insert(s.rack);
    hosts.insert(s.host);
  }
  spread_.Expect({racks.size(), hosts.size()});
  look_soon_ |= std::exchange(takers_, takers) < takers;  // what was written meanwhile may lack its rack or class
  if (seen == seen_) return;
  seen_ = seen;
  changed_ = now;
  pause_ = {};
  not_before_ = {};
  settled_ = false;
  spread_.Reset();
  std::erase_if(drained_, [&](ServerId id) {
    return !servers_.registry().Find(id) || !servers_.registry().Find(id)->marks.draining;
  });
}

bool Balancer::AreMovesReported(const std::string& storage_class) const {
  return Now() >= mover_.LastEndIn(storage_class) + options_.drop_delay + 2 * options_.heartbeat_interval + kSettleTime;
}

bool Balancer::IsDue(SteadyTime now) const {
  // What was moved is dropped after a delay, and then counted by the next heartbeat. A drain goes on whatever its
  // own server reports.
  const SteadyTime dropped = (IsDraining() ? mover_.last_end_but_drains() : mover_.last_end()) + options_.drop_delay;
  const SteadyTime counted = std::max(dropped, mover_.last_end()) + 2 * options_.heartbeat_interval + kSettleTime;
  const bool urged = look_soon_ || spread_.IsDue(now);
  if ((now < not_before_ && !urged) || now < counted) return false;
  if (changed_ != SteadyTime{}) return now - changed_ >= kSettleTime;
  return asked_ || urged || !settled_ || IsDraining() || Glance().spread_before > threshold();
}

void Balancer::Tick() {
  if (!loaded_) return;
  SetRate();
  if (!options_.balance) return;
  auto now = std::chrono::steady_clock::now();
  bool second = now - glanced_ >= kGlanceInterval;
  if (second) {
    glanced_ = now;
    NoteChanges(now);
    mover_.Look(now);
    if (!finding_) {
      finding_ = true;
      background_.Spawn(FindDrained());
    }
  }
  if (planning_) return;
  if (!scheduler_.repairing() && std::exchange(after_repairs_, false)) not_before_ = {};
  bool outdated = changed_ != SteadyTime{} || now - planned_ > kPlanLife;
  if (settings_.stopped() || outdated) mover_.Forget();
  if (scheduler_.WhyHeld(TransferKind::kMove)) return;
  mover_.StartSome();
  if (mover_.idle() && second && IsDue(now)) {
    planning_ = true;
    background_.Spawn(PlanAndMove());
  }
}

// When all plans are carried out.
double Balancer::ExpectedSpread(const PagedPlan& plan) const {
  return plan.whole ? plan.spread_after : std::min(plan.spread_before, threshold());
}

Task<Status> Balancer::MakePlan(PagedPlanner* planner, BalanceInput* input, PagedPlan* plan) {
  input->servers = Servers();
  input->threshold = threshold();
  input->seed = servers_.rng()();
  input->class_moves = !policies_.paused();
  const Wishes wishes{policies_, servers_.Sites(), Classes(), WallClock()};
  const auto chunks = static_cast<size_t>(std::max<int64_t>(0, totals_.chunks));
  CO_TRY(co_await commit_.Wait(commit_.submitted(), CommitLevel::kLogged));
  Status done;
  std::vector<ChunkId> surplus;
  std::function<void(leveldb::DB*)> job = [&](leveldb::DB* db) {
    StoredChunks stored(db, background_.stop_flag(), wishes, input->servers);
    PagedPlanner advanced = *planner;  // after an error the same chunks are read again
    Result<PagedPlan> made = advanced.Next(stored, chunks, *input);
    surplus = stored.surplus();
    if (!made) return void(done = Fail(made.error()));
    *plan = *std::move(made);
    plan->flows = MoveQueue::FlowsOf(plan->moves, input->servers.size(), plan->later);
    *planner = std::move(advanced);
  };
  co_await thread_.Run(std::move(job));
  // A restore may leave some that are in no queue. A copy on every server would keep a draining one from getting empty.
  for (ChunkId chunk : surplus) scheduler_.repairs().Add(chunk);
  co_return done;
}

Task<void> Balancer::PlanAndMove() {
  const bool changed = std::exchange(changed_, {}) != SteadyTime{};
  look_soon_ = false;
  BalanceInput input;
  PagedPlan plan;
  const SteadyTime begin = std::chrono::steady_clock::now();
  const bool crowded = spread_.IsDue(begin);
  if (crowded) spread_.Take(begin);
  if (changed || crowded) planner_.Changed();
  Status made = co_await MakePlan(&planner_, &input, &plan);
  // A conversion may have emptied a server just now, which must not be called stuck.
  if (made && plan.moves.empty()) co_await FindDrained();
  planning_ = false;
  planned_ = std::chrono::steady_clock::now();
  std::vector<PlannedMove> moves = std::move(plan.moves);
  plan.moves.clear();
  if (moves.empty()) mover_.Forget();             // what the last plan had left to later ones
  if (made && moves.empty() && !plan.complete) {  // the search goes on
    settled_ = false;
    not_before_ = {};
    co_return;
  }
  if (made && moves.empty() && scheduler_.repairing()) {  // the fills are still changing
    if (changed) changed_ = planned_;
    settled_ = false;
    after_repairs_ = true;
    pause_ = kAfterVainPlan.After(pause_);
    not_before_ = planned_ + pause_;
    co_return;
  }
  if (!made || moves.empty()) {
    // It is balanced, or as well as it can be: servers, room and the sizes of chunks allow no more.
    if (!made) LogWarning("planning the rebalancing failed: {}", ToString(made.error()));
    bool in_vain = !made || plan.spread_before > threshold() || plan.stuck + plan.to_convert > 0;
    pause_ = in_vain ? kAfterVainPlan.After(pause_) : Duration{0};
    not_before_ = planned_ + pause_;
    if (!made) co_return;
    if (run_) plan.least_bytes = last_.least_bytes;
    last_ = std::move(plan);
    co_await EndRun();
    co_return;
  }
  const uint64_t event = journal_.Note(
      {.kind = EventKind::kRebalance,
       .text = fmt::format(
           "rebalancing started: {} replicas ({} bytes) to move{}; servers are up to {:.1f} points from the mean fill of {:.1f} %, afterwards {:.1f}",
           plan.all.chunks, plan.all.bytes, IsDraining() ? ", some of them off draining servers" : "",
           100 * plan.spread_before, 100 * plan.mean, 100 * ExpectedSpread(plan))});
  if (!std::exchange(run_, true)) {
    moved_bytes_ = mover_.moved_bytes();
    moved_chunks_ = mover_.moved_chunks();
    failed_ = mover_.failed();
  } else if (changed) {
    plan.least_bytes += mover_.moved_bytes() - moved_bytes_;
  } else {
    plan.least_bytes = last_.least_bytes;  // this one only goes on with it
  }
  settled_ = false;
  pause_ = {};
  spread_.Reset();
  const std::vector<MoveQueue::Flow> flows = std::move(plan.flows);
  last_ = std::move(plan);
  std::vector<ServerId> servers;
  for (const BalanceServer& s : input.servers) servers.push_back(s.id);
  mover_.Take(std::move(moves), std::move(servers), event, flows);
}

Task<void> Balancer::EndRun() {
  if (changed_ == SteadyTime{}) settled_ = true;
  if (settled_ && std::exchange(run_, false)) {
    journal_.Note({.kind = EventKind::kRebalance,
                   .text = fmt::format(
                       "rebalancing finished: {} replicas moved, the servers are within {:.1f} points of the mean fill",
                       mover_.moved_chunks() - moved_chunks_, 100 * last_.spread_before)});
  }
  if (AwaitsConversions()) co_return;  // they, too, may go on outside the window
  asked_ = false;
  if (!settings_.finish_by_ns()) co_return;
  pb::BalanceRecord settings = settings_;
  settings.clear_finish_by_ns();
  Status cleared = co_await Set(std::move(settings));
  if (!cleared) LogWarning("the deadline of the rebalancing could not be cleared: {}", ToString(cleared.error()));
}

Task<Status> Balancer::Set(pb::BalanceRecord settings) {
  auto op = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::BalanceRecord* old, view.Get<pb::BalanceRecord>(BalanceKey()));
    if (old) *settings.mutable_evictions() = old->evictions();  // the PolicySweeper writes those
    *view.Put<pb::BalanceRecord>(BalanceKey()) = settings;
    return {};
  };
  CO_TRY(co_await driver_.Execute(op, CommitLevel::kDurable));
  settings_ = std::move(settings);
  SetRate();
  co_return Status();
}

// Looks which draining servers no record names any more.
Task<void> Balancer::FindDrained() {
  std::vector<ServerId> draining;
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (entry.marks.draining) draining.push_back(id);
  }
  for (ServerId id : draining) {
    Result<Store::ScanResult> found = co_await store_.Scan(Key(KeyKind::kByServer, id.value), 1);
    bool needed = !found || !found->records.empty();
    // Once it has a surplus copy, no plan tries to move it.
    if (found && needed && damage_.lost_blocks.contains(ChunkId(found->records.front().key.number(1))))
      mover_.drains().NoteObstacle(id, "a chunk on it is damaged or lost: replace its file; see 'shoal fsck'");
    if (!needed) needed = co_await mover_.drains().IsStillNeeded(id);
    const ServerEntry* entry = servers_.registry().Find(id);
    bool empty = !needed && entry && entry->marks.draining;
    if (!empty) drained_.erase(id);
    if (!empty || !drained_.insert(id).second) continue;
    journal_.Note({.kind = EventKind::kServerDrained,
                   .text = fmt::format("chunkserver {} is drained: it has no chunks left", entry->name),
                   .server = id,
                   .cause = journal_.About(id)});
  }
  co_await mover_.drains().LookAtFailed();
  finding_ = false;
}

}  // namespace shoal::meta
