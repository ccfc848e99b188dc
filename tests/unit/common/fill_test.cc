#include "common/cluster/fill.h"

#include <gtest/gtest.h>

namespace shoal {
namespace {

TEST(DiskUsage, FollowsTheFileSystem) {
  EXPECT_EQ((DiskUsage{100, 133, 100, 93, 0}.filled()), 7u) << "compressed";
  EXPECT_EQ((DiskUsage{100, 133, 100, 93, 0}.used()), 7u);
  EXPECT_EQ((DiskUsage{100, 1, 100, 4, 0}.filled()), 96u) << "filled by others";
  EXPECT_EQ((DiskUsage{100, 0, 100, 95, 5}.filled()), 0u) << "blocks reserved for root";
  EXPECT_EQ((DiskUsage{10, 3, 100, 50, 0}.filled()), 3u) << "a configured capacity";
  EXPECT_EQ((DiskUsage{10, 3, 100, 2, 0}.filled()), 8u) << "more than is left of the file system";
  EXPECT_EQ((DiskUsage{10, 3, 0, 0, 0}.filled()), 3u) << "an unknown file system";
}

TEST(DiskUsage, IsFullExactlyWhenNothingFits) {
  constexpr uint64_t kSize = 6;
  for (uint64_t capacity = 1; capacity <= kSize; ++capacity) {
    for (uint64_t stored = 0; stored <= 2 * kSize; ++stored) {
      for (uint64_t free = 0; free <= kSize; ++free) {
        for (uint64_t reserved = 0; free + reserved <= kSize; ++reserved) {
          const uint64_t filled = DiskUsage{capacity, stored, kSize, free, reserved}.filled();
          EXPECT_LE(filled, capacity);
          EXPECT_EQ(filled == capacity, free == 0 || (capacity < kSize && stored >= capacity));
        }
      }
    }
  }
}

}  // namespace
}  // namespace shoal
