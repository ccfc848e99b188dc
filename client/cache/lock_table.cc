#include "client/cache/lock_table.h"

#include <algorithm>

namespace shoal::client {
namespace {

// The first that does not end before this byte.
template <typename Ranges>
auto FirstFrom(Ranges& ranges, uint64_t byte) {
  return std::ranges::lower_bound(ranges, byte, {}, &LockRange::end);
}

}  // namespace

void LockTable::Unlock(const Key& key, const LockRange& range) {
  const auto it = held_.find(key);
  if (it == held_.end()) return;
  std::vector<LockRange>& held = it->second;
  const auto first = FirstFrom(held, range.start);
  const auto behind = std::ranges::upper_bound(held, range.end, {}, &LockRange::start);
  if (first >= behind) return;
  const std::optional<LockRange> before = first->PartBefore(range), after = std::prev(behind)->PartBehind(range);
  auto at = held.erase(first, behind);
  if (after) at = held.insert(at, *after);
  if (before) held.insert(at, *before);
  if (held.empty()) held_.erase(it);
}

void LockTable::Lock(const Key& key, const LockRange& range) {
  Unlock(key, range);
  std::vector<LockRange>& held = held_[key];
  held.insert(FirstFrom(held, range.start), range);
}

bool LockTable::HasFewer(InodeId inode, size_t ranges) const {
  size_t count = 0;
  for (const auto& [key, held] : Of(inode)) {
    count += held.size();
    if (count >= ranges) return false;
  }
  return true;
}

bool LockTable::Covers(const Key& key, const LockRange& range) const {
  const auto found = held_.find(key);
  if (found == held_.end()) return false;
  uint64_t next = range.start;
  for (auto it = FirstFrom(found->second, next); it != found->second.end() && it->start <= next; ++it) {
    if (it->end >= range.end) return true;
    next = it->end + 1;
  }
  return false;
}

std::optional<LockRange> LockTable::FindBlocker(const Key& key, const LockRange& range) const {
  for (const auto& [other, ranges] : Of(key.inode)) {
    if (other.owner == key.owner || other.flock != key.flock) continue;
    for (const LockRange& held : ranges) {
      if (held.ConflictsWith(range)) return held;
    }
  }
  return std::nullopt;
}

}  // namespace shoal::client
