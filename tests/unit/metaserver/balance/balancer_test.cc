// The balancer and the drain of servers, with scripted chunkservers.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <thread>

#include "common/base/test_cap.h"
#include "common/proto/balance.pb.h"
#include "common/proto/events.pb.h"
#include "common/proto/policy.pb.h"
#include "common/proto/servers.pb.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kReplica = kChunkSize + (16 << 10) + 32 * 4096;  // on a disk
constexpr uint32_t kCopies = 2;

class BalancerTest : public testing::Test {
 protected:
  BalancerTest() {
    cluster.options.balance = true;
    cluster.options.heartbeat_interval = 100ms;
    Status set = cluster.Execute([](View& view) -> Status {
      TRY_ASSIGN(const pb::InodeRecord* root, view.GetInode(kRootInode));
      if (root) view.MutableInode(kRootInode)->set_copies(kCopies);
      return {};
    });
    EXPECT_TRUE(set);
    cluster.RestartMeta();
  }
  FakeServer& AddServer(std::string rack = {}, uint64_t capacity = 8ull << 30) {
    cluster.servers.push_back(std::make_unique<FakeServer>(cluster, fmt::format("s{}", cluster.servers.size() + 1)));
    FakeServer& server = *cluster.servers.back();
    server.rack = std::move(rack);
    server.capacity = server.free = capacity;
    server.replica_bytes = kReplica;
    server.Connect();
    server.SendInventory();
    return server;
  }
  void AddFiles(int count) {
    if (!client) {
      client = &cluster.AddClient();
      pb::RebalanceRequest request;
      request.set_action(pb::RebalanceRequest::SET);
      request.set_rate(1ull << 30);  // 16 chunks a second
      EXPECT_TRUE(client->Call<pb::RebalanceResponse>(pb::REBALANCE, request));
    }
    for (int i = 0; i < count; ++i) {
      uint64_t inode = client->Create(fmt::format("file {}", files.size()));
      auto extent = client->Grant(inode);
      ASSERT_TRUE(extent) << ToString(extent.error());
      cluster.Materialize(*extent);
      ASSERT_TRUE(client->Commit(inode, *extent, kChunkSize));
      files.push_back(extent->chunk());
      // Else the server whose heartbeat comes first looks the fullest, and may get almost nothing.
      for (const pb::Replica& r : extent->replicas()) ASSERT_EQ(cluster.server(r.server()).Heartbeat(), ErrorCode::kOk);
    }
  }
  pb::RebalanceResponse Ask(pb::RebalanceRequest::Action action = pb::RebalanceRequest::STATUS) {
    pb::RebalanceRequest request;
    request.set_action(action);
    auto response = client->Call<pb::RebalanceResponse>(pb::REBALANCE, request);
    EXPECT_TRUE(response) << ToString(response.error());
    return response ? *response : pb::RebalanceResponse();
  }
  pb::ChangeServerResponse Drain(const FakeServer& server, bool drain = true) {
    pb::ChangeServerRequest request;
    request.set_change(drain ? pb::ChangeServerRequest::DRAIN : pb::ChangeServerRequest::UNDRAIN);
    request.set_server(server.name);
    auto response = client->Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request);
    EXPECT_TRUE(response) << ToString(response.error());
    return response ? *response : pb::ChangeServerResponse();
  }
  std::string StateOf(const pb::RebalanceResponse& status, const FakeServer& server) {
    for (const pb::BalancedServer& s : status.servers()) {
      if (s.name() == server.name) return s.state();
    }
    return "unknown";
  }
  // At one instant: every chunk's record names enough replicas that are really there.
  void CheckCopies() {
    Status checked = cluster.Execute([this](View& view) -> Status {
      for (uint64_t chunk : files) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(chunk)));
      for (uint64_t chunk : files) {
        TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(chunk)));
        uint32_t there = 0;
        for (int i = 0; record && i < record->replicas_size(); i++) {
          const FakeServer& server = cluster.server(record->replicas(i).server());
          auto replica = server.replicas.find(chunk);
          there += replica != server.replicas.end() && replica->second.instance == record->replicas(i).instance() &&
                   replica->second.version >= record->version();
        }
        EXPECT_GE(there, kCopies) << "chunk " << chunk;
      }
      return {};
    });
    EXPECT_TRUE(checked);
  }
  // Until `done` holds for the status, while the copies are checked all the time.
  pb::RebalanceResponse Until(std::function<bool(const pb::RebalanceResponse&)> done) {
    auto deadline = std::chrono::steady_clock::now() + 30s;
    for (;;) {
      pb::RebalanceResponse status = Ask();
      CheckCopies();
      if (done(status) || HasFailure()) return status;
      if (std::chrono::steady_clock::now() > deadline) {
        ADD_FAILURE() << "in vain: " << status.DebugString();
        return status;
      }
      std::this_thread::sleep_for(10ms);
    }
  }
  size_t Replicas(const FakeServer& server) {
    size_t n = 0;
    cluster.loop.Sync([&] { n = server.replicas.size(); });
    return n;
  }

  FakeCluster cluster;
  FakeClient* client = nullptr;
  std::vector<uint64_t> files;  // the chunk of each
};

bool IsBalanced(const pb::RebalanceResponse& status) { return status.state() == "balanced" && status.settled(); }

TEST_F(BalancerTest, FillsNewServersAndComesToRest) {
  for (int i = 0; i < 3; ++i) AddServer();
  AddFiles(90);  // 5.6 GiB twice
  Until(IsBalanced);
  for (int i = 0; i < 2; ++i) AddServer();
  pb::RebalanceResponse moving = Until([](const auto& status) { return status.state() == "moving"; });
  EXPECT_GT(moving.left_chunks(), 0u);
  EXPECT_GT(moving.farthest(), 0.02);
  pb::RebalanceResponse done = Until(IsBalanced);
  EXPECT_LE(done.farthest(), 0.02);
  EXPECT_EQ(done.left_chunks(), 0u);
  EXPECT_EQ(done.failed(), 0u);
  EXPECT_GE(done.moved_bytes(), done.least_bytes());
  EXPECT_LE(done.moved_bytes(), done.least_bytes() + 3 * kReplica);
  size_t all = 0;
  for (auto& server : cluster.servers) {
    EXPECT_NEAR(static_cast<double>(Replicas(*server)), 36, 3);
    all += Replicas(*server);
  }
  EXPECT_EQ(all, 180u);  // nothing is left over
  cluster.loop.Sync([&] {
    for (auto& server : cluster.servers) server->orders.clear();
  });
  std::this_thread::sleep_for(2s);  // nothing may happen
  for (auto& server : cluster.servers) EXPECT_TRUE(server->TakeOrders().empty());
}

TEST_F(BalancerTest, DrainsAServerAcrossARestartAndTakesItBack) {
  for (int i = 0; i < 4; ++i) AddServer();
  AddFiles(40);
  FakeServer& server = *cluster.servers[1];
  EXPECT_TRUE(Drain(server).servers(0).draining());
  Until([&](const auto& status) { return status.moved_chunks() > 2; });
  cluster.StopMeta();
  cluster.StartMeta();
  for (auto& s : cluster.servers) s->Connect();
  client->Connect();
  pb::RebalanceResponse done = Until([&](const auto& status) { return StateOf(status, server) == "drained"; });
  EXPECT_TRUE(cluster.Eventually([&] { return server.replicas.empty(); }));
  AddFiles(10);
  EXPECT_EQ(Replicas(server), 0u);  // nothing new
  EXPECT_FALSE(Drain(server, false).servers(0).draining());
  Until(IsBalanced);
  EXPECT_GT(Replicas(server), 15u);
}

TEST_F(BalancerTest, AFullHotClassEvictsWhileAColdServerDrains) {
  const auto add_server = [this](const char* storage_class) {
    pb::ChangeServerRequest request;
    request.set_change(pb::ChangeServerRequest::SET_CLASS);
    request.set_server(AddServer().name);
    request.set_storage_class(storage_class);
    EXPECT_TRUE(client->Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request));
  };
  AddFiles(0);
  for (const char* storage_class : {"hdd", "hdd", "hdd", "hdd", "ssd", "ssd"}) add_server(storage_class);
  const auto set_policy = [this](const char* hot) {
    pb::PolicyRequest request;
    request.set_action(pb::PolicyRequest::SET);
    request.set_path("/");
    request.mutable_change()->set_hot(hot);
    request.mutable_change()->set_cold("hdd");
    const auto set = client->Call<pb::PolicyResponse>(pb::POLICY, request);
    EXPECT_TRUE(set) << ToString(set.error());
  };
  set_policy("hdd");
  AddFiles(120);
  set_policy("ssd");
  AddFiles(1);
  ASSERT_TRUE(cluster.Execute([this](View& view) -> Status {
    TRY(view.GetChunk(ChunkId(files.back())));
    view.MutableChunk(ChunkId(files.back()))->set_changed_ns(WallClock() - Duration(1h).count());
    return {};
  }));
  pb::RebalanceRequest slowly;
  slowly.set_action(pb::RebalanceRequest::SET);
  slowly.set_rate(2 * kChunkSize);
  ASSERT_TRUE(client->Call<pb::RebalanceResponse>(pb::REBALANCE, slowly));
  Drain(*cluster.servers[0]);
  Until([](const auto& status) { return status.moved_chunks() > 0; });

  cluster.loop.Sync([this] { cluster.servers[4]->free = cluster.servers[5]->free = 1ull << 30; });
  const pb::RebalanceResponse status = Until([this](const auto&) {
    bool evicted = false;
    EXPECT_TRUE(cluster.Execute([&](View& view) -> Status {
      TRY_ASSIGN(const pb::BalanceRecord* record, view.Get<pb::BalanceRecord>(BalanceKey()));
      evicted = record && record->evictions_size() > 0;
      return {};
    }));
    return evicted;
  });
  EXPECT_EQ(StateOf(status, *cluster.servers[0]), "draining");
}

TEST_F(BalancerTest, AMoveThatARestartInterruptsCountsOnce) {
  for (int i = 0; i < 3; ++i) AddServer();
  AddFiles(10);
  cluster.loop.Sync([&] {
    for (auto& one : cluster.servers) one->ignore.insert(pb::FREEZE_REPLICA);
  });
  const FakeServer& server = cluster.server(cluster.Chunk(files[0]).replicas(0).server());
  Drain(server);
  const auto is_being_taken_in = [&](uint64_t chunk) { return cluster.Chunk(chunk).pending_version() != 0; };
  ASSERT_TRUE(test::Eventually([&] { return std::ranges::any_of(files, is_being_taken_in); }));
  cluster.StopMeta();
  cluster.loop.Sync([&] {
    for (auto& one : cluster.servers) one->ignore.clear();
  });
  cluster.StartMeta();
  for (auto& one : cluster.servers) one->Connect();
  client->Connect();
  const pb::RebalanceResponse done = Until([&](const auto& status) { return StateOf(status, server) == "drained"; });
  pb::EventsRequest moves;
  moves.add_kinds("moved");
  const int moved = client->Call<pb::EventsResponse>(pb::EVENTS, moves).value().events_size();
  EXPECT_LE(done.moved_chunks(), static_cast<uint64_t>(moved));
}

TEST_F(BalancerTest, ASetRateStaysUntilTheAutomaticOneIsAskedFor) {
  for (int i = 0; i < 3; ++i) AddServer();
  AddFiles(1);
  Ask(pb::RebalanceRequest::STOP);  // or uneven fills would be levelled at the rate of AddFiles
  AddFiles(44);
  pb::RebalanceRequest set;
  set.set_action(pb::RebalanceRequest::SET);
  set.set_rate(64 << 20);
  ASSERT_TRUE(client->Call<pb::RebalanceResponse>(pb::REBALANCE, set));
  FakeServer& server = *cluster.servers[0];
  Drain(server);
  Ask(pb::RebalanceRequest::START);
  const pb::RebalanceResponse slow = Until([](const auto& status) { return status.has_eta(); });
  EXPECT_FALSE(slow.automatic_rate());
  EXPECT_GE(slow.servers(0).eta_seconds() + 1, slow.left_chunks());
  set.clear_rate();
  set.set_automatic_rate(true);
  ASSERT_TRUE(client->Call<pb::RebalanceResponse>(pb::REBALANCE, set));
  EXPECT_TRUE(Until([&](const auto& status) { return StateOf(status, server) == "drained"; }).automatic_rate());
  std::set<uint64_t> rates;
  cluster.loop.Sync([&] {
    for (const auto& one : cluster.servers) rates.merge(one->copy_rates);
  });
  EXPECT_EQ(rates, (std::set<uint64_t>{0, 64 << 20}));
}

// It also runs with small caps, and then in pages.
TEST_F(BalancerTest, TheDryRunOfADrainCountsAllReplicas) {
  for (int i = 0; i < 3; ++i) AddServer({}, 16ull << 30);
  AddFiles(120);
  Until(IsBalanced);
  Ask(pb::RebalanceRequest::STOP);
  const size_t replicas = Replicas(*cluster.servers[0]);
  Drain(*cluster.servers[0]);
  pb::RebalanceRequest request;
  request.set_action(pb::RebalanceRequest::PLAN);
  Result<pb::RebalanceResponse> plan;
  Until([&](const auto&) {
    plan = client->Call<pb::RebalanceResponse>(pb::REBALANCE, request);
    return plan && plan->left_chunks() >= replicas;
  });
  ASSERT_TRUE(plan);
  EXPECT_EQ(plan->estimated(), TestCap(120) < 120);
  EXPECT_LE(plan->left_chunks(), replicas + 3);
  Ask(pb::RebalanceRequest::START);
  Until([&](const auto& status) { return IsBalanced(status) && StateOf(status, *cluster.servers[0]) == "drained"; });
}

TEST_F(BalancerTest, ADryRunWaitsForThePlanThatIsBeingMade) {
  for (int i = 0; i < 2; ++i) AddServer();
  pb::RebalanceRequest request;
  request.set_action(pb::RebalanceRequest::PLAN);
  std::string answers[2];
  Result<TxnId> done[2];
  TaskGroup runs(cluster.loop);
  cluster.loop.Sync([&] {  // in one turn, so the first can't end before the second begins
    Driver& driver = cluster.core->parts().driver;
    for (int i = 0; i < 2; ++i)
      runs.Spawn(driver.Run(pb::REBALANCE, request.SerializeAsString(), &answers[i]), &done[i]);
  });
  RunOn(cluster.loop, runs.Join());
  for (const Result<TxnId>& one : done) EXPECT_TRUE(one) << ToString(one.error());
}

TEST_F(BalancerTest, SaysWhyAServerCantBeEmptiedAndGoesOnWhenItCan) {
  for (int i = 0; i < 2; ++i) AddServer();
  AddFiles(10);
  FakeServer& server = *cluster.servers[0];
  Drain(server);
  pb::RebalanceResponse stuck = Until([](const auto& status) { return status.state() == "stuck"; });
  EXPECT_EQ(stuck.stuck(), 10u);
  EXPECT_NE(stuck.stuck_reason(), "");
  AddServer();
  Until([&](const auto& status) { return StateOf(status, server) == "drained"; });
  EXPECT_EQ(Replicas(*cluster.servers[2]), 10u);
}

TEST_F(BalancerTest, MovesNothingWhenStoppedAlsoAfterARestart) {
  for (int i = 0; i < 2; ++i) AddServer();
  AddFiles(40);
  EXPECT_EQ(Ask(pb::RebalanceRequest::STOP).state(), "stopped");
  AddServer();
  cluster.StopMeta();
  cluster.StartMeta();
  for (auto& s : cluster.servers) s->Connect();
  client->Connect();
  pb::RebalanceResponse plan = Ask(pb::RebalanceRequest::PLAN);
  EXPECT_GT(plan.left_chunks(), 10u);
  EXPECT_LE(plan.farthest_after(), 0.02);
  std::this_thread::sleep_for(2s);  // nothing may happen
  EXPECT_EQ(Replicas(*cluster.servers[2]), 0u);
  Ask(pb::RebalanceRequest::START);
  Until(IsBalanced);
  EXPECT_GT(Replicas(*cluster.servers[2]), 20u);
}

TEST_F(BalancerTest, ATargetThatDiesLosesNothing) {
  for (int i = 0; i < 3; ++i) AddServer();
  AddFiles(60);
  FakeServer& dying = AddServer();
  AddServer();
  Until([&](const auto& status) { return status.moved_chunks() > 3; });
  dying.Die();
  pb::RebalanceResponse after =
      Until([&](const auto& status) { return StateOf(status, dying) == "away" && IsBalanced(status); });
  EXPECT_LE(after.farthest(), 0.02);
  dying.Connect();
  Until([&](const auto& status) { return StateOf(status, dying) == "ok" && IsBalanced(status); });
  EXPECT_GT(Replicas(dying), 15u);
}

TEST_F(BalancerTest, ATargetThatFillsUpGetsNothingMore) {
  for (int i = 0; i < 3; ++i) AddServer();
  AddFiles(60);
  FakeServer& target = AddServer();
  AddServer();
  Until([&](const auto&) { return Replicas(target) > 3; });
  size_t had = 0;
  cluster.loop.Sync([&] {  // others fill its disk
    had = target.replicas.size();
    target.free = had * kReplica;
  });
  Until([&](const auto& status) { return StateOf(status, target) == "ok" && status.settled(); });
  EXPECT_LE(Replicas(target), had + 16);  // that were under way
  EXPECT_GT(Replicas(*cluster.servers[4]), 15u);
}

TEST_F(BalancerTest, ServersOfUnequalSizeAreEquallyFull) {
  AddServer({}, 4ull << 30);
  AddServer({}, 16ull << 30);
  AddFiles(40);
  AddServer({}, 12ull << 30);
  AddServer({}, 8ull << 30);
  pb::RebalanceResponse done = Until(IsBalanced);
  EXPECT_LE(done.farthest(), 0.02);
  EXPECT_GT(Replicas(*cluster.servers[2]), Replicas(*cluster.servers[3]));
}

TEST_F(BalancerTest, TwoOfFiveAreEmptiedWhileFilesAreWritten) {
  for (int i = 0; i < 5; ++i) AddServer();
  AddFiles(40);
  FakeServer &one = *cluster.servers[0], &other = *cluster.servers[3];
  Drain(one);
  Drain(other);
  for (int i = 0; i < 20; ++i) {
    AddFiles(1);
    CheckCopies();
  }
  Until([&](const auto& status) { return StateOf(status, one) == "drained" && StateOf(status, other) == "drained"; });
  EXPECT_TRUE(cluster.Eventually([&] { return one.replicas.empty() && other.replicas.empty(); }));
  Until([](const auto& status) { return status.settled(); });
}

TEST_F(BalancerTest, PutsChunksThatWereOnOneRackOnTwo) {
  for (int i = 0; i < 2; ++i) AddServer("a");
  AddFiles(10);
  AddServer("b");
  Until([&](const auto& status) { return status.settled() && status.misplaced() == 0; });
  EXPECT_EQ(Replicas(*cluster.servers[2]), 10u);
}

TEST_F(BalancerTest, DrainsAChunkWhoseWritesWereNeverCommitted) {
  for (int i = 0; i < 3; ++i) AddServer();
  AddFiles(1);
  const auto extent = client->Grant(client->Create("uncommitted"));
  ASSERT_TRUE(extent);
  cluster.Materialize(*extent);
  files.push_back(extent->chunk());
  const FakeServer& leaving = cluster.server(extent->replicas(0).server());
  Drain(leaving);
  Until([&](const auto& status) { return StateOf(status, leaving) == "drained"; });
  EXPECT_TRUE(cluster.Eventually([&] { return leaving.replicas.empty(); }));
}

}  // namespace
}  // namespace shoal::meta
