#include "client/state/uncommitted.h"

#include <algorithm>

#include "common/base/limits.h"
#include "common/cluster/posix_rules.h"

namespace shoal::client {

void Uncommitted::Write(uint64_t end, int64_t now_ns) {
  end_ = std::max(end_, end);
  mtime_ns_ = now_ns;
}

void Uncommitted::SetMtime(int64_t mtime_ns) {
  if (mtime_ns_ != 0) mtime_ns_ = mtime_ns;
}

void Uncommitted::KillSetIds(const Cred& writer, uint32_t gid) {
  if (!kill_set_ids_ || !IsMember(writer, gid)) killer_ = writer;
  kill_set_ids_ = true;
  if (!record_) return;
  StoreWord(record_->killer_uid, killer_.uid);
  StoreWord(record_->killer_gid, IsMember(killer_, gid) ? gid : killer_.gid);
  StoreWord(record_->kill_set_ids, 1);
}

void Uncommitted::ApplyTo(Attr& attr) const {
  attr.size = std::max(attr.size, end_);
  if (kill_set_ids_ || killing_) attr.mode &= ~SetIdsToClear(attr.mode, IsMember(killer_, attr.gid));
  if (mtime_ns_ != 0) {
    attr.mtime_ns = std::max(attr.mtime_ns, mtime_ns_.get());
    attr.ctime_ns = std::max(attr.ctime_ns, mtime_ns_.get());
  }
}

void Uncommitted::Settle() {
  end_ = 0;
  mtime_ns_ = 0;
  sent_.clear();
  sent_records_.clear();
}

void Uncommitted::Send(uint64_t index, ChunkId chunk) {
  SentChunk& sent = sent_[index];
  if (sent.chunk != chunk) sent = {.chunk = chunk, .changes = sent.changes};
  ++sent.changes;
  RecordSent(index);
}

void Uncommitted::Tear(uint64_t index, SteadyTime now) {
  SentChunk& sent = sent_[index];
  sent.torn = true;
  ++sent.changes;
  RecordSent(index);
  Apply(now);
}

bool Uncommitted::IsTorn(uint64_t index) const {
  auto it = sent_.find(index);
  return it != sent_.end() && it->second.torn;
}

void Uncommitted::Arrive(uint64_t index, ChunkId chunk, bool first) {
  SentChunk& sent = sent_[index];
  if (sent.chunk != chunk) sent = {.chunk = chunk, .changes = sent.changes};
  sent.applied = true;
  sent.first |= first;
  RecordSent(index);
  ++sent.changes;
}

void Uncommitted::NoteEnd(uint64_t index, uint64_t begin, uint64_t nonzero_end, uint64_t size) {
  SentChunk& sent = sent_[index];
  sent.overwrote |= begin < std::max(size, sent.nonzero_end);
  sent.nonzero_end = std::max(sent.nonzero_end, nonzero_end);
}

uint64_t Uncommitted::Commit::NonzeroEnd() const {
  uint64_t last = 0;
  for (const auto& [index, sent] : chunks) {
    if (sent.overwrote) return 0;
    if (sent.nonzero_end <= end) last = std::max(last, sent.nonzero_end);
  }
  return last;
}

void Uncommitted::CountBlocks(uint64_t index, ChunkVersion version, uint64_t number, uint32_t blocks) {
  SentChunk& sent = sent_[index];
  const std::pair place(version.value, number);
  if (place < sent.counted) return;  // replies can arrive out of order; keep the later count
  sent.counted = place;
  sent.blocks = blocks;
  RecordSent(index);
}

void Uncommitted::Apply(SteadyTime now) {
  if (!std::exchange(pending_, true)) pending_since_ = now;
}

void Uncommitted::Apply(uint64_t end, SteadyTime now) {
  applied_end_ = std::max(applied_end_, end);
  if (record_ && end > record_->applied_end) StoreWord(record_->applied_end, end);
  Apply(now);
}

bool Uncommitted::HasFirst(uint64_t index, ChunkId chunk) const {
  auto it = sent_.find(index);
  return it != sent_.end() && it->second.first && it->second.chunk == chunk;
}

bool Uncommitted::OnlyTimes(uint64_t size) const {
  const bool first = std::ranges::any_of(sent_, [](const auto& entry) { return entry.second.first; });
  return !first && applied_end_ <= size && !kill_set_ids_ && !under_way_;
}

uint64_t Uncommitted::StoredEnd(uint64_t unstored) const {
  // The metaserver clears a torn chunk beyond the file's size, so that size must cover all applied writes.
  if (std::ranges::any_of(sent_, [](const auto& entry) { return entry.second.torn; })) return applied_end_;
  return std::clamp(unstored, reached_, applied_end_);
}

Uncommitted::Commit Uncommitted::Begin(uint64_t unstored, SteadyTime now) {
  under_way_ = true;
  killing_ = std::exchange(kill_set_ids_, false);
  Commit commit{.end = StoredEnd(unstored), .mtime_ns = mtime_ns_, .kill_set_ids = killing_, .chunks = sent_};
  committing_ = commit.end;
  reached_ = 0;
  pending_ = commit.end < applied_end_;
  if (!pending_) applied_end_ = 0;
  pending_since_ = now;
  for (auto& [index, sent] : commit.chunks) {
    // A chunk that lies beyond the size is reported as if its writes were still on their way.
    if (pending_ && index * kChunkSize >= commit.end) sent = {.chunk = sent.chunk, .changes = sent.changes};
    sent.under_way = pending_;
  }
  return commit;
}

void Uncommitted::BeginRecord(int64_t now_ns) {
  under_way_ = true;
  mtime_ns_ = now_ns;
}

void Uncommitted::DropRecord(bool tell, SteadyTime now) {
  under_way_ = false;
  committing_ = 0;
  mtime_ns_ = 0;
  kill_set_ids_ |= std::exchange(killing_, false);
  if (!tell || sent_.empty()) return;
  for (auto& [index, sent] : sent_) {
    sent.torn = true;
    ++sent.changes;
  }
  Apply(now);
}

void Uncommitted::End(const Commit& commit, bool idle) {
  under_way_ = killing_ = false;
  committing_ = 0;
  if (record_) {
    StoreWord(record_->applied_end, applied_end_);
    StoreWord(record_->kill_set_ids, kill_set_ids_);
  }
  for (const auto& [index, told] : commit.chunks) {
    auto it = sent_.find(index);
    if (it == sent_.end() || it->second.chunk != told.chunk) continue;
    const bool same = it->second.changes == told.changes;
    if (told.first) it->second.first = false;
    if (same) it->second.torn = false;
    if (!same || told.under_way) continue;
    sent_.erase(it);
    sent_records_.erase(index);
  }
  if (mtime_ns_ != commit.mtime_ns || !idle || pending_) return;
  mtime_ns_ = 0;
  editors_.clear();
}

// ---- the journal ----

void Uncommitted::Attach(Journal* journal, FileRecord& record) {
  journal_ = journal;
  record_ = &record;
  mtime_ns_.Attach(record.mtime_ns);
  end_ = applied_end_ = record.applied_end;
  pending_ = HasMtime() || applied_end_ != 0;
  // The crash journal records only the last user who opened the file for writing. Others may have written too, so also
  // list kUnknownUser among the writers.
  if (pending_) editors_ = {static_cast<uint32_t>(record.uid), kUnknownUser};
  kill_set_ids_ = record.kill_set_ids != 0;
  killer_.uid = static_cast<uint32_t>(record.killer_uid);
  killer_.gid = static_cast<uint32_t>(record.killer_gid);
}

void Uncommitted::Inherit(JournalEntry entry, SteadyTime now) {
  const SentRecord& record = entry.As<SentRecord>();
  SentChunk& sent = sent_[record.index];
  sent = {.chunk = ChunkId(record.chunk),
          .applied = record.applied != 0,
          .first = record.first != 0,
          .torn = record.torn != 0,
          .overwrote = true};
  if (record.blocks != 0) sent.blocks = static_cast<uint32_t>(record.blocks - 1);
  if (sent.torn) Apply(now);
  sent_records_[record.index] = std::move(entry);
}

// Copies the state of chunk `index` to the crash journal. The record's flags are only set, never cleared: at worst, the
// metaserver is told of a flag again after a crash, which is harmless.
void Uncommitted::RecordSent(uint64_t index) {
  if (!journal_) return;
  const SentChunk& sent = sent_[index];
  JournalEntry& entry = sent_records_[index];
  if (!entry || entry.As<SentRecord>().chunk != sent.chunk.value)
    entry = journal_->Add(SentRecord{record_->inode, index, sent.chunk.value});
  SentRecord& record = entry.As<SentRecord>();
  if (sent.torn) StoreWord(record.torn, 1);
  if (sent.applied) StoreWord(record.applied, 1);
  if (sent.first) StoreWord(record.first, 1);
  if (sent.blocks) StoreWord(record.blocks, *sent.blocks + 1);
}

void Uncommitted::RecordUnsettled(uint64_t index, ChunkVersion version, bool repeatable) {
  if (!journal_) return;
  SentRecord& record = sent_records_.at(index).As<SentRecord>();
  StoreWord(record.unsettled, version.value);
  if (!repeatable) StoreWord(record.torn, 1);
}

void Uncommitted::RecordSettled(uint64_t index) {
  const auto entry = sent_records_.find(index);
  if (entry != sent_records_.end()) StoreWord(entry->second.As<SentRecord>().unsettled, 0);
}

}  // namespace shoal::client
