#include "metaserver/balance/move_queue.h"

#include <algorithm>
#include <cmath>

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

const size_t kFedAtOnce = TestCap<size_t>(512, 4);
// The most moves submitted at a time. Bounded because Forget withdraws them all without yielding the thread.
const size_t kMostProposed = TestCap<size_t>(8192, 8);
// In seconds. If more than kManyPlans of work is left, there will be many pauses between plans, so a pause below
// kLongestPause is averaged into the measured speeds. Otherwise a pause above kShortPause resets those speeds.
constexpr double kManyPlans = 600, kLongestPause = 3600, kShortPause = 60;
constexpr double kBytesMemory = 30;
// The server with the most moves left speeds up as other servers finish, since it competes with them for peers. So its
// time estimate is blended, by this weight, with the estimate from the whole cluster's speed.
constexpr double kRelief = 1.0 / 6;
constexpr double kNoticedShare = 0.95;

double WorkOf(const MoveQueue::Flow& flow) { return flow.in.work() + flow.out.work(); }

// Returns `left` minus half of `running`, as running moves are half done on average. This matters because hundreds may
// run, for seconds each.
MoveQueue::Flow Undone(MoveQueue::Flow left, const MoveQueue::Flow& running) {
  left.in -= {running.in.bytes / 2, running.in.chunks / 2};
  left.out -= {running.out.bytes / 2, running.out.chunks / 2};
  return left;
}

}  // namespace

std::vector<MoveQueue::Flow> MoveQueue::FlowsOf(const std::vector<PlannedMove>& moves, size_t servers,
                                                std::vector<Flow> later) {
  later.resize(servers);
  for (const PlannedMove& move : moves) {
    later[move.from].out += {move.bytes, 1};
    later[move.to].in += {move.bytes, 1};
  }
  return later;
}

void MoveQueue::Take(std::vector<PlannedMove> moves, std::vector<ServerId> servers, const std::vector<Flow>& flows) {
  Forget();
  moves_ = std::move(moves);
  by_index_ = std::move(servers);
  for (size_t i = 0; i < flows.size(); ++i) {
    if (flows[i].in.chunks + flows[i].out.chunks == 0) continue;
    Flow& left = servers_[by_index_[i]].left;
    left.in += flows[i].in;
    left.out += flows[i].out;
    left_ += flows[i].out;
  }
  longest_ = Longest();
  Forecast();
  const double pause = std::exchange(pause_, 0);
  if (seconds_left_ > kManyPlans && pause < kLongestPause && measured()) {
    const double memory = MemoryFor(seconds_left_);
    for (Speed* speed : {&work_speed_, &longest_speed_}) speed->Add(0, pause, memory);
    for (auto& [id, server] : servers_) server.speed.Add(0, pause, memory);
  } else if (pause > kShortPause) {
    ForgetSpeeds();
  }
  Forecast();
}

void MoveQueue::Forget() {
  moves_ = std::vector<PlannedMove>();
  next_ = 0;
  if (left_.chunks == 0) return;
  for (auto& [chunk, following] : chunks_) following.clear();
  for (const PlannedMove& move : std::exchange(ready_, {})) chunks_.erase(move.chunk);
  scheduler_.EndWaits(TransferKind::kMove);
  left_ = {};
  for (auto& [id, server] : servers_) {
    server.left = server.running;
    left_ += server.running.out;
  }
  longest_ = Longest();
}

Transfer MoveQueue::TransferOf(const PlannedMove& move) const {
  return {TransferKind::kMove, move.chunk, by_index_[move.from], {by_index_[move.to]}, move.bytes};
}

void MoveQueue::Feed() { Feed(kFedAtOnce); }

// Submits only two moves, because hundreds may end in one iteration of the event loop, and each calls this.
void MoveQueue::Replace() { Feed(2); }

void MoveQueue::Feed(size_t count) {
  // Keep as many moves waiting as can run, so that a server with a free slot finds one.
  const size_t most = std::min(kMostProposed, 2 * scheduler_.SlotsInCluster(TransferKind::kMove, 0));
  for (size_t fed = 0; fed < count; ++fed) {
    if (!ready_.empty()) {
      const PlannedMove move = ready_.front();
      ready_.pop_front();
      Propose(move);
      continue;
    }
    if (next_ == moves_.size() || chunks_.size() >= most) return;
    const PlannedMove move = moves_[next_++];
    const auto [chunk, fresh] = chunks_.try_emplace(move.chunk);
    if (fresh) Propose(move);
    else chunk->second.push_back(move);
  }
}

void MoveQueue::Propose(const PlannedMove& move) {
  const Transfer transfer = TransferOf(move);
  if (!scheduler_.TryStart(transfer)) return Start(move, transfer);
  scheduler_.Enqueue(transfer, [this, move](bool started) {
    if (started) Start(move, TransferOf(move));
    else Leave(TransferOf(move));
  });
}

void MoveQueue::Start(const PlannedMove& move, const Transfer& transfer) {
  servers_[transfer.source].running.out += {move.bytes, 1};
  servers_[transfer.targets[0]].running.in += {move.bytes, 1};
  begin_(move, transfer);
}

void MoveQueue::End(const Transfer& transfer, bool moved) {
  const Amount one{transfer.bytes, 1};
  Server &from = servers_[transfer.source], &to = servers_[transfer.targets[0]];
  from.running.out -= one;
  to.running.in -= one;
  if (moved) {
    moved_ += one;
    from.done += one;
    to.done += one;
  }
  Leave(transfer);
  scheduler_.Finish(transfer);
}

void MoveQueue::Leave(const Transfer& transfer) {
  const Amount one{transfer.bytes, 1};
  left_ -= one;
  servers_[transfer.source].left.out -= one;
  servers_[transfer.targets[0]].left.in -= one;
  const auto chunk = chunks_.find(transfer.chunk);
  std::vector<PlannedMove>& following = chunk->second;
  if (following.empty()) {
    chunks_.erase(chunk);
  } else {
    ready_.push_back(following.front());
    following.erase(following.begin());
  }
}

void MoveQueue::Look(SteadyTime now) {
  const SteadyTime before = std::exchange(looked_, now);
  const double seconds = before == SteadyTime{} ? 0 : std::chrono::duration<double>(now - before).count();
  Amount done = moved_;
  done -= std::exchange(seen_, moved_);
  const bool held = scheduler_.WhyHeld(TransferKind::kMove).has_value();
  if (idle() && done.chunks == 0) {
    begun_ = 0;
    pause_ += held ? 0 : seconds;
    seconds_left_ = left_.chunks ? seconds_left_ : 0;
    return;
  }
  // A balancing deadline keeps adjusting the rate limit slightly. So only a change of more than an eighth counts as a
  // new rate, which resets the measured speeds.
  const uint64_t rate = scheduler_.rate();
  const bool other_rate = std::max(rate, rate_) > std::min(rate, rate_) + std::min(rate, rate_) / 8;
  if (other_rate) rate_ = rate;
  const double longest = Longest(), gained = std::max(0.0, std::exchange(longest_, longest) - longest);
  const double memory = MemoryFor(seconds_left_);
  const double begun_before = std::exchange(begun_, 0);
  for (auto& [id, server] : servers_) {
    const double begun = WorkOf(server.running) / 2;
    const double gain = std::exchange(server.done, {}).work() + begun - std::exchange(server.begun, begun);
    if (!held) server.speed.Add(gain, seconds, memory);
    begun_ += server.running.out.work() / 2;
  }
  if (other_rate && measured()) {
    ForgetSpeeds();
  } else if (!held) {
    byte_speed_.Add(static_cast<double>(done.bytes), seconds, kBytesMemory);
    work_speed_.Add(done.work() + begun_ - begun_before, seconds, memory);
    if (longest_ > 0) trend_.Add(DecidingShare(), seconds, memory);
    if (!other_rate) longest_speed_.Add(gained, seconds, memory);
  }
  Forecast();
}

double MoveQueue::Expected(ServerId server, const Flow& flow) const {
  if (const uint64_t rate = scheduler_.rate())
    return static_cast<double>(std::max(flow.in.bytes, flow.out.bytes)) / static_cast<double>(rate);
  return WorkOf(flow) / static_cast<double>(TransferScheduler::kDiskRate * scheduler_.DisksOf(server));
}

double MoveQueue::Longest() const {
  double longest = 0;
  for (const auto& [id, server] : servers_)
    longest = std::max(longest, Expected(id, Undone(server.left, server.running)));
  return longest;
}

// Returns the fraction of full speed at which the moves will finish, given how clients slow each server. Requires that
// some server has moves left.
double MoveQueue::DecidingShare() const {
  double slowest = 0;
  for (const auto& [id, server] : servers_)
    slowest = std::max(slowest, Expected(id, Undone(server.left, server.running)) / scheduler_.ShareOf(id));
  return longest_ / slowest;
}

// Estimates the time left as the larger of two bounds: the total work at the measured overall speed (when the
// metaserver or the network is the limit), and the time of the server with the most work. The estimate is never less
// than a configured rate allows.
void MoveQueue::Forecast() {
  seconds_left_ = measured() && !scheduler_.rate() ? 0 : longest_;
  if (!measured()) return;
  const double of_sum = std::max(0.0, left_.work() - begun_) / (*work_speed_.value() * trend_.value());
  seconds_left_ = std::max(seconds_left_, of_sum);
  if (const std::optional<double> speed = longest_speed_.value())
    seconds_left_ = std::max(seconds_left_, std::lerp(longest_ / (*speed * trend_.value()), of_sum, kRelief));
}

void MoveQueue::ForgetSpeeds() {
  byte_speed_ = work_speed_ = longest_speed_ = {};
  trend_ = {};
  std::erase_if(servers_, [](const auto& one) { return WorkOf(one.second.left) == 0; });
  for (auto& [id, server] : servers_) server.speed = {};
}

double MoveQueue::TimeLeft(ServerId id) const {
  const auto found = servers_.find(id);
  if (found == servers_.end()) return 0;
  const Server& server = found->second;
  const Flow undone = Undone(server.left, server.running);
  const double expected = Expected(id, undone);
  if (!measured() || expected == 0) return expected;
  const std::optional<double> speed = server.speed.value();
  // No speed is measured for this server yet, as its moves come later in the plan. Use the estimate for the whole plan.
  if (!speed) return seconds_left_;
  return std::min(seconds_left_,
                  std::max(WorkOf(undone) / (*speed * trend_.value()), scheduler_.rate() ? expected : 0));
}

MoveQueue::Flow MoveQueue::FlowOf(ServerId server) const {
  const auto found = servers_.find(server);
  return found == servers_.end() ? Flow() : found->second.left;
}

uint64_t MoveQueue::RateFor(double seconds) const {
  uint64_t most = 0;
  for (const auto& [id, server] : servers_) most = std::max({most, server.left.in.bytes, server.left.out.bytes});
  return static_cast<uint64_t>(static_cast<double>(most) / std::max(1.0, seconds));
}

ServerId MoveQueue::Busiest() const {
  ServerId busiest;
  double least = kNoticedShare;
  for (const auto& [id, server] : servers_) {
    if (WorkOf(server.left) == 0 || scheduler_.ShareOf(id) >= least) continue;
    least = scheduler_.ShareOf(id);
    busiest = id;
  }
  return busiest;
}

}  // namespace shoal::meta
