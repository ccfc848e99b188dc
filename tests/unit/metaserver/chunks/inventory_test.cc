// Tests inventories, which compare a chunkserver's replicas with the metadata. They must find each
// difference, and burden the metaserver's event loop only with the differences.
#include "common/cluster/inventory.h"

#include <gtest/gtest.h>

#include <random>

#include "common/cluster/compare_replicas.h"
#include "metaserver/control/expected_replicas.h"
#include "metaserver/registry/metrics.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kMadeUp = 1ull << 40;  // chunk ids from here on are invented by the tests, and belong to no file

class Inventories : public testing::Test {
 protected:
  // Adds `count` chunks, with ids from `first`, to the metaserver's index of `server`'s replicas. If `written` is set,
  // the server also gets the replicas.
  void MakeUp(FakeServer& server, uint64_t first, uint64_t count, bool written = true) {
    for (uint64_t begin = first; begin < first + count; begin += 100) {
      const uint64_t end = std::min(begin + 100, first + count);
      cluster.loop.Sync([&] {
        for (uint64_t id = begin; written && id < end; ++id) server.replicas[id] = FakeReplica{.instance = id};
      });
      ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
        for (uint64_t id = begin; id < end; ++id) {
          auto* index = view.Put<pb::ByServerRecord>(ByServerKey(ServerId(server.id), ChunkId(id)));
          index->set_instance(id);
          index->set_version(1);
        }
        return {};
      }));
    }
  }
  bool AllHaveReported() {
    pb::StatPathRequest request;
    *request.mutable_caller() = client->caller();
    request.set_inode(inode);
    const auto file = client->Call<pb::StatPathResponse>(pb::STAT_PATH, request);
    return file && file->not_known().empty();
  }
  bool AwaitReports() {
    return test::Eventually([this] { return AllHaveReported(); });
  }
  void CompareAll() {
    for (auto& server : cluster.servers) server->SayReady();
    ASSERT_TRUE(AwaitReports());
  }
  // Sets up three servers, and a file with one written chunk that is on all three.
  void SetUp() override {
    for (int i = 0; i < 3; i++) cluster.AddServer();
    client = &cluster.AddClient();
    inode = client->Create("file");
    extent = client->Grant(inode).value();
    cluster.Materialize(extent);
    ASSERT_TRUE(client->Commit(inode, extent, 4096));
  }
  void Restart() {
    cluster.RestartMeta();
    for (auto& server : cluster.servers) server->Connect();
    client->Connect({inode});
  }
  ChunkMetrics counters() { return ChunkMetrics(cluster.core->parts().env.metrics); }
  bool IsRecoveredSoon() {
    return test::Eventually([this] { return cluster.Chunk(extent.chunk()).version() > 1; });
  }
  FakeServer& first() { return *cluster.servers[0]; }

  FakeCluster cluster;
  FakeClient* client = nullptr;
  uint64_t inode = 0;
  pb::Extent extent;
};

// Only the 300 chunks that are allocated but not yet on their server may need individual examination, however many
// replicas match. 20,000 replicas are more than the inventory compares in one page.
TEST_F(Inventories, JudgeAsMuchAfterARestartWithTenTimesTheReplicas) {
  constexpr uint64_t kBeingWritten = 300;
  MakeUp(first(), 2 * kMadeUp, kBeingWritten, false);
  for (const uint64_t replicas : {2000, 20'000}) {
    MakeUp(first(), kMadeUp, replicas);
    Restart();
    CompareAll();
    EXPECT_EQ(counters().compared_replicas.value(), replicas + kBeingWritten + 3);
    EXPECT_EQ(counters().judged_replicas.value(), kBeingWritten);
  }
}

TEST_F(Inventories, DoNotJudgeWhatWaitsForItsDeletion) {
  cluster.options.drop_delay = 600s;
  Restart();
  ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
    for (uint64_t id = kMadeUp; id < kMadeUp + 600; id += 2) {
      auto* drop = view.Put<pb::DropRecord>(DropKey(ServerId(first().id), ChunkId(id), InstanceId(id)));
      drop->set_version(1);
      drop->set_since_ns(view.now_ns());
      auto* kept = view.Put<pb::UnknownRecord>(UnknownKey(ServerId(first().id), ChunkId(id + 1), InstanceId(id + 1)));
      kept->set_version(1);
      kept->set_until_ns(INT64_MAX);
    }
    return {};
  }));
  cluster.loop.Sync([&] {  // the server has already deleted the first 100 of these replicas
    for (uint64_t id = kMadeUp + 100; id < kMadeUp + 600; ++id) first().replicas[id] = FakeReplica{.instance = id};
  });
  CompareAll();
  EXPECT_EQ(counters().judged_replicas.value(), 0u);
}

TEST_F(Inventories, FindAMissingReplica) {
  cluster.loop.Sync([&] { first().replicas.clear(); });
  first().SayReady();
  EXPECT_TRUE(IsRecoveredSoon());
}

TEST_F(Inventories, FindAReplicaThatIsAheadOfItsRecord) {
  cluster.loop.Sync([&] { first().replicas[extent.chunk()].version = 2; });
  first().SayReady();
  EXPECT_TRUE(IsRecoveredSoon());
}

TEST_F(Inventories, KeepUnknownReplicasAtBothEndsOfTheIds) {
  cluster.loop.Sync([&] {
    for (const uint64_t id : {uint64_t{0}, kMadeUp, UINT64_MAX}) first().replicas[id] = FakeReplica{.instance = 77};
  });
  CompareAll();
  EXPECT_EQ(counters().unknown_replicas.value(), 3);
  CompareAll();
  EXPECT_EQ(counters().unknown_replicas.value(), 3) << "a second inventory finds the same ones";
}

TEST_F(Inventories, FindsABadReplicaThatHasTheRightVersion) {
  cluster.loop.Sync([&] { first().replicas[extent.chunk()].bad = true; });
  first().SayReady();
  EXPECT_TRUE(IsRecoveredSoon());
}

TEST_F(Inventories, RepeatsOnlyThePageThatTimedOut) {
  MakeUp(first(), kMadeUp, 20'000);
  cluster.loop.Sync([&] {
    first().orders.clear();
    first().on_order = [this](const std::string& order) {
      if (order == "compare from 0") first().fail[pb::COMPARE_REPLICAS] = {ErrorCode::kTimeout, ErrorCode::kNotReady};
    };
  });
  CompareAll();
  EXPECT_EQ(first().TakeOrders().size(), 2u);
  EXPECT_EQ(counters().compared_replicas.value(), 20'003u);
}

TEST_F(Inventories, StaysOpenUntilTheServerSaysWhetherItHasAReplica) {
  cluster.loop.Sync([&] {
    first().replicas.clear();
    first().fail[pb::VERIFY_CHUNK].assign(1000, ErrorCode::kOverloaded);
  });
  for (auto& server : cluster.servers) server->SayReady();
  ASSERT_TRUE(cluster.Eventually([&] { return first().fail[pb::VERIFY_CHUNK].size() <= 998; }));
  EXPECT_FALSE(AllHaveReported());
  bool wanted = true;
  ASSERT_EQ(first().Heartbeat(&wanted), ErrorCode::kOk);
  EXPECT_FALSE(wanted) << "it does not start over";
  cluster.loop.Sync([&] { first().fail.clear(); });
  EXPECT_TRUE(IsRecoveredSoon());
  EXPECT_TRUE(AwaitReports());
}

TEST_F(Inventories, ARepeatedPageCountsItsUnknownReplicasOnce) {
  cluster.loop.Sync([&] {
    first().replicas = {{kMadeUp, FakeReplica{.instance = 77}}};
    first().fail[pb::VERIFY_CHUNK].assign(2, ErrorCode::kOverloaded);
  });
  for (auto& server : cluster.servers) server->SayReady();
  ASSERT_TRUE(IsRecoveredSoon());
  ASSERT_TRUE(AwaitReports());
  EXPECT_EQ(counters().unknown_replicas.value(), 1);
}

TEST_F(Inventories, ServersBeyondTheTurnsWaitAndKeepTheirLeases) {
  while (cluster.servers.size() < 8) cluster.AddServer();
  for (auto& server : cluster.servers) {
    cluster.loop.Sync([&] { server->ignore.insert(pb::COMPARE_REPLICAS); });
    server->SayReady();
  }
  FakeServer& ninth = cluster.AddServer();
  ninth.SayReady();
  bool wanted = true;
  ASSERT_EQ(ninth.Heartbeat(&wanted), ErrorCode::kOk);
  EXPECT_FALSE(wanted);
  EXPECT_GT(ninth.lease_ms, 0u);
  EXPECT_TRUE(ninth.TakeOrders().empty());
  first().Die();
  EXPECT_TRUE(cluster.Eventually([&] { return !ninth.orders.empty(); }));
}

// Checks the chunkserver's and the metaserver's halves of the comparison against a model. There are more differences
// than fit in one response, both within one id range and across ranges.
TEST(ExpectedReplicas, SubtractionLeavesExactlyTheDifferences) {
  std::mt19937_64 random(7);
  for (const uint64_t one_in : {1, 3, 1000}) {
    std::vector<ExpectedReplica> records;
    std::vector<pb::ReplicaReport> have;
    std::set<uint64_t> reported, missing;
    for (uint64_t id = 1; id <= 20'000; ++id) {
      enum { kAbsent, kUnknown, kOld, kBad, kReplaced, kEqual };
      const uint64_t how = id > 9000 && id < 14'000 ? uint64_t{kUnknown}
                           : random() % one_in      ? uint64_t{kEqual}
                                                    : random() % 5;
      if (how != kUnknown) records.push_back({id, id, 2, true});
      if (how == kAbsent || how == kReplaced) missing.insert(id);
      if (how == kAbsent) continue;
      if (how != kEqual) reported.insert(id);
      pb::ReplicaReport& report = have.emplace_back();
      report.set_chunk(id);
      report.set_instance(how == kReplaced ? id + 1 : id);
      report.set_version(how == kOld ? 1 : 2);
      report.set_bad(how == kBad);
    }
    auto list = [&](ChunkId from, size_t max) {
      const auto begin = std::ranges::lower_bound(have, from.value, {}, &pb::ReplicaReport::chunk);
      return std::vector<pb::ReplicaReport>(begin, begin + std::min(have.end() - begin, static_cast<ptrdiff_t>(max)));
    };
    for (ExpectedPage page{{0, 0}}; page.span.last != UINT64_MAX;) {
      page.span = {page.span.last + 1, UINT64_MAX};
      page.replicas.assign(std::ranges::lower_bound(records, page.span.first, {}, &ExpectedReplica::chunk),
                           records.end());
      const pb::CompareReplicasRequest request = DigestRanges(page);
      const pb::CompareReplicasResponse response = CompareReplicas(request, list).value();
      ASSERT_LT(response.replicas_size(), static_cast<int>(2 * request.most()));
      const ReplicaDifferences differences = SubtractRanges(request, response, &page).value();
      for (const pb::ReplicaReport* report : differences.reported) ASSERT_EQ(reported.erase(report->chunk()), 1u);
      for (const ExpectedReplica& replica : differences.missing) ASSERT_EQ(missing.erase(replica.chunk), 1u);
    }
    EXPECT_TRUE(reported.empty() && missing.empty()) << one_in;
  }
}

TEST(ExpectedReplicas, AnAnswerThatIsCutShortHasAllReplicasOfItsLastChunk) {
  std::vector<pb::ReplicaReport> have(3);
  for (uint64_t i = 0; i < have.size(); ++i) {
    have[i].set_chunk(5 + i / 2);
    have[i].set_instance(i + 1);
    have[i].set_version(1);
  }
  ExpectedPage page{{}, {{5, 2, 1, true}, {6, 3, 1, true}}};
  pb::CompareReplicasRequest request = DigestRanges(page);
  request.set_most(1);
  const auto response = CompareReplicas(request, [&](ChunkId, size_t) { return have; }).value();
  EXPECT_EQ(response.last(), 5u);
  const ReplicaDifferences differences = SubtractRanges(request, response, &page).value();
  EXPECT_TRUE(differences.missing.empty());
  ASSERT_EQ(differences.reported.size(), 1u);
  EXPECT_EQ(differences.reported[0]->instance(), 1u);
}

TEST(ExpectedReplicas, AnAnswerAboutOtherRangesIsRefused) {
  auto fits = [](uint64_t last, std::vector<uint32_t> differing) {
    ExpectedPage page{{10, 20}, {{15, 1, 1, true}}};
    pb::CompareReplicasResponse response;
    response.set_last(last);
    response.mutable_differing()->Add(differing.begin(), differing.end());
    return SubtractRanges(DigestRanges(page), response, &page).has_value();
  };
  EXPECT_TRUE(fits(20, {}));
  EXPECT_TRUE(fits(12, {0}));
  EXPECT_FALSE(fits(12, {}));
  EXPECT_FALSE(fits(9, {0}));
  EXPECT_FALSE(fits(21, {}));
  EXPECT_FALSE(fits(20, {1}));
  EXPECT_FALSE(fits(20, {0, 0}));
}

}  // namespace
}  // namespace shoal::meta
