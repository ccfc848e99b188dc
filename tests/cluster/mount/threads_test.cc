// Tests a cluster and a mount that run as many threads as on a machine with 16 processors (SHOAL_PROCESSORS=16).
#include <gtest/gtest.h>
#include <linux/fuse.h>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

class ManyThreads : public testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(cluster_ = Cluster::Start(), nullptr); }
  std::string ThreadsOf(const std::string& name) {
    const pid_t pid = cluster_->Pid(name);
    return Shell("cat /proc/" + std::to_string(name == "mount" ? WorkerOf(pid) : pid) + "/task/*/comm").out;
  }
  // Runs `command` 16 times in parallel, with {} replaced by the numbers 1 to 16. Expects each run to succeed.
  void ExpectAll(const std::string& command) {
    const Outcome done =
        Shell("seq 16 | xargs -P 16 -I {} sh -c '" + command + "'", Milliseconds(240000), cluster_->dir());
    EXPECT_EQ(done.exit, 0) << command << ": " << done.Text();
  }
  std::unique_ptr<Cluster> cluster_;
};

TEST_F(ManyThreads, StreamsArriveWhole) {
  ExpectAll("head -c $((8000000 + {})) /dev/urandom >source{}");
  ExpectAll("dd if=source{} of=mnt/{} bs=$(({} % 2 ? 1048576 : 300001)) conv=fsync");
  EXPECT_TRUE(ThreadsOf("mount").contains("bytes-6"));
  EXPECT_TRUE(ThreadsOf("metaserver").contains("net-3"));
  EXPECT_TRUE(ThreadsOf("chunkserver-1").contains("net-7"));
  cluster_->Remount();
  ExpectAll("cmp source{} mnt/{}");
  cluster_->Kill("chunkserver-2");
  ExpectAll("dd if=mnt/{} iflag=direct bs=1M | cmp - source{}");
}

TEST_F(ManyThreads, WithoutDescriptorsTheFirstConnectionsDo) {
  ExpectAll("for n in 1 2 3 4; do echo >mnt/small{}-$n; done; sync mnt/small{}-*; head -c 2M /dev/urandom >source{}");
  const std::string limit = "prlimit --pid " + std::to_string(WorkerOf(cluster_->Pid("mount"))) + " --nofile=";
  ASSERT_EQ(Shell(limit + "3:").exit, 0);
  ExpectAll("dd if=source{} of=mnt/{} bs=1M conv=fsync && dd if=mnt/{} iflag=direct bs=1M | cmp - source{}");
  EXPECT_EQ(Shell(limit + "1024:").exit, 0);
}

TEST_F(ManyThreads, LookupsInOneDirectoryMayOverlap) {
  const std::string log = cluster_->Log("mount"), before = "agreed flags ";
  ASSERT_TRUE(log.contains(before)) << log;
  EXPECT_TRUE(std::stoull(log.substr(log.find(before) + before.size()), nullptr, 16) & FUSE_PARALLEL_DIROPS) << log;
}

TEST_F(ManyThreads, ASlowCallNamesWhatItWaitedFor) {
  const std::string meta = std::to_string(cluster_->Pid("metaserver"));
  // Freeze the metaserver for 1.5 s, so that the mount logs a slow call. Retry if the call began too late to be slow.
  EXPECT_TRUE(Eventually([&] {
    cluster_->Freeze("metaserver");
    Shell("(touch mnt/f; sync mnt/f) & sleep 1.5; kill -CONT " + meta + "; wait", Milliseconds(60000), cluster_->dir());
    return Shell("grep 'slow .* this client waited .* at the metaserver' " + cluster_->dir() + "/log/mount.log").exit ==
           0;
  })) << cluster_->Log("mount");
}

TEST(Library, LogsSlowCallsIfAsked) {
  const auto cluster = Cluster::Start({.chunkservers = 1, .replicas = 1});
  ASSERT_NE(cluster, nullptr);
  const std::string hello = Program("shoal-hello") + " " + cluster->config();
  EXPECT_TRUE(Shell("SHOAL_LOG_LEVEL=loud " + hello).err.contains("SHOAL_LOG_LEVEL: unknown log level 'loud'"));
  for (const std::string server : {"metaserver", "chunkserver-1"}) {
    const std::string thaw = "kill -CONT " + std::to_string(cluster->Pid(server));
    const std::string blamed = server == "metaserver" ? "HELLO at the metaserver" : "HELLO at chunkserver";
    EXPECT_TRUE(Eventually([&] {
      cluster->Freeze(server);
      return Shell("SHOAL_LOG_LEVEL=info " + hello + " & sleep 1.5; " + thaw + "; wait").err.contains(blamed);
    })) << server;
  }
}

}  // namespace
}  // namespace shoal::test
