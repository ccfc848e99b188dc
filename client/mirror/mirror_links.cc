#include "client/mirror/mirror_links.h"

#include <algorithm>

namespace shoal::api_internal::mirror {

void HardLinks::Add(Plan::File file, const Versions& versions) {
  const auto& [wanted, found, base, base_copy] = versions;
  const bool moved = wanted.origin != base.origin || found.origin != base_copy.origin;
  const auto count = [moved](Count& names, const Item& item) {
    names = {names.seen + 1, item.nlink, names.moved || moved};
  };
  count(at_source_[wanted.origin], wanted);
  if (file.copy) count(at_target_[found.origin], found);
  names_[wanted.origin].push_back(std::move(file));
}

// Planning visits every directory that holds a changed file. But renaming a directory does not mark its files as
// changed, so their other links may have been skipped.
bool HardLinks::MayLackNames(const Comparison& comparison) const {
  const auto lacks = [](const auto& counts, const ChangedInodes& changes) {
    return std::ranges::any_of(counts, [&](const auto& one) {
      return one.second.moved && one.second.seen < one.second.all && !changes.inodes.contains(one.first);
    });
  };
  return lacks(at_source_, comparison.at_source) || lacks(at_target_, comparison.at_target);
}

void HardLinks::MoveTo(Plan& plan) {
  std::unordered_set<InodeId> taken;  // target files already used: distinct source files must not share one
  for (auto& [origin, names] : names_) {
    auto first = std::ranges::find_if(names, [&](const auto& one) { return one.copy && !taken.contains(one.copy); });
    if (first == names.end()) {
      first = std::ranges::max_element(names, {}, [](const auto& one) { return static_cast<bool>(one.seed); });
      first->copy = {};
    }
    Plan::File file = std::move(*first);
    names.erase(first);
    taken.insert(file.copy);
    for (Plan::File& other : names) {
      if (!file.copy || other.copy != file.copy) file.links.push_back(std::move(other.name));
    }
    if (!file.copy || !file.links.empty()) plan.files.push_back(std::move(file));
  }
  names_.clear();
}

}  // namespace shoal::api_internal::mirror
