// ServerPicker: chooses the servers for new replicas and parts, as the registry and the network are now.
#pragma once

#include "metaserver/placement/placer.h"
#include "metaserver/registry/reach.h"
#include "metaserver/registry/recent.h"

namespace shoal::meta {

// Which servers may be chosen. Empty: all.
using ServerFilter = std::function<bool(const ServerEntry&)>;

// Keeps a Placer up to date. Namespace thread; owner: Chunkservers.
class ServerPicker {
 public:
  ServerPicker(const ServerRegistry& registry, const Reach& reach) : registry_(registry), reach_(reach) {}

  // None: it takes no new replicas, whatever its room. `apart` is not set.
  std::optional<PlacementCandidate> Candidate(ServerId server, BootTime now, std::string_view storage_class = {},
                                              const ServerFilter& allowed = {}) const;
  // All of them. Walks all servers.
  std::vector<PlacementCandidate> Candidates(BootTime now, std::string_view storage_class = {}) const;
  // Those among some servers, in their order. `apart` has only those servers.
  std::vector<PlacementCandidate> CandidatesAmong(const std::vector<ServerId>& servers, BootTime now,
                                                  std::string_view storage_class = {},
                                                  const ServerFilter& allowed = {}) const;
  // Of all, for people: may be a second old.
  size_t CountCandidates(BootTime now) const;
  // Whether at least so many of all are allowed.
  bool HasCandidates(size_t count, BootTime now, const ServerFilter& allowed) const;
  // Whether all these servers can take a replica of one more chunk.
  bool CanTakeChain(const std::vector<ServerId>& chain, BootTime now, const ServerFilter& allowed) const;

  // As Placer::Replicas. Holders that are not allowed don't count for the spread.
  std::vector<ServerId> Place(const std::vector<ServerId>& existing, size_t count, std::string_view storage_class,
                              const ServerFilter& allowed, BootTime now, std::mt19937_64& rng) const;
  // One more replica of a chunk. It has only one or two neighbours, which may refuse it again and again. So servers to
  // which its latest copies have failed come last.
  std::vector<ServerId> PlaceCopy(ChunkId chunk, const std::vector<ServerId>& existing, std::string_view storage_class,
                                  BootTime now, std::mt19937_64& rng) const;
  // How a copy or a rebuilt part has ended.
  void NoteCopy(ChunkId chunk, ServerId target, bool made);
  bool HasFailed(ChunkId chunk, ServerId target) const;

  // A short list for PartSites to place parts on: `count` neighbours of `others` that keep all rules. Empty if there
  // are not enough such ones: then it needs all Candidates.
  std::vector<PlacementCandidate> NearForParts(const std::vector<ServerId>& others, size_t count,
                                               const Placer::PartNeeds& needs, const ServerFilter& allowed,
                                               BootTime now, std::mt19937_64& rng) const;

 private:
  bool Takes(const ServerEntry& entry, BootTime now) const;
  bool AreApart(ServerId a, ServerId b) const;
  Placer::Facts FactsAt(BootTime now, const ServerFilter& allowed) const;  // lives no longer than `allowed`
  const Placer& PlacerAt(BootTime now) const;

  const ServerRegistry& registry_;
  const Reach& reach_;
  mutable Freshness freshness_;
  mutable Placer placer_;
  std::map<ChunkId, std::vector<ServerId>> failed_;  // oldest first
};

}  // namespace shoal::meta
