// Session: this client's conversation with the metaserver.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "client/base/attr.h"
#include "client/base/semaphore.h"
#include "client/engine.h"
#include "client/session/cluster_clock.h"
#include "client/session/key_user.h"
#include "client/session/round_trip.h"
#include "client/session/unsynced.h"
#include "common/cluster/metaservers.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Whether a request changes something: then it has a slot and a sequence number, and is executed once however often it
// is sent. kEarly: the same, and whoever wants it has been told the outcome already (MayCallEarly). kEarlyOpen: it
// changes nothing but that a file is open, which somebody has been told. kUnderLock: as kMutate, but it is not sent any
// more once a lock was lost (kIo). Only so many of kRead are under way at once; kUnqueued is the same without that, for
// what others may wait for, and for what has a limit of its own.
enum class CallKind { kRead, kMutate, kEarly, kEarlyOpen, kUnderLock, kUnqueued };

// The connection to the metaserver, the session and its slots, retries, keep-alive.
// What was done and is not yet durable at the metaserver is kept, and handed in when it has lost it in a power cut.
//
// Owner: the engine; lives on its loop. Errors: what the metaserver answered; kTimeout when none answered for
// options.timeout; kCancelled after Close; kSessionEnded when the session was lost while a request that cannot be
// repeated was under way; kAccessDenied when its key was revoked or has expired; kRestored, from then on for ever, when
// the metadata was restored from a backup: what this client knows and holds belongs to another history.
class Session {
 public:
  Session(EventLoop& loop, const ClientOptions& options, RpcContext& context);
  ~Session();

  // What a resumed session must tell: open inodes and locks. Called whenever one is opened.
  void OnOpen(std::function<void(pb::OpenSessionRequest&)> fill) { fill_ = std::move(fill); }
  // Whether nothing of the inode is open or being opened here.
  void OnAskClosed(std::function<bool(InodeId)> closed) { is_closed_ = std::move(closed); }
  // The metaserver wants leases back (RECALL_LEASES).
  void OnRecall(std::function<void(Request)> recall) { dispatcher_.On(pb::RECALL_LEASES, std::move(recall)); }
  // The metaserver says whether the file system may be written (SET_MODE).
  void OnMode(std::function<void(Request)> hear) { dispatcher_.On(pb::SET_MODE, std::move(hear)); }
  // Called when the leases are lost: the session was gone, and a new one stands in its place, or others may have
  // changed what they were held on. Not `certain`: the metaserver is only silent, and may still count them.
  void OnLost(std::function<void(bool certain)> lost) { lost_ = std::move(lost); }
  // The leases were lost since this request was made, and it is sent (again): what it says of them is to be put right.
  void OnOutdated(std::function<void(pb::Method, google::protobuf::MessageLite&)> amend) { amend_ = std::move(amend); }
  // Called when the session goes on over a new connection, before anything is sent there.
  void OnResumed(std::function<void()> resumed) { resumed_ = std::move(resumed); }
  // Called before that if the metaserver has not given back all locks (lost_locks).
  void OnLockLost(std::function<void(const pb::OpenSessionResponse&)> lost) { locks_lost_ = std::move(lost); }
  // What else KEEP_ALIVE tells, and what its answer says; to tell it soon: KeepAliveSoon.
  void OnKeepAlive(std::function<void(pb::KeepAliveRequest&)> fill,
                   std::function<void(const pb::KeepAliveResponse&)> hear) {
    fill_keep_alive_ = std::move(fill);
    hear_keep_alive_ = std::move(hear);
  }
  void KeepAliveSoon() { wake_keeper_.WakeAll(); }
  // With a client key: what it allows, at each new session.
  void OnRights(std::function<void(const pb::ClientRights&)> hear) { hear_rights_ = std::move(hear); }
  // Who `cred` is to the metaserver.
  const Cred& Acting(const Cred& cred) const { return key_user_.Acting(cred); }
  // See Engine::OnRefused.
  void OnRefused(Engine::Renew renew) { renew_ = std::move(renew); }
  // The leases can't be counted on any more.
  void LoseLeases(bool certain = true);
  // Nor can some lock.
  void LoseLock() { ++lock_losses_; }
  // How many requests may wait for locks at the metaserver.
  size_t max_waits() const { return max_waits_; }

  Task<Status> Start();
  // Tells the metaserver that the session ends (shortly; no retry), then ends all calls with kCancelled.
  Task<void> Stop();
  // The hard part of Stop: nothing is sent any more.
  void Close();
  bool closed() const { return closed_; }

  // One request for `cred`, whose answer is parsed into a Response. `request` must have a Caller; it lives until the
  // task ends. `try_time`: how long one attempt may take (a lock may wait for hours).
  template <typename Response, typename RequestType>
  Task<Result<Response>> Call(pb::Method method, RequestType& request, const Cred& cred, CallKind kind,
                              Duration try_time = kTryTime, TxnId* txn = nullptr) {
    const uint64_t losses = losses_;  // what the request says of leases was true until now
    FillCaller(request.mutable_caller(), cred);
    key_user_.Hide(&request);
    Result<Reply> reply = co_await Send(method, request, request.mutable_caller(), kind, try_time, losses);
    if (!reply && Renew(reply.error().code, cred, kind, request.mutable_caller()))
      reply = co_await Send(method, request, request.mutable_caller(), kind, try_time, losses);
    if (!reply) co_return Fail(std::move(reply).error());
    Response response;
    CO_TRY(ParseReply(*reply, response));
    key_user_.Show(&response);
    if (txn) *txn = reply->txn;
    co_return response;
  }
  // The same; `txn` gets the transaction that the answer rests on.
  template <typename Response, typename RequestType>
  Task<Result<Response>> Call(pb::Method method, RequestType& request, const Cred& cred, CallKind kind, TxnId* txn) {
    return Call<Response>(method, request, cred, kind, kTryTime, txn);
  }
  // A request without a Caller.
  template <typename Response, typename RequestType>
  Task<Result<Response>> CallPlain(pb::Method method, RequestType& request) {
    Result<Reply> reply = co_await Send(method, request, nullptr, CallKind::kRead, kTryTime, losses_);
    if (!reply) co_return Fail(std::move(reply).error());
    Response response;
    CO_TRY(ParseReply(*reply, response));
    co_return response;
  }

  // ---- early calls: under exclusive leases the outcome is known before the metaserver has given it ----
  // Whether one may be begun now. It is sent before the task that makes the Call is first suspended, and executed after
  // all that were made before it, and before every later request. SendNow gives it to the operating system: then it
  // reaches the metaserver though this process be killed. It ends only with an answer, or when the client stops. When
  // the leases are lost meanwhile it is still done, but takes nothing away that others have changed since
  // (Caller.late); then it may have been done before, too, and fail for that (losses).
  bool MayCallEarly() const;
  bool MayLinkEarly() const { return knows_early_links_ && MayCallEarly(); }  // also LINK
  void SendNow();
  // Ends when all that were begun until now are answered.
  Task<void> EarlyAnswered();
  // A number for an inode that an early call makes; none: there is none at the moment.
  InodeId NextInode();
  uint64_t losses() const { return losses_; }

  // An open of this inode has ended: the metaserver is told soon.
  void Released(InodeId inode);

  // There is a connection, and the session goes on over it.
  bool connected() const { return current() != nullptr; }
  // Nothing was heard of the metaserver for so long that the session may end any moment, or a standby may
  // let others change what is cached here.
  bool Silent() const;

  // A round trip takes longer than most of what programs do between two questions: it is better to ask for more at
  // once.
  bool IsFar() const { return trip_.shortest() >= kFar; }

  // Of the cluster: what files get as their times. Nanoseconds since 1970.
  int64_t Clock() { return clock_.At(BootNow()); }
  // An answer says that something was changed then.
  void HearStamp(int64_t given_ns) {
    if (!clock_.own()) clock_.HearStamp(given_ns, BootNow());
  }

  uint64_t id() const { return session_; }
  const std::string& cluster_uuid() const { return cluster_uuid_; }
  uint32_t default_copies() const { return default_copies_; }  // of a file whose directory says nothing else
  // What the metaserver has answered and not yet said to be durable.
  const Unsynced& unsynced() const { return unsynced_; }

 private:
  static constexpr Duration kTryTime = 20s;
  static constexpr Duration kFar = 2ms;
  // A server stops reading a connection with 4096 requests in work, and would hear no sign of life. An older one counts
  // the waits for locks among them.
  static constexpr size_t kMaxReads = 3072, kFewWaits = 512;
  struct Slot {
    uint32_t number = 0;
    uint64_t sequence = 0;
    uint64_t epoch = 0;  // of the session it belongs to
  };
  struct Early {
    SteadyTime since;
    uint64_t epoch = 0;  // of the session in which it has a slot
  };

  static void FillCaller(pb::Caller* caller, const Cred& cred);
  // Whether it is refused to a caller whose credentials are others now; then it is to be sent once more.
  bool Renew(ErrorCode refusal, const Cred& cred, CallKind kind, pb::Caller* caller) const;
  // `losses`: when the request was made.
  Task<Result<Reply>> Send(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller, CallKind kind,
                           Duration try_time, uint64_t losses);
  Task<Result<Reply>> Attempts(pb::Method method, google::protobuf::MessageLite& request, pb::Caller* caller,
                               CallKind kind, Slot* slot, Duration try_time, uint64_t losses, uint64_t lock_losses);
  size_t SlotsToLeave(pb::Method method, uint64_t early) const;
  Task<Slot> TakeSlot(pb::Method method, uint64_t early);
  size_t EarlyWithoutSlot() const;
  uint64_t LastUnanswered(uint64_t below) const;
  void GiveSlot(const Slot& slot, bool answered);
  Task<Result<std::shared_ptr<Connection>>> Connect(SteadyTime deadline);
  std::shared_ptr<Connection> current() const { return metaservers_.current(); }
  Task<Status> OpenSession(std::shared_ptr<Connection> connection);
  Task<Status> HandIn(std::shared_ptr<Connection> connection, const pb::OpenSessionResponse* opened);
  void Keep(TxnId txn, pb::Method method, const google::protobuf::MessageLite& request, const Buffer& response);
  Task<void> WaitForRoom();
  void SessionOpened(const pb::OpenSessionResponse& response, Duration asked);
  std::unexpected<Error> Restored(const std::string& what);
  std::unexpected<Error> Refused(const Error& why);
  void DropSession(const std::shared_ptr<Connection>& connection, const Error& why);
  void Heard(Duration asked);
  Task<void> Keeper();
  Task<void> KeepAlive();
  void KeptAlive(const Reply& reply);
  Task<void> SendReleases();

  EventLoop& loop_;
  const ClientOptions& options_;
  RpcContext& context_;
  Dispatcher dispatcher_;
  Metaservers metaservers_;
  std::function<void(pb::OpenSessionRequest&)> fill_;
  std::function<void(bool)> lost_;
  std::function<void()> resumed_;
  std::function<void(const pb::OpenSessionResponse&)> locks_lost_;
  std::function<void(pb::Method, google::protobuf::MessageLite&)> amend_;
  std::function<void(pb::KeepAliveRequest&)> fill_keep_alive_;
  std::function<void(const pb::KeepAliveResponse&)> hear_keep_alive_;
  std::function<void(const pb::ClientRights&)> hear_rights_;
  KeyUser key_user_;
  ClusterClock clock_;
  RoundTrip trip_;
  std::function<bool(InodeId)> is_closed_;
  Engine::Renew renew_;

  std::string client_uuid_;
  std::string cluster_uuid_;
  int64_t created_ns_ = 0;  // of its file system; 0: not known
  uint32_t default_copies_ = 0;
  uint64_t session_ = 0;
  uint32_t incarnation_ = 0;  // of the metadata that the session belongs to
  bool restored_ = false;     // it was noticed
  std::string refused_;       // why the metaserver takes this client's key no more
  Duration heard_{};          // since the machine has booted: when the last request was sent that was answered
  uint64_t epoch_ = 1;        // raised when a session was replaced by a new one
  uint64_t losses_ = 0;       // how often the leases were lost
  uint64_t lock_losses_ = 0;
  uint64_t told_ = 0;  // how often OPEN_SESSION has told what is open
  Duration session_timeout_ = kSessionTimeout;
  bool brief_trust_ = false;  // for good, once there were standbys: the metaserver counts on it
  uint32_t slots_ = 0;
  std::vector<Slot> free_slots_;
  WaitList slot_free_;
  Semaphore reads_{loop_, kMaxReads};
  size_t max_waits_ = kFewWaits;
  std::vector<InodeId> released_;
  // Files that may count as open too often, since the answer to a release or an open was lost: KEEP_ALIVE tells when
  // they are closed.
  std::vector<InodeId> unsure_;
  bool releasing_ = false;

  bool knows_early_ = false, knows_early_links_ = false;  // the metaserver
  uint64_t last_early_ = 0;
  std::map<uint64_t, Early> early_;  // without an answer
  WaitList early_answered_;
  uint64_t next_inode_ = 0, inodes_end_ = 0;   // reserved for this client, and not used
  uint64_t more_inodes_ = 0, more_count_ = 0;  // the next ones
  bool want_inodes_ = false;

  Unsynced unsynced_;
  WaitList unsynced_room_;
  uint64_t hand_in_failed_ = 0;  // so many were told of

  bool opened_ = false;  // a first session was opened
  bool closed_ = false;
  WaitList wake_keeper_;
  std::unique_ptr<EventLoop::Timer> keeper_timer_;
  std::unique_ptr<EventLoop::Timer> release_timer_;
  TaskGroup tasks_;
};

}  // namespace shoal::client
