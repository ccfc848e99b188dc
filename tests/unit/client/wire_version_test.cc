// Tests what a real metaserver does about a program with another wire version.
#include <gtest/gtest.h>

#include "common/proto/events.pb.h"
#include "common/proto/meta.pb.h"
#include "metaserver/server/server.h"
#include "tests/support/held_port.h"
#include "tests/support/raw_client.h"
#include "tests/support/temp_dir.h"

namespace shoal::test {
namespace {

TEST(WireVersion, HealthNamesARefusedProgram) {
  const TempDir dir;
  const HeldPort port;
  const Address address{"127.0.0.1", port.number()};
  MetaServerOptions options;
  options.data_dir = dir.path() + "/meta";
  options.listen = address;
  options.key = ClusterKey::ForTest();
  options.guarded = true;  // as in the real program: the guard sees who is refused
  MetaServer server(std::move(options));
  ASSERT_TRUE(server.Start());
  RpcContext older;
  older.key = ClusterKey::ForTest();
  older.name = "mount:/mnt/old";
  older.wire_version = kWireVersion - 1;
  EventLoop loop("older");
  loop.Start();
  std::optional<Channel> channel;
  loop.Sync([&] { channel.emplace(loop, older, address); });
  const auto refused = RunOn(loop, channel->Get(10s));
  RunOn(loop, channel->Stop());
  loop.Sync([&] { channel.reset(); });
  loop.Stop();
  ASSERT_FALSE(refused);

  pb::TopRequest request;
  request.set_overview(true);
  const auto top = Raw(address, ClusterKey::ForTest()).Ask<pb::TopResponse>(pb::TOP, request);
  ASSERT_TRUE(top);
  const auto& checks = top->message.overview().checks();
  const auto found = std::ranges::find(checks, "OTHER_WIRE_VERSION", &pb::HealthCheck::code);
  ASSERT_NE(found, checks.end());
  EXPECT_EQ(found->text(), refused.error().message);
  EXPECT_TRUE(found->text().contains("client 'mount:/mnt/old' on 127.0.0.1")) << found->text();
}

}  // namespace
}  // namespace shoal::test
