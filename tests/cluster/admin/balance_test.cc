// Servers are added, drained and killed under programs at work: all are equally full in the end, and no file ever has
// fewer copies because of it.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>

#include "tests/cluster/support/load.h"
#include "tests/support/packed.h"

namespace shoal::test {
namespace {

constexpr int kFiles = 240;

// Asks `shoal fsck` again and again, and keeps the first answer that finds a file short of copies. Progress: answers.
class Sampler : public Background {
 public:
  explicit Sampler(const Cluster& cluster) : cluster_(cluster) {}
  ~Sampler() override { Stop(); }

 protected:
  void Round() override {
    nlohmann::json report = cluster_.Json({"fsck"});
    if (!report.is_object() || !report.contains("files_by_state")) return;  // the metaserver is away
    for (const char* state : {"short", "short_one_rack", "short_one_server", "unavailable", "lost"}) {
      if (report["files_by_state"].value(state, 0) > 0) Fail(report.dump());
    }
    ++progress_;
  }

 private:
  const Cluster& cluster_;
};

class Balance : public testing::Test {
 protected:
  void Start(const std::string& capacity) {
    ClusterOptions options;
    options.replicas = 2;
    options.capacity = capacity;
    cluster_ = Cluster::Start(options);
    ASSERT_NE(cluster_, nullptr);
    ASSERT_EQ(mkdir(cluster_->Path("files").c_str(), 0755), 0);
    for (int i = 0; i < kFiles; ++i) {
      std::string path = cluster_->Path("files/" + std::to_string(i));
      size_t size = i % 8 == 0 ? (4u << 20) + static_cast<size_t>(i) * 4096 : 1000 + static_cast<size_t>(i) * 777;
      sums_.push_back(WritePattern(path, size, static_cast<uint64_t>(i)));
      ASSERT_NE(sums_.back(), "") << path;
    }
  }
  void AddServer() { ASSERT_EQ(cluster_->Shoal({"dev", "add-chunkserver", "--dir", cluster_->dir()}).exit, 0); }
  nlohmann::json Status() const { return cluster_->Json({"rebalance", "status"}); }
  std::string StateOf(const std::string& server) const {
    nlohmann::json status = Status();
    if (!status.is_object()) return "";
    for (const auto& s : status["servers"]) {
      if (s["name"] == server) return s["state"];
    }
    return "";
  }
  bool AwaitMoves(int more) const {
    nlohmann::json status = Status();
    int before = status.is_object() ? status.value("moved_chunks", 0) : 0;
    return Eventually(
        [&] {
          nlohmann::json now = Status();
          return now.is_object() && now.value("moved_chunks", 0) >= before + more;
        },
        Milliseconds(60000) * kSlowness);
  }
  void CheckFiles() {
    cluster_->Remount();
    for (int i = 0; i < kFiles; ++i) {
      ASSERT_EQ(Sha256OfFile(cluster_->Path("files/" + std::to_string(i))), sums_[static_cast<size_t>(i)]) << i;
    }
    EXPECT_TRUE(Eventually([&] { return cluster_->Shoal({"fsck"}).exit == 0; }, Milliseconds(60000) * kSlowness))
        << cluster_->Shoal({"fsck"}).Text();
    Outcome check = cluster_->Shoal({"meta", "check"});
    EXPECT_EQ(check.exit, 0) << check.Text();
  }

  std::unique_ptr<Cluster> cluster_;
  std::vector<std::string> sums_;
};

TEST_F(Balance, NewServersFillUpWhileFilesAreReadAndWritten) {
  ASSERT_NO_FATAL_FAILURE(Start("512MiB"));
  Reader reader(cluster_->Path("read"), 8 << 20);
  Writer writer(cluster_->Path("written"));
  Sampler sampler(*cluster_);
  ASSERT_EQ(cluster_->Shoal({"rebalance", "set", "--rate", "20MiB/s", "--threshold", "2"}).exit, 0);
  AddServer();
  AddServer();
  reader.Start();
  writer.Start();
  sampler.Start();
  ASSERT_TRUE(writer.Advance(20)) << writer.Stop();
  Outcome plan = cluster_->Shoal({"rebalance", "plan"});
  EXPECT_EQ(plan.exit, 0) << plan.Text();
  Outcome balanced = cluster_->Shoal({"rebalance", "start", "--wait"}, Milliseconds(120000) * kSlowness);
  EXPECT_EQ(balanced.exit, 0) << balanced.Text();
  EXPECT_TRUE(reader.Advance(50)) << reader.Stop();
  EXPECT_TRUE(writer.Advance(20)) << writer.Stop();
  EXPECT_TRUE(sampler.Advance(1)) << sampler.Stop();
  EXPECT_EQ(reader.Stop(), "");
  EXPECT_EQ(writer.Stop(), "");
  EXPECT_EQ(sampler.Stop(), "");
  EXPECT_GT(sampler.progress(), 5u);
  nlohmann::json status = Status();
  ASSERT_TRUE(status.is_object());
  EXPECT_LE(status["farthest_points"].get<double>(), 2.5) << status.dump(1);  // a little was written since
  EXPECT_EQ(status["servers"].size(), 5u);
  EXPECT_GT(status["moved_bytes"].get<uint64_t>(), 0u);
  EXPECT_EQ(writer.Verify(), "");
  CheckFiles();
}

TEST_F(Balance, AServerIsDrainedWhileTheMetaserverAndAnotherAreKilled) {
  ASSERT_NO_FATAL_FAILURE(Start("3GiB"));
  AddServer();
  AddServer();
  Writer writer(cluster_->Path("written"));
  writer.Start();
  ASSERT_EQ(cluster_->Shoal({"drain", "chunkserver-2"}).exit, 0);
  ASSERT_TRUE(AwaitMoves(3)) << Status().dump(1);
  cluster_->Kill("metaserver");
  cluster_->StartMissing();
  ASSERT_TRUE(AwaitMoves(3)) << Status().dump(1);
  cluster_->Kill("chunkserver-4");
  cluster_->StartMissing();
  Outcome drained = cluster_->Shoal({"drain", "chunkserver-2", "--wait"}, Milliseconds(120000) * kSlowness);
  EXPECT_EQ(drained.exit, 0) << drained.Text();
  EXPECT_EQ(writer.Stop(), "");
  // Without it nothing is missing.
  cluster_->Kill("chunkserver-2");
  EXPECT_EQ(writer.Verify(), "");
  CheckFiles();
  cluster_->StartMissing();
  ASSERT_EQ(cluster_->Shoal({"undrain", "chunkserver-2"}).exit, 0);
  EXPECT_TRUE(Eventually([&] { return StateOf("chunkserver-2") == "ok"; }, Milliseconds(30000)));
}

TEST_F(Balance, ADiskIsDrainedOntoTheOthersOfItsServer) {
  ASSERT_NO_FATAL_FAILURE(Start("512MiB"));
  ASSERT_EQ(cluster_->Shoal({"dev", "add-chunkserver", "--dir", cluster_->dir(), "--disks", "2"}).exit, 0);
  Outcome balanced = cluster_->Shoal({"rebalance", "start", "--wait"}, Milliseconds(120000) * kSlowness);
  EXPECT_EQ(balanced.exit, 0) << balanced.Text();
  nlohmann::json disks, listed = cluster_->Json({"servers"});
  for (const auto& server : listed["servers"]) {
    if (server["name"] == "chunkserver-4") disks = server["disks"];
  }
  ASSERT_EQ(disks.size(), 2u);
  std::string disk = disks[0]["path"], other = disks[1]["path"];
  auto replicas = [](const std::string& path) {
    return CountFiles(path + "/chunks") + PackedIn(RealFiles(), path).size();
  };
  ASSERT_GT(replicas(disk), 10u);
  Outcome drained = cluster_->Shoal({"drain", "chunkserver-4:" + disk, "--wait"}, Milliseconds(120000) * kSlowness);
  EXPECT_EQ(drained.exit, 0) << drained.Text();
  EXPECT_EQ(replicas(disk), 0u);
  EXPECT_GT(replicas(other), 10u);
  CheckFiles();
}

}  // namespace
}  // namespace shoal::test
