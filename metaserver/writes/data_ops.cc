#include "metaserver/writes/data_ops.h"

#include <linux/capability.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/chunks/unsynced_end.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/db/scans.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/usage.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/ops/parts.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/transfers/repair.h"
#include "metaserver/txn/background.h"
#include "metaserver/writes/copy_on_write.h"
#include "metaserver/writes/make_room.h"
#include "metaserver/writes/overwriters.h"
#include "metaserver/writes/truncate.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kMaxExtents = 64;
constexpr uint32_t kMaxGrants = 16;
constexpr uint32_t kBlocksOfChunk = kChunkSize / kBlockSize;

Status CheckRegular(InodeId id, const pb::InodeRecord* inode) {
  if (IsGone(inode)) return Fail(ErrorCode::kStale, fmt::format("inode {} no longer exists", id.value));
  if (S_ISDIR(inode->mode())) return Fail(ErrorCode::kIsDirectory, fmt::format("inode {} is a directory", id.value));
  if (!S_ISREG(inode->mode()))
    return Fail(ErrorCode::kInvalidArgument, fmt::format("inode {} is not a regular file", id.value));
  return {};
}

// Guards a write whose bytes the client buffered under a cache lease that it has since lost. Fails if another client
// has changed the file meanwhile, so that old bytes don't replace newer ones. Otherwise gives the lease back if it is
// free, so that other clients wait until the old bytes are written.
template <typename Write>
Status CheckExpected(View& view, Leases& leases, InodeId id, const Write& write, const pb::InodeRecord& inode) {
  if (write.expected_change() == 0 || view.again()) return {};
  if (write.ranged() && leases.WritesRanges(view.session(), id)) return {};
  const uint64_t foreign = write.expected_foreign_change();
  const bool same = write.expected_change() == inode.change() ||
                    (write.expected_change() == inode.change() - 1 && IsPresumedWrittenBy(view.author(), inode));
  if (foreign ? foreign == ForeignChange(view, inode) : same) {
    view.OnApplied([&leases, session = view.session(), id](TxnId) { leases.Renew(session, id); });
    return {};
  }
  return Fail(
      ErrorCode::kStale,
      "another client changed the file after this client lost its lease; this client's unwritten data is discarded");
}

WriteKind KindOf(const pb::CommitWriteRequest& request) {
  if (!request.overwrites()) return WriteKind::kAppend;
  return request.end() == 0 && request.chunks().empty() ? WriteKind::kMerge : WriteKind::kOverwrite;
}

}  // namespace

void DataOps::Register() {
  driver_.On(pb::GET_EXTENTS, OpKind::kRead, this, &DataOps::GetExtents);
  driver_.On(pb::GRANT_WRITE, OpKind::kMutation, this, &DataOps::GrantWrite);
  driver_.On(pb::COMMIT_WRITE, OpKind::kMutation, this, &DataOps::CommitWrite);
  driver_.OnTask(pb::FIND_EXTENT, this, &DataOps::FindExtent);
  driver_.OnTask(pb::REPORT_REPLICA, this, &DataOps::ReportReplica);
  driver_.OnTask(pb::FSYNC, this, &DataOps::Fsync);
  driver_.OnTask(pb::FALLOCATE, this, &DataOps::Fallocate);
}

// A session that has the file open had its permission checked at the open. Other callers need write permission now.
Status DataOps::CheckMayWrite(View& view, InodeId id, const pb::Caller& caller, const pb::InodeRecord** inode,
                              WriteKind kind) {
  view.ActFor(&caller);
  TRY(view.WaitWhileBusy(id));
  TRY_ASSIGN(*inode, view.GetInode(id));
  TRY(CheckRegular(id, *inode));
  if (!view.again() || caller.squashed()) {
    TRY(sessions_.CheckOpened(caller, id, **inode, kWrite));
  }
  // CheckOpened lets the owner of a file write without an open, under a client key that sets the user. The open would
  // have failed for an immutable file, so check that flag here. Exempt a caller that may set the flag, since it may
  // have done so while this write was still buffered.
  const bool opened = (sessions_.Permitted(SessionId(caller.session()), id) & kWrite) != 0;
  if (caller.squashed() && !opened && !IsCapable(caller, CAP_LINUX_IMMUTABLE)) {
    TRY(CheckFlags(view, id, **inode, FS_IMMUTABLE_FL));
  }
  const bool has_lease = leases_.MayBuffer(SessionId(caller.session()), id);
  TRY(leases_.Write(view, SessionId(caller.session()), id, kind));
  view.LeaveCaches();  // leases_.Write has recalled the conflicting leases, so the commit need not
  // The bytes may have been buffered under a lease that was lost, after which another client has started the program.
  // If the lease has held, the bytes were rightly accepted. Whoever runs the file was away then, and notices by itself.
  if (!has_lease) {
    TRY(leases_.CheckUnused(view, SessionId(caller.session()), id, FileUse::kExecuting));
  }
  TRY(truncator_.CutTail(view, id));
  TRY_ASSIGN(*inode, view.GetInode(id));
  return {};
}

// ---- reading ----

// Returns true if the chunk needs a recovery before it is read: a version change was interrupted, as by a restart, or a
// writer that has lost its leases must be locked out.
bool DataOps::IsUnfinished(ChunkId chunk, const pb::ChunkRecord& record) const {
  return (HasPendingRaise(record) && !recovery_.Running(chunk)) || writers_.NeedsFence(record);
}

Status DataOps::AddExtent(View& view, const pb::Caller& caller, InodeId id, uint64_t index,
                          google::protobuf::RepeatedPtrField<pb::Extent>* extents) {
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, index));
  if (!extent) return {};
  ChunkId chunk(extent->chunk());
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record)
    return Fail(ErrorCode::kCorrupt,
                fmt::format("inode {} names chunk {:016x}, which has no record", id.value, chunk.value));
  TRY(CheckUnmixed(record));
  if (servers_.any_impaired() && record->written() && servers_.RedundancyOf(*record, damage_).tolerance() < 0)
    servers_.NeedHolders(*record);
  if (recovery_.Raising(chunk) && !view.again()) {
    return view.Require([this, chunk]() -> Task<Status> { return recovery_.WaitFor(chunk); });
  }
  // Recover the chunk before it is read. If that has just failed, skip it, and let the reader try the replicas as they
  // are.
  if (IsUnfinished(chunk, *record) && !view.again() && !recovery_.FailedLately(chunk)) {
    RecoveryRequest request{.chunk = chunk, .version = record->version(), .for_write = false};
    return view.Require([this, request]() -> Task<Status> { return TryRecover(request); });
  }
  return FillFor(view, caller, id, chunk, index, *record, 0, extents->Add());
}

Status DataOps::FillFor(View& view, const pb::Caller& caller, InodeId id, ChunkId chunk, uint64_t index,
                        const pb::ChunkRecord& record, uint64_t lease, pb::Extent* out) const {
  servers_.FillExtent(chunk, index, record, lease, out);
  Session* asker = sessions_.Find(SessionId(caller.session()));
  if (!asker) return {};
  if (lease) view.OnApplied([asker](TxnId) { ++asker->grants; });
  // Omit loopback addresses for a client on another machine, where they would lead to that machine itself.
  auto& pieces = IsCoded(record) ? *out->mutable_parts() : *out->mutable_replicas();
  for (int i = 0; asker->remote && i < pieces.size(); ++i) {
    const ServerEntry* entry = servers_.registry().Find(ServerId(pieces[i].server()));
    if (entry && entry->loopback) pieces[i].clear_address();
  }
  if (!asker->client_key) return {};
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  const bool reads = !caller.squashed() || (inode && sessions_.CheckOpened(caller, id, *inode, kRead).has_value());
  client_keys_.AddPasses(asker->client_key, reads, out);
  return {};
}

Task<Status> DataOps::TryRecover(RecoveryRequest request) {
  FAULT_POINT("lease-recovery:beginning");
  Status recovered = co_await recovery_.Recover(request);
  FAULT_POINT("lease-recovery:ended");
  if (!recovered && !recovery_.FailedLately(request.chunk)) co_return recovered;
  co_return Status();
}

Status DataOps::FillExtents(View& view, InodeId id, const pb::InodeRecord& inode, size_t max,
                            google::protobuf::RepeatedPtrField<pb::Extent>* extents) {
  uint64_t chunks = (inode.size() + kChunkSize - 1) / kChunkSize;
  if (inode.extents() == 0) return {};
  uint64_t count = std::min<uint64_t>(chunks, max);
  for (uint64_t index = 0; index < count; index++) {
    TRY(AddExtent(view, view.caller(), id, index, extents));
  }
  return {};
}

Status DataOps::OfferExtent(View& view, const pb::Caller& caller, InodeId id,
                            google::protobuf::RepeatedPtrField<pb::Extent>* extents) {
  const auto* extent = view.Peek<pb::ExtentRecord>(ExtentKey(id, 0));
  if (!extent) return {};
  const ChunkId chunk(extent->chunk());
  const auto* record = view.Peek<pb::ChunkRecord>(ChunkKey(chunk));
  if (!record || record->mixed() || recovery_.Raising(chunk) || IsUnfinished(chunk, *record)) return {};
  return FillFor(view, caller, id, chunk, 0, *record, 0, extents->Add());
}

Result<const pb::InodeRecord*> DataOps::NeedOpened(View& view, const pb::Caller& caller, InodeId id) const {
  TRY(view.ReadAt(caller.snapshot()));
  TRY(view.WaitWhileBusy(id));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  TRY(CheckRegular(id, inode));
  // For a user set by a client key, write access is enough, since a writer also needs the chunks' locations.
  TRY(caller.squashed() ? sessions_.CheckOpened(caller, id, *inode) : sessions_.CheckOpened(caller, id, *inode, kRead));
  return inode;
}

static Status TellCloneOrigin(View& view, pb::GetExtentsResponse* response) {
  for (const pb::Extent& extent : response->extents()) {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent.chunk())));
    if (!record || record->references() == 0) continue;
    TRY_ASSIGN(const pb::InodeRecord* origin, view.GetInode(InodeId(record->inode())));
    response->set_clone_origin(record->inode());
    if (origin) response->set_clone_origin_directory(origin->parent());
    break;
  }
  return {};
}

Status DataOps::GetExtents(View& view, const pb::GetExtentsRequest& request, pb::GetExtentsResponse& response) {
  InodeId id(request.inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedOpened(view, request.caller(), id));
  TRY(leases_.Tell(view, view.session(), id));
  TRY(FillAttrAndXattrs(view, request.caller(), id, *inode, response.mutable_attr()));
  response.set_size_before_loss(inode->size_before_loss());
  if (inode->extents() == 0) return {};
  uint32_t count = std::min(std::max(request.count(), 1u), kMaxExtents);
  // Most files have no extent beyond their end, and each failed lookup takes up a cache entry. So look within the
  // file's size first, and beyond it only if some of the file's extents are still missing.
  const uint64_t within = request.first_index() ? count : std::min<uint64_t>(inode->size() / kChunkSize + 1, count);
  for (const auto& [begin, end] : {std::pair<uint64_t, uint64_t>(0, within), {within, count}}) {
    if (static_cast<uint64_t>(response.extents_size()) == inode->extents()) break;
    for (uint64_t i = begin; i < end; i++) view.Want<pb::ExtentRecord>(ExtentKey(id, request.first_index() + i));
    for (uint64_t i = begin; i < end; i++) {
      TRY(AddExtent(view, request.caller(), id, request.first_index() + i, response.mutable_extents()));
    }
  }
  return view.snapshot() && count > 1 && !request.caller().root() ? TellCloneOrigin(view, &response) : Status();
}

Task<Result<TxnId>> DataOps::FindExtent(CallInfo, const pb::FindExtentRequest& request,
                                        pb::FindExtentResponse& response) {
  const InodeId id(request.inode());
  auto check = [&](View& view) -> Status {
    TRY(NeedOpened(view, request.caller(), id));
    return {};
  };
  CO_TRY(co_await driver_.Execute(check));
  const TxnId submitted = commit_.submitted();
  const uint64_t snapshot = request.caller().snapshot();
  for (uint64_t next = request.first_index(); next != NumberPage::kEnd && !response.found();) {
    CO_TRY_ASSIGN(const NumberPage page,
                  co_await ScanNumbers(store_, ExtentKey(id, next), snapshot ? kMaxExtents : 1, snapshot != 0));
    auto find = [&](View& view) -> Status {
      TRY(view.ReadAt(snapshot));
      for (auto index = page.numbers.begin(); index != page.numbers.end() && !response.found(); ++index) {
        TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, *index));
        response.set_found(extent != nullptr);
        if (extent) response.set_index(*index);
      }
      return {};
    };
    CO_TRY(co_await driver_.Execute(find));
    next = page.next;
  }
  // The result may reflect any change that was submitted before the scan, so wait until those changes are logged.
  CO_TRY(co_await commit_.Wait(submitted, CommitLevel::kLogged));
  co_return submitted;
}

// ---- grants ----

// Prepares the file's last chunk, at `index`, for a write beyond it. If a dead writer may have left bytes there past
// the end of the file, the write's commit will have to zero them, and must not fail for lack of a writable copy. So
// copy a shared chunk now, and turn an erasure-coded one back into replicas.
Status DataOps::PrepareTornEnd(View& view, InodeId id, uint64_t index) {
  if (!view.areas().shares_chunks() && !view.file_system().policies.has_codes()) return {};
  ChunkId chunk;
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunkAt(id, index, &chunk));
  if (!record || !record->written() || !writers_.MayBeTorn(*record)) return {};
  TRY(copy_on_write_.MakePrivate(view, id, index));
  return recovery_.NeedReplicas(view, chunk, *record);
}

Status DataOps::GrantWrite(View& view, const pb::GrantWriteRequest& request, pb::GrantWriteResponse& response) {
  InodeId id(request.inode());
  const pb::InodeRecord* inode = nullptr;
  const WriteKind kind = request.overwrites() ? WriteKind::kOverwrite : WriteKind::kAppend;
  TRY(CheckMayWrite(view, id, request.caller(), &inode, kind));
  TRY(CheckExpected(view, leases_, id, request, *inode));
  uint32_t count = std::min(std::max(request.count(), 1u), kMaxGrants);
  constexpr uint64_t kMaxChunks = kMaxFileSize / kChunkSize;
  if (request.first_index() > kMaxChunks || request.first_index() + count > kMaxChunks) {
    return Fail(ErrorCode::kFileTooBig, "the offset is beyond the maximum file size");
  }
  for (uint32_t i = 0; i < count; i++) view.Want<pb::ExtentRecord>(ExtentKey(id, request.first_index() + i));
  if (const uint64_t last = inode->size() / kChunkSize; last < request.first_index() && !view.again()) {
    TRY(PrepareTornEnd(view, id, last));
  }
  // With this permission the client can overwrite existing bytes without ever committing, so tell change feeds now.
  if (request.first_index() * kChunkSize < inode->size()) view.MarkWritten(id);
  for (uint32_t i = 0; request.settled() && i < count; i++) {
    TRY(truncator_.ClearTorn(view, id, request.first_index() + i));
  }
  for (uint32_t i = 0; i < count; i++) {
    TRY(GrantIndex(view, request.caller(), id, request.first_index() + i, response.add_extents()));
  }
  return {};
}

Status DataOps::GrantIndex(View& view, const pb::Caller& caller, InodeId id, uint64_t index, pb::Extent* out) {
  const SessionId session(caller.session());
  TRY(copy_on_write_.MakePrivate(view, id, index));
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, index));
  if (!extent) return Allocate(view, caller, id, index, out);
  ChunkId chunk(extent->chunk());
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record)
    return Fail(ErrorCode::kCorrupt,
                fmt::format("inode {} names chunk {:016x}, which has no record", id.value, chunk.value));
  TRY(CheckUnmixed(record));
  if (!record->written() && IsOfBefore(life_, chunk.value)) {
    // The chunk is empty according to metadata that was restored from a backup, but it may have been written after that
    // backup. So replace it with a new chunk.
    TRY(DetachOld(view, id, index, chunk, *record));
    return Allocate(view, caller, id, index, out);
  }
  if (servers_.any_impaired() && servers_.RedundancyOf(*record, damage_).tolerance() < 0) servers_.NeedHolders(*record);
  TRY(recovery_.NeedReplicas(view, chunk, *record));
  // Decide whether the chunk needs a recovery first. One reason is a version from before a restore of the metadata:
  // replicas that were changed after the backup may have higher versions, and would pass for newer than what is written
  // now.
  bool broken = record->version() <= VersionFloor(life_) || record->pending_version() != 0 ||
                recovery_.Running(chunk) || writers_.NeedsFence(*record);
  const Redundancy::Writable writable = servers_.RedundancyOf(*record).writable(servers_.MinCopies(record->copies()));
  broken |= writable == Redundancy::Writable::kAfterRecovery;
  // Also recover if no replica is usable but retired ones (removed from the chunk, not yet deleted) exist. Permitting a
  // write would only mark those as outdated, and they may be the last correct copies.
  broken |= !record->retired().empty() && !servers_.RedundancyOf(*record, damage_).recoverable();
  broken = broken || (servers_.any_impaired() && servers_.ClaimImpairedChain(chunk, *record));
  if (broken && !view.again()) {
    RecoveryRequest request{.chunk = chunk, .version = record->version()};
    return view.Require([this, request]() -> Task<Status> { return recovery_.Recover(request); });
  }
  if (writable == Redundancy::Writable::kAfterRepair && !view.again()) {
    return view.Require([this, chunk]() -> Task<Status> { return repairer_.RepairNow(chunk); });
  }
  TRY_ASSIGN(uint64_t lease, view.NewLease());
  if (!record->unsynced() || !HasWriter(*record, session)) {
    auto* changed = view.MutableChunk(chunk);
    changed->set_unsynced(true);
    if (!HasWriter(*changed, session)) changed->add_writers(session.value);
    changed->set_lease(std::max(changed->lease(), lease));  // the fencing token; see ChunkWriters::NeedsFence
    changed->set_changed_ns(view.now_ns());
    view.OnApplied([this, id, index](TxnId) { unsynced_.Marked(id, index, false); });
    record = changed;
  }
  if (record->written()) overwriters_.Note(view, caller, id);
  view.OnApplied([this, chunk](TxnId) { repairer_.MayChange(chunk); });
  OutdateRetired(view, chunk, *record);
  if (record->has_nonzero_end()) view.MutableChunk(chunk)->clear_nonzero_end();
  NoteChanged(view, chunk, *record);
  return FillFor(view, caller, id, chunk, index, *record, lease, out);
}

// Removes the chunk from the file and deletes its record, but does not delete its replicas. Chunkservers later report
// any that exist, and they are kept for a while as replicas of an unknown chunk.
Status DataOps::DetachOld(View& view, InodeId id, uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) {
  for (const pb::ReplicaRecord& r : record.replicas()) view.Delete(ByServerKey(ServerId(r.server()), chunk));
  view.Delete(ChunkKey(chunk));
  view.Delete(ExtentKey(id, index));
  auto* inode = view.MutableInode(id);
  inode->set_extents(inode->extents() - 1);
  return {};
}

// ---- commit ----

// Marks the chunks that the request names as written, and counts the new ones in `*newly_written`. Returns the file
// size that the commit implies. Bytes in a chunk that was truncated or punched out meanwhile don't extend the file.
Result<uint64_t> DataOps::CommitChunks(View& view, const pb::CommitWriteRequest& request, const pb::InodeRecord& inode,
                                       uint64_t* newly_written) {
  InodeId id(request.inode());
  const uint64_t old_size = inode.size();
  std::set<uint64_t> gone;
  uint64_t reach = 0;  // the end offset of the last chunk that the request names and the file still has
  for (uint64_t index : request.written_indices()) view.Want<pb::ExtentRecord>(ExtentKey(id, index));
  for (int i = 0; i < request.written_indices_size(); i++) {
    uint64_t index = request.written_indices(i);
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, index));
    if (!extent || extent->chunk() != request.chunk_ids(i)) {
      gone.insert(index);
      continue;
    }
    reach = std::max(reach, (index + 1) * kChunkSize);
    ChunkId chunk(extent->chunk());
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    if (!record || record->written()) continue;
    TRY_ASSIGN(const bool sealed, IsSealed(view, id, *extent, *record));
    if (sealed) {
      return Fail(ErrorCode::kStale,
                  "a snapshot was taken while this client had no session; its unwritten data is discarded");
    }
    const std::chrono::nanoseconds age(std::max<int64_t>(view.now_ns() - record->created_ns(), 0));
    view.MutableChunk(chunk)->set_first_write_after_s(static_cast<uint32_t>(age / 1s));
    view.MutableChunk(chunk)->set_written(true);
    FAULT_POINT("allocate:written");
    (*newly_written)++;
  }
  if (request.end() <= old_size) return old_size;
  uint64_t last = (request.end() - 1) / kChunkSize;
  // If the chunk that held the last byte has been removed, extend the file only over the chunks that remain. Otherwise
  // accept the client's end, even if no chunk is there: the client has then ended the file with a hole.
  return gone.contains(last) ? std::min(request.end(), reach) : request.end();
}

// If this commit extends the file, first zeroes any bytes that dead clients left beyond its old end, which would
// otherwise become visible. Skips that if this client has written to the old last chunk, since the bytes were then
// cleared when it got permission to write.
Status DataOps::ClearEndFor(View& view, const pb::CommitWriteRequest& request, const pb::InodeRecord& inode) {
  const uint64_t last = inode.size() / kChunkSize;
  const bool settled = request.all_chunks() && std::ranges::none_of(request.chunks(), [last](const auto& chunk) {
                         return chunk.index() == last;
                       });
  if (request.end() <= inode.size() || !settled) return {};
  Status cleared = truncator_.ClearEnd(view, InodeId(request.inode()));
  // If the clearing fails, as when no server has that chunk, commit anyway: keeping the client's acknowledged writes
  // matters more. Return the error only if it means that the operation must wait and restart.
  return view.abandoned() ? cleared : Status();
}

// Stores what the client reports about each chunk that it wrote: its number of data blocks, and whether a failed write
// may have left bytes beyond the end of the file. `size` is the file's size after this commit.
Status DataOps::NoteChunks(View& view, const pb::CommitWriteRequest& request, uint64_t size) {
  for (const pb::WrittenChunk& told : request.chunks()) {
    view.Want<pb::ExtentRecord>(ExtentKey(InodeId(request.inode()), told.index()));
  }
  for (const pb::WrittenChunk& told : request.chunks()) {
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(InodeId(request.inode()), told.index()));
    if (!extent || extent->chunk() != told.chunk()) continue;
    const ChunkId chunk(extent->chunk());
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    const bool is_inside = record && record->written() && size >= (told.index() + 1) * kChunkSize;
    if (record && told.torn() && !is_inside) view.MutableChunk(chunk)->set_torn(true);
    if (record) NoteChanged(view, chunk, *record);
    // Under range leases the count only grows, but another writer may have committed a later one.
    const bool is_old =
        record && record->blocks() > told.blocks() && leases_.WritesRanges(view.session(), InodeId(request.inode()));
    if (told.has_blocks() && !is_old) {
      TRY(CountBlocks(view, chunk, std::min(told.blocks(), kBlocksOfChunk)));
    }
  }
  return {};
}

Status DataOps::CommitWrite(View& view, const pb::CommitWriteRequest& request, pb::CommitWriteResponse& response) {
  InodeId id(request.inode());
  const pb::InodeRecord* inode = nullptr;
  TRY(CheckMayWrite(view, id, request.caller(), &inode, KindOf(request)));
  TRY(CheckExpected(view, leases_, id, request, *inode));
  if (request.written_indices_size() != request.chunk_ids_size()) {
    return Fail(ErrorCode::kInvalidArgument, "the number of chunk ids must match the number of indices");
  }
  if (request.end() > kMaxFileSize) return Fail(ErrorCode::kFileTooBig, "the size is beyond the maximum file size");
  view.MarkPrepaid();
  if (!request.caller().squashed())
    view.SetEditors({request.editors().data(), request.editors().data() + request.editors_size()});
  TRY(ClearEndFor(view, request, *inode));
  uint64_t newly_written = 0;
  TRY_ASSIGN(uint64_t end, CommitChunks(view, request, *inode, &newly_written));
  TRY(DropCapability(view, id, *inode));
  TRY(NoteChunks(view, request, std::max(end, inode->size())));
  // The client keeps its permission to write these chunks, which now hold data. Record that it can overwrite the file
  // without contacting the metaserver.
  if (inode->size() == 0) overwriters_.NoteNew(view, request.caller(), id);
  else overwriters_.Note(view, request.caller(), id);
  auto* changed = view.MutableInode(id);
  changed->set_written_chunks(changed->written_chunks() + newly_written);
  if (end > changed->size() || std::ranges::any_of(request.chunks(), &pb::WrittenChunk::chunk))
    NoteAppended(changed, request.nonzero_end() <= end ? request.nonzero_end() : 0);
  if (end > changed->size()) changed->set_size(end);
  if (newly_written > 0)
    view.OnApplied(
        [this, session = view.session(), size = changed->size()](TxnId) { chains_.Wrote(session, size, Now()); });
  const int64_t ctime_ns = changed->ctime_ns();
  // Under range leases, another client may have committed a later write. Both times are then that write's.
  const bool follows_write = changed->mtime_ns() == ctime_ns && leases_.WritesRanges(view.session(), id);
  TouchModified(view, changed);
  view.MarkWritten(id);
  // Use the time of the write, not of this commit, for mtime and ctime, since the client has already reported that time
  // to programs.
  if (request.mtime_ns()) {
    changed->set_ctime_ns(std::max(ctime_ns, request.mtime_ns()));
    changed->set_mtime_ns(follows_write ? changed->ctime_ns() : request.mtime_ns());
  }
  if (request.kill_suid_sgid()) ClearSetIds(request.caller(), changed);
  TRY(FillAttrAndXattrs(view, request.caller(), id, *changed, response.mutable_attr()));
  return {};
}

// ---- failures ----

Task<Status> DataOps::WaitForLive(ChunkId chunk, SteadyTime deadline) {
  for (;;) {
    bool live = false;
    auto look = [&](View& view) -> Status {
      TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
      live = !record || servers_.RedundancyOf(*record).readable();
      return {};
    };
    CO_TRY(co_await driver_.Execute(look));
    if (live || background_.stopping() || std::chrono::steady_clock::now() > deadline) co_return Status();
    co_await background_.WaitForChange();
  }
}

// Checks a report of a failed replica from a client with a restricted key. The chunk must belong to the file that the
// report names, and if a write failed, the caller must be allowed to write that file.
Status DataOps::CheckReport(View& view, const pb::ReportReplicaRequest& request) const {
  TRY(view.ReadAt(request.caller().snapshot()));
  const InodeId id(request.inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  TRY(CheckRegular(id, inode));
  if (request.for_write() && request.caller().read_only())
    return Fail(ErrorCode::kReadOnly, "the client's key is read-only");
  if (request.for_write()) {
    TRY(sessions_.CheckOpened(request.caller(), id, *inode, kWrite));
  }
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, request.index()));
  if (extent && extent->chunk() == request.chunk()) return {};
  return Fail(ErrorCode::kNoReplica, "the file no longer has that chunk: fetch its extents");
}

Task<Result<TxnId>> DataOps::ReportReplica(CallInfo info, const pb::ReportReplicaRequest& request,
                                           pb::ReportReplicaResponse& response) {
  ChunkId chunk(request.chunk());
  if (request.caller().snapshot() && request.for_write())
    co_return Fail(ErrorCode::kReadOnly, "a snapshot can't be changed");
  if (info.connection && info.connection->rights()) {
    auto check = [&](View& view) { return CheckReport(view, request); };
    CO_TRY(co_await driver_.Execute(check));
  }
  LogInfo("chunk {:016x} version {}: session {} reports {} ({}){}", chunk.value, request.version(),
          request.caller().session(), request.server() ? fmt::format("server {}", request.server()) : "the chain",
          ErrorName(ErrorFromWire(request.reason())), request.for_write() ? " while writing" : "");
  if (request.for_write()) {
    RecoveryRequest recovery;
    recovery.chunk = chunk;
    recovery.version = request.version();
    recovery.last = ServerId(request.server());
    recovery.interrupted = ErrorFromWire(request.reason()) == ErrorCode::kInterrupted;
    Status recovered = co_await room_maker_.RecoverForWriter(recovery, ErrorFromWire(request.reason()));
    if (!recovered && recovered.error().code != ErrorCode::kNotFound) co_return Fail(recovered.error());
  } else {
    SteadyTime deadline = std::min(info.deadline, std::chrono::steady_clock::now() + 2s);
    CO_TRY(co_await WaitForLive(chunk, deadline));
  }
  InodeId id(request.inode());
  pb::GetExtentsResponse found;
  auto op = [&](View& view) -> Status {
    found.Clear();
    TRY(view.ReadAt(request.caller().snapshot()));
    TRY(view.WaitWhileBusy(id));
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    TRY(CheckRegular(id, inode));
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, request.index()));
    if (!extent) return Fail(ErrorCode::kNoReplica, "the file no longer has that chunk: fetch its extents");
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent->chunk())));
    // Permit writing only if the session already had that permission for this chunk. Otherwise return just the
    // location, so that the client must send GRANT_WRITE, which checks whether others have changed the file since the
    // client lost its lease.
    const SessionId session(request.caller().session());
    bool had = record && HasWriter(*record, session) && !sessions_.IsLate(session);
    // Don't permit writing a chunk that a clone or snapshot has shared, either. That would replace the chunk with a
    // copy, and other clients would not learn of it.
    if (had && request.for_write()) {
      TRY_ASSIGN(const bool sealed, IsSealed(view, id, *extent, *record));
      had = !sealed;
    }
    if (!request.for_write() || !had)
      return AddExtent(view, request.caller(), id, request.index(), found.mutable_extents());
    if (Session* asker = sessions_.Find(session); asker && !asker->opens.contains(id)) asker->stray_grant = true;
    return GrantIndex(view, request.caller(), id, request.index(), found.add_extents());
  };
  // The client can't replay this request after a power cut, so make a new permission to write durable before replying.
  const CommitLevel level = request.for_write() ? CommitLevel::kDurable : CommitLevel::kLogged;
  CO_TRY_ASSIGN(const TxnId granted, co_await driver_.Execute(op, level));
  if (found.extents_size() > 0) response.mutable_extent()->Swap(found.mutable_extents(0));
  co_return granted;
}

}  // namespace shoal::meta
