// Sends one chunk's write requests to the first replica of its chain, which forwards them to the other replicas.
#include <algorithm>

#include "client/session/reply_timeout.h"
#include "client/write/writer.h"
#include "common/base/limits.h"
#include "common/cluster/nonzero_end.h"

namespace shoal::client {
namespace {

constexpr size_t kWindow = 8;           // most unanswered write requests per chunk
constexpr Duration kSyncWriteTry = 5s;  // minimum timeout of a write with sync, which waits for the disks
constexpr Duration kLongestTry = 60s;
constexpr int kRecoveriesThatHelp = 3;
constexpr Duration kWriteConnectTry = 2s;
constexpr uint64_t kCommitBytes = 16 << 20;  // commit a file's size once it has grown by this many bytes

// For a copy between chunkservers, chooses the replica of the source chunk that the destination `server` reads. Prefers
// a replica on `server` itself, and otherwise spreads the load over all replicas. Each time a replica fails to supply
// the data (`refusals`), the next one is chosen.
pb::WriteSource SourceFor(const WriteOp& op, ServerId server) {
  const Location& from = *op.source->location;
  pb::WriteSource source;
  source.set_chunk(from.chunk.value);
  source.set_version(from.version.value);
  source.set_offset(op.source->offset);
  source.set_pass(from.pass);
  if (from.replicas.empty()) return source;
  auto own = std::ranges::find(from.replicas, server, &ReplicaPlace::server);
  const size_t first = own == from.replicas.end() ? op.write_id : static_cast<size_t>(own - from.replicas.begin());
  const ReplicaPlace& place = from.replicas[(first + op.source->refusals) % from.replicas.size()];
  source.set_address(place.address);
  source.set_proof(place.proof);
  source.set_instance(place.instance.value);
  return source;
}

// Returns the offset in the chunk behind a byte of `op` that is not zero, or 0 if it finds none near the end. For a
// copy between chunkservers, it can tell only that some byte of a block is not zero, and assumes the first.
uint32_t NonzeroEndOf(const WriteOp& op) {
  constexpr size_t kMostZeros = 16 << 10;  // more than the padding of an archive
  if (op.source) {
    const auto last = std::find_if_not(op.checksums.rbegin(), op.checksums.rend(), IsZeroBlock);
    return last == op.checksums.rend()
               ? 0
               : op.begin + static_cast<uint32_t>(op.checksums.rend() - last - 1) * kBlockSize + 1;
  }
  size_t left = std::min<size_t>(op.segments.back().second, kMostZeros);
  uint32_t end = op.end;
  for (auto part = op.payload.rbegin(); part != op.payload.rend() && left > 0; ++part) {
    const std::span<const uint8_t> bytes = part->bytes().last(std::min(left, part->size()));
    end -= static_cast<uint32_t>(bytes.size());
    left -= bytes.size();
    if (const size_t found = NonzeroEnd(bytes)) return end + static_cast<uint32_t>(found);
  }
  return 0;
}

bool Overlap(const WriteOp& a, const WriteOp& b) {
  if (a.end <= b.begin || b.end <= a.begin) return false;
  for (auto [offset, length] : a.segments) {
    for (auto [other, other_length] : b.segments) {
      if (offset < other + other_length && other < offset + length) return true;
    }
  }
  return false;
}

}  // namespace

Task<void> Writer::Run(StatePtr state, ChunkWriterPtr writer) {
  ++sending_;
  while (!writer->queue.empty()) {
    if (core_.stopping) {
      Error stopped{ErrorCode::kCancelled, "the client was stopped before the data was written"};
      GiveUp(state, *writer, stopped);
      break;
    }
    if (!core_.gate.sends()) {
      co_await core_.gate.WaitForChange();
      continue;
    }
    if (writer->failures.IsPending() && writer->in_flight > 0) {
      co_await state->progress.Wait();
      continue;
    }
    LocationPtr location = state->locations.Find(writer->index);
    if (writer->failures.IsPending()) {
      Status recovered = co_await Recover(state, writer, location, writer->failures.error());
      writer->failures.Recovered();
      if (!recovered) Failed(state, *writer, recovered.error());
      continue;
    }
    if (MaySendToSpare(*state, *writer)) {
      MarkSent(*state, *writer, *writer->queue.front(), *state->spare);
      std::shared_ptr<Connection> head = core_.servers.Live(state->spare->replicas.front().address, writer->lane);
      co_await SendOne(state, writer, writer->queue.front(), state->spare, std::move(head));
      continue;
    }
    // Before asking the metaserver for permission to write the chunk (a grant), wait until it has acknowledged the open
    // or create of the file. Only then does it allow writes regardless of the file's mode, and its answer to a create
    // may already include the grant for the first chunk.
    if (state->opens.HasReports() && (!location || location->lease == 0)) {
      StartClock(*writer->queue.front());
      const Status reported = co_await core_.OpensReported(state, core_.Deadline());
      if (!reported) co_await PauseAfter(state, writer, reported.error());
      continue;
    }
    const bool granted = location && location->chunk && location->lease != 0 && !location->replicas.empty();
    // Ask the metaserver for permission to write the chunk (a grant) if there is none. Also ask if the session with the
    // metaserver has ended: grants belong to a session, so the metaserver could no longer revoke this one.
    if (!granted || core_.session.id() == 0 || writer->unfenced) {
      co_await AskForGrant(state, writer);
      continue;
    }
    const std::string& head = location->replicas.front().address;
    if (core_.servers.ShallBypass(head, location->replicas)) {
      writer->failures.AddUnsent({ErrorCode::kUnavailable, "the link to " + head + " loses packets"});
      StartClock(*writer->queue.front());
      continue;
    }
    if (!writer->TakeLane(core_.servers.LaneFor(head, location->chunk, writer->queue.back()->bytes))) {
      co_await state->progress.Wait();
      continue;
    }
    std::shared_ptr<Connection> connection = core_.servers.Live(head, writer->lane);
    if (!connection) {
      Result<std::shared_ptr<Connection>> made = co_await core_.servers.Connect(head, kWriteConnectTry);
      if (!made) {
        writer->failures.AddUnsent(made.error());
        if (!writer->queue.empty()) StartClock(*writer->queue.front());
        continue;
      }
      connection = *made;
    }
    SendWindow(state, writer, location, connection);
    if (!writer->queue.empty() && !writer->failures.IsPending()) co_await state->progress.Wait();
  }
  --sending_;
  writer->running = false;
  writer->overdue.reset();
  Rest(state);
}

Task<void> Writer::AskForGrant(StatePtr state, ChunkWriterPtr writer) {
  StartClock(*writer->queue.front());
  if (writer->unfenced) {
    const Status fenced = co_await locator_.Fence(state, writer);
    if (!fenced) co_await PauseAfter(state, writer, fenced.error());
    co_return;
  }
  // An abandoned write may have left bytes beyond the end of the file in this chunk. Report that with a commit first,
  // so that the metaserver clears those bytes when it grants the write.
  if (state->uncommitted.IsTorn(writer->index)) {
    const Status told = co_await Commit(state);
    if (!told) co_return co_await PauseAfter(state, writer, told.error());
  }
  if (writer->queue.empty()) co_return;
  const bool of_record = writer->queue.front()->of_record;
  const uint64_t expected = state->lease.expected_change();
  Result<LocationPtr> granted = co_await locator_.Grant(state, writer->index);
  if (granted) co_return;
  const ErrorCode code = granted.error().code;
  if (code == ErrorCode::kStale && !of_record) {
    // The metaserver refused the write because the file has changed, but the change may be this client's own size
    // commit. Wait for that commit, and retry if it has updated the change counter that this client expects.
    const Status ended = co_await AwaitCommit(state);
    if (!ended) co_return co_await PauseAfter(state, writer, ended.error());
    if (state->lease.expected_change() != expected) co_return;
  }
  if (FreeSpace::Refuses(code)) {
    if (!core_.space.IsComing()) GiveUpAwaited(state, *writer, granted.error());
    if (writer->queue.empty()) co_return;
    // Retry a limited number of times, since some space may be freed meanwhile.
    if (writer->failures.AddFull() < kNoSpaceRounds) {
      co_await core_.loop.Sleep(writer->failures.NextPause());
      co_return;
    }
    writer->failures.ForgetFull();
  }
  co_await PauseAfter(state, writer, granted.error());
}

// Returns whether the next write may be sent before the metaserver has answered the file's CREATE. It then goes to
// `state.spare`, a preallocated chunk that the CREATE asks to use as the file's first. Only the oldest queued write
// may, so that writes stay in order if the metaserver assigns a different chunk.
bool Writer::MaySendToSpare(const InodeState& state, const ChunkWriter& writer) const {
  const WriteOp& op = *writer.queue.front();
  return state.spare && writer.index == 0 && !op.tried && !op.payload.empty() && !op.LacksChecksums() &&
         core_.leases.Own(state.inode) && core_.session.connected() &&
         core_.servers.Live(state.spare->replicas.front().address, writer.lane);
}

void Writer::MarkSent(InodeState& state, ChunkWriter& writer, WriteOp& op, const Location& location) const {
  op.sent = op.tried = true;
  state.uncommitted.Send(writer.index, location.chunk);
  state.uncommitted.RecordUnsettled(writer.index, location.version, !op.source && !op.of_record);
  StartClock(op);
  ++writer.in_flight;
}

// Sends queued writes in order, until kWindow are in flight. Stops at one that overlaps an earlier unfinished write.
void Writer::SendWindow(const StatePtr& state, const ChunkWriterPtr& writer, const LocationPtr& location,
                        const std::shared_ptr<Connection>& connection) {
  for (size_t i = 0; i < writer->queue.size() && writer->in_flight < kWindow && !writer->failures.IsPending(); ++i) {
    WriteOpPtr op = writer->queue[i];
    if (op->sent || op->done) continue;
    if (op->LacksChecksums()) return;
    for (size_t j = 0; j < i; ++j) {
      if (!writer->queue[j]->done && Overlap(*writer->queue[j], *op)) return;
    }
    MarkSent(*state, *writer, *op, *location);
    core_.tasks.Spawn(SendOne(state, writer, op, location, connection));
  }
}

bool Writer::IsOnlyWriter(const InodeState& state) const {
  return !state.lease.ranged() && (core_.leases.MayBuffer(state.inode) || core_.WritesBack(state.inode));
}

Task<void> Writer::SendOne(StatePtr state, ChunkWriterPtr writer, WriteOpPtr op, LocationPtr location,
                           std::shared_ptr<Connection> connection) {
  const bool to_spare = location == state->spare;
  pb::WriteChunkRequest request;
  request.set_chunk(location->chunk.value);
  request.set_version(location->version.value);
  request.set_instance(location->replicas.front().instance.value);
  request.set_lease(location->lease);
  request.set_pass(location->write_pass);
  request.set_session(core_.session.id());
  request.set_write_id(op->write_id);
  request.set_kind(op->kind);
  request.set_create(!location->written);
  request.set_sync(op->sync);
  // While others may write too, the file may be longer than this client knows.
  const bool may_overwrite = writer->index * kChunkSize + op->begin < state->attr.size || !IsOnlyWriter(*state);
  if (may_overwrite && location->written && !op->of_record) request.set_overwritten_ns(core_.session.Clock());
  request.mutable_origin()->set_user(state->cred.uid);
  for (auto [offset, length] : op->segments) {
    pb::Segment* segment = request.add_segments();
    segment->set_offset(offset);
    segment->set_length(length);
  }
  request.mutable_checksums()->Assign(op->checksums.begin(), op->checksums.end());
  if (op->source) *request.mutable_source() = SourceFor(*op, location->replicas.front().server);
  for (size_t i = 1; i < location->replicas.size(); ++i) {
    const ReplicaPlace& place = location->replicas[i];
    pb::Replica* next = request.add_chain();
    next->set_server(place.server.value);
    next->set_instance(place.instance.value);
    next->set_address(place.address);
    next->set_live(place.live);
  }
  const std::string& head = location->replicas.front().address;
  const Duration timeout = PatienceWith(*op, head);
  op->seen = TxnId(core_.context.txn.load());
  const SteadyTime began = Core::Now();
  // An ordinary write is sent with the longest timeout, and AwaitWithTimeout below decides when to give up. A copy
  // between chunkservers is sent with the actual timeout, which the server enforces too: once it has expired, the
  // client may write the same range anew, so the copy must not be applied late.
  PendingReply pending = connection->Call(pb::WRITE_CHUNK, request, op->payload, op->source ? timeout : kLongestTry);
  const std::function<void()> on_late = [this, &location] {
    core_.servers.links().NoteLate(location->replicas.front().address);
    for (const auto& place : location->replicas) core_.servers.links().NoteInvolved(place.address);
  };
  const SteadyTime* const busy_at = &busy_at_[head];
  Result<Reply> reply =
      co_await AwaitWithTimeout(core_.loop, connection, pending, timeout, CountsFrom::kArrival, on_late, busy_at);
  core_.session.waits().Note(pb::WRITE_CHUNK, head, began);
  if (reply) NoteAnswer(head, Core::Now() - began);
  op->waited = !reply && reply.error().code == ErrorCode::kTimeout ? timeout : Duration{0};
  if (to_spare && state->spare) (void)co_await core_.OpensReported(state, op->deadline);
  --writer->in_flight;
  op->sent = false;
  // The write went to a preallocated chunk before the file's CREATE was answered. If the metaserver did not give the
  // file that chunk, ignore the write's answer: it will be sent again.
  if (to_spare && !state->locations.HasGrantOf(0, *location)) co_return;
  pb::WriteChunkResponse response;
  if (reply) {
    if (Status parsed = ParseReply(*reply, response); !parsed) reply = Fail(parsed.error());
  }
  // Detect a copy between chunkservers whose source could not be read.
  if (op->source && reply && response.no_source()) {
    Refused(*writer, op, location->version);
  } else if (reply) {
    Applied(state, *writer, op, location, response);
  } else if (reply.error().code == ErrorCode::kCorrupt && CorruptAgain(*op, location->version)) {
    GiveUpLost(*state, *writer, op, reply.error());
  } else {
    if (op->waited > Duration{0}) ++op->timeouts;
    op->failed_at = location->version;
    writer->failures.Add(reply.error());
  }
  state->progress.WakeAll();
}

// Returns the timeout for one attempt of `op`, which is sent to the server `head`. It doubles each time `op` times out,
// up to kLongestTry, because the cause may be a slow disk or link that just needs more time.
Duration Writer::PatienceWith(const WriteOp& op, const std::string& head) {
  const auto known = patience_.find(head);
  const Duration usual = known == patience_.end() ? core_.options.write_try : known->second;
  return std::min<Duration>((op.sync ? std::max(kSyncWriteTry, usual) : usual) * (1 << std::min(op.timeouts, 5)),
                            kLongestTry);
}

void Writer::NoteAnswer(const std::string& head, Duration took) {
  // After a slow answer, note that the server is busy, so that other writes to it wait longer before they time out.
  // They are probably in the same disk queue, and each timeout would start a chunk recovery that adds syncs to it.
  if (2 * took >= core_.options.write_try) busy_at_[head] = Core::Now();
  const auto known = patience_.find(head);
  if (known == patience_.end() || 4 * took >= known->second) return;
  known->second /= 2;
  if (known->second <= core_.options.write_try) patience_.erase(known);
}

// Sets the write timeout for the server `head` to at least twice the timeouts that have just expired, up to
// kLongestTry. Call it only if the chunk's recovery found all replicas alive, so that they were just slow. A timeout
// caused by a dead server must not raise it, or the next dead server would be noticed later.
void Writer::NoteSlow(const ChunkWriter& writer, const std::string& head) {
  for (const WriteOpPtr& op : writer.queue) {
    const Duration waited = std::exchange(op->waited, Duration{0});
    if (waited == Duration{0}) continue;
    Duration& usual = patience_[head];
    usual = std::max(usual, std::min<Duration>(2 * waited, kLongestTry));
  }
}

// Counts a corruption error of `op`, once per chunk version, and returns whether to give up. Each error leads to a
// recovery, which repairs the replicas where it can and raises the version. So data that is still corrupt after
// kRecoveriesThatHelp versions is lost.
bool Writer::CorruptAgain(WriteOp& op, ChunkVersion version) {
  if (std::exchange(op.corrupt_at, version) != version) ++op.corrupt_versions;
  return op.corrupt_versions > kRecoveriesThatHelp;
}

// Handles a server-side copy whose source replica could not supply the data. The copy is retried with the source's next
// replica, and is marked refused when none is left. But if an earlier attempt may have reached part of the chain, a
// recovery must first make the replicas equal.
void Writer::Refused(ChunkWriter& writer, const WriteOpPtr& op, ChunkVersion version) {
  if (++op->source->refusals < op->source->location->replicas.size()) return;
  if (op->failed_at == version)
    return writer.failures.Add({ErrorCode::kChainFailed, "the source of a copy changed while it was being copied"});
  op->done = op->refused = true;
  Retire(writer);
}

// Removes the finished writes from the front of the queue, and releases their share of the write buffer.
void Writer::Retire(ChunkWriter& writer) {
  while (!writer.queue.empty() && writer.queue.front()->done) {
    core_.progressed = Core::Now();
    Credit(writer.queue.front()->bytes);
    writer.queue.front()->log.Clear();
    writer.queue.pop_front();
  }
}

void Writer::Applied(const StatePtr& state, ChunkWriter& writer, const WriteOpPtr& op, const LocationPtr& location,
                     const pb::WriteChunkResponse& answer) {
  op->done = true;
  writer.failures.Succeeded();
  writer.overdue.reset();
  if (!writer.disks.Apply(*op, location->version, answer.number(), core_.unstable,
                          {core_.journal, state->inode, writer.index}))
    ++state->raises;
  // Record the chunk as synced, so that the next fsync can skip it, but only while this client is the file's sole
  // writer. Otherwise another client may add unsynced writes to the chunk.
  if (writer.disks.AllSynced() && IsOnlyWriter(*state)) {
    state->synced.insert(location->chunk);
  } else {
    state->synced.erase(location->chunk);
  }
  core_.bytes_written.Add(op->bytes);
  const bool first = op->kind == pb::WRITE_DATA && !location->written;
  state->uncommitted.Arrive(writer.index, location->chunk, first);
  const uint64_t start = writer.index * kChunkSize, nonzero_end = NonzeroEndOf(*op);
  state->uncommitted.NoteEnd(writer.index, start + op->begin, nonzero_end ? start + nonzero_end : 0, state->attr.size);
  if (answer.has_blocks())
    state->uncommitted.CountBlocks(writer.index, location->version, answer.number(), answer.blocks());
  if (first) state->locations.MarkWritten(writer.index, *location);
  if (op->kind != pb::WRITE_DATA) {
    state->uncommitted.Apply(Core::Now());
  } else if (!op->of_record) {  // an atomic append extends the file only once all of it has arrived
    state->uncommitted.Apply(writer.index * kChunkSize + op->end, Core::Now());
  }
  if (core_.journal && !writer.IsUnsettled()) state->uncommitted.RecordSettled(writer.index);
  Retire(writer);
  const uint64_t due = state->attr.size + kCommitBytes;
  if (state->uncommitted.applied_end() > due && !state->uncommitted.IsUnderWay() && StoredEnd(*state) > due) {
    core_.tasks.Spawn(CommitInBackground(state));
  }
}

}  // namespace shoal::client
