// Tests which chunkservers count as being on the same machine when replicas are spread. Uses fake chunkservers.
#include <gtest/gtest.h>

#include "common/os/host_name.h"
#include "common/proto/copies.pb.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

class MachinesTest : public testing::Test {
 protected:
  ~MachinesTest() override {
    for (auto& door : doors_) door->server->Stop();
  }
  // Adds a fake chunkserver that reports this machine's id and answers pings on a local port. `host` is the machine
  // name that its operator has configured, or empty for none.
  FakeServer& Add(const std::string& name, const std::string& host) {
    Door& door = *doors_.emplace_back(std::make_unique<Door>());
    door.context.key = ClusterKey::ForTest();
    door.dispatcher.On(pb::PING, [uuid = "uuid of " + name](Request request) {
      pb::PingResponse response;
      response.set_server_uuid(uuid);
      request.Answer(response);
    });
    door.server = std::make_unique<RpcServer>(std::vector<EventLoop*>{&cluster_.loop}, door.context, door.dispatcher);
    EXPECT_TRUE(door.server->Listen({"127.0.0.1", 0}));
    FakeServer& server = *cluster_.servers.emplace_back(std::make_unique<FakeServer>(cluster_, name));
    server.address = "127.0.0.1:" + std::to_string(door.server->port());
    server.machine = MachineId();
    server.host = host;
    server.Connect();
    return server;
  }

  // An RPC endpoint that answers the metaserver's pings on behalf of a fake chunkserver.
  struct Door {
    RpcContext context;
    Dispatcher dispatcher;
    std::unique_ptr<RpcServer> server;
  };
  FakeCluster cluster_;
  std::vector<std::unique_ptr<Door>> doors_;
};

TEST_F(MachinesTest, TheOperatorsWordCountsMoreThanTheKernel) {
  const uint32_t a = Add("a", "elsewhere").id, b = Add("b", "elsewhere").id;
  const uint32_t c = Add("c", "").id, d = Add("d", "").id;
  FakeClient& client = cluster_.AddClient();
  pb::SetCopiesRequest two;
  two.set_inode(kRootInode.value);
  two.set_copies(2);
  ASSERT_TRUE(client.Call<pb::SetCopiesResponse>(pb::SET_COPIES, two));
  for (int i = 0; i < 20; ++i) {
    auto extent = client.Grant(client.Create("file" + std::to_string(i)));
    ASSERT_TRUE(extent) << ToString(extent.error());
    ASSERT_EQ(extent->replicas_size(), 2);
    std::set<uint32_t> chain;
    for (const pb::Replica& replica : extent->replicas()) chain.insert(replica.server());
    EXPECT_TRUE(chain.contains(a) != chain.contains(b)) << "a machine of their own, so one copy is there";
    EXPECT_TRUE(chain.contains(c) != chain.contains(d)) << "and one is on this";
  }
}

}  // namespace
}  // namespace shoal::meta
