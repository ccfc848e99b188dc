// Session: this client's session with the metaserver.
#pragma once

#include <memory>
#include <optional>
#include <set>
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

// The client's interface to the metaserver. Opens or resumes the session on each new connection. MetaLink holds the
// connection's state, and separate senders handle requests, file closes and keep-alives. Changes that the metaserver
// has acknowledged but not made durable are kept, and replayed if it loses them in a power cut.
//
// Owned by the engine, and used on its event loop. Calls fail with the metaserver's error, or with:
// - kTimeout if no metaserver answered within options.timeout;
// - kCancelled after Close;
// - kSessionEnded if the session was lost during a request that can't be repeated;
// - kAccessDenied if the client's key was revoked or has expired;
// - kRestored, permanently, once the metadata was restored from a backup, which invalidates all of this client's state.
class Session {
 public:
  Session(EventLoop& loop, const ClientOptions& options, RpcContext& context, SessionListener& listener);
  ~Session();

  Task<Status> Start();
  // Tells the metaserver that the session ends, in one attempt with a short timeout. Then fails all pending calls with
  // kCancelled.
  Task<void> Stop();
  // Fails all pending calls and stops sending, without telling the metaserver. Stop calls this.
  void Close();
  bool closed() const { return link_.closed(); }

  // ---- taking over from the mount's previous process; see session_journal.cc ----

  // These load records from the mount's crash journal: the session (Inherit), an unanswered asynchronous request
  // (InheritEarly), and a change that is not durable yet (InheritKept). Call them before Start, and Inherit first.
  // InheritEarly returns kNotSupported for an unknown request.
  void Inherit(JournalEntry entry);
  Status InheritEarly(JournalEntry entry);
  void InheritKept(JournalEntry entry) { unsynced_.Inherit(std::move(entry)); }
  // Resends the asynchronous requests that the mount's previous process left unanswered, and returns how many failed.
  // Call after Start.
  Task<size_t> RepeatInherited() { return requests_.RepeatInherited(); }
  Task<void> SendReleases() { return releases_.Send(); }
  // Returns whether the metaserver is connected, has answered all mutating requests, and has been sent all file closes.
  bool IsQuiet() const { return connected() && requests_.IsQuiet() && !releases_.HasUnsent(); }
  static void FillCaller(pb::Caller* caller, const Cred& cred);
  static Cred CredOf(const pb::Caller& caller);

  // ---- requests ----
  // Sends `request` on behalf of `cred`, and returns the parsed response. `request` must have a Caller field, and must
  // stay alive until the task ends. `try_time` is the timeout of one attempt; a lock request may need hours.
  template <typename Response, typename RequestType>
  Task<Result<Response>> Call(pb::Method method, RequestType& request, const Cred& cred, CallKind kind,
                              Duration try_time = MetaLink::kTryTime, TxnId* txn = nullptr) {
    // Note how often the leases have been lost so far, so that the request can be corrected if they are lost again
    // before it is sent.
    const uint64_t losses = link_.losses();
    CO_TRY_ASSIGN(const SnapshotNumbers::View view, numbers_.Hide(method, &request));
    FillCaller(request.mutable_caller(), cred);
    const bool of_snapshots = view.snapshot != 0 || method == pb::LIST_SNAPSHOTS;
    request.mutable_caller()->clear_tops();
    key_user_.Hide(&request);
    Result<Reply> reply =
        co_await requests_.Send(method, request, request.mutable_caller(), kind, try_time, losses, &cred);
    if (!reply && co_await Renew(reply.error().code, cred, kind, of_snapshots, request.mutable_caller()))
      reply = co_await requests_.Send(method, request, request.mutable_caller(), kind, try_time, losses, &cred);
    if (!reply) co_return Fail(std::move(reply).error());
    Response response;
    CO_TRY(ParseReply(*reply, response));
    key_user_.Show(&response);
    numbers_.Show(view, &response);
    if (txn) *txn = reply->txn;
    if (IsSynced(response)) synced_ = std::max(synced_, reply->txn);
    co_return response;
  }
  // Sends a request with the default timeout, and stores in `*txn` the metaserver transaction that the answer depends
  // on.
  template <typename Response, typename RequestType>
  Task<Result<Response>> Call(pb::Method method, RequestType& request, const Cred& cred, CallKind kind, TxnId* txn) {
    return Call<Response>(method, request, cred, kind, MetaLink::kTryTime, txn);
  }
  // Sends a request that has no Caller field, and returns the parsed response.
  template <typename Response, typename RequestType>
  Task<Result<Response>> CallPlain(pb::Method method, RequestType& request) {
    Result<Reply> reply =
        co_await requests_.Send(method, request, nullptr, CallKind::kRead, MetaLink::kTryTime, link_.losses());
    if (!reply) co_return Fail(std::move(reply).error());
    Response response;
    CO_TRY(ParseReply(*reply, response));
    co_return response;
  }
  // Returns the credentials under which the metaserver will execute requests of `cred`. The client's access key may map
  // them to another user.
  const Cred& Acting(const Cred& cred) const { return key_user_.Acting(cred); }
  bool IsSquashed(const Cred& acting) const { return key_user_.IsSquashed(acting); }
  SnapshotNumbers& numbers() { return numbers_; }
  // Returns how many of this client's requests may wait for locks at the metaserver at once.
  size_t max_waits() const { return terms_.max_waits; }
  // Queues a notice to the metaserver that one open of this inode has been closed.
  void Released(InodeId inode) {
    if (!numbers_.IsVirtual(inode)) releases_.Released(inode);
  }
  // Queues a notice to the metaserver that the file is no longer open for writing. It may still be open for reading.
  void EndedWriting(InodeId inode) { releases_.EndedWriting(inode); }
  // Call when the file is opened for writing again. Sends any queued EndedWriting notice now, so that it can't arrive
  // late.
  void BeganWriting(InodeId inode) { releases_.BeganWriting(inode); }
  // Queue notices that the kernel does not know an inode, and that the client has suspended its lease on a file.
  void Disowned(InodeId inode) {
    if (!numbers_.IsVirtual(inode)) releases_.Disowned(inode);
  }
  void HandedBack(InodeId file) { releases_.HandedBack(file); }
  // Sends the next keep-alive early. Call when SessionListener::FillKeepAlive has something to tell the metaserver.
  void KeepAliveSoon() { keep_alive_.SendSoon(); }

  // ---- asynchronous ("early") calls, whose outcome the client predicts under its exclusive leases ----
  //
  // Returns whether an asynchronous call may start now. Such a call:
  // - is queued on the connection before Call first suspends. SendNow then passes it to the kernel, so that it reaches
  //   the metaserver even if this process is killed;
  // - is executed after all earlier asynchronous calls, and before every later request;
  // - ends only with an answer, or when the client stops;
  // - is still executed if the leases are lost meanwhile (see losses()), but then does not override other clients'
  //   changes. In that case it may also fail because it had been executed already.
  bool MayCallEarly() const;
  // Returns true only if every change that this client has made or seen is durable, and the metaserver has answered
  // recently.
  bool IsAllDurable() const { return MayCallEarly() && !HasEarly() && synced_.value >= context_.txn.load(); }
  void SendNow();
  // Waits until all asynchronous calls started so far are answered.
  Task<void> EarlyAnswered() { return requests_.EarlyAnswered(); }
  bool HasEarly() const { return requests_.HasEarly(); }  // whether any asynchronous call is unanswered
  // Returns whether some change that the metaserver has acknowledged to this client may not be on its disk yet.
  bool HasUnsynced() const { return unsynced_.last() > synced_; }
  // Returns a reserved inode number for an asynchronous create, or zero if none is available now.
  InodeId NextInode();

  // ---- loss of leases and locks ----
  // Gives up all leases, because they can no longer be relied on. `certain` is false if the metaserver is merely
  // silent.
  void LoseLeases(bool certain = true) { link_.LoseLeases(certain); }
  // Notes that a file lock was lost, so that pending requests that rely on a lock fail instead of being sent.
  void LoseLock() { requests_.LoseLock(); }

  SlowWaits& waits() { return requests_.waits(); }
  // Returns how many times this client has lost all its leases.
  uint64_t losses() const { return link_.losses(); }

  // ---- the state of the connection, and what the metaserver has reported ----
  // Returns whether there is a connection to the metaserver on which the session is open.
  bool connected() const { return link_.current() != nullptr; }
  std::shared_ptr<Connection> connection() const { return link_.current(); }  // null if not connected
  // Like connected(), but also asks the kernel whether the peer has closed the socket, at most once a millisecond. So
  // it is accurate even if this process was stopped and has not read its sockets since.
  bool IsStillConnected();
  // Returns whether the metaserver has been silent too long for the client's caches to be trusted.
  bool Silent() const { return link_.liveness().IsSilent(BootNow()); }
  // Returns whether the round trip to the metaserver takes at least 2 ms, so that it pays to ask for more at once.
  bool IsFar() const { return link_.liveness().IsFar(); }
  bool IsNear() const { return link_.liveness().IsNear(); }
  // Returns the cluster's time, for use in file timestamps, in nanoseconds since 1970.
  int64_t Clock() { return clock_.At(BootNow()); }
  // Advances the estimate of the cluster's time to `given_ns`, a timestamp in an answer of the metaserver. Does nothing
  // if the client uses its own machine's clock.
  void HearStamp(int64_t given_ns) {
    if (!clock_.own()) clock_.HearStamp(given_ns, BootNow());
  }
  uint64_t id() const { return link_.session(); }
  const std::string& cluster_uuid() const { return identity_.uuid(); }
  const std::set<InodeId>& outer_roots() const { return outer_roots_; }  // see Engine::outer_key_roots
  // Whether the cluster had quotas when the session was last opened or resumed.
  bool has_quotas() const { return terms_.quotas; }
  // Returns the number of replicas for a new file whose directory does not set one.
  uint32_t default_copies() const { return terms_.default_copies; }
  // Returns the seed of the hash from which readdir offsets are derived (FirstCookieOf), or nullopt if the metaserver
  // uses a shortened hash, as in tests.
  std::optional<uint64_t> name_seed() const { return terms_.name_seed; }

 private:
  // The settings that the metaserver reported when the session was last opened or resumed.
  struct Terms {
    uint32_t default_copies = 0;
    size_t max_waits = 0;
    bool early = false;
    bool quotas = false;
    std::optional<uint64_t> name_seed;
  };

  // Returns whether the response shows that its transaction is durable.
  static bool IsSynced(const pb::FsyncResponse& response) { return response.remaining_size() == 0; }
  static bool IsSynced(const pb::SyncAllResponse&) { return true; }
  static bool IsSynced(const google::protobuf::MessageLite&) { return false; }
  // Handles a request that was denied permission. If the calling process's credentials have changed since, or the
  // request is `of_snapshots` and its user enters below the root, stores that in `caller` and returns true. The request
  // should then be sent once more.
  Task<bool> Renew(ErrorCode refusal, const Cred& cred, CallKind kind, bool of_snapshots, pb::Caller* caller);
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
  SteadyTime open_until_{};  // until then, IsStillConnected does not check the socket again
  KeyUser key_user_;
  SnapshotNumbers numbers_;
  ClusterClock clock_;
  std::set<InodeId> outer_roots_;
  InodeReservation inodes_;
  Unsynced unsynced_;
  // The latest transaction that an answer to FSYNC or SYNC_ALL has shown to be durable. `unsynced_` learns of that only
  // with the next keep-alive.
  TxnId synced_;
  MetaLink link_;
  ReleaseSender releases_;
  KeepAliveSender keep_alive_;
  RequestSender requests_;
};

}  // namespace shoal::client
