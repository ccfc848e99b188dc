// Tests the metaserver's orders to delete replicas, including more orders than fit in one batch or one scan of the
// database.
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <unistd.h>

#include <thread>

#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

class ManyDrops : public testing::Test {
 protected:
  // Records orders for `server` to delete its replicas of `count` chunks that no longer exist, with ids from `first`.
  // Unless `due` is set, the orders are not to be sent yet. `was_member` marks replicas that were excluded from their
  // chunk.
  void OrderDrops(const FakeServer& server, uint64_t first, uint64_t count, bool due, bool was_member = false) {
    ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
      for (uint64_t chunk = first; chunk < first + count; ++chunk) {
        auto* drop = view.Put<pb::DropRecord>(DropKey(ServerId(server.id), ChunkId(chunk), InstanceId(7)));
        drop->set_server(server.id);
        drop->set_chunk(chunk);
        drop->set_instance(7);
        drop->set_since_ns(due ? 0 : INT64_MAX);
        drop->set_was_member(was_member);
      }
      return {};
    }));
  }

  FakeCluster cluster;
};

TEST_F(ManyDrops, ThoseThatWaitCostAReturningServerNoLookups) {
  FakeServer& server = cluster.AddServer();
  for (uint64_t first = 1; first < 17'000; first += 100) OrderDrops(server, first, 100, false);
  server.Die();
  OrderDrops(server, 20'000, 1, true, true);
  cluster.RestartMeta();
  server.Connect();
  EXPECT_EQ(server.lease_ms, 0u);
  ASSERT_TRUE(test::Eventually([&] { return server.Heartbeat() == ErrorCode::kOk && server.lease_ms > 0; }));
  cluster.loop.Sync([&] { EXPECT_LT(cluster.core->parts().store.cached_records(), 1000u); });
  ASSERT_TRUE(cluster.Eventually([&] { return !server.orders.empty(); }));
  EXPECT_EQ(server.TakeOrders(), std::vector<std::string>{"drop 20000 7"});
}

TEST_F(ManyDrops, ThoseOfDeletedFilesHoldNoServerAfterARestart) {
  FakeServer &plain = cluster.AddServer(), &left_out = cluster.AddServer();
  const auto named = [&](const FakeServer& server) {
    return cluster.core->parts().file_system.member_drops.MayHave(ServerId(server.id));
  };
  OrderDrops(plain, 1, 1, true, true);
  plain.Connect();
  ASSERT_TRUE(cluster.Eventually([&] { return !named(plain); }));
  left_out.Die();
  OrderDrops(plain, 2, 10, false);
  OrderDrops(left_out, 1, 1, true, true);
  cluster.RestartMeta();
  plain.Connect();
  EXPECT_GT(plain.lease_ms, 0u);
  left_out.Connect();
  EXPECT_EQ(left_out.lease_ms, 0u);
}

TEST_F(ManyDrops, AnOrderDuringItsRegistrationHoldsAServer) {
  FakeServer& server = cluster.AddServer();
  server.Die();
  const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in own{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  socklen_t size = sizeof own;
  ASSERT_EQ(bind(listener, reinterpret_cast<sockaddr*>(&own), size), 0);
  ASSERT_EQ(getsockname(listener, reinterpret_cast<sockaddr*>(&own), &size), 0);
  ASSERT_EQ(listen(listener, 1), 0);
  server.machine = "with it, the metaserver connects back";
  server.address = Address{"127.0.0.1", ntohs(own.sin_port)}.ToString();
  std::thread registering([&] { server.Connect(); });
  const int connected_back = accept(listener, nullptr, nullptr);
  OrderDrops(server, 1, 1, true, true);
  close(listener);
  close(connected_back);
  registering.join();
  TIMED(EXPECT_EQ(server.lease_ms, 0u));
}

TEST_F(ManyDrops, AServerThatDoesNotAnswerHoldsUpNoOther) {
  for (int i = 0; i < 6; ++i) OrderDrops(cluster.AddServer(), 1, 600, true, i % 2 == 0);
  cluster.loop.Sync([&] {
    for (const size_t i : {0, 1}) cluster.servers[i]->ignore.insert(pb::DROP_REPLICA);
  });
  for (auto& server : cluster.servers) server->Connect();
  for (size_t i = 2; i < cluster.servers.size(); ++i)
    EXPECT_TRUE(cluster.Eventually([&] { return cluster.servers[i]->orders.size() >= 600; })) << i;
}

}  // namespace
}  // namespace shoal::meta
