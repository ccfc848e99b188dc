#include "metaserver/balance/paged_planner.h"

#include <algorithm>

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

// The chunks planned at a time. They take about 30 MB, and their moves as much again. Even with small files, that many
// moves take longer than the pause between two plans.
const size_t kChunksInPage = TestCap<size_t>(1'000'000, 64);
const size_t kPagesInPlan = TestCap<size_t>(8);
// The most bytes of chunks to plan for on one source server. It can't move that much before the plan is replaced, so
// reading more would only lengthen the pause between plans.
constexpr uint64_t kMostFromOneGiver = 2ull << 40;

// Plans from the servers' disk usage alone, without looking at chunks. With `expects_drained`, assumes that the data on
// draining servers will move to the other servers.
BalancePlan PlanWithoutChunks(const BalanceInput& input, bool expects_drained) {
  BalanceInput fills{.servers = input.servers, .threshold = input.threshold};
  if (expects_drained) fills.page = BalanceInput::Page{};
  return PlanBalance(fills);
}

Amount Scaled(const Amount& amount, double factor) {
  return {static_cast<uint64_t>(static_cast<double>(amount.bytes) * factor),
          static_cast<uint64_t>(static_cast<double>(amount.chunks) * factor)};
}

// Estimates what later plans will move (`plan->later`). The amount comes from the servers' reported usage, and is
// divided among sources and targets in the proportions of this plan.
void EstimateLater(const std::vector<BalanceServer>& before, const BalanceInput& after, bool levels, PagedPlan* plan) {
  std::vector<MoveQueue::Flow> now(before.size());
  Amount for_fill;
  for (const PlannedMove& move : plan->moves) {
    if (move.reason != MoveReason::kDrain && move.reason != MoveReason::kFill) continue;
    now[move.from].out += {move.bytes, 1};
    now[move.to].in += {move.bytes, 1};
    if (move.reason == MoveReason::kFill) for_fill += {move.bytes, 1};
  }
  plan->later.resize(before.size());
  const uint64_t left_for_fill = levels && for_fill.bytes > 0 ? PlanWithoutChunks(after, false).least_bytes : 0;
  Amount given, later;
  for (size_t s = 0; s < before.size(); ++s) {
    const BalanceServer& server = before[s];
    Amount& out = plan->later[s].out;
    if (server.role == BalanceRole::kDraining && server.replicas > now[s].out.chunks) {
      const uint64_t bytes = server.used - std::min(server.used, server.fixed) + server.replicas * kReplicaHeadBytes;
      out = {bytes - std::min(bytes, now[s].out.bytes), server.replicas - now[s].out.chunks};
    } else if (server.role == BalanceRole::kOpen && left_for_fill > 0) {
      out = Scaled(now[s].out, static_cast<double>(left_for_fill) / static_cast<double>(for_fill.bytes));
    }
    given += now[s].out;
    later += out;
  }
  for (size_t s = 0; s < before.size() && given.chunks > 0; ++s)
    plan->later[s].in = Scaled(later, now[s].in.work() / given.work());
  plan->all += later;
}

}  // namespace

PagedPlanner::PagedPlanner() : page_(kChunksInPage) {}

Result<PagedPlan> PagedPlanner::Next(ChunkSource& source, size_t chunks, BalanceInput& input) {
  PagedPlan plan;
  if (chunks <= page_) {
    *this = PagedPlanner(page_);
    TRY(source.ReadFrom(ChunkId(), SIZE_MAX, &input.chunks));
    static_cast<BalancePlan&>(plan) = PlanBalance(input);
    input.chunks = {};
    plan.all = {plan.bytes, plan.moves.size()};
    return plan;
  }
  const std::vector<BalanceServer> before = input.servers;
  static_cast<BalancePlan&>(plan) = PlanWithoutChunks(input, true);
  plan.whole = plan.complete = false;
  for (const BalanceRole role : {BalanceRole::kDraining, BalanceRole::kOpen}) {
    if (!plan.moves.empty()) break;
    TRY(ReadGivers(source, role, input));
    if (input.chunks.size() > 0) AddPage(input, &plan);
  }
  if (plan.moves.empty()) {
    TRY(GoOnWithLap(source, input, &plan));
  }
  plan.all = {plan.bytes, plan.moves.size()};
  if (!plan.moves.empty()) EstimateLater(before, input, levelling_, &plan);
  return plan;
}

// Reads a page of chunks from the draining or the overfull servers (by `role`), an equal share from each so that all
// get work. Each server's listing resumes where it stopped and wraps around, so that immovable replicas don't hide the
// others.
Status PagedPlanner::ReadGivers(ChunkSource& source, BalanceRole role, BalanceInput& input) {
  const std::vector<double> means = PlanWithoutChunks(input, false).class_means;
  std::vector<const BalanceServer*> givers;
  for (const BalanceServer& s : input.servers) {
    const double most = (means[s.storage_class] + input.threshold) * static_cast<double>(s.capacity);
    const bool gives = role == BalanceRole::kDraining || static_cast<double>(s.used) > most;
    if (s.role == role && gives && s.replicas > 0) givers.push_back(&s);
  }
  std::vector<ChunkId> ids;
  for (const BalanceServer* giver : givers) {
    const ServerId server = giver->id;
    const ChunkId next = next_on_[server];
    const uint64_t usual_bytes = giver->used / giver->replicas + 1;
    const size_t share =
        std::max<size_t>(1, std::min<uint64_t>(page_ / givers.size(), kMostFromOneGiver / usual_bytes));
    TRY_ASSIGN(std::vector<ChunkId> some, source.ListOn(server, next, share));
    if (some.size() < share && next) {
      TRY_ASSIGN(const std::vector<ChunkId> first, source.ListOn(server, ChunkId(), share - some.size()));
      some.insert(some.end(), first.begin(), first.end());
    }
    next_on_[server] = some.empty() ? ChunkId() : ChunkId(some.back().value + 1);
    ids.insert(ids.end(), some.begin(), some.end());
  }
  std::ranges::sort(ids);
  ids.erase(std::ranges::unique(ids).begin(), ids.end());
  return source.Read(ids, &input.chunks);
}

Status PagedPlanner::GoOnWithLap(ChunkSource& source, BalanceInput& input, PagedPlan* plan) {
  for (size_t pages = 0; pages < kPagesInPlan && plan->moves.size() < page_; ++pages) {
    TRY_ASSIGN(lap_.next, source.ReadFrom(lap_.next, page_, &input.chunks));
    const BalancePlan found = AddPage(input, plan);
    for (const PlannedMove& move : found.moves) (move.reason == MoveReason::kFill ? lap_.levels : lap_.dirty) = true;
    lap_.stuck += found.stuck;
    lap_.to_convert += found.to_convert;
    lap_.misplaced += found.misplaced;
    if (!lap_.next || (!plan->moves.empty() && !levelling_)) break;
  }
  plan->stuck = lap_.stuck;
  plan->to_convert = lap_.to_convert;
  plan->misplaced = lap_.misplaced;
  if (!lap_.next) EndLap(input, plan);
  return {};
}

void PagedPlanner::EndLap(const BalanceInput& input, PagedPlan* plan) {
  const Lap lap = std::exchange(lap_, {});
  const bool uneven = plan->spread_after > input.threshold;
  if (uneven && !lap.levels && !IsWidest(depth_, input.servers.size())) {
    depth_ *= 2;
    return;
  }
  plan->complete = plan->moves.empty() && !lap.dirty && !(uneven && lap.levels);
  if (!plan->complete) return;
  depth_ = 1;
  levelling_ = false;
}

// Plans the moves for `input.chunks`, appends them to `plan`, and clears `input.chunks`.
BalancePlan PagedPlanner::AddPage(BalanceInput& input, PagedPlan* plan) {
  input.page = BalanceInput::Page{.depth = depth_, .levelling = levelling_};
  ++input.seed;
  BalancePlan found = PlanBalance(input);
  input.chunks = {};
  levelling_ |= std::ranges::count(found.moves, MoveReason::kFill, &PlannedMove::reason) > 0;
  levelling_ &= found.spread_after > kLevelled * input.threshold;
  plan->moves.insert(plan->moves.end(), found.moves.begin(), found.moves.end());
  plan->bytes += found.bytes;
  plan->used_after = found.used_after;
  plan->spread_after = found.spread_after;
  return found;
}

}  // namespace shoal::meta
