// What an operator does with servers and copies, on real processes: each command, and what it says.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <regex>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

constexpr int kFiles = 40;

// One cluster for all; each test leaves it whole.
class Servers : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    ClusterOptions shape;
    shape.chunkservers = 4;
    cluster_ = Cluster::Start(shape).release();
    if (!cluster_) return;
    std::filesystem::create_directory(cluster_->Path("d"));
    for (int i = 0; i < kFiles; ++i) ASSERT_NE(WritePattern(File(i), 50000, static_cast<uint64_t>(i)), "");
  }
  static void TearDownTestSuite() { delete cluster_; }
  void SetUp() override { ASSERT_NE(cluster_, nullptr); }

  static std::string File(int i) { return cluster_->Path("d/f" + std::to_string(i)); }
  // The last line of an answer in several.
  static nlohmann::json Last(std::vector<std::string> arguments, int exit = 0) {
    arguments.push_back("--json");
    Outcome outcome = cluster_->Shoal(arguments);
    EXPECT_EQ(outcome.exit, exit) << arguments[0] << " " << outcome.Text();
    std::string text = outcome.out.substr(0, outcome.out.find_last_not_of('\n') + 1);
    auto whole = nlohmann::json::parse(text, nullptr, false);
    return whole.is_discarded() ? nlohmann::json::parse(text.substr(text.rfind('\n') + 1), nullptr, false) : whole;
  }
  static void ExpectCopies(size_t copies) {
    for (int i = 0; i < kFiles; ++i) EXPECT_EQ(cluster_->Shortage(File(i), copies), "");
    auto stat = cluster_->Json({"stat", File(0)});
    EXPECT_EQ(stat["copies"], copies);
    EXPECT_EQ(stat["chunks"][0]["replicas"].size(), copies) << "and not more";
  }
  static Cluster* cluster_;
};
Cluster* Servers::cluster_ = nullptr;

TEST_F(Servers, CopiesOfADirectory) {
  std::string directory = cluster_->Path("d");
  auto set = Last({"replicas", "set", "2", directory, "--recursive", "--wait"});
  EXPECT_EQ(set["schema"], "shoal.replicas_set/1");
  EXPECT_EQ(set["event"], "done");
  EXPECT_EQ(set["copies_before"], 3);
  EXPECT_EQ(set["change"]["files"], kFiles) << set.dump();
  EXPECT_EQ(set["change"]["chunks_left"], 0);
  ExpectCopies(2);
  ASSERT_NE(WritePattern(directory + "/new", 1000, 1), "");
  EXPECT_EQ(cluster_->Json({"stat", directory + "/new"})["chunks"][0]["replicas"].size(), 2u);
  auto show = cluster_->Json({"replicas", "show", directory});
  EXPECT_EQ(show["copies"], 2);
  EXPECT_EQ(show["own"], true);
  EXPECT_TRUE(show["changes"].empty());
  EXPECT_EQ(cluster_->Json({"replicas", "show"})["copies"], 3);
  EXPECT_GT(cluster_->Json({"df", directory})["free_bytes"], cluster_->Json({"df"})["free_bytes"]);
  // What would stopping do now? The fullest server may have given up all its copies.
  const std::string holder = cluster_->Json({"stat", File(0)})["chunks"][0]["replicas"][0]["name"];
  auto stop = Last({"safe-to-stop", holder}, 1);
  EXPECT_EQ(stop["safe"], false);
  EXPECT_GT(stop["files_one_copy"], 0);
  EXPECT_EQ(stop["files_unreadable"], 0);
  EXPECT_EQ(stop["concerned"][0]["copies_left"], 1) << stop.dump();
  EXPECT_EQ(Last({"safe-to-stop", holder, "--one-copy"})["safe"], true);
  EXPECT_GT(Last({"safe-to-stop", "1", "2", "3"}, 1)["files_unreadable"], 0);
  EXPECT_EQ(Last({"safe-to-stop", "chunkserver-9"}, 1)["error"]["code"], "NOT_FOUND");

  EXPECT_EQ(Last({"replicas", "set", "4", File(0), "--wait"})["copies"], 4);
  EXPECT_EQ(cluster_->Shortage(File(0), 4), "");
  Outcome text = cluster_->Shoal({"replicas", "set", "3", "shoal:/", "--recursive", "--wait"});
  EXPECT_EQ(text.exit, 0) << text.Text();
  ExpectCopies(3);
  EXPECT_EQ(Last({"safe-to-stop", "chunkserver-1"})["safe"], true);
  EXPECT_EQ(cluster_->Shoal({"replicas", "set", "many", directory}).exit, 2);
  EXPECT_EQ(cluster_->Shoal({"fsck"}).exit, 0);
  EXPECT_EQ(cluster_->Shoal({"meta", "check"}).exit, 0);
}

TEST_F(Servers, Racks) {
  for (const char* server : {"1", "2"})
    EXPECT_EQ(Last({"rack", std::string("chunkserver-") + server, "a"})["rack_label"], "a");
  auto servers = cluster_->Json({"servers"})["servers"];
  ASSERT_EQ(servers.size(), 4u);
  for (const auto& server : servers) {
    bool labelled = server["name"] == "chunkserver-1" || server["name"] == "chunkserver-2";
    EXPECT_EQ(server["rack"], labelled ? "a" : "") << server.dump();
    EXPECT_EQ(server["state"], "live");
    EXPECT_NE(server["version"], "");
  }
  Outcome text = cluster_->Shoal({"servers"});
  EXPECT_NE(text.out.find("░"), std::string::npos) << text.Text();
  // Three copies on four servers in two racks are in both.
  auto check = Last({"placement", "check"});
  EXPECT_EQ(check["good"], true) << check.dump();
  EXPECT_GE(check["chunks"], kFiles);
  EXPECT_EQ(cluster_->Shoal({"rack", "chunkserver-1"}).exit, 2);
  for (const char* server : {"1", "2"}) Last({"rack", std::string("chunkserver-") + server, "--reset"});
  EXPECT_EQ(cluster_->Json({"servers"})["servers"][0]["rack"], "");
}

// The last one: a server is gone afterwards.
TEST_F(Servers, MaintenanceThenRemoval) {
  EXPECT_EQ(Last({"remove", "chunkserver-4"}, 1)["error"]["code"], "BUSY");
  auto begun = Last({"maintenance", "chunkserver-4", "--for", "10m"});
  EXPECT_TRUE(begun["maintenance_until"].is_string()) << begun.dump();
  // It survives a restart, from which on chunks are copied after a second.
  std::string file = cluster_->dir() + "/etc/metaserver.conf";
  std::string settings = std::regex_replace(ReadFile(file), std::regex("grace = .*"), "grace = 1s");
  std::ofstream(file) << settings;
  cluster_->Kill("metaserver");
  cluster_->StartMissing();
  cluster_->Kill("chunkserver-4");
  auto state = [] {
    auto answer = cluster_->Json({"servers"});
    for (const auto& server : answer["servers"]) {
      if (server["name"] == "chunkserver-4") return server["state"].get<std::string>();
    }
    return std::string("none");
  };
  ASSERT_TRUE(Eventually([&] { return state() == "maintenance"; })) << state();
  Outcome status = cluster_->Shoal({"status"});
  EXPECT_NE(status.out.find("maintenance"), std::string::npos) << status.Text();
  // Longer than the grace; nothing is awaited but time itself.
  EXPECT_FALSE(Eventually([] { return cluster_->Metric("metaserver", "shoal_metaserver_replicated_chunks_total") > 0; },
                          Milliseconds(4000)));
  EXPECT_EQ(Last({"remove", "chunkserver-4"}, 1)["error"]["code"], "BUSY");
  EXPECT_TRUE(Last({"maintenance", "chunkserver-4", "--end"})["maintenance_until"].is_null());
  nlohmann::json removed;
  ASSERT_TRUE(Eventually([&] {
    removed = cluster_->Json({"remove", "chunkserver-4"});
    return !removed.contains("error");
  })) << removed.dump();
  EXPECT_EQ(removed["replicas"], 0) << removed.dump();
  EXPECT_EQ(state(), "none");
  ExpectCopies(3);
  // With its old data it may not come back.
  Outcome refused = RunProgram({Program("shoal-chunkserver"), "--config", cluster_->dir() + "/etc/chunkserver-4.conf"});
  EXPECT_EQ(refused.exit, 1) << refused.Text();
  const std::string said = refused.Text() + cluster_->Log("chunkserver-4");
  EXPECT_NE(said.find("was removed from this cluster"), std::string::npos) << refused.Text();
  EXPECT_EQ(refused.Text().find("belongs to cluster"), std::string::npos)
      << "it is the same cluster: " << refused.Text();
  EXPECT_EQ(cluster_->Shoal({"fsck"}).exit, 0);
  EXPECT_EQ(cluster_->Shoal({"meta", "check"}).exit, 0);
}

}  // namespace
}  // namespace shoal::test
