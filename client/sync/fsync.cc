#include "client/sync/fsync.h"

#include <algorithm>

#include "client/session/reply_timeout.h"

namespace shoal::client {
namespace {

constexpr Duration kSyncChunkTry = 10s;
constexpr int kSyncRounds = 8;  // fsync fails with kBusy after this many rounds without progress
// The most synced chunks that one FSYNC reports. The metaserver may ask a later fsync to sync the others again.
constexpr size_t kMaxToldSynced = 200'000;

// Returns whether only timestamps remain to be committed to the metaserver, which fdatasync need not do.
bool OnlyTimesLeft(const InodeState& state) { return state.uncommitted.OnlyTimes(state.attr.size); }

// Returns whether the pending writes only overwrite: they don't extend the file, and go to chunks that already hold
// data and that this client has permission to write.
bool OnlyOverwrites(const InodeState& state) {
  if (state.HoldsBack() || !OnlyTimesLeft(state) || state.uncommitted.end() > state.attr.size) return false;
  return std::ranges::all_of(state.writers, [&](const auto& entry) {
    LocationPtr location = state.locations.Find(entry.first);
    return entry.second->IsIdle() || (location && location->chunk && location->written && location->lease != 0);
  });
}

// Returns whether there are writes to send, and sending them with the sync flag will make all the file's writes durable
// without a separate sync request.
bool SyncsInOneRound(const InodeState& state) {
  return !state.writers.AllIdle() && std::ranges::all_of(state.writers, [](const auto& entry) {
    const ChunkWriter& chunk = *entry.second;
    return !chunk.gather.empty() || (chunk.IsIdle() && chunk.disks.AllSynced());
  });
}

// Returns true if no write has filled a hole, so that the metaserver's count of the file's blocks is still right.
bool HasSameBlocks(const InodeState& state) {
  return std::ranges::all_of(state.uncommitted.sent(), [&](const auto& entry) {
    const SentChunk& sent = entry.second;
    const LocationPtr known = state.locations.Find(entry.first);
    return !sent.torn && known && known->chunk == sent.chunk && (!sent.blocks || known->blocks == sent.blocks);
  });
}

// Returns whether an fdatasync can skip the FSYNC request to the metaserver. That requires that no other client has
// written since the last FSYNC, nothing was cloned into the file, the metaserver's log is durable, and the pending
// writes only overwrite. Also, no write may have been acknowledged unsynced, since a power cut could have lost it.
bool NeedsNoMetaserver(const Core& core, const InodeState& state) {
  return state.alone_since && core.leases.OwnedSince(state.inode, state.alone_since) &&
         core.leases.DataTerm(state.inode) <= state.alone_since && core.session.IsAllDurable() &&
         OnlyOverwrites(state) && !state.writers.HasUnstable();
}

}  // namespace

Task<Result<pb::FsyncResponse>> Fsync::Ask(StatePtr state, bool data_only, std::vector<ChunkId> synced,
                                           TxnId* durable) {
  pb::FsyncRequest request;
  request.set_inode(state->inode.value);
  request.set_data_only(data_only);
  for (ChunkId chunk : synced) request.add_synced_chunks(chunk.value);
  const uint64_t asked = core_.leases.Now();
  const bool owned = core_.leases.ModeOf(state->inode) == LeaseMode::kExclusive;
  Result<pb::FsyncResponse> response =
      co_await core_.session.Call<pb::FsyncResponse>(pb::FSYNC, request, state->cred, CallKind::kMutate, durable);
  const bool whole = response && response->remaining_size() == 0;
  if (whole) core_.synced_at = asked;
  state->alone_since = whole && owned ? asked : 0;
  co_return response;
}

Task<void> Fsync::AskBeside(StatePtr state, bool times, std::shared_ptr<OneShot<Result<pb::FsyncResponse>>> answer) {
  std::shared_ptr<OneShot<Result<TxnId>>> commit;
  if (times) {
    state->uncommitted.Apply(Core::Now());
    commit = std::make_shared<OneShot<Result<TxnId>>>(core_.loop);
    core_.tasks.Spawn(CommitBeside(state, commit));
  }
  TxnId durable;
  Result<pb::FsyncResponse> asked = co_await Ask(state, !times, {}, &durable);
  if (commit) {
    OneShot<Result<TxnId>>& shot = *commit;
    const Result<TxnId> committed = co_await shot;
    if (!committed) asked = Fail(committed.error());
    // Fail if FSYNC did not make the commit durable, or a later one that another thread's close may have sent
    // meanwhile.
    if (asked && durable < std::max(*committed, state->committed))
      asked = Fail(ErrorCode::kBusy, "FSYNC has overtaken the commit");
  }
  answer->Set(std::move(asked));
}

Task<Status> Fsync::Sync(StatePtr state, bool data_only) {
  const uint64_t errors = state->errors.count(), raises = state->raises;
  // A sync covers other clients' earlier writes too. A request for the attributes makes them flush their ranges.
  if (state->lease.ranged()) {
    CO_TRY(co_await core_.Refresh(state));
  }
  if (data_only && NeedsNoMetaserver(core_, *state)) {
    CO_TRY(co_await writer_.Settle(state, true));
    if (state->errors.count() == errors && state->raises == raises && state->writers.AllSynced() &&
        NeedsNoMetaserver(core_, *state))
      co_return Status{};
  }
  // An overwrite changes no metadata except the times, so send FSYNC to the metaserver while the chunkservers are still
  // writing. If the write then fails, the file has new times and old bytes, which is harmless.
  std::shared_ptr<OneShot<Result<pb::FsyncResponse>>> beside;
  if (OnlyOverwrites(*state) && (data_only || (SyncsInOneRound(*state) && core_.leases.Own(state->inode)))) {
    beside = std::make_shared<OneShot<Result<pb::FsyncResponse>>>(core_.loop);
    core_.tasks.Spawn(AskBeside(state, !data_only, beside));
  }
  CO_TRY(co_await writer_.Settle(state, true));
  if (beside) {
    OneShot<Result<pb::FsyncResponse>>& answer = *beside;
    Result<pb::FsyncResponse> asked = co_await answer;
    bool same = state->errors.count() == errors && state->raises == raises && OnlyTimesLeft(*state) &&
                state->writers.AllSynced() && (data_only || HasSameBlocks(*state));
    if (!asked && (data_only ? same : asked.error().code != ErrorCode::kBusy)) co_return Fail(std::move(asked).error());
    if (same && asked && asked->remaining_size() == 0)
      co_return co_await losses_.CheckFile(state, TxnId(asked->doubt_txn()));
  }
  CO_TRY(co_await SyncLate(state));
  co_return co_await Finish(state, data_only, errors);
}

Task<Status> Fsync::Stabilize(StatePtr state) {
  CO_TRY(co_await SyncLate(state, false));
  if (!state->writers.HasUnstable()) co_return Status{};
  // The writes may have been lost in spite of the sync, because their chunk's version has risen since. Ask the
  // metaserver when the last power cut may have been, and check the writes from before it.
  CO_TRY_ASSIGN(const pb::FsyncResponse answer, co_await Ask(state, true, {}));
  if (answer.doubt_txn() == 0) co_return Status{};
  co_return co_await losses_.CheckFile(state, TxnId(answer.doubt_txn()), false);
}

Task<void> Fsync::CommitBeside(StatePtr state, std::shared_ptr<OneShot<Result<TxnId>>> committed) {
  const Status answered = co_await writer_.Commit(state);
  if (answered) committed->Set(state->committed);
  else committed->Set(Fail(answered.error()));
}

// Commits the file's size, syncs the chunks that other clients have written, and makes the metadata durable. FSYNC is
// sent without waiting for the commit's answer, since it nearly always executes after the commit. If their transaction
// numbers show that it did not, FSYNC is sent again.
Task<Status> Fsync::Finish(StatePtr state, bool data_only, uint64_t errors) {
  std::shared_ptr<OneShot<Result<TxnId>>> commit;
  const bool commits = !data_only || !OnlyTimesLeft(*state);
  if (commits && state->uncommitted.IsPending() && !state->uncommitted.IsUnderWay() &&
      state->errors.count() == errors) {
    commit = std::make_shared<OneShot<Result<TxnId>>>(core_.loop);
    core_.tasks.Spawn(CommitBeside(state, commit));
  } else if (commits) {
    CO_TRY(co_await writer_.Commit(state));
  }
  CO_TRY(state->errors.Since(errors));
  for (int in_vain = 0; in_vain < kSyncRounds;) {
    std::vector<ChunkId> told(state->synced.begin(), state->synced.end());
    told.resize(std::min(told.size(), kMaxToldSynced));
    state->synced.clear();
    const uint64_t epoch = state->lease.epoch();
    TxnId durable, committed;
    Result<pb::FsyncResponse> response = co_await Ask(state, data_only, told, &durable);
    if (commit) {
      OneShot<Result<TxnId>>& answer = *commit;
      CO_TRY_ASSIGN(committed, co_await answer);
      commit = nullptr;
      CO_TRY(state->errors.Since(errors));
    }
    if (!response) co_return Fail(std::move(response).error());
    if (response->remaining_size() == 0 && durable >= committed)
      co_return co_await losses_.CheckFile(state, TxnId(response->doubt_txn()));
    if (state->lease.epoch() == epoch && told.size() < kMaxToldSynced) state->synced.insert(told.begin(), told.end());
    // Cache all these locations before suspending. Meanwhile a write might replace a shared chunk with a copy, whose
    // location the older answer must not overwrite.
    Locations remaining;
    for (const pb::Extent& extent : response->remaining()) remaining[extent.index()] = locator_.Put(*state, extent);
    for (const auto& [index, location] : remaining) {
      Result<LocationPtr> synced = co_await SyncReplicas(state, index, location);
      if (!synced) co_return Fail(std::move(synced).error());
      state->synced.insert(location->chunk);
    }
    // Count only rounds without progress: if many chunks need syncing, each answer lists only some of them.
    if (state->synced.size() <= told.size()) ++in_vain;
  }
  co_return Fail(ErrorCode::kBusy, "the file is being written faster than it can be synced");
}

Task<Status> Fsync::SyncLate(StatePtr state, bool tell) {
  std::vector<std::pair<ChunkWriterPtr, uint64_t>> unsynced;
  for (const auto& [index, chunk] : state->writers) {
    if (!chunk->disks.AllSynced()) unsynced.emplace_back(chunk, chunk->disks.applied());
  }
  for (auto& [chunk, applied] : unsynced) {
    Result<LocationPtr> found = co_await locator_.Find(state, chunk->index);
    if (!found) co_return Fail(std::move(found).error());
    LocationPtr location = *found;
    if (!location->chunk) {
      chunk->disks.Sync(applied, ChunkVersion());
      continue;
    }
    Result<LocationPtr> synced = co_await SyncReplicas(state, chunk->index, location);
    if (!synced) co_return Fail(std::move(synced).error());
    chunk->disks.Sync(applied, (*synced)->version);
    core_.progressed = Core::Now();
    if (tell && chunk->disks.AllSynced()) state->synced.insert(location->chunk);
  }
  co_return Status{};
}

// Syncs chunk `index` on all its replicas. If one fails, has the metaserver recover the chunk, which may exclude that
// replica, and retries until the timeout. Returns the location at which the chunk is synced.
Task<Result<LocationPtr>> Fsync::SyncReplicas(StatePtr state, uint64_t index, LocationPtr location) {
  SteadyTime deadline = core_.Deadline();
  for (;;) {
    if (location->coded) co_return location;  // an erasure-coded chunk's parts are synced before use
    std::vector<Status> results(location->replicas.size());
    size_t left = results.size();
    WaitList done(core_.loop);
    for (size_t i = 0; i < results.size(); ++i)
      core_.tasks.Spawn(SyncOneReplica(location, i, state->cred.uid, &results, &left, &done));
    while (left > 0) co_await done.Wait();
    size_t bad = 0;
    while (bad < results.size() && results[bad]) ++bad;
    if (bad == results.size() && bad > 0) co_return location;
    Error error{ErrorCode::kUnavailable, "the chunk has no replica"};
    if (bad < results.size()) error = results[bad].error();
    if (core_.stopping || Core::Now() >= deadline) co_return Fail(error);
    ServerId blamed = bad < results.size() ? location->replicas[bad].server : ServerId{};
    Result<LocationPtr> again = Fail(error);
    // The error may mean that this client's access token for the chunk has expired, so fetch a new one and retry.
    if (error.code == ErrorCode::kLeaseLapsed && !location->pass.empty()) {
      again = co_await locator_.Refetch(state, index);
      if (again && (*again)->chunk == location->chunk && (*again)->pass != location->pass) {
        location = *again;
        continue;
      }
    }
    // Refetch the location if it may be outdated, before reporting a failure. The chunk may have been erasure-coded
    // since, and a report would turn it back into replicas.
    bool old = error.code == ErrorCode::kVersionMismatch || (core_.has_codes && location->lease == 0);
    if (old) again = co_await locator_.Refetch(state, index);
    // Report the failure unless the refetched location differs. If it is the same, the replica is at fault.
    bool report = !old || (again && (*again)->chunk == location->chunk && (*again)->version == location->version);
    if (report) {
      again = co_await locator_.Report(state, index, location, blamed, error.code, true);
    }
    if (!again) co_return Fail(std::move(again).error());
    if (!(*again)->chunk) co_return location;  // the chunk was truncated away meanwhile
    // A recovery syncs all data before it raises the chunk's version. So if the version has risen, don't retry the
    // replicas that this client can't reach, nor those of a chunk that a power cut has left empty: they don't exist.
    const bool unreached =
        std::ranges::all_of(results, [](const Status& s) { return s || s.error().code == ErrorCode::kUnavailable; });
    if ((unreached || !(*again)->written) && (*again)->version > location->version) co_return *again;
    if ((*again)->version == location->version) co_await core_.loop.Sleep(50ms);
    location = *again;
  }
}

Task<void> Fsync::SyncOneReplica(LocationPtr location, size_t which, uint32_t user, std::vector<Status>* results,
                                 size_t* left, WaitList* done) {
  const ReplicaPlace& place = location->replicas[which];
  Result<std::shared_ptr<Connection>> connection;
  if (core_.servers.ShallBypass(place.address, location->replicas)) {
    connection = Fail(ErrorCode::kUnavailable, "the link to " + place.address + " loses packets");
  } else {
    connection = co_await core_.servers.Connect(place.address, 2s);
  }
  if (!connection) {
    (*results)[which] = Fail(std::move(connection).error());
  } else {
    pb::SyncChunkRequest request;
    request.mutable_origin()->set_user(user);
    auto* one = request.add_chunks();
    one->set_chunk(location->chunk.value);
    one->set_version(location->version.value);
    one->set_instance(place.instance.value);
    one->set_pass(location->pass);
    PendingReply pending = (*connection)->Call(pb::SYNC_CHUNK, request, Payload(), kSyncChunkTry);
    const SteadyTime began = Core::Now();
    const std::function<void()> on_late = [this, &place] { core_.servers.links().NoteLate(place.address); };
    Result<Reply> reply =
        co_await AwaitWithTimeout(core_.loop, *connection, pending, kSyncChunkTry, CountsFrom::kLastByte, on_late);
    core_.session.waits().Note(pb::SYNC_CHUNK, place.address, began);
    if (!reply) (*results)[which] = Fail(std::move(reply).error());
  }
  if (--*left == 0) done->WakeAll();
}

}  // namespace shoal::client
