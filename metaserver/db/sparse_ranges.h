// SparseRanges: keeps scans from passing over the same deleted records again and again.
#pragma once

#include <deque>
#include <map>
#include <optional>

#include "common/base/mutex.h"
#include "metaserver/db/cursor.h"

namespace shoal::meta {

// Remembers key ranges that are mostly tombstones, so that scans can skip them. A LevelDB iterator steps over every
// tombstone up to the next live record, even beyond the wanted range, and can't be stopped. So a scan that has crossed
// many tombstones notes the range here, and keys written into it later are listed. Later scans read the listed keys one
// by one, and jump over the rest. A range's list has every key that a running scan may see in it. Ranges may be
// forgotten at any time, which bounds the memory.
//
// Owner: the Store. Any thread.
class SparseRanges {
 public:
  // Notes a write or deletion of `key`. Call it for every change, in order, before LevelDB applies the change. It is
  // fast.
  void Changed(TxnId txn, const Key& key, bool deleted);
  // Declares that all running and future scans see the changes up to `txn`.
  void SeenByAll(TxnId txn);

 private:
  friend class SparseCursor;
  struct Change {
    TxnId txn;
    Key key;
    bool deleted;
  };
  using Ranges = std::map<Key, Key>;  // maps each range's first key to its end; ranges don't touch or overlap
  // The keys that may exist inside the tombstone-filled ranges, each with the last transaction that changed it.
  using Listed = std::map<Key, TxnId>;
  // A scan's next action.
  struct Step {
    enum { kRead, kJump, kIterate } how;
    // For kRead, the key to look up. For kJump, the end of the range to skip. For kIterate, the key at which to stop
    // iterating and call From again.
    Key key;
  };

  Step From(const Key& key, bool inclusive);
  // Records that a scan found no live key in `range`, except its first key if `first_exists`. `cost` is the number of
  // key comparisons that this took.
  void Learn(const ScanRange& range, bool first_exists, uint64_t cost);
  // Frees the discarded ranges, and the entries of `changes_` that all scans already see. Freeing them in Changed would
  // delay writes.
  void Tidy();

  Ranges::iterator RangeOf(const Key& key) SHOAL_REQUIRES(mutex_);
  bool DropOldChange() SHOAL_REQUIRES(mutex_);
  void ForgetIfFull() SHOAL_REQUIRES(mutex_);

  Mutex mutex_;
  Ranges ranges_ SHOAL_GUARDED_BY(mutex_);
  Listed listed_ SHOAL_GUARDED_BY(mutex_);
  // Recent writes and deletions, including all after transaction `seen_`.
  std::deque<Change> changes_ SHOAL_GUARDED_BY(mutex_);
  TxnId seen_ SHOAL_GUARDED_BY(mutex_);
  std::pair<Ranges, Listed> forgotten_ SHOAL_GUARDED_BY(mutex_);  // discarded entries that Tidy has yet to free
};

// Iterates over a range like a Cursor, but skips the tombstone-filled ranges known to SparseRanges, and reports new
// ones to it. `reader` must have a snapshot that includes the transaction last passed to SeenByAll. One thread.
class SparseCursor {
 public:
  SparseCursor(const DbReader& reader, const ScanRange& range, SparseRanges& sparse);
  void Next() { Advance(key_, false); }

  bool valid() const { return valid_; }
  const Key& key() const { return key_; }
  std::string_view key_bytes() const { return iterating_ ? cursor_.key_bytes() : key_.view(); }
  std::string_view value() const { return iterating_ ? cursor_.value() : std::string_view(value_); }
  Status status() const { return read_ ? cursor_.status() : read_; }

 private:
  void Advance(Key from, bool inclusive);
  void Iterate(const Key& from, bool inclusive);
  bool IsBeyond(std::string_view key) const { return !end_.empty() && key >= end_.view(); }

  const DbReader reader_;
  const Key end_;
  SparseRanges& sparse_;
  Cursor cursor_;
  bool valid_ = false;
  bool iterating_ = false;  // the current record comes from `cursor_`, not from a point read
  Key key_, ask_again_;
  std::string value_;
  Status read_;
};

}  // namespace shoal::meta
