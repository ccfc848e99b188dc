#include "metaserver/sessions/leases.h"

#include <sys/stat.h>

#include <algorithm>
#include <unordered_set>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/proto/lease.pb.h"
#include "metaserver/db/commit.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/slices.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

// The time within which an operation restarts once its wait has ended. With many clients the event loop takes longer,
// so the reconnection jitter is added, divided by kJitterPerRestart.
constexpr Duration kRestartsWithin = 5ms;
constexpr int kJitterPerRestart = 20;
constexpr size_t kMaxInodes = 1'000'000;  // with more leased inodes than this, some leases are recalled
constexpr size_t kMaxRanges = 1'000'000;  // each takes 64 bytes
constexpr size_t kRecalledAtOnce = 2000;
constexpr Duration kAskAgain = 100ms;
constexpr Duration kComesBack = 2s;  // a live client reconnects within this time
constexpr size_t kManyShared = 1000;
constexpr Duration kSharedLately = 1s;
// Checks per session timeout of whether a recalled client's write is waiting for other clients.
constexpr int kLooksAtWaiters = 8;
// After a reader has recalled an exclusive lease, the holder waits this many times the recall's duration to get it
// back. So readers spend at most a fifth of their time waiting for recalls.
constexpr int kPausePerRecall = 4;
constexpr Duration kShortestPause = 5ms;
const size_t kFewAsked = TestCap<size_t>(8);
// LeaseHolder::suspended_for of a lease that is suspended while others append or write ranges. Unlike other values, it
// stays valid when the holder reconnects.
constexpr uint64_t kForWriters = UINT64_MAX;

}  // namespace

Leases::Leases(const CoreContext& context, Sessions& sessions, HandIn& hand_in)
    : CoreContext(context),
      sessions_(sessions),
      hand_in_(hand_in),
      queue_(env_.loop),
      ranges_(kMaxRanges),
      recalls_(env_.metrics.counter("shoal_metaserver_lease_recalls_total", "Leases recalled from clients")),
      evictions_(env_.metrics.counter("shoal_metaserver_lease_evictions_total",
                                      "Sessions closed because they did not return a lease in time")),
      leases_gauge_(env_.metrics.gauge("shoal_metaserver_leased_inodes", "Inodes that clients hold leases on")) {
  sessions_.OnTick([this] { leases_gauge_.Set(static_cast<int64_t>(table_.inodes())); });
}

Leases::~Leases() { *alive_ = false; }

void Leases::Interrupt() {
  stopping_ = true;
  queue_.WakeAll();
  for (auto& [lease, waiting] : asked_) waiting.WakeAll();
  for (auto& [id, recalling] : recalling_) recalling.few_left.WakeAll();
}

// Drops the leases on a deleted inode. If an inode has moved, invalidates the results of WatchBuffered that the move
// may affect.
void Leases::Changed(const RecordChange& change) {
  const InodeId id(change.key.number(0));
  if (!change.record) {
    table_.DropInode(id);
    ranges_.DropFile(id);
    return sessions_.known().DropInode(id);
  }
  const auto& now = static_cast<const pb::InodeRecord&>(*change.record);
  const bool had_name = !change.before || static_cast<const pb::InodeRecord&>(*change.before).nlink() > 0;
  if (had_name && now.nlink() == 0) Orphaned(id, S_ISDIR(now.mode()) || now.trash().dormant());
  if (watched_.empty() || !change.before) return;
  const auto& before = static_cast<const pb::InodeRecord&>(*change.before);
  const bool stays = now.parent() == before.parent() && before.nlink() > 0 &&
                     std::ranges::equal(now.other_parents(), before.other_parents());
  if (stays || now.nlink() == 0) return;
  if (S_ISDIR(now.mode())) std::erase_if(watched_, [](const auto& watch) { return watch.second; });
  for (const LeaseHolder& holder : table_.HoldersIfExclusive(id)) {
    if (holder.mode == LeaseMode::kExclusive) watched_.erase(holder.session);
  }
  for (const auto& [holder, inode] : overdue_) {
    if (inode == id) watched_.erase(holder);
  }
}

size_t Leases::CountBuffered(SessionId session) const {
  size_t count = table_.ExclusiveOf(session).size();
  for (auto it = overdue_.lower_bound({session, InodeId()}); it != overdue_.end() && it->first == session; ++it)
    ++count;
  return count;
}

std::vector<InodeId> Leases::WatchBuffered(SessionId session) {
  const std::unordered_set<InodeId>& exclusive = table_.ExclusiveOf(session);
  std::vector<InodeId> ids(exclusive.begin(), exclusive.end());
  for (const auto& [holder, id] : overdue_) {
    if (holder == session) ids.push_back(id);
  }
  watched_[session] = !ids.empty();
  return ids;
}

bool Leases::Takes(SessionId id) const {
  const Session* session = id ? sessions_.Find(id) : nullptr;
  return session && session->takes_leases && !session->ending;
}

bool Leases::IsMount(SessionId id) const {
  const Session* session = sessions_.Find(id);
  return session && session->keeps_removed;
}

bool Leases::MayBeHeld(InodeId file) {
  return sessions_.MayBeOpen(file) || sessions_.known().Contains(file) ||
         std::ranges::any_of(table_.Holders(file), [this](const LeaseHolder& one) { return IsMount(one.session); });
}

// From now on, leases don't keep the inode. The mounts that have one keep it until they disown it, unless `keeps_none`.
void Leases::Orphaned(InodeId id, bool keeps_none) {
  if (keeps_none) return sessions_.known().DropInode(id);
  for (const LeaseHolder& holder : table_.Holders(id)) sessions_.AddKnown(holder.session, id);
  sessions_.known().Orphaned(id);
}

bool Leases::HasExited(SessionId id) const {
  const auto gone = left_.find(id);
  if (gone == left_.end()) return false;
  // While other clients are reconnecting, this one may be queued behind them, so wait longer.
  const Duration jitter = sessions_.ReconnectJitter();
  const SteadyTime since = std::clamp<SteadyTime>(last_return_, gone->second, gone->second + 5 * jitter);
  return sessions_.Running() - since > kComesBack + jitter;
}

// ---- called inside operations ----

bool Leases::IsBeingFlushed(InodeId id) const {
  const auto recalling = recalling_.find(id);
  return recalling != recalling_.end() && recalling->second.written;
}

// Returns whether `session` may get no new lease on the inode right now: the file is changing, or it is another
// session's turn. During a truncation or the like (`busy_`), size and data disagree.
bool Leases::Closed(InodeId id, SessionId session) {
  return busy_.Contains(id) || IsBeingFlushed(id) || queue_.Blocks(id, session);
}

Status Leases::AwaitOpening(View& view, SessionId session, InodeId id) {
  if (asked_.contains({session, id})) return AwaitAnswer(view, {session, id});
  const LeaseQueue::PlacePtr place = queue_.Join(view, id, session);
  if (queue_.Blocks(id, session)) return view.Require([this, place] { return AwaitTurn(place); });
  TRY(view.WaitWhileBusy(id));
  return view.Require([this, id] {
    return WaitIn([this, id] { return recalling_.contains(id) ? &recalling_.at(id).few_left : nullptr; });
  });
}

Status Leases::AwaitAnswer(View& view, HolderAndInode lease) {
  return view.Require(
      [this, lease] { return WaitIn([this, lease] { return asked_.contains(lease) ? &asked_.at(lease) : nullptr; }); });
}

// Waits once in the list that `find` returns, if any.
Task<Status> Leases::WaitIn(std::function<WaitList*()> find) {
  if (WaitList* list = stopping_ ? nullptr : find()) co_await list->Wait();
  co_return Status();
}

Task<Status> Leases::AwaitTurn(LeaseQueue::PlacePtr place) {
  queue_.BeginWait(*place);
  if (!stopping_) co_await queue_.AwaitFront(place);
  queue_.EndWait(*place, TimeToRestart());
  co_return Status();
}

Duration Leases::TimeToRestart() const { return kRestartsWithin + sessions_.ReconnectJitter() / kJitterPerRestart; }

void Leases::Grant(SessionId session, InodeId id, LeaseMode mode) {
  table_.Set(session, id, mode);
  ranges_.Remove(session, id);
  if (mode == LeaseMode::kExclusive) watched_.erase(session);
  if (table_.inodes() > kMaxInodes) Shrink();
}

std::vector<Leases::Wanted> Leases::ConflictsOf(SessionId session, InodeId id, LeaseMode leave, uint64_t keep_below) {
  const auto& holders = leave == LeaseMode::kNone ? table_.Holders(id) : table_.HoldersIfExclusive(id);
  if (holders.size() > kMostSuspended) keep_below = 0;
  std::vector<Wanted> conflicts;
  for (const LeaseHolder& holder : holders) {
    if (holder.session == session || holder.mode <= leave) continue;
    Wanted one{holder.session, id, leave};
    // To drop its pages for a recall, a client may need the file's size. That request must not wait for a writer that
    // is itself waiting for this recall.
    one.spares_write = leave == LeaseMode::kShared && asked_.contains({session, id});
    if (IsSpared(one)) continue;
    if (!holder.keeps_below) one.keep_below = keep_below;
    else if (holder.keeps_below <= keep_below && !asked_.contains({holder.session, id})) continue;
    conflicts.push_back(std::move(one));
  }
  return conflicts;
}

LeaseMode Leases::AsTold(SessionId session, InodeId id, LeaseMode held) {
  return held == LeaseMode::kExclusive && table_.HasOtherHolder(session, id) ? LeaseMode::kShared : held;
}

Result<LeaseMode> Leases::Tell(View& view, SessionId session, InodeId id, LeaseMode want, bool insist,
                               uint64_t keep_below) {
  if (view.again() || view.snapshot()) return LeaseMode::kNone;
  if (!claimed_.empty()) claimed_.erase({session, id});
  TRY(PauseWriters(view, session, id));
  const bool recalled = !asked_.empty() && asked_.contains({session, id});
  const LeaseMode held = InForce(session, id);
  const LeaseMode leave = insist && want == LeaseMode::kExclusive ? LeaseMode::kNone : LeaseMode::kShared;
  if (insist && held < want && !recalled && Takes(session) && queue_.Blocks(id, session))
    return Fail(AwaitOpening(view, session, id).error());
  if (leave == LeaseMode::kNone) {
    TRY(WaitIfCrowdIsAsked(view, id));
  }
  std::vector<Wanted> conflicts = ConflictsOf(session, id, leave, keep_below);
  if (!conflicts.empty()) {
    const bool only_reads = want == LeaseMode::kShared && view.caller().sequence() == 0;
    NoteShared(id, only_reads ? conflicts.front().session : SessionId());
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    for (Wanted& one : conflicts) one.directory = inode && S_ISDIR(inode->mode());
    return Fail(NeedRecall(view, session, std::move(conflicts)).error());
  }
  if (!Takes(session)) return LeaseMode::kNone;
  if (recalled || (held == LeaseMode::kNone && Closed(id, session))) {
    if (insist) return Fail(AwaitOpening(view, session, id).error());
    return LeaseMode::kNone;
  }
  if (held >= want) return AsTold(session, id, held);
  const LeaseMode told = AsTold(session, id, want);
  Grant(session, id, keep_below ? want : told);
  return told;
}

Status Leases::ReadNames(View& view, SessionId session, InodeId directory) {
  if (view.again() || view.snapshot() || Alone(session)) return {};
  // If the request changes something, recall the lease entirely now, rather than in two steps.
  const bool changes = view.caller().sequence() != 0;
  if (Contention* contention = changes ? nullptr : FindContention(directory))
    *contention = contention->AfterRead(session);
  for (const LeaseHolder& holder : table_.HoldersIfExclusive(directory)) {
    if (holder.session == session || holder.mode != LeaseMode::kExclusive) continue;
    NoteShared(directory, changes ? SessionId() : holder.session);
    return NeedRecall(view, session,
                      {{holder.session, directory, changes ? LeaseMode::kNone : LeaseMode::kShared, true}});
  }
  return {};
}

void Leases::NoteShared(InodeId id, SessionId changer) {
  const SteadyTime now = Now();
  if (shared_.size() >= prune_shared_at_) {
    std::erase_if(shared_, [now](const auto& entry) { return entry.second.since + kSharedLately < now; });
    prune_shared_at_ = std::max(kManyShared, 2 * shared_.size());
  }
  if (IsSharedLately(id) && shared_.at(id).changer != changer) changer = {};
  shared_[id] = {now, changer};
}

bool Leases::IsSharedLately(InodeId id) {
  auto it = shared_.find(id);
  if (it == shared_.end()) return false;
  if (Now() < it->second.since + kSharedLately) return true;
  shared_.erase(it);
  return false;
}

LeaseMode Leases::OfferToChanger(SessionId session, InodeId directory) {
  if (!IsSharedLately(directory)) return LeaseMode::kExclusive;
  Sharing& sharing = shared_.at(directory);
  if (sharing.changer != session) sharing.changer = {};
  return sharing.changer && Now() >= sharing.changer_waits_until ? LeaseMode::kExclusive : LeaseMode::kShared;
}

std::optional<LeaseMode> Leases::TellNow(SessionId session, InodeId id) {
  if (WritesRanges(session, id)) return std::nullopt;
  for (const LeaseHolder& holder : table_.HoldersIfExclusive(id)) {
    if (holder.session != session && holder.mode == LeaseMode::kExclusive) return std::nullopt;
  }
  const LeaseMode held = InForce(session, id);
  if (!Takes(session) || (!asked_.empty() && asked_.contains({session, id}))) return LeaseMode::kNone;
  if (held != LeaseMode::kNone || Closed(id, session)) return AsTold(session, id, held);
  Grant(session, id, LeaseMode::kShared);
  return LeaseMode::kShared;
}

Status Leases::TellLater(View& view, SessionId session, const std::vector<InodeId>& ids) {
  std::vector<Wanted> conflicts;
  for (InodeId id : ids) {
    for (const LeaseHolder& holder : table_.HoldersIfExclusive(id)) {
      if ((holder.session == session && !WritesRanges(session, id)) || holder.mode != LeaseMode::kExclusive) continue;
      TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
      conflicts.push_back({holder.session, id, LeaseMode::kShared, inode && S_ISDIR(inode->mode())});
    }
  }
  for (const Wanted& one : conflicts) NoteShared(one.inode, one.session);
  if (conflicts.empty()) return {};
  return NeedRecall(view, session, std::move(conflicts));
}

bool Leases::TakeAlone(SessionId session, InodeId id) {
  const bool alone = InForce(session, id) != LeaseMode::kNone && !table_.HasOtherHolder(session, id);
  if (!alone || asked_.contains({session, id}) || IsSharedLately(id) || Closed(id, session)) return false;
  if (WritesRanges(session, id)) return false;
  // With the exclusive lease, the client could write the file, or make it executable and start it, without asking.
  const FileUsers& users = sessions_.users();
  if (users.Other(id, FileUse::kWriting, session) || users.Other(id, FileUse::kExecuting, session)) return false;
  table_.Set(session, id, LeaseMode::kExclusive);
  watched_.erase(session);
  return true;
}

Status Leases::Change(View& view, SessionId session, const std::vector<InodeId>& ids) {
  if (Alone(session)) return {};
  std::vector<InodeChange> changes;
  changes.reserve(ids.size());
  for (InodeId id : ids) changes.push_back({id});
  return Change(view, session, changes);
}

Status Leases::Change(View& view, SessionId session, const std::vector<InodeChange>& changes) {
  if (view.again() || Alone(session)) return {};
  for (const InodeChange& change : changes) {
    TRY(PauseWriters(view, {}, change.inode, session));
    TRY(WaitIfCrowdIsAsked(view, change.inode));
  }
  std::vector<Wanted> conflicts;
  for (const InodeChange& change : changes) {
    const bool contended = change.keeps_paths && ContentionOf(change.inode).AfterChange(session).contended();
    const uint64_t spared = contended ? kForNames : change.small;
    std::optional<bool> suspends;
    const std::vector<LeaseHolder>& holders = table_.Holders(change.inode);
    for (const LeaseHolder& holder : holders) {
      if (holder.session == session || (spared && holder.suspended_for == MarkOf(holder.session, spared))) continue;
      if (change.reaps && IsMount(holder.session)) continue;  // it has disowned the file, and so caches nothing of it
      if (!suspends)
        suspends =
            !contended && holders.size() <= kMostSuspended && (change.name.empty() || MaySuspendNames(change.inode));
      const bool enough = *suspends && holder.mode == LeaseMode::kShared && !holder.suspended_for;
      conflicts.push_back(
          {.session = holder.session, .inode = change.inode, .small = enough ? change.small : 0, .name = change.name});
    }
  }
  // No session gets a lease by the operation's place in the queue, since this one wants none.
  if (!conflicts.empty()) return NeedRecall(view, SessionId(), std::move(conflicts));
  for (const InodeChange& change : changes) {
    if (change.keeps_paths) SetContention(change.inode, ContentionOf(change.inode).AfterChange(session));
  }
  return {};
}

// ---- suspensions ----

// Returns whether a name change may just suspend the directory's leases: only if no other came in the last second. A
// client that changes many names is faster once the others' leases are recalled.
bool Leases::MaySuspendNames(InodeId directory) {
  return std::exchange(names_changed_[directory.value % names_changed_.size()], Now()) + kSharedLately < Now();
}

// Returns the id under which the session's lease is suspended for the change `small`. It differs for each connection,
// because a mount's next worker process inherits the leases but does not know that they were suspended.
uint64_t Leases::MarkOf(SessionId session, uint64_t small) const {
  const Session* found = sessions_.Find(session);
  return std::max<uint64_t>(1, small + (found ? found->connections : 0));
}

LeaseMode Leases::InForce(SessionId session, InodeId id) const {
  const LeaseMode held = table_.Held(session, id);
  return held == LeaseMode::kShared && table_.SuspendedFor(session, id) ? LeaseMode::kNone : held;
}

void Leases::HandBack(SessionId session, InodeId file) {
  if (Held(session, file) == LeaseMode::kNone || ranges_.IsMember(session, file)) return;
  table_.Set(session, file, LeaseMode::kShared);
  table_.Suspend(session, file, MarkOf(session, InodeChange::kAttributes));
  if (on_returned_) on_returned_(session, file, LeaseMode::kShared);
}

// Returns whether the holder still has more than this recall allows. If a lease to be suspended has changed meanwhile,
// returns false, and the operation's next attempt deals with it.
bool Leases::Holds(const Wanted& wanted) const {
  if (wanted.keep_below && table_.KeepsBelow(wanted.session, wanted.inode)) return false;
  if (wanted.small) return InForce(wanted.session, wanted.inode) == LeaseMode::kShared;
  return table_.Held(wanted.session, wanted.inode) > wanted.leave;
}

// Applies a client's answer to a recall. `connections` is the session's connection count when the recall was sent.
void Leases::HearAnswer(const std::vector<Wanted>& wanted, const pb::RecallLeasesResponse& answer,
                        uint64_t connections) {
  const std::unordered_set<uint64_t> kept(answer.kept().begin(), answer.kept().end());
  const std::unordered_set<uint64_t> running(answer.running().begin(), answer.running().end());
  for (const Wanted& one : wanted) {
    if (running.contains(one.inode.value)) sessions_.AddUse(one.session, one.inode, FileUse::kExecuting);
    Returned(one, one.keep_below && kept.contains(one.inode.value), connections);
  }
  for (const uint64_t inode : answer.disowned()) sessions_.Disown(wanted.front().session, InodeId(inode));
}

void Leases::Returned(const Wanted& lease, bool kept, uint64_t connections) {
  if (!Holds(lease)) return;
  if (!lease.small) {
    const LeaseMode left = kept ? LeaseMode::kShared : lease.leave;
    table_.Set(lease.session, lease.inode, left);
    if (left == LeaseMode::kNone) sessions_.AddKnown(lease.session, lease.inode);
    const bool pauses = WritesRanges(lease.session, lease.inode);
    if (kept || pauses) table_.Suspend(lease.session, lease.inode, kForWriters, lease.keep_below);
    if (pauses) ranges_.Pause(lease.session, lease.inode);
    else ranges_.Remove(lease.session, lease.inode);
    if (on_returned_) on_returned_(lease.session, lease.inode, left);
    return;
  }
  const Session* session = sessions_.Find(lease.session);
  if (session && session->connections == connections)
    table_.Suspend(lease.session, lease.inode, MarkOf(lease.session, lease.small));
}

// ---- changes by owners and writers ----

// Shared leases need not be awaited, because a lease that is being recalled can't become exclusive.
Status Leases::ChangeForOwner(View& view, InodeId id) {
  std::vector<Wanted> readers;
  for (const LeaseHolder& holder : table_.Holders(id)) {
    if (holder.mode == LeaseMode::kExclusive || overdue_.contains({holder.session, id}))
      return Change(view, SessionId(), id);
    readers.push_back({holder.session, id, LeaseMode::kNone});
  }
  view.LeaveCaches();
  view.OnApplied([this, readers = std::move(readers)](TxnId) { AskFor(readers); });
  return {};
}

void Leases::ChangeFirst(View& view, SessionId session, InodeId id) {
  std::vector<Wanted> others;
  for (const LeaseHolder& holder : table_.Holders(id)) {
    if (holder.session == session || holder.suspended_for) continue;
    const bool shared = holder.mode == LeaseMode::kShared;
    others.push_back({.session = holder.session, .inode = id, .small = shared ? InodeChange::kAttributes : 0});
  }
  view.LeaveCaches();
  if (!others.empty()) view.OnApplied([this, others = std::move(others)](TxnId) { AskFor(others); });
}

Status Leases::Write(View& view, SessionId session, InodeId id, WriteKind kind) {
  if (kind == WriteKind::kResize) return Resize(view, session, id, std::nullopt);
  if (asked_.contains({session, id})) recalling_.at(id).written = true;
  if (view.again() || Alone(session) || WritesRanges(session, id)) return {};
  TRY(PauseWriters(view, {}, id));
  const LeaseMode held = table_.Held(session, id);
  const bool appends = kind == WriteKind::kAppend && held == LeaseMode::kExclusive;
  const bool merges = kind == WriteKind::kMerge && held == LeaseMode::kShared && asked_.contains({session, id});
  std::vector<Wanted> conflicts;
  for (const LeaseHolder& holder : table_.Holders(id)) {
    if (holder.session != session && !writing_.contains({holder.session, id}) && !(appends && holder.keeps_below))
      conflicts.push_back({holder.session, id, LeaseMode::kNone});
  }
  if (conflicts.empty()) return {};
  return view.Require(
      [this, session, id, merges, wanted = Queued(view, {}, std::move(conflicts))]() mutable -> Task<Status> {
        return RecallForWrite(session, id, merges, std::move(wanted));
      });
}

Status Leases::Resize(View& view, SessionId session, InodeId id, std::optional<uint64_t> truncates_to) {
  if (view.again() || Alone(session)) return {};
  TRY(PauseWriters(view, {}, id, session));
  TRY(WaitIfCrowdIsAsked(view, id));
  std::vector<Wanted> conflicts;
  for (const LeaseHolder& holder : table_.Holders(id)) {
    Wanted one{.session = holder.session, .inode = id, .spares_merge = true};
    if (truncates_to) one.truncation.emplace(*truncates_to, session);
    if (holder.session != session && !IsSpared(one)) conflicts.push_back(std::move(one));
  }
  if (conflicts.empty()) {
    view.LeaveCaches();  // or the commit would wait for the clients that were spared
    return {};
  }
  if (!truncates_to) return NeedRecall(view, SessionId(), std::move(conflicts));
  return view.Require(
      [this, id, mine = Truncation(*truncates_to, session), wanted = Queued(view, {}, std::move(conflicts))]() mutable {
        return RecallForTruncation(id, mine, std::move(wanted));
      });
}

Task<Status> Leases::RecallForTruncation(InodeId id, Truncation truncation, std::vector<Wanted> wanted) {
  const auto entry = truncating_.emplace(HolderAndInode(truncation.second, id), truncation);
  WakeWaiters(entry->first);
  Status recalled = co_await Recall(std::move(wanted));
  truncating_.erase(entry);
  co_return recalled;
}

bool Leases::IsSpared(const Wanted& wanted) const {
  const HolderAndInode lease(wanted.session, wanted.inode);
  if ((wanted.spares_write && writing_.contains(lease)) || (wanted.spares_merge && merging_.contains(lease)))
    return true;
  if (!wanted.truncation || !delayed_.contains(lease)) return false;
  const auto theirs = truncating_.find(lease);
  return theirs != truncating_.end() && theirs->second < *wanted.truncation;
}

void Leases::WakeWaiters(HolderAndInode lease) {
  if (const auto asked = asked_.find(lease); asked != asked_.end()) asked->second.WakeAll();
}

void Leases::Renew(SessionId session, InodeId id) {
  if (!table_.HasOtherHolder(session, id) && Takes(session) && !WritesRanges(session, id))
    Grant(session, id, LeaseMode::kExclusive);
}

Task<Status> Leases::RecallForWrite(SessionId session, InodeId id, bool merges, std::vector<Wanted> wanted) {
  const auto entry = writing_.emplace(session, id);
  if (merges) merging_.emplace(session, id);
  WakeWaiters({session, id});
  Status recalled = co_await Recall(std::move(wanted));
  writing_.erase(entry);
  if (merges) merging_.erase(merging_.find({session, id}));
  co_return recalled;
}

Status Leases::NeedRecall(View& view, SessionId waiting, std::vector<Wanted> wanted) {
  return view.Require(
      [this, queued = Queued(view, waiting, std::move(wanted))]() mutable { return Recall(std::move(queued)); });
}

// Gives the operation a place in the queue of each inode. The session `waiting`, if any, may get a lease by it.
std::vector<Leases::Wanted> Leases::Queued(View& view, SessionId waiting, std::vector<Wanted> wanted) {
  for (Wanted& one : wanted) one.place = queue_.Join(view, one.inode, waiting);
  return wanted;
}

// ---- recalling ----

// Recalls the leases, and returns when no holder has more than `wanted` allows. Has no timeout; the caller must bound
// the wait.
Task<Status> Leases::Recall(std::vector<Wanted> wanted) {
  AskFor(wanted);
  // Wait for each inode separately, so that a slow holder of one does not block new leases on the others.
  std::map<InodeId, std::vector<Wanted>> by_inode;
  for (const Wanted& one : wanted) by_inode[one.inode].push_back(one);
  TaskGroup group(env_.loop);
  for (auto& [id, holders] : by_inode) group.Spawn(AwaitHolders(std::move(holders)));
  co_await group.Join();
  if (stopping_) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  co_return Status();
}

// Waits until the given holders of one inode have answered. Waits for one at a time, so the others' answers don't wake
// this task.
Task<void> Leases::AwaitHolders(std::vector<Wanted> wanted) {
  const InodeId id = wanted.front().inode;
  const LeaseQueue::PlacePtr place = wanted.front().place;
  queue_.BeginWait(*place);
  while (!wanted.empty() && !stopping_) {
    if (!Holds(wanted.back()) || IsSpared(wanted.back())) {
      wanted.pop_back();
    } else if (const auto asked = asked_.find({wanted.back().session, id}); asked != asked_.end()) {
      WaitList& answer = asked->second;
      co_await answer.Wait();
    } else {
      AskFor(wanted);  // an earlier recall left the holder more than this one allows
    }
  }
  queue_.EndWait(*place, TimeToRestart());
}

// If many recalls of the inode are running, restarts the operation when only a few are left. Otherwise thousands of
// waiting operations would each list thousands of holders. Does not wait for the last few, since the caller may be one
// of them.
Status Leases::WaitIfCrowdIsAsked(View& view, InodeId id) {
  const auto crowded = [this, id]() -> WaitList* {
    const auto recalling = recalling_.find(id);
    return recalling != recalling_.end() && recalling->second.holders > kFewAsked ? &recalling->second.few_left
                                                                                  : nullptr;
  };
  return crowded() ? view.Require([this, crowded] { return WaitIn(crowded); }) : Status();
}

// Starts the recalls, with one message per session. Skips the leases that are already being recalled.
void Leases::AskFor(const std::vector<Wanted>& wanted) {
  std::vector<std::vector<Wanted>> messages;
  std::unordered_map<SessionId, size_t> places(wanted.size());
  for (const Wanted& one : wanted) {
    if (!Holds(one) || !asked_.try_emplace({one.session, one.inode}, env_.loop).second) continue;
    ++recalling_.try_emplace(one.inode, env_.loop).first->second.holders;
    queue_.Wake(one.inode, one.session);  // its client will ignore a lease that it has asked for until now
    const auto [place, first] = places.try_emplace(one.session, messages.size());
    if (first) messages.emplace_back();
    const bool pauses = WritesRanges(one.session, one.inode);
    messages[place->second].push_back(pauses ? Wanted{one.session, one.inode, LeaseMode::kShared} : one);
  }
  const auto ask = [this](std::vector<Wanted>& items) {
    const SessionId session = items.front().session;
    driver_.Spawn(Ask(session, std::move(items)));
  };
  driver_.Spawn(InSlices<std::vector<Wanted>>(env_.loop, std::move(messages), ask));
  commit_.Hurry();  // write the queued batches now: a recalled client first waits for its pending answers
}

Task<void> Leases::Ask(SessionId id, std::vector<Wanted> wanted) {
  recalls_.Add(wanted.size());
  SteadyTime until = sessions_.Running() + env_.options.session_timeout;
  // Keep extending the client's deadline while its write is waiting for another client's lease.
  std::unique_ptr<EventLoop::Timer> watch;
  const auto waits = [&] {
    return std::ranges::any_of(wanted, [&](const Wanted& one) { return writing_.contains({id, one.inode}); });
  };
  const OpenRecalls::Entry listed(sessions_.recalls(), {id, wanted.front().inode, sessions_.Running(), waits});
  const std::function<void()> look = [&] {
    if (waits()) until = sessions_.Running() + env_.options.session_timeout;
    watch = env_.loop.RunAfter(env_.options.session_timeout / kLooksAtWaiters, look);
  };
  look();
  pb::RecallLeasesRequest request;
  for (const Wanted& one : wanted) {
    pb::RecallLeasesRequest::One* item = request.add_leases();
    item->set_inode(one.inode.value);
    item->set_keep_shared(one.leave == LeaseMode::kShared);
    item->set_suspend(one.small != 0);
    if (one.small) item->set_name(one.name);
    item->set_keep_below(one.keep_below);
  }
  std::unique_ptr<EventLoop::Timer> term;
  if (std::ranges::any_of(wanted, &Wanted::directory))
    term = env_.loop.RunAfter(kNamesTerm, [this, id, wanted] { EndNamesTerm(id, wanted); });
  auto hear = [&](const pb::RecallLeasesResponse& answer, uint64_t connections) {
    HearAnswer(wanted, answer, connections);
  };
  co_await CallHolder(id, request, until, hear);
  for (const Wanted& one : wanted) EndAsking({id, one.inode});
}

Task<void> Leases::CallHolder(SessionId id, const pb::RecallLeasesRequest& request, const SteadyTime& until,
                              std::function<void(const pb::RecallLeasesResponse&, uint64_t)> hear) {
  while (!stopping_) {
    Session* session = sessions_.Find(id);
    if (!session && table_.CountOf(id) == 0) break;
    if (!session || session->ending) {  // SessionEnded will drop its leases and wake the waiters
      co_await env_.loop.Sleep(kAskAgain);
      continue;
    }
    std::shared_ptr<Connection> connection = session->connection.lock();
    const Duration left = until - sessions_.Running();
    const bool dead = HasExited(id);
    if (dead || left <= 0s) {
      evictions_.Add();
      sessions_.Evict(id, dead ? "its process exited" : "it did not return a lease that another client needs");
      // A read-only metaserver refuses to evict the session. Pause then, or the waiters would repeat the recall in a
      // busy loop.
      if (const Session* stays = sessions_.Find(id); stays && !stays->ending) co_await env_.loop.Sleep(1s);
      break;
    }
    if (connection && !connection->closed()) {
      const uint64_t connections = session->connections;
      PendingReply pending = connection->Call(pb::RECALL_LEASES, request, Payload(), left);
      Result<Reply> reply = co_await pending;
      if (pb::RecallLeasesResponse answer; reply && ParseReply(*reply, answer)) {
        hear(answer, connections);
        break;
      }
    }
    auto pause = env_.loop.Sleep(std::clamp<Duration>(left, 1ms, kAskAgain + sessions_.ReconnectJitter() / 4));
    co_await pause;  // meanwhile the client may reconnect, or its session may end
  }
}

void Leases::EndAsking(HolderAndInode lease) {
  const auto asked = asked_.find(lease);
  if (asked == asked_.end()) return;
  asked->second.WakeAll();
  asked_.erase(asked);
  overdue_.erase(lease);
  delayed_.erase(lease);
  if (const auto shared = shared_.find(lease.second);
      shared != shared_.end() && shared->second.changer == lease.first) {
    const SteadyTime now = Now();
    const Duration took = now - shared->second.since;
    shared->second.changer_waits_until = now + std::max(kShortestPause, kPausePerRecall * took);
  }
  const auto recalling = recalling_.find(lease.second);
  if (--recalling->second.holders <= kFewAsked) recalling->second.few_left.WakeAll();
  if (recalling->second.holders == 0) recalling_.erase(recalling);
}

void Leases::EndNamesTerm(SessionId session, const std::vector<Wanted>& wanted) {
  for (const Wanted& one : wanted) {
    if (!one.directory || one.leave != LeaseMode::kShared || !Holds(one)) continue;
    table_.Set(session, one.inode, LeaseMode::kShared);
    overdue_.emplace(session, one.inode);
    asked_.at({session, one.inode}).WakeAll();
  }
}

// Recalls the leases on some arbitrary inodes, to bound the table's size. Clients that still need them acquire them
// again.
void Leases::Shrink() {
  if (asked_.size() >= kRecalledAtOnce) return;
  std::vector<Wanted> some;
  for (InodeId id : table_.Sample(kRecalledAtOnce)) {
    for (const LeaseHolder& holder : table_.Holders(id)) some.push_back({holder.session, id, LeaseMode::kNone});
  }
  AskFor(some);
}

// ---- sessions ----

bool Leases::Reclaim(SessionId session, const pb::OpenSessionRequest& request) {
  if (!hand_in_.holding()) return false;
  for (uint64_t id : request.shared()) table_.Set(session, InodeId(id), LeaseMode::kShared);
  for (uint64_t id : request.exclusive()) {
    table_.Set(session, InodeId(id), LeaseMode::kExclusive);
    claimed_.emplace(session, InodeId(id));
  }
  for (uint64_t id : request.ranged()) {
    if (table_.Held(session, InodeId(id)) == LeaseMode::kExclusive) ranges_.AddUnknown(session, InodeId(id));
  }
  return true;
}

void Leases::Connected(SessionId session, Connection& connection) {
  if (left_.erase(session)) last_return_ = sessions_.Running();
  watched_.erase(session);
  connection.OnClose([this, alive = alive_, session, raw = &connection](const Error& why, bool) {
    if (!*alive || why.code == ErrorCode::kTimeout) return;  // a timeout does not show that the process has exited
    const Session* closed = sessions_.Find(session);
    std::shared_ptr<Connection> now = closed ? closed->connection.lock() : nullptr;
    if (closed && (!now || now.get() == raw)) left_[session] = sessions_.Running();
  });
}

void Leases::SessionEnded(SessionId session) {
  left_.erase(session);
  table_.DropSession(session);
  ranges_.DropSession(session);
  claimed_.erase(claimed_.lower_bound({session, InodeId()}), claimed_.upper_bound({session, InodeId(UINT64_MAX)}));
  for (auto it = asked_.lower_bound({session, InodeId()}); it != asked_.end() && it->first.first == session;)
    EndAsking((it++)->first);
}

}  // namespace shoal::meta
