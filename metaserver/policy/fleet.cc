#include "metaserver/policy/fleet.h"

#include <algorithm>

#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

uint64_t SpareRoom(const PlacementCandidate& server) {
  const auto beyond = [](uint64_t free, uint64_t kept) { return free - std::min(free, kept); };
  return std::min(beyond(server.free, server.capacity / 50), beyond(server.best_disk, kPlacementReserve));
}

Fleet::Fleet(const std::vector<Server>& servers) {
  std::vector<PartSite> sites, present;
  std::string facts;
  for (const Server& server : servers) {
    const PartSite& site = server.site;
    sites.push_back(site);
    present.emplace_back(site).takes = server.takes;
    if (server.live) live_.insert(site.server);
    facts += fmt::format("{} {} {} {} {} {} {}\n", site.server.value, site.rack, site.host, site.storage_class,
                         site.counts, server.live, server.takes);
    if (!site.counts) continue;
    for (const std::string& label : std::set{std::string(), site.storage_class}) {
      Class& group = classes_[label];
      group.servers.push_back(server);
      group.machines.insert(site.host);
      group.racks.insert(site.rack);
      group.capacity += server.capacity;
      group.used += server.used;
    }
  }
  sites_ = PartSites(sites);
  present_ = PartSites(present);
  digest_ = std::hash<std::string>()(facts);
}

Fleet Fleet::Of(const Chunkservers& servers) {
  std::map<ServerId, PlacementCandidate> takers;
  for (const auto& [id, entry] : servers.registry().all()) {
    const std::optional<PlacementCandidate> candidate = servers.picker().Candidate(id, BootNow());
    if (candidate && candidate->capacity > 0) takers[id] = *candidate;
  }
  const PartSites sites = servers.Sites();
  std::vector<Server> all;
  for (const auto& [id, entry] : servers.registry().all()) {
    const bool takes = takers.contains(id);
    const PlacementCandidate space = takes ? takers[id] : PlacementCandidate();
    all.push_back({*sites.Find(id), servers.IsLive(id.value), takes, SpareRoom(space), space.capacity,
                   space.capacity - std::min(space.capacity, space.free)});
  }
  return Fleet(all);
}

const Fleet::Class& Fleet::ClassNamed(std::string_view label) const {
  static const Class kEmpty;
  const auto found = classes_.find(label);
  return found == classes_.end() ? kEmpty : found->second;
}

std::vector<std::string> Fleet::Labels() const {
  std::vector<std::string> labels;
  for (const auto& [label, group] : classes_) {
    if (!label.empty()) labels.push_back(label);
  }
  return labels;
}

uint32_t Fleet::CopiesOutside(const std::string& label, uint32_t copies) const {
  const Class &all = ClassNamed(""), &group = ClassNamed(label);
  const auto lacking = [copies](const auto& of_all, const auto& of_group) {
    return static_cast<uint32_t>(std::min<size_t>(copies, of_all.size()) - std::min<size_t>(copies, of_group.size()));
  };
  return std::max(
      {lacking(all.racks, group.racks), lacking(all.machines, group.machines), lacking(all.servers, group.servers)});
}

}  // namespace shoal::meta
