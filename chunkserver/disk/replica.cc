#include "chunkserver/disk/replica.h"

#include <fmt/format.h>

#include "chunkserver/disk/disk.h"

namespace shoal {
namespace {

// On destruction, calls the waiters of the write jobs in `jobs` with an error. Declare it before a lock guard, so that
// the callbacks run after the lock is released.
struct Refusal {
  ~Refusal() {
    for (const auto& job : jobs) {
      for (auto& waiter : job->waiters) waiter(Fail(code, why));
    }
  }
  ErrorCode code = ErrorCode::kNotReady;
  const char* why = "the chunk is being recovered";
  WriteJobs jobs{};
};

std::unexpected<Error> OtherVersion(ChunkVersion own, ChunkVersion wanted) {
  return Fail(ErrorCode::kVersionMismatch, fmt::format("the replica has version {}, not {}", own.value, wanted.value));
}

}  // namespace

Replica::Replica(ChunkId chunk_id, InstanceId instance_id, Disk& on_disk, ChunkVersion version)
    : chunk(chunk_id), instance(instance_id), disk(on_disk) {
  state_.version = version;
  state_.standing = Standing::kUnwritten;
}

// Unless this process has synced the replica, an earlier process's writes to it and its file name may not be durable.
// So both start out as unsynced.
Replica::Replica(Disk& on_disk, const IndexEntry& entry)
    : chunk(entry.chunk), instance(entry.instance), disk(on_disk), part(entry.part().number) {
  state_.version = entry.version;
  state_.changes = entry.synced ? 0 : 1;
  state_.name_synced = entry.synced;
  if (entry.ordered) state_.order.StartAt(entry.version, entry.numbering, entry.applied);
  if (!entry.is_part) state_.order.RaiseFence(entry.fence);
}

std::string Replica::Describe() const {
  const std::string which = part ? fmt::format(" part {}", part.load()) : "";
  return fmt::format("chunk {:016x}{} instance {:x} in {}", chunk.value, which, instance.value, disk.path());
}

// ---- queries ----

bool Replica::suspect() const { return part == 0 && disk.history().suspects().Has(name()); }

Standing::Bits Replica::standing() const {
  return state_.standing | (suspect() ? Standing::kSuspect : 0) | (part ? Standing::kPart : 0);
}

Status Replica::Permit(ReplicaUse use, ChunkVersion version, bool open) const {
  const Standing::Bits against = standing() & Obstacles(use);
  if (against & (Standing::kUnwritten | Standing::kDropped | Standing::kSetAside))
    return Fail(ErrorCode::kNoReplica, fmt::format("this server has no replica of chunk {:016x}", chunk.value));
  if (against & Standing::kBad) return Fail(state_.why_bad);
  if (open && !state_.file) return Fail(ErrorCode::kWouldBlock);
  if (version && state_.version != version) return OtherVersion(state_.version, version);
  if (against & Standing::kPart)
    return Fail(ErrorCode::kNotPermitted, "it is a part of a coded chunk, which never changes");
  if (against) return Fail(ErrorCode::kChainFailed, "the replica may be an old copy, and needs a recovery");
  return {};
}

bool Replica::Is(Standing::Bits any) const {
  const MutexLock lock(mutex_);
  return (standing() & any) != 0;
}

Status Replica::Check(ReplicaUse use, ChunkVersion version) const {
  const MutexLock lock(mutex_);
  return Permit(use, version, false);
}

Result<Replica::File> Replica::FileFor(ReplicaUse use, ChunkVersion version) {
  const MutexLock lock(mutex_);
  state_.used = true;
  TRY(Permit(use, version, true));
  return state_.file;
}

Replica::File Replica::file() const {
  const MutexLock lock(mutex_);
  return state_.file;
}

ChunkVersion Replica::version() const {
  const MutexLock lock(mutex_);
  return state_.version;
}

Replica::Position Replica::position() const {
  const MutexLock lock(mutex_);
  return {state_.order.known(), state_.order.numbering(), state_.order.applied()};
}

// ---- the replica's file ----

void Replica::Stage(File temporary) {
  const MutexLock lock(mutex_);
  state_.file = std::move(temporary);
}

void Replica::Opened(File file) {
  const MutexLock lock(mutex_);
  const ChunkVersion version = state_.version = file->header().version;
  state_.file = std::move(file);
  disk.index().Update(name(), [&](IndexEntry& entry) { entry.version = version; });
}

void Replica::Created(File file, bool name_synced) {
  const MutexLock lock(mutex_);
  state_.version = file->header().version;
  state_.file = std::move(file);
  state_.standing &= ~Standing::kUnwritten;
  state_.name_synced = name_synced;
}

void Replica::LearnVersion(ChunkVersion version) {
  const MutexLock lock(mutex_);
  if (!state_.version) state_.version = version;
}

Replica::Eviction Replica::Evict(bool has_io, bool even_unsynced) {
  const MutexLock lock(mutex_);
  if (!state_.file) return {};
  const bool used = std::exchange(state_.used, false) || state_.file.use_count() > 1 || state_.applying;
  const bool unsynced = state_.file->unsynced() && state_.changes != state_.synced_changes;
  if (used || !has_io || (unsynced && !even_unsynced)) return {true, unsynced};
  return {true, unsynced, std::exchange(state_.file, nullptr)};
}

Replica::File Replica::TakeFile() {
  const MutexLock lock(mutex_);
  return std::exchange(state_.file, nullptr);
}

bool Replica::PutToRest() {
  const MutexLock lock(mutex_);
  const State& s = state_;
  const std::optional<WriteOrder::Rest> rest = s.order.AtRest();
  if (s.standing || s.needs_recovery || s.all_in_doubt || s.applying || s.raising || !rest) return false;
  // If the file may have been replaced by an old copy, its version may differ from the one in `s.order`. An index entry
  // can't hold both versions, so this object must stay in memory.
  if (s.order.known() && suspect()) return false;
  const bool synced = s.changes == s.synced_changes && s.name_synced;
  const bool ordered = s.order.known();
  disk.index().Update(name(), [&](IndexEntry& entry) {
    entry.synced = synced;
    if (entry.is_part) return;
    entry.ordered = ordered;
    entry.numbering = rest->numbering;
    entry.applied = rest->applied;
    entry.fence = rest->fence;
  });
  return true;
}

bool Replica::was_only_read() const {
  const MutexLock lock(mutex_);
  return state_.synced_changes == 0 && state_.changes == (state_.name_synced ? 0 : 1) && state_.file.use_count() <= 1;
}

// ---- writes ----

void Replica::StartOrder(uint64_t numbering, uint64_t applied) {
  const MutexLock lock(mutex_);
  state_.order.StartAt(state_.version, numbering, applied);
}

Result<Replica::Admitted> Replica::Admit(const WriteTicket& ticket, WriteOperation& write, const Requester& who,
                                         FunctionRef<Status(bool creates)> granted,
                                         std::function<void(const Status&)> done) {
  const MutexLock lock(mutex_);
  const bool creates = (state_.standing & Standing::kUnwritten) != 0;
  TRY(Permit(ReplicaUse::kAdmit, ticket.version, !creates));
  if (!ticket.version) return OtherVersion(state_.version, ticket.version);
  TRY(granted(creates));
  TRY_ASSIGN(WriteOrder::Admission admission, state_.order.Admit(ticket, std::move(write)));
  Admitted admitted{std::move(admission)};
  if (!admitted.job) return admitted;
  if (admitted.job->waiters.empty()) admitted.job->requester = who;
  admitted.job->waiters.push_back(std::move(done));
  admitted.starts = !state_.applying && !state_.order.idle();
  state_.applying |= admitted.starts;
  return admitted;
}

bool Replica::IsWaiting(const std::shared_ptr<WriteJob>& job) const {
  const MutexLock lock(mutex_);
  return state_.order.IsWaiting(job);
}

bool Replica::GiveUp(const std::shared_ptr<WriteJob>& job) {
  const MutexLock lock(mutex_);
  return state_.order.GiveUp(job);
}

std::shared_ptr<WriteJob> Replica::NextWrite() {
  std::vector<Callback> idle;
  {
    const MutexLock lock(mutex_);
    if (std::shared_ptr<WriteJob> job = state_.order.Next()) return job;
    state_.applying = false;
    idle.swap(state_.idle_waiters);
  }
  for (auto& callback : idle) callback();
  return nullptr;
}

WriteJobs Replica::UpcomingWrites(size_t most) const {
  const MutexLock lock(mutex_);
  return state_.order.Upcoming(most);
}

// Records that a write has ended, and marks the replica as needing a sync. A write that failed for lack of space counts
// too: it may be partly in the file, and the start after a clean shutdown assumes that all replicas are synced. After
// an I/O error no sync is needed, because the replica is no longer used.
WriteJobs Replica::Applied(const std::shared_ptr<WriteJob>& job, const Status& status) {
  const MutexLock lock(mutex_);
  const bool stays_good = status || IsScarcity(status.error().code) || status.error().code == ErrorCode::kCorrupt;
  if (stays_good && !(state_.standing & Standing::kUnwritten)) {
    ++state_.changes;
    state_.writer = job->requester;
    if (status) state_.bytes += job->write.payload.size();
    disk.AddDirty(shared_from_this());
  }
  return state_.order.Applied(job, status);
}

void Replica::Edited() {
  const MutexLock lock(mutex_);
  if (state_.standing & Standing::kUnwritten) return;
  ++state_.changes;
  disk.AddDirty(shared_from_this());
}

bool Replica::WhenIdle(Callback idle) {
  const MutexLock lock(mutex_);
  if (state_.applying) state_.idle_waiters.push_back(std::move(idle));
  return state_.applying;
}

// ---- syncs ----

Replica::Unsynced Replica::unsynced() const {
  const MutexLock lock(mutex_);
  const State& s = state_;
  return {s.changes != s.synced_changes,   !s.name_synced, s.changes, s.bytes, s.order.applied(), s.file,
          std::chrono::steady_clock::now()};
}

uint64_t Replica::unsynced_bytes() const {
  const MutexLock lock(mutex_);
  return state_.bytes - state_.synced_bytes;
}

void Replica::NoteSynced(uint64_t changes, uint64_t bytes) {
  state_.name_synced = !(state_.standing & Standing::kUnwritten);
  state_.synced_changes = std::max(state_.synced_changes, changes);
  state_.synced_bytes = std::max(state_.synced_bytes, bytes);
  if (state_.synced_changes == state_.changes) disk.RemoveDirty(*this);
  disk.AddCleanable(shared_from_this());
}

void Replica::Synced(const Unsynced& covered) {
  const MutexLock lock(mutex_);
  disk.SyncedSince(*this, covered.at);
  NoteSynced(covered.changes, covered.bytes);
}

void Replica::SyncedBeforeStart() {
  const MutexLock lock(mutex_);
  if (!state_.name_synced && !state_.order.known()) NoteSynced(1, 0);
}

bool Replica::BeginTurn() {
  const MutexLock lock(mutex_);
  return !std::exchange(state_.awaits_turn, true);
}

void Replica::EndTurn() {
  const MutexLock lock(mutex_);
  state_.awaits_turn = false;
}

Requester Replica::writer() const {
  const MutexLock lock(mutex_);
  return state_.writer;
}

// ---- health ----

bool Replica::SetBad(const Error& why) {
  const MutexLock lock(mutex_);
  if (state_.standing & (Standing::kBad | Standing::kDropped)) return false;
  state_.standing |= Standing::kBad;
  state_.why_bad = why;
  disk.index().Update(name(), [](IndexEntry& entry) { entry.bad = true; });
  disk.LoseDirty(*this, why);
  return true;
}

bool Replica::SetDamaged() {
  const MutexLock lock(mutex_);
  if (state_.standing & (Standing::kBad | Standing::kDropped | Standing::kDamaged)) return false;
  state_.standing |= Standing::kDamaged;
  disk.damaged().Add({name()});
  return true;
}

bool Replica::NeedRecovery() {
  const MutexLock lock(mutex_);
  if (standing() & (Obstacles(ReplicaUse::kRecover) | Standing::kSetAside)) return false;
  // A replica that knows the number of its last write was created or recovered by this process, so no crash can have
  // cost it a write. Such a replica needs no recovery, unless its file may have been replaced by an old copy.
  if (state_.order.known() && !suspect()) return false;
  return state_.needs_recovery = true;
}

bool Replica::needs_recovery() const {
  const MutexLock lock(mutex_);
  return state_.needs_recovery;
}

void Replica::DoubtAll() {
  const MutexLock lock(mutex_);
  state_.all_in_doubt = true;
}

bool Replica::all_in_doubt() const {
  const MutexLock lock(mutex_);
  return state_.all_in_doubt;
}

// ---- recovery and deletion ----

Status Replica::Freeze(ChunkVersion least, uint64_t lease) {
  Refusal refusal;
  const MutexLock lock(mutex_);
  TRY(Permit(ReplicaUse::kRecover, {}, false));
  if (state_.version < least) return OtherVersion(state_.version, least);
  state_.order.RaiseFence(lease);
  refusal.jobs = state_.order.Freeze();
  return {};
}

Result<bool> Replica::BeginRaise(ChunkVersion version) {
  Refusal refusal;
  const MutexLock lock(mutex_);
  TRY(Permit(ReplicaUse::kRecover, {}, false));
  if (state_.version > version) return OtherVersion(state_.version, version);
  // If this request is a retry and the version is already raised, do nothing. Raising it again would restart the
  // numbering of writes, and writes of the new version may have arrived since.
  if (state_.version == version && state_.order.known() && !state_.order.frozen()) return false;
  if (std::exchange(state_.raising, true)) return Fail(ErrorCode::kNotReady, "another recovery is setting the version");
  refusal.jobs = state_.order.Freeze();
  return true;
}

void Replica::Raised(ChunkVersion version, uint64_t lease, bool whole) {
  const MutexLock lock(mutex_);
  state_.version = version;
  disk.index().Update(name(), [&](IndexEntry& entry) { entry.version = version; });
  state_.standing &= ~(Standing::kSetAside | (whole ? Standing::kDamaged : 0));
  if (!(state_.standing & Standing::kDamaged)) disk.damaged().Remove(name());
  disk.history().suspects().Remove(name());
  state_.needs_recovery = state_.all_in_doubt = false;
  NoteSynced(state_.changes, state_.bytes);
  state_.order.Start(version);
  state_.order.RaiseFence(lease);
}

void Replica::EndRaise() {
  const MutexLock lock(mutex_);
  state_.raising = false;
}

bool Replica::SetAside(ChunkVersion most) {
  Refusal refusal{ErrorCode::kNoReplica, "the replica is being deleted"};
  const MutexLock lock(mutex_);
  if (most && state_.version > most) return false;
  state_.standing |= Standing::kSetAside;
  disk.RemoveDirty(*this);
  refusal.jobs = state_.order.Freeze();
  return true;
}

void Replica::EndSetAside() {
  const MutexLock lock(mutex_);
  state_.standing &= ~Standing::kSetAside;
}

void Replica::Drop() {
  Refusal refusal{ErrorCode::kNoReplica, "the replica is being deleted"};
  const MutexLock lock(mutex_);
  state_.standing |= Standing::kDropped;
  refusal.jobs = state_.order.Freeze();
}

}  // namespace shoal
