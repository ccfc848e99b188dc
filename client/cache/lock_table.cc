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
  Cut(key, range);
  Record(key);
}

void LockTable::Cut(const Key& key, const LockRange& range) {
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
  Cut(key, range);
  std::vector<LockRange>& held = held_[key];
  held.insert(FirstFrom(held, range.start), range);
  Record(key);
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

void LockTable::Record(const Key& key) {
  if (!journal_) return;
  const auto held = held_.find(key);
  if (held == held_.end()) {
    records_.erase(key);
    return;
  }
  std::vector<LocksRecord::Range> ranges;
  ranges.reserve(held->second.size());
  for (const LockRange& range : held->second) ranges.push_back({range.start, range.end, range.exclusive, range.pid});
  const std::string_view bytes(reinterpret_cast<const char*>(ranges.data()), std::span(ranges).size_bytes());
  records_[key] = journal_->Add(LocksRecord{key.inode.value, key.owner, key.flock}, bytes);
}

void LockTable::Inherit(JournalEntry entry) {
  const LocksRecord& record = entry.As<LocksRecord>();
  const Key key{InodeId(record.inode), record.owner, record.flock != 0};
  const std::string_view bytes = entry.Tail<LocksRecord>();
  const std::span ranges(reinterpret_cast<const LocksRecord::Range*>(bytes.data()),
                         bytes.size() / sizeof(LocksRecord::Range));
  std::vector<LockRange>& held = held_[key];
  held.clear();
  for (const LocksRecord::Range& range : ranges)
    held.push_back({range.start, range.end, range.exclusive != 0, range.pid});
  records_[key] = std::move(entry);
}

}  // namespace shoal::client
