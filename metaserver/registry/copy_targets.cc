#include "metaserver/registry/copy_targets.h"

#include <algorithm>

#include "metaserver/namespace/versions.h"
#include "metaserver/registry/room.h"

namespace shoal::meta {

Result<std::vector<ServerId>> ChooseCopyTargets(Chunkservers& servers, const pb::ChunkRecord& old, uint32_t copies,
                                                std::string_view storage_class) {
  auto entry = [&](ServerId server) { return servers.registry().Find(server); };
  auto knows_how = [&](ServerId s) { return IsCoded(old) ? entry(s)->knows_parts : entry(s)->copies_shared; };
  auto is_able = [&](ServerId server) { return knows_how(server) && entry(server)->best_disk() >= HeldBytes(old); };
  std::vector<PlacementCandidate> all = servers.Candidates(storage_class);
  std::erase_if(all, [&](const PlacementCandidate& c) { return !is_able(c.server); });
  std::vector<PlacementCandidate> holders = all;
  std::erase_if(holders, [&](const PlacementCandidate& c) {
    return !ReplicaOn(old, c.server) || (!storage_class.empty() && entry(c.server)->storage_class != storage_class);
  });
  std::vector<ServerId> chosen = PlaceReplicas(holders, {}, copies, servers.rng());
  for (ServerId server : PlaceReplicas(all, chosen, copies - chosen.size(), servers.rng())) chosen.push_back(server);
  const uint32_t min_copies = servers.MinCopies(copies);
  if (chosen.size() >= min_copies) return chosen;
  const std::vector<ServerId> others = PlaceNeeded(servers, chosen, servers.registry().all().size());
  const size_t found = chosen.size() + others.size();
  for (ServerId server : others) {
    if (chosen.size() < min_copies && is_able(server)) chosen.push_back(server);
  }
  if (chosen.size() >= min_copies) return chosen;
  if (found < min_copies) return Fail(WhyNoRoom(servers, found, min_copies));
  const char* kind = IsCoded(old) ? "coded" : "shared";
  if (!std::ranges::all_of(others, knows_how))
    return Fail(ErrorCode::kNotEnoughServers,
                fmt::format("too few live chunkservers can copy a {} chunk: upgrade the others", kind));
  return Fail(
      ErrorCode::kNoSpace,
      fmt::format("there is no room to copy a {} chunk: delete files or snapshots, or add a chunkserver", kind));
}

}  // namespace shoal::meta
