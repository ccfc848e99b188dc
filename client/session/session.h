// Session: this client's conversation with the metaserver.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "client/base/attr.h"
#include "client/base/options.h"
#include "client/session/cluster_clock.h"
#include "client/session/cluster_identity.h"
#include "client/session/inode_reservation.h"
#include "client/session/keep_alive_sender.h"
#include "client/session/key_user.h"
#include "client/session/listener.h"
#include "client/session/meta_link.h"
#include "client/session/release_sender.h"
#include "client/session/request_sender.h"
#include "client/session/snapshot_numbers.h"
#include "client/session/unsynced.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// All that the rest of the client uses of the metaserver. It opens or resumes the session on each new connection; the
// state is MetaLink's, and requests, releases and signs of life each have their sender.
// What was done and is not yet durable at the metaserver is kept, and handed in when it has lost it in a power cut.
//
// Owner: the engine; lives on its loop. Errors: what the metaserver answered; kTimeout when none answered for
// options.timeout; kCancelled after Close; kSessionEnded when the session was lost while a request that cannot be
// repeated was under way; kAccessDenied when its key was revoked or has expired; kRestored, from then on for ever, when
// the metadata was restored from a backup: what this client knows and holds belongs to another history.
class Session {
 public:
  Session(EventLoop& loop, const ClientOptions& options, RpcContext& context, SessionListener& listener);
  ~Session();

  Task<Status> Start();
  // Tells the metaserver that the session ends (shortly; no retry), then ends all calls with kCancelled.
  Task<void> Stop();
  // The hard part of Stop: nothing is sent any more.
  void Close();
  bool closed() const { return link_.closed(); }

  // ---- succession: session_journal.cc ----

  // Before Start, and the SessionRecord first. Errors: kNotSupported.
  void Inherit(JournalEntry entry);
  Status InheritEarly(JournalEntry entry);
  void InheritKept(JournalEntry entry) { unsynced_.Inherit(std::move(entry)); }
  // After Start. Gives how many of the early calls have failed.
  Task<size_t> RepeatInherited() { return requests_.RepeatInherited(); }
  Task<void> SendReleases() { return releases_.Send(); }
  // The metaserver is there, and has answered all that changes something.
  bool IsQuiet() const { return connected() && requests_.IsQuiet() && !releases_.HasUnsent(); }
  static void FillCaller(pb::Caller* caller, const Cred& cred);
  static Cred CredOf(const pb::Caller& caller);

  // ---- requests ----
  // One request for `cred`, whose answer is parsed into a Response. `request` must have a Caller; it lives until the
  // task ends. `try_time`: how long one attempt may take (a lock may wait for hours).
  template <typename Response, typename RequestType>
  Task<Result<Response>> Call(pb::Method method, RequestType& request, const Cred& cred, CallKind kind,
                              Duration try_time = MetaLink::kTryTime, TxnId* txn = nullptr) {
    const uint64_t losses = link_.losses();  // what the request says of leases was true until now
    CO_TRY_ASSIGN(const SnapshotNumbers::View view, numbers_.Hide(method, &request));
    FillCaller(request.mutable_caller(), cred);
    key_user_.Hide(&request);
    Result<Reply> reply = co_await requests_.Send(method, request, request.mutable_caller(), kind, try_time, losses);
    if (!reply && Renew(reply.error().code, cred, kind, request.mutable_caller()))
      reply = co_await requests_.Send(method, request, request.mutable_caller(), kind, try_time, losses);
    if (!reply) co_return Fail(std::move(reply).error());
    Response response;
    CO_TRY(ParseReply(*reply, response));
    key_user_.Show(&response);
    numbers_.Show(view, &response);
    if (txn) *txn = reply->txn;
    if (IsSynced(response)) synced_ = std::max(synced_, reply->txn);
    co_return response;
  }
  // The same; `txn` gets the transaction that the answer rests on.
  template <typename Response, typename RequestType>
  Task<Result<Response>> Call(pb::Method method, RequestType& request, const Cred& cred, CallKind kind, TxnId* txn) {
    return Call<Response>(method, request, cred, kind, MetaLink::kTryTime, txn);
  }
  // A request without a Caller.
  template <typename Response, typename RequestType>
  Task<Result<Response>> CallPlain(pb::Method method, RequestType& request) {
    Result<Reply> reply =
        co_await requests_.Send(method, request, nullptr, CallKind::kRead, MetaLink::kTryTime, link_.losses());
    if (!reply) co_return Fail(std::move(reply).error());
    Response response;
    CO_TRY(ParseReply(*reply, response));
    co_return response;
  }
  // Who `cred` is to the metaserver.
  const Cred& Acting(const Cred& cred) const { return key_user_.Acting(cred); }
  bool IsSquashed(const Cred& acting) const { return key_user_.IsSquashed(acting); }
  SnapshotNumbers& numbers() { return numbers_; }
  // How many requests may wait for locks at the metaserver.
  size_t max_waits() const { return terms_.max_waits; }
  // An open of this inode has ended: the metaserver is told soon.
  void Released(InodeId inode) {
    if (!numbers_.IsVirtual(inode)) releases_.Released(inode);
  }
  // The file is no longer open for writing, though it may be for reading.
  void EndedWriting(InodeId inode) { releases_.EndedWriting(inode); }
  // See ReleaseSender::BeganWriting.
  void BeganWriting(InodeId inode) { releases_.BeganWriting(inode); }
  // For what SessionListener::FillKeepAlive has to tell.
  void KeepAliveSoon() { keep_alive_.SendSoon(); }

  // ---- early calls: under exclusive leases the outcome is known before the metaserver has given it ----
  // Whether one may be begun now. It is sent before the task that makes the Call is first suspended, and executed after
  // all that were made before it, and before every later request. SendNow gives it to the operating system: then it
  // reaches the metaserver though this process be killed. It ends only with an answer, or when the client stops. When
  // the leases are lost meanwhile it is still done, but takes nothing away that others have changed since
  // (Caller.late); then it may have been done before, too, and fail for that (losses).
  bool MayCallEarly() const;
  bool MayLinkEarly() const { return terms_.early_links && MayCallEarly(); }        // also LINK
  bool MayCommitEarly() const { return terms_.early_commits && MayCallEarly(); }    // also COMMIT_WRITE
  bool MaySetXattrsEarly() const { return terms_.early_xattrs && MayCallEarly(); }  // SET_XATTR and REMOVE_XATTR
  bool MaySymlinkEarly() const { return terms_.early_symlinks && MayCallEarly(); }
  bool TakesManyAtimes() const { return terms_.many_atimes; }
  // Every change that this client has made or heard of is durable, and the metaserver has just been heard.
  bool IsAllDurable() const { return MayCallEarly() && !HasEarly() && synced_.value >= context_.txn.load(); }
  void SendNow();
  // Ends when all that were begun until now are answered.
  Task<void> EarlyAnswered() { return requests_.EarlyAnswered(); }
  bool HasEarly() const { return requests_.HasEarly(); }  // that are not answered
  // The metaserver may not have all answered changes on its disk.
  bool HasUnsynced() const { return unsynced_.last() > synced_; }
  // A number for an inode that an early call makes; none: there is none at the moment.
  InodeId NextInode();

  // ---- losses ----
  // The leases can't be counted on any more.
  void LoseLeases(bool certain = true) { link_.LoseLeases(certain); }
  // Nor can some lock.
  void LoseLock() { requests_.LoseLock(); }

  SlowWaits& waits() { return requests_.waits(); }
  // How often the leases were lost.
  uint64_t losses() const { return link_.losses(); }

  // ---- what is known of the metaserver ----
  // There is a connection, and the session goes on over it.
  bool connected() const { return link_.current() != nullptr; }
  std::shared_ptr<Connection> connection() const { return link_.current(); }  // or null
  // As `connected`, even if this process was stopped and has not read its sockets since. Asks the kernel once a
  // millisecond.
  bool IsStillConnected();
  // See Liveness::IsSilent.
  bool Silent() const { return link_.liveness().IsSilent(BootNow()); }
  // A round trip takes so long that it is better to ask for more at once.
  bool IsFar() const { return link_.liveness().IsFar(); }
  bool IsNear() const { return link_.liveness().IsNear(); }
  // Of the cluster: what files get as their times. Nanoseconds since 1970.
  int64_t Clock() { return clock_.At(BootNow()); }
  // An answer says that something was changed then.
  void HearStamp(int64_t given_ns) {
    if (!clock_.own()) clock_.HearStamp(given_ns, BootNow());
  }
  uint64_t id() const { return link_.session(); }
  const std::string& cluster_uuid() const { return identity_.uuid(); }
  bool has_quotas() const { return terms_.quotas; }                  // when the session was last opened
  uint32_t default_copies() const { return terms_.default_copies; }  // of a file whose directory says nothing else
  // For FirstCookieOf. Nothing: an older metaserver does not tell it.
  std::optional<uint64_t> name_seed() const { return terms_.name_seed; }

 private:
  // An older metaserver counts the waits for locks among the requests that a connection may have in work.
  static constexpr size_t kFewWaits = 512;
  // What the metaserver has said that it does, when the session was last opened.
  struct Terms {
    uint32_t default_copies = 0;
    size_t max_waits = kFewWaits;
    bool early = false;
    bool early_symlinks = false;
    bool many_atimes = false;
    bool early_links = false;
    bool early_commits = false;
    bool early_xattrs = false;
    bool quotas = false;
    std::optional<uint64_t> name_seed;
  };

  // Whether the answer says that its transaction is durable.
  static bool IsSynced(const pb::FsyncResponse& response) { return response.remaining_size() == 0; }
  static bool IsSynced(const pb::SyncAllResponse&) { return true; }
  static bool IsSynced(const google::protobuf::MessageLite&) { return false; }
  // Whether it is refused to a caller whose credentials are others now; then it is to be sent once more.
  bool Renew(ErrorCode refusal, const Cred& cred, CallKind kind, pb::Caller* caller);
  Task<Status> OpenSession(std::shared_ptr<Connection> connection);
  pb::OpenSessionRequest OpenRequest();
  void HearTerms(const pb::OpenSessionResponse& response, BootTime asked);
  void UseSession(const pb::OpenSessionResponse& response, bool resumed);
  void Record(const pb::OpenSessionResponse& response);
  std::unexpected<Error> Restored(const std::string& what);

  const ClientOptions& options_;
  RpcContext& context_;
  SessionListener& listener_;
  ClusterIdentity identity_;
  Terms terms_;
  JournalEntry record_;
  bool needs_fence_ = false;  // requests of a predecessor may still be on their way
  SteadyTime open_until_{};   // see IsStillConnected
  KeyUser key_user_;
  SnapshotNumbers numbers_;
  ClusterClock clock_;
  InodeReservation inodes_;
  Unsynced unsynced_;
  TxnId synced_;  // `unsynced_` learns of it only with the next keep-alive
  MetaLink link_;
  ReleaseSender releases_;
  KeepAliveSender keep_alive_;
  RequestSender requests_;
};

}  // namespace shoal::client
