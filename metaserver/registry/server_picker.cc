#include "metaserver/registry/server_picker.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/placement/placer.h"

namespace shoal::meta {

bool ServerPicker::Takes(const ServerEntry& entry, BootTime now) const {
  return registry_.TakesNew(entry, now) && !reach_.IsCutOff(entry.id);
}

// Returns whether the two servers can't connect to each other. Ignores the links of an impaired server (running, but
// unusable for others): perhaps nobody reaches it, and the new copy is meant to replace its replica.
bool ServerPicker::ArePartitioned(ServerId a, ServerId b) const {
  auto is_impaired = [this](ServerId server) {
    const ServerEntry* entry = registry_.Find(server);
    return entry && entry->impairment != Impairment::kNone;
  };
  return a != b && reach_.ArePartitioned(a, b) && !is_impaired(a) && !is_impaired(b);
}

std::optional<PlacementCandidate> ServerPicker::Candidate(ServerId server, BootTime now, std::string_view storage_class,
                                                          const ServerFilter& allowed) const {
  const ServerEntry* entry = registry_.Find(server);
  if (!entry || !Takes(*entry, now) || (allowed && !allowed(*entry))) return std::nullopt;
  return entry->AsCandidate(storage_class);
}

std::vector<PlacementCandidate> ServerPicker::Candidates(BootTime now, std::string_view storage_class) const {
  std::vector<PlacementCandidate> candidates = registry_.Candidates(now, storage_class);
  if (reach_.all_well()) return candidates;
  std::erase_if(candidates, [this](const PlacementCandidate& c) { return reach_.IsCutOff(c.server); });
  const Reach::BrokenLinks broken = reach_.ListBroken();
  std::vector<ServerId> all, hidden;
  for (const auto& [id, entry] : registry_.all()) {
    all.push_back(id);
    if (reach_.IsHidden(id)) hidden.push_back(id);
  }
  for (PlacementCandidate& c : candidates) {
    auto add_partitioned = [&](const auto& others) {
      for (const ServerId other : others) {
        if (ArePartitioned(other, c.server)) c.partitioned.push_back(other);
      }
    };
    add_partitioned(reach_.IsHidden(c.server) ? all : hidden);
    if (const auto ends = broken.find(c.server); ends != broken.end()) add_partitioned(ends->second);
  }
  return candidates;
}

std::vector<PlacementCandidate> ServerPicker::CandidatesAmong(const std::vector<ServerId>& servers, BootTime now,
                                                              std::string_view storage_class,
                                                              const ServerFilter& allowed) const {
  std::vector<PlacementCandidate> candidates;
  candidates.reserve(servers.size());
  for (const ServerId server : servers) {
    std::optional<PlacementCandidate> candidate = Candidate(server, now, storage_class, allowed);
    if (!candidate) continue;
    for (const ServerId other : servers) {
      if (ArePartitioned(server, other)) candidate->partitioned.push_back(other);
    }
    candidates.push_back(*std::move(candidate));
  }
  return candidates;
}

size_t ServerPicker::CountCandidates(BootTime now) const { return PlacerAt(now).open(); }

bool ServerPicker::HasCandidates(size_t count, BootTime now, const ServerFilter& allowed) const {
  for (auto it = registry_.all().begin(); count > 0 && it != registry_.all().end(); ++it)
    count -= Takes(it->second, now) && allowed(it->second);
  return count == 0;
}

bool ServerPicker::CanTakeChain(const std::vector<ServerId>& chain, BootTime now, const ServerFilter& allowed) const {
  const std::vector<PlacementCandidate> candidates = CandidatesAmong(chain, now, {}, allowed);
  return candidates.size() == chain.size() && std::ranges::all_of(candidates, [](const PlacementCandidate& c) {
           return HasRoom(c) && c.partitioned.empty();
         });
}

const Placer& ServerPicker::PlacerAt(BootTime now) const {
  if (freshness_.Renew(registry_, now)) {
    std::vector<Placer::Site> sites;
    sites.reserve(registry_.all().size());
    for (const auto& [id, entry] : registry_.all()) {
      const bool open = Takes(entry, now) && entry.best_disk() > kPlacementReserve;
      sites.push_back({id, entry.rack, entry.Domain(), entry.storage_class, open});
    }
    placer_.Update(sites);
  }
  return placer_;
}

Placer::Facts ServerPicker::FactsAt(BootTime now, const ServerFilter& allowed) const {
  return {[this, now, &allowed](ServerId server) { return Candidate(server, now, {}, allowed); },
          [this](ServerId a, ServerId b) { return ArePartitioned(a, b); }};
}

std::vector<ServerId> ServerPicker::Place(const std::vector<ServerId>& existing, size_t count,
                                          std::string_view storage_class, const ServerFilter& allowed, BootTime now,
                                          std::mt19937_64& rng) const {
  return PlacerAt(now).Replicas(FactsAt(now, allowed), existing, count, storage_class, rng);
}

std::vector<ServerId> ServerPicker::PlaceCopy(ChunkId chunk, const std::vector<ServerId>& existing,
                                              std::string_view storage_class, BootTime now,
                                              std::mt19937_64& rng) const {
  if (failed_.contains(chunk)) {
    auto is_untried = [&](const ServerEntry& entry) {
      return !HasFailed(chunk, entry.id) || std::ranges::count(existing, entry.id) > 0;
    };
    std::vector<ServerId> untried = Place(existing, 1, storage_class, is_untried, now, rng);
    if (!untried.empty()) return untried;
  }
  return Place(existing, 1, storage_class, {}, now, rng);
}

void ServerPicker::NoteCopy(ChunkId chunk, ServerId target, bool made) {
  static const size_t kMostChunks = TestCap<size_t>(1 << 16), kMostTargets = TestCap<size_t>(8);
  if (made) return void(failed_.erase(chunk));
  if (failed_.size() >= kMostChunks && !failed_.contains(chunk)) failed_.erase(failed_.begin());
  std::vector<ServerId>& targets = failed_[chunk];
  if (targets.size() >= kMostTargets) targets.erase(targets.begin());
  targets.push_back(target);
}

bool ServerPicker::HasFailed(ChunkId chunk, ServerId target) const {
  const auto found = failed_.find(chunk);
  return found != failed_.end() && std::ranges::count(found->second, target) > 0;
}

std::vector<PlacementCandidate> ServerPicker::NearForParts(const std::vector<ServerId>& others, size_t count,
                                                           const Placer::PartNeeds& needs, const ServerFilter& allowed,
                                                           BootTime now, std::mt19937_64& rng) const {
  const std::vector<ServerId> servers = PlacerAt(now).Parts(FactsAt(now, allowed), others, count, needs, rng);
  if (servers.size() < count) return {};
  return CandidatesAmong(servers, now, needs.storage_class);
}

}  // namespace shoal::meta
