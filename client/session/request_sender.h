// RequestSender: sends requests to the metaserver, and retries them until they are answered or time out.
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

// How a request to the metaserver is sent.
// - kRead is for requests that may be executed twice, mostly those that change nothing. The number of these in flight
//   is limited, except for GET_EXTENTS.
// - kMutate changes something. It carries a slot and a sequence number, so within a session it is executed once however
//   often it is sent.
// - kEarly is a kMutate whose success has already been reported to the application (see MayCallEarly).
// - kEarlyOpen only tells the metaserver of an open that has already been reported to the application.
// - kUnderLock is a kMutate that fails with kIo instead of being sent or resent once a file lock has been lost.
// - kUnqueued is a kRead without the limit, for requests that others may wait for or that have their own limit.
enum class CallKind { kRead, kMutate, kEarly, kEarlyOpen, kUnderLock, kUnqueued };

// Sends requests to the metaserver. It waits for a free request slot, resends on new connections and, where that is
// safe, in a new session, and keeps asynchronous requests in order. Changes that are acknowledged but not yet durable
// are saved in Unsynced, to be resent if the metaserver loses power. Owner: Session; runs on its event loop. See
// Session for the errors.
class RequestSender {
 public:
  RequestSender(EventLoop& loop, const ClientOptions& options, MetaLink& link, SessionListener& listener,
                Unsynced& unsynced, ReleaseSender& releases, KeepAliveSender& keep_alive);

  // Sends `request` and returns the reply, retrying as needed. `caller` points to the request's Caller field; if it has
  // none, pass null and kRead. `try_time` is the timeout of one attempt. `losses` is the value of MetaLink::losses when
  // the request was built. If the client has lost its leases since, what the request says about them is corrected
  // before sending. A change is not sent if the process of `cred` has lost an exclusive lock (LockFence).
  Task<Result<Reply>> Send(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller, CallKind kind,
                           Duration try_time, uint64_t losses, const Cred* cred = nullptr);

  // Returns whether a new asynchronous request, one reported as successful before its reply, could be sent without
  // waiting, and not too many such requests are still unanswered.
  bool HasRoomForEarly() const;
  // Waits until all asynchronous requests that were started before this call are answered.
  Task<void> EarlyAnswered();
  bool HasEarly() const { return early_.LastBelow(early_.last() + 1) != 0; }

  // Notes that a file lock was lost. Pending requests that rely on a lock (kUnderLock) will fail instead of being sent
  // or resent.
  void LoseLock() { ++lock_losses_; }
  // Lists in `request` this client's unanswered requests that open a file. OPEN_SESSION must tell the metaserver of all
  // open files, and for these the client does not know the inode yet.
  void FillOpen(pb::OpenSessionRequest& request);
  // Starts a new session with `slots` request slots. The slots of the previous session become invalid.
  void NewSession(uint32_t slots);
  uint32_t slots() const { return slots_.count(); }
  SlowWaits& waits() { return waits_; }
  // Wakes all requests that are waiting for a free slot or for earlier asynchronous requests, so that they notice the
  // shutdown. Call it after MetaLink::Close.
  void Close();

  // ---- taking over from the mount's previous process; see session_journal.cc ----

  // An asynchronous request that the mount's previous process left unanswered.
  struct InheritedCall {
    pb::Method method{};
    std::shared_ptr<google::protobuf::MessageLite> request;
    pb::Caller* caller = nullptr;
    RequestSlots::Slot slot;
    std::string what;  // describes the request in log messages
  };
  void BeginGeneration(uint32_t generation, uint32_t slots);
  // Queues an unanswered request of the mount's previous process. Later requests are ordered after it, and so wait
  // until RepeatInherited has resent it.
  void Inherit(InheritedCall call, JournalEntry entry);
  Task<size_t> RepeatInherited();
  void AvoidSlot(uint32_t number) { slots_.Avoid(number); }
  bool IsQuiet() const { return slots_.free() == slots_.count(); }

 private:
  using Slot = RequestSlots::Slot;
  // Limits the kRead requests in flight; more wait. A server stops reading a connection that has 4096 requests in
  // progress, and would then miss this client's KEEP_ALIVEs.
  static constexpr size_t kMaxReads = 3072;

  Task<Result<Reply>> Attempts(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller,
                               CallKind kind, Slot* slot, Duration try_time, uint64_t losses, uint64_t lock_losses,
                               const Cred* changer = nullptr);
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
  std::vector<const Slot*> opening_;  // the slots of unanswered requests that open a file
  WaitList slot_free_;
  EarlyQueue early_;
  WaitList early_answered_;
  Semaphore reads_;
  SlowWaits waits_;
  uint64_t lock_losses_ = 0;
  uint64_t told_ = 0;
  uint32_t generation_ = 0;
  std::map<uint64_t, InheritedCall> inherited_;  // keyed by the asynchronous request's number (Caller.early)
};

}  // namespace shoal::client
