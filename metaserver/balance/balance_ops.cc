// REBALANCE: what operators ask and say.
#include <algorithm>
#include <cmath>

#include "common/base/clock.h"
#include "common/cluster/states.h"
#include "metaserver/balance/balancer.h"
#include "metaserver/balance/foreign_fill.h"
#include "metaserver/events/journal.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr double kMostOfOneServer = 2.0 * (1ull << 30);  // bytes per second that nobody's server moves
constexpr Duration kPlanAwaited = 30s;                   // by a dry run, while another plan is being made

// What the time left at today's speed is divided by. Readers leave a draining server along with its data, so a drain
// that yields to them gains speed: typically by this much, and not at all if they keep it busy to the end.
double GainOfDrain(const MoveQueue& queue, const TransferScheduler& scheduler) {
  return !scheduler.rate() && queue.Busiest() ? 1.125 : 1;
}

bool OnlyDrains(const MoveQueue& queue, const ServerRegistry& registry) {
  return std::ranges::all_of(registry.all(), [&queue](const auto& server) {
    return server.second.marks.draining || queue.FlowOf(server.first).out.chunks == 0;
  });
}

}  // namespace

void Balancer::Register() { driver_.OnTask(pb::REBALANCE, this, &Balancer::Rebalance); }

Task<Result<TxnId>> Balancer::Rebalance(CallInfo info, const pb::RebalanceRequest& request,
                                        pb::RebalanceResponse& response) {
  if (loaded_) NoteChanges(std::chrono::steady_clock::now());  // so that the answer is not that of before
  Status done;
  if (request.action() == pb::RebalanceRequest::PLAN) {
    done = co_await Preview(&response);
  } else if (request.action() != pb::RebalanceRequest::STATUS) {
    done = co_await Change(&info, &request);
  }
  if (!done) co_return Fail(done.error());
  if (request.action() != pb::RebalanceRequest::PLAN) FillStatus(&response);
  co_return TxnId();
}

Task<Status> Balancer::Change(const CallInfo* info, const pb::RebalanceRequest* request) {
  pb::BalanceRecord settings = settings_;
  const bool start = request->action() == pb::RebalanceRequest::START;
  if (request->action() == pb::RebalanceRequest::SET) {
    if (request->threshold() > 5000)
      co_return Fail(ErrorCode::kInvalidArgument, "the threshold must be at most 50 percentage points");
    if (request->threshold()) settings.set_threshold(request->threshold());
    if (request->automatic_rate()) settings.clear_rate();
    if (request->rate()) settings.set_rate(request->rate());
    if (request->set_window()) {
      if (std::max(request->window_begin(), request->window_end()) >= 24 * 60) {
        co_return Fail(ErrorCode::kInvalidArgument, "the times of a window must be from 00:00 to 23:59");
      }
      settings.set_has_window(request->window_begin() != request->window_end());
      settings.set_window_begin(request->window_begin());
      settings.set_window_end(request->window_end());
    }
  } else {
    settings.set_stopped(!start);
    settings.clear_finish_by_ns();
    if (start && request->finish_by_seconds()) {
      settings.set_finish_by_ns(WallClock() + static_cast<int64_t>(request->finish_by_seconds()) * 1'000'000'000);
    }
  }
  const bool was_stopped = settings_.stopped();
  CO_TRY(co_await Set(std::move(settings)));
  const char* what = !start ? "stopped" : was_stopped ? "resumed" : "asked for";
  if (request->action() == pb::RebalanceRequest::SET) what = "given new settings";
  journal_.Note({.kind = EventKind::kRebalance,
                 .text = fmt::format("rebalancing was {} by an operator", what),
                 .by = AuthorOf(*info)});
  asked_ = start || (asked_ && !settings_.stopped());
  settled_ = false;
  changed_ = std::chrono::steady_clock::now();
  pause_ = {};
  not_before_ = {};
  co_return Status();
}

Task<Status> Balancer::Preview(pb::RebalanceResponse* response) {
  const SteadyTime until = Now() + kPlanAwaited;
  while (planning_ && !background_.stopping() && Now() < until) co_await background_.WaitForChange();
  if (planning_)
    co_return Fail(ErrorCode::kBusy, "another plan is being made; to see it, run 'shoal rebalance status'");
  planning_ = true;
  BalanceInput input;
  PagedPlan plan;
  PagedPlanner planner = planner_;
  Status made = co_await MakePlan(&planner, &input, &plan);
  planning_ = false;
  if (!made) co_return made;
  FillStatus(response);
  response->set_mean_fill(plan.mean);
  response->set_farthest(plan.spread_before);
  response->set_farthest_after(ExpectedSpread(plan));
  response->set_estimated(!plan.whole);
  response->set_left_bytes(plan.all.bytes);
  response->set_left_chunks(plan.all.chunks);
  response->set_least_bytes(plan.least_bytes);
  response->set_stuck(plan.stuck);
  response->set_to_convert(plan.to_convert);
  response->set_misplaced(plan.misplaced);
  response->clear_has_eta();
  std::map<uint32_t, size_t> places;
  for (size_t i = 0; i < input.servers.size(); ++i) places[input.servers[i].id.value] = i;
  plan.later.resize(input.servers.size());
  double longest = 0;
  for (pb::BalancedServer& server : *response->mutable_servers()) {
    server.clear_eta_seconds();
    auto place = places.find(server.id());
    if (place == places.end()) continue;
    const MoveQueue::Flow& flow = plan.flows[place->second];
    server.set_in_left_bytes(flow.in.bytes);
    server.set_out_left_bytes(flow.out.bytes);
    const MoveQueue::Flow& later = plan.later[place->second];
    const uint64_t with_taken = plan.used_after[place->second] + later.in.bytes;
    const uint64_t foreign = input.servers[place->second].fixed;  // the planner counts it as used
    server.set_after_bytes(with_taken - std::min(with_taken, later.out.bytes + foreign));
    longest = std::max(longest, mover_.queue().Expected(ServerId(server.id()), flow));
  }
  response->set_has_eta(true);
  response->set_eta_measured(false);
  response->set_eta_seconds(static_cast<uint64_t>(longest));
  co_return Status();
}

uint64_t Balancer::Rate() const {
  size_t disks = 1;
  for (const auto& [id, entry] : servers_.registry().all()) disks = std::max(disks, scheduler_.DisksOf(id));
  return scheduler_.rate() ? scheduler_.rate() : disks * TransferScheduler::kDiskRate;
}

bool Balancer::IsLate() const {
  if (!settings_.finish_by_ns() || mover_.idle()) return false;
  double left = static_cast<double>(settings_.finish_by_ns() - WallClock()) / 1e9;
  const MoveQueue& queue = mover_.queue();
  const double most = kMostOfOneServer + (settings_.rate() ? 0 : static_cast<double>(Rate()));
  return left <= 0 || static_cast<double>(queue.RateFor(left)) > most || (queue.measured() && queue.TimeLeft() > left);
}

uint64_t Balancer::WithinHours(double seconds) const {
  if (settings_.has_window() && !asked_)
    seconds = StretchToHours(seconds, MinuteOfDay(), settings_.window_begin(), settings_.window_end());
  return static_cast<uint64_t>(std::llround(std::min(seconds, 1e9)));
}

void Balancer::FillState(const BalancePlan& glance, pb::RebalanceResponse* response) const {
  // What was written since the last plan counts with the next one.
  bool even = glance.spread_before <= threshold() || (settled_ && last_.spread_before <= threshold());
  std::string fills = fmt::format("the servers are within {:.1f} percentage points of {}", 100 * glance.spread_before,
                                  glance.class_means.size() > 1 ? "the mean fill of their class" : "their mean fill");
  bool idle = mover_.idle() && !planning_;
  auto say = [&](BalancerState state, std::string reason) {
    response->set_state(WordOf(state));
    response->set_reason(std::move(reason));
  };
  const std::string wait = WaitText();
  std::string obstacle;
  for (const auto& [id, entry] : servers_.registry().all()) {
    const std::string why = entry.marks.draining && !drained_.contains(id)
                                ? mover_.drains().ObstacleOf(id, settled_ && last_.stuck == 0)
                                : "";
    if (!why.empty()) obstacle = fmt::format("{} can't be drained: {}", entry.name, why);
  }
  if (settings_.stopped()) {
    say(BalancerState::kStopped, "an operator stopped it; to resume it, run 'shoal rebalance start'");
  } else if (!obstacle.empty()) {
    say(BalancerState::kStuck, obstacle);
  } else if (!wait.empty() && !(idle && even && !IsDraining())) {
    say(BalancerState::kWaiting, wait);
  } else if (planning_) {
    say(BalancerState::kPlanning, fills);
  } else if (!idle) {
    say(BalancerState::kMoving, IsDraining() ? "servers are being drained; " + fills : fills);
  } else if (settled_ && AwaitsConversions()) {
    say(BalancerState::kWaiting,
        "too few machines stay for some coded chunks, so these get a narrower code or copies; see 'shoal policy show'");
  } else if (IsDraining() && settled_ && last_.to_convert > 0) {
    say(BalancerState::kStuck,
        "coded chunks on draining servers need a narrower code or copies, but " + ConversionBlock());
  } else if (IsDraining() && settled_) {
    say(BalancerState::kStuck,
        fmt::format("{} replicas on draining servers can't be moved: {}", last_.stuck, StuckReason()));
  } else if (even && !IsDraining() && changed_ == SteadyTime{}) {
    say(BalancerState::kBalanced, fills);
  } else if (settled_) {
    say(BalancerState::kUneven, fills + "; no move would improve that");
  } else {
    say(BalancerState::kWaiting, "checking how evenly the servers are filled");
  }
}

std::string Balancer::ConversionBlock() const {
  if (policies_.paused()) return "policies are paused; run 'shoal policy resume'";
  // The room of what was just converted comes back when it is dropped and reported. The sweep's pauses double.
  const Duration freed = 2 * (options_.drop_delay + 2 * options_.heartbeat_interval + 1s);
  for (const auto& [id, entry] : servers_.registry().all()) {
    const SteadyTime last = scheduler_.LastRun(TransferKind::kConvert, id);
    if (last != SteadyTime{} && std::chrono::steady_clock::now() - last < freed) return "";
  }
  return blocked_;
}

bool Balancer::AwaitsConversions() const { return last_.to_convert > 0 && IsDraining() && ConversionBlock().empty(); }

// Each copy needs a server of its own that has room.
std::string Balancer::StuckReason() const {
  size_t open = 0, full = 0;
  for (const BalanceServer& s : Servers()) {
    open += s.role == BalanceRole::kOpen;
    full += s.role == BalanceRole::kOpen && s.room == 0;
  }
  const char* parts =
      policies_.has_codes() ? " (each part of a code a separate machine, in a rack that may take it)" : "";
  return fmt::format("each copy needs a separate server{}, and there are only {} others{}; add servers, or free space",
                     parts, open, full ? fmt::format(", {} of them full", full) : "");
}

void Balancer::FillServers(const BalancePlan& glance, pb::RebalanceResponse* response) const {
  const std::map<std::string, ClassIndex> classes = Classes();
  const std::map<ServerId, uint64_t> foreign = ForeignFill(servers_.registry());
  const double gain = GainOfDrain(mover_.queue(), scheduler_);
  const bool only_drains = OnlyDrains(mover_.queue(), servers_.registry());
  for (const auto& [id, entry] : servers_.registry().all()) {
    pb::BalancedServer* out = response->add_servers();
    SpaceSum space = entry.space();
    out->set_id(id.value);
    out->set_name(entry.name);
    out->set_storage_class(entry.storage_class);
    const auto own = classes.find(entry.storage_class);
    if (classes.size() > 1 && own != classes.end()) out->set_mean_fill(glance.class_means[own->second]);
    out->set_state(WordOf(!servers_.IsLive(id.value) ? DrainState::kAway
                          : IsDrained(id)            ? DrainState::kDrained
                          : entry.marks.draining     ? DrainState::kDraining
                                                     : DrainState::kOk));
    out->set_drained(IsDrained(id));
    out->set_capacity_bytes(entry.kept_space().capacity);
    out->set_used_bytes(space.used);
    out->set_filled_bytes(space.used + foreign.at(id));
    out->set_replicas(entry.replicas());
    out->set_after_bytes(space.used);
    mover_.drains().Fill(entry, out);
    out->set_share(static_cast<uint32_t>(100 * scheduler_.ShareOf(id)));
    const MoveQueue::Flow flow = mover_.queue().FlowOf(id);
    out->set_in_left_bytes(flow.in.bytes);
    out->set_out_left_bytes(flow.out.bytes);
    out->set_after_bytes(space.used + flow.in.bytes - std::min(space.used + flow.in.bytes, flow.out.bytes));
    if (response->has_eta() && flow.in.chunks + flow.out.chunks > 0)
      out->set_eta_seconds(WithinHours(mover_.queue().TimeLeft(id) / (only_drains || entry.marks.draining ? gain : 1)));
  }
}

void Balancer::FillStatus(pb::RebalanceResponse* response) const {
  BalancePlan glance = Glance();
  FillState(glance, response);
  const MoveQueue& queue = mover_.queue();
  // Nothing is said until it is measured: disks differ by more than any assumption covers.
  response->set_has_eta(StateIn(*response) == BalancerState::kMoving && queue.measured());
  response->set_eta_measured(response->has_eta());
  const double gain = OnlyDrains(queue, servers_.registry()) ? GainOfDrain(queue, scheduler_) : 1;
  if (response->has_eta()) response->set_eta_seconds(WithinHours(queue.TimeLeft() / gain));
  FillServers(glance, response);
  response->set_limit(StateIn(*response) == BalancerState::kMoving ? mover_.Limit() : "");
  response->set_threshold(static_cast<uint32_t>(10000 * threshold() + 0.5));
  response->set_rate(Rate());
  response->set_automatic_rate(!settings_.rate());
  response->set_has_window(settings_.has_window());
  response->set_window_begin(settings_.window_begin());
  response->set_window_end(settings_.window_end());
  response->set_mean_fill(glance.mean);
  response->set_farthest(glance.spread_before);
  response->set_moved_bytes(mover_.moved_bytes() - moved_bytes_);
  response->set_moved_chunks(mover_.moved_chunks() - moved_chunks_);
  response->set_failed(mover_.failed() - failed_);
  response->set_left_bytes(queue.left().bytes);
  response->set_left_chunks(queue.left().chunks);
  response->set_bytes_per_second(static_cast<uint64_t>(queue.speed()));
  response->set_least_bytes(last_.least_bytes);
  response->set_stuck(last_.stuck);
  response->set_stuck_reason(last_.stuck ? StuckReason() : "");
  response->set_misplaced(last_.misplaced);
  response->set_finish_by_ns(settings_.finish_by_ns());
  response->set_late(IsLate());
  response->set_to_convert(IsDraining() ? last_.to_convert : 0);
  response->set_settled((settled_ && !AwaitsConversions()) || StateIn(*response) == BalancerState::kStuck);
}

}  // namespace shoal::meta
