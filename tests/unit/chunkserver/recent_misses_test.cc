// Tests when a small read that misses the page cache makes the chunkserver prefetch the whole 256 KiB region around it.
#include "chunkserver/disk/recent_misses.h"

#include <random>

#include "chunkserver/replica/layout.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

// Simulates page cache misses at random places in `chunks` chunks. Returns the fraction that RecentMisses reports as a
// second miss in the same region.
double ShareOfRepeats(uint64_t chunks) {
  constexpr int kReads = 200'000;
  RecentMisses misses;
  std::mt19937_64 random(1);
  int repeats = 0;
  for (int i = 0; i < kReads; ++i) {
    const ChunkId chunk{1 + random() % chunks};
    repeats += misses.Repeats(chunk, static_cast<uint32_t>(random() % kRegions));
  }
  return static_cast<double>(repeats) / kReads;
}

TEST(RecentMisses, AreRepeatedInLittleDataAndHardlyEverInMuch) {
  EXPECT_GT(ShareOfRepeats(4), 0.25) << "256 MiB";
  EXPECT_LT(ShareOfRepeats(16384) * kRegionBytes, 0.05 * kBlockSize) << "1 TiB";
}

class RecentMissesChainTest : public test::ClusterTest {
 protected:
  RecentMissesChainTest() : ClusterTest(1, {}, 64 << 10) {}
};

TEST_F(RecentMissesChainTest, TheSecondMissInARegionFetchesAllOfIt) {
  const std::string bytes = test::RandomBytes(2 * kRegionBytes, 1);
  ASSERT_TRUE(Write({0}, 7, 0, bytes).has_value());
  const auto fetched_by = [&](uint32_t offset, uint32_t length = kBlockSize) {
    EXPECT_TRUE(Read(0, 7, offset, length) == bytes.substr(offset, length));
    return members_[0].files->prefetched.exchange(0);
  };
  members_[0].files->cached = false;
  EXPECT_EQ(fetched_by(0), 0u);
  EXPECT_EQ(fetched_by(kRegionBytes), 0u) << "another region";
  EXPECT_EQ(fetched_by(0, kRegionBytes), 0u) << "a large read";
  EXPECT_EQ(fetched_by(8 * kBlockSize), kRegionBytes);
}

}  // namespace
}  // namespace shoal
