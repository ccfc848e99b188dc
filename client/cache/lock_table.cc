#include "client/cache/lock_table.h"

#include <algorithm>

namespace shoal::client {
namespace {

// Returns an iterator to the first of the sorted `ranges` that ends at or after `byte`.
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
  // Record the parts that stay locked before erasing the old records, so that a crash in between loses no lock.
  if (journal_) {
    if (after) records_[{key, after->start}] = Record(key, *after);
    if (before) records_[{key, before->start}] = Record(key, *before);
    records_.erase(records_.lower_bound({key, range.start}), records_.upper_bound({key, range.end}));
  }
  auto at = held.erase(first, behind);
  if (after) at = held.insert(at, *after);
  if (before) held.insert(at, *before);
  if (held.empty()) held_.erase(it);
}

void LockTable::Lock(const Key& key, const LockRange& range) { Insert(key, range, Record(key, range)); }

void LockTable::Insert(const Key& key, const LockRange& range, JournalEntry record) {
  Unlock(key, range);
  std::vector<LockRange>& held = held_[key];
  held.insert(FirstFrom(held, range.start), range);
  if (record) records_[{key, range.start}] = std::move(record);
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

bool LockTable::HoldsPartOf(const Key& key, const LockRange& range) const {
  const auto found = held_.find(key);
  if (found == held_.end()) return false;
  for (auto it = FirstFrom(found->second, range.start); it != found->second.end() && it->start <= range.end; ++it) {
    if (it->exclusive == range.exclusive) return true;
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

JournalEntry LockTable::Record(const Key& key, const LockRange& range) {
  if (!journal_) return {};
  return journal_->Add(
      LockRecord{key.inode.value, key.owner, key.flock, range.start, range.end, range.exclusive, range.pid});
}

void LockTable::Inherit(JournalEntry entry) {
  const LockRecord& record = entry.As<LockRecord>();
  const LockRange range{record.start, record.end, record.exclusive != 0, static_cast<uint32_t>(record.pid)};
  Insert({InodeId(record.inode), record.owner, record.flock != 0}, range, std::move(entry));
}

}  // namespace shoal::client
