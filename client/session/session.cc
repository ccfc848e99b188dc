#include "client/session/session.h"

#include <unistd.h>

#include <algorithm>
#include <ranges>

#include "client/session/hand_in.h"
#include "client/session/open_parts.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/os/host_name.h"

namespace shoal::client {

Session::Session(EventLoop& loop, const ClientOptions& options, RpcContext& context, SessionListener& listener)
    : options_(options),
      context_(context),
      listener_(listener),
      link_(loop, context, options.meta, listener,
            [this](std::shared_ptr<Connection> connection) { return OpenSession(std::move(connection)); }),
      releases_(loop, link_, listener),
      keep_alive_(loop, context, link_, listener, releases_, unsynced_, inodes_, clock_),
      requests_(loop, options, link_, listener, unsynced_, releases_, keep_alive_) {
  if (!options.journal) return;
  numbers_.UseJournal(options.journal.get());
  unsynced_.UseJournal(options.journal.get());
}

Session::~Session() = default;

Task<Status> Session::Start() {
  Result<std::shared_ptr<Connection>> connection = co_await link_.Connect(Now() + options_.timeout);
  if (!connection) co_return Fail(std::move(connection).error());
  if (options_.open_session) keep_alive_.Start();
  co_return Status{};
}

Task<void> Session::Stop() {
  if (!closed() && id() && options_.open_session) {
    if (releases_.HasUnsent()) co_await releases_.Send();
    if (auto connection = link_.current()) {
      pb::CloseSessionRequest request;
      request.set_session(id());
      PendingReply pending = connection->Call(pb::CLOSE_SESSION, request, Payload(), 2s);
      Result<Reply> ignored = co_await pending;
    }
  }
  Close();
  co_await link_.Join();
  co_await keep_alive_.Join();
  co_await releases_.Join();
}

void Session::Close() {
  if (closed()) return;
  link_.Close();
  releases_.Close();
  keep_alive_.Close();
  requests_.Close();
}

bool Session::IsStillConnected() {
  const std::shared_ptr<Connection> connection = link_.current();
  if (!connection) return false;
  const SteadyTime now = Now();
  if (now < open_until_) return true;
  if (connection->IsClosedByPeer()) return false;
  open_until_ = now + 1ms;
  return true;
}

// ---- requests ----

void Session::FillCaller(pb::Caller* caller, const Cred& cred) {
  caller->set_uid(cred.uid);
  caller->set_gid(cred.gid);
  caller->mutable_groups()->Assign(cred.groups.begin(), cred.groups.end());
  static const Privileges kNone;
  const Privileges& more = cred.privileges ? *cred.privileges : kNone;
  caller->set_capabilities(more.capabilities);
  caller->mutable_mapped_users()->Assign(more.mapped_users.begin(), more.mapped_users.end());
  caller->mutable_mapped_groups()->Assign(more.mapped_groups.begin(), more.mapped_groups.end());
  caller->set_unseen(more.unseen);
  caller->set_overdraft(cred.overdraft);
}

Cred Session::CredOf(const pb::Caller& caller) {
  Cred cred;
  cred.uid = caller.uid();
  cred.gid = caller.gid();
  cred.groups.assign(caller.groups().begin(), caller.groups().end());
  Privileges more;
  more.capabilities = caller.capabilities();
  more.mapped_users.assign(caller.mapped_users().begin(), caller.mapped_users().end());
  more.mapped_groups.assign(caller.mapped_groups().begin(), caller.mapped_groups().end());
  more.unseen = caller.unseen();
  if (more != Privileges()) cred.privileges = std::make_shared<const Privileges>(std::move(more));
  return cred;
}

Task<bool> Session::Renew(ErrorCode refusal, const Cred& cred, CallKind kind, bool of_snapshots, pb::Caller* caller) {
  const bool refused = refusal == ErrorCode::kAccessDenied || refusal == ErrorCode::kNotPermitted;
  // Don't retry an asynchronous call: its caller has returned, so there are no credentials to read again.
  if (!refused || kind == CallKind::kEarly) co_return false;
  const std::shared_ptr<const Cred> now = co_await listener_.RenewCredentials(cred);
  if (now) FillCaller(caller, *now);
  std::vector<InodeId> tops;
  if (of_snapshots) tops = co_await listener_.TopsOf(now ? *now : cred);
  for (const InodeId top : tops) {
    if (const InodeId real = numbers_.RealOf(top); real != kRootInode) caller->add_tops(real.value);
  }
  co_return caller->tops_size() > 0 || now != nullptr;
}

// ---- asynchronous calls ----

bool Session::MayCallEarly() const {
  return link_.state() == SessionState::kOpen && terms_.early && requests_.HasRoomForEarly() &&
         link_.liveness().IsRecent(BootNow());
}

void Session::SendNow() {
  if (std::shared_ptr<Connection> connection = link_.current()) connection->Flush();
}

InodeId Session::NextInode() {
  if (inodes_.WantMoreIfLow()) keep_alive_.SendSoon();
  return inodes_.Take();
}

// ---- opening and resuming ----

// Resumes the session on a new connection, or opens the first one. If the session can't be resumed, a second attempt
// opens a new one.
Task<Status> Session::OpenSession(std::shared_ptr<Connection> connection) {
  identity_.set_uuid(context_.cluster());
  if (!options_.open_session) co_return Status{};
  for (int attempt = 0; attempt < 2; ++attempt) {
    pb::OpenSessionRequest request = OpenRequest();
    // Allow extra time for each lock in the request, which the metaserver may have to look up.
    const Duration patience = 10s + link_.queue_time() + request.locks_size() * 100us;
    Status ahead = co_await SendListsAhead(connection, &request);
    if (!ahead && ahead.error().code == ErrorCode::kTooLarge && request.shared_size() + request.exclusive_size() > 0) {
      // The request is too large. Give up the leases to shrink it, rather than lose the session and its locks.
      LoseLeases();
      request = OpenRequest();
      ahead = co_await SendListsAhead(connection, &request);
    }
    if (!ahead) {
      if (ahead.error().code != ErrorCode::kTooLarge) co_return ahead;
      LogError("this client's session can't go on: {}", ahead.error().message);
      link_.Abandon();
      continue;
    }
    const BootTime asked = BootNow();
    PendingReply pending = connection->Call(pb::OPEN_SESSION, request, Payload(), patience);
    Result<Reply> reply = co_await pending;
    if (!reply && reply.error().code == ErrorCode::kSessionEnded && id() != 0) {
      link_.Ended();
      continue;
    }
    if (!reply && reply.error().code == ErrorCode::kRestored) co_return Restored(reply.error().message);
    if (!reply && reply.error().code == ErrorCode::kAccessDenied) link_.Refused(reply.error());
    if (!reply) co_return Fail(std::move(reply).error());
    pb::OpenSessionResponse response;
    CO_TRY(ParseReply(*reply, response));
    CO_TRY(identity_.CheckFileSystem(response, connection->peer()));
    const bool resumed = id() != 0 && response.session() == id() && response.resumed();
    if (!resumed) {
      if (const Status same = identity_.CheckHistory(response); !same) co_return Restored(same.error().message);
    }
    HearTerms(response, asked);
    UseSession(response, resumed);
    for (const uint32_t slot : response.busy_slots()) requests_.AvoidSlot(slot);
    Record(response);
    connection->OnClose([this](const Error&, bool) { keep_alive_.ConnectionClosed(); });
    if (resumed && response.hand_in_above() != 0) {
      keep_alive_.BeginReplay(response);
      CO_TRY(co_await HandIn(connection, &response, &unsynced_));
    }
    co_await listener_.FenceFormerHolders();
    if (resumed) listener_.Resumed();
    co_return Status{};
  }
  co_return Fail(ErrorCode::kSessionEnded, "the metaserver did not open a session for this client");
}

pb::OpenSessionRequest Session::OpenRequest() {
  pb::OpenSessionRequest request;
  request.set_session(id());
  request.set_client_uuid(link_.client_uuid());
  request.set_name(context_.name);
  request.set_host(HostName());
  listener_.FillOpen(request);
  requests_.FillOpen(request);
  releases_.FillOpen(request);
  request.set_seen_txn(context_.txn.load());
  request.set_durable_txn(unsynced_.durable().value);
  request.set_kept_txn(unsynced_.last().value);
  return request;
}

void Session::HearTerms(const pb::OpenSessionResponse& response, BootTime asked) {
  link_.liveness().Opened(asked, BootNow(), std::chrono::milliseconds(response.timeout_ms()), response.standbys());
  link_.SetJitter(std::chrono::milliseconds(response.jitter_ms()));
  // Discard the reserved inode numbers. A restarted metaserver has forgotten the reservation, and would have to look up
  // each number to see whether it is in use.
  inodes_.Clear();
  terms_ = {.default_copies = response.default_copies(),
            .max_waits = response.max_waits(),
            .early = response.early(),
            .quotas = response.quotas()};
  for (const uint64_t root : response.outer_roots()) outer_roots_.emplace(root);
  if (response.has_name_seed()) terms_.name_seed = response.name_seed();
  if (response.has_rights()) {
    key_user_.Use(response.rights(), geteuid(), getegid());
    listener_.HearRights(response.rights());
  }
  clock_.UseOwn(response.machine().empty() || response.machine() == MachineId());
  clock_.Hear(response.now_ns(), BootNow());
}

void Session::UseSession(const pb::OpenSessionResponse& response, bool resumed) {
  const bool first = !identity_.adopted();
  identity_.Adopt(response);
  if (first) numbers_.UseIncarnation(response.incarnation());
  link_.Opened(response.session());
  if (resumed) {
    if (response.leases_lost()) LoseLeases();
    if (response.lost_locks_size() > 0) listener_.LocksLost(response);
    return;
  }
  requests_.NewSession(response.slots());
  listener_.LocksLost(response);
  if (!first) {
    LogWarning("the metaserver closed this client's session: a new one is open");
    LoseLeases();
  }
  if (response.hand_in_above() != 0 || keep_alive_.replaying()) {
    LogError("the metaserver may have lost that session's last changes in a power failure, and they can't be repeated");
    listener_.ChangesLost(unsynced_.ChangedAbove(response.hand_in_above()));
  }
  unsynced_.Clear();  // the changes kept for replay belong to the old session
  keep_alive_.NewSession();
}

// Records that the metadata was restored from a backup, and returns kRestored. All later calls fail with that error
// too.
std::unexpected<Error> Session::Restored(const std::string& what) {
  if (link_.state() != SessionState::kRestored) {
    unsynced_.Clear();
    link_.Restored(what);
  }
  return Fail(ErrorCode::kRestored, what);
}

}  // namespace shoal::client
