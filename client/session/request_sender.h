// RequestSender: sends a request to the metaserver until it has an answer.
#pragma once

#include "client/base/options.h"
#include "client/base/slow_waits.h"
#include "client/session/early_queue.h"
#include "client/session/keep_alive_sender.h"
#include "client/session/meta_link.h"
#include "client/session/release_sender.h"
#include "client/session/request_slots.h"
#include "client/session/unsynced.h"
#include "common/base/semaphore.h"

namespace shoal::client {

// Whether a request changes something: then it has a slot and a sequence number, and is executed once however often it
// is sent. kEarly: the same, and whoever wants it has been told the outcome already (MayCallEarly). kEarlyOpen: it
// changes nothing but that a file is open, which somebody has been told. kUnderLock: as kMutate, but it is not sent any
// more once a lock was lost (kIo). Only so many of kRead are under way at once; kUnqueued is the same without that, for
// what others may wait for, and for what has a limit of its own.
enum class CallKind { kRead, kMutate, kEarly, kEarlyOpen, kUnderLock, kUnqueued };

// It waits for a slot, sends again over new connections and, where that does no harm, in a new session, and keeps the
// order of early calls. What was answered and is not yet durable goes to Unsynced. Owner: Session; lives on its loop.
// Errors: see Session.
class RequestSender {
 public:
  RequestSender(EventLoop& loop, const ClientOptions& options, MetaLink& link, SessionListener& listener,
                Unsynced& unsynced, ReleaseSender& releases, KeepAliveSender& keep_alive);

  // `caller`: the request's; null if it has none, and then `kind` is kRead. `try_time`: how long one attempt may take.
  // `losses`: MetaLink::losses when the request was made.
  Task<Result<Reply>> Send(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller, CallKind kind,
                           Duration try_time, uint64_t losses);

  // Whether a kEarly request would be sent at once, and not too many of them are without an answer.
  bool HasRoomForEarly() const;
  // Ends when all of them that were begun until now are answered.
  Task<void> EarlyAnswered();
  bool HasEarly() const { return early_.LastBelow(early_.last() + 1) != 0; }

  // A lock is lost: no kUnderLock request that was made until now is sent any more.
  void LoseLock() { ++lock_losses_; }
  // An OPEN_SESSION tells what is open, and with that the opens of the requests that were made until now.
  // This adds those whose files the client does not know yet.
  void FillOpen(pb::OpenSessionRequest& request);
  // The slots of the session before are void.
  void NewSession(uint32_t slots);
  uint32_t slots() const { return slots_.count(); }
  SlowWaits& waits() { return waits_; }
  // After the link's Close: ends all waits.
  void Close();

  // ---- succession: session_journal.cc ----

  // An early call of a predecessor. A plain value.
  struct InheritedCall {
    pb::Method method{};
    std::shared_ptr<google::protobuf::MessageLite> request;
    pb::Caller* caller = nullptr;
    RequestSlots::Slot slot;
    std::string what;  // for the log
  };
  void BeginGeneration(uint32_t generation, uint32_t slots);
  // All requests wait for it, until RepeatInherited.
  void Inherit(InheritedCall call, JournalEntry entry);
  Task<size_t> RepeatInherited();
  void AvoidSlot(uint32_t number) { slots_.Avoid(number); }
  bool IsQuiet() const { return slots_.free() == slots_.count(); }

 private:
  using Slot = RequestSlots::Slot;
  // A server stops reading a connection with 4096 requests in work, and would hear no sign of life.
  static constexpr size_t kMaxReads = 3072;

  Task<Result<Reply>> Attempts(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller,
                               CallKind kind, Slot* slot, Duration try_time, uint64_t losses, uint64_t lock_losses);
  size_t SlotsToLeave(pb::Method method, uint64_t early) const;
  Task<Slot> TakeSlot(pb::Method method, uint64_t early);
  void Keep(pb::Method method, const google::protobuf::MessageLite& request, const Reply& reply);
  void Finish(uint64_t early, const Slot& slot, const Result<Reply>& reply);
  Task<void> Repeat(InheritedCall call, size_t* failed);

  EventLoop& loop_;
  const ClientOptions& options_;
  MetaLink& link_;
  SessionListener& listener_;
  Unsynced& unsynced_;
  ReleaseSender& releases_;
  KeepAliveSender& keep_alive_;
  RequestSlots slots_;
  std::vector<const Slot*> opening_;  // of requests under way that open a file
  WaitList slot_free_;
  EarlyQueue early_;
  WaitList early_answered_;
  Semaphore reads_;
  SlowWaits waits_;
  uint64_t lock_losses_ = 0;
  uint64_t told_ = 0;
  uint32_t generation_ = 0;
  std::map<uint64_t, InheritedCall> inherited_;  // by their numbers
};

}  // namespace shoal::client
