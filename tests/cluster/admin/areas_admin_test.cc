// Tests how trash, quotas, clones and snapshots appear to an operator: in backups, fsck, health and the metrics.
#include <gtest/gtest.h>

#include "tests/cluster/support/cluster.h"
#include "tests/support/eventually.h"

namespace shoal::test {
namespace {

class AreasAdmin : public testing::Test {
 protected:
  // Over 64 KiB, so that each replica has a file of its own on the chunkserver.
  static constexpr size_t kBytes = 300'000;

  void SetUp() override {
    cluster_ = Cluster::Start({.chunkservers = 1, .replicas = 1});
    ASSERT_NE(cluster_, nullptr);
    Sh("mkdir -p home/sub home/other");
  }
  // Runs a shell script in the mount, expects the status `exit`, and returns the script's output.
  std::string Sh(const std::string& script, int exit = 0) {
    const Outcome outcome =
        Shell("set -e; export PATH='" + Program("") + "':$PATH SHOAL_CONFIG='" + cluster_->config() + "'\n" + script,
              Milliseconds(120000), cluster_->mount());
    EXPECT_EQ(outcome.exit, exit) << script << "\n" << outcome.Text();
    return outcome.out;
  }
  void Says(const std::string& script, int exit, std::initializer_list<const char*> parts) {
    const std::string text = Sh(script, exit);
    for (const char* part : parts) EXPECT_TRUE(text.contains(part)) << script << " should say " << part << "\n" << text;
  }
  std::string Write(const std::string& path) { return WritePattern(cluster_->Path(path), kBytes, ++seed_); }
  std::string Sum(const std::string& path) { return Sha256OfFile(cluster_->Path(path)); }
  // Writes a file, and returns the path of its only replica on the chunkserver's disk.
  std::string NewReplica(const std::string& path) {
    Write(path);
    return cluster_->ReplicaFiles(cluster_->Path(path)).at(0);
  }
  void Lose(const std::string& replica) {
    FlipBit(replica, (256 << 10) + 5);
    Sh("shoal scrub --wait 0s", 1);
    EXPECT_TRUE(Eventually([&] { return cluster_->Json({"status"})["chunks_lost"] == 1; }));
    Sh("shoal scrub --wait 0s", 1);
  }
  void ExpectWell() {
    EXPECT_TRUE(Eventually([&] { return cluster_->Shoal({"status"}).exit == 0; }));
    Sh("shoal fsck; shoal scrub; shoal meta check");
  }

  std::unique_ptr<Cluster> cluster_;
  uint64_t seed_ = 0;
};

TEST_F(AreasAdmin, ABackupRestoresAllFour) {
  Sh("shoal trash on home; shoal quota set home --size 1MB");
  const std::string first = Write("home/file"), deleted = Write("home/sub/deleted");
  Sh("shoal snapshot create home one; rm -r home/sub");
  const std::string second = Write("home/file");
  Sh("shoal clone home/file home/clone");
  const std::string plain = Write("home/plain");
  const TempDir local;
  const std::string backup = local.path() + "/backup", state = cluster_->dir() + "/metaserver";
  Sh("shoal snapshot create home two; shoal meta backup " + backup + "; shoal meta check " + backup);
  Sh("for f in file clone plain; do echo later | dd of=home/$f conv=notrunc,fsync; done");
  Sh("shoal snapshot create home three; shoal quota remove home");

  ASSERT_EQ(cluster_->Shoal({"dev", "stop", "--dir", cluster_->dir()}).exit, 0);
  const Outcome restored = RunProgram({Program("shoal"), "meta", "restore", backup, "--to", state, "--move-aside"});
  ASSERT_EQ(restored.exit, 0) << restored.Text();
  cluster_->StartMissing();
  EXPECT_EQ(Sh("ls home/.snapshots"), "one\ntwo\n");
  EXPECT_EQ(cluster_->Json({"quota", "show", "shoal:/home"})["quotas"][0]["used_bytes"], 3 * kBytes);
  EXPECT_EQ(Write("home/too-much"), "");
  Sh("rm home/too-much; echo more >> home/file; truncate -s 5 home/plain");
  Sh("shoal undelete home/sub; shoal snapshot create home three");
  EXPECT_EQ(Sum("home/sub/deleted"), deleted);
  EXPECT_EQ(Sum("home/clone"), second);
  EXPECT_EQ(Sum("home/.snapshots/one/file"), first);
  EXPECT_EQ(Sum("home/.snapshots/two/file"), second);
  EXPECT_EQ(Sum("home/.snapshots/two/plain"), plain);
  ExpectWell();
}

TEST_F(AreasAdmin, ALostSharedChunkNamesAllItsFiles) {
  const std::string replica = NewReplica("first");
  Sh("shoal clone first a; shoal clone first b; rm first");
  EXPECT_EQ(cluster_->Json({"fsck"})["chunks"], 1);
  EXPECT_EQ(cluster_->Json({"scrub"})["chunks"], 1);
  Lose(replica);
  Says("shoal fsck", 1, {"/a ", "/b "});
  EXPECT_TRUE(Eventually([&] { return cluster_->Shoal({"health"}).out.contains(": /a, /b "); }));
  Sh("rm a b");
  ExpectWell();
}

TEST_F(AreasAdmin, ALossInTheTrashIsReported) {
  const std::string replica = NewReplica("home/sub/file");
  Sh("shoal trash on home; rm -r home/sub; shoal sync");
  Lose(replica);
  Says("shoal fsck", 1, {"/home/sub/file (in the trash)", "shoal trash empty"});
  Says("shoal health", 1, {"in the trash)", "shoal trash empty"});
  Sh("shoal fsck shoal:/home/other; shoal trash empty home");
  ExpectWell();
}

TEST_F(AreasAdmin, ALossInSnapshotsIsReported) {
  const std::string replica = NewReplica("home/sub/file");
  Sh("shoal snapshot create home one; mv home/sub/file home/sub/moved; shoal snapshot create home two");
  Says("exec 3<home/sub/moved; rm home/sub/moved; shoal sync; shoal safe-to-stop chunkserver-1", 1,
       {"/home/.snapshots/two/sub/moved"});
  Lose(replica);
  Says("shoal fsck", 1, {"/home/.snapshots/two/sub/moved", "shoal snapshot delete"});
  Says("shoal health", 1, {"in a snapshot)", "shoal snapshot delete"});
  Sh("shoal fsck shoal:/home/other; shoal snapshot delete home two");
  Says("shoal fsck shoal:/home/sub", 1, {"/home/sub/.snapshots/one/file"});
  Sh("shoal snapshot delete home one");
  ExpectWell();
}

TEST_F(AreasAdmin, QuotasShowInHealthAndMetrics) {
  auto metrics_have = [&](const char* text) { return cluster_->Http("metaserver", "/metrics").contains(text); };
  EXPECT_FALSE(cluster_->Json({"status"}).contains("areas"));
  EXPECT_FALSE(metrics_have("shoal_metaserver_trash_bytes"));
  Sh(R"(mkdir 'a"b'; truncate -s 950 'a"b/f'; shoal quota set 'a"b' --size 1000B)");
  Says("shoal status", 0, {"QUOTA_NEAR", "1 quota,"});
  Says("truncate -s 1000 a*/f; shoal sync; shoal health", 0, {"QUOTA_REACHED", "/a\"b has"});
  EXPECT_EQ(cluster_->Json({"status"})["areas"]["directories"][0]["quota"]["max_bytes"], 1000);
  const char* used = R"(shoal_metaserver_quota_used_bytes{path="/a\"b"} 1000)";
  EXPECT_TRUE(Eventually([&] { return metrics_have(used); }));
  Sh("shoal quota remove a*");
  EXPECT_TRUE(Eventually([&] { return !metrics_have(used); }));
  Sh("shoal snapshot schedule home --every 1h --keep 1d");
  EXPECT_TRUE(
      Eventually([&] { return cluster_->Metric("metaserver", "shoal_metaserver_snapshot_timestamp_seconds") > 0; }));
}

}  // namespace
}  // namespace shoal::test
