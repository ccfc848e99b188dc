#include "metaserver/recovery/recovery.h"

#include <algorithm>

#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "common/proto/control.pb.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/events/journal.h"
#include "metaserver/events/paths.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/registry/room.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kRaiseTimeout = 60s;  // making a replica equal to the source may copy a whole chunk
constexpr Duration kAttemptTime = 25s;
constexpr int kAttempts = 5;  // each attempt may find that its source replica is unreadable
// The delay before answering that no replica is usable. It slows down callers, which retry at once.
constexpr Duration kHopelessPause = 200ms;
constexpr Duration kLately = 5s;
const size_t kMaxFailed = TestCap<size_t>(10000, 8);

}  // namespace

RecoveryRequest RecoveryOfInDoubt(const pb::ReplicaReport& replica) {
  RecoveryRequest request;
  request.chunk = ChunkId(replica.chunk());
  request.version = replica.version();
  request.bad = InstanceId(replica.instance());
  request.damaged = true;
  request.for_write = false;
  return request;
}

bool Recovery::Raising(ChunkId chunk) const {
  auto it = running_.find(chunk);
  return it != running_.end() && it->second->raising;
}

bool Recovery::FailedLately(ChunkId chunk) const {
  auto it = failed_.find(chunk);
  return it != failed_.end() && std::chrono::steady_clock::now() - it->second < kLately;
}

void Recovery::NoteEnd(ChunkId chunk, bool failed) {
  failed_.erase(chunk);
  if (!failed) return;
  auto now = std::chrono::steady_clock::now();
  if (failed_.size() >= kMaxFailed) std::erase_if(failed_, [&](const auto& f) { return now - f.second >= kLately; });
  failed_[chunk] = now;
}

void Recovery::Hurry(Run& run) {
  if (!std::exchange(run.batched, false)) return;
  for (uint32_t server : run.batched_to) servers_.batches().Hurry(server);
}

Task<Status> Recovery::WaitFor(ChunkId chunk) {
  auto it = running_.find(chunk);
  if (it == running_.end()) co_return Status();
  std::shared_ptr<Run> run = it->second;
  Hurry(*run);
  co_await run->done.Wait();
  co_return Status();
}

Task<Status> Recovery::Recover(RecoveryRequest request, bool* cramped) {
  for (;;) {
    auto it = running_.find(request.chunk);
    if (it == running_.end()) break;
    std::shared_ptr<Run> first = it->second;
    if (first->conversion && !MUTATED("convert:cancel")) {
      first->conversion->cancelled = true;
      background_.Changed();
    }
    Hurry(*first);
    co_await first->done.Wait();
    const bool brings_news = request.bad || request.extra || request.recall || request.accept_old;
    if (!first->status && !brings_news) co_return first->status;
  }
  auto run = std::make_shared<Run>(background_.loop());
  run->batched = request.batched;
  running_[request.chunk] = run;
  run->status = co_await RunAll(request, run);
  running_.erase(request.chunk);
  NoteEnd(request.chunk, !run->status);
  if (cramped) *cramped = run->cramped;
  run->done.WakeAll();
  co_return run->status;
}

Task<Status> Recovery::Convert(Conversion conversion) {
  RecoveryRequest unfreeze{.chunk = conversion.chunk, .version = conversion.version, .for_write = false};
  if (Running(conversion.chunk)) co_return Fail(ErrorCode::kBusy, "the chunk is being recovered");
  // The run's status stays ok, so that callers who wait for it don't inherit the conversion's error.
  auto run = std::make_shared<Run>(background_.loop());
  run->conversion = Converter::Control();
  Converter::Control& control = *run->conversion;
  running_[conversion.chunk] = run;
  Status converted = co_await converter_.Convert(std::move(conversion), &control);
  running_.erase(unfreeze.chunk);
  run->done.WakeAll();
  unfreeze.bad = control.outvoted;
  // A failed conversion has left writes stopped on the replicas, and a recovery resumes them. Put that off while a
  // server is absent, unless a replica was found bad, since the recovery would exclude that server's replica.
  const bool all_live = std::ranges::all_of(control.frozen, [this](ServerId s) { return servers_.IsLive(s.value); });
  if (!converted && !control.frozen.empty() && (all_live || unfreeze.bad)) {
    // If a waiting Recover call cancelled the conversion, let its request go first.
    if (control.cancelled && !unfreeze.bad) co_await background_.loop().Yield();
    (void)co_await Recover(unfreeze);  // if this fails, the next reader or writer recovers the chunk
  }
  co_return converted;
}

Status Recovery::NeedReplicas(View& view, ChunkId chunk, const pb::ChunkRecord& record) {
  const auto run = running_.find(chunk);
  if (!IsCoded(record) && (run == running_.end() || !run->second->conversion)) return {};
  if (view.again()) return Fail(ErrorCode::kStale, "the chunk has been coded since");
  const RecoveryRequest request{.chunk = chunk, .version = record.version()};
  return view.Require([this, request] { return Recover(request); });
}

Task<Status> Recovery::RunAll(RecoveryRequest request, std::shared_ptr<Run> run) {
  // After a metadata restore, wait until the servers have reported their replicas. Recording a pending version earlier
  // would keep newer replicas on those servers from being adopted.
  while (!life_.reconciled && !background_.stopping()) co_await background_.WaitForChange();
  Status status;
  for (int i = 0; i < kAttempts; i++) {
    if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    status = co_await Attempt(&request, run.get());
    run->raising = false;
    if (status || status.error().code != ErrorCode::kNotReady) break;
    co_await background_.WaitForChange();
  }
  if (!status) {
    if (status.error().code != ErrorCode::kNotFound) {  // kNotFound only means that the chunk was deleted
      journal_.Note({.kind = EventKind::kRecoveryFailed,
                     .text = fmt::format("chunk {:016x} could not be recovered: {}", request.chunk.value,
                                         ToString(status.error())),
                     .chunk = request.chunk});
    }
    if (status.error().code == ErrorCode::kUnavailable) co_await background_.loop().Sleep(kHopelessPause);
  }
  co_return status;
}

Task<Status> Recovery::Attempt(const RecoveryRequest* request, Run* run) {
  if (run->batched) co_await turnstile_.Pass();
  Plan plan;
  plan.deadline = std::chrono::steady_clock::now() + kAttemptTime;
  plan.run = run;
  plan.accept_old = request->accept_old;
  auto intent = [&](View& view) { return Intent(view, *request, &plan); };
  CO_TRY(co_await driver_.Execute(intent, CommitLevel::kDurable));
  if (plan.thaw) co_return co_await converter_.Thaw(request->chunk);
  if (plan.done) co_return Status();
  FAULT_POINT("version-raise:intended");
  if (run->batched) co_await turnstile_.Pass();
  if (run->batched) {
    run->batched_to.assign(1, request->extra_server);
    for (const Member& m : plan.members) run->batched_to.push_back(m.replica.server());
  }

  Status done = co_await Carry(&plan, request);
  if (!done && done.error().code == ErrorCode::kUnavailable) servers_.NeedHolders(plan.record);
  if (!done && (plan.untouched || plan.outdated)) {
    auto withdraw = [&](View& view) { return Withdraw(view, request->chunk, plan); };
    CO_TRY(co_await driver_.Execute(withdraw));
  }
  if (!done) co_return done;
  NoteLost(request->chunk, plan);
  damage_.outdated.erase(request->chunk);
  counters_.recoveries.Add();
  if (!IsRoutine(*request, plan)) NoteRaise(request->chunk, plan);
  co_return Status();
}

// Returns whether the recovery only added a small, batched copy and excluded at most the replicas that it replaces. No
// event is logged for that: the copy and the removal have their own events, and there may be millions.
bool Recovery::IsRoutine(const RecoveryRequest& request, const Plan& plan) const {
  return request.batched && request.extra && std::ranges::all_of(plan.members, [&](const Member& m) {
           if (!m.left_out) return true;
           return request.surplus ? m.replica.instance() == request.surplus.value : servers_.IsGone(m.replica.server());
         });
}

void Recovery::NoteRaise(ChunkId chunk, const Plan& plan) const {
  std::string kept, left;
  uint64_t cause = journal_.About(chunk);
  for (const Member& m : plan.members) {
    std::string& list = m.left_out ? left : kept;
    list += (list.empty() ? "" : ", ") + servers_.NameOf(m.replica.server());
    if (!m.left_out) continue;
    bool dead = m.outcome == Outcome::kDead;
    list += dead                                   ? " (dead)"
            : m.error.code == ErrorCode::kInternal ? ""
                                                   : fmt::format(" ({})", ErrorName(m.error.code));
    if (dead) cause = journal_.About(ServerId(m.replica.server()));
  }
  journal_.Note({.kind = EventKind::kVersionRaised,
                 .text = fmt::format("chunk {:016x}: version {} on {}{}{}", chunk.value, plan.new_version, kept,
                                     left.empty() ? "" : ", without ", left),
                 .chunk = chunk,
                 .cause = cause});
}

void Recovery::NoteOldSource(ChunkId chunk, InodeId file, const Member& source) const {
  journal_.Note({.kind = EventKind::kDiskChanged,
                 .text = fmt::format("chunk {:016x} may have lost its latest writes: the copy on {} may be old, and "
                                     "no better one is left; to name its file: find MOUNT -inum {}",
                                     chunk.value, servers_.NameOf(source.replica.server()), file.value),
                 .chunk = chunk,
                 .inode = file,
                 .server = ServerId(source.replica.server())});
}

Task<void> Recovery::NotePowerCut(ChunkId chunk, InodeId file, std::string what) {
  const std::string name = co_await DescribeFile(driver_, store_, file, kRootInode);
  journal_.Note({.kind = EventKind::kUnsyncedLost, .text = name + what, .chunk = chunk, .inode = file});
}

// Runs a recovery from the point where its pending version is stored until the new record is durable.
Task<Status> Recovery::Carry(Plan* plan, const RecoveryRequest* request) {
  co_await FreezeAll(plan, request);
  FAULT_POINT("version-raise:all-frozen");
  if (plan->run->batched) co_await turnstile_.Pass();
  SiftRetired(plan);
  co_await AwaitVerdicts(plan);
  plan->run->raising = true;
  CO_TRY(co_await RaiseAll(plan, request));
  FAULT_POINT("version-raise:all-set");
  if (plan->run->batched) co_await turnstile_.Pass();
  LeaveOutFull(*request, plan);
  LeaveOutSurplus(*request, plan);
  LeaveOutRivals(plan);
  auto commit = [&](View& view) { return Commit(view, *request, *plan); };
  CO_TRY(co_await driver_.Execute(commit, CommitLevel::kDurable));
  FAULT_POINT("version-raise:committed");
  if (plan->run->batched) co_await turnstile_.Pass();
  co_return Status();
}

Status Recovery::Withdraw(View& view, ChunkId chunk, const Plan& plan) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record || record->pending_version() != plan.new_version) return {};
  auto* changed = view.MutableChunk(chunk);
  if (pb::ReplicaRecord* outdated = MutableRetired(view, chunk, *changed, plan.outdated)) outdated->clear_digest();
  if (!plan.untouched) return {};
  changed->clear_pending_version();
  changed->set_lease(plan.lease_before);  // the new fencing token has locked out no writer
  return {};
}

Status Recovery::Intent(View& view, const RecoveryRequest& request, Plan* plan) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(request.chunk));
  if (!record) return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} no longer exists", request.chunk.value));
  plan->thaw = IsCoded(*record) && request.for_write && record->version() <= request.version;
  plan->done = IsCoded(*record);
  if (plan->done) return {};
  const bool has_bad = request.bad && FindReplica(*record, request.bad) && record->version() <= request.version;
  // Refuse a second replica on one server. Repair and the balancer may both have made a copy there.
  const pb::ReplicaRecord* there = request.extra ? ReplicaOn(*record, ServerId(request.extra_server)) : nullptr;
  if (there && there->instance() != request.surplus.value) {
    return Fail(ErrorCode::kExists,
                fmt::format("server {} already has a replica of chunk {:016x}", there->server(), request.chunk.value));
  }
  bool nothing_bad = request.bad && !has_bad;
  std::vector<Member> retired = RetiredMembers(request, *record);
  plan->done = request.recall && retired.empty() && record->lost_blocks().empty();
  if (plan->done) return {};
  if (!request.extra && !request.recall && !has_bad && (nothing_bad || record->version() > request.version) &&
      (nothing_bad || !record->pending_version())) {
    plan->done = true;
    return {};
  }
  if (request.for_write) {
    TRY(servers_.CheckEnoughToWrite(record->copies()));
  }
  // Count only the replica that this recovery is to exclude as bad. Others that were reported may still turn out
  // usable.
  plan->bad = request.damaged || (request.absent && KeptDigest(life_, *record)) ? InstanceId() : request.bad;
  auto facts_of = [&, now = BootNow()](const pb::ReplicaRecord& r) {
    return ReplicaFacts{servers_.PresenceOf(r.server(), now),
                        r.instance() == plan->bad.value ? Integrity::kBad : Integrity::kGood};
  };
  TRY_ASSIGN(plan->fresh, IsFresh(view, request.chunk, *record));
  if (retired.empty() && !plan->fresh && !Redundancy(*record, facts_of).recoverable()) {
    servers_.NeedHolders(*record);
    return Fail(ErrorCode::kUnavailable, fmt::format("no replica of chunk {:016x} is live", request.chunk.value));
  }
  TRY_ASSIGN(plan->lease, view.NewLease());
  TRY_ASSIGN(plan->order, view.NewOrder());
  auto* changed = view.MutableChunk(request.chunk);
  plan->untouched = changed->pending_version() == 0;
  plan->resumes = !plan->untouched;
  plan->new_version = std::max({changed->version(), changed->pending_version(), VersionFloor(life_)}) + 1;
  changed->set_pending_version(plan->new_version);
  plan->lease_before = changed->lease();
  changed->set_lease(plan->lease);
  plan->record = *changed;
  plan->members.clear();
  plan->members.reserve(changed->replicas().size() + retired.size() + 1);  // + 1 for a new copy (`request.extra`)
  plan->done = false;
  for (const pb::ReplicaRecord& r : changed->replicas()) plan->members.push_back({.replica = r});
  plan->members.insert(plan->members.end(), retired.begin(), retired.end());
  return {};
}

// Decides which replicas stay, and brings them to the new version.
Task<Status> Recovery::RaiseAll(Plan* plan, const RecoveryRequest* request) {
  CO_TRY_ASSIGN(const CopyVerdict verdict, ChooseMembers(request->chunk, plan));
  plan->doubtful = verdict.doubtful;
  plan->mismatch = verdict.mismatch;
  if (verdict.outcome == CopyVerdict::Outcome::kPlaceAnew) {
    // No replica has any data, so record that writes may be lost. That makes clients read back their unsynced writes,
    // so skip it if the only writer has crashed without any acknowledged write.
    if (!request->interrupted || plan->record.writers_size() > 1) NoteDoubt(request->chunk, plan->record);
    if (plan->record.written()) plan->nonzero_end = 0;
    co_return Status();  // the commit chooses the new replicas
  }
  // Is any replica on a dead server that is expected back? It may have blocks that the live replicas lack.
  const bool away = std::ranges::any_of(plan->members, [this](const Member& m) {
    return servers_.IsDead(m.replica.server()) && !servers_.IsGone(m.replica.server());
  });
  Member* source = &plan->members[verdict.source];
  if (request->extra) {
    Member extra;
    extra.replica.set_server(request->extra_server);
    extra.replica.set_instance(request->extra.value);
    extra.frozen.set_exists(true);
    plan->members.push_back(std::move(extra));
    source = &plan->members[verdict.source];
  }
  if (source->frozen.version() <= VersionFloor(life_)) plan->restored_version = source->frozen.version();
  ChooseTrust(request->chunk, *source, away, plan);
  if (plan->doubtful) NoteDoubt(request->chunk, plan->record);
  plan->from_suspect = IsSuspect(source->holds);
  // What an old copy lacks may come back with a better one, and restored metadata does not know the later writes. In
  // both cases the file keeps its size.
  plan->seeks_end =
      (plan->doubtful || plan->resumes) && !plan->from_suspect && !plan->restored_version && plan->record.written();
  CO_TRY_ASSIGN(source, co_await RaiseSource(plan, request, source));
  missing_blocks_.erase(request->chunk);
  if (verdict.may_be_old) NoteOldSource(request->chunk, InodeId(plan->record.inode()), *source);
  TaskGroup group(background_.loop());
  for (Member& m : plan->members) {
    if (!m.left_out && &m != source) group.Spawn(RaiseOne(plan, request->chunk, &m, source));
  }
  co_await group.Join();
  co_return JudgeUnraised(*request, *source, plan);
}

// Records that the chunk may have lost unsynced writes, under a transaction number above any that its writers have
// seen. Call before the first replica gets the new version. From then on that replica looks complete, both to a
// client's sync and to the next attempt.
void Recovery::NoteDoubt(ChunkId chunk, const pb::ChunkRecord& record) {
  damage_.AddDoubt({TxnId(commit_.submitted().value + 1), chunk, InodeId(record.inode())});
}

// Handles the replicas that failed to get the new version: either excludes them, or returns kNotReady so that the
// recovery is retried.
Status Recovery::JudgeUnraised(const RecoveryRequest& request, const Member& source, Plan* plan) const {
  for (const Member& m : plan->members) {
    // If copying from the source failed, retry rather than exclude the replica that was copying, which may be the last
    // good one. If the source is bad, its own server has noticed, and reports that in the next attempt.
    // Also retry if the source died while a removed replica was rejoining, since that one would get no second chance.
    const bool source_has_died = m.retired && !servers_.IsLive(source.replica.server());
    if (m.left_out || m.raised || (m.error.code != ErrorCode::kChainFailed && !source_has_died)) continue;
    return Fail(ErrorCode::kNotReady, fmt::format("chunk {:016x}: server {} can't be used as the source: {}",
                                                  request.chunk.value, source.replica.server(), ToString(m.error)));
  }
  for (Member& m : plan->members) {
    if (m.left_out || m.raised) continue;
    bool is_extra = m.retired || (request.extra && m.replica.instance() == request.extra.value);
    // Exclude a replica on a full disk at once. Retrying would only make writers wait, and the source has all the data.
    bool hopeless = IsReplicaError(m.error.code) || m.error.code == ErrorCode::kNoSpace;
    if (!is_extra && !hopeless && !servers_.IsDead(m.replica.server())) {
      return Fail(ErrorCode::kNotReady, fmt::format("recovering chunk {:016x} on server {}: {}", request.chunk.value,
                                                    m.replica.server(), ToString(m.error)));
    }
    m.left_out = true;
    if (!is_extra && !hopeless) m.outcome = Outcome::kDead;
    LogWarning("chunk {:016x}: going on without the replica on server {}: {}", request.chunk.value, m.replica.server(),
               ToString(m.error));
  }
  return {};
}

Task<void> Recovery::CopyTo(const Plan* plan, ChunkId chunk, Member* member, const Member* source) {
  const ServerEntry* from = servers_.registry().Find(ServerId(source->replica.server()));
  pb::ReplicateRequest request;
  request.set_chunk(chunk.value);
  request.set_version(plan->new_version);
  request.set_instance(member->replica.instance());
  request.set_source(from ? from->address : "");
  request.set_source_instance(source->replica.instance());
  request.mutable_lost_blocks()->Add(plan->lost.begin(), plan->lost.end());
  request.set_order(plan->order);
  Result<pb::ReplicateResponse> done =
      co_await servers_.Call<pb::ReplicateResponse>(member->replica.server(), pb::REPLICATE, request, kRaiseTimeout);
  member->raised = done.has_value();
  if (!done) member->error = done.error();
}

// Decides whether to take blocks from replicas whose server was killed, and whether to give up on blocks that are good
// nowhere. Such replicas are trusted only after an earlier recovery has failed to find the blocks on the others.
void Recovery::ChooseTrust(ChunkId chunk, const Member& source, bool away, Plan* plan) const {
  const bool killed = std::ranges::any_of(
      plan->members, [&](const Member& m) { return &m != &source && !m.left_out && m.holds == Holds::kCached; });
  plan->trusting = killed && missing_blocks_.contains(chunk);
  plan->doubtful |= plan->trusting;
  plan->accept_lost = !away && (!killed || plan->trusting || IsInDoubt(source.holds));
}

void Recovery::FillOthers(const Plan& plan, const Member& member, const Member* source,
                          pb::SetVersionRequest* request) const {
  uint32_t sure = 0;
  enum Trust { kCertain, kKilled, kRebooted, kBad };
  auto trust = [](const Member& m) {
    // Rank bad and possibly outdated replicas last. A block from them is used only if it is exactly the missing one.
    if (m.outcome == Outcome::kBad || IsSuspect(m.holds)) return kBad;
    return m.holds == Holds::kAll ? kCertain : m.holds == Holds::kCached ? kKilled : kRebooted;
  };
  for (Trust class_of : {kCertain, kKilled, kRebooted, kBad}) {
    for (const Member& m : plan.members) {
      const ServerEntry* entry = servers_.registry().Find(ServerId(m.replica.server()));
      bool asked = m.outcome == Outcome::kBad ||
                   (m.outcome == Outcome::kFrozen && m.frozen.exists() && (!m.left_out || m.frozen.failed()));
      if (&m == &member || &m == source || !asked || !entry || trust(m) != class_of) continue;
      pb::Replica* other = request->add_others();
      other->set_server(m.replica.server());
      other->set_instance(m.replica.instance());
      other->set_address(entry->address);
      // If `member` may itself have lost unsynced writes, the other replicas in that state are no worse, and count as
      // reliable too.
      sure += class_of == kCertain || (class_of != kBad && IsInDoubt(member.holds)) ||
              (class_of == kKilled && plan.trusting);
    }
  }
  request->set_sure_others(sure);
}

void Recovery::NoteLost(ChunkId chunk, const Plan& plan) {
  if (damage_.lost_blocks.erase(chunk) && plan.lost.empty()) {
    for (const Member& m : plan.members) damage_.healed.emplace_back(m.replica.instance());
  }
  if (!plan.lost.empty()) damage_.AddLost(chunk, {plan.lost.begin(), plan.lost.end()});
}

Task<void> Recovery::RaiseOne(Plan* plan, ChunkId chunk, Member* member, const Member* source) {
  if (source && !member->frozen.exists()) {  // the replica does not exist yet, so copy all of it
    co_await CopyTo(plan, chunk, member, source);
    co_return;
  }
  const ServerEntry* from = source ? servers_.registry().Find(ServerId(source->replica.server())) : nullptr;
  uint32_t server = member->replica.server();
  const bool first = !source || !source->raised;
  pb::SetVersionRequest request;
  request.set_chunk(chunk.value);
  request.set_old_version(member->frozen.version() ? member->frozen.version() : plan->record.version());
  request.set_new_version(plan->new_version);
  request.set_instance(member->replica.instance());
  if (source) {
    request.set_source(from ? from->address : "");
    request.set_source_instance(source->replica.instance());
    if (first) request.set_source_version(source->frozen.version());
    request.mutable_lost_blocks()->Add(plan->lost.begin(), plan->lost.end());
  }
  request.set_accept_lost(plan->accept_lost);
  request.set_await_others(plan->mismatch == CopyVerdict::Mismatch::kAwaitWitness);
  FillOthers(*plan, *member, source, &request);
  FillRetired(*plan, &request);
  request.set_verify(!plan->record.lost_blocks().empty() || member->retired);
  request.set_table_is_current(member->verified() || plan->mismatch == CopyVerdict::Mismatch::kRefuse);
  request.set_want_digest(first);
  request.set_want_nonzero_end(first && plan->seeks_end);
  request.set_order(plan->order);
  request.set_lease(plan->lease);
  // Given the source's digest, an equal replica need not contact the source. Allow that only for batched background
  // work: before a write, the contact also shows whether the replicas can reach each other.
  const bool batched = plan->run->batched;
  if (!first && batched && plan->digest != kUnknownDigest) request.set_source_digest(plan->digest);
  Result<pb::SetVersionResponse> done =
      co_await servers_.Order<pb::SetVersionResponse>(server, pb::SET_VERSION, request, kRaiseTimeout, batched);
  member->raised = done.has_value();
  if (!done) member->error = done.error();
  if (done && done->accepted_blocks() > 0) {
    const std::string what =
        fmt::format(": {} blocks were being written at a power cut, and are kept as they are", done->accepted_blocks());
    background_.Spawn(NotePowerCut(chunk, InodeId(plan->record.inode()), what));
  }
  if (done && first) {
    if (!source || !done->lost_blocks().empty())
      plan->lost.assign(done->lost_blocks().begin(), done->lost_blocks().end());
    plan->digest = done->digest() ? done->digest() : kUnknownDigest;
    if (done->has_blocks()) plan->blocks = done->blocks();
    if (done->has_nonzero_end()) plan->nonzero_end = done->nonzero_end();
  }
}

}  // namespace shoal::meta
