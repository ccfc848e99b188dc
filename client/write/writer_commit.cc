// Commits: the Writer tells the metaserver of the writes that the chunkservers have applied.
#include "client/write/writer.h"
#include "common/base/log.h"

namespace shoal::client {
namespace {

using CommitAnswer = OneShot<Result<pb::CommitWriteResponse>>;

// Returns whether the commit may be sent asynchronously, so that a waiting rename can follow without awaiting its
// answer. The file must have been empty. Its size then shows whether the commit was executed, and the commit needs no
// chunkserver, which would hold up all later requests.
bool MayBeEarly(const Core& core, const InodeState& state, const Uncommitted::Commit& commit) {
  const Attr* known = state.renames > 0 ? core.leases.Own(state.inode) : nullptr;
  return known && known->size == 0 && commit.end > 0 && commit.mtime_ns != 0 && !commit.kill_set_ids &&
         !state.writes_blocked && state.lease.expected_change() == 0 && core.may_write && core.gate.admits() &&
         core.session.MayCallEarly();
}

Task<void> SendEarlyCommit(Core* core, StatePtr state, std::shared_ptr<pb::CommitWriteRequest> request,
                           std::shared_ptr<CommitAnswer> answer) {
  const Cred cred = state->cred;
  answer->Set(co_await core->session.Call<pb::CommitWriteResponse>(pb::COMMIT_WRITE, *request, cred, CallKind::kEarly,
                                                                   &state->committed));
}

// Sends an asynchronous commit and waits for its answer. Such a request is retried without limit, so this gives up
// waiting after options.timeout, and leaves the request to go on in the background.
Task<Result<pb::CommitWriteResponse>> AwaitEarlyCommit(Core* core, StatePtr state, pb::CommitWriteRequest commit) {
  const auto request = std::make_shared<pb::CommitWriteRequest>(std::move(commit));
  const auto answer = std::make_shared<CommitAnswer>(core->loop);
  const uint64_t change = state->attr.change, foreign_change = state->attr.foreign_change;
  request->mutable_caller()->set_now_ns(core->session.Clock());
  core->tasks.Spawn(SendEarlyCommit(core, state, request, answer));
  auto give_up = [&] {
    // The request may still arrive after the lease is lost, and nothing here will check that any more. So make it fail
    // if another client has changed the file.
    if (request->expected_change() == 0) {
      request->set_expected_change(change);
      request->set_expected_foreign_change(foreign_change);
    }
    answer->Set(Fail(ErrorCode::kTimeout, "no answer from the metaserver"));
  };
  const std::unique_ptr<EventLoop::Timer> timer = core->loop.RunAfter(core->options.timeout, give_up);
  CommitAnswer& shot = *answer;
  co_return co_await shot;
}

}  // namespace

Task<Status> Writer::AwaitCommit(StatePtr state) const {
  for (const SteadyTime until = core_.Deadline(); state->uncommitted.IsUnderWay();) {
    CO_TRY(co_await Core::AwaitWrites(state, until));
  }
  co_return Status{};
}

Task<Status> Writer::Commit(StatePtr state) {
  // A commit in flight may have begun before the last write was applied, so wait for it and then commit what is left.
  CO_TRY(co_await AwaitCommit(state));
  if (state->uncommitted.IsPending()) {
    CO_TRY(co_await CommitOnce(state));
  }
  Rest(state);
  co_return Status{};
}

Task<Status> Writer::CommitEarly(StatePtr state) {
  const bool alone = core_.leases.ModeOf(state->inode) == LeaseMode::kExclusive;
  if (!alone || state->uncommitted.IsUnderWay() || !core_.session.MayCallEarly()) co_return co_await Commit(state);
  core_.tasks.Spawn(CommitInBackground(state));
  core_.session.SendNow();
  co_return Status{};
}

Task<Result<std::shared_ptr<EarlyCommit>>> Writer::FlushForRename(StatePtr state) {
  ++state->renames;  // set before waiting, so that a commit begun by a close meanwhile can be asynchronous too
  const Status settled = co_await Settle(state);
  if (settled) core_.tasks.Spawn(CommitInBackground(state));
  --state->renames;
  CO_TRY(settled);
  if (state->early_commit && !state->uncommitted.IsPending()) co_return state->early_commit;
  CO_TRY(co_await Commit(state));
  co_return nullptr;
}

Task<void> Writer::CommitInBackground(StatePtr state) {
  if (!state->uncommitted.IsUnderWay() && state->uncommitted.IsPending()) (void)co_await CommitOnce(state);
  Rest(state);
}

pb::CommitWriteRequest Writer::RequestFor(const InodeState& state, Uncommitted::Commit& commit) const {
  pb::CommitWriteRequest request;
  request.set_inode(state.inode.value);
  request.set_end(commit.end);
  request.set_mtime_ns(commit.mtime_ns);
  request.set_kill_suid_sgid(commit.kill_set_ids);
  request.set_all_chunks(true);
  request.set_nonzero_end(commit.NonzeroEnd());
  request.set_overwrites(!state.held.empty());
  request.mutable_editors()->Add(state.uncommitted.editors().begin(), state.uncommitted.editors().end());
  for (auto& [index, sent] : commit.chunks) {
    ChunkWriterPtr writer = state.writers.Find(index);
    sent.under_way |= writer && writer->IsUnsettled();
    pb::WrittenChunk* chunk = request.add_chunks();
    chunk->set_index(index);
    if (sent.applied || sent.torn) chunk->set_chunk(sent.chunk.value);
    chunk->set_torn(sent.torn);
    LocationPtr known = state.locations.Find(index);
    const bool is_known = known && known->chunk == sent.chunk && known->blocks == sent.blocks;
    if (sent.blocks && !is_known) chunk->set_blocks(*sent.blocks);
    if (!sent.first) continue;
    request.add_written_indices(index);
    request.add_chunk_ids(sent.chunk.value);
  }
  return request;
}

void Writer::Committed(InodeState& state, const Uncommitted::Commit& commit, const pb::CommitWriteResponse& response,
                       uint64_t since) {
  for (const auto& [index, sent] : commit.chunks) {
    if (sent.blocks) state.locations.CountBlocks(index, sent.chunk, *sent.blocks);
  }
  ApplyAttr(state, core_.AttrOf(response.attr(), since, true), true);
}

Task<Status> Writer::CommitOnce(StatePtr state) {
  Uncommitted::Commit commit = state->uncommitted.Begin(StoredEnd(*state), Core::Now());
  pb::CommitWriteRequest request = RequestFor(*state, commit);
  const bool asynchronous = MayBeEarly(core_, *state, commit);
  return SendCommit(std::move(state), std::move(commit), std::move(request), asynchronous);
}

Task<void> Writer::RepeatCommit(StatePtr state, Uncommitted::Commit commit, pb::CommitWriteRequest request) {
  co_await core_.loop.Sleep(SendFailures::kLongestPause);
  (void)co_await SendCommit(state, std::move(commit), std::move(request), false);
  Rest(state);
}

// Fails only if the metaserver is away for options.timeout. The commit then stays in flight, and is repeated in the
// background.
Task<Status> Writer::SendCommit(StatePtr state, Uncommitted::Commit commit, pb::CommitWriteRequest request,
                                bool asynchronous) {
  Result<pb::CommitWriteResponse> response = Fail(ErrorCode::kSessionEnded);
  uint64_t since = core_.leases.Now(), losses = core_.session.losses();
  if (asynchronous) {
    state->early_commit = std::make_shared<EarlyCommit>(EarlyCommit{.size = commit.end, .mtime_ns = commit.mtime_ns});
    response = co_await AwaitEarlyCommit(&core_, state, request);
  }
  // Send the commit unless that was done above, and send it again in the next session if the session ends.
  while (!response && response.error().code == ErrorCode::kSessionEnded && !core_.stopping) {
    state->lease.SetExpected(request);
    losses = core_.session.losses();
    since = core_.leases.Now();
    response = co_await core_.session.Call<pb::CommitWriteResponse>(
        pb::COMMIT_WRITE, request, state->uncommitted.Committer(state->cred), CallKind::kMutate, &state->committed);
  }
  if (const std::shared_ptr<EarlyCommit> early = std::exchange(state->early_commit, nullptr)) {
    early->ended = true;
    if (!response) early->outcome = Fail(response.error());
    // If an asynchronous rename has followed the commit, adjust the answer's attributes to include the rename's effect.
    if (response && early->renamed_ns != 0 && losses == core_.session.losses()) {
      response->mutable_attr()->set_ctime_ns(early->renamed_ns);
      response->mutable_attr()->set_change(response->attr().change() + 1);
      since = early->renamed;
    }
  }
  if (!response && IsOutage(response.error()) && !core_.stopping) {
    if (!state->overdue)
      LogWarning("{}: its new size can't be saved yet, and is kept until it can: {}", core_.leases.NameOf(state->inode),
                 ToString(response.error()));
    state->overdue = response.error();
    core_.leases.Changed(state->inode);  // the commit may have been executed despite the error
    core_.tasks.Spawn(RepeatCommit(state, std::move(commit), std::move(request)));
    co_return Fail(std::move(response).error());
  }
  state->overdue.reset();
  // Record the error before End removes the uncommitted size from the crash journal.
  if (!response) state->errors.Add(response.error());
  state->uncommitted.End(commit, state->writers.AllIdle());
  if (response) {
    // Keep the check for other clients' changes if the leases were lost meanwhile: the commit may have run before that.
    if (losses == core_.session.losses()) state->lease.ForgetExpectedChange();
    Committed(*state, commit, *response, since);
  } else {
    core_.write_errors.Add();
    LogError("{}: its new size could not be saved: {}", core_.leases.NameOf(state->inode), ToString(response.error()));
    core_.leases.Changed(state->inode);
  }
  state->progress.WakeAll();
  // Yield after a failure, or a caller that retries at once would starve the tasks just woken.
  if (!response) co_await core_.loop.Yield();
  co_return Status{};
}

// Once the file has no pending writes or commits, forgets its uncommitted size and times, so that the metaserver's
// values apply again.
void Writer::Rest(const StatePtr& state) {
  if (state->HoldsBack()) return;
  const bool idle = state->writers.DropFinished();
  if (!idle || state->uncommitted.IsPending() || state->uncommitted.IsUnderWay() || state->writes_blocked) return;
  state->uncommitted.Settle();
  state->lease.ForgetExpectedChange();
  core_.to_write.erase(state);
  core_.DropIfUnused(state);
}

}  // namespace shoal::client
