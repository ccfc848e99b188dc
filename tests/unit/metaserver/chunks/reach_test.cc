// Tests placement and recovery when chunkservers can't connect to one another, or can't be reached. Uses fake
// chunkservers.
#include "metaserver/registry/reach.h"

#include <gtest/gtest.h>

#include "common/os/host_name.h"
#include "common/proto/events.pb.h"
#include "metaserver/placement/copysets.h"
#include "tests/support/eventually.h"
#include "tests/support/held_port.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

class ReachTest : public testing::Test {
 protected:
  void SetUp() override {
    for (int i = 0; i < 3; i++) cluster.AddServer();
    client = &cluster.AddClient();
  }
  // Creates the file `name`, simulates a committed write to its first chunk, and returns that chunk's extent.
  pb::Extent Write(const std::string& name) {
    inode = client->Create(name);
    auto granted = client->Grant(inode);
    EXPECT_TRUE(granted) << ToString(granted.error());
    if (!granted) return {};
    cluster.Materialize(*granted);
    EXPECT_TRUE(client->Commit(inode, *granted, 100));
    return *granted;
  }
  static std::set<uint32_t> Servers(const pb::Extent& extent) {
    std::set<uint32_t> ids;
    for (const pb::Replica& r : extent.replicas()) ids.insert(r.server());
    return ids;
  }
  // Returns the text of the latest "server-dead" event about `server`, or "" if there is none.
  std::string WhyDead(uint32_t server) {
    pb::EventsRequest request;
    request.add_kinds("server-dead");
    auto events = client->Call<pb::EventsResponse>(pb::EVENTS, request);
    EXPECT_TRUE(events);
    std::string why;
    for (const auto& event : events->events()) {
      if (event.server() == server) why = event.text();
    }
    return why;
  }

  FakeCluster cluster;
  FakeClient* client = nullptr;
  uint64_t inode = 0;
};

TEST_F(ReachTest, ALargeClusterWritesToNeighboursThatReachEachOther) {
  while (cluster.servers.size() <= 20) cluster.AddServer();
  std::vector<ServerId> ids;
  for (const auto& server : cluster.servers) ids.emplace_back(server->id);
  const Copysets copysets(ids);
  auto is_copyset = [&](const pb::Extent& extent) {
    std::vector<Copysets::Index> chain;
    for (const uint32_t id : Servers(extent))
      chain.push_back(static_cast<Copysets::Index>(std::ranges::find(ids, ServerId(id)) - ids.begin()));
    const size_t ring = copysets.RingOf(chain);
    auto is_followed = [&](Copysets::Index server) {
      return std::ranges::count(chain, copysets.After(ring, server, [](auto) { return true; }).value()) > 0;
    };
    return chain.size() == 3 && std::ranges::count_if(chain, is_followed) == 2;
  };
  for (int i = 0; i < 20; ++i) EXPECT_TRUE(is_copyset(Write("before" + std::to_string(i))));

  FakeServer& lonely = *cluster.servers.front();
  cluster.loop.Sync([&] {
    for (const auto& other : cluster.servers) {
      if (other.get() != &lonely) lonely.unreachable.insert(other->name + ":1");
    }
  });
  ASSERT_EQ(lonely.Heartbeat(), ErrorCode::kOk);
  for (int i = 0; i < 40; ++i) {
    const std::set<uint32_t> chain = Servers(Write("after" + std::to_string(i)));
    EXPECT_EQ(chain.size(), 3u);
    EXPECT_FALSE(chain.contains(lonely.id));
  }
}

TEST_F(ReachTest, TwoThatAreApartLeaveTheChainAndComeIntoNoOther) {
  const pb::Extent extent = Write("file");
  ASSERT_EQ(extent.replicas_size(), 3);
  FakeServer &first = cluster.server(extent.replicas(0).server()),
             &second = cluster.server(extent.replicas(1).server());
  // The metaserver learns of this from a heartbeat or, at the latest, from the server's reply when the recovery stops
  // its writes.
  cluster.loop.Sync([&] { first.unreachable = {second.name + ":1"}; });
  auto fresh = client->Report(inode, extent, 0, true, ErrorCode::kChainFailed);
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 2);
  EXPECT_TRUE(Servers(*fresh).contains(extent.replicas(2).server()));
  for (int i = 0; i < 20; ++i) {
    const std::set<uint32_t> chain = Servers(Write("new" + std::to_string(i)));
    EXPECT_EQ(chain.size(), 2u);
    EXPECT_NE(chain.contains(first.id), chain.contains(second.id));
  }
  cluster.loop.Sync([&] { first.unreachable.clear(); });
  EXPECT_TRUE(test::Eventually([&] { return Write("later" + std::to_string(inode)).replicas_size() == 3; }));
}

TEST_F(ReachTest, OfTheOnlyTwoThatAreApartOneIsReplaced) {
  FakeServer& spare = *cluster.servers[2];
  spare.Die();
  ASSERT_TRUE(test::Eventually([&] { return !WhyDead(spare.id).empty(); }));
  const pb::Extent extent = Write("file");
  ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
    TRY(view.GetChunk(ChunkId(extent.chunk())));
    view.MutableChunk(ChunkId(extent.chunk()))->set_copies(2);
    return {};
  }));
  spare.Connect();
  cluster.loop.Sync([&] { cluster.servers[0]->unreachable = {cluster.servers[1]->name + ":1"}; });
  const pb::Extent fresh = client->Report(inode, extent, 0, true, ErrorCode::kChainFailed).value();
  EXPECT_EQ(fresh.replicas_size(), 2);
  EXPECT_TRUE(Servers(fresh).contains(spare.id));
}

TEST_F(ReachTest, AHeadThatItsWriterCantReachBecomesTheEnd) {
  const pb::Extent extent = Write("file");
  const uint32_t head = extent.replicas(0).server();
  auto fresh = client->Report(inode, extent, head);
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  ASSERT_EQ(fresh->replicas_size(), 3);
  EXPECT_EQ(fresh->replicas(2).server(), head);

  pb::KeepAliveRequest alive;
  alive.set_session(client->session);
  alive.add_unreachable()->set_address(cluster.server(head).name + ":1");
  alive.add_unreachable()->set_address("nobody:1");
  auto told = client->Call<pb::KeepAliveResponse>(pb::KEEP_ALIVE, alive);
  ASSERT_TRUE(told);
  ASSERT_EQ(told->not_serving_size(), 1);
  EXPECT_EQ(told->not_serving(0), "nobody:1");
  for (int i = 0; i < 20; ++i) EXPECT_FALSE(Servers(Write("new" + std::to_string(i))).contains(head));
}

TEST_F(ReachTest, ANewServerCountsWhenItAnswersAtItsAddress) {
  FakeServer& added = *cluster.servers.emplace_back(std::make_unique<FakeServer>(cluster, "s4"));
  // At the address that the new server announces, at first nothing listens, and then a server with another UUID
  // answers. The new server must get no replicas until the right UUID answers.
  EventLoop loop("other");
  loop.Start();
  RpcContext context;
  context.key = ClusterKey::ForTest();
  std::string uuid = "uuid of another";
  Dispatcher dispatcher;
  dispatcher.On(pb::PING, [&](Request request) {
    pb::PingResponse response;
    response.set_server_uuid(uuid);
    request.Answer(response);
  });
  const test::HeldPort port;
  added.address = "127.0.0.1:" + std::to_string(port.number());
  added.machine = MachineId();
  added.Connect();
  auto used = [&] {
    bool used = false;
    for (int i = 0; i < 12; ++i) used |= Servers(Write("f" + std::to_string(inode))).contains(added.id);
    return used;
  };
  EXPECT_FALSE(used());
  RpcServer other({&loop}, context, dispatcher);
  EXPECT_TRUE(other.Listen({"127.0.0.1", port.number()}));
  EXPECT_FALSE(used());
  loop.Sync([&] { uuid = "uuid of s4"; });
  EXPECT_TRUE(test::Eventually(used));
  other.Stop();
}

TEST_F(ReachTest, TheEndOfAStreamFromAProxyIsNoDeath) {
  FakeServer& direct = *cluster.servers[0];
  FakeServer& behind = *cluster.servers.emplace_back(std::make_unique<FakeServer>(cluster, "s4"));
  behind.seen_from = "10.9.9.9:4711";
  behind.Connect();
  direct.Die();
  behind.Die();
  EXPECT_TRUE(test::Eventually([&] { return WhyDead(direct.id).find("its process has ended") != std::string::npos; }));
  EXPECT_TRUE(test::Eventually([&] { return !WhyDead(behind.id).empty(); }));
  EXPECT_NE(WhyDead(behind.id).find("before its lease expired"), std::string::npos) << WhyDead(behind.id);
}

}  // namespace
}  // namespace shoal::meta
