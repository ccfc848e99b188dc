// A cluster with a second mount of the same file system.
#pragma once

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstdlib>
#include <memory>
#include <string>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {

// A way in which the kernel caches file names, for running a test under each. An older kernel is imitated by disabling
// the feature that `left_out` names.
struct KernelMode {
  const char* name;
  const char* left_out;
  const char* options;  // mount options for the second mount
  friend void PrintTo(const KernelMode& mode, std::ostream* out) { *out << mode.name; }
};
// The kernel can be told to expire a cached name, as in Linux 6.2.
inline constexpr KernelMode kCachedNames{"CachedNames", "", ""};
// The kernel can't be told to expire a cached name, as in Linux 5.14.
inline constexpr KernelMode kNoExpiry{"NoExpiry", "mount:expiry", ""};
// The second mount caches no names. The Kubernetes CSI driver mounts like this.
inline constexpr KernelMode kNoNames{"NoNames", "", "entry_timeout=0,negative_timeout=0"};

// Starts a cluster with two mounts. Each mount has its own process and caches, so they behave like clients on two
// machines. Use from one thread.
class TwoMounts {
 public:
  // `options` are the second mount's -o options. Fails the test if that mount fails.
  explicit TwoMounts(const std::string& options = {}) : cluster_(Cluster::Start()) {
    if (!cluster_) return;
    second_ = cluster_->dir() + "/mnt2";
    EXPECT_EQ(mkdir(second_.c_str(), 0755), 0);
    Outcome mounted = cluster_->Shoal({"mount", second_, "--config", cluster_->config(), "-o",
                                       "nosharecache" + (options.empty() ? "" : "," + options)});
    EXPECT_EQ(mounted.exit, 0) << mounted.Text();
  }
  explicit TwoMounts(const KernelMode& mode) : TwoMounts(LeaveOut(mode)) { unsetenv("SHOAL_TEST_LEAVE_OUT"); }
  ~TwoMounts() {
    if (!cluster_) return;
    Outcome gone = cluster_->Shoal({"umount", second_});
    EXPECT_EQ(gone.exit, 0) << gone.Text();
  }
  Cluster& cluster() { return *cluster_; }
  std::string a(const std::string& name) const { return cluster_->Path(name); }
  std::string b(const std::string& name) const { return second_ + "/" + name; }
  const std::string& second() const { return second_; }

 private:
  static std::string LeaveOut(const KernelMode& mode) {
    setenv("SHOAL_TEST_LEAVE_OUT", mode.left_out, 1);
    return mode.options;
  }

  std::unique_ptr<Cluster> cluster_;
  std::string second_;
};

}  // namespace shoal::test
