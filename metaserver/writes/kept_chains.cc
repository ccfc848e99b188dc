#include "metaserver/writes/kept_chains.h"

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

KeptChains::Chain KeptChains::Place(SessionId session, uint32_t copies, std::string_view storage_class, SteadyTime now,
                                    const std::function<bool(const Chain&)>& can_take,
                                    const std::function<Chain()>& place) {
  const auto found = kept_.find(session);
  if (found == kept_.end() || now - found->second.wrote > kTime) return place();
  Kept& kept = found->second;
  const bool same_wish = kept.chain.size() == copies && kept.storage_class == storage_class;
  const bool fresh = kept.under_way > 0 && kept.uses < kUses && now - kept.chosen <= kTime;
  if (!fresh || !same_wish || !can_take(kept.chain)) {
    kept.chain = place();
    kept.storage_class = storage_class;
    kept.chosen = now;
    kept.uses = 0;
  }
  ++kept.uses;
  ++kept.under_way;
  return kept.chain;
}

}  // namespace shoal::meta
