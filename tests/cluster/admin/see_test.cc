// What operators see: events, why, health, status, top, and metrics with what is made of them.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <map>
#include <regex>
#include <set>

#include "tests/cluster/support/cluster.h"
#include "tests/cluster/support/standbys.h"
#include "tests/support/held_port.h"
#include "tests/support/paths.h"

namespace shoal::test {
namespace {

using nlohmann::json;

class SeeTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    ClusterOptions options;
    options.chunkservers = 4;
    cluster_ = Cluster::Start(options).release();
  }
  static void TearDownTestSuite() {
    delete cluster_;
    cluster_ = nullptr;
  }
  void SetUp() override { ASSERT_NE(cluster_, nullptr); }

  static json Events(const std::string& kind) {
    return cluster_->Json({"events", "--since", "1h", "--all", "--kind", kind})["events"];
  }
  // The number of a server of this name.
  static uint64_t NumberOf(const std::string& name) {
    const json servers = cluster_->Json({"servers"});
    for (const json& server : servers["servers"]) {
      if (server["name"] == name) return server["id"];
    }
    return 0;
  }
  static Cluster* cluster_;
};
Cluster* SeeTest::cluster_ = nullptr;

TEST_F(SeeTest, WhyAChunkIsWhereItIs) {
  ASSERT_NE(WritePattern(cluster_->Path("file"), 1 << 20, 1), "");
  json chunk = cluster_->Json({"stat", "shoal:/file"})["chunks"][0];
  const std::string victim = chunk["replicas"][0]["name"], hex = chunk["chunk_hex"];
  const uint64_t number = NumberOf(victim);
  json placed = cluster_->Json({"why", hex});
  ASSERT_EQ(placed["events"].size(), 1u) << placed.dump(2);
  EXPECT_EQ(placed["events"][0]["kind"], "placed");
  EXPECT_NE(placed["events"][0]["text"].get<std::string>().find(victim), std::string::npos);

  auto follower = Process::Start(
      {Program("shoal"), "events", "--follow", "--kind", "server-dead", "--json", "--config", cluster_->config()});
  cluster_->Kill(victim);
  // While it is away: health names it, explains it, and the copies are counted.
  ASSERT_TRUE(Eventually([&] { return cluster_->Json({"health", "SERVER_AWAY"})["checks"][0]["found"].size() == 1; }));
  Outcome health = cluster_->Shoal({"health", "server-away"});
  EXPECT_EQ(health.exit, 1) << health.Text();
  EXPECT_NE(health.out.find("shoal remove " + victim), std::string::npos) << health.Text();
  EXPECT_EQ(cluster_->Shoal({"health", "no-such-code"}).exit, 2);
  EXPECT_TRUE(Eventually([&] {
    const json status = cluster_->Json({"status"});
    for (const json& count : status["copies"]) {
      if (count["wanted"] == 3 && count["present"] == 2 && count["chunks"] >= 1) return true;
    }
    return false;
  })) << cluster_->Json({"status"}).dump(2);

  // After the grace it is copied, and says because of what.
  ASSERT_TRUE(Eventually([&] { return cluster_->Shortage("shoal:/file", 3).empty(); }, Milliseconds(60000)))
      << cluster_->Log("metaserver");
  json why = cluster_->Json({"why", "shoal:/file"});
  std::map<uint64_t, json> by_number;
  uint64_t copied = 0;
  for (const json& event : why["events"]) {
    by_number[event.value("number", uint64_t{0})] = event;
    if (event["kind"] == "copied") copied = event["number"];
  }
  ASSERT_NE(copied, 0u) << why.dump(2);
  std::vector<std::string> chain;
  for (uint64_t at = copied; at && by_number.contains(at); at = by_number[at].value("cause", uint64_t{0})) {
    chain.push_back(by_number[at]["kind"]);
    if (chain.back() == "server-dead") {
      EXPECT_EQ(by_number[at]["server"], number);
    }
  }
  EXPECT_EQ(std::ranges::count(chain, "server-given-up"), 1) << why.dump(2);
  EXPECT_EQ(std::ranges::count(chain, "server-dead"), 1) << why.dump(2);
  EXPECT_NE(cluster_->Shoal({"why", victim}).out.find("it is dead"), std::string::npos);
  EXPECT_EQ(cluster_->Shoal({"why", "no-such-server"}).exit, 1);

  follower->Signal(SIGTERM);
  json line = json::parse(follower->Wait(Milliseconds(10000)).out, nullptr, false);
  EXPECT_EQ(line.value("server", uint64_t{0}), number) << line.dump();

  // All of that survives the metaserver, once it is written.
  const std::string text = by_number[copied]["text"];
  ASSERT_TRUE(Eventually(
      [&] { return ReadFile(cluster_->dir() + "/metaserver/events.chunks").find(text) != std::string::npos; }));
  cluster_->Kill("metaserver");
  cluster_->StartMissing();
  EXPECT_EQ(Events("server-dead").size(), 1u);
  EXPECT_EQ(Events("started").size(), 2u);
  EXPECT_GE(Events("copied").size(), 1u);
  EXPECT_TRUE(Eventually([&] { return cluster_->Shoal({"status"}).exit == 0; }, Milliseconds(60000)))
      << cluster_->Shoal({"status"}).Text();
}

TEST_F(SeeTest, TopTellsWhoIsAtWork) {
  ASSERT_EQ(mkdir(cluster_->Path("busy").c_str(), 0755), 0);
  // Files that are not soon written again: traffic is told by chunk, once a second.
  auto work =
      Process::Start({"bash", "-c", "for i in $(seq 100000); do head -c 200000 /dev/zero > f$((i % 2000)); done"},
                     cluster_->Path("busy"));
  json top;
  EXPECT_TRUE(Eventually([&] {
    top = cluster_->Json({"top", "--once"});
    if (top["mounts"].empty() || top["directories"].empty()) return false;
    const json &mount = top["mounts"][0], &directory = top["directories"][0];
    return mount["written_bytes_per_second"] > 0 && mount["operations_per_second"] > 0 &&
           directory["name"] == "/busy" && directory["written_bytes_per_second"] > 0 &&
           directory["operation_mean_seconds"] > 0;
  })) << top.dump(2);
  EXPECT_NE(top["mounts"][0]["name"].get<std::string>().find(cluster_->mount()), std::string::npos);
  EXPECT_GE(top["servers"].size(), 3u);
  EXPECT_FALSE(top["operations"].empty());
  json status = cluster_->Json({"status"});
  EXPECT_GT(status["activity"]["written_bytes_per_second"], 0);
  work->Signal(SIGKILL);
  work->Wait(Milliseconds(10000));
}

TEST_F(SeeTest, MountsHaveMetricsToo) {
  TempDir own;
  const HeldPort port;
  const std::string where = "127.0.0.1:" + std::to_string(port.number());
  Outcome mounted =
      cluster_->Shoal({"mount", own.path(), "-o", "nosharecache,http=" + where + ",log=" + own.path() + ".log"});
  ASSERT_EQ(mounted.exit, 0) << mounted.Text();
  Outcome page =
      Shell("exec 3<>/dev/tcp/127.0.0.1/" + where.substr(10) + "; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3");
  EXPECT_NE(page.out.find("\nshoal_mount_dirty_bytes 0"), std::string::npos) << page.Text();
  EXPECT_NE(page.out.find("\nshoal_client_read_bytes_total "), std::string::npos);
  EXPECT_EQ(cluster_->Shoal({"umount", own.path()}).exit, 0);
  unlink((own.path() + ".log").c_str());
}

// Metrics that alert rules and dashboard name are there, under exactly these names.
TEST_F(SeeTest, AlertsAndDashboardNameRealMetrics) {
  ASSERT_EQ(cluster_->Shoal({"mkdir", "shoal:/limited"}).exit, 0);
  ASSERT_EQ(cluster_->Shoal({"quota", "set", "shoal:/limited", "--size", "1TB", "--files", "1M"}).exit, 0);
  ASSERT_EQ(cluster_->Shoal({"quota", "set", "shoal:/limited", "--each-user", "--size", "1GB"}).exit, 0);
  ASSERT_TRUE(Eventually([&] { return cluster_->Http("metaserver", "/metrics").contains("owners_near_limit"); }));
  std::string pages;
  for (const char* server : {"metaserver", "chunkserver-1"}) pages += cluster_->Http(server, "/metrics");
  if (!HasEtcd()) GTEST_SKIP() << "needs the package etcd-server, for the metrics of standbys";
  ClusterOptions shape;
  shape.metaservers = 2;
  shape.chunkservers = shape.replicas = 1;
  shape.mount = false;
  const std::unique_ptr<Cluster> with_standby = Cluster::Start(shape);
  ASSERT_NE(with_standby, nullptr);
  pages += with_standby->Http("metaserver", "/metrics");
  const std::regex name("(shoal|process)_[a-z0-9_]+");
  std::set<std::string> real;
  for (std::sregex_iterator it(pages.begin(), pages.end(), name), end; it != end; ++it) real.insert(it->str());
  EXPECT_TRUE(real.contains("process_cpu_seconds_total"));
  for (const char* file : {"prometheus-alerts.yml", "grafana-dashboard.json"}) {
    const std::string text = ReadFile(SourceDir() + "/docs/" + file);
    int found = 0;
    for (std::sregex_iterator it(text.begin(), text.end(), name), end; it != end; ++it, ++found) {
      EXPECT_TRUE(real.contains(it->str())) << file << " names " << it->str();
    }
    EXPECT_GT(found, 10) << file;
  }
  // The conventions that a machine can check: a counter ends in _total, nothing else does, and each family has a help
  // text.
  const std::regex type("# HELP (\\S+) (.*)\n# TYPE \\S+ (\\S+)");
  for (std::sregex_iterator it(pages.begin(), pages.end(), type), end; it != end; ++it) {
    EXPECT_EQ((*it)[3] == "counter", (*it)[1].str().ends_with("_total")) << (*it)[0];
    EXPECT_FALSE((*it)[2].str().empty()) << (*it)[1];
  }
}

}  // namespace
}  // namespace shoal::test
