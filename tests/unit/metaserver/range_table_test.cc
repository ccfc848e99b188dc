#include "metaserver/sessions/range_table.h"

#include <gtest/gtest.h>

#include <random>

namespace shoal::meta {
namespace {

constexpr InodeId kFile(7), kOtherFile(8);
constexpr SessionId kAnn(1), kBob(2);

TEST(RangeTableTest, AgreesWithAnOwnerForEachByte) {
  std::mt19937 random(1);
  for (int round = 0; round < 200; ++round) {
    RangeTable table(1000);
    std::vector<SessionId> owners(300);
    for (int step = 0; step < 30; ++step) {
      const SessionId session(1 + random() % 3);
      const uint64_t length = 1 + random() % 6;
      ByteRanges ranges{random() % 200, length, length + random() % 8, static_cast<uint32_t>(1 + random() % 4)};
      const auto bytes_of = [&](uint32_t index) { return std::span(owners).subspan(ranges.BeginOf(index), length); };
      const auto is_free = [&](SessionId owner) { return !owner || owner == session; };
      uint32_t free = 0;
      while (free < ranges.count && std::ranges::all_of(bytes_of(free), is_free)) ++free;
      ASSERT_EQ(table.CountFree(session, kFile, ranges), free);
      for (uint32_t index = 0; index < free; ++index) std::ranges::fill(bytes_of(index), session);
      ranges.count = free;
      if (free > 0) table.Add(session, kFile, ranges);
    }
  }
}

TEST(RangeTableTest, BytesStayTakenUntilTheLastMemberHasLeft) {
  RangeTable table(1000);
  table.Add(kAnn, kFile, {0, 10, 10, 5});
  table.Add(kBob, kFile, {50, 10, 10, 5});
  EXPECT_EQ(table.pieces(), 2U);
  table.Pause(kAnn, kFile);
  EXPECT_EQ(table.WritersOf(kFile), std::vector{kBob});
  table.Remove(kAnn, kFile);
  EXPECT_EQ(table.CountFree(kBob, kFile, {0, 1, 1}), 0U);
  table.DropSession(kBob);
  EXPECT_EQ(table.CountFree(kBob, kFile, {0, 1, 1}), 1U);
  EXPECT_EQ(table.pieces(), 0U);
}

TEST(RangeTableTest, TheFileWithTheMostPiecesGivesWayAtTheLimit) {
  RangeTable table(10);
  table.Add(kAnn, kFile, {0, 1, 2, 8});
  table.Add(kBob, kOtherFile, {0, 1, 2, 3});
  EXPECT_EQ(table.pieces(), 3U);
  EXPECT_TRUE(table.IsWriter(kAnn, kFile));
  EXPECT_EQ(table.CountFree(kBob, kFile, {0, 1, 1}), 0U);
  EXPECT_EQ(table.CountFree(kAnn, kOtherFile, {1, 1, 1}), 1U);
}

}  // namespace
}  // namespace shoal::meta
