// Tests overlayfs with a Shoal mount as its lower or upper layer, as container engines use it. Also tests that paths in
// use stay valid while another mount changes other names in their directories.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "tests/cluster/support/two_mounts.h"

namespace shoal::test {
namespace {

class Overlay : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    if (geteuid() == 0) mounts_ = std::make_unique<TwoMounts>();
  }
  static void TearDownTestSuite() { mounts_.reset(); }
  void SetUp() override {
    if (geteuid() != 0) GTEST_SKIP() << "only root can mount an overlay";
    for (const char* name : {"/upper", "/work", "/lower", "/merged"})
      ASSERT_EQ(mkdir((local_.path() + name).c_str(), 0755), 0);
  }
  void TearDown() override { umount2(merged("").c_str(), MNT_DETACH); }
  void Mount(const std::string& lower, const std::string& upper, const std::string& work) {
    const std::string options = "lowerdir=" + lower + ",upperdir=" + upper + ",workdir=" + work;
    ASSERT_EQ(mount("overlay", merged("").c_str(), "overlay", 0, options.c_str()), 0) << strerror(errno);
  }
  std::string merged(const std::string& name) const { return local_.path() + "/merged/" + name; }

  static std::unique_ptr<TwoMounts> mounts_;
  TempDir local_;
};
std::unique_ptr<TwoMounts> Overlay::mounts_;

TEST_F(Overlay, AboveAMountInWhichAnotherWorks) {
  ASSERT_EQ(mkdir(mounts_->a("image").c_str(), 0755), 0);
  ASSERT_EQ(mkdir(mounts_->a("image/d").c_str(), 0755), 0);
  for (const char* name : {"image/f", "image/d/g"}) std::ofstream(mounts_->a(name)) << name;
  Mount(mounts_->b("image"), local_.path() + "/upper", local_.path() + "/work");
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(ReadFile(merged("f")), "image/f") << i;
    EXPECT_EQ(ReadFile(merged("d/g")), "image/d/g") << i;
    const std::string other = std::to_string(i);
    std::ofstream(mounts_->a("image/new" + other)) << i;
    std::ofstream(mounts_->a("image/d/new" + other)) << i;
    if (i % 2) {
      EXPECT_EQ(unlink(mounts_->a("image/new" + other).c_str()), 0);
    }
  }
  std::ofstream(mounts_->a("image/f"), std::ios::app) << " and more";
  EXPECT_EQ(ReadFile(merged("f")), "image/f and more");
}

TEST_F(Overlay, BelowWhichIsAMount) {
  ASSERT_EQ(mkdir(mounts_->b("upper").c_str(), 0755), 0);
  ASSERT_EQ(mkdir(mounts_->b("work").c_str(), 0755), 0);
  for (const char* name : {"removed", "changed", "renamed"}) std::ofstream(local_.path() + "/lower/" + name) << name;
  Mount(local_.path() + "/lower", mounts_->b("upper"), mounts_->b("work"));
  EXPECT_EQ(unlink(merged("removed").c_str()), 0) << strerror(errno);
  std::ofstream(merged("changed"), std::ios::app) << " here";
  EXPECT_EQ(rename(merged("renamed").c_str(), merged("new").c_str()), 0) << strerror(errno);
  EXPECT_EQ(mkdir(merged("d").c_str(), 0755), 0) << strerror(errno);
  EXPECT_EQ(Shell("cd " + merged("") + " && grep -r . | sort").out, "changed:changed here\nnew:renamed\n");
  EXPECT_EQ(ReadFile(mounts_->a("upper/changed")), "changed here");
  struct stat st {};
  ASSERT_EQ(lstat(mounts_->a("upper/removed").c_str(), &st), 0);
  EXPECT_TRUE(S_ISCHR(st.st_mode)) << "a whiteout";
}

TEST_F(Overlay, NamesInUseStayWhenAnotherChangesTheOnesBesideThem) {
  ASSERT_EQ(mkdir(mounts_->b("d").c_str(), 0755), 0);
  std::ofstream(mounts_->b("d/f")) << "open";
  const int fd = open(mounts_->b("d/f").c_str(), O_RDONLY);
  ASSERT_GE(fd, 0);
  auto inside = Process::Start({"/bin/sleep", "1000"}, mounts_->b("d"));
  const std::string file = "/proc/self/fd/" + std::to_string(fd);
  const std::string directory = "/proc/" + std::to_string(inside->pid()) + "/cwd";
  ASSERT_TRUE(Eventually([&] { return std::filesystem::read_symlink(directory) == mounts_->b("d"); }));
  for (int i = 0; i < 5; ++i) {
    std::ofstream(mounts_->a("d/other" + std::to_string(i))) << i;
    std::ofstream(mounts_->a("other" + std::to_string(i))) << i;
    EXPECT_EQ(ReadFile(mounts_->b("d/f")), "open");
    EXPECT_EQ(std::filesystem::read_symlink(file), mounts_->b("d/f"));
    EXPECT_EQ(std::filesystem::read_symlink(directory), mounts_->b("d"));
  }
  close(fd);
}

}  // namespace
}  // namespace shoal::test
