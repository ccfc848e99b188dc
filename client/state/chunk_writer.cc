#include "client/state/chunk_writer.h"

#include <algorithm>

#include "common/base/limits.h"

namespace shoal::client {

// ---- failures ----

void SendFailures::Add(const Error& error) {
  const bool unanswered = error.code == ErrorCode::kTimeout || error.code == ErrorCode::kUnavailable;
  if (!std::exchange(pending_, true) || unanswered) error_ = error;
}

void SendFailures::AddUnsent(Error error) {
  pending_ = true;
  error_ = std::move(error);
}

void SendFailures::Succeeded() {
  pause_ = {};
  full_ = 0;
}

Duration SendFailures::NextPause() {
  return std::exchange(pause_, std::clamp<Duration>(pause_ * 2, 5ms, kLongestPause));
}

// ---- sync progress ----

bool SyncProgress::Apply(const WriteOp& op, ChunkVersion version, uint64_t number, size_t& total,
                         UnstableWrites::Place place) {
  const bool raised = version_ != version;
  const bool doubtful = raised && unstable_;
  if (raised) {
    version_ = version;
    plain_number_ = sync_number_ = 0;
  }
  if (!op.sync && !unstable_) unstable_ = std::make_unique<UnstableWrites>(total, place);
  if (unstable_) unstable_->Add(op.segments, op.checksums, version, op.seen);
  uint64_t& highest = op.sync ? sync_number_ : plain_number_;
  highest = std::max(highest, number);
  ++applied_;
  if (sync_number_ > plain_number_) synced_ = applied_;
  ForgetIfSynced(version);
  return !doubtful;
}

void SyncProgress::Sync(uint64_t applied, ChunkVersion version) {
  synced_ = std::max(synced_, applied);
  if (version) ForgetIfSynced(version);
}

// Discards the checksums of unsynced writes once all writes are synced, if all were made at chunk version `version`.
// Checksums from an older version are kept until they are compared with the replicas, because a power cut may have lost
// those writes on all servers before the version was raised.
void SyncProgress::ForgetIfSynced(ChunkVersion version) {
  if (unstable_ && AllSynced() && unstable_->OnlyAt(version)) unstable_.reset();
}

void SyncProgress::ForgetUnstable(uint32_t begin, uint32_t end) {
  if (!unstable_) return;
  unstable_->Forget(begin, end);
  // Keep even an empty UnstableWrites if it is in the journal: its record tells a process that takes over the mount
  // that the rest of the chunk needs a sync.
  const bool needed = unstable_->journaled() && !AllSynced() && end - begin < kChunkSize;
  if (unstable_->empty() && !needed) unstable_.reset();
}

void SyncProgress::Resume(std::unique_ptr<UnstableWrites> unstable) {
  ++applied_;
  unstable_ = std::move(unstable);
}

// ---- one chunk ----

bool ChunkWriter::Overlaps(uint32_t begin, uint32_t end) const {
  return gather.Overlaps(begin, end) ||
         std::ranges::any_of(queue, [&](const WriteOpPtr& op) { return op->begin < end && op->end > begin; });
}

size_t ChunkWriter::bytes() const {
  size_t sum = gather.bytes();
  for (const WriteOpPtr& op : queue) sum += op->bytes;
  return sum;
}

uint32_t ChunkWriter::blocks() const {
  uint32_t sum = gather.blocks();
  for (const WriteOpPtr& op : queue) {
    BlockCount blocks;
    for (auto [offset, length] : op->segments) blocks.Add(offset, offset + length);
    if (op->kind == pb::WRITE_DATA && !op->done) sum += blocks.count;
  }
  return sum;
}

uint64_t ChunkWriter::written_end() const {
  uint32_t end = gather.end();
  for (const WriteOpPtr& op : queue) end = op->kind == pb::WRITE_DATA ? std::max(end, op->end) : end;
  return end ? index * kChunkSize + end : 0;
}

// ---- all chunks of a file ----

ChunkWriterPtr ChunkWriters::Find(uint64_t index) const {
  auto it = writers_.find(index);
  return it == writers_.end() ? nullptr : it->second;
}

ChunkWriterPtr ChunkWriters::Get(uint64_t index) {
  ChunkWriterPtr& writer = writers_[index];
  if (!writer) writer = std::make_shared<ChunkWriter>(index);
  return writer;
}

std::vector<ChunkWriterPtr> ChunkWriters::All() const {
  std::vector<ChunkWriterPtr> all;
  for (const auto& [index, writer] : writers_) all.push_back(writer);
  return all;
}

bool ChunkWriters::AllIdle() const {
  return std::ranges::all_of(writers_, [](const auto& entry) { return entry.second->IsIdle(); });
}

bool ChunkWriters::AllSynced() const {
  return std::ranges::all_of(writers_, [](const auto& entry) { return entry.second->disks.AllSynced(); });
}

size_t ChunkWriters::bytes() const {
  size_t sum = 0;
  for (const auto& [index, writer] : writers_) sum += writer->bytes();
  return sum;
}

uint64_t ChunkWriters::written_end() const {
  uint64_t end = 0;
  for (const auto& [index, writer] : writers_) end = std::max(end, writer->written_end());
  return end;
}

uint64_t ChunkWriters::FirstPendingFrom(uint64_t size) const {
  uint64_t first = UINT64_MAX;
  for (auto it = writers_.lower_bound(size / kChunkSize); it != writers_.end() && first == UINT64_MAX; ++it) {
    const auto note = [&, start = it->first * kChunkSize](uint64_t begin, uint64_t end) {
      if (start + end > size) first = std::min(first, std::max(start + begin, size));
    };
    for (const WriteOpPtr& op : it->second->queue) {
      if (!op->done && op->kind == pb::WRITE_DATA) note(op->begin, op->end);
    }
    for (const WriteBatch::Piece& piece : it->second->gather.Peek())
      note(piece.offset, piece.offset + piece.bytes.size());
  }
  return first;
}

void ChunkWriters::ForgetUnstable(uint64_t begin, uint64_t end) {
  for (const auto& [index, writer] : writers_) {
    const uint64_t start = index * kChunkSize;
    if (start >= end || start + kChunkSize <= begin) continue;
    writer->disks.ForgetUnstable(static_cast<uint32_t>(std::max(begin, start) - start),
                                 static_cast<uint32_t>(std::min(end, start + kChunkSize) - start));
  }
}

bool ChunkWriters::DropFinished() {
  bool idle = true;
  for (auto it = writers_.begin(); it != writers_.end();) {
    const ChunkWriter& writer = *it->second;
    const bool at_work = !writer.IsIdle() || writer.running;
    idle &= !at_work;
    it = !at_work && writer.disks.IsDurable() ? writers_.erase(it) : std::next(it);
  }
  return idle;
}

}  // namespace shoal::client
