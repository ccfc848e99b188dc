// SparseRanges: keeps scans from passing over the same deleted records again and again.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <optional>

#include "metaserver/db/cursor.h"

namespace shoal::meta {

// A LevelDB iterator steps over every tombstone up to the next record, even beyond the range that is wanted, and
// nothing can stop it. So a scan that has passed many notes the range here, and from then on the few keys that are put
// into it are listed. Later scans read those one by one, and jump over the rest. The list of a range has every key that
// any scan under way may see in it. Anything may be forgotten at any time, so memory is bounded.
//
// Owner: the Store. Any thread. No errors.
class SparseRanges {
 public:
  // Every change, in order, before LevelDB has it. Takes little time.
  void Changed(TxnId txn, const Key& key, bool deleted);
  // All scans under way, and all later ones, see the changes up to this one.
  void SeenByAll(TxnId txn);

 private:
  friend class SparseCursor;
  struct Change {
    TxnId txn;
    Key key;
    bool deleted;
  };
  using Ranges = std::map<Key, Key>;    // their ends, by their first keys; they don't touch
  using Listed = std::map<Key, TxnId>;  // with their last changes
  // How a scan goes on.
  struct Step {
    enum { kRead, kJump, kIterate } how;
    Key key;  // to read; to jump to; from which on to ask again
  };

  Step From(const Key& key, bool inclusive);
  // A scan has found nothing between these two keys; with `first_exists` it has found the first.
  void Learn(const ScanRange& range, bool first_exists, uint64_t cost);
  // What would take too long in Changed.
  void Tidy();

  Ranges::iterator RangeOf(const Key& key);
  bool DropOldChange();
  void ForgetIfFull();

  std::mutex mutex_;  // guards what follows
  Ranges ranges_;
  Listed listed_;
  std::deque<Change> changes_;  // at least those after seen_
  TxnId seen_;
  std::pair<Ranges, Listed> forgotten_;  // until Tidy frees them
};

// Reads a range as a Cursor does, but uses and extends the SparseRanges. `reader` has a snapshot with at least the
// changes that are SeenByAll. One thread.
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
  bool iterating_ = false;  // the record is that of cursor_
  Key key_, ask_again_;
  std::string value_;
  Status read_;
};

}  // namespace shoal::meta
