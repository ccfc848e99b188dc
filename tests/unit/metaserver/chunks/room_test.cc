#include "metaserver/registry/room.h"

#include <gtest/gtest.h>

namespace shoal::meta {
namespace {

TEST(IsRoomSure, WhenMinCopiesServersHaveRoomForAll) {
  EXPECT_TRUE(IsRoomSure({0, 111, 111}, 2, 10, 100));
  EXPECT_FALSE(IsRoomSure({0, 110, 1'000'000}, 2, 10, 100));
  EXPECT_TRUE(IsRoomSure({0, 110, 1'000'000}, 1, 10, 100));
  EXPECT_FALSE(IsRoomSure({1'000'000}, 2, 10, 100));
  EXPECT_FALSE(IsRoomSure({}, 1, 0, 0));
}

TEST(IsRoomSure, WhenManyTogetherHaveRoomForAnyNumberOfCopies) {
  EXPECT_TRUE(IsRoomSure(std::vector<uint64_t>(34, 105), 2, 10, 100));
  EXPECT_FALSE(IsRoomSure(std::vector<uint64_t>(33, 105), 2, 10, 100));
}

}  // namespace
}  // namespace shoal::meta
