// Browse-only mode: `shoal mode`, and a metaserver whose disk fills up.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

// A small disk: a tmpfs, or an ordinary directory where that can't be mounted. Outlives the cluster that uses it.
class SmallDisk {
 public:
  SmallDisk() {
    mounted_ =
        geteuid() == 0 && Shell("mount -t tmpfs -o size=512M,mode=755 shoal-test '" + place_.path() + "'").exit == 0;
  }
  ~SmallDisk() {
    if (mounted_ && Shell("umount '" + place_.path() + "'").exit != 0)
      ADD_FAILURE() << "can't unmount " << place_.path();
  }
  bool mounted() const { return mounted_; }
  const std::string& path() const { return place_.path(); }
  // Fills it until only so much room is left.
  void Leave(int megabytes) const {
    Outcome made = Shell("fallocate -l $(($(df -B1M --output=avail . | tail -1) - " + std::to_string(megabytes) +
                             "))M ballast-" + std::to_string(megabytes),
                         Milliseconds(20000), path());
    EXPECT_EQ(made.exit, 0) << made.Text();
  }
  void Clear() const { EXPECT_EQ(Shell("rm ballast-*", Milliseconds(20000), path()).exit, 0); }

 private:
  TempDir place_;
  bool mounted_ = false;
};

class ModeTest : public ::testing::Test {
 protected:
  void SetUp() override {
    // The metaserver's directory is a link to the small disk.
    auto prepare = [this](const std::string& dir) {
      std::filesystem::create_directories(dir);
      std::filesystem::create_directories(disk_.path() + "/metaserver");
      std::filesystem::create_directory_symlink(disk_.path() + "/metaserver", dir + "/metaserver");
      return std::shared_ptr<void>();
    };
    cluster_ = Cluster::Start({.chunkservers = 2, .replicas = 2, .prepare = prepare});
    ASSERT_NE(cluster_, nullptr);
    WritePattern(cluster_->Path("file"), 5'000'000, 1);
    sum_ = Sha256OfFile(cluster_->Path("file"));
  }
  // The errno of opening a file with these flags; 0: it worked.
  int Open(const std::string& name, int flags) const {
    int fd = open(cluster_->Path(name).c_str(), flags | O_CLOEXEC, 0644);
    if (fd < 0) return errno;
    close(fd);
    return 0;
  }
  SmallDisk disk_;
  std::unique_ptr<Cluster> cluster_;
  std::string sum_;
};

TEST_F(ModeTest, TheOperatorSaysSo) {
  int fd = open(cluster_->Path("written").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  ASSERT_GE(fd, 0);
  std::string bytes(100'000, 'x');
  ASSERT_EQ(write(fd, bytes.data(), bytes.size()),
            static_cast<ssize_t>(bytes.size()));  // the mount has it, nobody else
  Outcome set = cluster_->Shoal({"mode", "read-only", "--reason", "the rack is moved"});
  EXPECT_EQ(set.exit, 0) << set.Text();
  EXPECT_NE(set.out.find("All clients have written their cached data"), std::string::npos) << set.out;

  EXPECT_EQ(write(fd, "y", 1), -1);
  EXPECT_EQ(errno, EROFS);
  EXPECT_EQ(fsync(fd), 0);
  EXPECT_EQ(close(fd), 0);
  EXPECT_EQ(Open("new", O_WRONLY | O_CREAT), EROFS);
  EXPECT_EQ(Open("file", O_WRONLY), EROFS);
  EXPECT_EQ(mkdir(cluster_->Path("dir").c_str(), 0755), -1);
  EXPECT_EQ(errno, EROFS);
  EXPECT_EQ(Sha256OfFile(cluster_->Path("file")), sum_);
  EXPECT_NE(cluster_->Log("mount").find("read-only: the rack is moved"), std::string::npos);
  Outcome status = cluster_->Shoal({"status"});
  EXPECT_EQ(status.exit, 1);
  EXPECT_NE(status.out.find("the rack is moved"), std::string::npos) << status.out;

  // What was written before is with the servers: the mount is no longer needed for it.
  cluster_->Kill("mount");
  struct stat st;
  EXPECT_TRUE(Eventually([&] { return stat(cluster_->mount().c_str(), &st) != 0 && errno == ENOTCONN; }));
  cluster_->Kill("metaserver");
  Outcome started = cluster_->BeginStartMissing()->Wait(Milliseconds(60000));
  EXPECT_EQ(started.exit, 1);
  EXPECT_NE(started.err.find("can't be written to"), std::string::npos) << started.Text();
  EXPECT_EQ(ReadFile(cluster_->Path("written")), bytes);
  EXPECT_EQ(cluster_->Json({"mode"})["mode"], "read-only") << "it survives a restart";
  EXPECT_EQ(Open("new", O_WRONLY | O_CREAT), EROFS);

  set = cluster_->Shoal({"mode", "normal"});
  EXPECT_EQ(set.exit, 0) << set.Text();
  EXPECT_EQ(Open("new", O_WRONLY | O_CREAT), 0);
  EXPECT_EQ(cluster_->Shoal({"mode", "readonly"}).exit, 2);
}

// The metaserver waits for it longer than other commands wait for an answer.
TEST_F(ModeTest, AMountThatHangsDoesNotFailTheCommand) {
  ASSERT_EQ(cluster_->Shoal({"mode", "read-only"}).exit, 0);
  cluster_->Freeze("mount");
  const Outcome set = cluster_->Shoal({"mode", "normal", "--wait", "6s"});
  cluster_->Thaw("mount");
  EXPECT_EQ(set.exit, 0) << set.Text();
  EXPECT_TRUE(Eventually([this] { return Open("new", O_WRONLY | O_CREAT) == 0; }));
}

TEST_F(ModeTest, TheMetaserversDiskFillsUp) {
  if (!disk_.mounted()) GTEST_SKIP() << "only root can mount a small disk";
  auto mode = [this] { return cluster_->Json({"mode"})["mode"].get<std::string>(); };
  ASSERT_EQ(mode(), "normal");
  for (const char* name : {"a", "b"}) ASSERT_EQ(Open(name, O_WRONLY | O_CREAT), 0);
  disk_.Leave(60);  // an eighth of 512 MiB are kept in reserve
  EXPECT_TRUE(Eventually([&] { return mode() == "read-only"; }));
  EXPECT_TRUE(cluster_->Http("metaserver", "/healthz").starts_with("HTTP/1.1 503"));
  for (const char* probe : {"/livez", "/readyz"}) EXPECT_TRUE(cluster_->Http("metaserver", probe).contains(" 200 "));
  EXPECT_EQ(Open("new", O_WRONLY | O_CREAT), EROFS);
  EXPECT_EQ(Sha256OfFile(cluster_->Path("file")), sum_);
  EXPECT_EQ(unlink(cluster_->Path("a").c_str()), 0) << "deleting helps";
  EXPECT_EQ(cluster_->Shoal({"mode", "normal"}).exit, 1) << "that can't be wished away";

  disk_.Leave(10);
  EXPECT_TRUE(Eventually([&] { return cluster_->Json({"mode"})["metadata_free_bytes"] < 16 << 20; }));
  EXPECT_EQ(unlink(cluster_->Path("b").c_str()), -1);
  EXPECT_EQ(errno, EROFS);
  EXPECT_EQ(Sha256OfFile(cluster_->Path("file")), sum_);

  disk_.Clear();
  EXPECT_TRUE(Eventually([&] { return mode() == "normal"; }));
  EXPECT_TRUE(Eventually([&] { return Open("new", O_WRONLY | O_CREAT) == 0; }));
  WritePattern(cluster_->Path("more"), 3'000'000, 2);
  EXPECT_EQ(cluster_->Shoal({"meta", "check"}).exit, 0);
  EXPECT_TRUE(cluster_->Http("metaserver", "/healthz").starts_with("HTTP/1.1 200"))
      << cluster_->Http("metaserver", "/healthz");
}

}  // namespace
}  // namespace shoal::test
