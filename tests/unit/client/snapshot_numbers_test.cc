#include "client/session/snapshot_numbers.h"

#include <gtest/gtest.h>

#include "client/state/snapshot_leases.h"

namespace shoal::client {
namespace {

// Assigns inode numbers in so many snapshot views that some of their hashes collide. Each number must still map back to
// its own view and inode.
TEST(SnapshotNumbers, EachNumberHasOneMeaning) {
  SnapshotNumbers numbers;
  for (uint64_t i = 1; i <= 200'000; ++i) {
    const SnapshotNumbers::View view{i % 100 + 1, InodeId(i)};
    const InodeId real(IdOfIncarnation(i % 3, i << 20)), number = numbers.NumberOf(view, real);
    ASSERT_LE(number.value, uint64_t{INT64_MAX});
    ASSERT_TRUE(numbers.ViewOf(number) == view && numbers.RealOf(number) == real && !numbers.IsVirtual(real));
    ASSERT_EQ(numbers.NumberOf(view, real), number);
  }
}

TEST(SnapshotNumbers, TheyFitADoubleWhileSuchNumbersLast) {
  SnapshotNumbers numbers;
  // This leaves 65,536 values of the upper 32 bits that keep an inode number below 2^53. Three quarters of them are
  // used.
  numbers.UseIncarnation(30);
  std::vector<InodeId> given;
  for (uint64_t i = 1; i <= 70'000; ++i) given.push_back(numbers.NumberOf({i, {}}, kRootInode));
  const auto is_small = [](InodeId number) { return number.value < uint64_t{1} << 53; };
  EXPECT_TRUE(std::ranges::is_partitioned(given, is_small));
  EXPECT_EQ(std::ranges::count_if(given, is_small), 49'152);
  for (uint64_t i = 1; i <= given.size(); ++i) {
    ASSERT_EQ(numbers.NumberOf({i, {}}, kRootInode), given[i - 1]);
    ASSERT_EQ(numbers.ViewOf(given[i - 1]).snapshot, i);
    ASSERT_GT(IncarnationOfId(given[i - 1].value), 30u);
  }
}

TEST(SnapshotNumbers, NoneIsOfAnIncarnationInUse) {
  SnapshotNumbers high, too_high;
  high.UseIncarnation(0x7000);
  for (uint64_t i = 1; i < 100; ++i) EXPECT_GT(IncarnationOfId(high.NumberOf({i, {}}, kRootInode).value), 0x7000u);
  too_high.UseIncarnation(0xffff);
  EXPECT_FALSE(too_high.CheckRoom());
  EXPECT_FALSE(too_high.NumberOf({1, {}}, kRootInode));
}

TEST(SnapshotLeases, AreBoundedAndEndWithoutTheMetaservers) {
  LeaseBook book;
  SnapshotLeases leases(book);
  book.Take(kRootInode, LeaseMode::kShared, true, book.Now());
  for (uint64_t i = 2; i < 60'000; ++i) leases.Take({.inode = InodeId(i)}, SteadyTime());
  leases.Expire(SteadyTime() + 1s);
  EXPECT_EQ(book.held().size(), 50'001u);
  leases.Expire(SteadyTime() + 2s);
  EXPECT_EQ(book.held().size(), 1u);
}

}  // namespace
}  // namespace shoal::client
