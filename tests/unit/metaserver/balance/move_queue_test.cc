// Tests the speed of replica moves, as when a server is drained, and the estimates of their remaining time. Uses the
// real scheduler with simulated disks and a simulated clock.
#include "metaserver/balance/move_queue.h"

#include <gtest/gtest.h>

#include <cmath>
#include <list>
#include <random>

namespace shoal::meta {
namespace {

class SimulatedMoves : public testing::Test {
 protected:
  static constexpr uint32_t kLarge = 64 << 20, kSmall = 20 << 10;
  static constexpr double kStep = 0.1;        // simulated seconds per call of Step
  static constexpr double kSeek = 256 << 10;  // the seek cost of each copy, expressed as extra bytes to transfer

  struct Machine {
    size_t disks = 24;
    double disk_rate = 100e6, link_rate = 2.5e9;
    bool has_clients = false;   // whether clients keep every disk busy
    std::vector<int> copies{};  // number of running copies on each disk
    double calls = 0, seconds = 0;
  };
  struct Copy {
    Transfer transfer;
    std::array<size_t, 2> disks;  // of its source and target
    double left;
    SteadyTime began;
  };

  void Machines(size_t count, const Machine& like) {
    for (size_t i = 0; i < count; ++i) {
      machines_.push_back(like);
      machines_.back().copies.resize(like.disks);
      ids_.emplace_back(static_cast<uint32_t>(machines_.size()));
      scheduler_.SetDisks(ids_.back(), like.disks);
    }
  }
  // Plans `count` moves of `bytes` each from server `from`, each to a random server with an index of at least
  // `first_target`.
  void Plan(size_t count, uint32_t bytes, ServerIndex from = 0, size_t first_target = 1) {
    for (size_t i = 0; i < count; ++i) {
      const auto to = static_cast<ServerIndex>(first_target + random_() % (machines_.size() - first_target));
      plan_.push_back({ChunkId(plan_.size() + 1), bytes, from, to});
    }
  }
  void Take(std::vector<MoveQueue::Flow> later = {}) {
    queue_.Take(plan_, ids_, MoveQueue::FlowsOf(plan_, ids_.size(), std::move(later)));
  }
  void Begin(const Transfer& transfer) {
    Copy copy{transfer, {}, static_cast<double>(transfer.bytes) + kSeek, now_};
    for (const size_t end : {0, 1}) {
      Machine& machine = At(transfer, end);
      copy.disks.at(end) = random_() % machine.disks;
      ++machine.copies[copy.disks.at(end)];
    }
    copies_.push_back(copy);
    begun_.push_back(transfer);
  }
  Machine& At(const Transfer& transfer, size_t end) {
    return machines_[(end ? transfer.targets[0] : transfer.source).value - 1];
  }
  // Advances the simulation by 0.1 s. A disk's bandwidth is shared equally among its copies, with all clients counting
  // as one more. A link's bandwidth is shared equally among its copies.
  void Step() {
    for (Machine& machine : machines_) {
      if (!machine.has_clients) continue;
      for (const int copies : machine.copies) machine.calls += kStep * 100 / (1 + copies);
      machine.seconds += kStep * static_cast<double>(machine.disks);
    }
    std::vector<int> on_link(machines_.size() + 1);
    for (const Copy& copy : copies_) ++on_link[copy.transfer.source.value], ++on_link[copy.transfer.targets[0].value];
    for (Copy& copy : copies_) {
      double rate = scheduler_.rate() ? static_cast<double>(scheduler_.rate()) : 1e18;
      for (const size_t end : {0, 1}) {
        const Machine& machine = At(copy.transfer, end);
        rate = std::min({rate, machine.disk_rate / (machine.copies[copy.disks.at(end)] + machine.has_clients),
                         machine.link_rate / on_link[(end ? copy.transfer.targets[0] : copy.transfer.source).value]});
      }
      copy.left -= rate * kStep;
    }
    now_ += 100ms;
    std::list<Copy> ended;
    for (auto copy = copies_.begin(); copy != copies_.end();) {
      const auto at = copy++;
      if (at->left <= 0) ended.splice(ended.end(), copies_, at);
    }
    for (const Copy& copy : ended) {
      for (const size_t end : {0, 1}) --At(copy.transfer, end).copies[copy.disks.at(end)];
      longest_copy_ = std::max(longest_copy_, now_ - copy.began);
      queue_.End(copy.transfer, true);
      queue_.Replace();
    }
    scheduler_.Tick(now_, machines_.size());
    queue_.Feed();
    if (++steps_ % 10 != 0) return;
    for (size_t i = 0; i < machines_.size(); ++i) {
      const Machine& machine = machines_[i];
      scheduler_.ObserveClients(ids_[i],
                                {static_cast<uint64_t>(machine.calls), static_cast<uint64_t>(1e9 * machine.seconds)});
    }
    queue_.Look(now_);
    forecasts_.push_back(watched_ ? queue_.TimeLeft(watched_) : queue_.TimeLeft());
  }
  // Runs the planned moves until all are done or, if `watched_` is set, those that leave that server. Returns the
  // simulated seconds.
  double RunMoves() {
    Take();
    const auto is_left = [this] { return watched_ ? queue_.FlowOf(watched_).out.chunks > 0 : !queue_.idle(); };
    while (is_left() && steps_ < 100'000) Step();
    EXPECT_FALSE(is_left());
    return kStep * static_cast<double>(steps_);
  }
  // Returns the largest relative error among the estimates of the remaining time that were made between 10% and 75% of
  // the run.
  double WorstError() const {
    const double all = kStep * static_cast<double>(steps_);
    EXPECT_GT(all, 30);
    double worst = 0;
    for (size_t second = forecasts_.size() / 10; second < forecasts_.size() * 3 / 4; ++second)
      worst = std::max(worst, std::abs(forecasts_[second] / (all - static_cast<double>(second + 1)) - 1));
    return worst;
  }

  TransferConditions conditions_;
  TransferScheduler scheduler_{[this] { return conditions_; }};
  MoveQueue queue_{scheduler_, [this](const PlannedMove&, const Transfer& transfer) { Begin(transfer); }};
  std::vector<Machine> machines_;
  std::vector<ServerId> ids_;
  std::vector<PlannedMove> plan_;
  std::list<Copy> copies_;
  std::vector<Transfer> begun_;
  std::vector<double> forecasts_;  // the estimated seconds left, recorded after each simulated second
  ServerId watched_;
  SteadyTime now_;
  size_t steps_ = 0;
  Duration longest_copy_{};
  std::mt19937 random_{1};
};

TEST_F(SimulatedMoves, TwentyFourDisksDrainAtTheSpeedOf200TerabytesInTwoDays) {
  Machines(10, {});
  Plan(4000, kLarge);
  EXPECT_GT(4000.0 * kLarge / RunMoves(), 200e12 / (2 * 86400));
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, FasterHardwareGoesFaster) {
  Machines(10, {.disks = 4, .disk_rate = 600e6});
  Plan(2000, kLarge);
  EXPECT_GT(2000.0 * kLarge / RunMoves(), 4 * 300e6);
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, ASlowLinkGetsFewCopiesAtOnce) {
  Machines(4, {.disks = 36, .link_rate = 20e6});
  Plan(300, kLarge);
  EXPECT_GT(300.0 * kLarge / RunMoves(), 18e6);
  EXPECT_LT(longest_copy_, 60s) << "half of a copy's timeout";
}

TEST_F(SimulatedMoves, SmallFilesHaveARightForecast) {
  Machines(5, {.disks = 1});
  Plan(15'000, kSmall);
  RunMoves();
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, MovesThatRunCountAsHalfDone) {
  Machines(2, {.disks = 1, .disk_rate = 20e6});
  Plan(12, kLarge);  // four rounds of three parallel moves; each round takes ten seconds
  Take();
  while (steps_ < 150) Step();
  EXPECT_NEAR(queue_.TimeLeft(), 25, 25 / 4.0);
}

TEST_F(SimulatedMoves, RunsOfLargeAndSmallFilesHaveARightForecast) {
  Machines(5, {.disks = 4});
  for (int run = 0; run < 24; ++run) {
    Plan(100, kLarge);
    Plan(512, kSmall);
  }
  RunMoves();
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, ASetRateIsKeptOnAnyHardware) {
  Machines(10, {});
  scheduler_.SetRate(64 << 20);
  Plan(200, kLarge);
  EXPECT_NEAR(RunMoves(), 200, 10);
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, TheForecastIsThatOfTheServerWithTheMostToDo) {
  Machines(8, {.disks = 2});
  Plan(600, kLarge, 0, 4);
  for (const ServerIndex from : {1, 2, 3}) Plan(150, kLarge, from, 4);
  RunMoves();
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, ADrainHasItsOwnForecast) {
  Machines(8, {.disks = 4});
  Plan(1000, kLarge, 0, 2);
  Plan(3000, kLarge, 1, 2);
  watched_ = ids_[0];
  RunMoves();
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, BusyClientsKeepSevenTenthsOfTheirSpeed) {
  Machines(4, {.disks = 2, .has_clients = true});
  Plan(400, kLarge);
  const double seconds = RunMoves();
  for (const Machine& machine : machines_) EXPECT_GT(machine.calls / (2 * 100 * seconds), 0.7);
  EXPECT_GT(400.0 * kLarge / seconds, 2 * 100e6 / 10) << "and moves go on";
  EXPECT_LT(WorstError(), 0.25);
}

TEST_F(SimulatedMoves, ASlowStartAmongBusyClientsLeavesTheForecastWhenTheyGo) {
  Machines(4, {.disks = 2, .has_clients = true});
  Plan(1000, 12 << 20);
  while (steps_ < 30) Step();
  Take();
  while (steps_ < 330) Step();
  for (Machine& machine : machines_) machine.has_clients = false;
  while (steps_ < 530) Step();
  const double all = queue_.TimeLeft(), of_drain = queue_.TimeLeft(ids_[0]);
  while (!queue_.idle()) Step();
  const double took = kStep * static_cast<double>(steps_ - 530);
  EXPECT_NEAR(all / took, 1, 0.25);
  EXPECT_NEAR(of_drain / took, 1, 0.25);
}

TEST_F(SimulatedMoves, LaterPlansCountAsLeft) {
  Machines(2, {.disks = 2});
  Plan(100, kLarge);
  const Amount later{900 * uint64_t{kLarge}, 900};
  Take({{.in = {}, .out = later}, {.in = later, .out = {}}});
  while (!queue_.idle()) Step();
  EXPECT_NEAR(queue_.TimeLeft() / (9 * kStep * static_cast<double>(steps_)), 1, 0.25);
}

TEST_F(SimulatedMoves, TheMovesOfAChunkKeepTheirOrderAndAPlanCanBeForgotten) {
  Machines(4, {.disks = 1});
  plan_ = {{ChunkId(1), kLarge, 0, 1}, {ChunkId(1), kLarge, 2, 0}};
  Take();
  Step();
  ASSERT_EQ(begun_.size(), 1U);
  while (!queue_.idle()) Step();
  ASSERT_EQ(begun_.size(), 2U);
  EXPECT_EQ(begun_[1].source, ids_[2]);

  plan_.clear();
  Plan(50, kLarge);
  Take();
  Step();
  queue_.Forget();
  EXPECT_EQ(queue_.left().chunks, 3U) << "those that run";
  while (!queue_.idle()) Step();
  EXPECT_EQ(queue_.moved().chunks, 5U);
  EXPECT_EQ(queue_.left().bytes, 0U);
}

TEST_F(SimulatedMoves, MovesThatWaitDoNotBeginOutsideTheHours) {
  Machines(2, {.disks = 1});
  Plan(10, kLarge);
  Take();
  Step();
  conditions_.moves_in_hours = false;
  for (int i = 0; i < 100; ++i) Step();
  EXPECT_EQ(begun_.size(), 3U);
  conditions_.moves_in_hours = true;
  while (!queue_.idle()) Step();
  EXPECT_EQ(begun_.size(), 10U);
}

TEST(Estimates, WorkWithinHoursTakesTheNightsThatItNeeds) {
  constexpr uint32_t kHour = 60;
  const auto hours = [](double work, uint32_t now) {
    return StretchToHours(3600 * work, now * kHour, 22 * kHour, 6 * kHour) / 3600;
  };
  EXPECT_EQ(hours(7, 23), 7);
  EXPECT_EQ(hours(8, 23), 24);
  EXPECT_EQ(hours(12, 5), 44);
}

TEST(Estimates, HealingIsBoundByDisksTheMetaserverOrASetRate) {
  Healing healing{.lost = {200'000'000'000'000, 3'000'000}, .servers = 10, .disks = 240};
  EXPECT_NEAR(healing.Seconds() / 3600, 9.3, 0.1);
  healing.disk_rate = 100e6;
  EXPECT_NEAR(healing.Seconds() / 3600, 4.6, 0.1);
  healing.copy_rate = 64 << 20;
  EXPECT_TRUE(healing.IsBoundByCopyRate());
  EXPECT_NEAR(healing.Seconds() / 3600, 41.4, 0.1);
  healing = {.lost = {200'000'000'000, 50'000'000}, .servers = 100, .disks = 2400};
  EXPECT_EQ(healing.Seconds(), 5000);
  healing.small_rate = 2000;
  healing.disk_rate = 1e6;
  EXPECT_EQ(healing.Seconds(), 25'000) << "small replicas go by their own rate, whatever the disks";
  healing.lost = {240'000'000'000, 100};
  EXPECT_NEAR(healing.Seconds(), 200, 1) << "large ones don't";
}

}  // namespace
}  // namespace shoal::meta
