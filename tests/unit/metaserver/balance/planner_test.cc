#include "metaserver/balance/planner.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <set>

namespace shoal {
namespace {

constexpr uint64_t kMiB = 1ull << 20, kGiB = 1ull << 30;

// A cluster in the making: chunks are put on random servers, weighted as a test wants.
class ClusterBuilder {
 public:
  explicit ClusterBuilder(uint64_t seed) : rng(seed) { input.seed = seed; }

  ServerIndex AddServer(uint64_t capacity, uint16_t rack, uint16_t host, BalanceRole role = BalanceRole::kOpen) {
    BalanceServer s;
    s.id = ServerId(static_cast<uint32_t>(input.servers.size() + 1));
    s.rack = rack;
    s.host = host;
    s.role = role;
    s.capacity = s.room = capacity;
    input.servers.push_back(s);
    return static_cast<ServerIndex>(input.servers.size() - 1);
  }
  void AddChunk(uint32_t bytes, std::vector<ServerIndex> on) {
    input.chunks.Add(ChunkId(input.chunks.size() + 1), bytes, on);
    for (ServerIndex s : on) {
      input.servers[s].used += bytes;
      input.servers[s].room -= bytes;
    }
  }
  // On `copies` of these servers.
  void AddChunks(size_t count, size_t copies, uint32_t smallest, uint32_t largest, std::vector<ServerIndex> on) {
    for (size_t i = 0; i < count; ++i) {
      std::shuffle(on.begin(), on.end(), rng);
      std::vector<ServerIndex> chosen(on.begin(), on.begin() + static_cast<std::ptrdiff_t>(copies));
      AddChunk(static_cast<uint32_t>(smallest + rng() % (largest - smallest + 1)), chosen);
    }
  }

  std::mt19937_64 rng;
  BalanceInput input;
};

std::pair<size_t, size_t> SpreadOf(const std::vector<BalanceServer>& servers, const std::vector<ServerIndex>& on) {
  std::set<uint16_t> racks, hosts;
  for (ServerIndex s : on) {
    racks.insert(servers[s].rack);
    hosts.insert(servers[s].host);
  }
  return {racks.size(), hosts.size()};
}

// Plans, carries the plan out move by move, and checks each one; `input` is then the state after it.
BalancePlan PlanAndCheck(BalanceInput& input) {
  const std::vector<BalanceServer> before = input.servers;
  std::map<uint64_t, std::vector<ServerIndex>> places;
  std::map<uint64_t, uint32_t> bytes;
  for (size_t i = 0; i < input.chunks.size(); ++i) {
    auto replicas = input.chunks.replicas(i);
    places[input.chunks.id(i).value].assign(replicas.begin(), replicas.end());
    bytes[input.chunks.id(i).value] = input.chunks.bytes(i);
  }
  BalancePlan plan = PlanBalance(input);
  std::vector<uint64_t> used;
  for (const BalanceServer& s : before) used.push_back(s.used);
  uint64_t moved = 0;
  for (const PlannedMove& move : plan.moves) {
    auto& on = places[move.chunk.value];
    auto spread = SpreadOf(before, on);
    auto from = std::ranges::find(on, move.from);
    EXPECT_NE(from, on.end()) << "moves a replica from where there is none";
    EXPECT_EQ(std::ranges::count(on, move.to), 0) << "two replicas on one server";
    EXPECT_EQ(before[move.to].role, BalanceRole::kOpen);
    EXPECT_NE(before[move.from].role, BalanceRole::kClosed);
    if (from == on.end()) return plan;
    *from = move.to;
    auto after = SpreadOf(before, on);
    bool last_of_its_rack = before[move.from].role == BalanceRole::kDraining;
    EXPECT_TRUE(last_of_its_rack || (after.first >= spread.first && after.second >= spread.second)) << "a worse spread";
    EXPECT_EQ(move.bytes, bytes[move.chunk.value]);
    moved += move.bytes;
    used[move.from] -= move.bytes;
    used[move.to] += move.bytes;
    EXPECT_LE(used[move.to], before[move.to].used + before[move.to].room);
  }
  EXPECT_EQ(moved, plan.bytes);
  EXPECT_EQ(used, plan.used_after);
  for (size_t i = 0; i < input.chunks.size(); ++i) {
    EXPECT_TRUE(std::ranges::equal(places[input.chunks.id(i).value], input.chunks.replicas(i)));
  }
  return plan;
}

double Fill(const BalanceServer& s) { return static_cast<double>(s.used) / static_cast<double>(s.capacity); }

TEST(Planner, TwoNewServersAreFilledWithTheFewestBytes) {
  ClusterBuilder cluster(1);
  std::vector<ServerIndex> old;
  for (uint16_t i = 0; i < 3; ++i) old.push_back(cluster.AddServer(100 * kGiB, 0, i));
  cluster.AddChunks(6000, 3, 16 << 10, 20 << 20, old);
  for (uint16_t i = 3; i < 5; ++i) cluster.AddServer(100 * kGiB, 0, i);
  BalancePlan plan = PlanAndCheck(cluster.input);
  EXPECT_GT(plan.spread_before, 0.2);
  EXPECT_LE(plan.spread_after, 0.02);
  for (const BalanceServer& s : cluster.input.servers) EXPECT_NEAR(Fill(s), plan.mean, 0.02);
  // What would have to move if chunks were sand: three servers come down to the edge, two come up to it.
  double least = 0;
  for (const BalanceServer& s : cluster.input.servers) {
    if (s.id.value > 3) least += (plan.mean - 0.02) * static_cast<double>(s.capacity);
  }
  EXPECT_NEAR(static_cast<double>(plan.least_bytes), least, 0.01 * least);
  EXPECT_LE(static_cast<double>(plan.bytes), 1.02 * least);
  // And then it is quiet.
  EXPECT_TRUE(PlanAndCheck(cluster.input).moves.empty());
}

TEST(Planner, APageWithoutTheChunksOfOneFullServerTakesNoMoreFromTheOthers) {
  ClusterBuilder cluster(1);
  for (uint16_t i = 0; i < 5; ++i) cluster.AddServer(8 * kGiB, 0, i);
  for (int i = 0; i < 60; ++i) cluster.AddChunk(64 * kMiB, {0});
  cluster.input.chunks = {};
  cluster.input.page = BalanceInput::Page{};
  for (int i = 0; i < 120; ++i) cluster.AddChunk(64 * kMiB, {static_cast<ServerIndex>(1 + i % 2)});
  const BalancePlan plan = PlanBalance(cluster.input);
  for (const size_t giver : {1, 2})
    EXPECT_EQ(plan.used_after[giver], 38 * 64 * kMiB) << "the mean is 36, give or take 2.56";
}

TEST(Planner, WhatIsWithinTheThresholdStays) {
  ClusterBuilder cluster(2);
  std::vector<ServerIndex> all;
  for (uint16_t i = 0; i < 10; ++i) all.push_back(cluster.AddServer(10 * kGiB, 0, i));
  cluster.AddChunks(20000, 3, kMiB, kMiB, all);
  BalancePlan plan = PlanAndCheck(cluster.input);
  EXPECT_LT(plan.spread_before, 0.02);
  EXPECT_TRUE(plan.moves.empty());
  EXPECT_EQ(plan.least_bytes, 0u);
}

TEST(Planner, ServersOfAllSizesAreFilledByTheirCapacity) {
  ClusterBuilder cluster(3);
  std::vector<ServerIndex> all;
  for (uint16_t i = 0; i < 12; ++i) all.push_back(cluster.AddServer((10 + 10 * (i % 4)) * kGiB, 0, i));
  cluster.AddChunks(30000, 2, kMiB, 3 * kMiB, all);  // the same on each, whatever its size
  BalancePlan plan = PlanAndCheck(cluster.input);
  EXPECT_LE(plan.spread_after, 0.02);
  EXPECT_LE(static_cast<double>(plan.bytes), 1.03 * static_cast<double>(plan.least_bytes));
}

TEST(Planner, DrainsTwoOfFiveAndEvensOutInOneGo) {
  ClusterBuilder cluster(4);
  std::vector<ServerIndex> all;
  for (uint16_t i = 0; i < 5; ++i) all.push_back(cluster.AddServer(100 * kGiB, 0, i));
  cluster.AddChunks(5000, 2, kMiB, 10 * kMiB, all);
  cluster.input.servers[1].role = cluster.input.servers[3].role = BalanceRole::kDraining;
  uint64_t there = cluster.input.servers[1].used + cluster.input.servers[3].used;
  BalancePlan plan = PlanAndCheck(cluster.input);
  EXPECT_EQ(plan.stuck, 0u);
  EXPECT_EQ(cluster.input.servers[1].used, 0u);
  EXPECT_EQ(cluster.input.servers[3].used, 0u);
  EXPECT_LE(plan.spread_after, 0.02);
  EXPECT_LE(plan.bytes, there + there / 50);  // hardly anything moves twice
}

TEST(Planner, WhatNobodyCanTakeStaysOnADrainingServer) {
  ClusterBuilder cluster(5);
  std::vector<ServerIndex> all;
  for (uint16_t i = 0; i < 3; ++i) all.push_back(cluster.AddServer(10 * kGiB, 0, i));
  cluster.AddChunks(100, 3, kMiB, kMiB, all);
  cluster.input.servers[0].role = BalanceRole::kDraining;
  BalancePlan plan = PlanAndCheck(cluster.input);
  EXPECT_TRUE(plan.moves.empty());
  EXPECT_EQ(plan.stuck, 100u);
}

TEST(Planner, MendsChunksThatAreOnFewerRacksThanTheyCould) {
  ClusterBuilder cluster(6);
  std::vector<ServerIndex> first;
  for (uint16_t i = 0; i < 4; ++i) first.push_back(cluster.AddServer(100 * kGiB, 0, i));
  cluster.AddChunks(2000, 3, kMiB, 5 * kMiB, first);
  for (uint16_t i = 4; i < 8; ++i) cluster.AddServer(100 * kGiB, i < 6 ? 1 : 2, i);
  BalancePlan plan = PlanAndCheck(cluster.input);
  EXPECT_EQ(plan.misplaced, 0u);
  for (size_t i = 0; i < cluster.input.chunks.size(); ++i) {
    auto replicas = cluster.input.chunks.replicas(i);
    EXPECT_EQ(SpreadOf(cluster.input.servers, {replicas.begin(), replicas.end()}), std::pair(size_t{3}, size_t{3}));
  }
  EXPECT_TRUE(PlanAndCheck(cluster.input).moves.empty());
}

TEST(Planner, AServerFilledByOthersCountsAsFull) {
  ClusterBuilder cluster(7);
  std::vector<ServerIndex> all;
  for (uint16_t i = 0; i < 4; ++i) all.push_back(cluster.AddServer(10 * kGiB, 0, i));
  cluster.AddChunks(3000, 2, kMiB, 5 * kMiB, {0, 1, 2});
  cluster.input.servers[3].room = kGiB;  // somebody's files have the rest
  BalancePlan plan = PlanAndCheck(cluster.input);
  EXPECT_LE(plan.spread_after, 0.02);
  EXPECT_NEAR(static_cast<double>(cluster.input.servers[3].used), kGiB, 0.3 * kGiB);
  EXPECT_TRUE(PlanAndCheck(cluster.input).moves.empty());
}

// A few large chunks on small servers: as even as they allow, and then nothing goes to and fro.
TEST(Planner, StonesComeToRest) {
  for (uint64_t seed = 1; seed < 300; ++seed) {
    ClusterBuilder cluster(seed);
    std::vector<ServerIndex> all;
    size_t servers = 3 + seed % 5;
    for (uint16_t i = 0; i < servers; ++i) all.push_back(cluster.AddServer((1 + cluster.rng() % 3) * kGiB, 0, i));
    cluster.AddChunks(20, 1 + seed % 2, 10 * kMiB, 64 * kMiB, {0, 1, 2});
    double before = PlanAndCheck(cluster.input).spread_before;
    BalancePlan again = PlanAndCheck(cluster.input);
    EXPECT_TRUE(again.moves.empty()) << "seed " << seed;
    EXPECT_LE(again.spread_before, before + 1e-9) << "seed " << seed;
  }
}

// Anything at all: each move is checked, and it ends.
TEST(Planner, AnyClusterKeepsItsCopiesAndItsSpreadAndComesToRest) {
  for (uint64_t seed = 1; seed < 400; ++seed) {
    ClusterBuilder cluster(seed);
    auto& rng = cluster.rng;
    size_t servers = 3 + rng() % 20, racks = 1 + rng() % 5;
    std::vector<ServerIndex> all;
    for (uint16_t i = 0; i < servers; ++i) {
      uint16_t host = static_cast<uint16_t>(rng() % 3 ? i : i / 2);  // some machines run two servers
      BalanceRole role = rng() % 8 == 0    ? BalanceRole::kDraining
                         : rng() % 12 == 0 ? BalanceRole::kClosed
                                           : BalanceRole::kOpen;
      all.push_back(cluster.AddServer((4 + rng() % 12) * kGiB, static_cast<uint16_t>(host % racks), host, role));
    }
    std::vector<ServerIndex> used(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(3 + rng() % (servers - 2)));
    cluster.AddChunks(200 + rng() % 800, 1 + rng() % 3, kMiB / 4, 1 + kMiB * (1 + rng() % 8), used);
    for (int i = 0; i < 6; ++i) {
      BalancePlan plan = PlanAndCheck(cluster.input);
      if (plan.moves.empty()) break;
      EXPECT_LT(i, 5) << "seed " << seed << " never comes to rest";
    }
    if (HasFailure()) break;
  }
}

}  // namespace
}  // namespace shoal
