// Tests replica placement and free-space totals in large clusters, where only certain sets of servers (copysets) may
// share a chunk.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <set>

#include "metaserver/placement/placer.h"
#include "metaserver/registry/room_totals.h"
#include "metaserver/registry/server_picker.h"
#include "tests/unit/metaserver/chunks/null_connection.h"

namespace shoal::meta {
namespace {

using Chain = std::vector<ServerId>;

// A server registry with simulated chunkservers, whose reported disk usage follows the replicas placed on them.
class PlayedFleet {
 public:
  static constexpr uint64_t kDisk = 1ull << 40;

  PlayedFleet(uint32_t servers, uint32_t racks, size_t disks = 1) {
    for (uint32_t i = 0; i < servers; ++i) Add("rack" + std::to_string(i % racks), disks);
  }
  ServerEntry& Add(std::string rack, size_t disks = 1, std::string storage_class = {}, std::string host = {}) {
    ServerEntry entry;
    const ServerId id = entry.id = ServerId(++last_);
    entry.uuid = entry.name = entry.machine = std::to_string(last_);
    entry.host = host.empty() ? entry.name : std::move(host);
    entry.rack = std::move(rack);
    entry.storage_class = std::move(storage_class);
    entry.disks.resize(disks);
    for (size_t i = 0; i < disks; ++i) {
      DiskState& disk = entry.disks[i];
      disk.file_system = i;
      disk.capacity = disk.free = disk.fs_capacity = disk.fs_free = kDisk;
    }
    registry.Register(std::move(entry), connection, now);
    return At(id);
  }
  ServerEntry& At(ServerId server) { return *registry.Find(server); }
  void Kill(ServerId server) { registry.Disconnected(server, connection.get(), true, now); }

  Chain Place(const Chain& existing = {}, size_t count = 3, std::string_view storage_class = {}) {
    const Chain chosen = picker.Place(existing, count, storage_class, {}, now, rng);
    for (const ServerId server : chosen) {
      registry.Promise(server, 0);
      ++replicas[server];
    }
    return chosen;
  }
  void Write(size_t count, uint64_t bytes = 0) {
    for (size_t i = 0; i < count; ++i) {
      chunks.push_back(Place());
      if (bytes && i % 100 == 0) Report(bytes);
    }
  }
  // Kills the server `lost`, and places a new replica for each of its chunks. Returns the servers that now hold those
  // chunks, which are the possible sources and the targets of the repair.
  std::set<ServerId> LoseAndRepair(ServerId lost) {
    Kill(lost);
    std::set<ServerId> partners;
    for (Chain& chain : chunks) {
      if (std::ranges::count(chain, lost) == 0) continue;
      chain.push_back(Place(chain, 1).at(0));
      std::erase(chain, lost);
      partners.insert(chain.begin(), chain.end());
    }
    return partners;
  }
  // Sends a heartbeat for each server, with the disk usage that it would have if each replica took `bytes`.
  void Report(uint64_t bytes) {
    for (auto& [id, entry] : registry.all()) {
      std::vector<DiskState> disks = entry.disks;
      for (DiskState& disk : disks) {
        disk.used = std::min(kDisk, replicas[id] * bytes / disks.size());
        disk.free = disk.fs_free = kDisk - disk.used;
      }
      registry.Heartbeat(id, connection.get(), std::move(disks), 0, now);
    }
  }

  size_t CountSets() const {
    std::set<std::set<ServerId>> sets;
    for (const Chain& chain : chunks) sets.emplace(chain.begin(), chain.end());
    return sets.size();
  }
  size_t CountOf(const Chain& chain, std::string ServerEntry::*label) {
    std::set<std::string> labels;
    for (const ServerId server : chain) labels.insert(At(server).*label);
    return labels.size();
  }
  // Runs `work`, and returns how many times it examined a server's state, as counted by calls of Connection::closed.
  template <typename F>
  size_t LooksOf(F work) {
    const size_t before = connection->looks;
    work();
    return connection->looks - before;
  }

  BootTime now = 1000s;
  std::shared_ptr<NullConnection> connection = std::make_shared<NullConnection>();
  ServerRegistry registry;
  Reach reach;
  ServerPicker picker{registry, reach};
  RoomTotals totals{registry};
  std::mt19937_64 rng{1};
  std::vector<Chain> chunks;
  std::map<ServerId, uint64_t> replicas;

 private:
  uint32_t last_ = 0;
};

TEST(LargeCluster, FewTriplesShareAChunkAlsoAfterRepairs) {
  constexpr size_t kAllowed = 100 * 99 * 98 / 6 / 50;
  for (const uint32_t racks : {1u, 2u, 3u, 10u}) {
    SCOPED_TRACE(racks);
    PlayedFleet fleet(100, racks);
    // Replica size at which 20,000 chunks fill the servers halfway.
    constexpr uint64_t kBytes = PlayedFleet::kDisk / 1200;
    fleet.Write(20'000, kBytes);
    EXPECT_LE(fleet.CountSets(), kAllowed);
    for (const auto& [server, replicas] : fleet.replicas) EXPECT_NEAR(static_cast<double>(replicas), 600, 60);
    for (uint32_t lost = 1; lost <= 5; ++lost) {
      EXPECT_GE(fleet.LoseAndRepair(ServerId(lost)).size(), 35u);
      fleet.Add("rack" + std::to_string((lost - 1) % racks));
      fleet.Write(1000, kBytes);
    }
    EXPECT_LE(fleet.CountSets(), kAllowed);
    for (const Chain& chain : fleet.chunks) ASSERT_EQ(fleet.CountOf(chain, &ServerEntry::rack), std::min(racks, 3u));
  }
}

TEST(LargeCluster, NearlyEmptyServersGetEqualShares) {
  PlayedFleet fleet(100, 3);
  fleet.Write(10'000);
  for (const auto& [server, replicas] : fleet.replicas) EXPECT_NEAR(static_cast<double>(replicas), 300, 33);
}

TEST(LargeCluster, UnequalServersFillEvenly) {
  PlayedFleet fleet(50, 5);
  for (int i = 0; i < 50; ++i) fleet.Add("rack" + std::to_string(i % 5), 3);
  // Fills the 200 disks halfway.
  constexpr uint64_t kChunks = 20'000, kBytes = 200 * PlayedFleet::kDisk / 2 / 3 / kChunks;
  fleet.Write(kChunks, kBytes);
  for (const auto& [id, entry] : fleet.registry.all())
    EXPECT_NEAR(static_cast<double>(entry.space().used) / static_cast<double>(entry.space().capacity), 0.5, 0.05);
  EXPECT_LE(fleet.CountSets(), 2400u);

  const ServerId added = fleet.Add("rack0").id;
  fleet.Write(2000, kBytes);
  EXPECT_GT(fleet.replicas[added], 2 * 2000 * 3 / 100u) << "twice the mean";
}

TEST(LargeCluster, WorkDoesNotGrowWithServersOrDisks) {
  for (const uint32_t servers : {50u, 1000u}) {
    SCOPED_TRACE(servers);
    PlayedFleet fleet(servers, 10, 24);
    fleet.reach.Say(ServerId(1), {{ServerId(2), {}}}, fleet.now);
    const uint64_t free = fleet.totals.ForCopies(3, 2, fleet.now).bytes;
    EXPECT_EQ(free, servers * 24 * (PlayedFleet::kDisk - kPlacementReserve) / 3);
    EXPECT_EQ(fleet.registry.Shares(false, fleet.now).size(), servers);
    auto look_at_trash = [&] {
      fleet.totals.ShortOfTenth(
          3, 2, [](ServerId) { return false; }, fleet.now);
    };
    look_at_trash();
    fleet.Write(1);
    fleet.Report(1 << 20);

    EXPECT_LE(fleet.LooksOf([&] { fleet.Write(100); }), 100 * 12u);
    EXPECT_LE(fleet.LooksOf([&] { fleet.Place({fleet.chunks[0][0], fleet.chunks[0][1]}, 1); }), 6u);
    EXPECT_EQ(fleet.LooksOf([&] { fleet.totals.ForCopies(3, 2, fleet.now); }), 0u);
    EXPECT_EQ(fleet.LooksOf(look_at_trash), 0u);
  }
}

TEST(LargeCluster, SpaceFollowsReportsWithinASecondAndServersAtOnce) {
  for (const uint32_t servers : {16u, 17u}) {
    PlayedFleet fleet(servers, 1);
    auto free = [&] { return fleet.totals.ForCopies(3, 2, fleet.now).bytes; };
    const uint64_t empty = free();
    fleet.Write(1);
    fleet.Report(3 << 20);
    if (servers > 16) fleet.now += Freshness::kLife;
    EXPECT_EQ(free(), empty - (3 << 20));
    fleet.Kill(ServerId(1));
    EXPECT_LT(free(), empty - PlayedFleet::kDisk / 4);
  }
}

// In clusters with random racks, hosts and classes and mostly unusable servers, the picker's shortcuts must give as
// good a result as PlaceReplicas, which examines every server.
TEST(LargeCluster, PlacesAsManyAndAsWellAsAFullSearch) {
  std::mt19937_64 make(2);
  for (int round = 0; round < 300; ++round) {
    SCOPED_TRACE(round);
    PlayedFleet fleet(0, 1);
    const uint64_t racks = 1 + make() % 4;
    for (int i = 0; i < 24; ++i) {
      const std::string rack = std::to_string(make() % racks);
      fleet.Add(rack, 1, make() % 3 ? "hdd" : "ssd", rack + "." + std::to_string(make() % 3));
    }
    if (round % 2) fleet.Place();  // lets the picker cache its view of the servers before they change
    for (auto& [id, entry] : fleet.registry.all()) {
      switch (make() % 5) {
        case 0: entry.promised = PlayedFleet::kDisk; break;
        case 1: entry.marks.draining = true; break;
        case 2: entry.impairment = Impairment::kSlowDisk; break;
        case 3: fleet.reach.Tried(id, Fail(ErrorCode::kUnavailable), fleet.now); break;
        default: break;
      }
    }
    const std::string_view wanted = std::array{"", "ssd", "none"}[make() % 3];
    const std::vector<PlacementCandidate> all = fleet.picker.Candidates(fleet.now, wanted);
    Chain existing;
    for (uint32_t id = 1; id <= make() % 8; ++id) existing.emplace_back(id);
    const Chain chosen = fleet.Place(existing, 4, wanted);
    ASSERT_EQ(chosen.size(), PlaceReplicas(all, existing, 4, make).size());
    for (const ServerId server : chosen) {
      auto rank_of = [&](ServerId next) {
        Chain with{next};
        for (const PlacementCandidate& c : all) {
          if (std::ranges::count(existing, c.server)) with.push_back(c.server);
        }
        const Chain without(with.begin() + 1, with.end());
        auto adds = [&](auto label) { return fleet.CountOf(with, label) > fleet.CountOf(without, label); };
        return std::tuple(adds(&ServerEntry::rack), adds(&ServerEntry::host), fleet.At(next).storage_class == wanted);
      };
      const auto candidate = std::ranges::find(all, server, &PlacementCandidate::server);
      ASSERT_TRUE(candidate != all.end() && HasRoom(*candidate) && !std::ranges::count(existing, server));
      EXPECT_EQ(rank_of(server), rank_of(PlaceReplicas(all, existing, 1, make).at(0)));
      existing.push_back(server);
    }
  }
}

TEST(LargeCluster, AServerThatIsApartFromAllShortensNoChain) {
  PlayedFleet fleet(20, 1);
  Reach::Told others;
  for (uint32_t id = 2; id <= 20; ++id) others[ServerId(id)];
  fleet.reach.Say(ServerId(1), others, fleet.now);
  fleet.Write(200);
  for (const Chain& chain : fleet.chunks) EXPECT_EQ(chain.size(), 3u);
  EXPECT_EQ(fleet.replicas[ServerId(1)], 0u);
}

TEST(LargeCluster, ARepairGetsPastTargetsThatRefuseIt) {
  PlayedFleet fleet(20, 1);
  const ChunkId chunk(7);
  const Chain holders = fleet.Place({}, 2);
  auto target = [&] { return fleet.picker.PlaceCopy(chunk, holders, {}, fleet.now, fleet.rng).at(0); };
  std::set<ServerId> tried;
  for (int i = 0; i < 30; ++i) {  // the picker remembers only a chunk's last 8 failed targets
    const ServerId next = target();
    EXPECT_TRUE(tried.insert(next).second || i > 8);
    fleet.picker.NoteCopy(chunk, next, false);
  }
  const ServerId last = target();
  fleet.picker.NoteCopy(chunk, last, false);
  for (auto& [id, entry] : fleet.registry.all()) entry.marks.draining = id != last;
  EXPECT_EQ(target(), last) << "there is no other";
  fleet.picker.NoteCopy(chunk, last, true);
  EXPECT_FALSE(fleet.picker.HasFailed(chunk, last));
}

TEST(LargeCluster, NeighboursForPartsKeepTheirRules) {
  PlayedFleet fleet(0, 1);
  for (int i = 0; i < 96; ++i)
    fleet.Add("rack" + std::to_string(i % 3), 1, i < 48 ? "hdd" : "ssd", "host" + std::to_string(i % 24));
  const PartSites sites = fleet.registry.Sites(fleet.now, 0, 24h);
  const PartRules rules{{4, 2}, "hdd"};
  auto near = [&](const Chain& others, size_t count) {
    const Placer::PartNeeds needs{"hdd", sites.RackLimit(rules), kPlacementReserve};
    return fleet.picker.NearForParts(others, count, needs, {}, fleet.now, fleet.rng);
  };
  for (int i = 0; i < 200; ++i) {
    Chain parts = sites.PlaceAll(near({}, 6), rules, 1, false, fleet.rng);
    ASSERT_EQ(parts.size(), 6u);
    parts.pop_back();
    parts.push_back(near(parts, 1).at(0).server);
    EXPECT_FALSE(sites.ExcessOf(parts, rules));
    EXPECT_EQ(fleet.CountOf(parts, &ServerEntry::storage_class), 1u);
  }
  EXPECT_TRUE(near({}, 7).empty());
}

TEST(Copysets, MovesToNeighboursMakeNoNewSets) {
  using Index = Copysets::Index;
  Chain ids;
  for (uint32_t id = 1; id <= 100; ++id) ids.emplace_back(id);
  const Copysets copysets(ids);
  auto any = [](Index) { return true; };
  std::mt19937_64 rng(3);
  std::set<std::set<Index>> sets;
  std::vector<Index> chain{0};
  for (int move = 0; move < 20'000; ++move) {
    if (move % 10 == 0) chain = {static_cast<Index>(rng() % ids.size())};
    while (chain.size() < 3) {
      const std::vector<Index> targets = copysets.Beside(chain, any);
      chain.push_back(targets.at(rng() % targets.size()));
    }
    sets.emplace(chain.begin(), chain.end());
    chain.erase(chain.begin() + static_cast<ptrdiff_t>(rng() % 3));
  }
  EXPECT_LE(sets.size(), copysets.rings() * ids.size());
  EXPECT_EQ(copysets.Beside(chain, any, 100).size(), 98u);
}

}  // namespace
}  // namespace shoal::meta
