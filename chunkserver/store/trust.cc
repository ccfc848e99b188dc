#include "chunkserver/store/trust.h"

#include "common/base/log.h"

namespace shoal {
namespace {

pb::ReplicaReport ReportOfReplica(const Replica& replica) {
  pb::ReplicaReport report;
  report.set_chunk(replica.chunk.value);
  report.set_instance(replica.instance.value);
  report.set_version(replica.version().value);
  report.set_part(replica.part);
  return report;
}

ReplicaSigns SignsOf(const ReplicaFile& file) {
  return {file.in_doubt(), file.overwritten(), file.header_damaged(), file.sequence()};
}

void Weigh(Replica& replica, const ReplicaSigns& signs) {
  const ReplicaAge age = replica.part ? ReplicaAge::kCurrent : JudgeAge(signs);
  if (age == ReplicaAge::kAllInDoubt) replica.DoubtAll();
  if (age != ReplicaAge::kSuspect) return;
  History& history = replica.disk.history();
  // Warn the operator only once per replica. Don't warn if the chunk was being written when this server crashed
  // (`touched`): the crash alone may explain the missing write.
  const bool is_news = !replica.suspect() && !signs.touched;
  history.suspects().Add({replica.name()});
  if (!is_news) return;
  history.Tell(fmt::format(
      "{}: the replica of chunk {:016x} was put back or changed by somebody else. It is not used until it has been compared with other copies",
      replica.disk.path(), replica.chunk.value));
}

}  // namespace

void Trust::Judge(const Held& replica, const Error& why) {
  const bool unharmed = why.code == ErrorCode::kReadOnly && replica->unsynced_bytes() == 0;
  if (IsScarcity(why.code) || unharmed) return replica->disk.Note(why);
  Report(*replica, why, why.code == ErrorCode::kCorrupt);
}

void Trust::Report(Replica& replica, const Error& why, bool damaged) {
  if (why.code == ErrorCode::kCorrupt) metrics_.corrupt_blocks.Add();
  replica.disk.Note(why);
  pb::ReplicaReport report;
  {
    const MutexLock lock(mutex_);
    if (!(damaged ? replica.SetDamaged() : replica.SetBad(why))) return;
    report = ReportOfReplica(replica);
    report.set_bad(true);
    report.set_damaged(damaged);
    bad_.insert_or_assign(&replica, std::pair(report, why));
    if (!damaged) in_doubt_.erase(&replica);
  }
  metrics_.bad_replicas.Add();
  LogError("{} replica of {}: {} ({})", damaged ? "damaged" : "bad", replica.Describe(), why.message,
           ErrorName(why.code));
  if (sink_) sink_(report, why);
}

bool Trust::Mend(const Held& replica, ReplicaFile& file) {
  std::unique_lock io(replica->io);
  Result<uint32_t> mended = file.Mend(false);
  if (!mended) LogWarning("{} could not be repaired: {}", replica->Describe(), mended.error().message);
  if (!mended || *mended == 0) return false;
  LogWarning("{}: repaired {} pages of the header and checksum table", replica->Describe(), *mended);
  return true;
}

uint64_t Trust::LastNoted(Replica& replica, ReplicaFile& file) {
  std::shared_lock io(replica.io);
  const std::optional<LastWrite> last = replica.disk.history().LastWriteOf(replica.name(), file.header().version);
  const bool shown = last && (file.Shows(*last).value_or(false) || replica.disk.settled().contains(replica.name()));
  Weigh(replica, SignsOf(file));
  return shown ? last->number : 0;
}

Status Trust::CheckTrusted(const Held& replica, const ReplicaFile& file) {
  if (file.overwritten() && replica->part) {
    Error why{ErrorCode::kCorrupt, "somebody else has changed the part's checksum table"};
    MarkBad(replica, why);
    return Fail(std::move(why));
  }
  Weigh(*replica, {.overwritten = file.overwritten()});
  if (!replica->suspect()) return {};
  Error why{ErrorCode::kNotReady, "the replica may be an old copy, until it has been compared with the others"};
  ReportDoubt(replica, why);
  return Fail(std::move(why));
}

void Trust::CheckOpened(Replica& replica, ReplicaFile& file) {
  Disk& disk = replica.disk;
  ReplicaSigns signs = SignsOf(file);
  const std::optional<LastWrite> last = disk.history().LastWriteOf(replica.name(), file.header().version);
  if (last && !file.Shows(*last).value_or(true)) signs.lacked = last->sequence;
  IndexEntry known;
  disk.index().Update(replica.name(), [&](IndexEntry& entry) {
    known = entry;
    entry.sequence = signs.sequence;
    entry.unverified = false;
  });
  signs.known_sequence = known.sequence;
  signs.cleaning_undone = known.unverified && file.dirty_regions().any() && file.header().version == known.version &&
                          !disk.index_file().WasChanged(replica.name());
  Weigh(replica, signs);
}

void Trust::DoubtTouched(Replica& replica) {
  const Replica::File file = replica.file();
  Weigh(replica, {.in_doubt = file && file->in_doubt(), .touched = true});
}

Result<WriteEffect> Trust::Apply(const Held& replica, ReplicaFile& file, const WriteJob& job, bool created) {
  Disk& disk = replica->disk;
  History& history = disk.history();
  const bool touches = !file.IsAnnounced(job.write);
  if (touches) history.Touch(replica->chunk);
  if (!created) history.WillWrite(replica->name(), file.header().version);
  Result<WriteEffect> applied = file.Apply(job.write, disk.intent(), &disk.direct_io());
  if (!applied && applied.error().code == ErrorCode::kCorrupt) {
    MarkDamaged(replica, applied.error());
    if (file.Mend(false).value_or(0) > 0) applied = file.Apply(job.write, disk.intent());
  }
  // The chunk was listed above as recently written. Undo that if the write has left no dirty region in the file.
  if (touches && file.dirty_regions().none()) history.Untouch(replica->chunk);
  if (!applied) return applied;
  // A newly created replica has no older copy, so its write needs no record.
  if (!created) history.Wrote(replica->name(), file.header().version, file.Trace(job.write, job.number));
  // Check whether another program has overwritten the file, but don't fail this write: the other replicas have it. If
  // the replica may be outdated, the next write triggers a recovery.
  (void)CheckTrusted(replica, file);
  if (!file.TakeLostWritten()) return applied;
  const MutexLock lock(mutex_);
  if (bad_.contains(replica.get())) to_repeat_.insert(replica->instance);
  return applied;
}

void Trust::ReportDoubt(const Held& replica, const Error& why) {
  pb::ReplicaReport report;
  {
    const MutexLock lock(mutex_);
    if (!replica->NeedRecovery()) return;
    report = ReportOfReplica(*replica);
    report.set_in_doubt(true);
    in_doubt_.insert_or_assign(replica.get(), report);
    // Don't report the replica twice. If it was reported as damaged, the metaserver starts a recovery anyway.
    if (!bad_.emplace(replica.get(), std::pair(report, why)).second) return;
  }
  LogInfo("{} needs a recovery: {}", replica->Describe(), why.message);
  if (sink_) sink_(report, why);
}

void Trust::Review(const Replica& replica) {
  const MutexLock lock(mutex_);
  const bool dropped = replica.Is(Standing::kDropped);
  if (!dropped && replica.needs_recovery() && !replica.Is(Standing::kSetAside)) return;
  in_doubt_.erase(&replica);
  if (dropped || !replica.Is(Standing::kBad | Standing::kDamaged)) bad_.erase(&replica);
}

std::vector<pb::ReplicaReport> Trust::InDoubt(const Disk& disk, size_t max) const {
  std::vector<pb::ReplicaReport> in_doubt;
  const MutexLock lock(mutex_);
  for (const auto& [replica, report] : in_doubt_) {
    if (in_doubt.size() < max && &replica->disk == &disk) in_doubt.push_back(report);
  }
  return in_doubt;
}

Trust::BadReports Trust::NextBadReports(size_t max, const std::function<bool(const pb::ReplicaReport&)>& wanted) {
  const MutexLock lock(mutex_);
  BadReports reports;
  auto next = bad_.upper_bound(last_reported_);
  for (size_t i = 0; i < bad_.size() && reports.size() < max; ++i, ++next) {
    if (next == bad_.end()) next = bad_.begin();
    last_reported_ = next->first;
    if (wanted(next->second.first)) reports.push_back(next->second);
  }
  return reports;
}

std::set<InstanceId> Trust::TakeReportsToRepeat() {
  const MutexLock lock(mutex_);
  return std::exchange(to_repeat_, {});
}

bool Trust::AllTrusted(const Disk& disk) const {
  const MutexLock lock(mutex_);
  return std::ranges::none_of(bad_, [&](const auto& entry) {
    const auto& [report, why] = entry.second;
    return &entry.first->disk == &disk && report.bad() && !report.damaged() && why.code != ErrorCode::kCorrupt &&
           why.code != ErrorCode::kNoReplica;
  });
}

}  // namespace shoal
