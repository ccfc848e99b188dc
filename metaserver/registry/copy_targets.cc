#include "metaserver/registry/copy_targets.h"

#include "metaserver/namespace/versions.h"
#include "metaserver/placement/placer.h"
#include "metaserver/registry/room.h"

namespace shoal::meta {

Result<std::vector<ServerId>> ChooseCopyTargets(Chunkservers& servers, const pb::ChunkRecord& old, uint32_t copies,
                                                std::string_view storage_class) {
  const ServerFilter is_able = [&](const ServerEntry& e) {
    return (e.sums.keeps ? e.best_disk() : e.sums.most_room) >= HeldBytes(old);
  };
  const ServerFilter holds = [&](const ServerEntry& entry) {
    return is_able(entry) && (storage_class.empty() || entry.storage_class == storage_class);
  };
  const std::vector<PlacementCandidate> holders =
      servers.picker().CandidatesAmong(HoldersOf(old), BootNow(), storage_class, holds);
  std::vector<ServerId> chosen = PlaceReplicas(holders, {}, copies, servers.rng());
  for (ServerId server : servers.Place(chosen, copies - chosen.size(), storage_class, is_able))
    chosen.push_back(server);
  const uint32_t min_copies = servers.MinCopies(copies);
  if (chosen.size() >= min_copies) return chosen;
  for (ServerId server : PlaceNeeded(servers, chosen, min_copies - chosen.size(), {}, is_able))
    chosen.push_back(server);
  if (chosen.size() >= min_copies) return chosen;
  const size_t found = chosen.size() + PlaceNeeded(servers, chosen, min_copies).size();
  if (found < min_copies) return Fail(WhyNoRoom(servers, found, min_copies));
  const char* kind = IsCoded(old) ? "coded" : "shared";
  return Fail(
      ErrorCode::kNoSpace,
      fmt::format("there is no room to copy a {} chunk: delete files or snapshots, or add a chunkserver", kind));
}

}  // namespace shoal::meta
