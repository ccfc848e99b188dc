#include "client/session/session.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <unistd.h>

#include <algorithm>
#include <random>
#include <ranges>

#include "client/session/lock_users.h"
#include "client/session/open_parts.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/cluster/contact.h"
#include "common/os/host_name.h"
#include "common/rpc/client_key.h"
#include "common/rpc/methods.h"

namespace shoal::client {
namespace {

constexpr uint32_t kMaxSlots = 256;
constexpr size_t kReleaseBatch = 256;
constexpr size_t kMaxReleased = 65536;  // in one message
constexpr Duration kReleaseDelay = 10ms;
constexpr Duration kUnsyncedPause = 1s;    // between two questions what is durable
constexpr Duration kBriefPause = 500ms;    // between two signs of life: caches outlast the usual take-over
constexpr size_t kHandInBytes = 1 << 20;   // of one message
constexpr size_t kMaxEarly = 128;          // early calls without an answer, near the metaserver
constexpr size_t kSlotsOfOthers = 16;      // that are not for them, or a quarter
constexpr size_t kSlotsForWritingOut = 8;  // that are for nothing else
constexpr uint64_t kFewInodes = 2048;

std::string RandomHex() {
  std::random_device random;
  std::string text;
  for (int i = 0; i < 4; ++i) text += fmt::format("{:08x}", random());
  return text;
}

// Of a method that kMayDiscard: whether this request discards data.
bool Discards(pb::Method method, const google::protobuf::MessageLite& request) {
  switch (method) {
    case pb::SET_ATTR: return static_cast<const pb::SetAttrRequest&>(request).has_size();
    case pb::OPEN: return static_cast<const pb::OpenRequest&>(request).flags() & O_TRUNC;
    case pb::FALLOCATE:
      return static_cast<const pb::FallocateRequest&>(request).mode() & ~uint32_t{FALLOC_FL_KEEP_SIZE};
    default: return true;
  }
}

// In a new session. `unsure`: it may have been done in the old one.
bool MayRepeat(pb::Method method, const google::protobuf::MessageLite& request, const pb::Caller& caller, bool unsure) {
  if (caller.early()) return true;  // it names what it is meant for (Caller.late)
  if (!HasTrait(method, kRepeatable)) return false;
  return !unsure || !HasTrait(method, kMayDiscard) || !Discards(method, request);
}

// `first`: there was no session yet. Later whatever has the metaserver's port by mistake will go away.
bool Final(ErrorCode code, bool first) {
  return (first && code == ErrorCode::kBadMessage) || code == ErrorCode::kAuthFailed ||
         code == ErrorCode::kWrongCluster || code == ErrorCode::kCancelled || code == ErrorCode::kRestored ||
         code == ErrorCode::kAccessDenied;
}

}  // namespace

Session::Session(EventLoop& loop, const ClientOptions& options, RpcContext& context)
    : loop_(loop),
      options_(options),
      context_(context),
      metaservers_(loop, context, options.meta, &dispatcher_),
      client_uuid_(RandomHex()),
      slot_free_(loop),
      early_answered_(loop),
      unsynced_room_(loop),
      wake_keeper_(loop),
      tasks_(loop) {
  metaservers_.OnConnect([this](std::shared_ptr<Connection> connection) { return OpenSession(std::move(connection)); });
}

Session::~Session() = default;

Task<Status> Session::Start() {
  Result<std::shared_ptr<Connection>> connection = co_await Connect(Now() + options_.timeout);
  if (!connection) co_return Fail(std::move(connection).error());
  if (options_.open_session) tasks_.Spawn(Keeper());
  co_return Status{};
}

Task<void> Session::Stop() {
  if (!closed_ && session_ && options_.open_session) {
    if (!released_.empty()) co_await SendReleases();
    if (auto connection = current()) {
      pb::CloseSessionRequest request;
      request.set_session(session_);
      PendingReply pending = connection->Call(pb::CLOSE_SESSION, request, Payload(), 2s);
      Result<Reply> ignored = co_await pending;
    }
  }
  Close();
  co_await metaservers_.Stop();
  co_await tasks_.Join();
}

void Session::Close() {
  if (std::exchange(closed_, true)) return;
  keeper_timer_.reset();
  release_timer_.reset();
  metaservers_.Close();
  wake_keeper_.WakeAll();
  slot_free_.WakeAll();
  unsynced_room_.WakeAll();
  early_answered_.WakeAll();
}

// ---- early calls ----

bool Session::MayCallEarly() const {
  if (closed_ || restored_ || !knows_early_ || session_ == 0 || unsynced_.Full() || !current()) return false;
  if (free_slots_.size() <= std::max<size_t>(kSlotsOfOthers, slots_ / 4)) return false;
  if (BootNow() - heard_ >= kNamesTerm / 2)
    return false;  // the metaserver may have given up waiting for an answer about a lease
  if (early_.empty() || IsFar()) return true;
  return early_.size() < kMaxEarly && Now() - early_.begin()->second.since < options_.early_patience;
}

// The answer to what was sent at `asked`.
void Session::Heard(Duration asked) {
  heard_ = std::max(heard_, asked);
  const BootTime now = BootNow();
  trip_.Hear(now - asked, now);
}

void Session::SendNow() {
  if (std::shared_ptr<Connection> connection = current()) connection->Flush();
}

Task<void> Session::EarlyAnswered() {
  const uint64_t last = last_early_;
  while (!early_.empty() && early_.begin()->first <= last && !closed_) co_await early_answered_.Wait();
}

InodeId Session::NextInode() {
  if (inodes_end_ - next_inode_ < kFewInodes && !more_inodes_ && !std::exchange(want_inodes_, true))
    wake_keeper_.WakeAll();
  if (next_inode_ == inodes_end_) {
    next_inode_ = std::exchange(more_inodes_, 0);
    inodes_end_ = next_inode_ ? next_inode_ + more_count_ : 0;
  }
  return next_inode_ == inodes_end_ ? InodeId() : InodeId(next_inode_++);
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
}

bool Session::Renew(ErrorCode refusal, const Cred& cred, CallKind kind, pb::Caller* caller) const {
  const bool refused = refusal == ErrorCode::kAccessDenied || refusal == ErrorCode::kNotPermitted;
  if (!refused || !renew_ || kind == CallKind::kEarly) return false;  // nobody waits for an early one
  const std::shared_ptr<const Cred> now = renew_(cred);
  if (now) FillCaller(caller, *now);
  return now != nullptr;
}

// Early calls of a session that was replaced: all that was asked later waits for them, so they come first.
size_t Session::EarlyWithoutSlot() const {
  return static_cast<size_t>(
      std::ranges::count_if(early_, [this](const auto& entry) { return entry.second.epoch != epoch_; }));
}

uint64_t Session::LastUnanswered(uint64_t below) const {
  auto it = early_.lower_bound(below);
  return it == early_.begin() ? 0 : std::prev(it)->first;
}

// How many slots must stay free for others. `early`: the call's number, or 0.
size_t Session::SlotsToLeave(pb::Method method, uint64_t early) const {
  if (early) return 0;
  return EarlyWithoutSlot() + (HasTrait(method, kWritesOut) ? 0 : std::min<size_t>(kSlotsForWritingOut, slots_ / 4));
}

Task<Session::Slot> Session::TakeSlot(pb::Method method, uint64_t early) {
  while (free_slots_.size() <= SlotsToLeave(method, early) && !closed_) co_await slot_free_.Wait();
  Slot slot;
  if (!closed_) {
    slot = free_slots_.back();
    free_slots_.pop_back();
    ++slot.sequence;
    if (early) early_[early].epoch = epoch_;
  }
  co_return slot;
}

// A slot whose last request may still be under way at the metaserver is the last one to be used again.
void Session::GiveSlot(const Slot& slot, bool answered) {
  if (slot.epoch != epoch_) return;
  free_slots_.insert(answered ? free_slots_.end() : free_slots_.begin(), slot);
  slot_free_.WakeAll();
}

Task<Result<Reply>> Session::Send(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller,
                                  CallKind kind, Duration try_time, uint64_t losses) {
  const uint64_t lock_losses = lock_losses_;
  if (kind == CallKind::kRead || kind == CallKind::kEarlyOpen || kind == CallKind::kUnqueued) {
    const bool queued = kind == CallKind::kRead && method != pb::GET_EXTENTS;  // a recall may wait for a read
    if (queued && !reads_.TryAcquire()) co_await reads_.Acquire();
    Result<Reply> reply = co_await Attempts(method, request, caller, kind, nullptr, try_time, losses, lock_losses);
    if (queued) reads_.Release();
    co_return reply;
  }
  const uint64_t early = kind == CallKind::kEarly ? ++last_early_ : 0;
  if (early) {
    caller->set_early(early);
    early_.emplace(early, Early{Now(), epoch_});
  }
  if (unsynced_.Full()) co_await WaitForRoom();
  Slot slot = co_await TakeSlot(method, early);
  Result<Reply> reply = co_await Attempts(method, request, caller, kind, &slot, try_time, losses, lock_losses);
  if (early) {
    early_.erase(early);
    if (!early_answered_.empty()) early_answered_.WakeAll();
    slot_free_.WakeAll();
  }
  GiveSlot(slot, reply || reply.error().code != ErrorCode::kTimeout);
  co_return reply;
}

Task<Result<Reply>> Session::Attempts(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller,
                                      CallKind kind, Slot* slot, Duration try_time, uint64_t losses,
                                      uint64_t lock_losses) {
  const bool early = kind == CallKind::kEarly;  // its caller is gone: it must succeed, however long that takes
  const uint64_t before = early ? caller->early() : last_early_ + 1;
  const uint64_t told = told_;
  SteadyTime deadline =
      early ? SteadyTime::max() : Now() + std::max(options_.timeout, try_time > kTryTime ? try_time : Duration{0});
  Duration backoff = 10ms;
  bool sent = false, unsure = false;
  for (;;) {
    if (closed_) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
    std::shared_ptr<Connection> connection = current();
    if (!connection) {
      Result<std::shared_ptr<Connection>> made = co_await Connect(deadline);
      if (!made) co_return Fail(std::move(made).error());
      connection = *made;
    }
    if (kind == CallKind::kUnderLock && lock_losses != lock_losses_) co_return LockLost();
    if (slot && slot->epoch != epoch_) {
      if (sent && !MayRepeat(method, request, *caller, unsure)) {
        co_return Fail(ErrorCode::kSessionEnded,
                       "the metaserver closed this client's session: the operation may or may not have been done");
      }
      *slot = co_await TakeSlot(method, early ? before : 0);
      continue;
    }
    if (caller) {
      caller->set_session(session_);
      caller->set_after(LastUnanswered(before));
      caller->set_late(early && losses != losses_);
      caller->set_open_reported((early || kind == CallKind::kEarlyOpen) && told != told_);
      if (slot) {
        caller->set_slot(slot->number);
        caller->set_sequence(slot->sequence);
      }
    }
    if (losses != losses_ && amend_) amend_(method, request);
    sent = true;
    const SteadyTime began = Now();
    const Duration asked = BootNow();
    PendingReply pending = connection->Call(method, request, Payload(), std::min<Duration>(try_time, deadline - Now()));
    Result<Reply> reply = co_await pending;
    if (reply) Heard(asked);
    if (reply && unsure && kind == CallKind::kRead && method == pb::OPEN) {
      unsure_.emplace_back(static_cast<const pb::OpenRequest&>(request).inode());
    }
    if (reply && slot && HasTrait(method, kHandedIn)) Keep(reply->txn, method, request, reply->message);
    if (reply || !IsSentAgain(reply.error().code)) co_return reply;
    if (reply.error().code == ErrorCode::kSessionEnded && !options_.open_session) co_return reply;
    ErrorCode code = reply.error().code;
    unsure |= code == ErrorCode::kUnavailable || code == ErrorCode::kTimeout;
    if (Now() >= deadline) {
      if (code == ErrorCode::kNotEnoughServers || code == ErrorCode::kNotReady) co_return reply;
      co_return Fail(ErrorCode::kTimeout, "no answer from the metaserver: " + reply.error().message);
    }
    if (code == ErrorCode::kSessionEnded) DropSession(connection, reply.error());
    // Silence is the connection's end; of one that answers others, this request alone waits for something.
    if (code == ErrorCode::kTimeout && try_time <= kTryTime && connection->last_received() < began)
      connection->Close(reply.error());
    if (!connection->closed()) {  // it has answered: not yet
      Duration pause = std::min<Duration>(backoff, deadline - Now());
      backoff = std::min<Duration>(backoff * 2, 500ms);
      co_await loop_.Sleep(pause);
    }
  }
}

// ---- what is not yet durable ----

void Session::Keep(TxnId txn, pb::Method method, const google::protobuf::MessageLite& request, const Buffer& response) {
  const bool first = unsynced_.empty();
  unsynced_.Keep(txn, method, request, response.view());
  if (first && keeper_timer_ && !brief_trust_)
    keeper_timer_ = loop_.RunAfter(kUnsyncedPause, [this] { wake_keeper_.WakeAll(); });
  if (unsynced_.Many()) wake_keeper_.WakeAll();
}

// Without a connection nothing is answered, so nothing more is kept.
Task<void> Session::WaitForRoom() {
  while (unsynced_.Full() && !closed_ && current()) {
    wake_keeper_.WakeAll();
    co_await unsynced_room_.Wait();
  }
}

// The metaserver has lost what was done between two transactions.
Task<Status> Session::HandIn(std::shared_ptr<Connection> connection, const pb::OpenSessionResponse* opened) {
  uint64_t above = opened->hand_in_above();
  size_t count = 0;
  struct Executed {
    uint64_t first, last;
    TxnId txn;
  };
  std::vector<Executed> executed;
  for (bool more = true; more;) {
    pb::HandInRequest request;
    request.set_session(session_);
    more = unsynced_.Fill(&above, opened->hand_in_below(), kHandInBytes, &request);
    request.set_end(!more);
    count += static_cast<size_t>(request.done_size());
    PendingReply pending = connection->Call(pb::HAND_IN, request, Payload(), kTryTime);
    Result<Reply> reply = co_await pending;
    if (!reply) co_return Fail(std::move(reply).error());
    if (reply->txn && request.done_size() > 0) executed.push_back({request.done(0).txn(), above, reply->txn});
  }
  // Executed already: that is what has to become durable. Until all are handed in they keep their numbers, by which the
  // metaserver knows what is missing should this connection end. The last ones first, as they only go up.
  for (const Executed& part : executed | std::views::reverse)
    unsynced_.Renumber(part.first - 1, part.last + 1, part.txn);
  LogWarning("the metaserver lost the latest changes, as after a power failure: repeated {} of them", count);
  co_return Status{};
}

// ---- connections and the session ----

Task<Result<std::shared_ptr<Connection>>> Session::Connect(SteadyTime deadline) {
  Error last;
  for (;;) {
    bool hopeless = !opened_;
    for (size_t i = 0; i < metaservers_.size(); ++i) {
      if (closed_) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
      Duration patience = std::min<Duration>(5s, std::max<Duration>(deadline - Now(), 1ms));
      Result<std::shared_ptr<Connection>> made = co_await metaservers_.Get(patience);
      if (made) co_return made;
      last = made.error();
      if (Final(last.code, !opened_)) co_return Fail(last);
      hopeless = hopeless && IsUnknownHost(last);
    }
    if (hopeless) {
      std::string names;
      for (const Address& one : metaservers_.addresses()) names += (names.empty() ? "'" : " or '") + one.host + "'";
      co_return Fail(ErrorCode::kInvalidArgument,
                     "no machine is known as " + names + ": check the name of the metaserver",
                     ErrorReason::kUnknownHost);
    }
    auto now = Now();
    if (now >= deadline) break;
    co_await loop_.Sleep(std::min<Duration>(deadline - now, 50ms));
  }
  std::string all;
  for (const Address& one : metaservers_.addresses()) all += (all.empty() ? "" : ", ") + one.ToString();
  co_return Fail(ErrorCode::kTimeout,
                 "no metaserver answers at " + all + " (" + last.message +
                     "); check that shoal-metaserver is running there, and that meta= has its address",
                 last.reason);
}

Task<Status> Session::OpenSession(std::shared_ptr<Connection> connection) {
  cluster_uuid_ = context_.cluster();
  if (!options_.open_session) co_return Status{};
  for (int attempt = 0; attempt < 2; ++attempt) {
    pb::OpenSessionRequest request;
    request.set_session(session_);
    request.set_client_uuid(client_uuid_);
    request.set_name(context_.name);
    request.set_host(HostName());
    if (fill_) fill_(request);
    ++told_;
    // They are released after this: until then they count as open.
    for (InodeId inode : released_) request.add_open_inodes(inode.value);
    request.set_seen_txn(context_.txn.load());
    request.set_durable_txn(unsynced_.durable().value);
    request.set_kept_txn(unsynced_.last().value);
    request.set_knows_standbys(true);
    const Duration patience = 10s + request.locks_size() * 100us;  // each may have to be looked up
    if (const Status ahead = co_await SendListsAhead(connection, &request); !ahead) {
      if (ahead.error().code != ErrorCode::kTooLarge) co_return ahead;
      LogError("this client's session can't go on: {}", ahead.error().message);
      client_uuid_ = RandomHex();
      session_ = 0;
      continue;
    }
    const Duration asked = BootNow();
    PendingReply pending = connection->Call(pb::OPEN_SESSION, request, Payload(), patience);
    Result<Reply> reply = co_await pending;
    if (!reply && reply.error().code == ErrorCode::kSessionEnded && session_ != 0) {
      session_ = 0;
      continue;
    }
    if (!reply && reply.error().code == ErrorCode::kRestored) co_return Restored(reply.error().message);
    if (!reply && reply.error().code == ErrorCode::kAccessDenied) co_return Refused(reply.error());
    if (!reply) co_return Fail(std::move(reply).error());
    pb::OpenSessionResponse response;
    CO_TRY(ParseReply(*reply, response));
    if (created_ns_ != 0 && response.created_ns() != 0 && response.created_ns() != created_ns_) {
      co_return Fail(ErrorCode::kWrongCluster,
                     connection->peer() + " has a new file system that was given the UUID of this client's");
    }
    if (created_ns_ == 0) created_ns_ = response.created_ns();
    bool same = response.session() == session_ && response.resumed();
    // An older metaserver, which refuses what is under way in the other slots: that goes on in another session.
    if (same && response.slots() < slots_ && response.hand_in_above() == 0) {
      client_uuid_ = RandomHex();
      session_ = 0;
      continue;
    }
    if (opened_ && !same && response.incarnation() > incarnation_) {
      co_return Restored(fmt::format(
          "the metadata was restored from a backup (incarnation {}, this client has {}): unmount and mount again",
          response.incarnation(), incarnation_));
    }
    incarnation_ = response.incarnation();
    SessionOpened(response, asked);
    connection->OnClose([this](const Error&, bool) {
      wake_keeper_.WakeAll();
      unsynced_room_.WakeAll();
    });
    if (same && response.hand_in_above() != 0) {
      CO_TRY(co_await HandIn(connection, &response));
    }
    if (same && resumed_) resumed_();
    co_return Status{};
  }
  co_return Fail(ErrorCode::kSessionEnded, "the metaserver did not open a session for this client");
}

// Nothing of before may be used or written out: locations and grants go, and every call fails from now on.
std::unexpected<Error> Session::Restored(const std::string& what) {
  if (!std::exchange(restored_, true)) {
    LogError("{}", what);
    unsynced_.Clear();
    LoseLeases();
  }
  return Fail(ErrorCode::kRestored, what);
}

// The key was revoked, or has expired: nothing that is cached may be used any more. A new key in its file is taken.
std::unexpected<Error> Session::Refused(const Error& why) {
  if (std::exchange(refused_, why.message) != why.message) {
    LogError("the metaserver refuses this client: {}", why.message);
    LoseLeases();
  }
  return Fail(why);
}

void Session::LoseLeases(bool certain) {
  ++losses_;
  if (lost_) lost_(certain);
}

bool Session::Silent() const {
  return BootNow() - heard_ > std::min(UsualTrust(session_timeout_), brief_trust_ ? kBriefTrust : Duration::max());
}

void Session::SessionOpened(const pb::OpenSessionResponse& response, Duration asked) {
  heard_ = std::max(heard_, std::min<Duration>(asked, BootNow() - 1s));
  brief_trust_ |= response.standbys();
  next_inode_ = inodes_end_ = more_inodes_ =
      0;  // a metaserver that was started again would have to look each of them up
  want_inodes_ = false;
  max_waits_ = std::max<size_t>(kFewWaits, response.max_waits());
  knows_early_ = response.early();
  knows_early_links_ = response.early_links();
  refused_.clear();
  if (response.has_rights()) {
    key_user_.Use(response.rights(), geteuid(), getegid());
    if (hear_rights_) hear_rights_(response.rights());
  }
  cluster_uuid_ = response.cluster_uuid();
  default_copies_ = response.default_copies();
  clock_.UseOwn(response.machine().empty() || response.machine() == MachineId());
  clock_.Hear(response.now_ns(), BootNow());
  if (response.timeout_ms()) session_timeout_ = std::chrono::milliseconds(response.timeout_ms());
  if (session_ == response.session() && response.resumed()) {
    if (response.leases_lost()) LoseLeases();
    if (response.lost_locks_size() > 0 && locks_lost_) locks_lost_(response);
    return;
  }
  bool first = !std::exchange(opened_, true);
  session_ = response.session();
  unsynced_.Clear();  // of the session that has ended
  hand_in_failed_ = 0;
  ++epoch_;
  free_slots_.clear();
  slots_ = std::clamp(response.slots(), 1u, kMaxSlots);
  for (uint32_t i = slots_; i-- > 0;) free_slots_.push_back({i, 0, epoch_});
  slot_free_.WakeAll();
  if (!first) {
    LogWarning("the metaserver closed this client's session: a new one is open, but file locks are lost");
    LoseLeases();
  }
}

void Session::DropSession(const std::shared_ptr<Connection>& connection, const Error& why) {
  if (connection->closed()) return;  // somebody else saw it first
  session_ = 0;
  connection->Close(why);
  LoseLeases();  // now: it may be long until there is another
}

Task<void> Session::Keeper() {
  while (!closed_) {
    if (current()) {
      const bool idle = unsure_.empty() && released_.empty() && unsynced_.empty();
      Duration pause = session_timeout_ / 3;
      if (!idle) pause = std::min(pause, kUnsyncedPause);
      if (brief_trust_) pause = std::min(pause, kBriefPause);
      if (want_inodes_) pause = 1ms;
      keeper_timer_ = loop_.RunAfter(pause, [this] { wake_keeper_.WakeAll(); });
      co_await wake_keeper_.Wait();
      keeper_timer_.reset();
      if (closed_) break;
    }
    if (current()) {
      co_await KeepAlive();
      if (!released_.empty() && !releasing_ && !closed_) co_await SendReleases();
    } else {
      Result<std::shared_ptr<Connection>> made = co_await Connect(Now() + 1s);
      if (!made && !closed_) co_await loop_.Sleep(refused_.empty() ? 100ms : 1s);
    }
  }
}

Task<void> Session::KeepAlive() {
  std::shared_ptr<Connection> connection = current();
  const Duration asked = BootNow();
  pb::KeepAliveRequest request;
  request.set_session(session_);
  const auto open = std::stable_partition(unsure_.begin(), unsure_.end(),
                                          [this](InodeId inode) { return is_closed_ && is_closed_(inode); });
  const auto told = std::min<ptrdiff_t>(open - unsure_.begin(), kMaxReleased);
  for (auto it = unsure_.begin(); it != unsure_.begin() + told; ++it) request.add_released(it->value);
  request.set_sync(unsynced_.Many());
  request.set_inodes(want_inodes_);
  request.set_brief_trust(brief_trust_);
  request.set_name(context_.name);
  context_.RefreshKey();
  for (uint64_t id : KeyIds(*context_.current_key())) request.add_keys(id);
  if (fill_keep_alive_) fill_keep_alive_(request);
  PendingReply pending = connection->Call(pb::KEEP_ALIVE, request, Payload(), 10s);
  Result<Reply> reply = co_await pending;
  if (reply) Heard(asked);
  if (reply) KeptAlive(*reply);
  unsynced_room_.WakeAll();
  if (reply) unsure_.erase(unsure_.begin(), unsure_.begin() + told);
  if (reply || closed_) co_return;
  if (reply.error().code == ErrorCode::kSessionEnded) DropSession(connection, reply.error());
  if (reply.error().code == ErrorCode::kTimeout) connection->Close(reply.error());
}

void Session::KeptAlive(const Reply& reply) {
  pb::KeepAliveResponse response;
  if (!ParseReply(reply, response)) return;
  if (std::exchange(want_inodes_, false)) {
    more_inodes_ = response.first_inode();
    more_count_ = response.inodes();
  }
  unsynced_.Covered(TxnId(response.durable_txn()));
  clock_.Hear(response.now_ns(), BootNow());
  if (hear_keep_alive_) hear_keep_alive_(response);
  if (response.hand_in_failed() > hand_in_failed_) {
    LogError("{} changes that the metaserver lost in a power failure could not be repeated exactly; the last one: {}",
             response.hand_in_failed(), response.hand_in_error());
  }
  hand_in_failed_ = response.hand_in_failed();
}

// ---- releases ----

void Session::Released(InodeId inode) {
  released_.push_back(inode);
  if (closed_ || releasing_) return;
  if (released_.size() >= kReleaseBatch) {
    tasks_.Spawn(SendReleases());
  } else if (!release_timer_) {
    release_timer_ = loop_.RunAfter(kReleaseDelay, [this] {
      release_timer_.reset();
      if (!closed_ && !releasing_) tasks_.Spawn(SendReleases());
    });
  }
}

Task<void> Session::SendReleases() {
  releasing_ = true;
  while (!released_.empty() && !closed_) {
    std::shared_ptr<Connection> connection = current();
    if (!connection) break;  // the keeper sends them when there is one
    pb::ReleaseRequest request;
    request.set_session(session_);
    const auto first = released_.end() - static_cast<ptrdiff_t>(std::min(released_.size(), kMaxReleased));
    const std::vector<InodeId> sent(first, released_.end());
    released_.erase(first, released_.end());
    for (InodeId inode : sent) request.add_inodes(inode.value);
    PendingReply pending = connection->Call(pb::RELEASE, request, Payload(), kTryTime);
    Result<Reply> reply = co_await pending;
    // Never a second time: it could end an open made meanwhile.
    if (!reply && reply.error().code != ErrorCode::kSessionEnded)
      unsure_.insert(unsure_.end(), sent.begin(), sent.end());
  }
  releasing_ = false;
}

}  // namespace shoal::client
