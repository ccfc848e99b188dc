// LockTable: the file locks that this client holds.
#pragma once

#include <map>
#include <optional>
#include <ranges>
#include <vector>

#include "client/base/attr.h"
#include "client/journal/journal.h"

namespace shoal::client {

// Stores locked byte ranges by inode, lock owner and kind (flock or fcntl). A new lock replaces the overlapping parts
// of the same owner's older locks. Adjacent ranges are not merged; the metaserver does that. Owned by Locks, and used
// on its event loop.
class LockTable {
 public:
  // Identifies one owner's locks of one kind (flock or fcntl) on one file.
  struct Key {
    InodeId inode;
    uint64_t owner = 0;
    bool flock = false;
    auto operator<=>(const Key&) const = default;
  };

  LockTable() = default;
  explicit LockTable(Journal* journal) : journal_(journal) {}
  void Inherit(JournalEntry entry);

  void Lock(const Key& key, const LockRange& range);
  void Unlock(const Key& key, const LockRange& range);
  bool Holds(const Key& key) const { return held_.contains(key); }
  // Returns whether the owner holds a flock lock that is exclusive or shared, as `exclusive` says.
  bool Holds(const Key& key, bool exclusive) const {
    auto it = held_.find(key);
    return it != held_.end() && it->second.front().exclusive == exclusive;
  }
  const std::map<Key, std::vector<LockRange>>& held() const { return held_; }
  // Returns the entries of held() that belong to one file.
  auto Of(InodeId inode) const {
    return std::ranges::subrange(held_.lower_bound({inode}), held_.upper_bound({inode, UINT64_MAX, true}));
  }
  // Returns whether the file has fewer than `ranges` locked ranges, over all owners.
  bool HasFewer(InodeId inode, size_t ranges) const;
  // Returns whether the owner's locks, shared or exclusive, cover every byte of `range`.
  bool Covers(const Key& key, const LockRange& range) const;
  // Returns whether the owner has a lock on any byte of `range` in the same mode (exclusive or shared) as `range`.
  bool HoldsPartOf(const Key& key, const LockRange& range) const;
  // Returns a lock of another owner that conflicts with `range`, if there is one.
  std::optional<LockRange> FindBlocker(const Key& key, const LockRange& range) const;
  bool Blocks(const Key& key, const LockRange& range) const { return FindBlocker(key, range).has_value(); }

 private:
  void Insert(const Key& key, const LockRange& range, JournalEntry record);
  JournalEntry Record(const Key& key, const LockRange& range);

  Journal* journal_ = nullptr;
  std::map<std::pair<Key, uint64_t>, JournalEntry> records_;  // crash journal records, by key and range start
  std::map<Key, std::vector<LockRange>> held_;                // sorted by start; no vector is empty
};

}  // namespace shoal::client
