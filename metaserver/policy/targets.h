// Chooses the servers that store a chunk after its conversion to erasure-coded parts or back to replicas. Pure.
#pragma once

#include "metaserver/policy/judge.h"

namespace shoal::meta {

// The servers chosen for a chunk's conversion, and whether they may use their reserved disk space for it.
struct ConversionTargets {
  std::vector<ServerId> servers;  // empty: too few have room
  bool use_reserve = false;
};

// Chooses the servers for a chunk's new parts or replicas. Requires a verdict of kConvert, and the `candidates` that
// Chunkservers returns for `storage_class`. Parts avoid `busy` servers if they can. Only a conversion that frees space
// may use the servers' reserved disk space.
ConversionTargets ChooseConversionTargets(const Fleet& fleet, std::vector<PlacementCandidate> candidates,
                                          const std::set<ServerId>& busy, const std::string& storage_class,
                                          const pb::ChunkRecord& chunk, const Verdict& verdict, std::mt19937_64& rng);

}  // namespace shoal::meta
