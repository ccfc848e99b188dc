#include "client/state/unstable_writes.h"

#include <algorithm>
#include <map>

#include "common/base/limits.h"

namespace shoal::client {
namespace {

constexpr size_t kWorthCompacting = 4096;
constexpr size_t kPiecesOfRecord = 256;

// Adds [begin, end) to `ranges` (begin -> end), merging ranges that overlap or touch. Returns true if it overlapped
// none of them.
bool AddRange(std::map<uint32_t, uint32_t>& ranges, uint32_t begin, uint32_t end) {
  auto it = ranges.upper_bound(begin);
  if (it != ranges.begin() && std::prev(it)->second >= begin) --it;
  bool fresh = true;
  uint32_t from = begin, to = end;
  while (it != ranges.end() && it->first <= end) {
    fresh &= it->second <= begin || it->first >= end;
    from = std::min(from, it->first);
    to = std::max(to, it->second);
    it = ranges.erase(it);
  }
  ranges.emplace(from, to);
  return fresh;
}

// Returns whether any two pieces overlap. For speed it first merges consecutive adjacent pieces, of which large writes
// make many.
bool AnyOverlap(const std::vector<UnstableWrites::Piece>& pieces) {
  std::map<uint32_t, uint32_t> runs;
  for (size_t i = 0; i < pieces.size();) {
    const uint32_t begin = pieces[i].begin;
    uint32_t end = pieces[i].end();
    for (++i; i < pieces.size() && pieces[i].begin == end; ++i) end = pieces[i].end();
    if (!AddRange(runs, begin, end)) return true;
  }
  return false;
}

}  // namespace

void UnstableWrites::Add(std::span<const std::pair<uint32_t, uint32_t>> segments, std::span<const uint64_t> sums,
                         ChunkVersion version, TxnId seen) {
  if (pieces_.empty()) {
    version_ = version;
    mixed_ = false;
    since_ = seen;
  }
  mixed_ |= version != version_;
  const size_t before = pieces_.size();
  size_t next = 0;
  for (auto [offset, length] : segments) {
    if (sums.empty()) {
      pieces_.push_back({.begin = offset, .length = length, .zeros = 1});
      continue;
    }
    for (uint32_t at = offset; at < offset + length;) {
      uint32_t end = std::min<uint32_t>(offset + length, (at / kBlockSize + 1) * kBlockSize);
      pieces_.push_back({.begin = at, .length = end - at, .sum = sums[next++]});
      at = end;
    }
  }
  total_ += pieces_.size() - before;
  Record(before);
  if (pieces_.size() < std::max(kWorthCompacting, 2 * compacted_)) return;
  if (AnyOverlap(pieces_)) Replace(Current());
  compacted_ = pieces_.size();
}

std::vector<UnstableWrites::Piece> UnstableWrites::Current() const {
  std::vector<Piece> current;
  std::map<uint32_t, uint32_t> newer;
  for (size_t i = pieces_.size(); i-- > 0;) {
    if (AddRange(newer, pieces_[i].begin, pieces_[i].end())) current.push_back(pieces_[i]);
  }
  std::ranges::sort(current, {}, &Piece::begin);
  return current;
}

void UnstableWrites::Forget(uint32_t begin, uint32_t end) {
  std::vector<Piece> kept;
  for (const Piece& piece : Current()) {
    if (piece.end() <= begin || piece.begin >= end) {
      kept.push_back(piece);
      continue;
    }
    if (!piece.zeros) continue;
    if (piece.begin < begin) kept.push_back({.begin = piece.begin, .length = begin - piece.begin, .zeros = 1});
    if (piece.end() > end) kept.push_back({.begin = end, .length = piece.end() - end, .zeros = 1});
  }
  Replace(std::move(kept));
}

void UnstableWrites::Replace(std::vector<Piece> pieces) {
  total_ += pieces.size();
  total_ -= pieces_.size();
  pieces_ = std::move(pieces);
  std::vector<JournalEntry> old = std::exchange(records_, {});
  room_ = 0;
  Record(0);
  for (JournalEntry& entry : old) entry.Reset();
}

// ---- the journal ----

// Frees the crash journal's records oldest first, as Replace does. If a crash left an old record without the newer
// ones, it would describe bytes that have been overwritten.
UnstableWrites::~UnstableWrites() {
  total_ -= pieces_.size();
  for (JournalEntry& entry : records_) entry.Reset();
}

void UnstableWrites::SetSince(TxnId txn) {
  since_ = txn;
  for (const JournalEntry& entry : records_) StoreWord(entry.As<UnstableRecord>().since, txn.value);
}

void UnstableWrites::Record(size_t first) {
  while (journaled() && (first < pieces_.size() || records_.empty())) {
    if (room_ == 0) {
      recorded_ = 0;
      room_ = std::min(pieces_.size(), kPiecesOfRecord);
      const UnstableRecord head{place_.inode.value, place_.index, since_.value};
      records_.push_back(place_.journal->Add(head, {}, {}, room_ * sizeof(Piece)));
    }
    UnstableRecord& record = records_.back().As<UnstableRecord>();
    auto* recorded = reinterpret_cast<Piece*>(&record + 1);
    for (; room_ > 0 && first < pieces_.size(); --room_) recorded[recorded_++] = pieces_[first++];
    StoreWord(record.count, recorded_);
  }
}

void UnstableWrites::Inherit(JournalEntry entry) {
  const UnstableRecord& record = entry.As<UnstableRecord>();
  const auto* recorded = reinterpret_cast<const Piece*>(&record + 1);
  pieces_.insert(pieces_.end(), recorded, recorded + record.count);
  total_ += record.count;
  if (records_.empty() || record.since < since_.value) since_ = TxnId(record.since);
  mixed_ = true;  // the journal does not record the chunk version of these writes
  records_.push_back(std::move(entry));
}

}  // namespace shoal::client
