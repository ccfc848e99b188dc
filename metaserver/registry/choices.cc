#include "metaserver/registry/choices.h"

#include <algorithm>

#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

Choice Choice::Of(const Chunkservers& servers, const std::vector<ServerId>& chosen, uint32_t copies) {
  Choice choice;
  choice.candidates = static_cast<uint16_t>(std::min<size_t>(servers.picker().CountCandidates(BootNow()), UINT16_MAX));
  choice.copies = static_cast<uint8_t>(std::min<uint32_t>(copies, UINT8_MAX));
  choice.placed = static_cast<uint8_t>(chosen.size());
  for (size_t i = 0; i < std::min(chosen.size(), choice.places.size()); ++i) {
    const ServerEntry* entry = servers.registry().Find(chosen[i]);
    const SpaceSum space = entry ? entry->kept_space() : SpaceSum();
    const uint64_t percent = !space.capacity ? 0 : 100 - std::min<uint64_t>(100, space.free * 100 / space.capacity);
    choice.places[i] = {chosen[i].value, static_cast<uint8_t>(percent)};
  }
  return choice;
}

std::string Choice::Text(const Chunkservers& servers) const {
  std::string where;
  for (size_t i = 0; i < std::min<size_t>(placed, places.size()); ++i) {
    where += fmt::format("{}{} ({} % free)", i ? ", " : "", servers.NameOf(places[i].server), 100 - places[i].fill);
  }
  if (placed > places.size()) where += fmt::format(" and {} more", placed - places.size());
  if (placed < copies) where += fmt::format(": only {} of {} copies, as no other server had room", placed, copies);
  return fmt::format(
      "placed on {}, with {} servers live. The choice prefers other racks, then other hosts, then the emptiest and least busy of a few servers",
      where, candidates);
}

const Choice* Choices::Find(ChunkId chunk) const {
  auto found = std::ranges::find(kept_, chunk, &Choice::chunk);
  return found == kept_.end() ? nullptr : &*found;
}

}  // namespace shoal::meta
