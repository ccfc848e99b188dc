#include "metaserver/sessions/leases.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/proto/lease.pb.h"
#include "metaserver/db/commit.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

constexpr Duration kOthersFirst = 5ms;    // see closed_
constexpr size_t kMaxInodes = 1'000'000;  // with leases; some are recalled above
constexpr size_t kRecalledAtOnce = 2000;
constexpr Duration kAskAgain = 100ms;
constexpr Duration kComesBack = 2s;  // a client that lives connects again at once
constexpr Duration kTryAgain = 1ms;  // a lease that others come first for
constexpr size_t kManyClosed = 1000;
constexpr Duration kSharedLately = 1s;

}  // namespace

Leases::Leases(const CoreContext& context, Sessions& sessions, HandIn& hand_in)
    : CoreContext(context),
      sessions_(sessions),
      hand_in_(hand_in),
      changed_(env_.loop),
      recalls_(env_.metrics.counter("shoal_metaserver_lease_recalls_total", "Leases recalled from clients")),
      evictions_(env_.metrics.counter("shoal_metaserver_lease_evictions_total",
                                      "Sessions closed because they did not return a lease in time")),
      leases_gauge_(env_.metrics.gauge("shoal_metaserver_leased_inodes", "Inodes that clients hold leases on")) {}

Leases::~Leases() { *alive_ = false; }

void Leases::Interrupt() {
  stopping_ = true;
  changed_.WakeAll();
}

// Nobody can have an inode that is deleted.
void Leases::Changed(const RecordChange& change) {
  const InodeId id(change.key.number(0));
  if (!change.record) return table_.DropInode(id);
  if (watched_.empty() || !change.before) return;
  const auto& before = static_cast<const pb::InodeRecord&>(*change.before);
  const auto& now = static_cast<const pb::InodeRecord&>(*change.record);
  const bool stays = now.parent() == before.parent() && before.nlink() > 0 &&
                     std::ranges::equal(now.other_parents(), before.other_parents());
  if (stays || now.nlink() == 0) return;
  std::erase_if(watched_,
                [&](const auto& watch) { return watch.second && (S_ISDIR(now.mode()) || MayBuffer(watch.first, id)); });
}

std::vector<InodeId> Leases::WatchBuffered(SessionId session) {
  std::vector<InodeId> ids = table_.ExclusiveOf(session);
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

bool Leases::IsPaused(SessionId id) const {
  const Session* session = sessions_.Find(id);
  return session && session->paused;
}

bool Leases::HasExited(SessionId id) const {
  const auto gone = left_.find(id);
  return gone != left_.end() && Now() - gone->second > kComesBack;
}

// ---- parts of operations ----

// New leases would only have to be recalled at once.
bool Leases::Closed(InodeId id, SessionId session) {
  if (busy_.Contains(id)) return true;  // it is being cut: size and bytes do not fit together
  if (closed_.empty()) return false;
  auto it = closed_.find(id);
  if (it == closed_.end()) return false;
  if (it->second.first == session) return false;
  if (Now() < it->second.until) return true;
  closed_.erase(it);
  refused_.erase(id);  // it does not come any more
  return false;
}

void Leases::Grant(SessionId session, InodeId id, LeaseMode mode) {
  table_.Set(session, id, mode);
  if (mode == LeaseMode::kExclusive) watched_.erase(session);
  if (const auto refused = refused_.find(id); refused != refused_.end() && refused->second == session)
    refused_.erase(refused);
  if (table_.inodes() > kMaxInodes) Shrink();
  auto it = closed_.find(id);
  if (it == closed_.end() || it->second.first != session) return;
  it->second.first = {};  // served: the next one's turn
  if (it->second.until != SteadyTime::max()) closed_.erase(it);
}

Result<LeaseMode> Leases::Tell(View& view, SessionId session, InodeId id, LeaseMode want, bool insist) {
  if (view.again() || view.snapshot()) return LeaseMode::kNone;
  if (want == LeaseMode::kExclusive && !view.caller().early() && IsPaused(session))
    return Fail(view.RetryAfter(kTryAgain).error());
  const bool recalled = !asked_.empty() && asked_.contains({session, id});
  std::vector<Wanted> conflicts;
  LeaseMode held = LeaseMode::kNone;
  bool shared = false;
  for (const LeaseHolder& holder : table_.Holders(id)) {
    if (holder.session == session) {
      held = holder.mode;
    } else if (holder.mode == LeaseMode::kExclusive) {
      conflicts.push_back(
          {holder.session, id, insist && want == LeaseMode::kExclusive ? LeaseMode::kNone : LeaseMode::kShared});
    } else if (want == LeaseMode::kExclusive && insist) {
      conflicts.push_back({holder.session, id, LeaseMode::kNone});
    } else {
      shared = true;
    }
  }
  if (!conflicts.empty()) {
    NoteShared(id);
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    for (Wanted& one : conflicts) one.directory = inode && S_ISDIR(inode->mode());
    return Fail(NeedRecall(view, session, std::move(conflicts)).error());
  }
  if (!Takes(session)) return LeaseMode::kNone;
  if (recalled || (held == LeaseMode::kNone && Closed(id, session))) {
    if (insist && !recalled) refused_.try_emplace(id, session);
    if (insist) return Fail(view.RetryAfter(kTryAgain).error());
    return LeaseMode::kNone;
  }
  if (held >= want) return held;
  if (want == LeaseMode::kExclusive && shared) want = LeaseMode::kShared;
  Grant(session, id, std::max(want, held));
  return std::max(want, held);
}

Status Leases::ReadNames(View& view, SessionId session, InodeId directory) {
  if (view.again() || view.snapshot() || Alone(session)) return {};
  const bool changes = view.caller().sequence() != 0;  // then Change would ask for the rest
  for (const LeaseHolder& holder : table_.Holders(directory)) {
    if (holder.session == session || holder.mode != LeaseMode::kExclusive) continue;
    NoteShared(directory);
    return NeedRecall(view, session,
                      {{holder.session, directory, changes ? LeaseMode::kNone : LeaseMode::kShared, true}});
  }
  return {};
}

void Leases::NoteShared(InodeId id) {
  const SteadyTime now = Now();
  if (shared_until_.size() >= prune_shared_at_) {
    std::erase_if(shared_until_, [now](const auto& entry) { return entry.second < now; });
    prune_shared_at_ = std::max(kManyClosed, 2 * shared_until_.size());
  }
  shared_until_[id] = now + kSharedLately;
}

bool Leases::IsSharedLately(InodeId id) {
  auto it = shared_until_.find(id);
  if (it == shared_until_.end()) return false;
  if (Now() < it->second) return true;
  shared_until_.erase(it);
  return false;
}

std::optional<LeaseMode> Leases::TellNow(SessionId session, InodeId id) {
  LeaseMode held = LeaseMode::kNone;
  for (const LeaseHolder& holder : table_.Holders(id)) {
    if (holder.session == session) {
      held = holder.mode;
    } else if (holder.mode == LeaseMode::kExclusive) {
      return std::nullopt;
    }
  }
  if (!Takes(session) || (!asked_.empty() && asked_.contains({session, id}))) return LeaseMode::kNone;
  if (held != LeaseMode::kNone || Closed(id, session)) return held;
  Grant(session, id, LeaseMode::kShared);
  return LeaseMode::kShared;
}

Status Leases::TellLater(View& view, SessionId session, const std::vector<InodeId>& ids) {
  std::vector<Wanted> conflicts;
  for (InodeId id : ids) {
    for (const LeaseHolder& holder : table_.Holders(id)) {
      if (holder.session == session || holder.mode != LeaseMode::kExclusive) continue;
      TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
      conflicts.push_back({holder.session, id, LeaseMode::kShared, inode && S_ISDIR(inode->mode())});
    }
  }
  for (const Wanted& one : conflicts) NoteShared(one.inode);
  if (conflicts.empty()) return {};
  return NeedRecall(view, session, std::move(conflicts));
}

bool Leases::TakeAlone(SessionId session, InodeId id) {
  const std::vector<LeaseHolder>& holders = table_.Holders(id);
  const bool alone = holders.size() == 1 && holders[0].session == session;
  if (!alone || IsPaused(session) || asked_.contains({session, id}) || IsSharedLately(id) || Closed(id, session))
    return false;
  table_.Set(session, id, LeaseMode::kExclusive);
  watched_.erase(session);
  return true;
}

Status Leases::Change(View& view, SessionId session, const std::vector<InodeId>& ids) {
  if (view.again() || Alone(session)) return {};
  std::vector<Wanted> conflicts;
  for (InodeId id : ids) {
    for (const LeaseHolder& holder : table_.Holders(id)) {
      if (holder.session != session) conflicts.push_back({holder.session, id, LeaseMode::kNone});
    }
  }
  if (conflicts.empty()) return {};
  return NeedRecall(view, SessionId(), std::move(conflicts));  // it wants no lease
}

// While a lease is being recalled it can't become exclusive.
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

Status Leases::Write(View& view, SessionId session, InodeId id) {
  if (view.again() || Alone(session)) return {};
  std::vector<Wanted> conflicts;
  for (const LeaseHolder& holder : table_.Holders(id)) {
    if (holder.session != session && !writing_.contains({holder.session, id}))
      conflicts.push_back({holder.session, id, LeaseMode::kNone});
  }
  if (conflicts.empty()) return {};
  return view.Require([this, session, id, wanted = std::move(conflicts)]() mutable -> Task<Status> {
    return RecallForWrite(session, id, std::move(wanted));
  });
}

void Leases::Renew(SessionId session, InodeId id) {
  const bool others =
      std::ranges::any_of(table_.Holders(id), [session](const LeaseHolder& h) { return h.session != session; });
  if (!others && Takes(session)) Grant(session, id, LeaseMode::kExclusive);
}

Task<Status> Leases::RecallForWrite(SessionId session, InodeId id, std::vector<Wanted> wanted) {
  const auto entry = writing_.emplace(session, id);
  Status recalled = co_await Recall(SessionId(), std::move(wanted));
  writing_.erase(entry);
  co_return recalled;
}

Status Leases::NeedRecall(View& view, SessionId waiting, std::vector<Wanted> wanted) {
  return view.Require([this, waiting, wanted = std::move(wanted)]() mutable -> Task<Status> {
    return Recall(waiting, std::move(wanted));
  });
}

// ---- recalling ----

Task<Status> Leases::RecallOpen(SessionId id) {
  std::vector<Wanted> wanted;
  if (const Session* session = sessions_.Find(id)) {
    for (const auto& [inode, count] : session->opens) {
      if (table_.Held(id, inode) == LeaseMode::kNone) table_.Set(id, inode, LeaseMode::kShared);
      wanted.push_back({id, inode, LeaseMode::kNone});
    }
  }
  return Recall(SessionId(), std::move(wanted));
}

// Ends when nobody holds any more than wanted. The caller bounds the wait.
Task<Status> Leases::Recall(SessionId waiting, std::vector<Wanted> wanted) {
  for (const Wanted& one : wanted) {
    Closing& closing = closed_[one.inode];
    const auto refused = refused_.find(one.inode);
    if (closing.until != SteadyTime::max() || !closing.first)
      closing.first = refused == refused_.end() ? waiting : refused->second;
  }
  while (!stopping_) {
    std::erase_if(wanted, [this, waiting](const Wanted& one) {
      if (Holds(one)) return false;
      Closing& closing = closed_[one.inode];
      if (!closing.first) closing.first = waiting;
      closing.until = Now() + kOthersFirst;
      return true;
    });
    if (wanted.empty()) {
      if (closed_.size() > kManyClosed)
        std::erase_if(closed_, [now = Now()](const auto& entry) { return entry.second.until < now; });
      co_return Status();
    }
    for (const Wanted& one : wanted) closed_[one.inode].until = SteadyTime::max();
    AskFor(wanted);
    co_await changed_.Wait();
  }
  co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
}

// One message for each session; what it was asked for already is waited for.
void Leases::AskFor(const std::vector<Wanted>& wanted) {
  std::map<SessionId, std::vector<Wanted>> by_session;
  for (const Wanted& one : wanted) {
    if (asked_.emplace(one.session, one.inode).second) by_session[one.session].push_back(one);
  }
  for (auto& [session, items] : by_session) driver_.Spawn(Ask(session, std::move(items)));
  commit_.Hurry();  // who is asked waits for answers first
}

Task<void> Leases::Ask(SessionId id, std::vector<Wanted> wanted) {
  recalls_.Add(wanted.size());
  const SteadyTime until = Now() + env_.options.session_timeout;
  pb::RecallLeasesRequest request;
  for (const Wanted& one : wanted) {
    pb::RecallLeasesRequest::One* item = request.add_leases();
    item->set_inode(one.inode.value);
    item->set_keep_shared(one.leave == LeaseMode::kShared);
  }
  const auto term = env_.loop.RunAfter(kNamesTerm, [this, id, wanted] { EndNamesTerm(id, wanted); });
  while (!stopping_) {
    Session* session = sessions_.Find(id);
    if (!session) break;    // SessionEnded takes its leases
    if (session->ending) {  // that may take a second, in which nobody is to ask again and again
      co_await env_.loop.Sleep(kTryAgain);
      continue;
    }
    std::shared_ptr<Connection> connection = session->connection.lock();
    const Duration left = until - Now();
    const bool dead = HasExited(id);
    if (dead || left <= 0s) {
      evictions_.Add();
      sessions_.Evict(id, dead ? "its process exited" : "it did not return a lease that another client needs");
      // A read-only metaserver refuses at once, and who waits would ask again at once.
      if (const Session* stays = sessions_.Find(id); stays && !stays->ending) co_await env_.loop.Sleep(1s);
      break;
    }
    if (connection && !connection->closed()) {
      PendingReply pending = connection->Call(pb::RECALL_LEASES, request, Payload(), left);
      Result<Reply> reply = co_await pending;
      if (reply) {
        for (const Wanted& one : wanted) {
          if (Holds(one)) table_.Set(id, one.inode, one.leave);
        }
        break;
      }
    }
    auto pause = env_.loop.Sleep(std::min<Duration>(kAskAgain, std::max<Duration>(left, 1ms)));
    co_await pause;  // it may come back, or end
  }
  for (const Wanted& one : wanted) {
    asked_.erase({id, one.inode});
    overdue_.erase({id, one.inode});
  }
  changed_.WakeAll();
}

void Leases::EndNamesTerm(SessionId session, const std::vector<Wanted>& wanted) {
  bool ended = false;
  for (const Wanted& one : wanted) {
    if (!one.directory || one.leave != LeaseMode::kShared || !Holds(one)) continue;
    table_.Set(session, one.inode, LeaseMode::kShared);
    overdue_.emplace(session, one.inode);
    ended = true;
  }
  if (ended) changed_.WakeAll();
}

// Too many: some of them are given up, whoever needs them again gets them again.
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
  for (uint64_t id : request.exclusive()) table_.Set(session, InodeId(id), LeaseMode::kExclusive);
  return true;
}

void Leases::Connected(SessionId session, Connection& connection) {
  left_.erase(session);
  watched_.erase(session);
  changed_.WakeAll();
  connection.OnClose([this, alive = alive_, session, raw = &connection](const Error& why, bool) {
    if (!*alive || why.code == ErrorCode::kTimeout) return;  // silence says nothing
    const Session* closed = sessions_.Find(session);
    std::shared_ptr<Connection> now = closed ? closed->connection.lock() : nullptr;
    if (closed && (!now || now.get() == raw)) left_[session] = Now();
  });
}

void Leases::SessionEnded(SessionId session) {
  left_.erase(session);
  std::erase_if(refused_, [session](const auto& entry) { return entry.second == session; });
  table_.DropSession(session);
  leases_gauge_.Set(static_cast<int64_t>(table_.inodes()));
  changed_.WakeAll();
}

}  // namespace shoal::meta
