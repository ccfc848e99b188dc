#include "metaserver/sessions/sessions.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/cluster/command_name.h"
#include "common/os/host_name.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/store.h"
#include "metaserver/events/journal.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/lock_ops.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/ids.h"

namespace shoal::meta {
namespace {

constexpr Duration kTick = 500ms;
constexpr uint32_t kInodesAtOnce = 4096;     // reserved for a client
constexpr size_t kMaxToldBytes = 256 << 20;  // of all parts of an OPEN_SESSION: millions of locks
constexpr size_t kMaxLostLocks = 10'000;     // that an answer names

}  // namespace

std::unexpected<Error> NoSession() { return Fail(ErrorCode::kSessionEnded, "the session has ended: mount again"); }

Sessions::Sessions(MetaContext& context)
    : context_(context),
      sessions_gauge_(context.metrics.gauge("shoal_metaserver_sessions", "Open sessions")),
      orphans_gauge_(context.metrics.gauge("shoal_metaserver_orphans", "Deleted files that are still open")),
      unsynced_gauge_(context.metrics.gauge("shoal_metaserver_unsynced_operations", "Metadata changes not yet synced")),
      unsynced_bytes_gauge_(
          context.metrics.gauge("shoal_metaserver_unsynced_bytes", "Bytes of metadata changes not yet synced")) {}
Sessions::~Sessions() = default;

void Sessions::Register() {
  Driver& driver = *context_.driver;
  driver.OnTask(pb::OPEN_SESSION, this, &Sessions::OpenSession);
  driver.OnTask(pb::KEEP_ALIVE, this, &Sessions::KeepAlive);
  driver.OnTask(pb::CLOSE_SESSION, this, &Sessions::CloseSession);
  driver.OnTask(pb::RELEASE, this, &Sessions::ReleaseInodes);
}

// ---- start and end ----

Task<Status> Sessions::Start() {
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
  Store::ScanOptions options;
  options.start = Key(KeyKind::kSession);
  options.end = options.start.PrefixEnd();
  while (!options.start.empty()) {
    CO_TRY_ASSIGN(Store::ScanResult page, co_await context_.store->Scan(options));
    for (const ScannedRecord& found : page.records) {
      pb::SessionRecord record;
      if (!record.ParseFromString(found.value)) co_return Fail(ErrorCode::kCorrupt, found.key.ToString());
      if (record.lapsed()) {
        lapsed_.insert(SessionId(found.key.number(0)));
        continue;
      }
      Session* session = Add(SessionId(found.key.number(0)), record);
      session->resumed = false;
      session->leases_void = record.leases_void();
      session->ends_after = Now() + kKeptLocksTerm;  // its client may not have noticed the restart
      ++unresumed_;
    }
    options.start = page.next;
  }
  co_return Status();
}

Task<Status> Sessions::LoadOrphans() {
  Store::ScanOptions options;
  options.start = Key(KeyKind::kOrphan);
  options.end = options.start.PrefixEnd();
  while (!options.start.empty()) {
    CO_TRY_ASSIGN(Store::ScanResult page, co_await context_.store->Scan(options));
    for (const ScannedRecord& found : page.records) orphans_.insert(InodeId(found.key.number(0)));
    options.start = page.next;
  }
  co_return Status();
}

void Sessions::Stop() { timer_.reset(); }

void Sessions::Tick() {
  SteadyTime now = Now();
  sessions_gauge_.Set(static_cast<int64_t>(sessions_.size()));
  orphans_gauge_.Set(static_cast<int64_t>(orphans_.size()));
  unsynced_gauge_.Set(static_cast<int64_t>(context_.commit->unsynced_operations()));
  unsynced_bytes_gauge_.Set(static_cast<int64_t>(context_.commit->unsynced_bytes()));
  std::vector<SessionId> expired;
  for (auto& [id, session] : sessions_) {
    if (session->ending || now - session->last_seen < context_.options.session_timeout) continue;
    session->ending = true;
    expired.push_back(id);
  }
  std::erase_if(parts_, [](const auto& entry) {
    const std::shared_ptr<Connection> connection = entry.first.lock();
    return !connection || connection->closed();
  });
  for (SessionId id : expired) context_.driver->Spawn(EndExpired(id, "the client stopped responding"));
  timer_ = context_.loop.RunAfter(std::min(kTick, context_.options.session_timeout / 4), [this] { Tick(); });
}

// ---- the table ----

Session* Sessions::Find(SessionId id) {
  auto it = sessions_.find(id);
  return it == sessions_.end() ? nullptr : it->second.get();
}

Session* Sessions::FindClient(const std::string& client_uuid) {
  for (auto& [id, session] : sessions_) {
    if (!session->ending && session->client_uuid == client_uuid) return session.get();
  }
  return nullptr;
}

Session* Sessions::Add(SessionId id, const pb::SessionRecord& record) {
  auto session = std::make_unique<Session>();
  session->id = id;
  session->client_uuid = record.client_uuid();
  session->name = record.name();
  session->host = record.host();
  session->opened_ns = record.opened_ns();
  session->last_seen = Now();
  session->client_key = record.client_key();
  session->brief_trust = record.brief_trust();
  Session* raw = session.get();
  sessions_[id] = std::move(session);
  return raw;
}

bool Sessions::MayBeOpen(InodeId inode) const {
  return unresumed_ > 0 || context_.hand_in->holding() || open_counts_.contains(inode);
}

bool Sessions::IsOpen(SessionId session, InodeId inode) const {
  auto it = sessions_.find(session);
  return it != sessions_.end() && it->second->opens.contains(inode);
}

void Sessions::AddOpen(SessionId id, InodeId inode, uint32_t access) {
  Session* session = Find(id);
  if (!session) return;
  if (access) session->permitted[inode] |= access;
  ++session->opens[inode];
  ++open_counts_[inode];
}

uint32_t Sessions::Permitted(SessionId id, InodeId inode) const {
  const auto session = sessions_.find(id);
  if (session == sessions_.end()) return 0;
  const auto found = session->second->permitted.find(inode);
  return found == session->second->permitted.end() ? 0 : found->second;
}

Status Sessions::CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode,
                             uint32_t wanted) const {
  const SessionId session(caller.session());
  const bool goes_on = caller.squashed() ? caller.uid() == inode.uid() || (Permitted(session, id) & wanted) == wanted
                                         : IsOpen(session, id);
  return goes_on ? Status() : CheckAccess(caller, inode, wanted);
}

Status Sessions::CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode) const {
  return CheckOpened(caller, id, inode, kRead) ? Status() : CheckOpened(caller, id, inode, kWrite);
}

void Sessions::Release(Session& session, InodeId inode, uint32_t count) {
  auto open = session.opens.find(inode);
  if (open == session.opens.end()) return;
  count = std::min(count, open->second);
  if ((open->second -= count) == 0) {
    session.opens.erase(open);
    session.permitted.erase(inode);
  }
  auto total = open_counts_.find(inode);
  CHECK(total != open_counts_.end() && total->second >= count);
  if ((total->second -= count) > 0) return;
  open_counts_.erase(total);
  if (orphans_.contains(inode) && !MayBeOpen(inode)) context_.driver->Spawn(ReapOrphan(inode));
}

// ---- orphans ----

void Sessions::CheckOrphans() {
  if (unresumed_ > 0 || context_.hand_in->holding()) return;
  if (orphans_.empty()) return;
  std::vector<InodeId> orphans(orphans_.begin(), orphans_.end());  // reaping changes the set
  context_.driver->Spawn(ReapOrphans(std::move(orphans)));
}

// One after the other, however many there are: others are served between them.
Task<void> Sessions::ReapOrphans(std::vector<InodeId> orphans) {
  for (InodeId inode : orphans) {
    if (context_.driver->stopping()) co_return;
    if (!orphans_.contains(inode) || open_counts_.contains(inode)) continue;
    if (context_.busy->Contains(inode)) {
      context_.driver->Spawn(ReapOrphan(inode));  // that may take long
      continue;
    }
    co_await ReapOrphan(inode);
    co_await context_.loop.Yield();
  }
}

Task<void> Sessions::ReapOrphan(InodeId inode) {
  auto run = [this, inode](View& view) -> Status {
    if (MayBeOpen(inode)) return {};
    TRY(view.WaitWhileBusy(inode));
    TRY_ASSIGN(const pb::OrphanRecord* orphan, view.Get<pb::OrphanRecord>(OrphanKey(inode)));
    TRY_ASSIGN(const pb::InodeRecord* record, view.GetInode(inode));
    view.OnApplied([this, inode](TxnId) { orphans_.erase(inode); });
    if (!orphan) return {};
    view.Delete(OrphanKey(inode));
    if (record && record->nlink() == 0) ForgetInode(view, inode, *record);
    return {};
  };
  Result<TxnId> done = co_await context_.driver->Execute(run);
  if (!done && done.error().code != ErrorCode::kCancelled) {
    LogError("deleting inode {} after its last close failed: {}", inode.value, ToString(done.error()));
  }
}

void SetName(Session& session, const std::string& name) {
  constexpr size_t kMaxFormer = 10;
  if (name.empty() || name == session.name) return;
  if (session.former_names.size() == kMaxFormer) session.former_names.erase(session.former_names.begin());
  session.former_names.push_back(std::exchange(session.name, name));
}

// ---- methods ----

Task<Result<TxnId>> Sessions::OpenSession(CallInfo info, const pb::OpenSessionRequest& request,
                                          pb::OpenSessionResponse& response) {
  if (request.part()) {
    CO_TRY(TakePart(info.connection, request));
    co_return TxnId();
  }
  auto parts = parts_.extract(info.connection);
  if (parts) parts.mapped().lists.MergeFrom(request);
  const pb::OpenSessionRequest& whole = parts ? parts.mapped().lists : request;
  CO_TRY_ASSIGN(const TxnId txn, co_await OpenWhole(std::move(info), whole, response));
  if (whole.locks_size() > 0) {
    CO_TRY(co_await TellLostLocks(SessionId(response.session()), response));
  }
  co_return txn;
}

// Nothing of it counts before the last one has come.
Status Sessions::TakePart(const std::shared_ptr<Connection>& connection, const pb::OpenSessionRequest& part) {
  Parts& parts = parts_[connection];
  parts.bytes += part.ByteSizeLong();
  if (parts.bytes > kMaxToldBytes) {
    parts_.erase(connection);
    return Fail(ErrorCode::kTooLarge, "the client has too many locks and open files to tell them");
  }
  parts.lists.mutable_open_inodes()->MergeFrom(part.open_inodes());
  parts.lists.mutable_locks()->MergeFrom(part.locks());
  parts.lists.mutable_shared()->MergeFrom(part.shared());
  parts.lists.mutable_exclusive()->MergeFrom(part.exclusive());
  return {};
}

Task<Status> Sessions::TellLostLocks(SessionId id, pb::OpenSessionResponse& response) {
  co_await context_.locks->AwaitChecks();
  const Session* session = Find(id);
  if (session && session->lost_locks.size() > kMaxLostLocks) Evict(id, "it has lost too many locks to be told which");
  if (!session || session->ending) co_return NoSession();
  response.mutable_lost_locks()->Add(session->lost_locks.begin(), session->lost_locks.end());
  co_return Status();
}

Task<Result<TxnId>> Sessions::OpenWhole(CallInfo info, const pb::OpenSessionRequest& request,
                                        pb::OpenSessionResponse& response) {
  if (request.client_uuid().empty()) co_return Fail(ErrorCode::kInvalidArgument, "the request has no client_uuid");
  if (request.session() && IncarnationOfId(request.session()) < context_.life.restored_incarnation) {
    co_return Fail(
        ErrorCode::kRestored,
        fmt::format("the metadata was restored from a backup (incarnation {}) since this client mounted: unmount and "
                    "mount again",
                    context_.life.restored_incarnation));
  }
  const pb::ClientRights* rights = info.connection ? info.connection->rights() : nullptr;
  Status newest = context_.hand_in->CheckDurable(request.name(), request.durable_txn());
  if (request.session() && !newest) {
    LogError("{}", newest.error().message);
    // Else its numbers would soon overtake what the client knows. No stranger or client key may stop the cluster so.
    const Session* known = Find(SessionId(request.session()));
    if (known && known->client_uuid == request.client_uuid() && !rights && !context_.primacy)
      context_.commit->Refuse(newest.error());
    co_return Fail(newest.error());
  }
  if (const Status& health = context_.commit->health(); !health && health.error().code == ErrorCode::kOldIncarnation)
    co_return Fail(health.error());  // it would show old names and sizes
  const uint32_t client_key = rights ? rights->serial() : 0;
  Session* session = request.session() ? Find(SessionId(request.session())) : FindClient(request.client_uuid());
  if (session &&
      (session->ending || session->client_uuid != request.client_uuid() || session->client_key != client_key))
    session = nullptr;
  TxnId txn = context_.commit->logged();
  const bool resumed = session != nullptr;
  if (resumed) {
    // A lease that this client was given by a metaserver that is gone counts when nothing has changed since.
    if (!session->resumed && !session->leases_void)
      session->leases_void = !context_.leases->Reclaim(session->id, request);
    if (!session->resumed) session->was_late = session->leases_void;
    response.set_leases_lost(session->leases_void);
    SetName(*session, request.name());
    CountTold(*session, request);
    Resume(*session);
  } else {
    SessionId id;
    CO_TRY_ASSIGN(txn, co_await Create(request, client_key, &id));
    session = Find(id);
    if (!session) co_return Fail(ErrorCode::kSessionEnded);
    CountTold(*session, request);
  }
  const std::shared_ptr<Connection> before = session->connection.lock();
  session->connection = info.connection;
  session->remote = info.connection && !IsOnThisMachine(*info.connection);
  if (info.connection) context_.leases->Connected(session->id, *info.connection);  // none: a test without a network
  // What was sent on it may still be on its way, and is sent again on this one. Done once more after that, it would
  // unlock what was locked since, or discard what was written since.
  if (before && before != info.connection)
    before->Close(Error{ErrorCode::kUnavailable, "the client has opened another connection"});
  session->last_seen = Now();
  session->takes_leases = request.leases();
  if (rights) {
    session->rights = std::make_shared<const pb::ClientRights>(*rights);
    *response.mutable_rights() = *rights;
  }
  response.set_session(session->id.value);
  response.set_timeout_ms(context_.options.session_timeout / 1ms);
  response.set_cluster_uuid(context_.rpc.cluster_uuid);
  response.set_created_ns(context_.created_ns);
  response.set_slots(context_.options.slots);
  response.set_resumed(resumed && request.session() != 0);
  response.set_default_copies(context_.default_copies);
  response.set_incarnation(context_.rpc.incarnation.load());
  response.set_max_waits(kMaxParked);
  response.set_early(true);
  response.set_early_links(true);
  response.set_standbys(context_.primacy != nullptr);
  response.set_now_ns(context_.now_ns());
  response.set_machine(MachineId());
  context_.locks->SessionOpened(session->id, request, resumed);
  context_.mode->SessionOpened(*session);
  if (resumed) context_.hand_in->SessionResumed(*session, request, response);
  co_return txn;
}

Task<Result<TxnId>> Sessions::Create(const pb::OpenSessionRequest& request, uint32_t client_key, SessionId* id) {
  auto run = [this, &request, client_key, id](View& view) -> Status {
    TRY_ASSIGN(*id, view.NewSessionId());
    auto* record = view.Put<pb::SessionRecord>(SessionKey(*id));
    record->set_client_uuid(request.client_uuid());
    record->set_name(request.name());
    record->set_host(request.host());
    record->set_opened_ns(view.now_ns());
    record->set_client_key(client_key);
    record->set_brief_trust(context_.primacy && request.knows_standbys());
    view.OnApplied([this, id = *id, copy = *record](TxnId) { Add(id, copy); });
    return {};
  };
  // Durable before the client hears of it: after a power cut it resumes, and hands in what was lost.
  Result<TxnId> done = co_await context_.driver->Execute(run, CommitLevel::kDurable);
  if (done) Note(EventKind::kSessionOpened, *id, request.name(), fmt::format("session {:x} opened", id->value));
  co_return done;
}

// Commands come and go: only the log has them.
void Sessions::Note(EventKind kind, SessionId id, const std::string& client, const std::string& what) {
  std::string text = what + ": " + client;
  if (IsCommandName(client)) {
    LogInfo("{}", text);
  } else {
    context_.journal->Note({.kind = kind, .text = std::move(text), .session = id});
  }
}

void Sessions::CountTold(Session& session, const pb::OpenSessionRequest& request) {
  std::unordered_map<InodeId, uint32_t> counts;
  for (uint64_t inode : request.open_inodes()) ++counts[InodeId(inode)];
  // Both what the client says and what is known here: an answer to OPEN may not have reached the client yet.
  for (const auto& [inode, count] : counts) {
    for (uint32_t have = session.opens[inode]; have < count; ++have) AddOpen(session.id, inode);
  }
}

void Sessions::Resume(Session& session) {
  LogInfo("session {:x} resumed: {}", session.id.value, session.name);
  if (!session.resumed) {
    session.resumed = true;
    --unresumed_;
    CheckOrphans();
  }
}

Task<void> Sessions::VoidLeases() {
  std::vector<SessionId> ids;
  for (auto& [id, session] : sessions_) {
    if (!session->resumed && !std::exchange(session->leases_void, true)) ids.push_back(id);
  }
  if (ids.empty()) co_return;
  co_await KeepFlags(std::move(ids));
}

// Their records say what is known here.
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
    }
    return {};
  };
  Result<TxnId> done = co_await context_.driver->Execute(run, CommitLevel::kDurable);
  if (!done && done.error().code != ErrorCode::kCancelled)
    LogError("saving which leases are invalid failed: {}", ToString(done.error()));
}

Task<Result<TxnId>> Sessions::KeepAlive(CallInfo info, const pb::KeepAliveRequest& request,
                                        pb::KeepAliveResponse& response) {
  Session* session = Find(SessionId(request.session()));
  if (!session || session->ending) co_return NoSession();
  session->last_seen = Now();
  SetName(*session, request.name());
  session->keys.assign(request.keys().begin(), request.keys().end());
  // On this connection it comes after the answer to OPEN_SESSION: the client knows that its leases were lost.
  const bool knows_loss = session->leases_void && info.connection == session->connection.lock();
  if (info.connection == session->connection.lock()) session->lost_locks.clear();  // and which locks
  if (knows_loss || (request.brief_trust() && !session->brief_trust)) {
    session->leases_void &= !knows_loss;
    session->brief_trust |= request.brief_trust();
    std::vector<SessionId> ids{session->id};
    context_.driver->Spawn(KeepFlags(std::move(ids)));
  }
  for (uint64_t inode : request.released()) Release(*session, InodeId(inode), UINT32_MAX);
  if (request.sync() && !context_.hand_in->holding()) {
    CO_TRY(co_await context_.commit->Wait(context_.commit->submitted(), CommitLevel::kDurable));
    session = Find(SessionId(request.session()));
    if (!session) co_return NoSession();
  }
  if (std::optional<uint64_t> first =
          request.inodes() ? context_.ids->Reserve(IdAllocator::kInode, kInodesAtOnce) : std::nullopt) {
    session->inodes.Add(*first, kInodesAtOnce);
    response.set_first_inode(*first);
    response.set_inodes(kInodesAtOnce);
  }
  response.set_durable_txn(context_.hand_in->Durable().value);
  response.set_hand_in_failed(session->hand_in_failed);
  response.set_hand_in_error(session->hand_in_error);
  context_.chunks->SessionSays(session->id, request.unreachable(), response.mutable_not_serving());
  response.set_now_ns(context_.now_ns());
  co_return context_.commit->logged();
}

Task<Result<TxnId>> Sessions::CloseSession(CallInfo, const pb::CloseSessionRequest& request,
                                           pb::CloseSessionResponse&) {
  Session* session = Find(SessionId(request.session()));
  if (!session || session->ending) co_return context_.commit->logged();
  session->ending = true;
  co_return co_await End(session->id, false, "by the client");
}

Task<Result<TxnId>> Sessions::ReleaseInodes(CallInfo, const pb::ReleaseRequest& request, pb::ReleaseResponse&) {
  Session* session = Find(SessionId(request.session()));
  if (!session) co_return NoSession();
  session->last_seen = Now();
  for (uint64_t inode : request.inodes()) Release(*session, InodeId(inode));
  co_return context_.commit->logged();
}

// ---- the end of a session ----

void Sessions::Evict(SessionId id, const std::string& why) {
  Session* session = Find(id);
  if (!session || session->ending) return;
  LogWarning("session {:x} ({}) is closed: {}", id.value, session->name, why);
  session->ending = true;
  if (const std::shared_ptr<Connection> connection = session->connection.lock())
    connection->Close(Error{ErrorCode::kSessionEnded, why});
  context_.driver->Spawn(EndExpired(id, why));
}

Task<void> Sessions::EndExpired(SessionId id, std::string why) {
  if (const Session* session = Find(id); session && Now() < session->ends_after)
    co_await context_.loop.Sleep(session->ends_after - Now());
  Result<TxnId> ended = co_await End(id, true, std::move(why));
  if (!ended && ended.error().code != ErrorCode::kCancelled) {
    LogError("closing session {:x} failed: {}", id.value, ToString(ended.error()));
  }
}

Task<Result<TxnId>> Sessions::End(SessionId id, bool lapsed, std::string why) {
  Session* session = Find(id);
  if (!session) co_return context_.commit->logged();
  Note(lapsed ? EventKind::kSessionLapsed : EventKind::kSessionClosed, id, session->name,
       fmt::format("session {:x} closed ({})", id.value, why));
  auto run = [this, id, lapsed](View& view) -> Status {
    if (lapsed) {
      view.Put<pb::SessionRecord>(SessionKey(id))->set_lapsed(true);
      view.OnApplied([this, id](TxnId) {
        FAULT_POINT("lease-recovery:lapsed");
        lapsed_.insert(id);
      });
    } else {
      view.Delete(SessionKey(id));
    }
    for (uint32_t slot = 0; slot < context_.options.slots; ++slot) view.Delete(SlotKey(id, slot));
    view.OnApplied([this, id](TxnId) { Remove(id); });
    return {};
  };
  // What others may do now (write its chunks) must not be undone by a power cut.
  Result<TxnId> done = co_await context_.driver->Execute(run, CommitLevel::kDurable);
  if (done) {
    context_.leases->SessionEnded(id);
    context_.chunks->SessionEnded(id);
    context_.locks->SessionEnded(id);
  } else if (Session* left = Find(id)) {
    left->ending = false;  // it goes on, or a later tick tries again
  }
  co_return done;
}

void Sessions::Remove(SessionId id) {
  auto it = sessions_.find(id);
  if (it == sessions_.end()) return;
  std::unique_ptr<Session> session = std::move(it->second);
  sessions_.erase(it);
  context_.hand_in->SessionGone(id);
  context_.mode->SessionGone(id);
  context_.driver->turns().SessionGone();
  if (!session->resumed) {
    --unresumed_;
    CheckOrphans();
  }
  for (SlotState& slot : session->slots) {
    if (slot.joined) slot.joined->WakeAll();
  }
  std::vector<std::pair<InodeId, uint32_t>> opens(session->opens.begin(), session->opens.end());
  for (const auto& [inode, count] : opens) Release(*session, inode, count);
}

}  // namespace shoal::meta
