#include "metaserver/areas/trash_shares.h"

#include <algorithm>
#include <numeric>

namespace shoal::meta {
namespace {

// A turn takes at least this fraction of its holder's weight, so that equal holders don't alternate at every file.
constexpr uint64_t kLeastTurn = 16;
// An entry is light if it has less than this fraction of its holder's mean. So the others have most of the weight.
constexpr uint64_t kLightEntry = 4;

// Weights come from users' file sizes, so their sum must not wrap around.
void AddWeight(uint64_t* sum, uint64_t weight) { *sum += std::min(weight, UINT64_MAX - *sum); }

// Returns the key with the largest value, and by how much that exceeds the next. `weights` must not be empty.
template <typename Name>
std::pair<Name, uint64_t> LeaderOf(std::map<Name, uint64_t> weights) {
  const auto largest = [&weights] {
    return std::ranges::max_element(weights, {}, [](auto& one) { return one.second; });
  };
  const auto first = weights.extract(largest());
  return {first.key(), first.mapped() - (weights.empty() ? 0 : largest()->second)};
}

}  // namespace

void TrashShares::Add(Holder holder, uint64_t weight) {
  if (weight == 0) return;
  Share& share = shares_[holder];
  AddWeight(&share.weight, weight);
  ++share.entries;
}

std::optional<TrashShares::Turn> TrashShares::Next() const {
  if (shares_.empty()) return std::nullopt;
  std::map<uint32_t, uint64_t> users;
  for (const auto& [holder, share] : shares_) AddWeight(&users[holder.uid], share.weight);
  for (const auto& [user, bytes] : postponed_) {
    if (users.contains(user)) AddWeight(&users[user], bytes);
  }
  const auto [uid, over_others] = LeaderOf(std::move(users));
  std::map<Holder, uint64_t> own;
  for (const auto& [holder, share] : shares_) {
    if (holder.uid == uid) own[holder] = share.weight;
  }
  const auto [holder, over_own] = LeaderOf(std::move(own));
  const Share& share = shares_.at(holder);
  return Turn{holder, std::max({std::min(over_others, over_own), share.weight / kLeastTurn, uint64_t{1}}),
              share.spares_light ? share.weight / share.entries / kLightEntry : 0};
}

void TrashShares::Take(Holder holder, uint64_t weight) {
  const auto found = shares_.find(holder);
  if (found == shares_.end() || weight == 0) return;
  Share& share = found->second;
  share.weight -= std::min(share.weight, weight);
  if (--share.entries == 0 || share.weight == 0) shares_.erase(found);
}

void TrashShares::EndPass(const Turn& turn) {
  const auto found = shares_.find(turn.holder);
  if (found == shares_.end()) return;
  if (turn.least == 0) shares_.erase(found);
  else found->second.spares_light = false;
}

}  // namespace shoal::meta
