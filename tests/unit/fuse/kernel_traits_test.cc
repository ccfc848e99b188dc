// Tests which cache features and defects the mount infers from the kernel's FUSE protocol version and flags.
#include "fuse/kernel/kernel_traits.h"

#include <gtest/gtest.h>

namespace shoal::fuse {
namespace {

constexpr uint64_t kOffersExpiry = 1ull << 35;

TEST(KernelTraits, NamesAreTakenBackByWhatTheKernelOffers) {
  EXPECT_FALSE(TraitsOf(38, 0).expires_names);
  EXPECT_TRUE(TraitsOf(36, kOffersExpiry).expires_names) << "a backport";
}

TEST(KernelTraits, TheMountRaisesTheSizeAfterACopyWhereTheKernelMayNot) {
  EXPECT_TRUE(TraitsOf(32, 0).copy_keeps_size);
  EXPECT_FALSE(TraitsOf(37, 0).copy_keeps_size);
}

TEST(KernelTraits, TheMountDropsOverwrittenPagesWhereTheKernelMayKeepThem) {
  EXPECT_TRUE(TraitsOf(45, kOffersExpiry).keeps_overwritten);
  EXPECT_FALSE(TraitsOf(46, kOffersExpiry).keeps_overwritten);
}

}  // namespace
}  // namespace shoal::fuse
