// Where a chunk's next form is built. Pure.
#pragma once

#include "metaserver/policy/judge.h"

namespace shoal::meta {

// A plain value.
struct ConversionTargets {
  std::vector<ServerId> servers;  // empty: too few have room
  bool use_reserve = false;
};

// For a verdict of kConvert. `candidates`: as Chunkservers gives them for `storage_class`. Parts avoid `busy` servers
// if they can. Only a conversion that frees space may use the reserve.
ConversionTargets ChooseConversionTargets(const Fleet& fleet, std::vector<PlacementCandidate> candidates,
                                          const std::set<ServerId>& busy, const std::string& storage_class,
                                          const pb::ChunkRecord& chunk, const Verdict& verdict, std::mt19937_64& rng);

}  // namespace shoal::meta
