#include "metaserver/db/sparse_ranges.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/db/meta_env.h"

namespace shoal::meta {
namespace {

// A range is worth remembering if stepping over its tombstones took at least this many key comparisons. A seek in the
// largest database takes a few hundred.
const uint64_t kWorthNoting = TestCap<uint64_t>(2000);
// The most keys and ranges to remember (80 MB). Beyond that, all are discarded, and scans must find the
// tombstone-filled ranges again.
const size_t kMostListed = TestCap<size_t>(1'000'000, 8);

Key BeyondAllKeys() { return Key(static_cast<KeyKind>(0xff)); }

}  // namespace

SparseRanges::Ranges::iterator SparseRanges::RangeOf(const Key& key) {
  auto range = ranges_.upper_bound(key);
  if (range == ranges_.begin()) return ranges_.end();
  --range;
  return key < range->second ? range : ranges_.end();
}

void SparseRanges::Changed(TxnId txn, const Key& key, bool deleted) {
  const MutexLock lock(mutex_);
  if (DropOldChange()) DropOldChange();
  changes_.push_back({txn, key, deleted});
  if (RangeOf(key) == ranges_.end()) return;
  listed_[key] = txn;
  ForgetIfFull();
}

void SparseRanges::SeenByAll(TxnId txn) {
  const MutexLock lock(mutex_);
  seen_ = txn;
}

bool SparseRanges::DropOldChange() {
  if (changes_.empty() || changes_.front().txn > seen_) return false;
  if (const Change& old = changes_.front(); old.deleted) {
    const auto listed = listed_.find(old.key);
    if (listed != listed_.end() && listed->second == old.txn) listed_.erase(listed);
  }
  changes_.pop_front();
  return true;
}

void SparseRanges::ForgetIfFull() {
  if (listed_.size() + ranges_.size() > kMostListed)
    forgotten_ = {std::exchange(ranges_, {}), std::exchange(listed_, {})};
}

void SparseRanges::Tidy() {
  constexpr int kWhileLocked = 256;
  std::pair<Ranges, Listed> freed;
  for (bool more = true; more;) {
    const MutexLock lock(mutex_);
    if (freed.first.empty()) freed.swap(forgotten_);
    for (int i = 0; i < kWhileLocked && more; ++i) more = DropOldChange();
  }
}

SparseRanges::Step SparseRanges::From(const Key& key, bool inclusive) {
  const MutexLock lock(mutex_);
  const auto range = RangeOf(key);
  if (range == ranges_.end()) {
    const auto next = ranges_.upper_bound(key);
    return {Step::kIterate, next == ranges_.end() ? BeyondAllKeys() : next->first};
  }
  const auto listed = inclusive ? listed_.lower_bound(key) : listed_.upper_bound(key);
  if (listed != listed_.end() && listed->first < range->second) return {Step::kRead, listed->first};
  return {Step::kJump, range->second};
}

void SparseRanges::Learn(const ScanRange& range, bool first_exists, uint64_t cost) {
  const MutexLock lock(mutex_);
  if (cost < changes_.size()) return;  // scanning `changes_` would cost more than the range saves
  if (first_exists) listed_.try_emplace(range.first);
  for (const Change& change : changes_) {
    if (!(change.key < range.first) && change.key < range.end) listed_[change.key] = change.txn;
  }
  ScanRange joined = range;
  auto other = ranges_.upper_bound(range.first);
  if (other != ranges_.begin() && !(std::prev(other)->second < range.first)) --other;
  for (; other != ranges_.end() && !(range.end < other->first); other = ranges_.erase(other)) {
    joined = {std::min(joined.first, other->first), std::max(joined.end, other->second)};
  }
  ranges_.emplace(joined.first, joined.end);
  ForgetIfFull();
}

SparseCursor::SparseCursor(const DbReader& reader, const ScanRange& range, SparseRanges& sparse)
    : reader_(reader), end_(range.end), sparse_(sparse), cursor_(reader) {
  sparse_.Tidy();
  Advance(range.first, true);
}

void SparseCursor::Advance(Key from, bool inclusive) {
  using Step = SparseRanges::Step;
  if (iterating_ && from < ask_again_) return Iterate(from, inclusive);
  for (valid_ = false; !IsBeyond(from.view());) {
    const Step step = sparse_.From(from, inclusive);
    if (step.how == Step::kIterate) {
      ask_again_ = step.key;
      return Iterate(from, inclusive);
    }
    iterating_ = false;
    from = step.key;
    inclusive = step.how == Step::kJump;
    if (inclusive || IsBeyond(from.view())) continue;
    Result<std::optional<std::string>> found = reader_.FindBytes(from);
    if (!found) return void(read_ = Fail(found.error()));
    if (!*found) continue;
    key_ = from;
    value_ = std::move(**found);
    valid_ = true;
    return;
  }
}

void SparseCursor::Iterate(const Key& from, bool inclusive) {
  const uint64_t before = ComparisonsOfThread();
  if (std::exchange(iterating_, true)) cursor_.Next();
  else if (inclusive) cursor_.SeekBytes(from.view());
  else cursor_.SeekBytes(std::string(from.view()) + '\0');
  const uint64_t cost = ComparisonsOfThread() - before;
  key_ = cursor_.valid() ? cursor_.key() : BeyondAllKeys();
  valid_ = cursor_.valid() && !IsBeyond(cursor_.key_bytes());
  // The iterator also skips damaged blocks, so record the range as empty only if there was no read error.
  if (cost >= kWorthNoting && !from.empty() && from < key_ && cursor_.status())
    sparse_.Learn({from, key_}, !inclusive, cost);
}

}  // namespace shoal::meta
