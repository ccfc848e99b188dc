#include "common/os/processors.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/support/temp_dir.h"

namespace shoal {
namespace {

class ProcessorsTest : public testing::Test {
 protected:
  std::optional<uint32_t> With(const std::string& file, const std::string& text) {
    const std::filesystem::path path = root_.path() + file;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text << "\n";
    return ProcessorQuota(root_.path());
  }
  test::TempDir root_;
};

TEST_F(ProcessorsTest, TheLowestQuotaAboveCounts) {
  EXPECT_EQ(With("/proc/self/cgroup", "0::/a:b/c"), std::nullopt);
  EXPECT_EQ(With("/sys/fs/cgroup/a:b/c/cpu.max", "max 100000"), std::nullopt);
  EXPECT_EQ(With("/sys/fs/cgroup/a:b/cpu.max", "250000 100000"), 3u);
  EXPECT_EQ(With("/sys/fs/cgroup/cpu.max", "800000 100000"), 3u);
  EXPECT_EQ(With("/proc/self/cgroup", "0::/"), 8u);
}

TEST_F(ProcessorsTest, AContainerOfVersionOneSeesItsGroupAsTheRoot) {
  With("/proc/self/cgroup", "5:cpuset:/x\n4:cpu,cpuacct:/docker/1\n0::/");
  With("/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000");
  EXPECT_EQ(With("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1"), std::nullopt);
  EXPECT_EQ(With("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "50000"), 1u);
}

}  // namespace
}  // namespace shoal
