#include "metaserver/sessions/client_ops.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <map>
#include <ranges>
#include <set>
#include <vector>

#include "common/base/clock.h"
#include "common/base/test_cap.h"
#include "metaserver/db/commit.h"
#include "metaserver/events/journal.h"
#include "metaserver/events/paths.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

constexpr size_t kListedBytes = 1 << 20;  // a page of clients or paths ends once it exceeds this size
constexpr Duration kLookForEnd = 50ms;    // how often to check whether an evicted session has ended
const int kListedClients = TestCap<int>(2000);
const int kListedLocks = TestCap<int>(10'000);
// The time that an evicted client gets to reconnect and drop its caches before its session ends.
constexpr Duration kEvictNotice = 1s;

void Describe(const Session& session, pb::ListClientsResponse::Client* out) {
  out->set_session(session.id.value);
  out->set_name(session.name);
  out->set_host(session.host);
  const std::shared_ptr<Connection> connection = session.connection.lock();
  if (connection && !connection->closed()) {
    out->set_address(connection->peer_host());
    out->set_release(connection->hello().release());
  }
  if (session.rights) out->set_key(session.rights->name());
  out->set_opened_ns(session.opened_ns);
  out->set_last_seen_ms(static_cast<uint64_t>((Now() - session.last_seen) / 1ms));
  out->set_open_files(session.opens.size());
}

void Describe(SessionId id, const AbsentClients::Client& client, pb::ListClientsResponse::Client* out) {
  out->set_session(id.value);
  out->set_name(client.name);
  out->set_host(client.host);
  out->set_opened_ns(client.opened_ns);
  out->set_last_seen_ms(static_cast<uint64_t>((Now() - client.last_seen) / 1ms));
  out->set_open_files(client.open_files.size());
}

void Describe(const LockTable::Entry& entry, pb::ListLocksResponse::Lock* out) {
  out->set_session(entry.owner.session.value);
  out->set_flock(entry.flock);
  out->set_waiting(entry.waiting);
  pb::LockRange* range = out->mutable_range();
  range->set_start(entry.span.start);
  range->set_end(entry.span.end);
  range->set_exclusive(entry.span.exclusive);
  range->set_pid(entry.span.pid);
}

}  // namespace

void ClientOps::Register() {
  driver_.OnTask(pb::LIST_CLIENTS, this, &ClientOps::ListClients);
  driver_.OnTask(pb::LIST_LOCKS, this, &ClientOps::ListLocks);
  driver_.OnTask(pb::EVICT, this, &ClientOps::Evict);
}

Task<Result<TxnId>> ClientOps::ListClients(CallInfo, const pb::ListClientsRequest& request,
                                           pb::ListClientsResponse& response) {
  const AbsentClients& absent = locks_.absent();
  std::vector<SessionId> sessions;
  if (request.absent()) sessions.assign_range(std::views::keys(absent.all()));
  else sessions.assign_range(std::views::keys(sessions_.all()));
  std::erase_if(sessions,
                [&](SessionId id) { return id.value <= request.after() || (request.absent() && !absent.Find(id)); });
  std::ranges::sort(sessions);
  std::map<SessionId, uint64_t> held, waiting;
  auto count = [&](const LockTable::Entry& entry) {
    ++(entry.waiting ? waiting : held)[entry.owner.session];
    return true;
  };
  locks_.table().Visit(InodeId(), count);
  size_t bytes = 0;
  for (const SessionId id : sessions) {
    response.set_more(bytes > kListedBytes || response.clients_size() == kListedClients);
    if (response.more()) break;
    pb::ListClientsResponse::Client* client = response.add_clients();
    if (request.absent()) Describe(id, *absent.Find(id), client);
    else Describe(*sessions_.Find(id), client);
    client->set_leases(leases_.CountOf(id));
    client->set_locks(held[id]);
    client->set_waits(waiting[id]);
    bytes += client->ByteSizeLong();
  }
  co_return TxnId();
}

Task<Result<TxnId>> ClientOps::ListLocks(CallInfo, const pb::ListLocksRequest& request,
                                         pb::ListLocksResponse& response) {
  const InodeId id(request.inode() ? request.inode() : kRootInode.value);
  CO_TRY_ASSIGN(const auto inode, co_await driver_.Read<pb::InodeRecord>(InodeKey(id)));
  if (!inode) co_return Fail(ErrorCode::kNotFound, fmt::format("no inode {}", id.value));
  const bool directory = S_ISDIR(inode->mode());
  std::string below;
  if (directory && id != kRootInode) {
    CO_TRY_ASSIGN(const std::string path, co_await PathOfDirectory(driver_, store_, id));
    below = "/" + path + "/";
  }
  const InodeId only = directory ? InodeId() : id;
  co_await locks_.AwaitKeepers(only);
  FillPage(request, only, &response);
  CO_TRY(co_await NameFiles(std::move(below), &response));
  NameClients(&response);
  co_return TxnId();
}

void ClientOps::FillPage(const pb::ListLocksRequest& request, InodeId only, pb::ListLocksResponse* response) const {
  InodeId current;
  uint64_t passed = 0;  // locks of `current` visited so far
  int listed = 0;
  pb::ListLocksResponse::File* file = nullptr;
  auto add = [&](const LockTable::Entry& entry) {
    if (only && entry.inode != only) return false;
    if (std::exchange(current, entry.inode) != entry.inode) passed = 0, file = nullptr;
    if (listed == kListedLocks) {
      response->set_from_inode(current.value);
      response->set_skip(passed);
      return false;
    }
    if (passed++ < request.skip() && current.value == request.from_inode()) return true;
    if (!file) {
      file = response->add_files();
      file->set_inode(current.value);
      file->set_kept(locks_.IsKept(current));
    }
    Describe(entry, file->add_locks());
    ++listed;
    return true;
  };
  locks_.table().Visit(only ? only : InodeId(request.from_inode()), add);
}

Task<Status> ClientOps::NameFiles(std::string below, pb::ListLocksResponse* response) {
  std::vector<InodeId> ids;
  for (const auto& file : response->files()) ids.emplace_back(file.inode());
  CO_TRY_ASSIGN(const std::vector<std::string> paths, co_await PathsOfFiles(driver_, store_, std::move(ids)));
  google::protobuf::RepeatedPtrField<pb::ListLocksResponse::File> all;
  all.Swap(response->mutable_files());
  size_t bytes = 0, index = 0;
  for (auto& file : all) {
    if (bytes > kListedBytes) {
      response->set_from_inode(file.inode());
      response->set_skip(0);
      break;
    }
    file.set_path(paths[index++]);
    if (!file.path().starts_with(below)) continue;
    bytes += file.path().size();
    response->add_files()->Swap(&file);
  }
  co_return Status();
}

void ClientOps::NameClients(pb::ListLocksResponse* response) const {
  std::set<SessionId> named;
  for (const auto& file : response->files()) {
    for (const auto& lock : file.locks()) named.emplace(lock.session());
  }
  for (const SessionId id : named) {
    const Session* session = sessions_.Find(id);
    const AbsentClients::Client* absent = locks_.absent().Find(id);
    if (!session && !absent) continue;
    pb::ListLocksResponse::Client* client = response->add_clients();
    client->set_session(id.value);
    client->set_name(session ? session->name : absent->name);
    client->set_host(session ? session->host : absent->host);
    if (absent) client->set_absent_ms(static_cast<uint64_t>((Now() - absent->last_seen) / 1ms));
  }
}

Task<Result<TxnId>> ClientOps::Evict(CallInfo info, const pb::EvictRequest& request, pb::EvictResponse& response) {
  const SessionId id(request.target());
  Session* session = sessions_.Find(id);
  const AbsentClients::Client* absent = locks_.absent().Find(id);
  if (!session && !absent) co_return Fail(ErrorCode::kNotFound, fmt::format("there is no session {:x}", id.value));
  journal_.Note(
      {.kind = EventKind::kEvicted,
       .text = fmt::format("session {:x} is being evicted: {}", id.value, session ? session->name : absent->name),
       .session = id,
       .by = AuthorOf(info)});
  locks_.Forfeit(id);
  if (!session) co_return TxnId();
  if (!session->ending) session->ends_after = std::max(session->ends_after, Now() + kEvictNotice);
  sessions_.Evict(id, "an operator has evicted it");
  const Duration trust = UsualTrust(env_.options.session_timeout);
  SteadyTime cached_until =
      session->takes_leases ? session->last_seen + (primacy_ ? std::min(trust, kBriefTrust) : trust) : Now();
  for (; session; session = sessions_.Find(id)) {
    if (session->knows_of_end) cached_until = {};
    if (driver_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    if (!session->ending || Now() > info.deadline)
      co_return Fail(ErrorCode::kNotReady, "the metaserver could not save that the session has ended: see its log");
    co_await env_.loop.Sleep(kLookForEnd);
  }
  const TxnId ended = commit_.submitted();
  CO_TRY(co_await commit_.Wait(ended, CommitLevel::kDurable));
  if (cached_until > Now()) response.set_cached_ms(static_cast<uint64_t>((cached_until - Now()) / 1ms) + 1);
  co_return ended;
}

}  // namespace shoal::meta
