#include "metaserver/writes/kept_chains.h"

#include <algorithm>

namespace shoal::meta {
namespace {

constexpr uint64_t kSmallFile = 64 << 10;
constexpr Duration kForgottenAfter = 1s;

}  // namespace

void KeptChains::Wrote(SessionId session, uint64_t size, SteadyTime now) {
  if (size > kSmallFile) return void(kept_.erase(session));
  Kept& kept = kept_[session];
  kept.wrote = now;
  if (kept.under_way > 0) --kept.under_way;
  if (now - pruned_ < kForgottenAfter) return;
  pruned_ = now;
  std::erase_if(kept_, [now](const auto& entry) { return now - entry.second.wrote > kForgottenAfter; });
}

std::vector<ServerId> KeptChains::Place(SessionId session, const std::vector<PlacementCandidate>& candidates,
                                        uint32_t copies, SteadyTime now, std::mt19937_64& rng) {
  const auto found = kept_.find(session);
  if (found == kept_.end() || now - found->second.wrote > kTime) return PlaceReplicas(candidates, {}, copies, rng);
  Kept& kept = found->second;
  auto is_fit = [&](ServerId server) {
    const auto it = std::ranges::find(candidates, server, &PlacementCandidate::server);
    return it != candidates.end() && std::min(it->best_disk, it->free) > kPlacementReserve && it->apart.empty();
  };
  std::vector<ServerId> of_other_class;
  for (const PlacementCandidate& c : candidates) {
    if (c.other_class) of_other_class.push_back(c.server);
  }
  const bool same_wish = kept.chain.size() == copies && kept.of_other_class == of_other_class;
  const bool fresh = kept.under_way > 0 && kept.uses < kUses && now - kept.chosen <= kTime;
  if (!fresh || !same_wish || !std::ranges::all_of(kept.chain, is_fit)) {
    kept.chain = PlaceReplicas(candidates, {}, copies, rng);
    kept.of_other_class = std::move(of_other_class);
    kept.chosen = now;
    kept.uses = 0;
  }
  ++kept.uses;
  ++kept.under_way;
  return kept.chain;
}

}  // namespace shoal::meta
