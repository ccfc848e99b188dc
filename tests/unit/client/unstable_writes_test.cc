#include "client/state/unstable_writes.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

#include "common/base/checksum.h"
#include "common/base/limits.h"

namespace shoal::client {
namespace {

constexpr ChunkVersion kOne{1}, kTwo{2};

using Segments = std::vector<std::pair<uint32_t, uint32_t>>;

std::vector<std::pair<uint32_t, uint32_t>> Ranges(const UnstableWrites& writes) {
  std::vector<std::pair<uint32_t, uint32_t>> ranges;
  for (const auto& piece : writes.Current()) ranges.emplace_back(piece.begin, piece.length);
  return ranges;
}

TEST(UnstableWritesTest, OnePieceForEachBlock) {
  size_t total = 0;
  UnstableWrites writes(total);
  writes.Add(Segments{{4000, 200}, {9000, 10}}, std::vector<uint64_t>{1, 2, 3}, kOne, TxnId(5));
  EXPECT_EQ(Ranges(writes), (Segments{{4000, 96}, {4096, 104}, {9000, 10}}));
  EXPECT_EQ(writes.Current()[1].sum, 2u);
  EXPECT_EQ(writes.since(), TxnId(5));
  EXPECT_EQ(total, 3u);
}

TEST(UnstableWritesTest, OfWhatWasOverwrittenInPartNothingIsSaid) {
  size_t total = 0;
  UnstableWrites writes(total);
  writes.Add(Segments{{0, 100}}, std::vector<uint64_t>{1}, kOne, TxnId(1));
  writes.Add(Segments{{50, 100}}, std::vector<uint64_t>{2}, kOne, TxnId(2));
  writes.Add(Segments{{140, 20}}, {}, kOne, TxnId(3));
  EXPECT_EQ(Ranges(writes), (Segments{{140, 20}})) << "neither of the second, nor of the first below it";
  EXPECT_EQ(writes.since(), TxnId(1));
  writes.Add(Segments{{0, 200}}, std::vector<uint64_t>{4}, kOne, TxnId(4));
  EXPECT_EQ(Ranges(writes), (Segments{{0, 200}}));
}

TEST(UnstableWritesTest, SyncedByWhoSyncsTheOnlyVersion) {
  size_t total = 0;
  UnstableWrites writes(total);
  writes.Add(Segments{{0, 1}}, std::vector<uint64_t>{1}, kOne, TxnId(1));
  EXPECT_TRUE(writes.OnlyAt(kOne));
  EXPECT_FALSE(writes.OnlyAt(kTwo));
  writes.Add(Segments{{0, 1}}, std::vector<uint64_t>{1}, kTwo, TxnId(1));
  EXPECT_FALSE(writes.OnlyAt(kTwo)) << "what was written at the first is another matter";
}

TEST(UnstableWritesTest, ForgetsWhatIsCutOff) {
  size_t total = 0;
  {
    UnstableWrites writes(total);
    writes.Add(Segments{{0, 3 * kBlockSize}}, std::vector<uint64_t>{1, 2, 3}, kOne, TxnId(1));
    writes.Forget(kBlockSize + 1, UINT32_MAX);
    EXPECT_EQ(Ranges(writes), (Segments{{0, kBlockSize}}));
    EXPECT_EQ(total, 1u);
  }
  EXPECT_EQ(total, 0u);
}

// Adds random overlapping writes. Each range that UnstableWrites reports as current must match a model that records the
// last write to every byte.
TEST(UnstableWritesTest, AnyWritesLeaveWhatIsThere) {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    std::mt19937_64 random(seed);
    size_t total = 0;
    UnstableWrites writes(total);
    std::vector<uint64_t> model(16 * kBlockSize);
    for (uint64_t write = 1; write <= 6000; ++write) {
      auto begin = static_cast<uint32_t>(random() % (model.size() - 1));
      auto length =
          static_cast<uint32_t>(1 + random() % std::min<uint64_t>(model.size() - begin, random() % 3 ? 300 : 9000));
      std::vector<uint64_t> sums((begin + length - 1) / kBlockSize - begin / kBlockSize + 1, write);
      writes.Add(Segments{{begin, length}}, sums, kOne, TxnId(write));
      std::fill(model.begin() + begin, model.begin() + begin + length, write);
    }
    EXPECT_LT(writes.size(), 6000u) << "those that count no more are forgotten";
    EXPECT_EQ(writes.size(), total);
    ASSERT_FALSE(writes.Current().empty());
    for (const auto& piece : writes.Current()) {
      for (uint32_t at = piece.begin; at < piece.end(); ++at)
        ASSERT_EQ(model[at], piece.sum) << "seed " << seed << " at " << at;
    }
  }
}

}  // namespace
}  // namespace shoal::client
