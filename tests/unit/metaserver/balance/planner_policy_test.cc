// Tests how the balancing planner handles erasure-coded parts and storage classes.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <numeric>
#include <random>
#include <set>

#include "metaserver/balance/planner.h"

namespace shoal {
namespace {

class PlannerWithPolicies : public testing::Test {
 protected:
  using Places = std::vector<ServerIndex>;
  static constexpr uint32_t kPiece = 1 << 20;
  static constexpr ChunkWish kInOneRack{.per_rack = 6, .coded = true}, kInRacks{.per_rack = 2, .coded = true};

  void AddServers(size_t count, uint16_t rack = 0, ClassIndex storage_class = 0) {
    while (count-- > 0) {
      const auto host = static_cast<uint16_t>(input.servers.size());
      const uint64_t size = 1000ull * kPiece;
      input.servers.push_back({ServerId(host + 1u), rack, host, BalanceRole::kOpen, size, 0, size, storage_class});
    }
  }
  void AddChunks(size_t count, const Places& on, ChunkWish wish) {
    for (size_t i = 0; i < count; ++i) input.chunks.Add(ChunkId(input.chunks.size()), kPiece, on, wish);
    for (ServerIndex s : on) {
      input.servers[s].used += count * kPiece;
      input.servers[s].room -= count * kPiece;
    }
  }
  double Pieces(size_t server) const { return static_cast<double>(input.servers[server].used) / kPiece; }
  uint32_t TooManyInRacks(std::span<const ServerIndex> on, uint32_t limit) const {
    std::map<uint16_t, uint32_t> in_rack;
    uint32_t excess = 0;
    for (ServerIndex s : on) excess += ++in_rack[input.servers[s].rack] > limit;
    return excess;
  }
  // Makes a plan, and checks the placement rules after each of its moves, because a plan may be abandoned after any
  // move.
  BalancePlan Plan() {
    ChunkTable chunks = input.chunks;
    BalancePlan plan = PlanBalance(input);
    for (const PlannedMove& move : plan.moves) {
      const ChunkWish wish = chunks.wish(move.chunk.value);
      const std::span<ServerIndex> on = chunks.replicas(move.chunk.value);
      const uint32_t before = TooManyInRacks(on, wish.per_rack);
      std::ranges::replace(on, move.from, move.to);
      const bool may_worsen = !wish.coded && move.reason == MoveReason::kDrain;
      EXPECT_TRUE(may_worsen || TooManyInRacks(on, wish.per_rack) <= before);
      const BalanceServer& to = input.servers[move.to];
      const auto on_host = std::ranges::count_if(on, [&](ServerIndex s) { return input.servers[s].host == to.host; });
      EXPECT_TRUE(!wish.coded || (move.part && on_host == 1));
    }
    return plan;
  }

  BalanceInput input;
};

TEST_F(PlannerWithPolicies, PartsFillNewServers) {
  AddServers(11);
  AddChunks(600, {0, 1, 2, 3, 4, 5}, kInOneRack);
  Plan();
  for (size_t s = 6; s < 11; ++s) EXPECT_NEAR(Pieces(s), 300, 30);
}

TEST_F(PlannerWithPolicies, CrowdedMachinesAndRacksAreMended) {
  AddServers(6, 0);
  AddServers(2, 1);
  AddServers(2, 2);
  input.servers[1].host = 0;
  AddChunks(10, {0, 1, 2, 3, 4, 5}, kInRacks);
  const BalancePlan plan = Plan();
  EXPECT_EQ(plan.misplaced, 0u);
  EXPECT_EQ(plan.moves.size(), 40u);
}

TEST_F(PlannerWithPolicies, ADrainBreaksNoRuleOfParts) {
  for (uint16_t rack = 0; rack < 3; ++rack) AddServers(2, rack);
  AddServers(1, 1);
  AddServers(1, 0);
  input.servers[7].host = 1;
  input.servers[0].role = BalanceRole::kDraining;
  AddChunks(3, {0, 1, 2, 3, 4, 5}, kInRacks);
  AddChunks(5, {0, 1, 2, 3, 4, 5}, {.per_rack = 2, .coded = true, .converts = true});
  const BalancePlan plan = Plan();
  EXPECT_EQ(plan.stuck, 3u);
  EXPECT_EQ(plan.to_convert, 5u);
  input.servers[7].host = 0;
  EXPECT_EQ(Plan().moves.size(), 8u);
}

TEST_F(PlannerWithPolicies, EachClassIsLevelledByItself) {
  AddServers(4, 0, 1);
  AddServers(4, 0, 2);
  AddChunks(800, {0, 1, 2}, {});
  AddChunks(200, {4, 5, 6}, {});
  Plan();
  for (size_t s = 0; s < 8; ++s) EXPECT_NEAR(Pieces(s), s < 4 ? 600 : 150, 20);
}

TEST_F(PlannerWithPolicies, ReplicasMoveToTheirClassOnceUnlessPausedOrAboutToBeCoded) {
  AddServers(3, 0, 1);
  AddServers(5, 0, 2);
  AddChunks(500, {0, 1, 2}, {.storage_class = 2});
  AddChunks(100, {0, 1, 2}, {.storage_class = 2, .converts = true});
  input.class_moves = false;
  EXPECT_EQ(Plan().moves.size(), 0u);
  input.class_moves = true;
  EXPECT_EQ(Plan().moves.size(), 1500u);
  for (size_t s = 0; s < 8; ++s) EXPECT_NEAR(Pieces(s), s < 3 ? 100 : 300, 20);
}

TEST_F(PlannerWithPolicies, AReplicaThatLeavesAFullClassMakesNoRoomForTheNext) {
  AddServers(3, 0, 1);
  AddServers(3, 0, 2);
  AddChunks(990, {0, 1, 2}, {.storage_class = 1});
  AddChunks(10, {0, 1, 2}, {.storage_class = 2});
  const BalancePlan plan = Plan();
  EXPECT_EQ(plan.moves.size(), 30u);
  for (const PlannedMove& move : plan.moves) ASSERT_EQ(input.servers[move.to].storage_class, 2);
}

TEST_F(PlannerWithPolicies, ADrainLeavesTheClassOnlyIfItMust) {
  AddServers(4, 0, 1);
  AddServers(1, 0, 2);
  AddChunks(100, {0, 1, 2}, {.storage_class = 1});
  for (size_t s : {0u, 1u}) {
    input.servers[s].role = BalanceRole::kDraining;
    EXPECT_EQ(Plan().stuck, 0u);
    EXPECT_EQ(Pieces(4), s == 0 ? 0 : 100);
  }
}

TEST_F(PlannerWithPolicies, PlansComeToRestOnRandomClusters) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    std::mt19937_64 rng(seed);
    input = {};
    AddServers(7 + rng() % 12);
    for (BalanceServer& s : input.servers) {
      s.host = static_cast<uint16_t>(rng() % 16);
      s.rack = static_cast<uint16_t>(s.host % (1 + seed % 4));
      s.storage_class = static_cast<ClassIndex>(s.id.value % 3);
      if (rng() % 5 == 0) s.role = rng() % 2 ? BalanceRole::kDraining : BalanceRole::kClosed;
    }
    Places all(input.servers.size());
    std::iota(all.begin(), all.end(), ServerIndex{0});
    for (int i = 0; i < 20; ++i) {
      std::shuffle(all.begin(), all.end(), rng);
      ChunkWish wish = rng() % 2 ? kInRacks : ChunkWish();
      wish.storage_class = static_cast<ClassIndex>(rng() % 3);
      AddChunks(10, Places(all.begin(), all.begin() + (wish.coded ? 6 : 3)), wish);
    }
    for (int plans = 0; !Plan().moves.empty(); ++plans) ASSERT_LT(plans, 5) << "seed " << seed;
  }
}

}  // namespace
}  // namespace shoal
