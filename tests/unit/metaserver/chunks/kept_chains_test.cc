#include "metaserver/writes/kept_chains.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "metaserver/placement/placement.h"
#include "metaserver/placement/placer.h"

namespace shoal::meta {
namespace {

class KeptChainsTest : public testing::Test {
 protected:
  using Chain = std::vector<ServerId>;
  KeptChainsTest() {
    for (uint32_t id = 1; id <= 12; ++id) {
      const std::string name = std::to_string(id);
      servers.push_back({ServerId(id), name, name, 1ull << 40, 1ull << 39, 1ull << 39});
    }
  }
  Chain Place(SessionId session = kWriter, uint32_t copies = 3) {
    auto takes = [&](ServerId server) {
      return std::ranges::any_of(servers, [&](const auto& c) { return c.server == server && HasRoom(c); });
    };
    auto can_take = [&](const Chain& chain) { return std::ranges::all_of(chain, takes); };
    auto place = [&] { return PlaceReplicas(servers, {}, copies, rng); };
    return chains.Place(session, copies, storage_class, now, can_take, place);
  }
  size_t DifferentOf(uint32_t count, SessionId session = kWriter) {
    std::set<Chain> seen;
    while (count-- > 0) seen.insert(Place(session));
    return seen.size();
  }

  static constexpr SessionId kWriter{7};
  KeptChains chains;
  std::string storage_class;
  std::vector<PlacementCandidate> servers;
  SteadyTime now = SteadyTime() + 1h;
  std::mt19937_64 rng{1};
};

TEST_F(KeptChainsTest, NotForAFileOfAnotherClass) {
  chains.Wrote(kWriter, 4096, now);
  const Chain first = Place();
  storage_class = "ssd";
  for (PlacementCandidate& c : servers) c.other_class = std::ranges::count(first, c.server) > 0;
  for (ServerId server : Place()) EXPECT_EQ(std::ranges::count(first, server), 0);
  EXPECT_EQ(DifferentOf(10), 1u);
}

TEST_F(KeptChainsTest, OnlyForWhoHasJustWrittenASmallFile) {
  EXPECT_GT(DifferentOf(10), 5u);
  chains.Wrote(kWriter, 4096, now);
  EXPECT_EQ(DifferentOf(10), 1u);
  EXPECT_GT(DifferentOf(10, SessionId(8)), 5u);
  chains.Wrote(kWriter, 1 << 20, now);
  EXPECT_GT(DifferentOf(10), 5u);
  chains.Wrote(kWriter, 4096, now);
  now += 2 * KeptChains::kTime;
  EXPECT_GT(DifferentOf(10), 5u);
}

TEST_F(KeptChainsTest, NotForFilesThatAreWrittenOneByOne) {
  std::set<Chain> seen;
  for (int i = 0; i < 10; ++i) {
    seen.insert(Place());
    chains.Wrote(kWriter, 4096, now);
  }
  EXPECT_GT(seen.size(), 5u);
}

TEST_F(KeptChainsTest, ForSoManyFilesAndSoLong) {
  chains.Wrote(kWriter, 4096, now);
  EXPECT_EQ(DifferentOf(4 * KeptChains::kUses), 4u);
  const Chain before = Place();
  now += 2 * KeptChains::kTime;
  chains.Wrote(kWriter, 4096, now);
  EXPECT_NE(Place(), before);
}

TEST_F(KeptChainsTest, NotWithAServerThatIsGoneOrFullOrWithOtherCopies) {
  chains.Wrote(kWriter, 4096, now);
  const ServerId gone = Place()[1];
  std::erase_if(servers, [gone](const PlacementCandidate& c) { return c.server == gone; });
  EXPECT_EQ(std::ranges::count(Place(), gone), 0);
  const ServerId full = Place()[2];
  std::ranges::find(servers, full, &PlacementCandidate::server)->free = kPlacementReserve;
  EXPECT_EQ(std::ranges::count(Place(), full), 0);
  EXPECT_EQ(Place(kWriter, 2).size(), 2u);
}

}  // namespace
}  // namespace shoal::meta
