// What earlier format versions stored opens whole, and their programs go on working (formats/README.md).
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "tests/cluster/support/cluster.h"
#include "tests/cluster/support/standbys.h"
#include "tests/support/eventually.h"
#include "tests/support/paths.h"

namespace shoal::test {
namespace {

// A cluster of this version on the data directories of an earlier one; it is not started.
std::unique_ptr<Cluster> Unpack(const std::string& archive) {
  ClusterOptions shape;
  shape.chunkservers = 2;
  shape.replicas = 2;
  shape.capacity = "96MiB";
  std::unique_ptr<Cluster> cluster = Cluster::Start(shape);
  if (!cluster) return nullptr;
  EXPECT_EQ(cluster->Shoal({"dev", "stop", "--dir", cluster->dir()}).exit, 0);
  for (const char* name : {"metaserver", "chunkserver-1", "chunkserver-2"})
    std::filesystem::remove_all(cluster->dir() + "/" + name);
  Outcome unpacked =
      RunProgram({"tar", "-xzf", SourceDir() + "/tests/cluster/formats/" + archive, "-C", cluster->dir()});
  EXPECT_EQ(unpacked.exit, 0) << unpacked.Text();
  return cluster;
}

void ExpectSoundAndUsable(Cluster& cluster) {
  EXPECT_EQ(cluster.Shoal({"fsck"}).exit, 0) << cluster.Shoal({"fsck"}).Text();
  Outcome check = cluster.Shoal({"meta", "check"});
  EXPECT_EQ(check.exit, 0) << check.Text();
  EXPECT_EQ(cluster.Shoal({"scrub"}).exit, 0);

  Outcome program = RunProgram({BuildDir() + "/bin/tests/client_v1", cluster.config()});
  EXPECT_EQ(program.out, "done\n") << program.Text();
}

TEST(Formats, Version1OpensWhole) {
  std::unique_ptr<Cluster> cluster = Unpack("v1.tar.gz");
  ASSERT_NE(cluster, nullptr);
  cluster->StartMissing();
  std::string lines;
  for (int i = 0; i < 20000; ++i) lines += "line " + std::to_string(i) + "\n";
  EXPECT_EQ(ReadFile(cluster->Path("second name")), lines);
  struct stat st {};
  ASSERT_EQ(stat(cluster->Path("link").c_str(), &st), 0);
  EXPECT_EQ(st.st_mode, S_IFREG | 0640u);
  EXPECT_EQ(st.st_nlink, 2u);
  EXPECT_EQ(st.st_mtim.tv_sec, 1600000000);
  EXPECT_EQ(st.st_mtim.tv_nsec, 987654321);
  if (geteuid() == 0) {
    EXPECT_EQ(st.st_uid, 1000u);
    EXPECT_EQ(st.st_gid, 1001u);
  }
  char value[32];
  EXPECT_EQ(std::string(value, getxattr(cluster->Path("text").c_str(), "user.colour", value, sizeof value)),
            std::string("blue\0green", 10));
  EXPECT_EQ(ReadFile(cluster->Path("latin-1 \xe9")), "name");
  EXPECT_EQ(std::filesystem::file_size(cluster->Path("sparse")), 200u << 20);
  EXPECT_EQ(ReadFile(cluster->Path("sparse")).substr((64 << 20) + 5, 12), "second chunk");
  std::string overwritten(60000, 'a');
  overwritten.replace(4000, 5000, 5000, 'b');
  EXPECT_EQ(ReadFile(cluster->Path("overwritten")), overwritten);
  for (int i = 0; i < 300; ++i) EXPECT_EQ(ReadFile(cluster->Path("many/" + std::to_string(i))), std::to_string(i));
  EXPECT_TRUE(std::filesystem::is_fifo(cluster->Path("pipe")));
  EXPECT_EQ(std::filesystem::file_size(cluster->Path("empty")), 0u);

  if (geteuid() != 0) GTEST_SKIP() << "the rest changes files that belong to root";
  EXPECT_NE(WritePattern(cluster->Path("text"), 100000, 1), "");  // and can be changed
  ExpectSoundAndUsable(*cluster);
}

TEST(Formats, Version2OpensWhole) {
  if (!HasEtcd()) GTEST_SKIP() << "needs the package etcd-server";
  std::unique_ptr<Cluster> cluster = Unpack("v2.tar.gz");
  ASSERT_NE(cluster, nullptr);
  const std::string etcd_data = cluster->dir() + "/etcd";
  std::ofstream(cluster->dir() + "/etc/metaserver.conf", std::ios::app) << "etcd-data = " << etcd_data << "\n";
  const std::unique_ptr<Process> etcd = Process::Start({Program("shoal-etcd"), "--data", etcd_data});
  cluster->StartMissing();
  EXPECT_EQ(PrimaryOf(*cluster), "metaserver");
  for (size_t i = 0; i < 90; ++i) {
    const std::string path = cluster->Path("many/" + std::to_string(i));
    if (i % 3 == 0) {
      EXPECT_FALSE(std::filesystem::exists(path)) << path;
    } else {
      EXPECT_EQ(ReadFile(path), std::string(i * 100 + 1, static_cast<char>('a' + i % 26))) << path;
    }
  }
  EXPECT_EQ(ReadFile(cluster->Path("grown")), std::string(1000, 'a') + std::string(100000, 'b'));
  EXPECT_EQ(ReadFile(cluster->Path("overwritten")), std::string(60000, 'a').replace(4000, 5000, 5000, 'b'));

  if (geteuid() != 0) GTEST_SKIP() << "the rest changes files that belong to root";
  EXPECT_NE(WritePattern(cluster->Path("many/1"), 100000, 1), "");  // and can be changed
  ExpectSoundAndUsable(*cluster);
}

TEST(Formats, AnOlderClusterGetsItsOwnBackup) {
  std::unique_ptr<Cluster> cluster = Unpack("v4.tar.gz");
  ASSERT_NE(cluster, nullptr);
  cluster->StartMissing();
  EXPECT_TRUE(Eventually([&] { return std::filesystem::exists(cluster->dir() + "/chunkserver-1/metadata"); }));
  EXPECT_EQ(cluster->Json({"status"})["metadata"]["cluster_backup"]["on"], true);
}

TEST(Formats, Version3OpensWhole) {
  std::unique_ptr<Cluster> cluster = Unpack("v3.tar.gz");
  ASSERT_NE(cluster, nullptr);
  cluster->StartMissing();
  const nlohmann::json quota = cluster->Json({"quota", "show", "shoal:/home"})["quotas"][0];
  EXPECT_EQ(quota["max_bytes"], 1'000'000);
  EXPECT_EQ(quota["used_bytes"], 12);
  if (geteuid() != 0) GTEST_SKIP() << "the rest changes files that belong to root";
  EXPECT_EQ(cluster->Shoal({"undelete", "shoal:/home/tree"}).exit, 0);
  EXPECT_EQ(ReadFile(cluster->Path("home/tree/deleted")), "deleted");
  EXPECT_NE(WritePattern(cluster->Path("home/file"), 100000, 1), "");
  EXPECT_EQ(ReadFile(cluster->Path("home/clone")), "second");
  EXPECT_EQ(ReadFile(cluster->Path("home/.snapshots/two/file")), "second");
  EXPECT_EQ(cluster->Shoal({"snapshot", "delete", "shoal:/home", "two"}).exit, 0);
  EXPECT_NE(WritePattern(cluster->Path("moved"), 100, 1), "");
  EXPECT_EQ(ReadFile(cluster->Path("home/.snapshots/one/moved")), "moved");
  const std::string first = cluster->Path("home/.snapshots/one/file");
  EXPECT_EQ(ReadFile(first), "first");
  char colour[8] = {};
  EXPECT_EQ(getxattr(first.c_str(), "user.colour", colour, sizeof colour), 4);
  EXPECT_STREQ(colour, "blue");
  ExpectSoundAndUsable(*cluster);
}

}  // namespace
}  // namespace shoal::test
