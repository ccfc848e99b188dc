#include "metaserver/balance/paged_planner.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <set>

#include "metaserver/placement/copysets.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kReplicaBytes = 64 << 20;
constexpr size_t kOnePlan = SIZE_MAX;

// A simulated cluster whose chunks have equal size and three replicas each, placed on neighbouring servers as Copysets
// orders them. A chunk's id is its index in `places` plus 1.
class PagedCluster : public ChunkSource {
 public:
  // Creates `count` servers, sized so that on average the fraction `fill` of each is used.
  PagedCluster(size_t count, size_t chunks, uint16_t racks, double fill = 0.5) : racks_(racks) {
    capacity_ = static_cast<uint64_t>(3.0 * kReplicaBytes * static_cast<double>(chunks) / fill) / count;
    std::vector<ServerId> ids;
    for (size_t i = 0; i < count; ++i) ids.push_back(AddServer().id);
    const Copysets copysets(ids);
    for (size_t i = 0; i < chunks; ++i) {
      std::vector<ServerIndex> on{static_cast<ServerIndex>(i % count)};
      const auto fits = [&](ServerIndex t) {
        return std::ranges::none_of(on, [&](ServerIndex s) { return servers[s].rack == servers[t].rack; });
      };
      const size_t ring = copysets.rings() ? rng_() % copysets.rings() : 0;
      while (on.size() < 3) {
        const auto any = static_cast<ServerIndex>(rng_() % count);
        if (copysets.rings()) on.push_back(*copysets.After(ring, on.back(), fits));
        else if (fits(any)) on.push_back(any);
      }
      for (const ServerIndex s : on) Count(s, 1);
      places.push_back(std::move(on));
    }
  }
  BalanceServer& AddServer() {
    const auto number = static_cast<uint16_t>(servers.size());
    return servers.emplace_back(BalanceServer{.id = ServerId(number + 1u),
                                              .rack = static_cast<uint16_t>(number % racks_),
                                              .host = number,
                                              .capacity = capacity_,
                                              .room = capacity_});
  }

  Result<ChunkId> ReadFrom(ChunkId first, size_t most, ChunkTable* table) override {
    size_t id = std::max<size_t>(first.value, 1);
    for (; id <= places.size() && most > 0; ++id, --most) Add(ChunkId(id), table);
    return ChunkId(id <= places.size() ? id : 0);
  }
  Result<std::vector<ChunkId>> ListOn(ServerId server, ChunkId first, size_t most) override {
    std::vector<ChunkId> ids;
    for (size_t id = std::max<size_t>(first.value, 1); id <= places.size() && ids.size() < most; ++id) {
      for (const ServerIndex s : places[id - 1]) {
        if (s + 1u == server.value) ids.emplace_back(id);
      }
    }
    return ids;
  }
  Status Read(std::span<const ChunkId> ids, ChunkTable* table) override {
    for (const ChunkId id : ids) Add(id, table);
    return {};
  }

  // Makes a plan and carries it out.
  PagedPlan Step(PagedPlanner& planner) {
    BalanceInput input{.servers = servers, .seed = rng_()};
    PagedPlan plan = *planner.Next(*this, places.size(), input);
    for (const PlannedMove& move : plan.moves) {
      std::vector<ServerIndex>& on = places[move.chunk.value - 1];
      EXPECT_EQ(std::ranges::count(on, move.from), 1);
      EXPECT_EQ(std::ranges::count(on, move.to), 0);
      std::ranges::replace(on, move.from, move.to);
      Count(move.from, -1);
      Count(move.to, 1);
      ++moved;
    }
    return plan;
  }
  // Makes and carries out plans until the planner finds nothing more to move. Returns that last, empty plan.
  PagedPlan Settle(PagedPlanner& planner) {
    for (int plans = 0; plans < 200; ++plans) {
      if (PagedPlan plan = Step(planner); plan.moves.empty() && plan.complete) return plan;
    }
    ADD_FAILURE() << "it does not come to rest";
    return {};
  }
  // Returns the number of distinct server triples that hold all replicas of some chunk, as a fraction of all possible
  // triples of the servers that accept replicas.
  double ShareOfTriples() const {
    std::set<std::vector<ServerIndex>> triples;
    for (std::vector<ServerIndex> on : places) {
      std::ranges::sort(on);
      triples.insert(std::move(on));
    }
    const auto n = static_cast<double>(std::ranges::count(servers, BalanceRole::kOpen, &BalanceServer::role));
    return static_cast<double>(triples.size()) / (n * (n - 1) * (n - 2) / 6);
  }

  std::vector<BalanceServer> servers;
  std::vector<std::vector<ServerIndex>> places;
  size_t read = 0, most_in_memory = 0, moved = 0;

 private:
  void Add(ChunkId id, ChunkTable* table) {
    table->Add(id, kReplicaBytes, places[id.value - 1]);
    ++read;
    most_in_memory = std::max(most_in_memory, table->size());
  }
  void Count(ServerIndex s, int replicas) {
    servers[s].replicas += static_cast<uint64_t>(replicas);
    servers[s].used = servers[s].replicas * kReplicaBytes;
    servers[s].room = servers[s].capacity - servers[s].used;
  }

  const uint16_t racks_;
  uint64_t capacity_ = 0;
  std::mt19937_64 rng_{1};
};

TEST(PagedPlannerTest, AJoinAndADrainKeepToCopysets) {
  for (const size_t page : {kOnePlan, size_t{2000}}) {
    for (const uint16_t racks : {uint16_t{10}, uint16_t{1000}}) {
      SCOPED_TRACE(testing::Message() << "page " << page << ", racks " << racks);
      PagedCluster cluster(100, 20'000, racks);
      PagedPlanner planner(page);
      cluster.Settle(planner);
      const double before = cluster.ShareOfTriples();
      cluster.moved = 0;
      cluster.AddServer();
      EXPECT_LE(cluster.Settle(planner).spread_before, 0.02);
      EXPECT_LT(cluster.moved, cluster.servers.back().replicas * 5 / 4);
      cluster.servers[17].role = BalanceRole::kDraining;
      EXPECT_LE(cluster.Settle(planner).spread_before, 0.02);
      EXPECT_EQ(cluster.servers[17].replicas, 0u);
      printf("triples: %.2f %% before, %.2f %% after\n", 100 * before, 100 * cluster.ShareOfTriples());
      EXPECT_LT(cluster.ShareOfTriples(), 0.02);
      EXPECT_LT(cluster.ShareOfTriples(), before + 0.002) << "moves to any servers would add 0.007";
      EXPECT_LE(cluster.most_in_memory, page);
    }
  }
}

TEST(PagedPlannerTest, TheDrainOfARackReadsOnlyItsChunksAndKnowsWhatIsLeft) {
  constexpr size_t kPage = 1000, kRacks = 50;
  PagedCluster cluster(1000, 60'000, kRacks);
  uint64_t to_move = 0;
  for (BalanceServer& s : cluster.servers) {
    if (s.rack != 3) continue;
    s.role = BalanceRole::kDraining;
    to_move += s.replicas;
  }
  PagedPlanner planner(kPage);
  const PagedPlan first = cluster.Step(planner);
  EXPECT_EQ(first.moves.size(), kPage);
  std::map<ServerIndex, size_t> by_giver;
  for (const PlannedMove& move : first.moves) ++by_giver[move.from];
  EXPECT_EQ(by_giver.size(), cluster.servers.size() / kRacks);
  EXPECT_EQ(first.all.chunks, to_move);
  EXPECT_NEAR(static_cast<double>(first.all.bytes) / kReplicaBytes, static_cast<double>(to_move), 10);

  const auto drains = [](const BalanceServer& s) { return s.role == BalanceRole::kDraining && s.replicas > 0; };
  for (int plans = 0; std::ranges::any_of(cluster.servers, drains); ++plans) {
    ASSERT_LT(plans, 10);
    cluster.Step(planner);
  }
  EXPECT_LE(cluster.read, to_move + kPage);
  EXPECT_LE(cluster.most_in_memory, kPage);
}

TEST(PagedPlannerTest, APlanTakesNoMoreFromAServerThanItCanMove) {
  PagedCluster cluster(4, 50'000, 1000);
  cluster.servers[0].role = BalanceRole::kDraining;
  const uint64_t to_move = cluster.servers[0].replicas;
  PagedPlanner planner(45'000);
  const PagedPlan plan = cluster.Step(planner);
  EXPECT_NEAR(static_cast<double>(plan.bytes >> 30), 2048, 1);
  EXPECT_EQ(plan.all.chunks, to_move);
}

TEST(PagedPlannerTest, LargeAndManyNewServersFill) {
  for (const size_t servers : {size_t{6}, size_t{40}}) {
    for (const size_t page : {kOnePlan, size_t{200}}) {
      SCOPED_TRACE(testing::Message() << servers << " servers, page " << page);
      PagedCluster cluster(servers, 4000, 1000);
      PagedPlanner planner(page);
      BalanceServer& large = cluster.AddServer();
      large.room = large.capacity *= 3;
      cluster.Settle(planner);
      for (size_t i = 0; i < servers / 2; ++i) cluster.AddServer();
      cluster.moved = 0;
      const PagedPlan first = cluster.Step(planner);
      EXPECT_LE(cluster.Settle(planner).spread_before, 0.02);
      EXPECT_NEAR(static_cast<double>(first.all.chunks) / static_cast<double>(cluster.moved), 1, 0.25);
    }
  }
}

TEST(PagedPlannerTest, ReplicasThatCantMoveAreCountedAndHideNoOthers) {
  PagedCluster cluster(3, 1000, 1000);
  for (size_t i = 900; i < 1000; ++i) cluster.places[i] = {0, 1};
  cluster.servers[0].role = BalanceRole::kDraining;
  PagedPlanner planner(64);
  EXPECT_EQ(cluster.Settle(planner).stuck, 900u);
  EXPECT_EQ(cluster.moved, 100u);
}

TEST(PagedPlannerTest, AChangeDuringALapTakesAnother) {
  PagedCluster cluster(6, 1000, 1000);
  for (BalanceServer& s : cluster.servers) s.rack = 0;
  PagedPlanner planner(64);
  EXPECT_FALSE(cluster.Step(planner).complete);
  for (size_t s = 3; s < 6; ++s) cluster.servers[s].rack = 1;
  planner.Changed();
  cluster.Settle(planner);
  const auto is_in_first = [](ServerIndex s) { return s < 3; };
  for (const auto& on : cluster.places) EXPECT_NE(std::ranges::count_if(on, is_in_first) % 3, 0);
}

}  // namespace
}  // namespace shoal::meta
