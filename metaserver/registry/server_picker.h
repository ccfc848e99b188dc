// ServerPicker: chooses the servers for new replicas and erasure-coded parts, given the current server and network
// state.
#pragma once

#include "metaserver/placement/placer.h"
#include "metaserver/registry/reach.h"
#include "metaserver/registry/recent.h"

namespace shoal::meta {

// Which servers may be chosen. Empty: all.
using ServerFilter = std::function<bool(const ServerEntry&)>;

// Chooses servers with a Placer, which it keeps up to date from the registry. Namespace thread; owner: Chunkservers.
class ServerPicker {
 public:
  ServerPicker(const ServerRegistry& registry, const Reach& reach) : registry_(registry), reach_(reach) {}

  // Returns `server` as a placement candidate, or nullopt if it is not allowed or accepts no new replicas for a reason
  // other than space. Does not fill `partitioned`, the list of servers that it can't connect to.
  std::optional<PlacementCandidate> Candidate(ServerId server, BootTime now, std::string_view storage_class = {},
                                              const ServerFilter& allowed = {}) const;
  // Returns all servers that accept new replicas. Iterates over the whole registry.
  std::vector<PlacementCandidate> Candidates(BootTime now, std::string_view storage_class = {}) const;
  // Returns those of `servers` that accept new replicas, in the same order. Each one's `partitioned` (the servers that
  // it can't connect to) lists only members of `servers`.
  std::vector<PlacementCandidate> CandidatesAmong(const std::vector<ServerId>& servers, BootTime now,
                                                  std::string_view storage_class = {},
                                                  const ServerFilter& allowed = {}) const;
  // Returns how many servers accept new replicas and have room. For display only: it may be a second old.
  size_t CountCandidates(BootTime now) const;
  // Returns whether at least `count` servers accept new replicas and pass `allowed`.
  bool HasCandidates(size_t count, BootTime now, const ServerFilter& allowed) const;
  // Returns whether all servers of `chain` accept a new replica, have room for it, and can connect to each other.
  bool CanTakeChain(const std::vector<ServerId>& chain, BootTime now, const ServerFilter& allowed) const;

  // Chooses up to `count` servers to add to `existing`; see Placer::Replicas. Existing servers that fail `allowed` are
  // ignored when spreading the replicas over machines and racks.
  std::vector<ServerId> Place(const std::vector<ServerId>& existing, size_t count, std::string_view storage_class,
                              const ServerFilter& allowed, BootTime now, std::mt19937_64& rng) const;
  // Chooses a server for one more replica of `chunk`. Placement offers only one or two preferred servers, which may
  // keep refusing the copy. So servers to which recent copies of the chunk have failed are chosen last.
  std::vector<ServerId> PlaceCopy(ChunkId chunk, const std::vector<ServerId>& existing, std::string_view storage_class,
                                  BootTime now, std::mt19937_64& rng) const;
  // Records whether copying a replica, or rebuilding a part, to `target` succeeded, so that failing targets are
  // avoided.
  void NoteCopy(ChunkId chunk, ServerId target, bool made);
  bool HasFailed(ChunkId chunk, ServerId target) const;

  // Returns a short list for PartSites to place erasure-coded parts on: `count` servers that are next to `others` in
  // the hashed placement order and satisfy all rules. Returns none if there are too few; the caller must then use
  // Candidates.
  std::vector<PlacementCandidate> NearForParts(const std::vector<ServerId>& others, size_t count,
                                               const Placer::PartNeeds& needs, const ServerFilter& allowed,
                                               BootTime now, std::mt19937_64& rng) const;

 private:
  bool Takes(const ServerEntry& entry, BootTime now) const;
  bool ArePartitioned(ServerId a, ServerId b) const;
  Placer::Facts FactsAt(BootTime now, const ServerFilter& allowed) const;  // the result must not outlive `allowed`
  const Placer& PlacerAt(BootTime now) const;

  const ServerRegistry& registry_;
  const Reach& reach_;
  mutable Freshness freshness_;
  mutable Placer placer_;
  std::map<ChunkId, std::vector<ServerId>> failed_;  // targets of each chunk's failed copies, oldest first
};

}  // namespace shoal::meta
