// The FSYNC request: tells the client which chunks of a file other clients have written, so that it syncs those too.
#include <algorithm>

#include "common/base/fault_point.h"
#include "common/base/test_cap.h"
#include "metaserver/chunks/unsynced_end.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/db/scans.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/writes/data_ops.h"

namespace shoal::meta {
namespace {

// Most chunks listed in one FSYNC reply; the client asks again for the rest.
const int kMaxRemaining = TestCap<int>(1000);

// Records that a power cut can no longer excuse the loss of the whole chunk. Returns the changed record.
const pb::ChunkRecord* NoteSynced(View& view, ChunkId chunk) {
  pb::ChunkRecord* changed = view.MutableChunk(chunk);
  changed->clear_first_write_after_s();
  return changed;
}

}  // namespace

Task<Status> DataOps::LoadUnsynced(InodeId id) {
  unsynced_.BeginLoad(id);
  Pages pages(store_, Key(KeyKind::kExtent, id.value), 256);
  Status status;
  while (pages.more() && status) {
    const Result<Pages::Records> found = co_await pages.Next();
    if (!found) {
      status = Fail(found.error());
      break;
    }
    std::vector<uint64_t> marked;
    auto op = [&](View& view) -> Status {
      marked.clear();
      pb::ExtentRecord extent;
      for (const ScannedRecord& r : *found) {
        if (extent.ParseFromString(r.value)) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(extent.chunk())));
      }
      for (const ScannedRecord& r : *found) {
        if (!extent.ParseFromString(r.value)) continue;
        TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent.chunk())));
        if (record && record->unsynced()) marked.push_back(r.key.number(1));
      }
      return {};
    };
    Result<TxnId> looked = co_await driver_.Execute(op);
    if (!looked) status = Fail(looked.error());
    for (uint64_t index : marked) unsynced_.Marked(id, index, false);
  }
  unsynced_.EndLoad(id, status.has_value());
  co_return status;
}

// Returns the indices of the file's chunks that `session` may still be allowed to write. Only unsynced chunks need
// checking, since a chunk stays marked unsynced while one of its writers has the file open. Chunks that a clone or
// snapshot has used are skipped, since they are never written again.
Result<std::vector<uint64_t>> DataOps::GrantedIndices(View& view, SessionId session, InodeId id) {
  const std::set<uint64_t>* marked = unsynced_.Find(id);
  if (!marked) return Fail(view.Require([this, id] { return LoadUnsynced(id); }).error());
  for (const uint64_t index : *marked) view.Want<pb::ExtentRecord>(ExtentKey(id, index));
  std::vector<uint64_t> granted;
  for (const uint64_t index : *marked) {
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, index));
    if (!extent) continue;
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent->chunk())));
    if (!record || !HasWriter(*record, session)) continue;
    TRY_ASSIGN(const bool sealed, IsSealed(view, id, *extent, *record));
    if (!sealed) granted.push_back(index);
  }
  return granted;
}

Task<Result<TxnId>> DataOps::Fsync(CallInfo, const pb::FsyncRequest& request, pb::FsyncResponse& response) {
  InodeId id(request.inode());
  for (int i = 0; i < 3 && !unsynced_.Find(id); i++) {
    CO_TRY(co_await LoadUnsynced(id));
  }
  auto op = [&](View& view) {
    response.Clear();
    return CheckUnsynced(view, request, &response);
  };
  CO_TRY_ASSIGN(const TxnId checked, co_await driver_.Execute(op));
  response.set_doubt_txn(damage_.LastDoubtOf(id).value);
  if (response.remaining_size() > 0) co_return checked;
  // Make all transactions so far durable. They include every change to the file that the caller can have seen.
  FAULT_POINT("fsync:unmarked");
  TxnId seen = commit_.submitted();
  CO_TRY(co_await commit_.Wait(seen, CommitLevel::kDurable));
  response.set_doubt_txn(damage_.LastDoubtOf(id).value);
  FAULT_POINT("fsync:durable");
  co_return seen;
}

Status DataOps::CheckUnsynced(View& view, const pb::FsyncRequest& request, pb::FsyncResponse* response) {
  InodeId id(request.inode());
  TRY(view.WaitWhileBusy(id));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return Fail(ErrorCode::kStale, fmt::format("inode {} no longer exists", id.value));
  const std::set<uint64_t>* marked = unsynced_.Find(id);
  if (!marked) return Fail(ErrorCode::kNotReady, "the file's unsynced chunks are still being looked up: try again");
  const pb::Caller& caller = request.caller();
  // Trust the caller's claim to have synced chunks only if it may write the file.
  const bool believed =
      !caller.read_only() && (!caller.squashed() || sessions_.CheckOpened(caller, id, *inode, kWrite).has_value());
  if (inode->nonzero_end() != 0) MakeSizeFirm(view.MutableInode(id));
  SessionId self(caller.session());
  const std::set<uint64_t> synced(request.synced_chunks().begin(), request.synced_chunks().end());
  std::vector<uint64_t> indices(marked->begin(), marked->end());
  for (uint64_t index : indices) view.Want<pb::ExtentRecord>(ExtentKey(id, index));
  for (uint64_t index : indices) {
    ChunkId chunk;
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunkAt(id, index, &chunk));
    if (!record || !record->unsynced()) {
      view.OnApplied([this, id, index](TxnId) { unsynced_.Cleared(id, index); });
      continue;
    }
    if (record->has_first_write_after_s()) record = NoteSynced(view, chunk);
    if (synced.contains(chunk.value)) {
      if (believed) {
        TRY(ClearWriters(view, request, index, chunk, *record));
      }
      continue;
    }
    if (!record->written()) continue;  // no write to it was committed, so no reader has seen data that needs a sync
    bool others = std::any_of(record->writers().begin(), record->writers().end(),
                              [&](uint64_t writer) { return writer != self.value; });
    // A cloned chunk counts as written by others, since the caller may have written it through another file.
    others |= record->references() > 0;
    if (others && response->remaining_size() < kMaxRemaining) {
      TRY(AddExtent(view, caller, id, index, response->mutable_remaining()));
    }
  }
  return {};
}

// Call when the client has synced all replicas of `chunk`. Removes the writer sessions from the chunk's record, and
// marks the chunk as synced if none remain. Keeps sessions that may still be writing, and expired sessions, whose
// writes may still arrive.
Status DataOps::ClearWriters(View& view, const pb::FsyncRequest& request, uint64_t index, ChunkId chunk,
                             const pb::ChunkRecord& record) {
  InodeId id(request.inode());
  std::vector<uint64_t> left;
  for (uint64_t writer : record.writers()) {
    SessionId session(writer);
    if ((record.references() == 0 && writers_.MayWrite(session, id)) || sessions_.Lapsed(session))
      left.push_back(writer);
  }
  if (left.size() == static_cast<size_t>(record.writers_size())) return {};
  auto* changed = view.MutableChunk(chunk);
  changed->mutable_writers()->Assign(left.begin(), left.end());
  changed->set_unsynced(!left.empty());
  if (left.empty()) view.OnApplied([this, id, index](TxnId) { unsynced_.Cleared(id, index); });
  return {};
}

}  // namespace shoal::meta
