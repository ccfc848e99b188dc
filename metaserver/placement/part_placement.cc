#include "metaserver/placement/part_placement.h"

#include <algorithm>
#include <set>

namespace shoal {
namespace {

bool Suits(const PartSite& site, std::string_view storage_class) {
  return site.takes && (storage_class.empty() || site.storage_class == storage_class);
}

}  // namespace

PartSites::PartSites(const std::vector<PartSite>& sites) {
  SiteMap by_id;
  MachineCounts machines;
  std::set<std::string> racks;
  std::set<std::pair<std::string, std::string>> seen;  // pairs of storage class and machine that are already counted
  for (const PartSite& site : sites) {
    by_id.emplace(site.server, site);
    if (site.counts) racks.insert(site.rack);
    if (!site.counts || !site.takes) continue;
    for (const std::string& label : {std::string(), site.storage_class}) {
      if (seen.emplace(label, site.host).second) ++machines[label][site.rack];
    }
  }
  sites_ = std::make_shared<const SiteMap>(std::move(by_id));
  machines_ = std::make_shared<const MachineCounts>(std::move(machines));
  racks_ = racks.size();
}

const PartSite* PartSites::Find(ServerId server) const {
  const auto found = sites_->find(server);
  return found == sites_->end() ? nullptr : &found->second;
}

uint32_t PartSites::Places(std::string_view storage_class, uint32_t per_rack) const {
  const auto found = machines_->find(storage_class);
  if (found == machines_->end()) return 0;
  uint32_t places = 0;
  for (const auto& [rack, machines] : found->second) places += std::min(machines, per_rack);
  return places;
}

uint32_t PartSites::Machines(std::string_view storage_class) const { return Places(storage_class, UINT32_MAX); }

uint32_t PartSites::RackLimit(const PartRules& rules) const {
  const Shape shape = rules.shape;
  const bool lifted = racks_ < 2 || (rules.less_safe && Places(rules.storage_class, shape.m) < shape.parts());
  return lifted ? shape.parts() : shape.m;
}

bool PartSites::Fits(const PartRules& rules) const {
  return Places(rules.storage_class, RackLimit(rules)) >= rules.shape.parts();
}

Shape PartSites::Widest(PartRules rules) const {
  const uint32_t ceiling = rules.shape.k;
  Shape widest;
  for (uint32_t k : kDataWidths) {
    rules.shape.k = k;
    if (k <= ceiling && Fits(rules)) widest = rules.shape;
  }
  return widest;
}

PartExcess PartSites::ExcessOf(std::span<const ServerId> holders, const PartRules& rules) const {
  const uint32_t per_rack = RackLimit(rules);
  std::map<std::string_view, uint32_t> on_machine, in_rack;
  PartExcess excess;
  for (ServerId server : holders) {
    const PartSite* site = Find(server);
    if (!site) continue;
    excess.on_machines += ++on_machine[site->host] > 1;
    excess.in_racks += ++in_rack[site->rack] > per_rack;
  }
  return excess;
}

PartRules PartSites::RulesForMoves(std::span<const ServerId> holders, PartRules rules) const {
  rules.less_safe = rules.less_safe && ExcessOf(holders, {rules.shape}).in_racks > 0;
  return rules;
}

std::vector<const PlacementCandidate*> PartSites::Takers(const std::vector<PlacementCandidate>& candidates,
                                                         std::span<const ServerId> others,
                                                         std::string_view storage_class, uint32_t per_rack,
                                                         uint64_t room) const {
  std::set<std::string_view> machines;
  std::map<std::string_view, uint32_t> in_rack;
  for (ServerId server : others) {
    const PartSite* site = Find(server);
    if (!site) continue;
    machines.insert(site->host);
    ++in_rack[site->rack];
  }
  std::vector<const PlacementCandidate*> takers;
  for (const PlacementCandidate& c : candidates) {
    const PartSite* site = Find(c.server);
    if (!site || !Suits(*site, storage_class) || std::min(c.free, c.best_disk) <= room) continue;
    if (!machines.contains(site->host) && in_rack[site->rack] < per_rack) takers.push_back(&c);
  }
  // Rebuilding a part reads the chunk's other parts, so avoid servers that can't connect to their servers (`others`),
  // unless that leaves no candidate.
  auto is_partitioned = [&](const auto* c) {
    return std::ranges::find_first_of(c->partitioned, others) != c->partitioned.end();
  };
  if (!std::ranges::all_of(takers, is_partitioned)) std::erase_if(takers, is_partitioned);
  return takers;
}

std::vector<ServerId> PartSites::PlaceAll(const std::vector<PlacementCandidate>& candidates, const PartRules& rules,
                                          uint64_t part_bytes, bool use_reserve, std::mt19937_64& rng) const {
  const uint64_t room = part_bytes + (use_reserve ? 0 : kPlacementReserve);
  const uint32_t per_rack = RackLimit(rules);
  std::vector<ServerId> chosen;
  while (chosen.size() < rules.shape.parts()) {
    auto takers = Takers(candidates, chosen, rules.storage_class, per_rack, room);
    if (takers.empty() && rules.less_safe) takers = Takers(candidates, chosen, rules.storage_class, kMaxParts, room);
    if (takers.empty()) return {};
    chosen.push_back(BestOfFew(std::move(takers), rng)->server);
  }
  std::shuffle(chosen.begin(), chosen.end(), rng);
  return chosen;
}

std::optional<ServerId> PartSites::PlaceOne(const std::vector<PlacementCandidate>& candidates, const PartRules& rules,
                                            std::span<const ServerId> others, uint64_t part_bytes,
                                            std::mt19937_64& rng) const {
  for (uint32_t per_rack : {RackLimit(rules), kMaxParts}) {
    for (std::string_view storage_class : {rules.storage_class, std::string_view()}) {
      auto takers = Takers(candidates, others, storage_class, per_rack, part_bytes + kPlacementReserve);
      if (!takers.empty()) return BestOfFew(std::move(takers), rng)->server;
    }
  }
  return std::nullopt;
}

// Storing x bytes as k+m parts takes the same space as k+m replicas of x/k bytes on different machines, so this reuses
// the computation for replicas. To apply the limit of n parts per rack, it treats each rack as n equal machines.
uint64_t PartSites::CodedSpace(const std::vector<SpaceShare>& shares, const PartRules& rules) const {
  auto limited_by = [&](std::string PartSite::*domain, uint32_t places_in_each) -> uint64_t {
    std::map<std::pair<std::string_view, uint32_t>, uint32_t> places;
    std::vector<SpaceShare> split;
    for (const SpaceShare& share : shares) {
      const PartSite* site = Find(share.server);
      if (!site || !site->counts || !Suits(*site, rules.storage_class)) continue;
      for (uint32_t i = 0; i < places_in_each; ++i) {
        const ServerId place(places.try_emplace({site->*domain, i}, places.size()).first->second);
        split.push_back({place, share.pool, share.bytes / places_in_each, share.pool_bytes});
      }
    }
    // While machines are down, `places` may have fewer entries than `parts`; the result is scaled down to match.
    const uint32_t parts = rules.shape.parts();
    return UsableSpace(split, parts) / parts * std::min<uint64_t>(places.size(), parts) * rules.shape.k;
  };
  const uint32_t per_rack = rules.less_safe ? rules.shape.parts() : RackLimit(rules);
  return std::min(limited_by(&PartSite::host, 1), limited_by(&PartSite::rack, per_rack));
}

}  // namespace shoal
