#include "metaserver/registry/room.h"

#include <algorithm>
#include <functional>
#include <numeric>

#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kMostCopies = 16;
constexpr uint64_t kSmallestOwnFile = 64 << 10;  // smaller replicas share files
constexpr uint64_t kSmallestFile = 4096;

std::string PoolOf(const ServerEntry& entry, const DiskState& disk) {
  return entry.machine + "#" + std::to_string(disk.file_system);
}

bool HasRoomForNew(const ServerEntry& entry) {
  return std::ranges::any_of(entry.disks,
                             [&](const DiskState& d) { return !d.failed && RoomForNew(d) > entry.promised; });
}

std::vector<const ServerEntry*> LiveServers(const Chunkservers& chunkservers) {
  std::vector<const ServerEntry*> live;
  for (const auto& [id, entry] : chunkservers.registry().all()) {
    if (chunkservers.IsLive(id.value)) live.push_back(&entry);
  }
  return live;
}

// `sharers`: the servers on each file system.
uint64_t SureRoomOf(const ServerEntry& entry, const std::map<std::string, std::set<ServerId>>& sharers) {
  std::map<std::string, uint64_t> pools;
  for (const DiskState& disk : entry.disks) {
    if (disk.failed || disk.hidden_limit) continue;
    const std::string pool = PoolOf(entry, disk);
    uint64_t shared = disk.fs_capacity ? disk.fs_free : UINT64_MAX;
    if (disk.free_inodes && *disk.free_inodes < shared / kSmallestOwnFile)
      shared = *disk.free_inodes * kSmallestOwnFile;
    pools[pool] = std::min(pools[pool] + RoomForNew(disk), shared / sharers.at(pool).size());
  }
  uint64_t room = 0;
  for (const auto& [pool, bytes] : pools) room += bytes;
  return room;
}

// The same as ServerRegistry::Shares, in inodes. Where they have no limit, the bytes are one.
std::vector<SpaceShare> InodeShares(const std::vector<const ServerEntry*>& servers) {
  std::vector<SpaceShare> shares;
  for (const ServerEntry* entry : servers) {
    for (const DiskState& disk : entry->disks) {
      if (disk.failed) continue;
      const uint64_t files = std::min(RoomForNew(disk) / kSmallestFile, disk.free_inodes.value_or(UINT64_MAX));
      shares.push_back({entry->id, PoolOf(*entry, disk), files, disk.free_inodes.value_or(0)});
    }
  }
  return shares;
}

}  // namespace

// No server takes a byte twice. So either enough have room for all, or all copies together can't fill them.
bool IsRoomSure(std::vector<uint64_t> rooms, uint32_t min_copies, uint64_t gathered, uint64_t unheard) {
  if (rooms.size() < min_copies) return false;
  for (uint64_t& room : rooms) room -= std::min(room, unheard);
  std::ranges::sort(rooms, std::greater());
  const auto last_needed = rooms.begin() + (min_copies - 1);
  return *last_needed > gathered || std::accumulate(last_needed, rooms.end(), uint64_t{0}) > kMostCopies * gathered;
}

std::vector<uint64_t> SureRooms(const Chunkservers& chunkservers) {
  const std::vector<const ServerEntry*> live = LiveServers(chunkservers);
  std::map<std::string, std::set<ServerId>> sharers;
  for (const ServerEntry* entry : live) {
    for (const DiskState& disk : entry->disks) sharers[PoolOf(*entry, disk)].insert(entry->id);
  }
  std::vector<ServerId> counted;
  std::vector<uint64_t> rooms;
  for (const ServerEntry* entry : live) {
    if (entry->impairment != Impairment::kNone) continue;
    auto is_apart = [&](ServerId other) { return chunkservers.reach().Apart(entry->id, other); };
    if (!chunkservers.reach().all_well() &&
        (chunkservers.reach().IsCutOff(entry->id) || std::ranges::any_of(counted, is_apart)))
      continue;
    counted.push_back(entry->id);
    rooms.push_back(SureRoomOf(*entry, sharers));
  }
  return rooms;
}

FreeRoom RoomForCopies(const Chunkservers& chunkservers, uint32_t copies) {
  std::vector<const ServerEntry*> servers = LiveServers(chunkservers);
  std::set<ServerId> full;
  for (const ServerEntry* entry : servers) {
    if (std::ranges::all_of(entry->disks, [](const DiskState& d) { return d.failed || RoomForNew(d) == 0; }))
      full.insert(entry->id);
  }
  if (servers.size() - full.size() < chunkservers.MinCopies(copies)) full.clear();
  std::erase_if(servers, [&](const ServerEntry* entry) { return full.contains(entry->id); });
  auto usable = [&](bool total) {
    std::vector<SpaceShare> shares = chunkservers.registry().Shares(total, BootNow());
    std::erase_if(shares, [&](const SpaceShare& share) { return full.contains(share.server); });
    return UsableSpace(shares, copies);
  };
  FreeRoom room{.capacity = usable(true), .bytes = usable(false)};
  room.files = std::min(room.bytes / kSmallestFile, UsableSpace(InodeShares(servers), copies));
  return room;
}

FreeRoom RoomForCold(const Chunkservers& chunkservers, PartRules rules, uint32_t copies) {
  const PartSites sites = chunkservers.Sites();
  rules.shape = sites.Widest(rules);
  auto usable = [&](bool total) {
    std::vector<SpaceShare> shares = chunkservers.registry().Shares(total, BootNow());
    if (rules.shape) return sites.CodedSpace(shares, rules);
    std::erase_if(shares, [&](const SpaceShare& share) {
      return !rules.storage_class.empty() && sites.Find(share.server)->storage_class != rules.storage_class;
    });
    return UsableSpace(shares, copies);
  };
  return {.capacity = usable(true), .bytes = usable(false)};
}

uint64_t BytesShortOfTenth(const Chunkservers& chunkservers, uint32_t copies) {
  size_t live = 0;
  for (const auto& [id, entry] : chunkservers.registry().all()) {
    if (chunkservers.IsGone(id.value)) continue;
    if (!chunkservers.IsLive(id.value) || entry.disks.empty()) return 0;  // its space may be back soon
    live += !std::ranges::all_of(entry.disks, &DiskState::failed);
  }
  if (live < chunkservers.MinCopies(copies)) return 0;
  const uint64_t replicas = std::clamp<uint64_t>(live, 1, copies);
  const uint64_t used = chunkservers.registry().Space(BootNow()).used / replicas;
  const uint64_t free = RoomForCopies(chunkservers, copies).bytes, wanted = (used + free) / 10;
  return wanted - std::min(wanted, free);
}

bool TakesWrites(const ServerEntry& entry) {
  return entry.disks.empty() ||
         std::ranges::any_of(entry.disks, [](const DiskState& d) { return !d.failed && d.free > 0; });
}

bool IsStarved(const ServerEntry* entry) {
  return entry && std::ranges::any_of(entry->disks, &DiskState::out_of_descriptors);
}

std::vector<ServerId> PlaceNeeded(Chunkservers& chunkservers, const std::vector<ServerId>& existing, size_t count,
                                  std::string_view storage_class) {
  std::vector<ServerId> chosen =
      PlaceReplicas(chunkservers.Candidates(storage_class), existing, count, chunkservers.rng());
  for (const ServerEntry* entry : LiveServers(chunkservers)) {
    const bool drained = entry->marks.draining || !entry->marks.draining_disks.empty();
    const bool last_resort = drained || entry->impairment != Impairment::kNone;
    if (chosen.size() >= count || !last_resort || !HasRoomForNew(*entry) || chunkservers.reach().IsCutOff(entry->id))
      continue;
    auto clashes = [&](ServerId other) { return other == entry->id || chunkservers.reach().Apart(entry->id, other); };
    if (std::ranges::none_of(existing, clashes) && std::ranges::none_of(chosen, clashes)) chosen.push_back(entry->id);
  }
  return chosen;
}

Error WhyNoRoom(const Chunkservers& chunkservers, size_t found, uint32_t min_copies) {
  size_t live = 0, working = 0, hoped = 0;
  for (const auto& [id, entry] : chunkservers.registry().all()) {
    const bool is_live = chunkservers.IsLive(id.value);
    live += is_live;
    working += is_live && (entry.disks.empty() || !std::ranges::all_of(entry.disks, &DiskState::failed));
    if (chunkservers.IsGone(id.value)) continue;
    hoped += IsStarved(&entry) || entry.disks.empty() || HasRoomForNew(entry);
  }
  if (live < min_copies)
    return {ErrorCode::kNotEnoughServers,
            fmt::format("{} chunkservers are live, but writing needs {}", live, min_copies)};
  if (working < min_copies) {
    return {ErrorCode::kNotEnoughServers,
            fmt::format("{} chunkservers have a disk that works, but writing needs {}: see 'shoal health'", working,
                        min_copies)};
  }
  if (hoped >= min_copies) {
    return {ErrorCode::kNotEnoughServers,
            fmt::format("{} chunkservers can take data just now, but writing needs {}: see 'shoal health'", found,
                        min_copies)};
  }
  return {ErrorCode::kNoSpace,
          "the chunkservers are full: delete files and the snapshots or trash that keep them, or add a chunkserver"};
}

bool IsShortOfRoom(const ServerEntry* entry) {
  if (!entry) return false;
  uint64_t room = 0, capacity = 0;
  for (const DiskState& disk : entry->disks) {
    if (disk.failed) continue;
    room += RoomForNew(disk);
    capacity += disk.capacity;
  }
  return room < capacity / 8;
}

bool IsNearlyFull(const ServerEntry* entry) {
  return entry && std::ranges::any_of(entry->disks, [](const DiskState& disk) {
           return !disk.failed && RoomForNew(disk) < std::min(disk.capacity / 8, uint64_t{4} << 30);
         });
}

}  // namespace shoal::meta
