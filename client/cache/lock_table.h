// LockTable: which locks this client holds.
#pragma once

#include <map>
#include <optional>
#include <ranges>
#include <vector>

#include "client/base/attr.h"
#include "client/journal/journal.h"

namespace shoal::client {

// Byte ranges by inode, owner and kind (flock or fcntl), by the rules of LockRange. Neighbouring ranges are not
// joined: the metaserver does that. Owner: Locks; lives on its loop. No errors.
class LockTable {
 public:
  // Who holds locks of one kind on one file. A plain value.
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
  // A flock of this kind.
  bool Holds(const Key& key, bool exclusive) const {
    auto it = held_.find(key);
    return it != held_.end() && it->second.front().exclusive == exclusive;
  }
  const std::map<Key, std::vector<LockRange>>& held() const { return held_; }
  // The part of that which is of one file.
  auto Of(InodeId inode) const {
    return std::ranges::subrange(held_.lower_bound({inode}), held_.upper_bound({inode, UINT64_MAX, true}));
  }
  // Whether the file has fewer ranges than that.
  bool HasFewer(InodeId inode, size_t ranges) const;
  // Whether the owner has a lock on each byte.
  bool Covers(const Key& key, const LockRange& range) const;
  // Whether the owner has a lock of the range's kind, exclusive or shared, on any of its bytes.
  bool HoldsPartOf(const Key& key, const LockRange& range) const;
  // Another owner's lock that stands against this one.
  std::optional<LockRange> FindBlocker(const Key& key, const LockRange& range) const;
  bool Blocks(const Key& key, const LockRange& range) const { return FindBlocker(key, range).has_value(); }

 private:
  void Insert(const Key& key, const LockRange& range, JournalEntry record);
  JournalEntry Record(const Key& key, const LockRange& range);

  Journal* journal_ = nullptr;
  std::map<std::pair<Key, uint64_t>, JournalEntry> records_;  // by the start of their ranges
  std::map<Key, std::vector<LockRange>> held_;                // ascending; never an empty vector
};

}  // namespace shoal::client
