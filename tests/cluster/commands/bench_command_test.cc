// Tests `shoal bench`: its JSON output, the arguments that it refuses, and that it leaves no files behind.
#include <gtest/gtest.h>
#include <signal.h>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

TEST(BenchCommand, MeasuresAndLeavesNothing) {
  const auto cluster = Cluster::Start({.chunkservers = 1, .replicas = 1, .capacity = "1G"});
  ASSERT_NE(cluster, nullptr);
  const std::string& mount = cluster->mount();
  const auto names = [&] { return RunProgram({"ls", "-A", mount}).out; };
  WritePattern(cluster->Path("mine"), 100, 1);

  nlohmann::json answer = cluster->Json({"bench", mount, "--seconds", "1", "--jobs", "2"});
  EXPECT_EQ(answer["schema"], "shoal.bench/1");
  ASSERT_EQ(answer["rows"].size(), 7u) << answer;
  EXPECT_TRUE(answer["notes"].empty()) << answer["notes"];
  for (const auto& row : answer["rows"]) EXPECT_GE(row["operations"], 2) << row;
  const nlohmann::json& written = answer["rows"][0];
  EXPECT_LE(written["bytes"], (1 << 30) / 10);
  for (const char* seen : {"of the mount", "of the metaserver", "disk chunkserver-1"})
    EXPECT_TRUE(written["resources"].dump().contains(seen)) << written;
  EXPECT_EQ(names(), "mine\n");

  for (const std::string& wrong : {cluster->dir(), std::string("shoal:/")})
    EXPECT_TRUE(cluster->Shoal({"bench", wrong}).err.contains("not under a Shoal mount"));
  EXPECT_TRUE(cluster->Shoal({"bench", mount, "--jobs", "256", "--json"}).out.contains("NO_SPACE"));

  const auto running = Process::Start({Program("shoal"), "bench", mount, "--seconds", "600"});
  ASSERT_TRUE(Eventually([&] { return Shell("test -s shoal-bench-*/0/large", Milliseconds(60000), mount).exit == 0; }));
  running->Signal(SIGINT);
  EXPECT_EQ(running->Wait(Milliseconds(60000)).exit, 130);
  EXPECT_EQ(names(), "mine\n");
}

TEST(BenchCommand, NamesADeadServer) {
  const auto cluster = Cluster::Start({.chunkservers = 2, .replicas = 1, .capacity = "1G"});
  ASSERT_NE(cluster, nullptr);
  cluster->Kill("chunkserver-2");
  // Wait until the metaserver lists the server as dead. That is not always immediate: a server killed with unread data
  // resets its connection, and then counts as dead only when its lease has expired.
  ASSERT_TRUE(Eventually([&] { return cluster->Json({"servers", "chunkserver-2"})["servers"][0]["state"] == "dead"; }));
  nlohmann::json answer = cluster->Json({"bench", cluster->mount(), "--seconds", "1", "--jobs", "1"});
  EXPECT_TRUE(answer["notes"].dump().contains("chunkserver-2 is down")) << answer;
}

}  // namespace
}  // namespace shoal::test
