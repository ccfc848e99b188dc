#include "client/write/writer.h"

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/limits.h"
#include "common/base/log.h"

namespace shoal::client {
namespace {

constexpr Duration kStuckAfter = 2s;
constexpr size_t kFilesInReserve = 16;

// Returns one checksum for each part of a segment that lies within one block. Requires that no such part spans two
// buffers of `payload`.
std::vector<uint64_t> ChecksumsOf(const std::vector<std::pair<uint32_t, uint32_t>>& segments, const Payload& payload) {
  std::vector<uint64_t> sums;
  auto piece = payload.begin();
  std::span<const uint8_t> bytes;
  for (const auto& [offset, length] : segments) {
    for (uint32_t at = offset, end = offset + length; at < end;) {
      while (bytes.empty()) bytes = (piece++)->bytes();
      const uint32_t size = std::min(end - at, kBlockSize - at % kBlockSize);
      CHECK(size <= bytes.size());
      sums.push_back(BlockChecksum(bytes.data(), size));
      bytes = bytes.subspan(size);
      at += size;
    }
  }
  return sums;
}

Task<void> AddChecksums(LoopPool* workers, StatePtr state, WriteOpPtr op) {
  auto sum = [segments = op->segments, payload = op->payload] { return ChecksumsOf(segments, payload); };
  op->checksums = co_await workers->Run(&sum);
  state->progress.WakeAll();
}

}  // namespace

// ---- buffering ----

void Writer::Add(const StatePtr& state, uint64_t offset, const Buffer& data) {
  ++state->data_epoch;
  core_.to_write.insert(state);
  state->uncommitted.Write(offset + data.size(), core_.session.Clock());
  for (size_t at = 0; at < data.size();) {
    uint64_t index = (offset + at) / kChunkSize;
    auto in_chunk = static_cast<uint32_t>((offset + at) % kChunkSize);
    size_t n = std::min<size_t>(data.size() - at, kChunkSize - in_chunk);
    const ChunkWriterPtr writer = state->writers.Get(index);
    if (writer->gather.empty()) writer->oldest = Core::Now();
    size_t before = writer->gather.bytes();
    const Buffer part = data.Slice(at, n);
    if (core_.journal) writer->log.Add(*core_.journal, state->inode, offset + at, part);
    writer->gather.Insert(in_chunk, part);
    core_.dirty_bytes += writer->gather.bytes() - before;
    if (writer->gather.bytes() >= core_.options.gather_bytes) Cut(state, writer, false);
    if (writer->log.Exceeds(writer->gather.bytes(), writer->gather.pieces())) RecordAnew(state->inode, *writer);
    at += n;
  }
}

void Writer::Inherit(Journal::Inherited record) {
  const WriteRecord& write = record.entry.As<WriteRecord>();
  const StatePtr state = core_.State(InodeId(write.inode));
  const ChunkWriterPtr writer = state->writers.Get(write.offset / kChunkSize);
  const size_t before = writer->gather.bytes();
  writer->gather.Insert(static_cast<uint32_t>(write.offset % kChunkSize),
                        write.position ? record.bytes : Buffer::CopyOf(record.entry.Tail<WriteRecord>()));
  core_.dirty_bytes += writer->gather.bytes() - before;
  state->uncommitted.Reach(write.offset + write.size);
  writer->log.Adopt(std::move(record.entry), std::move(record.bytes));
}

// Rewrites the chunk's records in the crash journal, from just the bytes that are still buffered. This frees records
// whose bytes were overwritten or already sent. They would otherwise stay until the buffer is empty, which may take
// long.
void Writer::RecordAnew(InodeId inode, ChunkWriter& writer) {
  WriteLog old;
  writer.log.MoveTo(writer.queue.empty() ? old : writer.queue.back()->log);
  for (const WriteBatch::Piece& piece : writer.gather.Peek())
    writer.log.Add(*core_.journal, inode, writer.index * kChunkSize + piece.offset, piece.bytes);
  old.Clear();
}

void Writer::AddZeros(const StatePtr& state, uint64_t index, uint32_t begin, uint32_t end) {
  ++state->data_epoch;
  core_.to_write.insert(state);
  const ChunkWriterPtr writer = state->writers.Get(index);
  auto op = std::make_shared<WriteOp>();
  op->kind = pb::WRITE_ZERO;
  op->segments.emplace_back(begin, end - begin);
  op->begin = begin;
  op->end = end;
  state->uncommitted.Write(core_.session.Clock());
  Enqueue(state, writer, std::move(op));
}

WriteOpPtr Writer::AddCopy(const StatePtr& state, uint64_t index, uint32_t begin, CopySource source,
                           std::vector<uint64_t> checksums) {
  ++state->data_epoch;
  core_.to_write.insert(state);
  const ChunkWriterPtr writer = state->writers.Get(index);
  Cut(state, writer, true);  // queue the buffered writes first, so that the copy is applied after them
  auto op = std::make_shared<WriteOp>();
  const auto length = static_cast<uint32_t>(checksums.size() * kBlockSize);
  op->segments.emplace_back(begin, length);
  op->begin = begin;
  op->end = begin + length;
  op->source = std::move(source);
  op->awaited = true;
  op->checksums = std::move(checksums);
  state->uncommitted.Write(core_.session.Clock());
  Enqueue(state, writer, op);
  return op;
}

void Writer::Extend(const StatePtr& state, uint64_t size) {
  if (size <= state->size()) return;
  ++state->data_epoch;
  core_.to_write.insert(state);
  state->uncommitted.Write(size, core_.session.Clock());
  state->uncommitted.Apply(size, Core::Now());
}

bool Writer::CutBuffered(const StatePtr& state, uint64_t size) {
  if (size == 0 || size > state->size() || size < std::max(state->attr.size, state->uncommitted.applied_end()))
    return false;
  const uint64_t index = (size - 1) / kChunkSize;
  const auto end = static_cast<uint32_t>(size - index * kChunkSize);
  const ChunkWriterPtr writer = state->writers.Find(index);
  if (!writer || (state->size() - 1) / kChunkSize != index || !writer->gather.Overlaps(end - 1, end)) return false;
  if (size < state->size()) {
    if (!writer->queue.empty()) return false;  // the journal's records of the cut bytes would have to stay
    const size_t before = writer->gather.bytes();
    writer->gather.Cut(end, kChunkSize);
    Credit(before - writer->gather.bytes());
    if (core_.journal) RecordAnew(state->inode, *writer);
    state->uncommitted.TakeBack(size);
  }
  ++state->data_epoch;
  state->uncommitted.Write(core_.session.Clock());
  return true;
}

bool Writer::HasUsedShare(const InodeState& state, uint64_t offset) const {
  const size_t memory = core_.options.write_memory;
  if (sending_ < 2 || core_.dirty_bytes < memory / 4) return false;
  const ChunkWriterPtr writer = state.writers.Find(offset / kChunkSize);
  return writer && writer->queue.size() > 1 && writer->bytes() >= memory / sending_;
}

// Returns whether a write may exceed the write buffer's limit. A file whose servers don't answer can fill the whole
// buffer. So while a write is stuck, files with little pending data share an extra 50%.
bool Writer::MayUseReserve(const InodeState& state, size_t bytes) const {
  const size_t memory = core_.options.write_memory, reserve = memory / 2;
  return any_stuck_ && core_.dirty_bytes + bytes <= memory + std::max(reserve, bytes) &&
         state.writers.bytes() < reserve / kFilesInReserve;
}

bool Writer::IsStuck(const ChunkWriter& writer, SteadyTime now) const {
  if (writer.queue.empty() || writer.queue.front()->deadline == SteadyTime{}) return false;
  return now - (writer.queue.front()->deadline - core_.options.timeout) >= kStuckAfter;
}

Task<Status> Writer::MakeRoom(StatePtr file, size_t bytes) {
  for (const SteadyTime until = core_.Deadline(); !HasRoom(*file, bytes);) {
    if (core_.stopping) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
    if (overdue_ && Core::Now() >= until) co_return Fail(*overdue_);
    // The write buffer is shared by all files, so send the buffered writes of all of them.
    std::vector<StatePtr> all(core_.to_write.begin(), core_.to_write.end());
    for (const StatePtr& state : all) Push(state);
    if (!HasRoom(*file, bytes)) co_await core_.room.Wait();
  }
  co_return Status{};
}

void Writer::Credit(size_t bytes) {
  if (bytes == 0) return;
  core_.dirty_bytes -= bytes;
  if (!core_.room.empty()) core_.room.WakeAll();
}

// ---- requests ----

WriteOpPtr Writer::MakeOp(WriteBatch batch) {
  auto op = std::make_shared<WriteOp>();
  op->bytes = batch.bytes;
  op->begin = batch.pieces.front().offset;
  for (WriteBatch::Piece& piece : batch.pieces) {
    auto length = static_cast<uint32_t>(piece.bytes.size());
    if (!op->segments.empty() && op->end == piece.offset) {
      op->segments.back().second += length;
    } else {
      op->segments.emplace_back(piece.offset, length);
    }
    op->end = piece.offset + length;
    op->payload.push_back(std::move(piece.bytes));
  }
  // A block has one checksum, so if its bytes lie in several buffers, copy the payload into a single buffer.
  bool split = false;
  for (size_t i = 1; i < batch.pieces.size(); ++i) {
    split |= batch.pieces[i].offset % kBlockSize != 0 &&
             batch.pieces[i - 1].offset + op->payload[i - 1].size() == batch.pieces[i].offset;
  }
  if (split) op->payload = {Flatten(op->payload)};
  // For a large payload, Enqueue has a worker thread compute the checksums instead.
  if (!core_.workers.Suits(op->bytes)) op->checksums = ChecksumsOf(op->segments, op->payload);
  return op;
}

void Writer::Enqueue(const StatePtr& state, const ChunkWriterPtr& writer, WriteOpPtr op) {
  op->seq = op->write_id = core_.next_seq++;
  op->queued = Core::Now();
  if (op->LacksChecksums()) core_.tasks.Spawn(AddChecksums(&core_.workers, state, op));
  writer->queue.push_back(std::move(op));
  Start(state, writer);
}

void Writer::Cut(const StatePtr& state, const ChunkWriterPtr& writer, bool all) {
  while (!writer->gather.empty() && (all || writer->gather.bytes() >= core_.options.gather_bytes)) {
    WriteOpPtr op = MakeOp(writer->gather.Take());
    if (writer->gather.empty()) writer->log.MoveTo(op->log);
    Enqueue(state, writer, std::move(op));
  }
  writer->oldest = Core::Now();
}

void Writer::Push(const StatePtr& state, bool sync) {
  for (const ChunkWriterPtr& writer : state->writers.All()) {
    if (sync && !writer->gather.empty()) {
      // Queue all requests before sending any, so that the last one can still get the sync flag.
      std::vector<WriteBatch> batches;
      while (!writer->gather.empty()) batches.push_back(writer->gather.Take());
      bool was_running = std::exchange(writer->running, true);  // keeps Enqueue from starting to send
      for (WriteBatch& batch : batches) Enqueue(state, writer, MakeOp(std::move(batch)));
      writer->queue.back()->sync = true;
      writer->log.MoveTo(writer->queue.back()->log);
      writer->running = was_running;
      Start(state, writer);
    } else {
      Cut(state, writer, true);
      if (sync && !writer->queue.empty() && !writer->queue.back()->sent && !writer->queue.back()->done) {
        writer->queue.back()->sync = true;
      }
    }
  }
}

void Writer::Start(const StatePtr& state, const ChunkWriterPtr& writer) {
  if (writer->running) {
    state->progress.WakeAll();
    return;
  }
  if (writer->queue.empty()) return;
  writer->running = true;
  state->writers.Keep(writer);
  core_.tasks.Spawn(Run(state, writer));
}

// ---- waiting ----

Task<Status> Writer::AllArrived(StatePtr state, const std::vector<WriteOpPtr>* ops) {
  Status status;
  for (const WriteOpPtr& op : *ops) {
    while (!op->done && !op->failure) co_await state->progress.Wait();
    if (op->failure && status) status = Fail(*op->failure);
  }
  co_return status;
}

Task<Status> Writer::PutThrough(StatePtr state, uint64_t since) {
  Push(state);
  std::vector<WriteOpPtr> ops;
  for (const auto& [index, writer] : state->writers) {
    for (const WriteOpPtr& op : writer->queue) {
      if (op->seq >= since) ops.push_back(op);
    }
  }
  for (const WriteOpPtr& op : ops) op->awaited = true;
  const uint64_t end = state->uncommitted.end();
  Status status = co_await AllArrived(state, &ops);
  if (status) {
    state->uncommitted.Reached(end);
    co_return status;
  }
  // The write failed, so undo its extension of the file's size.
  state->uncommitted.TakeBack(state->writers.written_end());
  co_return status;
}

Task<Status> Writer::Settle(StatePtr state, bool sync) {
  const SteadyTime until = core_.Deadline();
  while (state->HoldsBack()) {
    CO_TRY(co_await Core::AwaitWrites(state, until));
  }
  ++state->awaited;
  turns_.WakeAll();
  Push(state, sync);
  Status settled = co_await AllSettled(state, until);
  --state->awaited;
  co_return settled;
}

Task<void> Writer::SettleQuietly(StatePtr state) {
  while (state->HoldsBack()) co_await state->progress.Wait();
  Push(state);
  (void)co_await AllSettled(state, SteadyTime::max());
}

Task<Status> Writer::AllSettled(StatePtr state, SteadyTime until) {
  const uint64_t last = core_.next_seq, end = state->uncommitted.end();
  auto waits = [last](const auto& entry) { return entry.second->HasOlderThan(last); };
  while (std::ranges::any_of(state->writers, waits)) {
    CO_TRY(co_await Core::AwaitWrites(state, until));
  }
  state->uncommitted.Reached(end);
  co_return Status{};
}

Task<Status> Writer::SettleChunk(StatePtr state, uint64_t index) {
  Status settled;
  const ChunkWriterPtr writer = state->writers.Find(index);
  if (!writer) co_return settled;
  ++state->awaited;
  turns_.WakeAll();
  Cut(state, writer, true);
  const uint64_t last = core_.next_seq;
  const SteadyTime until = core_.Deadline();
  while (settled && writer->HasOlderThan(last)) settled = co_await Core::AwaitWrites(state, until);
  --state->awaited;
  co_return settled;
}

Task<Status> Writer::Flush(StatePtr state) {
  CO_TRY(co_await Settle(state));
  co_return co_await Commit(state);
}

Task<void> Writer::Drain(StatePtr state) {
  while (!co_await Flush(state)) continue;
}

Task<Status> Writer::FlushIfDirty(InodeId inode) {
  const StatePtr state = core_.Find(inode);
  if (!state || state->IsClean()) co_return Status{};
  co_return co_await Flush(state);
}

Task<void> Writer::FlushQuietly(StatePtr state) {
  co_await SettleQuietly(state);
  while (!co_await Commit(state)) continue;
}

Task<void> Writer::FlushOne(StatePtr state, Status* all) {
  const Status flushed = co_await Flush(state);
  if (!flushed) *all = Fail(flushed.error().code, core_.leases.NameOf(state->inode) + ": " + flushed.error().message);
}

Task<Status> Writer::FlushAll() {
  const std::vector<StatePtr> files(core_.to_write.begin(), core_.to_write.end());
  Status all;
  TaskGroup group(core_.loop);
  for (const StatePtr& state : files) group.Spawn(FlushOne(state, &all));
  co_await group.Join();
  co_return all;
}

Task<void> Writer::BlockWrites(StatePtr state) {
  while (state->writes_blocked || state->lease.HoldsPages()) co_await state->progress.Wait();
  state->writes_blocked = true;
}

Task<Status> Writer::BeginTruncation(StatePtr state, uint64_t size) {
  while (state->writes_blocked) co_await state->progress.Wait();
  state->writes_blocked = true;
  if (state->IsClean() || state->lease.HoldsPages()) co_return Status{};
  state->cut_at = size;
  Status flushed = co_await Flush(state);
  state->cut_at = UINT64_MAX;
  if (!flushed) AllowWrites(state);
  co_return flushed;
}

void Writer::AllowWrites(const StatePtr& state) {
  state->writes_blocked = false;
  state->progress.WakeAll();
  Rest(state);
}

void Writer::Tick() {
  turns_.WakeAll();
  auto now = Core::Now();
  bool stuck = false;
  std::vector<StatePtr> all(core_.to_write.begin(), core_.to_write.end());
  overdue_.reset();
  for (const StatePtr& state : all) {
    if (const Error* why = state->Overdue()) {  // the waits for these writes have deadlines, but no timers
      overdue_ = *why;
      state->progress.WakeAll();
    }
    if (state->HoldsBack()) continue;
    std::vector<ChunkWriterPtr> old;
    for (const auto& [index, writer] : state->writers) {
      if (!writer->gather.empty() && now - writer->oldest >= core_.options.gather_age) old.push_back(writer);
      stuck |= IsStuck(*writer, now);
    }
    for (const ChunkWriterPtr& writer : old) Cut(state, writer, true);
    const Uncommitted& uncommitted = state->uncommitted;
    if (uncommitted.IsPending() && !uncommitted.IsUnderWay() && uncommitted.Age(now) >= core_.options.gather_age) {
      // A program that keeps rewriting a header always has a write pending there, which would hold the size back.
      if (StoredEnd(*state) < uncommitted.applied_end()) core_.tasks.Spawn(FlushQuietly(state));
      core_.tasks.Spawn(CommitInBackground(state));
    } else if (old.empty()) {
      Rest(state);
    }
  }
  if ((!std::exchange(any_stuck_, stuck) && stuck) || overdue_) core_.room.WakeAll();
}

}  // namespace shoal::client
