#include "metaserver/writes/truncate.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/proto/chunk.pb.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/chunks/unsynced_end.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/db/scans.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/transfers/repair.h"
#include "metaserver/txn/background.h"
#include "metaserver/writes/copy_on_write.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kExtentsInOneBatch = 16;
constexpr uint64_t kIndicesInOneOp = 256;  // a truncation across this many chunk indices finds its extents by a scan
constexpr Duration kCutTimeout = 10s;
constexpr int kTries = 5;
constexpr Duration kRetry = 200ms;

uint64_t ChunksOf(uint64_t size) { return (size + kChunkSize - 1) / kChunkSize; }

// Returns true if the chunk at `index` holds committed data of a file of `size` bytes.
bool HoldsBytes(const pb::ChunkRecord& record, uint64_t index, uint64_t size) {
  return record.written() && size > index * kChunkSize;
}

void Shorten(pb::InodeRecord* inode, uint64_t size) {
  inode->set_size(size);
  inode->clear_size_before_loss();
  MakeSizeFirm(inode);
}

}  // namespace

Status Truncator::Truncate(View& view, InodeId id, uint64_t size) {
  TRY(view.WaitWhileBusy(id));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return Fail(ErrorCode::kNotFound, fmt::format("inode {} no longer exists", id.value));
  if (size > kMaxFileSize) return Fail(ErrorCode::kFileTooBig, "the size is beyond the maximum file size");
  view.MarkWritten(id);
  uint64_t old_size = inode->size();
  if (size >= old_size) {
    if (size == old_size) return {};
    TRY(CutTail(view, id));
    TRY(ClearEnd(view, id));
    view.MutableInode(id)->set_size(size);
    return {};
  }
  if (inode->extents() > 0) {
    uint64_t first = ChunksOf(size), last = ChunksOf(old_size);
    bool needs_job = inode->extents() > kExtentsInOneBatch || last - first >= kIndicesInOneOp;
    if (size % kChunkSize) {
      TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunkAt(id, size / kChunkSize));
      needs_job |= chunk && chunk->written();
    }
    for (uint64_t index = first; !needs_job && index <= last; index++) {
      view.Want<pb::ExtentRecord>(ExtentKey(id, index));
    }
    for (uint64_t index = first; !needs_job && index <= last; index++) {
      TRY(records_.DropExtent(view, id, index));
    }
    TRY_ASSIGN(inode, view.GetInode(id));
    // A file may have chunks allocated far beyond its end, which the loop above misses. When truncating to zero, leave
    // those to the background job, which scans for them.
    needs_job |= size == 0 && inode->extents() > 0;
    if (needs_job) {
      const ContentChange change = view.WriteByActor(id);
      return view.Require([this, id, size, change]() -> Task<Status> { return RunJob(id, size, false, change); });
    }
  }
  Shorten(view.MutableInode(id), size);
  return {};
}

Status Truncator::CutTail(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || !HasOldTail(life_, id, *inode)) return {};
  uint64_t size = inode->size();
  if (size % kChunkSize && inode->extents() > 0) {
    TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunkAt(id, size / kChunkSize));
    TRY(CheckUnmixed(chunk));
    if (chunk && chunk->written()) {
      return view.Require([this, id, size]() -> Task<Status> { return RunJob(id, size, true); });
    }
  }
  view.MutableInode(id)->set_cut_incarnation(life_.restored_incarnation);
  return {};
}

bool Truncator::MayBeMissed(const pb::ChunkRecord& record) const {
  return std::ranges::any_of(record.writers(), [this](uint64_t writer) {
    const Session* session = sessions_.Find(SessionId(writer));
    return session && !session->resumed;
  });
}

// The uncommitted bytes of a live holder of a range lease can't be told from a dead one's, so both stay. That is right:
// nobody has been told the file's size since the dead one began to write.
bool Truncator::NeedsClearing(InodeId file, const pb::ChunkRecord* record) const {
  return record && writers_.MayBeTorn(*record) && std::ranges::none_of(record->writers(), [&](uint64_t writer) {
           return leases_.WritesRanges(SessionId(writer), file);
         });
}

Status Truncator::ClearTorn(View& view, InodeId id, uint64_t index) {
  if (view.again()) return {};  // a replay: the clearing became durable before the original request ran
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || inode->extents() == 0) return {};
  ChunkId chunk;
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunkAt(id, index, &chunk));
  if (!NeedsClearing(id, record) || MayBeMissed(*record)) return {};
  const uint64_t size = inode->size();
  if (!HoldsBytes(*record, index, size)) {
    return view.Require([this, id, index]() -> Task<Status> { return DropTorn(id, index); });
  }
  if (size >= (index + 1) * kChunkSize) return {};  // no part of the chunk lies beyond the end of the file
  TRY(CheckCanCut(chunk, *record));
  return view.Require([this, id, size]() -> Task<Status> { return RunJob(id, size, true); });
}

Status Truncator::ClearEnd(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || inode->size() % kChunkSize == 0) return {};
  return ClearTorn(view, id, inode->size() / kChunkSize);
}

// Deletes a chunk that holds only uncommitted bytes from a dead client, so that the next writer gets a new chunk. That
// client may merely have lost its session, so also raise the inode's change counter, which tells it that its data is
// gone.
Task<Status> Truncator::DropTorn(InodeId id, uint64_t index) {
  auto drop = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    if (!inode) return {};
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunkAt(id, index));
    if (!NeedsClearing(id, record) || HoldsBytes(*record, index, inode->size())) return {};
    TRY(records_.DropExtent(view, id, index));
    auto* changed = view.MutableInode(id);
    changed->set_change(changed->change() + 1);
    return {};
  };
  CO_TRY(co_await driver_.Execute(drop, CommitLevel::kDurable));
  co_return Status();
}

// Starts a truncation job for the inode, and returns its result when it ends. If the inode is already busy, only waits
// until it is free, and returns OK so that the calling operation restarts.
Task<Status> Truncator::RunJob(InodeId id, uint64_t size, bool tail, ContentChange change) {
  Job job;
  job.id = id;
  job.change = change;
  job.intent.set_size(size);
  job.tail = tail;
  std::shared_ptr<Status> result = job.result;
  if (!busy_.Contains(id)) {
    busy_.Set(id);
    background_.Spawn(Drive(std::move(job)));
  }
  co_await busy_.WaitFor(id);
  co_return *result;
}

Task<Status> Truncator::Start() {
  auto resume = [this](const ScannedRecord& found) -> Status {
    Job job;
    job.id = InodeId(found.key.number(0));
    if (!job.intent.ParseFromString(found.value)) return {};
    job.begun = true;
    intents_.insert(job.id);
    job.tail = job.intent.tail();
    LogInfo("inode {}: resuming its truncation to {} bytes", job.id.value, job.intent.size());
    busy_.Set(job.id);
    background_.Spawn(Drive(std::move(job)));
    return {};
  };
  co_return co_await ScanAll(store_, KeyKind::kTruncate, resume);
}

Task<void> Truncator::Drive(Job job) {
  for (int failures = 0;; failures++) {
    Status done = co_await Steps(&job);
    *job.result = done;
    if (done || !job.begun || background_.stopping()) break;
    if (failures == 10) {
      LogWarning("inode {}: its truncation to {} bytes is delayed: {}", job.id.value, job.intent.size(),
                 ToString(done.error()));
    }
    co_await background_.loop().Sleep(kRetry);
    if (background_.stopping()) break;
  }
  intents_.erase(job.id);
  busy_.Clear(job.id);
}

Task<Status> Truncator::Steps(Job* job) {
  if (!job->begun) {
    bool nothing = false;
    auto begin = [&](View& view) { return Begin(view, job, &nothing); };
    Result<TxnId> begun = co_await driver_.Execute(begin, CommitLevel::kDurable);
    if (!begun && begun.error().code == ErrorCode::kNoSpace && !job->tail) {
      job->no_room = true;
      begun = co_await driver_.Execute(begin, CommitLevel::kDurable);
    }
    CO_TRY(begun);
    if (nothing) co_return Status();
    job->begun = true;
    FAULT_POINT("truncate:intended");
  }
  if (job->intent.chunk()) {
    job->cut = ChunkId(job->intent.chunk());
    const Status cut = co_await Cut(job);
    if (!cut) {
      auto leave = [&](View& view) { return LeaveUncut(view, *job, cut.error()); };
      CO_TRY(co_await driver_.Execute(leave, CommitLevel::kDurable));
      job->cut = {};
      job->begun = !job->tail;
      if (job->tail) co_return cut;
    }
    FAULT_POINT("truncate:cut");
    job->intent.set_chunk(0);
  }
  if (!job->tail) {
    CO_TRY(co_await DropBatches(job->id, ChunksOf(job->intent.size()), ~0ull));
  }
  auto commit = [&](View& view) { return Commit(view, *job); };
  // Make the end of the job durable before anyone writes beyond the new size. Otherwise a power cut could bring the
  // intent back, and the resumed job would cut those bytes off.
  CO_TRY(co_await driver_.Execute(commit, CommitLevel::kDurable));
  FAULT_POINT("truncate:committed");
  co_return Status();
}

// Handles a failed cut. If the chunk is lost, retrying would block the file forever, so skip the cut and mark the chunk
// `torn`. Should a replica return, it is then cut before it is written or the file grows. If the chunk is not lost, or
// may have a writer, returns `why`.
Status Truncator::LeaveUncut(View& view, const Job& job, const Error& why) {
  TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(job.cut));
  if (!chunk || servers_.RedundancyOf(*chunk, damage_).remaining() > 0 || writers_.MayBeGranted(*chunk))
    return Fail(why);
  view.MutableChunk(job.cut)->set_torn(true);
  if (job.tail) view.Delete(TruncateKey(job.id));
  return {};
}

// Checks that there are enough servers and replicas for any chunk recovery that cutting the chunk may need.
Status Truncator::CheckCanCut(ChunkId chunk, const pb::ChunkRecord& record) const {
  TRY(servers_.CheckEnoughToWrite(record.copies()));
  const Redundancy redundancy = servers_.RedundancyOf(record);
  if (!servers_.RedundancyOf(record, damage_).recoverable())
    return Fail(ErrorCode::kUnavailable, fmt::format("no replica of chunk {:016x} is live", chunk.value));
  // A recovery drops replicas on dead servers only if `min-copies` other replicas exist. So if some are on dead
  // servers, check that enough others exist or can be made.
  if (redundancy.present() == redundancy.remaining() || redundancy.can_catch_up()) return {};
  const uint32_t min_copies = servers_.MinCopies(record.copies());
  const size_t found = redundancy.present() + PlaceNeeded(servers_, HoldersOf(record), min_copies).size();
  return found >= min_copies ? Status() : Fail(WhyNoRoom(servers_, found, min_copies));
}

Status Truncator::Begin(View& view, Job* job, bool* nothing) {
  uint64_t size = job->intent.size();
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(job->id));
  *nothing = !inode || (job->tail ? inode->size() != size : inode->size() <= size);
  if (*nothing) return {};
  // If false, cut the last chunk only if a dead client may have left bytes beyond the end of the file.
  const bool all = !job->tail || HasOldTail(life_, job->id, *inode);
  job->intent.Clear();
  job->intent.set_size(size);
  job->intent.set_tail(job->tail);
  if (size % kChunkSize) {
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(job->id, size / kChunkSize));
    if (extent) {
      TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(ChunkId(extent->chunk())));
      bool cuts = chunk && chunk->written() && (all || writers_.MayBeTorn(*chunk));
      if (cuts && job->no_room) {
        TRY_ASSIGN(const bool sealed, IsSealed(view, job->id, *extent, *chunk));
        cuts = !sealed && !IsCoded(*chunk);
        if (!cuts) view.MutableChunk(ChunkId(extent->chunk()))->set_torn(true);
      }
      if (cuts) {
        TRY(CheckUnmixed(chunk));
        TRY(CheckCanCut(ChunkId(extent->chunk()), *chunk));
        TRY(copy_on_write_.MakePrivate(view, job->id, size / kChunkSize));
        // Turn an erasure-coded chunk into replicas now, while the job may still fail. Once its intent is stored, it
        // has to finish.
        TRY(recovery_.NeedReplicas(view, ChunkId(extent->chunk()), *chunk));
        job->intent.set_chunk(extent->chunk());
        job->intent.set_index(size / kChunkSize);
        job->intent.set_cut(static_cast<uint32_t>(size % kChunkSize));
      }
    }
  }
  *nothing = !all && !job->intent.chunk();
  if (*nothing) return {};
  if (held_) return view.RetryAfter(1ms);
  view.OnApplied([this, id = job->id](TxnId) { intents_.insert(id); });
  *view.Put<pb::TruncateIntent>(TruncateKey(job->id)) = job->intent;
  return {};
}

// Sends the cut through the chunk's replicas, running a recovery after each failure, until every replica has applied it
// or has been excluded from the chunk. Fails after kTries attempts.
Task<Status> Truncator::Cut(Job* job) {
  uint64_t write_id = 0;
  auto number = [&](View& view) -> Status {
    TRY_ASSIGN(write_id, view.NewLease());  // higher than the write id of any earlier truncation
    return {};
  };
  CO_TRY(co_await driver_.Execute(number));
  int corrupt = 0;
  for (int i = 0; i < kTries; i++) {
    bool done = false;
    Status sent = co_await SendCut(job, write_id, &done, &corrupt);
    if (!sent || done) co_return sent;
  }
  // If every attempt hit a corrupt block despite the recoveries in between, the next round leaves that block alone.
  job->lost = corrupt == kTries;
  co_return Fail(ErrorCode::kNotReady, fmt::format("chunk {:016x} can't be truncated yet", job->intent.chunk()));
}

Task<Status> Truncator::SendCut(Job* job, uint64_t write_id, bool* done, int* corrupt) {
  ChunkId chunk(job->intent.chunk());
  const uint32_t cut = job->lost ? (job->intent.cut() / kBlockSize + 1) * kBlockSize : job->intent.cut();
  if (cut == kChunkSize) {
    *done = true;
    co_return Status();
  }
  pb::ChunkRecord record;
  uint64_t lease = 0;
  auto look = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* found, view.GetChunk(chunk));
    if (found) {
      TRY_ASSIGN(lease, view.NewLease());
      record = *found;
      OutdateRetired(view, chunk, *found);
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(look));
  if (!lease) {
    *done = true;  // the chunk is gone
    co_return Status();
  }
  // The truncation is already recorded and can't be abandoned, so one replica is normally enough for the cut. Wait for
  // `min-copies` replicas only if the chunk has outdated replicas that missed a recovery.
  const Redundancy redundancy = servers_.RedundancyOf(record);
  const bool lags = redundancy.current() < redundancy.recorded();
  const Redundancy::Writable writable = redundancy.writable(lags ? servers_.MinCopies(record.copies()) : 1);
  if (lags && writable == Redundancy::Writable::kAfterRepair) co_return co_await repairer_.RepairNow(chunk);
  const bool whole = writable == Redundancy::Writable::kYes && !record.pending_version() &&
                     record.version() > VersionFloor(life_) && !writers_.NeedsFence(record);
  if (whole) {
    pb::Extent extent;
    servers_.FillExtent(chunk, job->intent.index(), record, lease, &extent);
    pb::WriteChunkRequest request;
    request.set_chunk(chunk.value);
    request.set_version(record.version());
    request.set_instance(extent.replicas(0).instance());
    request.set_lease(lease);
    request.set_write_id(write_id);
    request.set_kind(pb::WRITE_TRUNCATE);
    if (!job->tail) request.set_overwritten_ns(WallClock());
    request.set_sync(true);  // the cut must be durable, as it is not repeated once the new size is recorded
    pb::Segment* segment = request.add_segments();
    segment->set_offset(cut);
    segment->set_length(static_cast<uint32_t>(kChunkSize - cut));
    for (int i = 1; i < extent.replicas_size(); i++) *request.add_chain() = extent.replicas(i);
    repairer_.MayChange(chunk);
    Result<pb::WriteChunkResponse> answer = co_await servers_.Call<pb::WriteChunkResponse>(
        extent.replicas(0).server(), pb::WRITE_CHUNK, request, kCutTimeout);
    if (answer) {
      job->cut_version = record.version();
      if (answer->has_blocks()) job->blocks = answer->blocks();
      *done = true;
      co_return Status();
    }
    *corrupt += answer.error().code == ErrorCode::kCorrupt;
  }
  RecoveryRequest request{.chunk = chunk, .version = record.version()};
  Status recovered = co_await recovery_.Recover(request);
  if (!recovered && recovered.error().code == ErrorCode::kNotFound) *done = true;
  if (!recovered && !*done) co_return recovered;
  co_return Status();
}

Task<Status> Truncator::DropBatches(InodeId id, uint64_t first, uint64_t last) {
  const Key end = last == ~0ull ? Key(KeyKind::kExtent, id.value).PrefixEnd() : ExtentKey(id, last + 1);
  Pages pages(store_, {ExtentKey(id, first), end}, kExtentsInOneBatch);
  while (pages.more()) {
    if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    if (!page.empty()) {
      auto op = [&](View& view) -> Status {
        for (const ScannedRecord& record : page) {
          TRY(records_.DropExtent(view, id, record.key.number(1)));
        }
        return {};
      };
      CO_TRY(co_await driver_.Execute(op));
    }
  }
  co_return Status();
}

Status Truncator::Commit(View& view, const Job& job) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(job.id));
  if (inode && inode->size() > job.intent.size()) {
    auto* changed = view.MutableInode(job.id);
    Shorten(changed, job.intent.size());
    changed->set_mtime_ns(view.now_ns());
    changed->set_ctime_ns(view.now_ns());
    changed->set_change(changed->change() + 1);
    view.MarkWritten({job.id, job.change.session, job.change.uid});
  }
  if (inode && HasOldTail(life_, job.id, *inode)) {
    view.MutableInode(job.id)->set_cut_incarnation(life_.restored_incarnation);
  }
  const pb::ChunkRecord* chunk = nullptr;
  if (job.cut) {
    TRY_ASSIGN(chunk, view.GetChunk(job.cut));
  }
  if (chunk && job.cut_version == chunk->version()) {
    NoteChanged(view, job.cut, *chunk);
    TRY(CountBlocks(view, job.cut, job.blocks));
    TRY_ASSIGN(chunk, view.GetChunk(job.cut));
  }
  // Clear `torn`, the flag for stray bytes beyond the end of the file. But keep it if the chunk's version has changed
  // since the cut, because another client may have written and died since then.
  if (chunk && chunk->torn() && (job.cut_version == 0 || job.cut_version == chunk->version())) {
    view.MutableChunk(job.cut)->set_torn(false);
    // If only uncommitted bytes were zeroed, raise the change counter, which tells their writer that they are gone.
    if (inode && job.tail) {
      auto* changed = view.MutableInode(job.id);
      changed->set_change(changed->change() + 1);
    }
  }
  view.Delete(TruncateKey(job.id));
  return {};
}

}  // namespace shoal::meta
