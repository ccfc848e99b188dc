#include "metaserver/registry/room_totals.h"

#include <algorithm>

namespace shoal::meta {
namespace {

// Returns how many more files each server's file systems can hold, in the format of ServerRegistry::Shares. Where
// inodes are unlimited, the free bytes set the limit.
std::vector<SpaceShare> InodeShares(const std::vector<const ServerEntry*>& servers) {
  std::vector<SpaceShare> shares;
  shares.reserve(servers.size());
  for (const ServerEntry* entry : servers) {
    if (entry->sums.own.any) shares.push_back({entry->id, {}, entry->sums.own.files});
    for (const FileSystemSum& shared : entry->sums.shared)
      shares.push_back({entry->id, PoolOf(*entry, shared), shared.files, shared.file_limit});
  }
  return shares;
}

}  // namespace

FreeRoom RoomTotals::Count(uint32_t copies, uint32_t min_copies, BootTime now) const {
  std::vector<const ServerEntry*> servers = registry_.Live(now);
  std::set<ServerId> full;
  for (const ServerEntry* entry : servers) {
    if (entry->sums.most_room == 0) full.insert(entry->id);
  }
  if (servers.size() - full.size() < min_copies) full.clear();
  std::erase_if(servers, [&](const ServerEntry* entry) { return full.contains(entry->id); });
  auto usable = [&](bool total) {
    std::vector<SpaceShare> shares = registry_.Shares(total, now);
    std::erase_if(shares, [&](const SpaceShare& share) { return full.contains(share.server); });
    return UsableSpace(shares, copies);
  };
  FreeRoom room{.capacity = usable(true), .bytes = usable(false)};
  room.files = std::min(room.bytes / kSmallestFile, UsableSpace(InodeShares(servers), copies));
  return room;
}

FreeRoom RoomTotals::ForCopies(uint32_t copies, uint32_t min_copies, BootTime now) const {
  return for_copies_.Get(registry_, now, copies, [&] { return Count(copies, min_copies, now); });
}

FreeRoom RoomTotals::ForCold(const PartSites& sites, PartRules rules, uint32_t copies, BootTime now) const {
  rules.shape = sites.Widest(rules);
  auto usable = [&](bool total) {
    std::vector<SpaceShare> shares = registry_.Shares(total, now);
    if (rules.shape) return sites.CodedSpace(shares, rules);
    std::erase_if(shares, [&](const SpaceShare& share) {
      return !rules.storage_class.empty() && sites.Find(share.server)->storage_class != rules.storage_class;
    });
    return UsableSpace(shares, copies);
  };
  return for_cold_.Get(registry_, now,
                       {rules.shape.k, rules.shape.m, std::string(rules.storage_class), rules.less_safe, copies},
                       [&] { return FreeRoom{.capacity = usable(true), .bytes = usable(false)}; });
}

uint64_t RoomTotals::ShortOfTenth(uint32_t copies, uint32_t min_copies, const std::function<bool(ServerId)>& is_gone,
                                  BootTime now) const {
  return short_of_tenth_.Get(registry_, now, copies, [&]() -> uint64_t {
    size_t live = 0;
    for (const auto& [id, entry] : registry_.all()) {
      const bool is_live = registry_.State(entry, now) == ServerState::kLive;
      if (!is_live && is_gone(id)) continue;
      // A server that is briefly down, or can't report its space, may offer that space again soon. So report no
      // shortage.
      if (!is_live || entry.disks.empty() || entry.sums.starved) return 0;
      live += entry.sums.works;
    }
    if (live < min_copies) return 0;
    const uint64_t used = registry_.Space(now).used / std::clamp<uint64_t>(live, 1, copies);
    const uint64_t free = Count(copies, min_copies, now).bytes, wanted = (used + free) / 10;
    return wanted - std::min(wanted, free);
  });
}

}  // namespace shoal::meta
