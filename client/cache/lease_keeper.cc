#include "client/cache/lease_keeper.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/log.h"
#include "common/cluster/posix_rules.h"
#include "common/proto/lease.pb.h"

namespace shoal::client {
namespace {
// The most times that a recall repeats an invalidation or a flush. Constant reads could otherwise refill the cache
// forever.
constexpr int kDropRounds = 100;
// A program that keeps storing into a mapping would dirty new pages in each of those rounds. So in these rounds, reads
// wait. The wait is limited, because the invalidation may be blocked by a read that the mount has not received.
constexpr int kFirstRoundWithoutReads = 2, kLastRoundWithoutReads = 9;
constexpr Duration kReadsHeldBack = 250ms;
constexpr Duration kLeaseComes = 50ms;       // a lock waits no longer for the lease that is fetched with it
constexpr uint64_t kLargestPage = 64 << 10;  // the largest page size that a kernel may use

// Returns whether the error means that the file no longer exists for this client, so that no retry can succeed.
bool IsGone(ErrorCode code) {
  return code == ErrorCode::kStale || code == ErrorCode::kNotFound || code == ErrorCode::kRestored;
}
}  // namespace

void LeaseKeeper::UseCaches(Caches* caches) {
  caches_ = caches;
  if (caches) caches->UseInvalidations(invalidations_.emplace(core_, *caches));
}

void LeaseKeeper::DropCaches(InodeId inode, bool directory) {
  if (!caches_) return;
  std::vector<PendingInvalidations::One> one;
  one.push_back({inode, {}, directory, {}});
  invalidations_->Add(std::move(one));
}

bool LeaseKeeper::MayGather(const InodeState& state, bool mapped, uint64_t offset) const {
  if (state.lease.IsDiscarding() || (state.HoldsBack() && !state.lease.HoldsPages())) return false;
  if (core_.leases.ModeOf(state.inode) == LeaseMode::kExclusive) return true;
  if (mapped) return core_.WritesBack(state.inode) && !state.lease.DelaysPages();
  const uint64_t from = core_.leases.AppendsFrom(state.inode);
  return from != 0 && offset >= from;
}

bool LeaseKeeper::MayGatherRange(const InodeState& state, uint64_t offset, uint64_t length) const {
  return !state.lease.IsDiscarding() && !state.HoldsBack() && core_.leases.RangesCover(state.inode, offset, length);
}

// ---- acquiring leases ----

Task<Status> LeaseKeeper::Acquire(StatePtr state, LeaseMode mode, bool appends) {
  const auto held = [&] { return appends ? core_.leases.ClaimOf(state->inode) : core_.leases.ModeOf(state->inode); };
  const auto old_lease_serves = [&] {
    return mode == LeaseMode::kShared && core_.ending.Permit(state->inode, LeaseUse::kRead);
  };
  const SteadyTime until = core_.Deadline();
  while (held() < mode || core_.leases.IsSuspended(state->inode) || state->lease.IsDiscarding() || state->fencing) {
    if (core_.stopping) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
    if (state->lease.IsDiscarding() || state->fencing) {
      CO_TRY(co_await Core::AwaitWrites(state, until));
      continue;
    }
    if (core_.WritesBack(state->inode)) {
      if (old_lease_serves()) co_return Status{};
      CO_TRY(co_await Core::AwaitWrites(state, until));
      continue;
    }
    // Ask in a separate task, so that a read can go on under a lease that is recalled meanwhile. Otherwise there could
    // be a deadlock: the kernel has locked the read's pages, the recall waits for those pages, and the metaserver's
    // answer may wait for the recall.
    auto asked = std::make_shared<std::optional<Status>>();
    core_.tasks.Spawn(AskInto(state, mode, appends, asked));
    while (!*asked && !old_lease_serves()) co_await state->progress.Wait();
    if (*asked) {
      CO_TRY(**asked);
    }
  }
  co_return Status{};
}

Task<Status> LeaseKeeper::AcquireForWrite(StatePtr state, uint64_t offset, uint64_t length, bool appends) {
  const FileLease::Range here(offset, length);
  state->lease.AddWaiting(here);
  Status acquired = co_await Acquire(state, LeaseMode::kExclusive, appends);
  state->lease.RemoveWaiting(here);
  co_return acquired;
}

// A range lease must not come to cover older writes or pages, which may lie in other clients' ranges.
bool LeaseKeeper::MayTakeRanges(const InodeState& state) const {
  if (state.lease.expected_change() != 0 || (caches_ && invalidations_->Find(state.inode))) return false;
  return core_.leases.HasRanges(state.inode) || state.IsClean();
}

Task<Status> LeaseKeeper::AskForWrite(StatePtr state, FileLease::Range write, bool appends, SteadyTime until) {
  state->lease.AddWaiting(write);
  Status step;
  const bool waits = state->lease.IsDiscarding() || state->fencing || core_.WritesBack(state->inode);
  if (waits || !state->lease.BeginWriteRequest()) {
    step = co_await Core::AwaitWrites(state, until);
  } else {
    std::optional<ByteRanges> ranges;
    if (MayTakeRanges(*state)) ranges = state->range_plan.Ask(write.first, write.second);
    step = co_await Ask(state, LeaseMode::kExclusive, appends, ranges);
    state->lease.EndWriteRequest();
    state->progress.WakeAll();
  }
  state->lease.RemoveWaiting(write);
  co_return step;
}

// Waits until pages of a memory mapping may be written. The wait also ends when a recall starts writing the file back:
// the pages are then written under the recalled lease, and the client that caused the recall is waiting for them.
Task<Status> LeaseKeeper::AcquireForMapping(StatePtr state) {
  state->lease.ForgetRefusal();
  while (!MayGather(*state, true)) {
    if (core_.stopping) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
    CO_TRY(state->lease.mapping_refused());
    const bool asks = !state->lease.IsDiscarding() && !state->fencing;
    if (asks && state->lease.BeginMappingRequest()) core_.tasks.Spawn(AskForMapping(state));
    co_await state->progress.Wait();
  }
  co_return Status{};
}

Task<void> LeaseKeeper::AskForMapping(StatePtr state) {
  Status asked = co_await Ask(state, LeaseMode::kExclusive);
  if (!asked && !IsGone(asked.error().code) && asked.error().code != ErrorCode::kTextBusy) {
    co_await core_.loop.Sleep(100ms);
    asked = {};
  }
  state->lease.EndMappingRequest(std::move(asked));
  state->progress.WakeAll();
}

Task<void> LeaseKeeper::AskInto(StatePtr state, LeaseMode mode, bool appends,
                                std::shared_ptr<std::optional<Status>> answer) {
  *answer = co_await Ask(state, mode, appends);
  state->progress.WakeAll();
}

Task<Status> LeaseKeeper::Ask(StatePtr state, LeaseMode mode, bool appends, std::optional<ByteRanges> ranges) {
  if (mode == LeaseMode::kShared && core_.IsVirtual(state->inode)) co_return co_await core_.Refresh(state);
  pb::AcquireLeaseRequest request;
  request.set_inode(state->inode.value);
  request.set_exclusive(mode == LeaseMode::kExclusive);
  request.set_append(appends);
  if (ranges) {
    pb::AcquireLeaseRequest::Ranges& asked = *request.mutable_ranges();
    asked.set_offset(ranges->offset);
    asked.set_length(ranges->length);
    asked.set_stride(ranges->stride);
    asked.set_count(ranges->count);
    asked.set_adds(core_.leases.HasRanges(state->inode));
  }
  const uint64_t since = core_.leases.Now();
  Result<pb::AcquireLeaseResponse> response =
      co_await core_.session.Call<pb::AcquireLeaseResponse>(pb::ACQUIRE_LEASE, request, state->cred, CallKind::kRead);
  if (!response) co_return Fail(std::move(response).error());
  const Attr attr = core_.Seen(response->attr(), since);
  if (response->append()) core_.leases.TakeAppends(state->inode, response->attr().size(), since);
  if (ranges && response->ranges() > 0) {
    ranges->count = std::min(ranges->count, response->ranges());
    core_.leases.TakeRanges(state->attr, *ranges, since);
  }
  if (core_.leases.MayBuffer(state->inode)) state->lease.SetRanged(core_.leases.HasRanges(state->inode));
  if (attr.leased && state->IsClean() && response->extents_size() > 0)
    opens_.TakeLocation(*state, response->extents(0));
  co_return Status{};
}

Task<void> LeaseKeeper::BeginLockedTurn(StatePtr state) {
  if (!turns_.Locked(*state)) co_return;
  const auto asked = std::make_shared<std::optional<Status>>();
  core_.tasks.Spawn(AskInto(state, LeaseMode::kExclusive, false, asked));
  co_await core_.AwaitProgress(state, Core::Now() + kLeaseComes, [&asked] { return asked->has_value(); });
}

// ---- giving up leases ----

void LeaseKeeper::Recall(Request request) {
  if (!core_.stopping) core_.tasks.Spawn(AnswerRecall(std::make_shared<Request>(std::move(request))));
}

Task<void> LeaseKeeper::AnswerRecall(std::shared_ptr<Request> request) {
  pb::RecallLeasesRequest message;
  if (Status parsed = request->Parse(message); !parsed) {
    request->AnswerError(parsed.error());
    co_return;
  }
  // The answer that granted the lease may have arrived just before this recall, and woken a task that wakes a second
  // one. Yield twice, so that both tasks can use the lease before it is given up.
  co_await core_.loop.Yield();
  co_await core_.loop.Yield();
  pb::RecallLeasesResponse answer;
  TaskGroup all(core_.loop);
  for (const pb::RecallLeasesRequest::One& one : message.leases()) all.Spawn(GiveUpOne(&one, &answer));
  co_await all.Join();
  if (message.has_query()) answer.set_in_use(co_await IsInUse(message.query()));
  for (const pb::RecallLeasesRequest::One& one : message.leases()) {
    const InodeId inode(one.inode());
    if (core_.leases.ModeOf(inode) == LeaseMode::kNone && Disown(inode)) answer.add_disowned(inode.value);
  }
  for (const uint64_t file : message.removed()) HearRemoved(InodeId(file));
  request->Answer(answer);
}

bool LeaseKeeper::Disown(InodeId inode) {
  return core_.IsMount() && !(caches_ && caches_->Knows(inode)) && core_.lookups.Disown(inode);
}

void LeaseKeeper::HearRemoved(InodeId file) {
  if (caches_ && caches_->Knows(file)) return caches_->Orphaned(file);
  if (!core_.Find(file)) core_.leases.Forget(file);
  core_.session.Disowned(file);
}

void LeaseKeeper::HandBack(InodeId file) {
  if (!core_.stopping && core_.leases.ModeOf(file) != LeaseMode::kNone) core_.tasks.Spawn(SuspendUnasked(file));
}

Task<void> LeaseKeeper::SuspendUnasked(InodeId file) {
  const auto is_closed = [&] {
    const StatePtr state = core_.Find(file);
    return !state || (state->opens.count() == 0 && state->IsClean());
  };
  if (!is_closed() || core_.ending.IsInRecall(file)) co_return;
  if (core_.leases.MayBuffer(file)) (void)co_await GiveUp(file, true, 0);
  if (!is_closed() || !MaySuspend(file) || core_.leases.IsSuspended(file)) co_return;
  co_await Suspend(file, {});
  core_.session.HandedBack(file);
}

bool LeaseKeeper::ConfirmHandBack(InodeId file) {
  const auto held = core_.leases.held().find(file);
  if (!core_.leases.IsSuspended(file) || held->second.for_writers || core_.ending.IsInRecall(file)) return false;
  core_.leases.Suspend(file, {});
  return true;
}

Task<void> LeaseKeeper::GiveUpOne(const pb::RecallLeasesRequest::One* asked, pb::RecallLeasesResponse* answer) {
  const InodeId inode(asked->inode());
  bool kept = false;
  if (asked->suspend() && MaySuspend(inode)) co_await Suspend(inode, asked->name());
  else kept = co_await GiveUp(inode, asked->keep_shared(), asked->keep_below());
  if (kept) answer->add_kept(inode.value);
  const StatePtr state = core_.Find(inode);
  if (state && state->exec_handles > 0) answer->add_running(inode.value);
}

Task<bool> LeaseKeeper::IsInUse(const pb::UseQuery& query) {
  if (opens_.IsOpening(query.open_id())) co_return true;
  const StatePtr state = core_.Find(InodeId(query.inode()));
  if (!state || (query.writing() ? state->write_handles - state->closing_handles : state->exec_handles) == 0)
    co_return false;
  if (!caches_) co_return true;
  co_return co_await caches_->IsStillOpen(state->inode, query.writing() ? O_ACCMODE : kOpenToExecute);
}

// Returns whether a recalled shared lease may just be suspended, which keeps the cached pages. It may not if the file
// is open for writing: a memory mapping may have dirty pages, which must be written before another client sets the
// file's times.
bool LeaseKeeper::MaySuspend(InodeId inode) const {
  if (core_.leases.ModeOf(inode) != LeaseMode::kShared || core_.ending.StateOf(inode) != LeaseState::kLost)
    return false;
  if (caches_ && invalidations_->Find(inode)) return false;
  const StatePtr state = core_.Find(inode);
  return !state || (state->IsClean() && state->write_handles == 0);
}

Task<void> LeaseKeeper::Suspend(InodeId inode, std::string name) {
  core_.ending.Recall(inode, LeaseMode::kShared, false);
  core_.leases.Suspend(inode, name);
  // This client may have opened the file without telling the metaserver, which checks permissions when it is told. So
  // report such opens now, before another client can change the permissions.
  const StatePtr state = core_.Find(inode);
  if (state) opens_.ReportLate(state);
  co_await core_.session.EarlyAnswered();
  if (state && state->opens.HasReports()) (void)co_await core_.OpensReported(state);
  if (caches_) co_await caches_->DropPart(inode, name);
  core_.ending.Advance(inode, LeaseEvent::kAnswer);
  given_up_.WakeAll();
}

Task<bool> LeaseKeeper::GiveUp(InodeId inode, bool keep_shared, uint64_t keep_below) {
  // A restarted metaserver repeats its recall, so wait for any recall of this inode that is still running.
  while (core_.ending.IsInRecall(inode)) co_await given_up_.Wait();
  core_.ending.Recall(inode, core_.leases.ClaimOf(inode), caches_ && invalidations_->Find(inode));
  // Under a shared lease, others could read the file already, so its mappings owe them nothing new.
  if (caches_ && (keep_shared || keep_below) && core_.leases.ModeOf(inode) != LeaseMode::kShared) {
    const bool drops_all = co_await caches_->HasLockedStores(inode);
    keep_shared &= !drops_all;
    if (drops_all) keep_below = 0;
  }
  co_await turns_.Finish(inode, keep_shared);
  if (core_.Find(inode)) co_await WriteOutFirst(inode);
  const bool kept = co_await WriteBackAndDrop(inode, keep_shared, keep_below);
  co_await locks_.Return(inode);
  core_.ending.Advance(inode, LeaseEvent::kAnswer);
  given_up_.WakeAll();
  co_return kept;
}

// Flushes what must be written before a recall invalidates the file's pages:
// - Related files, such as a database's log, because data already stored through this file's mapping may refer to them.
// - The file's own buffered writes under a shared lease, because mapped pages can be set aside for merging with other
//   clients' changes (MappedStores) only if no other writes are pending.
Task<void> LeaseKeeper::WriteOutFirst(InodeId inode) {
  const StatePtr state = core_.Find(inode);
  if (state->stored_by_mapping) co_await stores_.FlushCompanions(state);
  // Nothing may suspend between this and the end of the right to write, or the next append could begin.
  if (caches_ && MayGather(*state, false, UINT64_MAX)) co_await caches_->FinishAppend(inode);
  if (core_.leases.ModeOf(inode) != LeaseMode::kShared) co_return;
  core_.leases.EndWrites(inode);
  if (!state->IsClean()) co_await writer_.Drain(state);
}

Task<bool> LeaseKeeper::WriteBackAndDrop(InodeId inode, bool keep_shared, uint64_t keep_below) {
  const SteadyTime began = Core::Now();
  bool keeps_start = keep_below != 0 && caches_ && core_.leases.ModeOf(inode) != LeaseMode::kNone &&
                     !invalidations_->Find(inode) && caches_->MayKeepBelow(inode, keep_below);
  LeaseBook::Held held = core_.leases.Recall(inode, keep_shared || keeps_start ? LeaseMode::kShared : LeaseMode::kNone);
  if (keeps_start) core_.leases.SuspendForAppends(inode);
  const bool was_held = held.mode != LeaseMode::kNone;
  const PendingInvalidations::One* outdated = caches_ && !keep_shared ? invalidations_->Find(inode) : nullptr;
  if (outdated) {
    held.directory = outdated->directory;
    core_.ending.RecallOutdated(inode);
  }
  const bool drop = !keep_shared && (was_held || outdated) && caches_ != nullptr;
  if (drop && held.attr.inode) caches_->Exposed(held.attr);
  // Create an InodeState even for a file that nobody has open. A program may open and read the file while the kernel's
  // pages are being invalidated, and the invalidation waits for that read. The read needs the InodeState to proceed
  // under the recalled lease instead of waiting for a new one.
  const bool needs_state = (drop && !held.directory) || (!keep_shared && core_.unsynced.contains(inode));
  StatePtr state = needs_state ? core_.State(inode) : core_.Find(inode);
  if (!state) {
    co_await core_.session.EarlyAnswered();
    if (drop) co_await caches_->Drop(inode, held.directory);
    co_return false;
  }
  // Update the file's size, because pages written back from a mapping are cut off at the end of the file.
  if (held.attr.inode) ApplyAttr(*state, held.attr);
  const Pin pin(core_, state);
  core_.ending.Advance(inode, LeaseEvent::kWriteBack);
  state->lease.BeginDrop();
  if (held.mode == LeaseMode::kShared && keep_shared) state->lease.TreatPages(FileLease::Pages::kDelayed);
  if (held.mode == LeaseMode::kShared && drop && state->IsClean()) state->lease.TreatPages(FileLease::Pages::kHeld);
  // Invalidating the kernel's pages may wait for reads, so reads must be answered during this recall. But if the lease
  // was already gone or allowed only appends, the cached size may be stale. Then refresh the attributes first.
  if (!was_held || held.for_writers) {
    ServeReads(inode, false);
    if (drop && !held.directory && state->opens.count() > 0) (void)co_await core_.Refresh(state);
    ServeReads(inode, drop);
  }
  state->progress.WakeAll();
  // Before returning the lease, wait until the metaserver has received the opens and other operations that the client
  // has answered locally under it.
  opens_.ReportLate(state);
  co_await core_.session.EarlyAnswered();
  if (state->opens.HasReports()) (void)co_await core_.OpensReported(state);
  LeaseBook::Held rest;  // keeps the lease's journal record alive until the pages are invalidated
  if (keeps_start) {
    keeps_start = co_await DropEnd(state, keep_below);
    if (!keeps_start) rest = core_.leases.Recall(inode, LeaseMode::kNone);
  }
  co_await FlushAndDrop(state, drop && !keeps_start, held.directory);
  if (!keep_shared) {
    const bool waited = co_await recall_sync_.BeforeGivingUp(state);
    if (waited) co_await FlushAndDrop(state, false, held.directory);
  }
  if (!keep_shared || state->lease.ranged()) {  // other clients may write the file, or have been writing it
    state->locations.Clear();
    state->synced.clear();
    if (!keeps_start) ++state->data_epoch;
  }
  if (!state->lease.waiting().empty()) turns_.Interrupted(inode, Core::Now() - began);
  core_.ending.Advance(inode, LeaseEvent::kWrittenBack);
  state->lease.EndRecall();
  state->progress.WakeAll();
  co_return keeps_start;
}

// Invalidates the kernel's pages from `end` on, because another client appends there. Returns false if all pages must
// be invalidated instead. That happens if reads keep refilling the cache, or if the kernel writes back mmap pages
// (`state->held`), since other clients may then have changed earlier pages through mmap too.
Task<bool> LeaseKeeper::DropEnd(StatePtr state, uint64_t end) {
  const uint64_t kept = end / kLargestPage * kLargestPage;
  state->lease.KeepBelow(kept);
  for (int round = 0; round < kDropRounds && state->held.empty(); ++round) {
    const uint64_t reads = state->lease.reads_answered();
    co_await caches_->DropEnd(state->inode, end);
    if (state->lease.reads_answered() != reads || !state->held.empty()) continue;
    ServeReads(state->inode, false);
    co_return true;
  }
  state->lease.KeepBelow(0);
  co_return false;
}

// Flushes the file's writes and, if `drop` is set, invalidates the kernel's caches. Invalidation may write back more
// pages, so flush again afterwards. Reads answered during an invalidation may refill the cache, so repeat it; the
// repeats have little to do and are fast.
Task<void> LeaseKeeper::FlushAndDrop(StatePtr state, bool drop, bool directory) {
  for (int round = 0; round < kDropRounds && drop; ++round) {
    if (!state->lease.HoldsPages() && !state->IsClean()) co_await writer_.Drain(state);
    const uint64_t reads = state->lease.reads_answered();
    std::unique_ptr<EventLoop::Timer> resume;
    if (state->stored_by_mapping && round >= kFirstRoundWithoutReads && round <= kLastRoundWithoutReads) {
      ServeReads(state->inode, false);
      resume = core_.loop.RunAfter(kReadsHeldBack, [this, &state] {
        ServeReads(state->inode, true);
        state->progress.WakeAll();
      });
    }
    co_await caches_->Drop(state->inode, directory);
    drop = state->lease.reads_answered() != reads;
    ServeReads(state->inode, drop);
  }
  if (drop) ServeReads(state->inode, false);
  co_await stores_.Release(state);
  for (int round = 0; round < kDropRounds && !state->IsClean(); ++round) co_await writer_.Drain(state);
  if (drop) invalidations_->LosePages(*state);  // reads have kept refilling the cache
}

// ---- losing leases ----

void LeaseKeeper::LoseAll(bool certain) {
  core_.snapshot_leases.EndAll();
  std::unordered_map<InodeId, LeaseBook::Held> held = core_.leases.Clear();
  if (certain) core_.ending.VoidLost();
  for (const auto& [inode, lease] : held) {
    // If the session may still be alive, claim the lease again on reconnecting, so that other clients wait until
    // buffered writes are flushed and the kernel's caches are invalidated.
    if (!certain && (lease.claim() == LeaseMode::kExclusive || caches_)) core_.ending.Lose(inode, lease.claim());
  }
  for (auto& [inode, state] : core_.states) {
    state->locations.Clear();
    state->synced.clear();
    state->attr_in_doubt = true;
    ++state->data_epoch;
    // Remember the file's change counters at the loss of the lease. Pending writes are applied later only if the
    // counters show that no other client has changed the file.
    const bool cached = caches_ && (held.contains(inode) || core_.WritesBack(inode));
    state->lease.Lose(state->attr, !state->IsClean(), cached);
    if (certain && state->exec_handles > 0) state->lease.DoubtProgram(state->attr);
  }
  if (!caches_) return;
  std::vector<PendingInvalidations::One> lost;
  lost.reserve(held.size());
  for (auto& [inode, lease] : held) lost.push_back({inode, lease.attr, lease.directory, std::move(lease.record)});
  for (const auto& [inode, state] : core_.states) {
    if (core_.WritesBack(inode)) lost.push_back({inode, {}, S_ISDIR(state->attr.mode), {}});
  }
  invalidations_->Add(std::move(lost));
}

void LeaseKeeper::Inherit(JournalEntry entry) {
  const LeaseRecord& record = entry.As<LeaseRecord>();
  if (record.epoch == core_.journal->head().lease_epoch) return core_.leases.Inherit(std::move(entry));
  inherited_lost_.push_back({InodeId(record.inode), {}, record.directory != 0, std::move(entry)});
}

void LeaseKeeper::EndInheriting() {
  // Mark each of these files as having lost its lease: the mount's previous process may have died before doing so.
  for (const PendingInvalidations::One& one : inherited_lost_) {
    if (const StatePtr state = core_.Find(one.inode)) state->lease.Lose(state->attr, false, true);
  }
  if (caches_) invalidations_->Add(std::move(inherited_lost_));
  inherited_lost_.clear();
}

void LeaseKeeper::Discard(const StatePtr& state) {
  state->lease.DiscardPages();
  if (state->HasUnstored() && !core_.stopping) core_.tasks.Spawn(DiscardUnstored(state));
}

void LeaseKeeper::DiscardPages(const StatePtr& state) {
  if (!caches_) return;
  invalidations_->LosePages(*state);
  state->lease.DiscardPages();
}

Task<void> LeaseKeeper::DiscardUnstored(StatePtr state) {
  LogError("{}: what was written under a lock or lease that is lost now, and not yet stored, is discarded",
           core_.leases.NameOf(state->inode));
  uint64_t place = state->errors.count();
  state->errors.Add(LockLost().error());
  // A handle that has lost its lock gets an error anyway. So mark this write error as reported, or the file's next
  // opener would get it.
  if (state->lock_users.HasLostHandles()) (void)state->errors.Report(&place);
  state->errors.Mute(true);
  state->lease.BeginDiscard();
  const Pin pin(core_, state);
  co_await core_.loop.Yield();  // let the caller finish first: it may be in the middle of changing the session
  while (core_.inheriting) co_await core_.gate.WaitForChange();
  co_await writer_.Drain(state);
  state->lease.EndDiscard();
  state->errors.Mute(state->lease.IsDiscarding());
  state->progress.WakeAll();
  DropCaches(state->inode, false);  // the kernel may have cached a size that includes the discarded writes
}

void LeaseKeeper::FillOpen(pb::OpenSessionRequest& request) {
  core_.snapshot_leases.EndAll();
  core_.leases.Reconnected();
  request.set_leases(true);
  request.set_keeps_removed(core_.IsMount());
  for (const InodeId file : caches_ ? caches_->KnownFiles() : std::vector<InodeId>()) request.add_known(file.value);
  const auto claim = [&](InodeId inode, LeaseMode mode) {
    if (mode != LeaseMode::kExclusive) return request.add_shared(inode.value);
    request.add_exclusive(inode.value);
    const StatePtr state = core_.Find(inode);
    if (core_.leases.HasRanges(inode) || (state && state->lease.ranged())) request.add_ranged(inode.value);
  };
  for (const auto& [inode, held] : core_.leases.held()) claim(inode, held.claim());
  for (const auto& [inode, mode] : core_.ending.Claims()) {
    if (mode > core_.leases.ClaimOf(inode)) claim(inode, mode);
  }
}

}  // namespace shoal::client
