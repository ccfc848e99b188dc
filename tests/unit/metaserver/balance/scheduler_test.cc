#include "metaserver/scheduler/scheduler.h"

#include <gtest/gtest.h>

#include <random>

namespace shoal::meta {
namespace {

class Scheduling : public testing::Test {
 protected:
  using enum TransferKind;
  using enum TransferWait;
  static constexpr uint64_t kMiB = 1 << 20, kSetRate = 64 * kMiB;

  Scheduling() { Pass(100ms); }
  void Pass(Duration time) {
    for (const SteadyTime until = now + time; now < until;) scheduler.Tick(now += 100ms, live_servers);
  }
  static Transfer Move(uint64_t chunk, uint32_t from, uint32_t to, uint64_t bytes = 0) {
    return {kMove, ChunkId(chunk), ServerId(from), {ServerId(to)}, bytes};
  }
  static Transfer To(TransferKind kind, uint64_t chunk, uint32_t to, int tolerance = 0) {
    return {.kind = kind, .chunk = ChunkId(chunk), .targets = {ServerId(to)}, .tolerance = tolerance};
  }
  static Transfer Copy(uint64_t chunk, uint32_t from, uint32_t to, uint64_t bytes, int tolerance = 1) {
    return {kCopyReplica, ChunkId(chunk), ServerId(from), {ServerId(to)}, bytes, tolerance};
  }
  // Starts transfers like `like`, each for a new chunk, until the scheduler refuses one. Returns those that started.
  std::vector<Transfer> StartAll(Transfer like) {
    std::vector<Transfer> started;
    for (like.chunk = ChunkId(++last_chunk); !scheduler.TryStart(like); like.chunk = ChunkId(++last_chunk))
      started.push_back(like);
    return started;
  }
  // Returns how many transfers like `like` the scheduler lets run at once. That limit can grow as transfers succeed, so
  // this starts and finishes full batches until their size stops changing.
  size_t MostAtOnce(const Transfer& like) {
    for (size_t before = 0;;) {
      const std::vector<Transfer> started = StartAll(like);
      for (const Transfer& one : started) scheduler.Finish(one);
      if (std::exchange(before, started.size()) == started.size()) return before;
    }
  }
  void KeepClientsBusy(uint32_t server, int seconds) {
    for (int second = 0; second < seconds; ++second) {
      busy = {busy.calls + 1000, busy.ns + 1'000'000'000};
      scheduler.ObserveClients(ServerId(server), busy);
      Pass(1s);
    }
  }

  uint64_t last_chunk = 1000, decisions = 0;
  size_t live_servers = 6;
  ClientWork busy;
  SteadyTime now;
  TransferConditions conditions;
  TransferScheduler scheduler{[this] { return ++decisions, conditions; }};
};

TEST_F(Scheduling, FewCallsThatWaitAtTheMetaserverLeaveMovesHalfOfIt) {
  // Simulates five seconds, in each of which clients make `calls` metaserver calls of 5 ms. Returns the number of moves
  // that could start in the last second.
  const auto moves_beside = [this](uint64_t calls) {
    size_t moves = 0;
    for (int second = 0; second < 5; ++second) {
      busy = {busy.calls + calls, busy.ns + calls * 5'000'000};
      scheduler.ObserveClients(busy);
      moves = 0;
      for (int tick = 0; tick < 10; ++tick) {
        Pass(100ms);
        const Transfer move = Move(1, 1, 2);
        for (int n = 0; n < 1000 && !scheduler.TryStart(move); ++n, ++moves) scheduler.Finish(move);
      }
    }
    return static_cast<double>(moves);
  };
  EXPECT_NEAR(moves_beside(300), 2700, 50);
  EXPECT_NEAR(moves_beside(5000), 1000, 50);
}

TEST_F(Scheduling, AChunkWithItsLastCopyStartsThoughOthersFillTheCluster) {
  const std::vector<Transfer> others = StartAll({.kind = kRepair, .bytes = 64 * kMiB});
  RepairQueue& queue = scheduler.repairs();
  queue.AddSorted(ChunkId(1), 1);
  queue.AddSorted(ChunkId(2), 0);
  queue.Add(others.at(0).chunk);
  EXPECT_FALSE(scheduler.StartNextRepair().has_value());
  EXPECT_EQ(queue.postponed(), 1U);

  ASSERT_EQ(scheduler.WhyWait({.kind = kRepair}), std::nullopt);
  EXPECT_TRUE(scheduler.StartNextRepair().has_value());
  EXPECT_TRUE(scheduler.IsRunning(kRepair, ChunkId(2)));
  EXPECT_EQ(scheduler.WhyWait({.kind = kRepair}), kClusterSlots);
}

TEST_F(Scheduling, OperatorsHoldUpMovesAndConversionsButNoRepair) {
  conditions = {.moves_stopped = true, .policies_paused = true, .moves_in_hours = false, .conversions_in_hours = false};
  EXPECT_EQ(scheduler.WhyHeld(kMove), kStopped);
  EXPECT_EQ(scheduler.WhyHeld(kConvert), kPaused);
  EXPECT_EQ(scheduler.WhyHeld(kRepair), std::nullopt);
  conditions.moves_stopped = conditions.policies_paused = false;
  EXPECT_EQ(scheduler.WhyHeld(kMove), kOutsideHours);
  EXPECT_EQ(scheduler.WhyHeld(kConvert), kOutsideHours);
  conditions = {.servers_back = false};
  for (const TransferKind kind : {kRepair, kMove, kConvert}) EXPECT_EQ(scheduler.WhyHeld(kind), kStartingUp);
  EXPECT_EQ(scheduler.WhyHeld(kRepairForWriter), std::nullopt);
}

TEST_F(Scheduling, RepairsGoFirstUnlessTheyArePostponed) {
  scheduler.repairs().Add(ChunkId(1));
  for (const TransferKind kind : {kSetCopies, kMove, kConvert}) EXPECT_EQ(scheduler.WhyHeld(kind), kRepairsFirst);
  scheduler.PostponeRepair(scheduler.repairs().Pop().chunk);
  for (const TransferKind kind : {kSetCopies, kMove, kConvert}) EXPECT_EQ(scheduler.WhyHeld(kind), std::nullopt);
  EXPECT_EQ(scheduler.repair_backlog(), 1U);
}

TEST_F(Scheduling, TheWeakestChunkIsRepairedFirst) {
  RepairQueue& queue = scheduler.repairs();
  queue.AddSorted(ChunkId(1), 1);
  queue.AddSorted(ChunkId(2), 0);
  queue.Add(ChunkId(3));
  for (const uint64_t chunk : {3, 2, 1}) EXPECT_EQ(queue.Pop().chunk, ChunkId(chunk));
  EXPECT_TRUE(queue.empty());
}

TEST_F(Scheduling, ThePauseOfARepairDoublesAndEndsWhenServersChange) {
  for (const int seconds : {5, 10, 20, 40, 60, 60}) {
    scheduler.PostponeRepair(ChunkId(1));
    EXPECT_TRUE(scheduler.Explain(ChunkId(1)).contains("up to " + std::to_string(seconds) + " s"));
    Pass(seconds * 1s - 100ms);
    EXPECT_FALSE(scheduler.repairing());
    Pass(100ms);
    EXPECT_TRUE(scheduler.repairing());
  }
  scheduler.PostponeRepair(ChunkId(1));
  scheduler.repairs().EndAllPauses();
  EXPECT_TRUE(scheduler.repairing());
}

TEST_F(Scheduling, AFreeSlotGoesToTheWeakerChunk) {
  for (const uint64_t chunk : {1, 2, 3}) ASSERT_FALSE(scheduler.TryStart(To(kRebuildPart, chunk, 1)));
  ASSERT_EQ(scheduler.TryStart(To(kRebuildPart, 4, 1, 1)), kServerSlots);
  scheduler.Enqueue(To(kRebuildPart, 4, 1, 1), [](bool) {});
  scheduler.Enqueue(To(kRebuildPart, 5, 1, 0), [](bool) {});
  scheduler.Finish(To(kRebuildPart, 1, 1));
  EXPECT_EQ(scheduler.Explain(ChunkId(5)), "its rebuild of a part is running");
  EXPECT_EQ(scheduler.Explain(ChunkId(4)), std::string("its rebuild of a part waits: ") + Describe(kServerSlots));
  EXPECT_EQ(scheduler.WhyWait(To(kRebuildPart, 6, 2, 1)), std::nullopt);
}

TEST_F(Scheduling, AServerTakesHundredsOfSmallChunksButFewLargeOnesForEachDisk) {
  EXPECT_EQ(MostAtOnce(Copy(0, 1, 2, 64 * kMiB)), 3U);
  EXPECT_EQ(MostAtOnce(Copy(0, 1, 2, 4096)), 384U);
  for (const uint32_t server : {1, 2}) scheduler.SetDisks(ServerId(server), 24);
  EXPECT_EQ(MostAtOnce(Copy(0, 1, 2, 64 * kMiB)), 72U);
  EXPECT_EQ(MostAtOnce(Move(0, 3, 4, 64 * kMiB)), 3U);
  EXPECT_EQ(MostAtOnce(Copy(0, 1, 2, 4096)), 512U);
  scheduler.SetDisks(ServerId(2), 12);
  EXPECT_EQ(MostAtOnce(Copy(0, 1, 2, 64 * kMiB)), 36U) << "half of the target's disks have failed";
}

TEST_F(Scheduling, MendingAndScrubbingGrowWithTheCluster) {
  for (uint32_t server = 1; server <= 100; ++server) scheduler.SetDisks(ServerId(server), 24);
  live_servers = 100;
  Pass(100ms);
  for (const TransferKind kind : {kHeal, kRecall, kSettle, kCompare}) {
    EXPECT_EQ(scheduler.SlotsInCluster(kind), 4U * 2400);
    EXPECT_EQ(MostAtOnce(To(kind, 0, 1)), 4U * 24);
  }
}

TEST_F(Scheduling, RepairsHoldUpMovesOnlyOnTheirServers) {
  scheduler.Start({kRepair, ChunkId(1)});
  scheduler.Start(Copy(1, 1, 2, kMiB));
  Pass(2s);
  EXPECT_EQ(scheduler.TryStart(Move(2, 3, 2)), kRepairsOnServer);
  EXPECT_EQ(scheduler.TryStart(Move(2, 1, 3)), kRepairsOnServer);
  EXPECT_EQ(scheduler.TryStart(Move(1, 3, 4)), kSameChunk);
  EXPECT_EQ(StartAll(Move(0, 3, 4, 64 * kMiB)).size(), 3U);
  EXPECT_EQ(StartAll(Copy(0, 3, 4, 64 * kMiB)).size(), 3U) << "and wait for no move";
}

TEST_F(Scheduling, RepairsLeaveTimeToClientsButNotForALastCopy) {
  scheduler.Start(Copy(1, 1, 2, kMiB));
  KeepClientsBusy(1, 4);
  EXPECT_EQ(scheduler.WhyWait(Copy(2, 1, 3, kMiB, 1)), kClients);
  EXPECT_EQ(scheduler.WhyWait(Copy(2, 1, 3, kMiB, 0)), std::nullopt);
  scheduler.SetCopyRate(0);
  EXPECT_EQ(scheduler.WhyWait(Copy(2, 1, 3, kMiB, 1)), std::nullopt) << "no limit is set";
}

TEST_F(Scheduling, ASetCopyRateAllowsTwoCopiesOnAnyHardware) {
  for (const uint32_t server : {1, 2}) scheduler.SetDisks(ServerId(server), 24);
  scheduler.SetCopyRate(kSetRate);
  uint64_t small_bytes = 0;
  for (int tick = 0; tick < 100; ++tick) {
    Pass(100ms);
    for (const Transfer& one : StartAll(Copy(0, 1, 2, kMiB / 4))) {
      small_bytes += one.bytes;
      scheduler.Finish(one);
    }
  }
  EXPECT_NEAR(static_cast<double>(small_bytes) / (10 * 2 * kSetRate), 1, 0.05) << "or small ones at their rate";
  EXPECT_EQ(MostAtOnce(Copy(0, 1, 2, 64 * kMiB)), 2U);
}

TEST_F(Scheduling, AStepThatWaitsLongIsPlannedAnew) {
  StartAll(Copy(0, 1, 2, 64 * kMiB));
  std::optional<bool> started;
  scheduler.Enqueue(Copy(1, 1, 3, kMiB), [&](bool now_started) { started = now_started; });
  Pass(29s);
  EXPECT_EQ(started, std::nullopt);
  Pass(2s);
  EXPECT_EQ(started, false);
  EXPECT_EQ(scheduler.waiting(kCopyReplica), 0U);
}

TEST_F(Scheduling, AStepStartsWhenAWriterWaitsForIt) {
  StartAll(Copy(0, 1, 2, 64 * kMiB));
  scheduler.Start({kRepair, ChunkId(1)});
  scheduler.Enqueue(Copy(1, 1, 2, kMiB), [](bool) {});
  EXPECT_EQ(scheduler.TryStart({kRepairForWriter, ChunkId(1)}), kSameChunk);
  EXPECT_TRUE(scheduler.IsRunning(kCopyReplica, ChunkId(1)));
}

TEST_F(Scheduling, WaitersCostNothingUntilTheirTurn) {
  constexpr uint32_t kServers = 1000;
  for (uint64_t chunk = 1; chunk <= 30'000; ++chunk) {
    const Transfer copy = Copy(chunk, 1 + 2 * chunk % kServers, 2 + 2 * chunk % kServers, 64 * kMiB);
    if (scheduler.TryStart(copy)) scheduler.Enqueue(copy, [](bool) {});
  }
  ASSERT_EQ(scheduler.running(kCopyReplica), 3 * kServers / 2);
  decisions = 0;
  Pass(1s);
  scheduler.Finish(Copy(1, 3, 4, 64 * kMiB));
  EXPECT_EQ(decisions, 1U);
  EXPECT_EQ(scheduler.running(kCopyReplica), 3 * kServers / 2);
}

TEST_F(Scheduling, AConversionInTheReserveRunsAlone) {
  Transfer in_reserve = To(kConvert, 1, 1);
  in_reserve.use_reserve = true;
  ASSERT_FALSE(scheduler.TryStart(To(kConvert, 2, 2)));
  EXPECT_EQ(scheduler.TryStart(in_reserve), kReserve);
  scheduler.Finish(To(kConvert, 2, 2));
  ASSERT_FALSE(scheduler.TryStart(in_reserve));
  EXPECT_EQ(scheduler.TryStart(To(kConvert, 2, 2)), kReserve);
  scheduler.Finish(in_reserve);
  EXPECT_FALSE(scheduler.TryStart(To(kConvert, 2, 2)));
}

TEST_F(Scheduling, ItSaysWhatAChunkWaitsFor) {
  scheduler.SetRate(kSetRate);
  ASSERT_FALSE(scheduler.TryStart(Move(1, 1, 2, 640 * kMiB)));
  EXPECT_EQ(scheduler.TryStart(Move(2, 1, 3)), kRate);
  EXPECT_EQ(scheduler.Explain(ChunkId(1)), "its move is running");
  EXPECT_EQ(scheduler.Explain(ChunkId(2)), std::string("its move waits: ") + Describe(kRate));
  EXPECT_EQ(scheduler.Explain(ServerId(2)), "move: 1");
  Pass(2s);
  EXPECT_EQ(scheduler.Explain(ChunkId(2)), "");
}

TEST_F(Scheduling, AMoveThatWaitsDoesNotHideARepairThatHasFailed) {
  scheduler.SetRate(kSetRate);
  ASSERT_FALSE(scheduler.TryStart(Move(1, 1, 2, 640 * kMiB)));
  ASSERT_EQ(scheduler.TryStart(Move(2, 1, 3)), kRate);
  scheduler.PostponeRepair(ChunkId(2));
  EXPECT_TRUE(scheduler.Explain(ChunkId(2)).starts_with("its repair pauses"));
}

TEST_F(Scheduling, MovesHalveTheRateOfConversionsOnlyWhereTheyWrite) {
  scheduler.SetRate(kSetRate);
  scheduler.Start(Move(1, 1, 2));
  Pass(2s);
  EXPECT_EQ(scheduler.RateTo(kConvert, ServerId(1)), kSetRate);
  EXPECT_EQ(scheduler.RateTo(kConvert, ServerId(2)), kSetRate / 2);
  scheduler.Finish(Move(1, 1, 2));
  Pass(2s);
  EXPECT_EQ(scheduler.RateTo(kConvert, ServerId(2)), kSetRate);
}

TEST_F(Scheduling, MovesYieldToClientsThatWait) {
  scheduler.SetRate(kSetRate);
  scheduler.Start(Move(1, 1, 2));
  ClientWork work;
  for (int second = 0; second < 4; ++second) {
    Pass(1s);
    work = {work.calls + 100, work.ns + 100 * uint64_t{200'000'000}};
    scheduler.ObserveClients(ServerId(1), work);
    scheduler.ObserveClients(ServerId(3), work);
  }
  EXPECT_EQ(scheduler.RateFrom(ServerId(1)), kSetRate / 4);
  EXPECT_EQ(scheduler.RateFrom(ServerId(3)), kSetRate) << "nothing moves there";
}

// Each seed simulates six servers for ten minutes, and offers them more transfers than they can handle.
TEST_F(Scheduling, SimulatedClustersKeepToSlotsAndRatesAndStarveNoKind) {
  for (uint32_t seed = 1; seed <= 3; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    const uint64_t rate = (8 + random() % 56) * kMiB, seconds = 600;
    scheduler.SetRate(rate);
    std::multimap<SteadyTime, Transfer> running;
    std::map<std::pair<TransferKind, ServerId>, uint64_t> received;
    const auto count = [&](TransferKind kind, ServerId server) {
      return std::ranges::count_if(running, [&](const auto& one) {
        return one.second.kind == kind && (!server || one.second.source == server || one.second.targets[0] == server);
      });
    };
    for (uint64_t tick = 0; tick < 10 * seconds; ++tick) {
      Pass(100ms);
      while (!running.empty() && running.begin()->first <= now)
        scheduler.Finish(running.extract(running.begin()).mapped());
      for (int i = 0; i < 12; ++i) {
        const bool repairs = tick % 1000 < 50;
        const TransferKind kind = std::array{kMove, kConvert, repairs ? kCopyReplica : kHeal}.at(random() % 3);
        const uint32_t to = 1 + random() % 6;
        Transfer transfer = kind == kMove ? Move(1 + random() % 500, 1 + (to + random() % 5) % 6, to)
                                          : To(kind, 1 + random() % 500, to);
        transfer.bytes = random() % (64 * kMiB);
        if (scheduler.TryStart(transfer)) continue;
        running.emplace(now + 1ms * (random() % 1000), transfer);
        received[{kind, ServerId(to)}] += transfer.bytes;
        ASSERT_LE(count(kHeal, ServerId(to)), 4);
        ASSERT_LE(count(kConvert, ServerId(to)), 3);
        ASSERT_TRUE((kind != kMove && kind != kConvert) || count(kCopyReplica, ServerId(to)) == 0);
      }
    }
    for (const auto& [end, transfer] : running) scheduler.Finish(transfer);
    for (uint32_t server = 1; server <= 6; ++server) {
      const uint64_t moved = received[{kMove, ServerId(server)}], converted = received[{kConvert, ServerId(server)}];
      EXPECT_LE(moved + converted, rate * seconds * 21 / 20);
      EXPECT_GE(std::min(moved, converted), rate * seconds / 4);
      EXPECT_EQ(scheduler.Explain(ServerId(server)), "");
    }
  }
}

}  // namespace
}  // namespace shoal::meta
