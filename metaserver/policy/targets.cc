#include "metaserver/policy/targets.h"

#include <algorithm>

#include "metaserver/placement/placer.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

// Chooses servers for turning an erasure-coded chunk back into replicas. No writer is waiting, so it returns none
// unless the replicas get separate machines, at least two racks and the storage class `label`, as far as the cluster
// has those.
std::vector<ServerId> PlaceThawed(const Fleet& fleet, const std::vector<PlacementCandidate>& candidates,
                                  const std::string& label, uint32_t copies, std::mt19937_64& rng) {
  std::vector<ServerId> chosen = PlaceReplicas(candidates, {}, copies, rng);
  std::set<std::string_view> machines, racks;
  uint32_t outside = 0;
  for (ServerId server : chosen) {
    const PartSite& site = *fleet.sites().Find(server);
    machines.insert(site.host);
    racks.insert(site.rack);
    outside += !label.empty() && site.storage_class != label;
  }
  const bool spread = machines.size() >= std::min(copies, fleet.sites().Machines("")) &&
                      racks.size() >= std::min<size_t>({2, copies, fleet.sites().racks()});
  if (chosen.size() < copies || !spread || outside > fleet.CopiesOutside(label, copies)) chosen.clear();
  return chosen;
}

}  // namespace

ConversionTargets ChooseConversionTargets(const Fleet& fleet, std::vector<PlacementCandidate> candidates,
                                          const std::set<ServerId>& busy, const std::string& storage_class,
                                          const pb::ChunkRecord& chunk, const Verdict& verdict, std::mt19937_64& rng) {
  const PartSites& sites = fleet.sites();
  const uint64_t piece = verdict.bytes / std::max(1u, verdict.next.k);
  const bool frees = verdict.next && DiskBytes(verdict.bytes, verdict.next, 0) <
                                         DiskBytes(verdict.bytes, verdict.shape, chunk.replicas_size());
  std::erase_if(candidates, [&](const PlacementCandidate& c) {
    return c.capacity == 0 || !sites.Counts(c.server) || (!frees && SpareRoom(c) <= piece);
  });
  if (!verdict.next) return {PlaceThawed(fleet, candidates, storage_class, verdict.copies, rng)};

  const PartRules rules{verdict.next, storage_class, verdict.less_safe};
  std::vector<PlacementCandidate> idle = candidates;
  std::erase_if(idle, [&](const PlacementCandidate& c) { return busy.contains(c.server); });
  std::vector<ServerId> chosen = sites.PlaceAll(idle, rules, piece, false, rng);
  if (chosen.empty()) chosen = sites.PlaceAll(candidates, rules, piece, false, rng);
  const auto holds = [&](const PlacementCandidate& c) { return !c.other_class && PieceOn(chunk, c.server); };
  if (!chosen.empty() || !frees || std::ranges::none_of(candidates, holds)) return {chosen};

  // No ordinary space is left, so try the servers' reserved space. They do not report its size, but refuse what exceeds
  // it, so pretend that they have room for the chunk: first only the servers that hold it now, since the conversion
  // frees space there, and then all.
  for (bool holders_only : {true, false}) {
    for (PlacementCandidate& c : candidates) {
      if (holders_only && !holds(c)) continue;
      c.free += verdict.bytes;
      c.best_disk += verdict.bytes;
    }
    if (chosen.empty()) chosen = sites.PlaceAll(candidates, rules, piece, true, rng);
  }
  return {chosen, true};
}

}  // namespace shoal::meta
