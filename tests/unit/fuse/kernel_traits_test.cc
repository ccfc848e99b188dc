// What each version of Linux may cache.
#include "fuse/kernel_traits.h"

#include <gtest/gtest.h>

namespace shoal::fuse {
namespace {

TEST(KernelTraits, NamesAreCachedOnlyWhereTheyCanBeTakenBack) {
  EXPECT_FALSE(TraitsOf(41, "6.12.107+deb13-amd64").forgets_names);
  for (const char* release : {"6.19.0", "6.19-rc1", "7.0.0-14-generic", "7.1.3+deb13-amd64"})
    EXPECT_FALSE(TraitsOf(45, release).forgets_names) << release;
  for (const char* release : {"6.18.15+deb13-amd64", "7.2.0", "7.10.1-arch1-1", "8.0.0"})
    EXPECT_TRUE(TraitsOf(45, release).forgets_names) << release;
}

TEST(KernelTraits, TheMountDropsOverwrittenPagesWhereTheKernelMayKeepThem) {
  EXPECT_TRUE(TraitsOf(41, "6.12.107+deb13-amd64").keeps_overwritten);
  EXPECT_FALSE(TraitsOf(45, "7.2.0").keeps_overwritten);
}

}  // namespace
}  // namespace shoal::fuse
