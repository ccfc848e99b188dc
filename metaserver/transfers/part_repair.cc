#include "metaserver/transfers/part_repair.h"

#include <algorithm>

#include "common/base/fault_point.h"
#include "metaserver/chunks/records.h"
#include "metaserver/events/journal.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"

namespace shoal::meta {
namespace {

constexpr Duration kLostPartRest = 600s;

}  // namespace

uint64_t RoomOfPart(const pb::ChunkRecord& record) {
  const uint64_t blocks = record.has_blocks() ? record.blocks() : record.coding().blocks();
  return std::min<uint64_t>(blocks, record.coding().blocks() / std::max(1u, record.coding().k())) * kBlockSize;
}

Task<Result<uint64_t>> PartRepairer::Move(PartMove move) {
  Job job;
  job.chunk = move.chunk;
  job.is_move = true;
  auto plan = [&](View& view) { return PlanMove(view, move, &job); };
  CO_TRY(co_await driver_.Execute(plan));
  job.order.request.set_max_bytes_per_second(move.max_bytes_per_second);
  CO_TRY(co_await Replace(&job));
  co_return job.built.bytes();
}

Status PartRepairer::PlanMove(View& view, const PartMove& move, Job* job) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(move.chunk));
  const pb::ReplicaRecord* old = record && IsCoded(*record) ? FindPiece(*record, move.instance) : nullptr;
  if (!old) return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} no longer has that part", move.chunk.value));
  job->old = *old;
  TRY(MakeOrder(view, *record, move.target, job));
  TRY(PartsAfter(view, *record, *job));
  return {};
}

Status PartRepairer::CheckReadable(ChunkId chunk, const pb::ChunkRecord& record) const {
  if (servers_.RedundancyOf(record, damage_).readable()) return {};
  return Fail(ErrorCode::kUnavailable, fmt::format("too few parts of chunk {:016x} are live", chunk.value));
}

Result<std::vector<pb::ReplicaRecord>> PartRepairer::PartsAfter(const View& view, const pb::ChunkRecord& record,
                                                                const Job& job) const {
  TRY(CheckReadable(job.chunk, record));
  if (job.is_move && recovery_.Running(job.chunk)) return Fail(ErrorCode::kBusy, "the chunk is being converted");
  std::vector<pb::ReplicaRecord> parts{job.order.piece(job.built.digest())};
  std::vector<ServerId> before, after{ServerId(job.order.server)};
  uint64_t replaced = 0;
  for (const pb::ReplicaRecord& part : record.parts()) {
    before.emplace_back(part.server());
    if (part.part() == job.old.part()) {
      replaced = part.instance();
    } else {
      parts.push_back(part);
      after.emplace_back(part.server());
    }
  }
  if (replaced != job.old.instance()) return Fail(ErrorCode::kNotFound, "the part was replaced meanwhile");

  const pb::PolicyRecord& policy = view.file_system().policies.Of(record.policy());
  const PartSites sites = servers_.Sites();
  const PartRules rules = sites.RulesForMoves(before, {Shape::Of(record.coding()), policy.cold(), policy.less_safe()});
  const PartExcess was = sites.ExcessOf(before, rules), is = sites.ExcessOf(after, rules);
  // A move must not make the placement worse. A repair may overfill a rack, though not a machine, because a part in a
  // crowded rack is better than a missing one.
  const bool worse = job.is_move ? is > was : is.on_machines > was.on_machines;
  if (!worse && std::ranges::count(after, after.front()) == 1) return parts;
  return Fail(ErrorCode::kBusy, fmt::format("the machine or rack of {} has its share of chunk {:016x}",
                                            servers_.NameOf(job.order.server), job.chunk.value));
}

bool PartRepairer::WasFoundCorrupt(ChunkId chunk) const {
  const auto found = damage_.undecodable.find(chunk);
  return found != damage_.undecodable.end() && found->second >= Undecodable::kCorrupt;
}

Status PartRepairer::MakeOrder(View& view, const pb::ChunkRecord& record, ServerId target, Job* job) {
  TRY_ASSIGN(const InstanceId instance, view.NewInstanceId());
  pb::ReplicaRecord piece = job->old;
  piece.set_server(target.value);
  piece.set_instance(instance.value);
  // Let the rebuild give up undecodable blocks only if an earlier attempt has failed to decode the chunk, or it has
  // already lost blocks. On the first attempt, the cause may be disks that have just failed together, are not reported
  // yet, and may come back.
  const bool give_up = WasFoundCorrupt(job->chunk) || damage_.lost_blocks.contains(job->chunk);
  job->order = builder_.OrderFor(job->chunk, record, piece, give_up ? BlockLoss::kAccept : BlockLoss::kRefuse);
  job->bytes = RoomOfPart(record);
  pb::BuildRequest& request = job->order.request;
  auto& sources = *request.mutable_source()->mutable_parts();
  auto is_useless = [this](const pb::Replica& r) {
    return damage_.IntegrityOf(InstanceId(r.instance())) == Integrity::kBad;
  };
  sources.erase(std::remove_if(sources.begin(), sources.end(), is_useless), sources.end());
  request.set_background(true);
  return {};
}

Task<Status> PartRepairer::Replace(Job* job) {
  const InstanceId instance(job->order.request.instance());
  servers_.registry().Promise(ServerId(job->order.server), job->bytes);
  builder_.Begin(ServerId(job->order.server), instance);
  Result<pb::BuildResponse> built = co_await builder_.Build(&job->order);
  Status done;
  if (built) {
    job->built = std::move(*built);
    FAULT_POINT("part:built");
    auto commit = [&](View& view) { return Commit(view, *job); };
    const Result<TxnId> committed = co_await driver_.Execute(commit, CommitLevel::kDurable);
    if (committed) FAULT_POINT("part:committed");
    if (!committed) done = Fail(committed.error());
  } else {
    done = Fail(built.error());
  }
  // On failure, delete the new part. If that fails too, it is deleted when its chunkserver's files are next compared
  // with the records.
  if (!done) (void)co_await builder_.Discard(&job->order);
  builder_.End(instance);
  co_return done;
}

Status PartRepairer::Commit(View& view, const Job& job) {
  const pb::BuildRequest& request = job.order.request;
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(job.chunk));
  if (!record || record->version() != request.version())
    return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} was deleted or converted meanwhile", job.chunk.value));
  // If the rebuild could not decode some blocks, fail unless its sources included every part that is usable now. A part
  // that was replaced or added meanwhile may have those blocks.
  for (const pb::ReplicaRecord& part : record->parts()) {
    if (job.built.lost_blocks().empty() || damage_.IntegrityOf(InstanceId(part.instance())) == Integrity::kBad)
      continue;
    if (std::ranges::count(request.source().parts(), part.instance(), &pb::Replica::instance) == 0)
      return Fail(ErrorCode::kNotReady, "other parts have changed meanwhile");
  }
  const Integrity expected = job.built.lost_blocks().empty() ? Integrity::kGood : Integrity::kDamaged;
  if (!servers_.IsLive(job.order.server) || damage_.IntegrityOf(InstanceId(request.instance())) > expected)
    return Fail(ErrorCode::kNotReady,
                fmt::format("chunkserver {} has failed meanwhile", servers_.NameOf(job.order.server)));
  if (job.order.server != job.old.server() && servers_.registry().Find(ServerId(job.order.server))->marks.draining)
    return Fail(ErrorCode::kBusy, fmt::format("chunkserver {} is being drained", servers_.NameOf(job.order.server)));
  TRY_ASSIGN(const std::vector<pb::ReplicaRecord> parts, PartsAfter(view, *record, job));
  records_.SetParts(view, job.chunk, view.MutableChunk(job.chunk), request.coding(), parts);
  RecordLoss(view, job, parts);
  view.OnApplied([this, &job, parts](TxnId) { NoteDamage(job, parts); });
  return {};
}

void PartRepairer::RecordLoss(View& view, const Job& job, const std::vector<pb::ReplicaRecord>& parts) {
  pb::ChunkRecord* record = view.MutableChunk(job.chunk);
  std::set<uint32_t> lost(job.built.lost_blocks().begin(), job.built.lost_blocks().end());
  if (!lost.empty() || IsAnyBad(parts)) lost.insert(record->lost_blocks().begin(), record->lost_blocks().end());
  records_.SetLostBlocks(view, job.chunk, record, std::vector(lost.begin(), lost.end()));
}

bool PartRepairer::IsAnyBad(const std::vector<pb::ReplicaRecord>& parts) const {
  return std::ranges::any_of(parts, [this](const auto& part) { return damage_.IsBad(InstanceId(part.instance())); });
}

void PartRepairer::NoteDamage(const Job& job, const std::vector<pb::ReplicaRecord>& parts) {
  bad_.Clear(InstanceId(job.old.instance()));
  const auto& lost = job.built.lost_blocks();
  if (lost.empty()) {
    if (!IsAnyBad(parts)) damage_.lost_blocks.erase(job.chunk);
    return;
  }
  damage_.AddLost(job.chunk, {lost.begin(), lost.end()});
  bad_.AddIncurable(job.chunk, InstanceId(job.order.request.instance()), kLostPartRest);
  journal_.Note(
      {.kind = EventKind::kChunkDamaged,
       .text = fmt::format(
           "chunk {:016x}: {} blocks, starting with block {}, are damaged in too many parts; the rest is readable and writable",
           job.chunk.value, lost.size(), lost[0]),
       .chunk = job.chunk,
       .cause = journal_.About(job.chunk)});
}

}  // namespace shoal::meta
