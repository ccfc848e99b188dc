#include "client/sync/sync_all.h"

#include <algorithm>
#include <set>

#include "client/state/pin.h"
#include "common/base/log.h"

namespace shoal::client {

void SyncAll::SyncIfMany() {
  if (core_.ManyUnsynced() && !std::exchange(syncing_, true)) core_.tasks.Spawn(SyncBehind());
}

Task<void> SyncAll::SyncBehind() {
  const Cred root;
  if (Status synced = co_await Sync(root); !synced)
    LogWarning("syncing written data failed: {}", ToString(synced.error()));
  syncing_ = false;
}

// Has the metaserver sync the whole cluster, then checks this client's writes that a power cut may have lost. Closed
// files stay in `core_.unsynced` until their writes are known to be durable, so that a concurrent fsync finds them.
Task<Status> SyncAll::Sync(Cred cred) {
  // Before the sync, tell the metaserver which files were closed. After a crash it gives new timestamps to files that
  // it believes to be open for writing.
  co_await core_.session.SendReleases();
  struct Open {
    StatePtr state;
    ChunkWriterPtr chunk;
    uint64_t applied;
  };
  std::vector<Open> open;
  for (auto& [inode, state] : core_.states) {
    for (const auto& [index, chunk] : state->writers) {
      if (chunk->disks.unstable()) open.push_back({state, chunk, chunk->disks.applied()});
    }
  }
  std::vector<InodeId> closed;
  for (const auto& [inode, chunks] : core_.unsynced) closed.push_back(inode);
  const uint64_t began = ++core_.next_seq;
  pb::SyncAllRequest request;
  Result<pb::SyncAllResponse> response =
      co_await core_.session.Call<pb::SyncAllResponse>(pb::SYNC_ALL, request, cred, CallKind::kMutate);
  if (!response) co_return Fail(std::move(response).error());
  const TxnId doubt_txn(response->doubt_txn());
  Status all;
  for (InodeId inode : closed) {
    if (SyncedClosed(inode, began, doubt_txn)) continue;
    if (Status kept = co_await Check(inode, doubt_txn); !kept) all = kept;
  }
  for (Open& o : open) {
    SyncProgress& disks = o.chunk->disks;
    const bool closed_since = core_.Find(o.state->inode) != o.state;
    const bool known = closed_since ? SyncedClosed(o.state->inode, began, doubt_txn)
                                    : !disks.unstable() || disks.unstable()->since() >= doubt_txn;
    if (!known) {
      if (Status kept = co_await Check(o.state->inode, doubt_txn); !kept) all = kept;
    }
    if (disks.unstable() && disks.applied() == o.applied && disks.unstable()->since() >= doubt_txn)
      disks.ForgetUnstable();
  }
  co_return all;
}

Task<Status> SyncAll::SyncTree(Cred cred, InodeId top) {
  constexpr Duration kTreeTry = 300s;  // long enough that the metaserver times out first and reports the cause
  pb::SyncAllRequest request;
  request.set_inode(top.value);
  const Result<pb::SyncAllResponse> response =
      co_await core_.session.Call<pb::SyncAllResponse>(pb::SYNC_ALL, request, cred, CallKind::kMutate, kTreeTry);
  CO_TRY(response);
  const TxnId doubt_txn(response->doubt_txn());
  std::set<InodeId> doubted;
  const auto note = [&](InodeId inode, const UnstableWrites* unstable) {
    if (unstable && unstable->since() < doubt_txn) doubted.insert(inode);
  };
  for (const auto& [inode, state] : core_.states) {
    for (const auto& [index, chunk] : state->writers) note(inode, chunk->disks.unstable());
  }
  for (const auto& [inode, chunks] : core_.unsynced) {
    for (const UnsyncedChunk& chunk : chunks) note(inode, chunk.unstable.get());
  }
  for (const InodeId inode : doubted) {
    CO_TRY(co_await Check(inode, doubt_txn));
  }
  co_return Status{};
}

// Updates the records of a closed file's unsynced chunks (`core_.unsynced`) after a sync of the whole cluster: removes
// those made before the sync began, at sequence number `began`. Returns false and removes nothing if the caller must
// check the file for lost writes: it was reopened, or has writes from before the last possible power cut (`doubt_txn`).
bool SyncAll::SyncedClosed(InodeId inode, uint64_t began, TxnId doubt_txn) {
  const auto marked = core_.unsynced.find(inode);
  // No records are left. If that is because the file was reopened, the caller must check it.
  if (marked == core_.unsynced.end()) return !core_.Find(inode);
  std::vector<UnsyncedChunk>& chunks = marked->second;
  auto in_doubt = [&](const UnsyncedChunk& c) { return c.unstable && c.unstable->since() < doubt_txn; };
  if (std::ranges::any_of(chunks, in_doubt)) return false;
  std::erase_if(chunks, [&](const UnsyncedChunk& c) { return c.marked < began; });
  if (chunks.empty()) core_.unsynced.erase(marked);
  return true;
}

Task<Status> SyncAll::Check(InodeId inode, TxnId doubt_txn) {
  StatePtr state = core_.State(inode);
  const Pin pin(core_, state);
  Status kept = co_await losses_.CheckFile(state, doubt_txn);
  const bool gone = !kept && (kept.error().code == ErrorCode::kStale || kept.error().code == ErrorCode::kNotFound);
  if (gone) state->writers.ForgetUnstable(0, UINT64_MAX);
  if (gone) co_return Status{};
  co_return kept;
}

}  // namespace shoal::client
