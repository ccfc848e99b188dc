#include "client/session/request_sender.h"

#include <fcntl.h>
#include <linux/falloc.h>

#include <algorithm>

#include "client/session/lock_users.h"
#include "common/rpc/methods.h"

namespace shoal::client {
namespace {

// The most asynchronous requests that may be unanswered. Beyond that, operations become synchronous: each waits for its
// own reply. The limit is ignored if the round trip to the metaserver is long.
constexpr size_t kMaxEarly = 128;

// Returns whether this request discards file data. `method` must have the trait kMayDiscard.
bool Discards(pb::Method method, const google::protobuf::MessageLite& request) {
  switch (method) {
    case pb::SET_ATTR: return static_cast<const pb::SetAttrRequest&>(request).has_size();
    case pb::OPEN: return static_cast<const pb::OpenRequest&>(request).flags() & O_TRUNC;
    case pb::FALLOCATE:
      return static_cast<const pb::FallocateRequest&>(request).mode() & ~uint32_t{FALLOC_FL_KEEP_SIZE};
    default: return true;
  }
}

// Returns whether a request may be resent in a new session, which can't detect duplicates. `unsure` says that it may
// already have been executed in the old session.
bool MayRepeat(pb::Method method, const google::protobuf::MessageLite& request, const pb::Caller& caller, bool unsure) {
  // An asynchronous request may be resent: it is flagged (Caller.late), so the metaserver refuses it if the file that
  // it removes, replaces or sets attributes on has changed since.
  if (caller.early()) return true;
  if (!HasTrait(method, kRepeatable)) return false;
  return !unsure || !HasTrait(method, kMayDiscard) || !Discards(method, request);
}

}  // namespace

RequestSender::RequestSender(EventLoop& loop, const ClientOptions& options, MetaLink& link, SessionListener& listener,
                             Unsynced& unsynced, ReleaseSender& releases, KeepAliveSender& keep_alive)
    : loop_(loop),
      options_(options),
      link_(link),
      listener_(listener),
      unsynced_(unsynced),
      releases_(releases),
      keep_alive_(keep_alive),
      slot_free_(loop),
      early_answered_(loop),
      reads_(loop, kMaxReads) {}

void RequestSender::NewSession(uint32_t slots) {
  slots_.Reset(slots);
  slot_free_.WakeAll();
}

void RequestSender::FillOpen(pb::OpenSessionRequest& request) {
  ++told_;
  request.set_generation(generation_);
  for (const Slot* slot : opening_) {
    if (slot->epoch != slots_.epoch()) continue;
    pb::OpenSessionRequest::Opening* opening = request.add_opening();
    opening->set_slot(slot->number);
    opening->set_sequence(slot->sequence);
  }
}

void RequestSender::Close() {
  slot_free_.WakeAll();
  early_answered_.WakeAll();
}

// ---- asynchronous requests ----

bool RequestSender::HasRoomForEarly() const {
  if (unsynced_.Full() || !link_.current() || !slots_.HasRoomForEarly()) return false;
  if (early_.empty() || link_.liveness().IsFar()) return true;
  return early_.size() < kMaxEarly && Now() - early_.oldest() < options_.early_patience;
}

Task<void> RequestSender::EarlyAnswered() {
  const uint64_t next = early_.last() + 1;
  while (early_.LastBelow(next) != 0 && !link_.closed()) co_await early_answered_.Wait();
}

// ---- slots ----

// Returns how many slots this request must leave free for others. `early` is its number if it is asynchronous, or else
// 0. Asynchronous requests from an expired session get slots first, since all later requests wait for them.
size_t RequestSender::SlotsToLeave(pb::Method method, uint64_t early) const {
  if (early) return 0;
  return early_.WithoutSlot(slots_.epoch()) + (HasTrait(method, kWritesOut) ? 0 : slots_.ForWritingOut());
}

Task<RequestSender::Slot> RequestSender::TakeSlot(pb::Method method, uint64_t early) {
  while (slots_.free() <= SlotsToLeave(method, early) && !link_.closed()) co_await slot_free_.Wait();
  Slot slot;
  if (!link_.closed()) {
    slot = slots_.Take();
    if (early) early_.GotSlot(early, slot.epoch);
  }
  co_return slot;
}

// ---- sending ----

Task<Result<Reply>> RequestSender::Send(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller,
                                        CallKind kind, Duration try_time, uint64_t losses, const Cred* cred) {
  const uint64_t lock_losses = lock_losses_;
  const SteadyTime began = Now();
  if (kind == CallKind::kRead || kind == CallKind::kEarlyOpen || kind == CallKind::kUnqueued) {
    // GET_EXTENTS, which fetches chunk locations, bypasses the limit on reads in flight, because a lease recall may be
    // waiting for the file read that needs those locations.
    const bool queued = kind == CallKind::kRead && method != pb::GET_EXTENTS;
    if (queued && !reads_.TryAcquire()) co_await reads_.Acquire();
    Result<Reply> reply = co_await Attempts(method, request, caller, kind, nullptr, try_time, losses, lock_losses);
    if (queued) reads_.Release();
    // Leave kUnqueued calls out of the record of slow requests, since they may wait long for file locks.
    if (kind != CallKind::kUnqueued) waits_.Note(method, {}, began);
    co_return reply;
  }
  const uint64_t early = kind == CallKind::kEarly ? early_.Add(Now(), slots_.epoch()) : 0;
  if (early) caller->set_early(early);
  if (unsynced_.Full()) co_await keep_alive_.WaitForRoom();
  Slot slot = co_await TakeSlot(method, early);
  const bool opens = !early && HasTrait(method, kOpens);
  if (opens) opening_.push_back(&slot);
  const Cred* changer = !early && HasTrait(method, kChanges) ? cred : nullptr;
  Result<Reply> reply = co_await Attempts(method, request, caller, kind, &slot, try_time, losses, lock_losses, changer);
  if (opens) std::erase(opening_, &slot);
  waits_.Note(method, {}, began);
  Finish(early, slot, reply);
  co_return reply;
}

void RequestSender::Finish(uint64_t early, const Slot& slot, const Result<Reply>& reply) {
  if (early) {
    early_.Answered(early);
    if (!early_answered_.empty()) early_answered_.WakeAll();
    slot_free_.WakeAll();
  }
  if (slots_.Give(slot, reply || reply.error().code != ErrorCode::kTimeout)) slot_free_.WakeAll();
}

Task<Result<Reply>> RequestSender::Attempts(pb::Method method, google::protobuf::MessageLite& request,
                                            pb::Caller* caller, CallKind kind, Slot* slot, Duration try_time,
                                            uint64_t losses, uint64_t lock_losses, const Cred* changer) {
  // An asynchronous request was already reported as successful, so it is retried without a deadline.
  const bool early = kind == CallKind::kEarly;
  const uint64_t before = early ? caller->early() : early_.last() + 1;
  const uint64_t told = told_;
  SteadyTime deadline =
      early ? SteadyTime::max()
            : Now() + std::max(options_.timeout, try_time > MetaLink::kTryTime ? try_time : Duration{0});
  Duration backoff = 10ms;
  bool sent = false, unsure = false, made_room = false;
  // The error text for a timeout. It comes from an earlier attempt, since the deadline cuts the last one short.
  std::string cause;
  for (;;) {
    if (link_.closed()) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
    std::shared_ptr<Connection> connection = link_.current();
    if (!connection) {
      Result<std::shared_ptr<Connection>> made = co_await link_.Connect(deadline);
      if (!made) co_return Fail(std::move(made).error());
      connection = *made;
    }
    if (kind == CallKind::kUnderLock && lock_losses != lock_losses_) co_return LockLost();
    if (LockFence* fence = changer ? listener_.RaisedFence() : nullptr) {
      CO_TRY(co_await fence->Admit(*changer));
    }
    if (slot && slot->epoch != slots_.epoch()) {
      if (sent && !MayRepeat(method, request, *caller, unsure)) {
        co_return Fail(ErrorCode::kSessionEnded,
                       "the metaserver closed this client's session: the operation may or may not have been done");
      }
      *slot = co_await TakeSlot(method, early ? before : 0);
      continue;
    }
    if (caller) {
      caller->set_session(link_.session());
      caller->set_generation(generation_);
      caller->set_after(early_.LastBelow(before));
      caller->set_late(early && (caller->late() || losses != link_.losses()));
      caller->set_open_reported((early || kind == CallKind::kEarlyOpen) && (caller->open_reported() || told != told_));
      if (slot) {
        caller->set_slot(slot->number);
        caller->set_sequence(slot->sequence);
      }
    }
    // Correct what the request says about leases if they were lost since it was built. Always do so for an asynchronous
    // request: it may come from the mount's previous process, whose lease losses `losses` does not count.
    if (early || losses != link_.losses()) listener_.AmendOutdated(method, request);
    if (early && options_.journal)
      early_.Record(before,
                    options_.journal->Add(EarlyRecord{static_cast<uint64_t>(method)}, request.SerializeAsString()));
    sent = true;
    const bool has_closed = releases_.HasUnsent();
    const SteadyTime began = Now();
    const BootTime asked = BootNow();
    PendingReply pending = connection->Call(method, request, Payload(), std::min<Duration>(try_time, deadline - Now()));
    Result<Reply> reply = co_await pending;
    if (reply) link_.liveness().Heard(asked, BootNow());
    if (reply && unsure && kind == CallKind::kRead && method == pb::OPEN && caller && caller->snapshot() == 0) {
      releases_.MayCountTwice(InodeId(static_cast<const pb::OpenRequest&>(request).inode()));
    }
    if (reply && slot && HasTrait(method, kHandedIn)) Keep(method, request, *reply);
    if (reply && keep_alive_.replaying() && (method == pb::FSYNC || method == pb::SYNC_ALL)) {
      keep_alive_.SendSoon();
      reply = Fail(ErrorCode::kNotReady, "the metaserver has not confirmed the changes that were repeated");
    }
    // An unlinked file counts against its quota until the metaserver learns that it is closed. So on a quota error,
    // report the closed files and retry once.
    if (!reply && reply.error().code == ErrorCode::kQuota && (has_closed || releases_.HasUnsent()) && !made_room) {
      made_room = true;
      co_await releases_.Send();
      continue;
    }
    if (reply || !IsSentAgain(reply.error().code)) co_return reply;
    if (reply.error().code == ErrorCode::kSessionEnded && !options_.open_session) co_return reply;
    ErrorCode code = reply.error().code;
    unsure |= code == ErrorCode::kUnavailable || code == ErrorCode::kTimeout;
    if (connection->closed()) cause.clear();
    else if (code != ErrorCode::kTimeout) cause = reply.error().message;
    else if (cause.empty() && connection->last_received() > began + (Now() - began) / 2)
      cause = "the metaserver runs, but the call waits for a disk, a chunkserver or another client: see 'shoal health'";
    if (Now() >= deadline) {
      if (code == ErrorCode::kNotEnoughServers || code == ErrorCode::kNotReady) co_return reply;
      co_return Fail(ErrorCode::kTimeout,
                     cause.empty() ? "no answer from the metaserver: " + reply.error().message : cause);
    }
    if (code == ErrorCode::kSessionEnded) link_.EndedOn(*connection, reply.error());
    // If nothing at all arrived during the attempt, treat the connection as dead, unless the request may wait long, as
    // for a lock. If other replies did arrive, only this request is delayed, so keep the connection.
    if (code == ErrorCode::kTimeout && try_time <= MetaLink::kTryTime && connection->last_received() < began)
      connection->Close(reply.error());
    if (!connection->closed()) {  // the metaserver is reachable, so back off before retrying
      Duration pause = std::min<Duration>(backoff, deadline - Now());
      backoff = std::min<Duration>(backoff * 2, 500ms);
      co_await loop_.Sleep(pause);
    }
  }
}

void RequestSender::Keep(pb::Method method, const google::protobuf::MessageLite& request, const Reply& reply) {
  const bool first = unsynced_.empty();
  unsynced_.Keep(reply.txn, method, request, reply.message.view());
  if (!unsynced_.empty()) keep_alive_.UnsyncedHasGrown(first);  // a change that is durable already is not kept
}

}  // namespace shoal::client
