// How a writer tells the metaserver of what the chains have taken.
#include "client/write/writer.h"
#include "common/base/log.h"

namespace shoal::client {

Task<void> Writer::Commit(StatePtr state) {
  // A commit under way may have begun before the last data was applied.
  while (state->uncommitted.IsUnderWay()) co_await state->progress.Wait();
  if (state->uncommitted.IsPending()) co_await CommitOnce(state);
  Rest(state);
}

Task<void> Writer::CommitEarly(StatePtr state) {
  const bool alone = core_.leases.ModeOf(state->inode) == LeaseMode::kExclusive;
  if (!alone || state->uncommitted.IsUnderWay() || !core_.session.MayCallEarly()) {
    co_await Commit(state);
    co_return;
  }
  core_.tasks.Spawn(CommitInBackground(state));
  core_.session.SendNow();
}

Task<void> Writer::CommitInBackground(StatePtr state) {
  if (!state->uncommitted.IsUnderWay() && state->uncommitted.IsPending()) co_await CommitOnce(state);
  Rest(state);
}

pb::CommitWriteRequest Writer::RequestFor(const InodeState& state, Uncommitted::Commit& commit) const {
  pb::CommitWriteRequest request;
  request.set_inode(state.inode.value);
  request.set_end(commit.end);
  request.set_mtime_ns(commit.mtime_ns);
  request.set_kill_suid_sgid(commit.kill_set_ids);
  request.set_all_chunks(true);
  request.mutable_editors()->Add(state.uncommitted.editors().begin(), state.uncommitted.editors().end());
  for (auto& [index, sent] : commit.chunks) {
    ChunkWriterPtr writer = state.writers.Find(index);
    sent.under_way = writer && writer->IsUnsettled();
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

Task<void> Writer::CommitOnce(StatePtr state) {
  Uncommitted::Commit commit = state->uncommitted.Begin();
  pb::CommitWriteRequest request = RequestFor(*state, commit);
  Result<pb::CommitWriteResponse> response = Fail(ErrorCode::kSessionEnded);
  uint64_t since = 0, losses = 0;
  while (!response && response.error().code == ErrorCode::kSessionEnded &&
         !core_.stopping) {  // in the next session, then
    state->lease.SetExpected(request);
    losses = core_.session.losses();
    since = core_.leases.Now();
    response = co_await core_.session.Call<pb::CommitWriteResponse>(
        pb::COMMIT_WRITE, request, state->uncommitted.Committer(state->cred), CallKind::kMutate, &state->committed);
  }
  if (!response) state->errors.Add(response.error());  // before the journal forgets the size
  state->uncommitted.End(commit, state->writers.AllIdle());
  if (response) {
    // It may have been executed before the lease was lost.
    if (losses == core_.session.losses()) state->lease.ForgetExpectedChange();
    Committed(*state, commit, *response, since);
  } else {
    core_.write_errors.Add();
    LogError("{}: its new size could not be saved: {}", core_.leases.NameOf(state->inode), ToString(response.error()));
    core_.leases.Changed(state->inode);  // it may have been
    if (IsRetryable(response.error().code)) state->uncommitted.TellTornAgain(commit, Core::Now());
  }
  state->progress.WakeAll();
}

// Nothing on its way any more: the metaserver's word counts again.
void Writer::Rest(const StatePtr& state) {
  const bool idle = state->writers.DropFinished();
  if (!idle || state->uncommitted.IsPending() || state->uncommitted.IsUnderWay() || state->writes_blocked) return;
  state->uncommitted.Settle();
  state->lease.ForgetExpectedChange();
  core_.to_write.erase(state);
  core_.DropIfUnused(state);
}

}  // namespace shoal::client
