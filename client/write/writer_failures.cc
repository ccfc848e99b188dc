// What a writer does when a chain has failed.
#include <algorithm>

#include "client/write/writer.h"
#include "common/base/limits.h"
#include "common/base/log.h"

namespace shoal::client {
namespace {

// NO_SPACE: from that round on another server is asked for. For what was gathered that is after about 0.3 s.
constexpr int kAskForRoom = 6;
constexpr int kAskForRoomNow = 2;
// OVERLOADED for so long: a server may be out of descriptors, and be left out.
constexpr Duration kLongOverload = 3s;

constexpr size_t kQuietReports = 32;    // enough to keep the disks of several servers busy
constexpr Duration kLongestTurn = 10s;  // those of before may wait for a server that does not come back

}  // namespace

SteadyTime Writer::StartClock(WriteOp& op) const {
  if (op.deadline == SteadyTime{}) op.deadline = Core::Now() + core_.options.timeout;
  return op.deadline;
}

// After a round with a failure, when nothing is in flight: what has to be done before the next. An error here is final
// for everything queued.
Task<Status> Writer::Recover(StatePtr state, ChunkWriterPtr writer, LocationPtr location, Error error) {
  if (writer->queue.empty()) co_return Status{};
  SteadyTime deadline = writer->queue.front()->deadline;
  if (deadline != SteadyTime{} && Core::Now() >= deadline)
    co_return Fail(ErrorCode::kTimeout, "cannot write: " + error.message);
  const uint64_t epoch = state->lease.epoch();
  if (Duration pause = writer->failures.NextPause(); pause > Duration{0}) co_await core_.loop.Sleep(pause);
  const bool forgotten = state->lease.epoch() != epoch;  // the location, with the lease
  if (core_.stopping || !location || location->replicas.empty() || location->coded || forgotten) co_return Status{};
  switch (error.code) {
    case ErrorCode::kOverloaded:
      if (deadline != SteadyTime{} && Core::Now() - (deadline - core_.options.timeout) > kLongOverload) break;
      co_return Status{};
    case ErrorCode::kChecksumMismatch:  // damaged on its way
      co_return Status{};
    case ErrorCode::kNotReady:  // in a recovery; one that takes long may have been given up by who began it
      if (!writer->failures.PausesAreLong()) co_return Status{};
      break;
    case ErrorCode::kLeaseLapsed:  // of the writer or of a server: a new grant, or the raise that it begins, mends both
      if (!writer->failures.PausesAreLong()) {
        state->locations.DropGrant(writer->index, *location);
        co_return Status{};
      }
      break;
    case ErrorCode::kNoSpace:  // an answer, no failure: space may have been given back by the next round
    {
      const int rounds = writer->failures.AddFull();
      const bool hurry = writer->HasAwaited() && !core_.space.IsComing();
      if (rounds < (hurry ? kAskForRoomNow : kAskForRoom)) co_return Status{};
      if (rounds <= kNoSpaceRounds) break;
      writer->failures.ForgetFull();
      co_return Fail(error);
    }
    case ErrorCode::kBadMessage:
    case ErrorCode::kTooLarge:
    case ErrorCode::kUnknownMethod:
    case ErrorCode::kInvalidArgument: co_return Fail(error);  // sending it again would not help
    default: break;
  }
  core_.write_recoveries.Add();
  state->locations.DropGrant(writer->index, *location);  // it may be the grant that is refused
  Result<LocationPtr> again = co_await ReportInTurn(state, writer, location, error.code);
  if (again) {
    const bool same = std::ranges::is_permutation((*again)->replicas, location->replicas, {}, &ReplicaPlace::server,
                                                  &ReplicaPlace::server);
    if (same) NoteSlow(*writer, location->replicas.front().address);
    co_return Status{};
  }
  ErrorCode code = again.error().code;
  if (code == ErrorCode::kStale || code == ErrorCode::kNotFound || code == ErrorCode::kNoReplica) {
    // The chunk was cut off by a truncation elsewhere: a new one is asked for (or the file is gone, and that fails).
    state->locations.Forget(writer->index);
    co_return Status{};
  }
  if (code == ErrorCode::kNoSpace && error.code == ErrorCode::kNoSpace) {  // no other server has room either
    if (!core_.space.IsComing()) GiveUpAwaited(state, *writer, error);
    co_return Status{};
  }
  if (IsRetryable(code) && code != ErrorCode::kTimeout) co_return Status{};
  co_return Fail(again.error());
}

// A server that dies can leave a thousand chunks to be recovered. Those for which a program waits, or another client,
// are not to queue behind all others, neither for a request slot nor at the servers' disks.
Task<Result<LocationPtr>> Writer::ReportInTurn(StatePtr state, ChunkWriterPtr writer, LocationPtr location,
                                               ErrorCode reason) {
  const uint64_t epoch = state->lease.epoch();
  const SteadyTime latest = Core::Now() + kLongestTurn;
  auto is_quiet = [&] { return state->awaited == 0 && !writer->HasAwaited(); };
  while (is_quiet() && quiet_reports_ >= kQuietReports && Core::Now() < latest && !core_.stopping)
    co_await turns_.Wait();
  if (core_.stopping || state->lease.epoch() != epoch)
    co_return Fail(ErrorCode::kNotReady, "the chunk's location was forgotten with the lease");
  const bool quiet = is_quiet();
  if (quiet) ++quiet_reports_;
  const bool head_failed = reason == ErrorCode::kUnavailable || reason == ErrorCode::kTimeout;
  const ServerId blamed = head_failed ? location->replicas.front().server : ServerId{};
  Result<LocationPtr> again = co_await locator_.Report(state, writer->index, location, blamed, reason, true);
  if (quiet) --quiet_reports_;
  turns_.WakeAll();
  co_return again;
}

void Writer::Tear(InodeState& state, const ChunkWriter& writer, const WriteOp& op, ErrorCode why) {
  if (IsOver(why) || op.of_record) return;  // a record is dropped as a whole
  const uint64_t end = writer.index * kChunkSize + op.end;
  if (!op.tried || op.done || op.kind != pb::WRITE_DATA || end <= state.attr.size) return;
  state.uncommitted.Tear(writer.index, Core::Now());
  // Who writes there next asks for another grant.
  if (LocationPtr location = state.locations.Find(writer.index)) state.locations.DropGrant(writer.index, *location);
}

// Those who wait for their writes are told. What was gathered stays.
void Writer::GiveUpAwaited(const StatePtr& state, ChunkWriter& writer, const Error& error) {
  size_t bytes = 0;
  std::erase_if(writer.queue, [&](const WriteOpPtr& op) {
    if (!op->awaited || op->done) return false;
    Tear(*state, writer, *op, error.code);
    op->failure = error;
    op->log.Clear();
    bytes += op->bytes;
    return true;
  });
  Retire(writer);
  if (writer.queue.empty()) writer.failures.Succeeded();  // the next write is not to wait for this one's failures
  Credit(bytes);
  state->progress.WakeAll();
}

void Writer::GiveUp(const StatePtr& state, ChunkWriter& writer, const Error& error) {
  GiveUpAwaited(state, writer, error);
  if (writer.queue.empty()) return;
  size_t bytes = 0;
  uint64_t first = kChunkSize;
  for (const WriteOpPtr& op : writer.queue) {
    Tear(*state, writer, *op, error.code);
    bytes += op->bytes;
    first = std::min<uint64_t>(first, op->begin);
  }
  state->errors.Add(error);  // before the journal forgets the bytes
  for (const WriteOpPtr& op : writer.queue) op->log.Clear();
  writer.queue.clear();
  Credit(bytes);
  core_.write_errors.Add();
  LogError("{}: {} bytes from offset {} on could not be written and are lost: {}", core_.leases.NameOf(state->inode),
           bytes, writer.index * kChunkSize + first, ToString(error));
  state->progress.WakeAll();
}

// The parts of a write that lie within one block, or are made of whole blocks.
std::vector<WriteOpPtr> Writer::PartsOf(const WriteOp& op) {
  std::vector<WriteOpPtr> parts;
  if (op.kind != pb::WRITE_DATA || op.source) return parts;
  const Buffer payload = Flatten(op.payload);
  size_t taken = 0, sum = 0;
  for (auto [offset, length] : op.segments) {
    for (uint32_t at = offset, end = offset + length; at < end;) {
      const uint32_t left = end - at, in_block = kBlockSize - at % kBlockSize;
      const uint32_t size =
          at % kBlockSize != 0 || left < kBlockSize ? std::min(left, in_block) : left / kBlockSize * kBlockSize;
      const uint32_t blocks = (size + kBlockSize - 1) / kBlockSize;
      auto part = std::make_shared<WriteOp>();
      part->seq = op.seq;
      part->write_id = core_.next_seq++;
      part->segments.emplace_back(at, size);
      part->payload = {payload.Slice(taken, size)};
      part->checksums.assign(op.checksums.begin() + static_cast<ptrdiff_t>(sum),
                             op.checksums.begin() + static_cast<ptrdiff_t>(sum + blocks));
      part->bytes = size;
      part->begin = at;
      part->end = at + size;
      part->sync = op.sync;
      part->tried = op.tried;
      part->corrupt_at = op.corrupt_at;
      part->corrupt_versions = op.corrupt_versions;
      part->deadline = op.deadline;
      parts.push_back(std::move(part));
      at += size;
      taken += size;
      sum += blocks;
    }
  }
  return parts;
}

// No recovery has found the rest of a block anywhere: only what lies in that is lost, and nothing else waits for it.
void Writer::GiveUpLost(InodeState& state, ChunkWriter& writer, const WriteOpPtr& op, const Error& error) {
  const auto at = std::ranges::find(writer.queue, op);
  if (at == writer.queue.end()) return;  // all was given up meanwhile
  if (op->awaited) {
    Tear(state, writer, *op, error.code);
    op->done = true;
    op->failure = error;
    return Retire(writer);
  }
  if (std::vector<WriteOpPtr> parts = PartsOf(*op); parts.size() > 1) {
    op->log.MoveTo(parts.back()->log);
    writer.queue.insert(writer.queue.erase(at), parts.begin(), parts.end());
    return;
  }
  core_.write_errors.Add();
  LogError(
      "{}: {} bytes at offset {} could not be written and are lost, as the block there is damaged in every copy: {}",
      core_.leases.NameOf(state.inode), op->end - op->begin, writer.index * kChunkSize + op->begin, ToString(error));
  Tear(state, writer, *op, error.code);
  op->done = true;
  state.errors.Add(error);
  Retire(writer);
}

}  // namespace shoal::client
