// Tests what a real metaserver does about a program with another wire version.
#include <gtest/gtest.h>

#include "common/proto/events.pb.h"
#include "common/proto/meta.pb.h"
#include "tests/support/in_process_cluster.h"
#include "tests/support/raw_client.h"

namespace shoal::test {
namespace {

TEST(WireVersion, HealthNamesARefusedProgram) {
  InProcessCluster cluster({.chunkservers = 1, .replicas = 1, .min_copies = 1});
  RpcContext older;
  older.key = ClusterKey::ForTest();
  older.name = "mount:/mnt/old";
  older.wire_version = kWireVersion - 1;
  EventLoop loop("older");
  loop.Start();
  std::optional<Channel> channel;
  loop.Sync([&] { channel.emplace(loop, older, cluster.meta_address()); });
  const auto refused = RunOn(loop, channel->Get(10s));
  RunOn(loop, channel->Stop());
  loop.Sync([&] { channel.reset(); });
  loop.Stop();
  ASSERT_FALSE(refused);

  pb::TopRequest request;
  request.set_overview(true);
  const auto top = Raw(cluster.meta_address(), ClusterKey::ForTest()).Ask<pb::TopResponse>(pb::TOP, request);
  ASSERT_TRUE(top);
  const auto& checks = top->message.overview().checks();
  const auto found = std::ranges::find(checks, "OTHER_WIRE_VERSION", &pb::HealthCheck::code);
  ASSERT_NE(found, checks.end());
  EXPECT_EQ(found->text(), refused.error().message);
  EXPECT_TRUE(found->text().contains("client 'mount:/mnt/old' on 127.0.0.1")) << found->text();
}

}  // namespace
}  // namespace shoal::test
