#include "metaserver/sessions/session_ops.h"

#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/cluster/name_hash.h"
#include "common/os/host_name.h"
#include "metaserver/namespace/ancestors.h"
#include "metaserver/sessions/foreign_claims.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/lock_ops.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/succession.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/ids.h"

namespace shoal::meta {
namespace {

constexpr Duration kPruneEvery = 500ms;
constexpr uint32_t kInodesAtOnce = 4096;  // how many inode numbers a client reserves at a time
// The limit on the total size of an OPEN_SESSION request that is sent in parts. It is enough for millions of locks.
constexpr size_t kMaxToldBytes = 256 << 20;
constexpr size_t kMaxLostLocks = 10'000;  // the most lost locks that a response may list

void SetName(Session& session, const std::string& name) {
  constexpr size_t kMaxFormer = 10;
  if (name.empty() || name == session.name) return;
  if (session.former_names.size() == kMaxFormer) session.former_names.erase(session.former_names.begin());
  session.former_names.push_back(std::exchange(session.name, name));
}

Status FindOuterRoots(View& view, InodeId root, pb::OpenSessionResponse* response) {
  response->clear_outer_roots();
  TRY(WalkUp(view, When::kNow, root, [&](InodeId directory, const pb::InodeRecord&) {
    const Area* area = view.areas().Find(directory);
    if (directory != root && area && area->record.quota().key_root()) response->add_outer_roots(directory.value);
    return true;
  }));
  return {};
}

}  // namespace

SessionOps::SessionOps(const CoreContext& context, IdAllocator& ids, Sessions& sessions, HandIn& hand_in,
                       Leases& leases, LockOps& locks, Mode& mode, ChunkHooks& chunks, bool took_over)
    : CoreContext(context),
      ids_(ids),
      sessions_(sessions),
      hand_in_(hand_in),
      leases_(leases),
      locks_(locks),
      mode_(mode),
      chunks_(chunks),
      took_over_(took_over) {}

void SessionOps::Register() {
  driver_.OnTask(pb::OPEN_SESSION, this, &SessionOps::OpenSession);
  driver_.OnTask(pb::KEEP_ALIVE, this, &SessionOps::KeepAlive);
  driver_.OnTask(pb::CLOSE_SESSION, this, &SessionOps::CloseSession);
  driver_.OnTask(pb::RELEASE, this, &SessionOps::ReleaseInodes);
  sessions_.OnEnded([this](SessionId id) { chunks_.SessionEnded(id); });
}

Task<Status> SessionOps::Start() {
  CO_TRY(co_await sessions_.Load());
  hand_in_.Begin(took_over_);
  co_return Status();
}

void SessionOps::PruneLater() {
  timer_ = env_.loop.RunAfter(kPruneEvery, [this] {
    std::erase_if(parts_, [](const auto& entry) {
      const std::shared_ptr<Connection> connection = entry.first.lock();
      return !connection || connection->closed();
    });
    if (!parts_.empty()) PruneLater();
  });
}

Task<Result<TxnId>> SessionOps::OpenSession(CallInfo info, const pb::OpenSessionRequest& request,
                                            pb::OpenSessionResponse& response) {
  if (request.part()) {
    CO_TRY(TakePart(info.connection, request));
    co_return TxnId();
  }
  auto parts = parts_.extract(info.connection);
  if (parts) parts.mapped().lists.MergeFrom(request);
  const pb::OpenSessionRequest& whole = parts ? parts.mapped().lists : request;
  for (const auto& opening : whole.opening()) {
    CO_TRY(co_await driver_.LoadSlot(SessionId(whole.session()), opening.slot()));
  }
  // Stop if this connection closed during the waits above. A newer connection may have resumed the session meanwhile,
  // and resuming it here would close that one.
  if (info.connection && info.connection->closed()) co_return Fail(ErrorCode::kUnavailable, "the connection was lost");
  CO_TRY_ASSIGN(const TxnId txn, co_await OpenWhole(std::move(info), whole, response));
  if (whole.locks_size() > 0) {
    CO_TRY(co_await TellLostLocks(SessionId(response.session()), response));
  }
  co_return txn;
}

// Stores one part of an OPEN_SESSION request that is too long for one message. Nothing takes effect until the last part
// arrives.
Status SessionOps::TakePart(const std::shared_ptr<Connection>& connection, const pb::OpenSessionRequest& part) {
  if (parts_.empty()) PruneLater();
  Parts& parts = parts_[connection];
  parts.bytes += part.ByteSizeLong();
  if (parts.bytes > kMaxToldBytes) {
    parts_.erase(connection);
    return Fail(ErrorCode::kTooLarge, "the client has too many locks and open files to tell them");
  }
  parts.lists.mutable_open_inodes()->MergeFrom(part.open_inodes());
  parts.lists.mutable_writing()->MergeFrom(part.writing());
  parts.lists.mutable_locks()->MergeFrom(part.locks());
  parts.lists.mutable_known()->MergeFrom(part.known());
  parts.lists.mutable_shared()->MergeFrom(part.shared());
  parts.lists.mutable_exclusive()->MergeFrom(part.exclusive());
  parts.lists.mutable_ranged()->MergeFrom(part.ranged());
  return {};
}

Task<Status> SessionOps::TellLostLocks(SessionId id, pb::OpenSessionResponse& response) {
  co_await locks_.AwaitChecks();
  const Session* session = sessions_.Find(id);
  if (session && session->lost_locks.size() > kMaxLostLocks)
    sessions_.Evict(id, "it has lost too many locks to be told which");
  if (!session || session->ending) co_return NoSession();
  response.mutable_lost_locks()->Add(session->lost_locks.begin(), session->lost_locks.end());
  co_return Status();
}

Task<Result<TxnId>> SessionOps::OpenWhole(CallInfo info, const pb::OpenSessionRequest& request,
                                          pb::OpenSessionResponse& response) {
  if (request.client_uuid().empty()) co_return Fail(ErrorCode::kInvalidArgument, "the request has no client_uuid");
  if (request.session() && IsOfBefore(file_system_.life, request.session())) {
    co_return Fail(
        ErrorCode::kRestored,
        fmt::format("the metadata was restored from a backup (incarnation {}) since this client mounted: unmount and "
                    "mount again",
                    file_system_.life.restored_incarnation));
  }
  const pb::ClientRights* rights = info.connection ? info.connection->rights() : nullptr;
  Status newest = hand_in_.CheckDurable(request.name(), request.durable_txn());
  if (request.session() && !newest) {
    LogError("{}", newest.error().message);
    // The client has seen durable transactions that this metadata lacks, so the metadata is an old copy. Refuse all
    // further commits, or new transaction numbers would soon overtake the client's and hide the loss. Do so only if
    // there are no standbys, and only for a known session with the full cluster key, so that no other client can stop
    // the cluster.
    const Session* known = sessions_.Find(SessionId(request.session()));
    if (known && known->client_uuid == request.client_uuid() && !rights && !primacy_) commit_.Refuse(newest.error());
    co_return Fail(newest.error());
  }
  if (const Status& health = commit_.health(); !health && health.error().code == ErrorCode::kOldIncarnation)
    co_return Fail(health.error());  // refuse the session, as this outdated metadata would show old names and sizes
  const uint32_t client_key = rights ? rights->serial() : 0;
  if (rights && rights->root() && (!request.session() || request.generation()) && !hand_in_.holding()) {
    auto find = [&](View& view) { return FindOuterRoots(view, InodeId(rights->root()), &response); };
    CO_TRY(co_await driver_.Execute(find));
  }
  Session* session =
      request.session() ? sessions_.Find(SessionId(request.session())) : sessions_.FindClient(request.client_uuid());
  if (session && session->ending && session->client_uuid == request.client_uuid()) session->knows_of_end = true;
  if (session &&
      (session->ending || session->client_uuid != request.client_uuid() || session->client_key != client_key))
    session = nullptr;
  if (session && request.generation() < session->generation)
    co_return Fail(ErrorCode::kAccessDenied, "another process has taken over the session");
  const bool succeeds = session && request.generation() > session->generation;
  if (succeeds) PassToSuccessor(sessions_, locks_, *session, request, response);
  TxnId txn = commit_.logged();
  const bool resumed = session != nullptr;
  if (resumed) {
    // On its first reconnection after a metaserver restart, the client keeps its old leases if the metaserver is still
    // holding back requests, so that nothing has changed yet. Otherwise they are void.
    if (!session->resumed && !session->leases_void) session->leases_void = !leases_.Reclaim(session->id, request);
    if (!session->resumed) session->was_late = session->leases_void;
    response.set_leases_lost(session->leases_void);
    SetName(*session, request.name());
    CountTold(*session, request);
    sessions_.Resume(*session);
  } else {
    SessionId id;
    CO_TRY_ASSIGN(txn, co_await sessions_.Create(request, client_key, primacy_ != nullptr, &id));
    session = sessions_.Find(id);
    if (!session) co_return Fail(ErrorCode::kSessionEnded);
    CountTold(*session, request);
  }
  const std::shared_ptr<Connection> before = session->connection.lock();
  session->connection = info.connection;
  ++session->connections;
  session->remote = info.connection && !IsOnThisMachine(*info.connection);
  if (info.connection) leases_.Connected(session->id, *info.connection);  // null in tests without a network
  // Close the session's previous connection. Requests sent on it may still be in flight, and the client resends them on
  // the new one. If the old copy ran afterwards, it could release a lock taken since, or discard data written since.
  if (before && before != info.connection)
    before->Close(Error{ErrorCode::kUnavailable, "the client has opened another connection"});
  session->last_seen = Now();
  session->takes_leases = request.leases();
  session->generation = request.generation();
  if (rights) {
    session->rights = std::make_shared<const pb::ClientRights>(*rights);
    *response.mutable_rights() = *rights;
  }
  response.set_session(session->id.value);
  response.set_timeout_ms(env_.options.session_timeout / 1ms);
  response.set_jitter_ms(static_cast<uint32_t>(sessions_.ReconnectJitter().count()));
  response.set_cluster_uuid(env_.rpc.cluster_uuid);
  response.set_created_ns(file_system_.created_ns);
  response.set_slots(env_.options.slots);
  response.set_resumed(resumed && request.session() != 0);
  response.set_default_copies(file_system_.default_copies);
  if (file_system_.hash_bits == kNameHashBits) response.set_name_seed(file_system_.hash_seed);
  response.set_incarnation(env_.rpc.incarnation.load());
  response.set_max_waits(kMaxParked);
  response.set_early(!(rights && rights->mounted_root()));
  response.set_quotas(!file_system_.areas.quotas().empty());
  response.set_standbys(primacy_ != nullptr);
  response.set_now_ns(WallClock());
  response.set_machine(MachineId());
  locks_.SessionOpened(*session, request, response);
  if (rights && rights->root())
    driver_.Spawn(DropForeignClaims({driver_, hand_in_, sessions_, leases_, locks_}, session->id, request));
  mode_.SessionOpened(*session);
  if (resumed) hand_in_.SessionResumed(*session, request, response);
  else hand_in_.FillMissing(request.kept_txn(), response);
  // A new client process has taken over the session. After a power cut it could not replay the changes whose responses
  // its predecessor never received, so make them durable now. A commit error can be ignored, since the metaserver
  // changes nothing after one.
  if (succeeds && !hand_in_.holding()) (void)co_await commit_.Wait(commit_.submitted(), CommitLevel::kDurable);
  co_return txn;
}

void SessionOps::CountTold(Session& session, const pb::OpenSessionRequest& request) {
  session.keeps_removed = request.keeps_removed();
  for (const uint64_t inode : request.known()) sessions_.AddKnown(session.id, InodeId(inode));
  std::unordered_map<InodeId, uint32_t> counts;
  for (uint64_t inode : request.open_inodes()) ++counts[InodeId(inode)];
  // Keep the larger of the client's open count and the metaserver's, since a response to OPEN may not have reached the
  // client yet.
  for (const auto& [inode, count] : counts) {
    session.claimed_opens = true;
    for (uint32_t have = session.opens[inode]; have < count; ++have) sessions_.AddClaimedOpen(session.id, inode);
  }
  for (const uint64_t inode : request.running()) sessions_.AddUse(session.id, InodeId(inode), FileUse::kExecuting);
  for (const uint64_t inode : request.writing()) sessions_.AddUse(session.id, InodeId(inode), FileUse::kWriting);
  // Count the opens that were executed, but whose responses the client has not received. Do it now rather than when the
  // client resends the request, because another client could delete the file in between.
  for (const auto& opening : request.opening()) {
    if (opening.slot() >= session.slots.size()) continue;
    SlotState& slot = session.slots[opening.slot()];
    if (!slot.opened || slot.sequence != opening.sequence()) continue;
    const InodeId opened = std::exchange(slot.opened, InodeId());
    sessions_.AddClaimedOpen(session.id, opened);
    sessions_.AddUse(session.id, opened, FileUse::kWriting);  // the request has created or truncated the file
  }
}

Task<Result<TxnId>> SessionOps::KeepAlive(CallInfo info, const pb::KeepAliveRequest& request,
                                          pb::KeepAliveResponse& response) {
  Session* session = sessions_.Find(SessionId(request.session()));
  if (!session || session->ending) co_return NoSession();
  session->last_seen = Now();
  SetName(*session, request.name());
  session->keys.assign(request.keys().begin(), request.keys().end());
  // A keep-alive on the session's current connection proves that the client has received the response to OPEN_SESSION,
  // which reported its lost leases and locks. So stop tracking those losses.
  const bool knows_loss = session->leases_void && info.connection == session->connection.lock();
  if (info.connection == session->connection.lock()) session->lost_locks.clear();
  if (knows_loss || (request.brief_trust() && !session->brief_trust)) {
    session->leases_void &= !knows_loss;
    session->brief_trust |= request.brief_trust();
    std::vector<SessionId> ids{session->id};
    driver_.Spawn(sessions_.KeepFlags(std::move(ids)));
  }
  for (uint64_t inode : request.released()) sessions_.Release(*session, InodeId(inode), UINT32_MAX);
  if (request.sync() && !hand_in_.holding()) {
    CO_TRY(co_await commit_.Wait(commit_.submitted(), CommitLevel::kDurable));
    session = sessions_.Find(SessionId(request.session()));
    if (!session) co_return NoSession();
  }
  if (std::optional<uint64_t> first =
          request.inodes() ? ids_.Reserve(IdAllocator::kInode, kInodesAtOnce) : std::nullopt) {
    session->inodes.Add(*first, kInodesAtOnce);
    response.set_first_inode(*first);
    response.set_inodes(kInodesAtOnce);
  }
  response.set_jitter_ms(static_cast<uint32_t>(sessions_.ReconnectJitter().count()));
  response.set_durable_txn(hand_in_.Durable().value);
  response.set_hand_in_failed(session->hand_in_failed);
  response.set_hand_in_error(session->hand_in_error);
  chunks_.SessionSays(session->id, request.unreachable(), response.mutable_not_serving());
  for (const std::string& address : request.late()) chunks_.NoteLate(address);
  chunks_.FillLeftOut(response.mutable_left_out());
  response.set_now_ns(WallClock());
  co_return commit_.logged();
}

Task<Result<TxnId>> SessionOps::CloseSession(CallInfo, const pb::CloseSessionRequest& request,
                                             pb::CloseSessionResponse&) {
  Session* session = sessions_.Find(SessionId(request.session()));
  if (!session || session->ending) co_return commit_.logged();
  session->ending = true;
  co_return co_await sessions_.End(session->id, false, "by the client");
}

Task<Result<TxnId>> SessionOps::ReleaseInodes(CallInfo, const pb::ReleaseRequest& request, pb::ReleaseResponse&) {
  Session* session = sessions_.Find(SessionId(request.session()));
  if (!session) co_return NoSession();
  session->last_seen = Now();
  for (uint64_t inode : request.inodes()) sessions_.Release(*session, InodeId(inode));
  for (uint64_t inode : request.written()) sessions_.EndWriting(session->id, InodeId(inode));
  for (uint64_t inode : request.disowned()) sessions_.Disown(session->id, InodeId(inode));
  for (uint64_t inode : request.suspended()) leases_.HandBack(session->id, InodeId(inode));
  co_return commit_.logged();
}

}  // namespace shoal::meta
