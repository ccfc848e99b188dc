#include "metaserver/sessions/sessions.h"

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/cluster/command_name.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/scans.h"
#include "metaserver/db/store.h"
#include "metaserver/events/journal.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/sessions/slices.h"
#include "metaserver/txn/busy_table.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

constexpr Duration kTick = 500ms;
// Clients spread their reconnects over kJitterOfEach per session, up to kMostJitter. kJitterOfEach is about the time
// that the metaserver needs for one handshake and OPEN_SESSION.
constexpr Duration kJitterOfEach = 200us, kMostJitter = 4s;
// How many expired sessions begin to end before other work gets to run. It is small because ending a session deletes a
// record for each of its request slots.
const size_t kEndedInSlice = TestCap<size_t>(16);
const size_t kFlagsInBatch = TestCap<size_t>(512);
// A flag in Session::permitted, above the access bits: the client reported the file as already open when it connected.
constexpr uint32_t kClaimedOpen = 1 << 8;

uint32_t PermittedBits(const Session* session, InodeId inode) {
  if (!session) return 0;
  const auto found = session->permitted.find(inode);
  return found == session->permitted.end() ? 0 : found->second;
}

}  // namespace

Sessions::Sessions(const CoreContext& context, SessionTable& table)
    : CoreContext(context),
      table_(table),
      known_(env_.loop, table),
      sessions_gauge_(env_.metrics.gauge("shoal_metaserver_sessions", "Open sessions")),
      orphans_gauge_(env_.metrics.gauge("shoal_metaserver_orphans", "Deleted files that are still open")),
      unsynced_gauge_(env_.metrics.gauge("shoal_metaserver_unsynced_operations", "Metadata changes not yet synced")),
      unsynced_bytes_gauge_(
          env_.metrics.gauge("shoal_metaserver_unsynced_bytes", "Bytes of metadata changes not yet synced")) {}
Sessions::~Sessions() = default;

void Sessions::Register() { applier_.Watch(KeyKind::kOrphan, this); }

// ---- start and end ----

void Sessions::Interrupt() {
  timer_.reset();
  known_.Stop();
}

Task<Status> Sessions::Load() {
  CO_TRY(co_await LoadSessions());
  CO_TRY(co_await LoadOrphans());
  if (unresumed_ > 0 || !orphans_.empty()) {
    LogInfo("{} clients may reconnect; {} deleted files are still open", unresumed_, orphans_.size());
  }
  CheckOrphans();
  Tick();
  co_return Status();
}

Task<Status> Sessions::LoadSessions() {
  auto load = [this](const ScannedRecord& found) -> Status {
    pb::SessionRecord record;
    if (!record.ParseFromString(found.value)) return Fail(ErrorCode::kCorrupt, found.key.ToString());
    if (record.lapsed()) {
      lapsed_.insert(SessionId(found.key.number(0)));
      return {};
    }
    Session* session = Add(SessionId(found.key.number(0)), record);
    session->resumed = false;
    session->leases_void = record.leases_void();
    // The client may not have noticed the restart, and may still be granting file locks that were delegated to it. So
    // don't end its session before that delegation has expired.
    session->ends_after = Now() + kLockDelegationTerm;
    ++unresumed_;
    for (const auto& loaded : on_loaded_) loaded(session->id);
    return {};
  };
  co_return co_await ScanAll(store_, KeyKind::kSession, load);
}

Task<Status> Sessions::LoadOrphans() {
  auto load = [this](const ScannedRecord& found) -> Status {
    orphans_.insert(InodeId(found.key.number(0)));
    return {};
  };
  co_return co_await ScanAll(store_, KeyKind::kOrphan, load);
}

std::chrono::milliseconds Sessions::ReconnectJitter() const {
  const Duration jitter = std::min<Duration>(kJitterOfEach * std::ssize(all()), kMostJitter);
  return std::chrono::duration_cast<std::chrono::milliseconds>(jitter);
}

Duration Sessions::TickPause() const { return std::min(kTick, env_.options.session_timeout / 4); }

// Returns how long this thread has been stalled since the last Tick: the elapsed time beyond two tick intervals.
Duration Sessions::Stall(SteadyTime now) const {
  return ticked_ == SteadyTime{} ? Duration{0} : std::max<Duration>(now - ticked_ - 2 * TickPause(), {});
}

SteadyTime Sessions::Running() const {
  const SteadyTime now = Now();
  return now - stalled_ - Stall(now);
}

void Sessions::Tick() {
  SteadyTime now = Now();
  const Duration stall = Stall(now);
  stalled_ += stall;
  ticked_ = now;
  last_back_ = std::min<SteadyTime>(last_back_ + stall, now);
  sessions_gauge_.Set(static_cast<int64_t>(all().size()));
  orphans_gauge_.Set(static_cast<int64_t>(orphans_.size()));
  unsynced_gauge_.Set(static_cast<int64_t>(commit_.unsynced_operations()));
  unsynced_bytes_gauge_.Set(static_cast<int64_t>(commit_.unsynced_bytes()));
  if (on_tick_) on_tick_();
  std::vector<SessionId> expired;
  for (auto& [id, session] : all()) {
    session->last_seen = std::min<SteadyTime>(session->last_seen + stall, now);
    const SteadyTime since = session->resumed ? session->last_seen : std::max(session->last_seen, last_back_);
    if (session->ending || now - since < env_.options.session_timeout) continue;
    session->ending = true;
    expired.push_back(id);
  }
  const auto end = [this](SessionId id) { driver_.Spawn(EndExpired(id, "the client stopped responding")); };
  if (!expired.empty()) driver_.Spawn(InSlices<SessionId>(env_.loop, std::move(expired), end, kEndedInSlice));
  timer_ = env_.loop.RunAfter(TickPause(), [this] { Tick(); });
}

// ---- the table ----

Session* Sessions::FindClient(const std::string& client_uuid) {
  for (auto [it, end] = by_client_.equal_range(client_uuid); it != end; ++it) {
    if (Session* session = Find(it->second); session && !session->ending) return session;
  }
  return nullptr;
}

Session* Sessions::Add(SessionId id, const pb::SessionRecord& record) {
  auto session = std::make_unique<Session>();
  session->id = id;
  session->client_uuid = record.client_uuid();
  session->author = Checksum(record.client_uuid().substr(0, kAuthorBytes));
  session->name = record.name();
  session->host = record.host();
  session->opened_ns = record.opened_ns();
  session->last_seen = Now();
  session->client_key = record.client_key();
  session->brief_trust = record.brief_trust();
  session->hand_in_failed_txn = record.hand_in_failed_txn();
  by_client_.emplace(record.client_uuid(), id);
  return table_.Add(std::move(session));
}

bool Sessions::MayBeOpen(InodeId inode) const {
  return unresumed_ > 0 || file_system_.hand_in_above || table_.IsOpen(inode);
}

bool Sessions::IsOpen(SessionId id, InodeId inode) const {
  const Session* session = Find(id);
  return session && session->opens.contains(inode);
}

uint32_t Sessions::Permitted(SessionId id, InodeId inode) const {
  return PermittedBits(Find(id), inode) & ~kClaimedOpen;
}

void Sessions::AddClaimedOpen(SessionId id, InodeId inode) {
  const Session* session = Find(id);
  AddOpen(id, inode, session && session->client_key ? kClaimedOpen : 0);
}

bool Sessions::ClaimsAsAnyUser(SessionId id, InodeId inode) const {
  const Session* session = Find(id);
  return (PermittedBits(session, inode) & kClaimedOpen) && session->rights && session->rights->root_squash();
}

Status Sessions::CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode,
                             uint32_t wanted) const {
  const SessionId session(caller.session());
  // Opens of files in snapshots are not tracked. So check the permission again if the caller's user is set by its
  // client key, and trust any other caller.
  if (caller.snapshot()) return caller.squashed() ? CheckAccess(caller, inode, wanted) : Status();
  const bool goes_on = caller.squashed() ? caller.uid() == inode.uid() || (Permitted(session, id) & wanted) == wanted
                                         : IsOpen(session, id);
  if (goes_on || (ClaimsAsAnyUser(session, id) && IsOpenToSomeUser(inode, wanted))) return {};
  return CheckAccess(caller, inode, wanted);
}

Status Sessions::CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode) const {
  return CheckOpened(caller, id, inode, kRead) ? Status() : CheckOpened(caller, id, inode, kWrite);
}

void Sessions::Release(Session& session, InodeId inode, uint32_t count) {
  const bool last = table_.RemoveOpens(session, inode, count);
  if (!session.opens.contains(inode)) EndWriting(session.id, inode);
  if (last) ReapIfUnused(inode);
}

// ---- orphans ----

void Sessions::AddKnown(SessionId id, InodeId inode) {
  const Session* session = Find(id);
  if (!session || !session->keeps_removed) return;
  known_.Add(id, inode);
  if (orphans_.contains(inode)) known_.Orphaned(inode);
}

void Sessions::Disown(SessionId session, InodeId inode) {
  known_.Remove(session, inode);
  ReapIfUnused(inode);
}

void Sessions::ReapIfUnused(InodeId inode) {
  if (orphans_.contains(inode) && !MayBeOpen(inode) && !known_.Contains(inode)) driver_.Spawn(ReapOrphan(inode));
}

void Sessions::Changed(const RecordChange& change) {
  const InodeId inode(change.key.number(0));
  if (change.record) {
    orphans_.insert(inode);
  } else {
    orphans_.erase(inode);
    known_.Named(inode);
  }
}

void Sessions::CheckOrphans() {
  if (unresumed_ > 0 || file_system_.hand_in_above) return;
  if (orphans_.empty()) return;
  std::vector<InodeId> orphans(orphans_.begin(), orphans_.end());  // a copy, since deleting an orphan changes the set
  driver_.Spawn(ReapOrphans(std::move(orphans)));
}

// Deletes the given orphans (files without a name) that are no longer open. There may be many, so it deletes one at a
// time, and lets other requests run in between.
Task<void> Sessions::ReapOrphans(std::vector<InodeId> orphans) {
  for (InodeId inode : orphans) {
    if (driver_.stopping()) co_return;
    if (!orphans_.contains(inode) || table_.IsOpen(inode)) continue;
    if (busy_.Contains(inode)) {
      driver_.Spawn(ReapOrphan(inode));  // in the background, since the inode may stay busy for long
      continue;
    }
    co_await ReapOrphan(inode);
    co_await env_.loop.Yield();
  }
}

Task<void> Sessions::ReapOrphan(InodeId inode) {
  auto run = [this, inode](View& view) -> Status {
    if (MayBeOpen(inode) || known_.Contains(inode)) return {};
    TRY(view.WaitWhileBusy(inode));
    TRY_ASSIGN(const pb::OrphanRecord* orphan, view.Get<pb::OrphanRecord>(OrphanKey(inode)));
    TRY_ASSIGN(const pb::InodeRecord* record, view.GetInode(inode));
    view.OnApplied([this, inode](TxnId) { orphans_.erase(inode); });
    if (!orphan) return {};
    view.Delete(OrphanKey(inode));
    if (record && record->nlink() == 0) ForgetInode(view, inode, *record);
    return {};
  };
  Result<TxnId> done = co_await driver_.Execute(run);
  if (!done && done.error().code != ErrorCode::kCancelled) {
    LogError("deleting inode {} after its last close failed: {}", inode.value, ToString(done.error()));
  }
}

// ---- the beginning of a session ----

Task<Result<TxnId>> Sessions::Create(const pb::OpenSessionRequest& request, uint32_t client_key, bool brief_trust,
                                     SessionId* id) {
  auto run = [this, &request, client_key, brief_trust, id](View& view) -> Status {
    TRY_ASSIGN(*id, view.NewSessionId());
    auto* record = view.Put<pb::SessionRecord>(SessionKey(*id));
    record->set_client_uuid(request.client_uuid());
    record->set_name(request.name());
    record->set_host(request.host());
    record->set_opened_ns(view.now_ns());
    record->set_client_key(client_key);
    record->set_brief_trust(brief_trust);
    view.OnApplied([this, id = *id, copy = *record](TxnId) { Add(id, copy); });
    return {};
  };
  // Make the session durable before the client learns of it. After a power cut the client must be able to resume the
  // session, to replay the changes that the metaserver lost.
  Result<TxnId> done = co_await driver_.Execute(run, CommitLevel::kDurable);
  if (done) Note(EventKind::kSessionOpened, *id, request.name(), fmt::format("session {:x} opened", id->value));
  co_return done;
}

// Records that a session was opened or closed. Sessions of `shoal` commands are short and frequent, so they go only
// into the log, not into the event journal.
void Sessions::Note(EventKind kind, SessionId id, const std::string& client, const std::string& what) {
  std::string text = what + ": " + client;
  if (IsCommandName(client)) {
    LogInfo("{}", text);
  } else {
    journal_.Note({.kind = kind, .text = std::move(text), .session = id});
  }
}

void Sessions::Resume(Session& session) {
  LogInfo("session {:x} resumed: {}", session.id.value, session.name);
  if (!session.resumed) {
    session.resumed = true;
    last_back_ = Now();
    --unresumed_;
    CheckOrphans();
    for (const auto& back : on_back_) back(session.id);
  }
}

Task<void> Sessions::VoidLeases() {
  std::vector<SessionId> ids;
  for (auto& [id, session] : all()) {
    if (!session->resumed && !std::exchange(session->leases_void, true)) ids.push_back(id);
  }
  for (size_t i = 0; i < ids.size(); i += kFlagsInBatch) {
    std::vector<SessionId> some(ids.data() + i, ids.data() + std::min(i + kFlagsInBatch, ids.size()));
    co_await KeepFlags(std::move(some));
  }
}

Task<void> Sessions::GiveUpAbsent() {
  if (!on_lapsing_) co_return;
  std::vector<SessionId> ids;
  for (const auto& [id, session] : all()) {
    if (!session->resumed || session->was_late) ids.push_back(id);
  }
  for (const SessionId id : ids) co_await on_lapsing_(id);
}

Task<void> Sessions::KeepFlags(std::vector<SessionId> ids) {
  auto run = [this, ids](View& view) -> Status {
    for (SessionId id : ids) view.Want<pb::SessionRecord>(SessionKey(id));
    for (SessionId id : ids) {
      TRY_ASSIGN(const pb::SessionRecord* record, view.Get<pb::SessionRecord>(SessionKey(id)));
      const Session* session = Find(id);
      if (!record || !session) continue;
      auto* changed = view.Mutable<pb::SessionRecord>(SessionKey(id));
      changed->set_leases_void(session->leases_void);
      changed->set_brief_trust(session->brief_trust);
      changed->set_hand_in_failed_txn(session->hand_in_failed_txn);
    }
    return {};
  };
  Result<TxnId> done = co_await driver_.Execute(run, CommitLevel::kDurable);
  if (!done && done.error().code != ErrorCode::kCancelled)
    LogError("saving the state of sessions failed: {}", ToString(done.error()));
}

// ---- the end of a session ----

void Sessions::Evict(SessionId id, const std::string& why) {
  Session* session = Find(id);
  if (!session || session->ending) return;
  LogWarning("session {:x} ({}) is closed: {}", id.value, session->name, why);
  session->ending = true;
  if (const std::shared_ptr<Connection> connection = session->connection.lock())
    connection->Close(Error{ErrorCode::kSessionEnded, why});
  driver_.Spawn(EndExpired(id, why));
}

Task<void> Sessions::EndExpired(SessionId id, std::string why) {
  if (const Session* session = Find(id); session && Now() < session->ends_after)
    co_await env_.loop.Sleep(session->ends_after - Now());
  Result<TxnId> ended = co_await End(id, true, std::move(why));
  // Don't log kReadOnly: it was logged once when the file system became read-only, and it would recur here, since each
  // Tick retries ending the session.
  if (!ended && ended.error().code != ErrorCode::kCancelled && ended.error().code != ErrorCode::kReadOnly)
    LogError("closing session {:x} failed: {}", id.value, ToString(ended.error()));
}

Task<Result<TxnId>> Sessions::End(SessionId id, bool lapsed, std::string why) {
  if (lapsed && on_lapsing_) co_await on_lapsing_(id);
  Session* session = Find(id);
  if (!session) co_return commit_.logged();
  auto note = [this, id, lapsed, name = session->name, what = fmt::format("session {:x} closed ({})", id.value, why)] {
    Note(lapsed ? EventKind::kSessionLapsed : EventKind::kSessionClosed, id, name, what);
  };
  auto run = [this, id, lapsed, &note](View& view) -> Status {
    view.OnApplied([&note](TxnId) { note(); });
    if (lapsed) {
      view.Put<pb::SessionRecord>(SessionKey(id))->set_lapsed(true);
      view.OnApplied([this, id](TxnId) {
        FAULT_POINT("lease-recovery:lapsed");
        lapsed_.insert(id);
      });
    } else {
      view.Delete(SessionKey(id));
    }
    for (uint32_t slot = 0; slot < env_.options.slots; ++slot) view.Delete(SlotKey(id, slot));
    view.OnApplied([this, id](TxnId) { Remove(id); });
    return {};
  };
  // Once the session has ended, other clients may write the chunks that it was writing. So wait until the end is
  // durable, and a power cut can't bring the session back.
  Result<TxnId> done = co_await driver_.Execute(run, CommitLevel::kDurable);
  if (done) {
    for (const auto& ended : on_ended_) ended(id);
  } else if (Session* left = Find(id)) {
    left->ending = false;  // the session stays alive; if it has expired, a later Tick tries again
  }
  co_return done;
}

void Sessions::Remove(SessionId id) {
  const std::unique_ptr<Session> session = table_.Take(id);
  if (!session) return;
  auto entry = by_client_.equal_range(session->client_uuid).first;
  while (entry->second != id) ++entry;
  by_client_.erase(entry);
  const std::unordered_set<InodeId> known_orphans = known_.DropSession(id);
  if (on_leaving_) on_leaving_(*session);
  for (const auto& gone : on_gone_) gone(id);
  driver_.turns().SessionGone();
  if (!session->resumed) {
    --unresumed_;
    CheckOrphans();
  }
  for (SlotState& slot : session->slots) {
    if (slot.joined) slot.joined->WakeAll();
  }
  std::vector<std::pair<InodeId, uint32_t>> opens(session->opens.begin(), session->opens.end());
  for (const auto& [inode, count] : opens) Release(*session, inode, count);
  for (const InodeId inode : known_orphans) ReapIfUnused(inode);
}

}  // namespace shoal::meta
