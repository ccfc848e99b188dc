#include "metaserver/recovery/converter.h"

#include <algorithm>

#include "common/base/fault_point.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/events/journal.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/copy_targets.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

Status CheckAsSeen(const Conversion& asked, const pb::ChunkRecord& record) {
  if (record.version() == asked.version && record.policy() == asked.policy && record.copies() == asked.copies)
    return {};
  return Fail(ErrorCode::kBusy, "the chunk or its policy has changed");
}

bool HasSameParts(const pb::ChunkRecord& a, const pb::ChunkRecord& b) {
  return std::ranges::equal(a.parts(), b.parts(), {}, &pb::ReplicaRecord::instance, &pb::ReplicaRecord::instance);
}

}  // namespace

Task<Status> Converter::Convert(Conversion conversion, Control* control) {
  CHECK(conversion.shape ? conversion.targets.size() == conversion.shape.parts() : !conversion.targets.empty());
  auto job = std::make_shared<Job>();
  job->asked = std::move(conversion);
  return Run(std::move(job), control);
}

Task<Status> Converter::Thaw(ChunkId chunk) {
  auto job = std::make_shared<Job>();
  job->asked.chunk = chunk;
  job->urgent = true;
  Control control;
  co_return co_await Run(job, &control);
}

Task<Status> Converter::Run(std::shared_ptr<Job> job, Control* control) {
  auto intent = [&](View& view) { return Intent(view, job.get()); };
  CO_TRY(co_await driver_.Execute(intent, CommitLevel::kDurable));
  FAULT_POINT("convert:intended");
  job->coding = job->record.coding();
  if (!IsCoded(job->record)) {
    CO_TRY(co_await FreezeAll(job.get(), control));
    FAULT_POINT("convert:frozen");
  }
  StartBuilds(job);
  while (job->building > 0 && !control->cancelled && !background_.stopping()) co_await background_.WaitForChange();
  FAULT_POINT("convert:built");
  auto commit = [&](View& view) -> Status {
    if (control->cancelled || job->building > 0) return Fail(ErrorCode::kCancelled, "the chunk is needed otherwise");
    return Commit(view, *job);
  };
  const Result<TxnId> committed = co_await driver_.Execute(commit, CommitLevel::kDurable);
  if (committed) FAULT_POINT("convert:committed");
  // Delete the newly built replicas or parts that were not committed. If the metaserver is stopping, skip that: they
  // are found when their servers' files are next compared with the records.
  if (!background_.stopping()) background_.Spawn(DiscardUnused(job));
  CO_TRY(committed);
  for (const pb::ReplicaRecord& replica : job->record.replicas()) co_await Retire(job.get(), &replica);
  co_return Status();
}

Status Converter::CheckIdle(const View& view, const Conversion& asked, const pb::ChunkRecord& record) const {
  TRY(CheckAsSeen(asked, record));
  // Refuse to convert the chunk until all clients and servers have reconnected. A power cut may have erased the record
  // that a client is writing it, and after a restore the servers may have newer data than the metadata shows.
  if (!sessions_.AreAllBack() || !view.file_system().life.reconciled)
    return Fail(ErrorCode::kBusy, "clients and servers have not all reconnected yet");
  if (record.version() <= VersionFloor(view.file_system().life) && !servers_.registry().all_registered())
    return Fail(ErrorCode::kUnavailable,
                "a chunkserver that is down may have a version from after the restored backup");
  if (!record.written() || !writers_.IsQuiet(record)) return Fail(ErrorCode::kBusy, "the file is open for writing");
  if (damage_.lost_blocks.contains(asked.chunk)) return Fail(ErrorCode::kCorrupt, "some of its blocks are lost");
  if (IsCoded(record)) return {};
  const Redundancy redundancy = servers_.RedundancyOf(record, damage_);
  if (redundancy.good() < redundancy.recorded()) return Fail(ErrorCode::kUnavailable, "a copy is away or damaged");
  return {};
}

Status Converter::Intent(View& view, Job* job) {
  Conversion& asked = job->asked;
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(asked.chunk));
  if (!record) return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} no longer exists", asked.chunk.value));
  if (!IsCoded(*record) && !asked.shape) return Fail(ErrorCode::kNotReady, "the chunk has been thawed meanwhile");
  if (job->urgent && servers_.StartingUp()) return view.RetryAfter(20ms);
  if (!servers_.RedundancyOf(*record, damage_).readable())
    return Fail(ErrorCode::kUnavailable, fmt::format("too few servers of chunk {:016x} are live", asked.chunk.value));
  if (job->urgent) {
    TRY(CheckNoDonorIsAbsent(servers_, asked.chunk, *record));
    const std::string& hot = view.file_system().policies.Of(record->policy()).hot();
    TRY_ASSIGN(asked.targets, ChooseCopyTargets(servers_, *record, std::max(1u, record->copies()), hot));
  } else {
    TRY(CheckIdle(view, asked, *record));
  }
  // Let the conversion give up unreadable blocks only if a repair has already declared some lost. Repair makes that
  // decision, because it first waits for failed disks that may come back.
  const BlockLoss lost = damage_.lost_blocks.contains(asked.chunk) ? BlockLoss::kAccept : BlockLoss::kRefuse;
  job->pieces.clear();
  for (ServerId target : asked.targets) {
    TRY_ASSIGN(const InstanceId instance, view.NewInstanceId());
    pb::ReplicaRecord piece;
    piece.set_server(target.value);
    piece.set_instance(instance.value);
    if (asked.shape) piece.set_part(static_cast<uint32_t>(job->pieces.size() + 1));
    job->pieces.emplace_back().order = builder_.OrderFor(asked.chunk, *record, piece, lost);
  }
  TRY_ASSIGN(const uint64_t lease, view.NewLease());
  job->version = std::max({record->version(), record->pending_version(), VersionFloor(view.file_system().life)}) + 1;
  pb::ChunkRecord* changed = view.MutableChunk(asked.chunk);
  if (!MUTATED("convert:intent")) changed->set_pending_version(job->version);
  changed->set_lease(lease);
  job->record = *changed;
  return {};
}

void Converter::StartBuilds(const std::shared_ptr<Job>& job) {
  const Conversion& asked = job->asked;
  job->coding.set_matrix(kCauchyMatrix);
  job->coding.set_k(asked.shape.k);
  job->coding.set_m(asked.shape.m);
  job->building = job->pieces.size();
  if (background_.stopping()) return;
  for (Piece& piece : job->pieces) {
    pb::BuildRequest& request = piece.order.request;
    request.set_version(job->version);
    if (asked.shape) *request.mutable_coding() = job->coding;
    request.set_max_bytes_per_second(asked.max_bytes_per_second);
    request.set_use_reserve(asked.use_reserve);
    request.set_background(!job->urgent);
    servers_.registry().Promise(ServerId(piece.order.server), HeldBytes(job->record) / std::max(1u, asked.shape.k));
    builder_.Begin(ServerId(piece.order.server), InstanceId(request.instance()));
    background_.Spawn(BuildOne(job, &piece));
  }
}

Task<void> Converter::BuildOne(std::shared_ptr<Job> job, Piece* piece) {
  piece->built = co_await builder_.Build(&piece->order);
  if (--job->building == 0) background_.Changed();
}

Status Converter::CheckBuilt(const Job& job, const Piece& piece) const {
  const std::string name = servers_.NameOf(piece.order.server);
  if (!piece.built) {
    const Error& error = piece.built.error();
    return Fail(
        error.code == ErrorCode::kNoSpace ? error.code : ErrorCode::kNotReady,
        fmt::format("chunk {:016x} could not be built on {}: {}", piece.order.request.chunk(), name, error.message));
  }
  const Integrity expected = piece.built->lost_blocks().empty() ? Integrity::kGood : Integrity::kDamaged;
  if (!servers_.IsLive(piece.order.server) ||
      damage_.IntegrityOf(InstanceId(piece.order.request.instance())) > expected)
    return Fail(ErrorCode::kNotReady, fmt::format("chunkserver {} has failed meanwhile", name));
  if (!job.urgent && servers_.registry().Find(ServerId(piece.order.server))->marks.draining)
    return Fail(ErrorCode::kNotReady, fmt::format("chunkserver {} is being drained", name));
  return builder_.CheckStillThere(InstanceId(piece.order.request.instance()));
}

Status Converter::Commit(View& view, const Job& job) {
  const ChunkId chunk = job.asked.chunk;
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record) return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} was deleted meanwhile", chunk.value));
  // Give up if the chunk's version has changed since the conversion began. That can happen after a restore of the
  // metadata, when a chunkserver reports a newer version.
  if (record->version() != job.record.version() || record->pending_version() != job.record.pending_version())
    return Fail(ErrorCode::kNotReady, fmt::format("chunk {:016x} has changed meanwhile", chunk.value));
  if (!job.urgent) {
    TRY(CheckAsSeen(job.asked, *record));
  }
  std::vector<pb::ReplicaRecord> pieces;
  Status failure = Fail(ErrorCode::kNotReady, "the chunk wants more copies by now");
  for (const Piece& piece : job.pieces) {
    const Status built = CheckBuilt(job, piece);
    if (built && !piece.built->lost_blocks().empty() && !HasSameParts(*record, job.record))
      return Fail(ErrorCode::kNotReady, "a part was replaced meanwhile, and may have the blocks that seemed lost");
    if (built) pieces.push_back(piece.order.piece(piece.built->digest()));
    if (!built) failure = built;
  }
  size_t enough = job.urgent ? servers_.MinCopies(record->copies()) : job.pieces.size();
  if (job.asked.shape && MUTATED("convert:all-parts")) enough = job.asked.shape.k;
  if (pieces.size() < enough) return failure;

  pb::ChunkRecord* changed = view.MutableChunk(chunk);
  changed->set_version(job.version);
  changed->clear_pending_version();
  changed->clear_adopted();
  changed->set_torn(writers_.MayBeTorn(*changed));
  changed->clear_writers();
  changed->clear_unsynced();
  if (job.urgent) changed->set_changed_ns(view.now_ns());
  if (job.asked.shape) {
    records_.SetParts(view, chunk, changed, job.coding, pieces);
  } else {
    records_.SetReplicas(view, chunk, changed, pieces);
    if (pieces.size() != changed->copies()) records_.PutWork(view, chunk);
  }
  // The former replicas or parts that await deletion date from before the conversion and can never be used again, so
  // stop listing them.
  changed->clear_retired();
  view.OnApplied([this, &job, pieces](TxnId) { Note(job, pieces); });
  return {};
}

void Converter::Note(const Job& job, const std::vector<pb::ReplicaRecord>& pieces) {
  const Shape shape = job.asked.shape;
  std::string names;
  for (const pb::ReplicaRecord& piece : pieces) names += (names.empty() ? "" : ", ") + servers_.NameOf(piece.server());
  for (const Piece& piece : job.pieces) {
    if (piece.built && !piece.built->lost_blocks().empty())
      damage_.AddLost(job.asked.chunk, {piece.built->lost_blocks().begin(), piece.built->lost_blocks().end()});
  }
  (shape ? counters_.coded_chunks : counters_.thawed_chunks).Add();
  journal_.Note(
      {.kind = shape ? EventKind::kCoded : EventKind::kThawed,
       .text = fmt::format("chunk {:016x}: version {} is stored as {} on {}, {}", job.asked.chunk.value, job.version,
                           shape ? shape.ToString() : "copies", names, job.urgent ? "for a writer" : "by its policy"),
       .chunk = job.asked.chunk});
}

Task<void> Converter::DiscardUnused(std::shared_ptr<Job> job) {
  for (const Piece& piece : job->pieces) {
    if (job->building > 0) (void)co_await builder_.Discard(&piece.order);  // cancels builds that are still running
  }
  while (job->building > 0 && !background_.stopping()) co_await background_.WaitForChange();
  for (const Piece& piece : job->pieces) {
    // Ignore a failed deletion: the leftover file is found when the server's files are next compared with the records.
    (void)co_await builder_.Discard(&piece.order);
    builder_.End(InstanceId(piece.order.request.instance()));
  }
}

}  // namespace shoal::meta
