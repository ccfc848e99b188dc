// What operators say and ask of chunkservers, with scripted ones: maintenance, racks, removal, what stopping would do.
#include <gtest/gtest.h>

#include "common/proto/events.pb.h"
#include "common/proto/servers.pb.h"
#include "metaserver/sessions/mode.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

using Request = pb::ChangeServerRequest;

// Four servers, of which three have the one chunk of a file, which nobody writes any more.
class ServersTest : public testing::Test {
 protected:
  void SetUp() override {
    cluster.options.rereplication_grace = 200ms;
    for (int i = 0; i < 4; i++) cluster.AddServer();
    client = &cluster.AddClient();
    inode = client->Create("file");
    auto granted = client->Grant(inode);
    ASSERT_TRUE(granted) << ToString(granted.error());
    extent = *granted;
    cluster.Materialize(extent);
    ASSERT_TRUE(client->Commit(inode, extent, 100));
  }
  FakeServer& member(int i) { return cluster.server(extent.replicas(i).server()); }
  FakeServer& other() {
    for (auto& server : cluster.servers) {
      if (!server->replicas.contains(extent.chunk())) return *server;
    }
    ADD_FAILURE() << "all have the chunk";
    return *cluster.servers[0];
  }
  Result<pb::ChangeServerResponse> Do(Request::Change change, const std::string& server,
                                      std::function<void(Request&)> more = {}) {
    Request request;
    request.set_change(change);
    request.set_server(server);
    if (more) more(request);
    return client->Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request);
  }
  pb::SafeToStopResponse Stop(std::vector<std::string> servers) {
    pb::SafeToStopRequest request;
    request.mutable_servers()->Assign(servers.begin(), servers.end());
    auto answer = client->Call<pb::SafeToStopResponse>(pb::SAFE_TO_STOP, request);
    EXPECT_TRUE(answer) << ToString(answer.error());
    if (!answer) return {};
    EXPECT_TRUE(answer->done());
    EXPECT_EQ(answer->files(), 1u);
    request.mutable_walk()->set_run(answer->run());
    request.mutable_walk()->set_end(true);
    EXPECT_TRUE(client->Call<pb::SafeToStopResponse>(pb::SAFE_TO_STOP, request));
    return *answer;
  }
  pb::Overview Look() {
    pb::TopRequest request;
    request.set_overview(true);
    auto top = client->Call<pb::TopResponse>(pb::TOP, request);
    EXPECT_TRUE(top) << ToString(top.error());
    return top ? top->overview() : pb::Overview();
  }
  static int LiveOf(const pb::Overview& overview) {
    return static_cast<int>(std::ranges::count(overview.status().servers(), "live", &pb::ServerStatus::state));
  }
  std::set<uint32_t> Holders() {
    std::set<uint32_t> servers;
    pb::ChunkRecord record = cluster.Chunk(extent.chunk());
    for (const auto& r : record.replicas()) servers.insert(r.server());
    return servers;
  }
  void Restart() {
    cluster.StopMeta();
    // Each registration waits for a sync. Nobody is given up meanwhile.
    const Duration grace = std::exchange(cluster.options.rereplication_grace, 600s);
    cluster.StartMeta();
    for (auto& server : cluster.servers) {
      if (server->connection) server->Connect();
    }
    cluster.loop.Sync([&] { cluster.options.rereplication_grace = grace; });
    client->Connect();
  }

  FakeCluster cluster;
  FakeClient* client = nullptr;
  uint64_t inode = 0;
  pb::Extent extent;
};

TEST_F(ServersTest, NothingIsCopiedBecauseOfMaintenanceUntilItEnds) {
  auto minutes = [](Request& change) { change.set_seconds(600); };
  auto begun = Do(Request::BEGIN_MAINTENANCE, member(0).name, minutes);
  ASSERT_TRUE(begun) << ToString(begun.error());
  EXPECT_GT(begun->servers(0).maintenance_ns(), WallClock());
  FakeServer &away = member(0), &spare = other();
  away.Die();
  Restart();
  EXPECT_FALSE(test::Eventually([&] { return Holders().contains(spare.id); }, 2500ms))
      << "the server's lease and the grace are over";
  auto list = client->Call<pb::ListServersResponse>(pb::LIST_SERVERS, pb::ListServersRequest());
  ASSERT_TRUE(list);
  EXPECT_TRUE(std::ranges::any_of(list->servers(),
                                  [&](const auto& s) { return s.id() == away.id && s.state() == "maintenance"; }));
  ASSERT_TRUE(Do(Request::END_MAINTENANCE, std::to_string(away.id)));
  EXPECT_TRUE(test::Eventually([&] { return Holders().contains(spare.id); }));
  EXPECT_FALSE(Do(Request::BEGIN_MAINTENANCE, away.name)) << "for no time";
}

TEST_F(ServersTest, MaintenanceEndsByItself) {
  ASSERT_TRUE(Do(Request::BEGIN_MAINTENANCE, member(0).name, [](Request& change) { change.set_seconds(1); }));
  FakeServer& spare = other();
  member(0).Die();
  EXPECT_TRUE(test::Eventually([&] { return Holders().contains(spare.id); }));
}

TEST_F(ServersTest, WhatStoppingWouldDo) {
  cluster.options.rereplication_grace = 600s;
  std::string a = member(0).name, b = member(1).name, c = member(2).name;
  EXPECT_EQ(Stop({a}).found_size(), 0) << "two copies are left";
  EXPECT_EQ(Stop({other().name}).found_size(), 0);
  pb::SafeToStopResponse two = Stop({a, b});
  EXPECT_EQ(two.files_one_copy(), 1u);
  ASSERT_EQ(two.found_size(), 1);
  EXPECT_EQ(two.found(0).path(), "file");
  EXPECT_EQ(two.found(0).copies_left(), 1u);
  pb::SafeToStopResponse all = Stop({a, b, c});
  EXPECT_EQ(all.files_unreadable(), 1u);
  EXPECT_EQ(all.files_one_copy(), 0u);
  EXPECT_EQ(all.servers_left(), 1u);
  EXPECT_EQ(all.servers_needed(), 2u);
  // Those that are away already, or may be at any moment, are no help.
  ASSERT_TRUE(Do(Request::BEGIN_MAINTENANCE, c, [](Request& change) { change.set_seconds(600); }));
  EXPECT_EQ(Stop({a}).files_one_copy(), 1u);
  member(2).Die();
  EXPECT_EQ(Stop({a}).files_one_copy(), 1u);
  EXPECT_EQ(Stop({a, b}).files_unreadable(), 1u);
  EXPECT_EQ(Stop({c}).found_size(), 0) << "it is away: that makes nothing worse";
  // A dead server may have what everybody waits for: whoever takes it away takes that.
  member(0).Die();
  ASSERT_TRUE(test::Eventually([&] { return Stop({b}).files_unreadable() == 1; })) << "the only one that is left";
  EXPECT_EQ(Stop({a}).files_one_copy(), 1u);
  member(1).Die();
  ASSERT_TRUE(test::Eventually([&] { return Stop({a}).files_unreadable() == 1; }));
  EXPECT_EQ(Stop({other().name}).found_size(), 0) << "it has nothing of the file";
  pb::SafeToStopRequest request;
  request.add_servers("nobody");
  auto unknown = client->Call<pb::SafeToStopResponse>(pb::SAFE_TO_STOP, request);
  ASSERT_FALSE(unknown);
  EXPECT_EQ(unknown.error().code, ErrorCode::kNotFound);
}

TEST_F(ServersTest, RackLabelsCountInsteadOfTheConfiguration) {
  auto check = [&] {
    auto answer = client->Call<pb::CheckPlacementResponse>(pb::CHECK_PLACEMENT, pb::CheckPlacementRequest());
    EXPECT_TRUE(answer) << ToString(answer.error());
    return answer ? *answer : pb::CheckPlacementResponse();
  };
  EXPECT_EQ(check().chunks_found(), 0u);
  FakeServer& spare = other();
  ASSERT_TRUE(Do(Request::SET_RACK, spare.name, [](Request& change) { change.set_rack("b"); }));
  Restart();
  pb::CheckPlacementResponse found = check();
  EXPECT_EQ(found.chunks(), 1u);
  ASSERT_EQ(found.chunks_found(), 1u);
  EXPECT_EQ(found.found(0).chunk(), extent.chunk());
  EXPECT_EQ(found.found(0).racks(), 1u);
  EXPECT_EQ(found.found(0).racks_possible(), 2u);
  EXPECT_EQ(found.found(0).hosts(), 3u);
  spare.Connect();  // it registers again, with what its configuration says
  EXPECT_EQ(check().chunks_found(), 1u);
  ASSERT_TRUE(Do(Request::SET_RACK, spare.name));
  EXPECT_EQ(check().chunks_found(), 0u);
}

// However soon after a change somebody asks.
TEST_F(ServersTest, AllPartsOfAnOverviewAgree) {
  cluster.options.rereplication_grace = 600s;
  auto copies_in_reach = [](const pb::Overview& overview) {
    return overview.copies_size() == 1 ? static_cast<int>(overview.copies(0).present()) : -1;
  };
  EXPECT_EQ(copies_in_reach(Look()), 3);
  FakeServer& gone = member(0);
  gone.Die();
  pb::Overview overview;
  ASSERT_TRUE(test::Eventually([&] {
    overview = Look();
    return LiveOf(overview) == 3;
  }));
  EXPECT_EQ(copies_in_reach(overview), 2);
  EXPECT_EQ(overview.status().chunks_short(), 1u);
  gone.Connect();
  ASSERT_TRUE(test::Eventually([&] {
    overview = Look();
    return LiveOf(overview) == 4;
  }));
  EXPECT_EQ(copies_in_reach(overview), 3);
  EXPECT_EQ(overview.status().chunks_short(), 0u);
}

TEST_F(ServersTest, AnOverviewAfterAStartWaitsForTheServers) {
  cluster.StopMeta();
  cluster.options.server_lease = 30s;  // each registration waits for a sync
  cluster.StartMeta();
  client->Connect();
  pb::TopRequest request;
  request.set_overview(true);
  auto reply = client->Start(pb::TOP, request);
  for (auto& server : cluster.servers) server->Connect();
  ASSERT_TRUE(cluster.Eventually([&] { return reply->is_set(); }));
  pb::TopResponse top;
  cluster.loop.Sync([&] {
    Result<Reply> answer = reply->await_resume();
    ASSERT_TRUE(answer && ParseReply(*answer, top));
  });
  EXPECT_EQ(LiveOf(top.overview()), 4);
  EXPECT_EQ(top.overview().status().chunks_unavailable(), 0u);
}

TEST_F(ServersTest, ItIsKnownWhenRepairStarts) {
  cluster.options.rereplication_grace = 600s;
  EXPECT_TRUE(Look().awaited().empty());
  FakeServer& gone = member(0);
  gone.Die();
  ASSERT_TRUE(test::Eventually([&] { return Look().awaited_size() == 1; }));
  const pb::Overview overview = Look();
  EXPECT_EQ(overview.awaited(0), gone.name);
  EXPECT_GT(overview.repair_in_ms(), 500'000u);
  EXPECT_LE(overview.repair_in_ms(), 600'000u);
  ASSERT_TRUE(Do(Request::BEGIN_MAINTENANCE, gone.name, [](Request& change) { change.set_seconds(60); }));
  EXPECT_TRUE(Look().awaited().empty()) << "its chunks are not copied elsewhere";
}

TEST_F(ServersTest, TheDrainOfADeadServerDoesNotWaitForTheGracePeriod) {
  cluster.options.rereplication_grace = 600s;
  FakeServer &gone = member(0), &spare = other();
  gone.Die();
  ASSERT_TRUE(test::Eventually([&] {
    auto needed = Do(Request::REMOVE, gone.name);
    return !needed && needed.error().message.contains("shoal drain " + gone.name);
  }));
  ASSERT_TRUE(Do(Request::DRAIN, gone.name));
  EXPECT_TRUE(test::Eventually([&] { return Holders().contains(spare.id); }));
  EXPECT_TRUE(test::Eventually([&] { return Do(Request::REMOVE, gone.name).has_value(); }));
}

TEST_F(ServersTest, OnlyWhoIsNotNeededIsRemoved) {
  cluster.options.rereplication_grace = 600s;
  FakeServer &gone = member(0), &spare = other();
  auto busy = Do(Request::REMOVE, gone.name);
  ASSERT_FALSE(busy);
  EXPECT_EQ(busy.error().code, ErrorCode::kBusy);
  std::string uuid = "uuid of " + gone.name;
  gone.Die();
  ASSERT_TRUE(test::Eventually([&] {
    auto needed = Do(Request::REMOVE, gone.name);
    return !needed && needed.error().message.find("1 would be short of copies") != std::string::npos;
  }));
  auto forced = Do(Request::REMOVE, gone.name, [](Request& change) { change.set_force(true); });
  ASSERT_TRUE(forced) << ToString(forced.error());
  EXPECT_EQ(forced->replicas(), 1u);
  EXPECT_EQ(forced->chunks_short(), 1u);
  EXPECT_EQ(forced->chunks_lost(), 0u);
  EXPECT_TRUE(test::Eventually([&] { return Holders().contains(spare.id) && Holders().size() == 3; }))
      << "at once, not after the grace";
  EXPECT_FALSE(Holders().contains(gone.id));
  Restart();
  pb::RegisterRequest again;
  again.set_server_uuid(uuid);
  again.set_name(gone.name);
  again.set_address("somewhere:1");
  auto refused =
      RunOn(cluster.loop, CallTyped<pb::RegisterResponse>(spare.connection, pb::REGISTER, again, Payload(), 10s));
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kWrongCluster);
  EXPECT_FALSE(Do(Request::REMOVE, gone.name));
}

TEST(Room, IsKnownAsSoonAsTheServersHaveRegistered) {
  FakeCluster cluster;
  const auto spacious = [&] {
    bool is = false;
    cluster.loop.Sync([&] { is = cluster.core->parts().mode.spacious(); });
    return is;
  };
  EXPECT_FALSE(spacious());
  for (int i = 0; i < 3; i++) cluster.AddServer();
  EXPECT_TRUE(spacious());
}

}  // namespace
}  // namespace shoal::meta
