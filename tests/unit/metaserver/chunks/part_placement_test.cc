#include "metaserver/placement/part_placement.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "metaserver/placement/placer.h"
#include "metaserver/registry/registry.h"

namespace shoal {
namespace {

class PartPlacement : public testing::Test {
 protected:
  static constexpr uint64_t kRoom = 600ull << 20;
  static constexpr PartRules kFourTwo{{4, 2}};

  void Add(size_t machines, const std::string& rack = "", const std::string& storage_class = "") {
    while (machines-- > 0) {
      const auto id = static_cast<uint32_t>(sites.size() + 1);
      sites.push_back({ServerId(id), rack, std::to_string(id), storage_class});
    }
  }
  std::vector<PlacementCandidate> Candidates(uint64_t free = kRoom) const {
    std::vector<PlacementCandidate> all;
    for (const PartSite& s : sites) all.push_back({s.server, s.rack, s.host, kRoom, free, free});
    return all;
  }
  uint32_t Width(const PartRules& rules = kFourTwo) const { return PartSites(sites).Widest(rules).k; }

  std::vector<PartSite> sites;
  std::mt19937_64 rng{1};
};

TEST_F(PartPlacement, TheCodeWidensWithTheMachines) {
  for (uint32_t k : {0u, 0u, 0u, 2u, 3u, 4u, 4u, 6u, 6u, 8u, 8u}) {
    Add(1);
    EXPECT_EQ(Width({{8, 2}}), k) << sites.size();
    EXPECT_EQ(Width(), std::min(k, 4u));
  }
  EXPECT_EQ(Width({}), 0u);
}

TEST_F(PartPlacement, OnlyMachinesThatTakeDataAndStayCount) {
  Add(6);
  sites[0].host = sites[1].host;
  EXPECT_EQ(Width(), 3u);
  sites[2].takes = false;
  EXPECT_EQ(Width(), 2u);
  sites[3].counts = false;
  EXPECT_EQ(Width(), 0u);
}

TEST_F(PartPlacement, RacksOfOtherClassesCountToo) {
  Add(6, "a", "hdd");
  Add(2, "b", "ssd");
  EXPECT_EQ(Width(), 2u);
  EXPECT_EQ(Width({{4, 2}, "hdd"}), 0u);
  EXPECT_EQ(Width({{4, 2}, "hdd", true}), 4u);
  EXPECT_EQ(Width({{4, 2}, "tape", true}), 0u);
}

TEST_F(PartPlacement, WhatFitsIsPlacedByTheRules) {
  for (int round = 0; round < 500; ++round) {
    sites.clear();
    Add(3 + rng() % 20);
    const uint64_t racks = 1 + rng() % 5;
    for (PartSite& s : sites) {
      const uint64_t host = rng() % 16;
      s = {s.server, std::to_string(host % racks), std::to_string(host), rng() % 4 ? "hdd" : "ssd", rng() % 8 != 0};
    }
    const PartSites all(sites);
    const PartRules rules{{kDataWidths[rng() % 5], static_cast<uint32_t>(1 + rng() % 3)}, "hdd", round % 3 == 0};
    const std::vector<ServerId> placed = all.PlaceAll(Candidates(), rules, 1 << 20, false, rng);
    ASSERT_EQ(placed.size(), all.Fits(rules) ? rules.shape.parts() : 0) << round;
    std::map<std::string, uint32_t> in_rack, on_host;
    for (ServerId server : placed) {
      const PartSite& s = *all.Find(server);
      EXPECT_TRUE(s.takes && s.storage_class == "hdd" && ++on_host[s.host] == 1);
      EXPECT_TRUE(rules.less_safe || all.racks() == 1 || ++in_rack[s.rack] <= rules.shape.m);
    }
    EXPECT_FALSE(all.ExcessOf(placed, rules));
  }
}

TEST_F(PartPlacement, TheFullestServerGetsItsShareOfDataParts) {
  Add(6);
  std::vector<PlacementCandidate> all = Candidates();
  all[0].free /= 2;
  int data = 0;
  for (int i = 0; i < 600; ++i) {
    const std::vector<ServerId> placed = PartSites(sites).PlaceAll(all, kFourTwo, 1, false, rng);
    data += std::ranges::find(placed, all[0].server) - placed.begin() < 4;
  }
  EXPECT_NEAR(data, 400, 50);
}

TEST_F(PartPlacement, TheReserveIsUsedOnlyOnRequest) {
  Add(6);
  EXPECT_EQ(PartSites(sites).PlaceAll(Candidates(kPlacementReserve), kFourTwo, 1 << 20, false, rng).size(), 0u);
  EXPECT_EQ(PartSites(sites).PlaceAll(Candidates(kPlacementReserve), kFourTwo, 1 << 20, true, rng).size(), 6u);
}

TEST_F(PartPlacement, ARepairGivesUpTheClassThenTheRackButNeverTheMachine) {
  Add(1, "b", "hdd");
  Add(3, "a", "hdd");
  sites[2].host = sites[1].host;
  Add(1, "c", "ssd");
  Add(1, "c", "hdd");
  const std::vector<ServerId> others{ServerId(1), ServerId(2)};
  for (uint32_t expected : {6u, 5u, 4u, 0u}) {
    const auto placed = PartSites(sites).PlaceOne(Candidates(), {{2, 1}, "hdd"}, others, 1, rng);
    EXPECT_EQ(placed.value_or(ServerId()).value, expected);
    sites.pop_back();
  }
}

TEST_F(PartPlacement, ReplicasPreferTheSpreadToTheirClass) {
  Add(8, "a");
  Add(1, "b");
  std::vector<PlacementCandidate> all = Candidates();
  for (PlacementCandidate& c : all) c.other_class = c.server.value > 3;
  for (int i = 0; i < 20; ++i) {
    std::vector<ServerId> placed = PlaceReplicas(all, {}, 3, rng);
    std::ranges::sort(placed);
    EXPECT_TRUE(placed.at(1).value <= 3 && placed.at(2).value == 9);
  }
  EXPECT_EQ(PlaceReplicas(all, {}, 6, rng).size(), 6u);
}

TEST_F(PartPlacement, CodedSpaceEndsWithTheSmallestRack) {
  auto space = [&](const PartRules& rules) {
    std::vector<SpaceShare> shares;
    for (const PartSite& s : sites) shares.push_back({s.server, s.host, kRoom});
    return static_cast<double>(PartSites(sites).CodedSpace(shares, rules)) / kRoom;
  };
  Add(6, "a");
  EXPECT_NEAR(space(kFourTwo), 4, 0.01);
  Add(4, "b");
  Add(2, "c");
  EXPECT_NEAR(space(kFourTwo), 4, 0.01);
  EXPECT_NEAR(space({{4, 2}, "", true}), 8, 0.01);
}

TEST_F(PartPlacement, ADeadServerCountsForADayOrItsMaintenance) {
  ServerRegistry registry;
  ServerEntry entry;
  entry.id = ServerId(1);
  entry.marks.maintenance_ns = 100;
  registry.AddKnown(entry, 1s);
  registry.Tick(1h);
  EXPECT_TRUE(registry.Sites(23h, 200, 24h).Counts(entry.id));
  EXPECT_FALSE(registry.Sites(25h, 200, 24h).Counts(entry.id));
  EXPECT_TRUE(registry.Sites(25h, 50, 24h).Counts(entry.id));
  registry.Find(entry.id)->marks.draining = true;
  EXPECT_FALSE(registry.Sites(1h, 50, 24h).Counts(entry.id));
}

}  // namespace
}  // namespace shoal
