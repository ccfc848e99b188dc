#include "metaserver/balance/mover.h"

#include <algorithm>

#include "common/base/log.h"
#include "metaserver/chunks/records.h"
#include "metaserver/events/journal.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/transfers/part_repair.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

namespace {

// Then all that it names as leaving are on such disks.
bool IsEmptyingDisk(const ServerEntry& server) {
  return std::ranges::any_of(server.disks, [&](const DiskState& disk) {
    return !disk.failed && disk.replicas > 0 && server.marks.draining_disks.contains(disk.path);
  });
}

}  // namespace

Mover::Mover(const ChunkContext& context, Recovery& recovery, Copier& copier, PartRepairer& parts)
    : ChunkContext(context),
      recovery_(recovery),
      copier_(copier),
      parts_(parts),
      queue_(scheduler_, [this](const PlannedMove& move, const Transfer& transfer) { Begin(move, transfer, {}); }) {}

void Mover::Take(std::vector<PlannedMove> moves, std::vector<ServerId> servers, uint64_t cause,
                 const std::vector<MoveQueue::Flow>& flows) {
  cause_ = cause;
  queue_.Take(std::move(moves), std::move(servers), flows);
}

void Mover::StartSome() {
  if (background_.stopping()) return;
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (!entry.leaving.empty()) StartLocal(id);
  }
  queue_.Feed();
}

// After the end of a move. `local`: its server, if it went from disk to disk.
void Mover::GoOn(ServerId local) {
  if (background_.stopping()) return;
  if (local) StartLocal(local);
  queue_.Replace();
}

// What a server wants on another of its disks. Each is tried once for each time that it is said.
void Mover::StartLocal(ServerId id) {
  ServerEntry* entry = servers_.registry().Find(id);
  while (entry && !entry->leaving.empty() && !scheduler_.WhyWait({TransferKind::kMove, {}, id, {id}})) {
    const auto [chunk, instance] = entry->leaving.back();
    entry->leaving.pop_back();
    const Transfer transfer{TransferKind::kMove, chunk, id, {id}};
    if (servers_.IsLive(id.value) && !scheduler_.TryStart(transfer)) Begin({.chunk = chunk}, transfer, instance);
  }
}

void Mover::Begin(const PlannedMove& move, const Transfer& transfer, InstanceId leaves) {
  if (!move.part) servers_.registry().Promise(transfer.targets[0], move.bytes);  // PartRepairer does so itself
  Job job;
  job.transfer = transfer;
  job.chunk = move.chunk;
  job.part = move.part;
  job.reason = move.reason;
  job.from = transfer.source.value;
  job.target = transfer.targets[0].value;
  job.leaves = leaves;
  background_.Spawn(Run(std::move(job)));
}

Task<void> Mover::Run(Job job) {
  // Off the stack of whoever begins several.
  co_await background_.loop().Yield();
  co_await turnstile_.Pass();
  Status carried = co_await Carry(&job);
  if (!carried) {
    ++failed_;
    if (job.local()) drains_.NoteObstacle(ServerId(job.from), carried.error().message);
    LogInfo("chunk {:016x} could not be moved off server {} yet: {}", job.chunk.value, job.from,
            ToString(carried.error()));
  }
  // Nothing may begin for a stop that the scheduler has yet to hear of.
  if (background_.stopping()) queue_.Forget();
  if (job.local()) {
    scheduler_.Finish(job.transfer, job.bytes);  // its size was not known
  } else {
    queue_.End(job.transfer, carried && !job.obsolete);
    last_end_ = std::chrono::steady_clock::now();
    const ServerEntry* source = servers_.registry().Find(job.transfer.source);
    if (!source || !source->marks.draining) last_end_but_drains_ = last_end_;
    if (source && !source->marks.draining) last_end_by_class_[source->storage_class] = last_end_;
  }
  background_.Post([this, local = ServerId(job.local() ? job.from : 0)] { GoOn(local); });
}

SteadyTime Mover::LastEndIn(const std::string& storage_class) const {
  const auto found = last_end_by_class_.find(storage_class);
  return found == last_end_by_class_.end() ? SteadyTime() : found->second;
}

bool Mover::IsObsolete(const Job& job, const pb::ChunkRecord& record, int64_t now_ns) const {
  const pb::ReplicaRecord* piece = PieceOn(record, ServerId(job.from));
  if (!piece || (job.leaves && job.leaves.value != piece->instance())) return true;
  if (!job.local() && !IsCoded(record) && Redundancy::AsRecorded(record).missing() > 0) return true;
  if (record.policy() && recovery_.Running(job.chunk)) return true;  // a move would cancel its conversion
  if (job.local()) return false;
  if (IsCoded(record) != job.part || PieceOn(record, ServerId(job.target))) return true;
  const ServerEntry* target = servers_.registry().Find(ServerId(job.target));
  return job.reason == MoveReason::kClass &&
         (policies_.paused() || !target || target->storage_class != policies_.ClassOf(record, now_ns));
}

// A file that its server wants moved, and that is no replica of a chunk. What only backups need is given up, as with a
// server that is removed.
Status Mover::PlanStray(View& view, Job* job, const pb::ChunkRecord* record) {
  const ServerId server(job->from);
  const ServerEntry* entry = servers_.registry().Find(server);
  if (!entry || !IsEmptyingDisk(*entry)) return {};
  const Key key = UnknownKey(server, job->chunk, job->leaves);
  TRY_ASSIGN(const pb::UnknownRecord* kept, view.Get<pb::UnknownRecord>(key));
  job->for_backup = kept && kept->until_ns() != 0 && !record;
  if (!job->for_backup) {
    drains_.NoteObstacle(
        server,
        kept
            ? "it has replicas that no file uses, which are kept in case the metadata is wrong; to list them: shoal meta unknown; if only those are left, save them with its --copy-to, and replace the disk"
            : "it has former copies, which are kept until their chunks have all copies elsewhere; see 'shoal health'",
        true);
    return {};
  }
  pb::ReplicaRecord replica;
  replica.set_server(job->from);
  replica.set_instance(job->leaves.value);
  records_.PutDrop(view, job->chunk, replica, kept->version(), false);
  view.Delete(key);
  return {};
}

// Else the copy would land on the draining disk again.
Status Mover::FindRoom(View& view, Job* job, const pb::ChunkRecord& record) {
  const ServerEntry* own = servers_.registry().Find(ServerId(job->from));
  if (!own || !IsEmptyingDisk(*own) || own->best_disk() > HeldBytes(record)) return {};
  std::vector<ServerId> found;
  if (!IsCoded(record)) {
    const ServerFilter is_other = [own](const ServerEntry& entry) { return &entry != own; };
    found = servers_.Place(HoldersOf(record), 1, policies_.ClassOf(record, view.now_ns()), is_other);
  }
  if (found.empty()) {
    return Fail(ErrorCode::kNoSpace,
                fmt::format("the other disks of {} lack room: free some space, add a disk, or {}", own->name,
                            IsCoded(record) ? "drain the whole server" : "add a chunkserver"));
  }
  job->target = found.front().value;
  servers_.registry().Promise(found.front(), HeldBytes(record));
  return {};
}

// A recovery gives up no replica of a chunk with lost blocks. One more copy on another server saves the rest.
Status Mover::CheckCanLeave(const Job& job, const pb::ChunkRecord& record) {
  const Redundancy redundancy = servers_.RedundancyOf(record, damage_);
  const bool stays = !IsCoded(record) && !record.lost_blocks().empty() && (job.local() || redundancy.surplus() > 0);
  const bool is_bad =
      damage_.IntegrityOf(InstanceId(PieceOn(record, ServerId(job.from))->instance())) == Integrity::kBad;
  if (!stays && (!is_bad || redundancy.recoverable())) return {};
  const std::string why =
      fmt::format("chunk {:016x} is damaged or lost: bring its copies back, or replace its file; see 'shoal fsck'",
                  job.chunk.value);
  drains_.NoteObstacle(ServerId(job.from), why);
  return Fail(ErrorCode::kUnavailable, why);
}

Status Mover::Plan(View& view, Job* job) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(job->chunk));
  job->obsolete = !record || IsObsolete(*job, *record, view.now_ns());
  if (job->local() && (!record || !FindPiece(*record, job->leaves))) return PlanStray(view, job, record);
  if (record && PieceOn(*record, ServerId(job->from))) {
    TRY(CheckCanLeave(*job, *record));
  }
  if (job->obsolete) return {};
  if (job->local()) {
    TRY(FindRoom(view, job, *record));
  }
  job->leaves = InstanceId(PieceOn(*record, ServerId(job->from))->instance());
  const ServerEntry* target = servers_.registry().Find(ServerId(job->target));
  if (!servers_.IsLive(job->target) || !target || (target->marks.draining && !job->local())) {
    return Fail(ErrorCode::kUnavailable, fmt::format("server {} accepts no more replicas", job->target));
  }
  job->record = *record;
  if (IsCoded(*record)) return {};
  if (!copier_.ChooseSource(job->from, job)) return Fail(ErrorCode::kUnavailable, "no live replica");
  TRY_ASSIGN(job->instance, view.NewInstanceId());
  return {};
}

Task<Status> Mover::Carry(Job* job) {
  auto plan = [&](View& view) { return Plan(view, job); };
  CO_TRY(co_await driver_.Execute(plan));
  if (job->for_backup) NoteBackupWeakened(*job);
  if (job->obsolete) co_return Status();
  if (IsCoded(job->record)) co_return co_await CarryPart(job);
  // A recovery that a restart has interrupted must end first. The next plan then moves the chunk.
  if (job->record.pending_version()) {
    job->obsolete = true;  // not counted as moved
    RecoveryRequest request{.chunk = job->chunk, .version = job->record.version(), .for_write = false};
    co_return co_await recovery_.Recover(request);
  }
  if (!job->record.written()) {
    CO_TRY_ASSIGN(const bool moved, co_await PlaceUnwritten(job));
    if (moved) co_return Status();
  }
  job->max_bytes_per_second = scheduler_.rate();
  job->background = true;
  copier_.Begin(*job);
  Status done = co_await copier_.MakeCopy(job);
  if (done) done = co_await copier_.TakeInByRecovery(job, job->leaves);
  copier_.End(*job);
  co_await turnstile_.Pass();  // a batch ends hundreds at once
  if (done) NoteMoved(*job);
  if (done) co_return done;
  Status discarded = co_await copier_.DiscardCopy(job);
  co_return discarded ? done : discarded;
}

// Has a recovery choose another server for a chunk that no commit has marked as written. That works only if no replica
// has data, which a client may have sent without committing it. Returns false if the replica must still be copied.
Task<Result<bool>> Mover::PlaceUnwritten(Job* job) {
  RecoveryRequest request{
      .chunk = job->chunk, .version = job->record.version(), .surplus = job->leaves, .for_write = false};
  CO_TRY(co_await recovery_.Recover(request));
  bool moved = false;
  auto check = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(job->chunk));
    moved = !record || !FindReplica(*record, job->leaves);
    if (!moved) job->record = *record;
    return {};
  };
  CO_TRY(co_await driver_.Execute(check));
  co_return moved;
}

Task<Status> Mover::CarryPart(Job* job) {
  const PartMove move{job->chunk, job->leaves, ServerId(job->target), scheduler_.rate()};
  const Result<uint64_t> moved = co_await parts_.Move(move);
  job->obsolete = !moved && moved.error().code == ErrorCode::kNotFound;
  if (job->obsolete) co_return Status();
  if (!moved) co_return Fail(moved.error());
  job->bytes = *moved;
  NoteMoved(*job);
  co_return Status();
}

void Mover::NoteBackupWeakened(const Job& job) {
  if (Now() < next_backup_note_) return;
  next_backup_note_ = Now() + 1min;
  journal_.Note(
      {.kind = EventKind::kBackupWeakened,
       .text = fmt::format(
           "replicas that only earlier metadata backups need are deleted from a draining disk of {}: take a new backup",
           servers_.NameOf(job.from)),
       .server = ServerId(job.from)});
}

void Mover::NoteMoved(const Job& job) {
  const uint32_t part = FindPiece(job.record, job.leaves)->part();
  std::string to = job.target == job.from ? "another of its disks" : servers_.NameOf(job.target);
  journal_.Note({.kind = EventKind::kMoved,
                 .text = fmt::format("{}chunk {:016x} moved from {} to {} ({} bytes)",
                                     part ? fmt::format("part {} of ", part) : "", job.chunk.value,
                                     servers_.NameOf(job.from), to, job.bytes),
                 .chunk = job.chunk,
                 .server = ServerId(job.target),
                 .cause = job.local() ? 0 : cause_});
}

std::string Mover::Limit() const {
  if (idle()) return "";
  const ServerId busiest = queue_.Busiest();
  const double of_server = busiest ? scheduler_.ShareOf(busiest) : 1, of_metaserver = scheduler_.metaserver_share();
  if (busiest && !scheduler_.rate())
    return fmt::format("clients of {} leave moves {:.0f} % of the time", servers_.NameOf(busiest.value),
                       100 * of_server);
  if (scheduler_.rate() && std::min(of_server, of_metaserver) < 0.95) {
    return fmt::format("clients of {} see higher latency, so moves run at {:.0f} % of their rate",
                       of_server < of_metaserver ? servers_.NameOf(busiest.value) : "the metaserver",
                       100 * std::min(of_server, of_metaserver));
  }
  const std::optional<TransferWait> wait = scheduler_.WhyOneWaits(TransferKind::kMove);
  if (wait == TransferWait::kRate) return "the rate";
  if (wait == TransferWait::kRepairsOnServer) return "repairs, which go first";
  if (wait == TransferWait::kClients) return "the time that clients leave";
  return "the servers";
}

}  // namespace shoal::meta
