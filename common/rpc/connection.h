// The connection's implementation, for channel.cc and server.cc.
#pragma once

#include <list>

#include "common/rpc/client_turns.h"
#include "common/rpc/rpc.h"
#include "common/rpc/wire.h"

namespace shoal::rpc_internal {

// One call under way. Shared by the connection's table and the awaiting PendingReply; on the loop only.
struct PendingState {
  EventLoop* loop = nullptr;
  SteadyTime deadline;
  std::optional<Result<Reply>> result;
  std::coroutine_handle<> waiter;

  void Finish(Result<Reply> r);
};

// See Connection: calls, requests and the handshake over a Wire, which keeps it alive until it is closed. While the
// other end leaves too many answers unread, an answer with a payload becomes kOverloaded.
class ConnectionImpl final : public Connection, public Wire::Listener {
 public:
  // `wire_loop` does the work on the bytes: `loop`, or one that lives until this is closed.
  ConnectionImpl(EventLoop& loop, RpcContext& context, const Dispatcher* dispatcher, asio::ip::tcp::socket socket,
                 Side side, EventLoop& wire_loop);

  // Of a client, before Start: encrypts even where the addresses don't ask for it.
  void Encrypt() { encrypted_ = true; }
  // Before Start.
  void ExtendHandshake(Duration more) { handshake_time_ += more; }
  // Of a server, before Start: if the other end is a client, its requests wait for their turn. Its answers and its end
  // never overtake them.
  void TakeTurns(std::shared_ptr<ClientTurns> turns) { turns_ = std::move(turns); }
  // Starts reading. A server's connection calls `ready` once, when the client has proved the key.
  void Start(std::function<void(const std::shared_ptr<Connection>&)> ready);
  // The client's side of the handshake.
  Task<Status> Handshake();

  PendingReply Call(pb::Method method, const google::protobuf::MessageLite& message, Payload payload,
                    Duration timeout) override;
  void Flush() override;
  void Close(const Error& why) override { Shut(why, false); }
  void CloseSoon(const Error& why) override;
  bool closed() const override { return closed_.load(std::memory_order_relaxed); }
  void OnClose(std::move_only_function<void(const Error&, bool)> callback) override;
  EventLoop& loop() override { return loop_; }
  RpcContext& context() override { return context_; }
  const std::string& peer() const override { return peer_; }
  const std::string& peer_host() const override { return peer_host_; }
  std::string local_host() const override { return local_host_; }
  bool encrypted() const override { return encrypted_; }
  pb::Role peer_role() const override { return peer_role_; }
  const std::string& peer_name() const override { return peer_name_; }
  const pb::HelloRequest& hello() const override { return hello_; }
  std::string_view peer_instance() const override { return peer_instance_; }
  std::string peer_cluster() const override { return peer_cluster_; }
  bool peer_has_standbys() const override { return peer_has_standbys_; }
  const std::vector<std::string>& peer_advertised() const { return peer_advertised_; }
  const pb::ClientRights* rights() const override {
    return known_.identity.has_rights() ? &known_.identity.rights() : nullptr;
  }
  size_t queued_bytes() const override { return wire_ ? wire_->queued_bytes() : 0; }
  SteadyTime last_received() const override { return last_received_; }
  uint16_t local_port() const override { return local_port_; }
  uint16_t peer_port() const override { return peer_port_; }
  uint64_t received_bytes() const override { return wire_ ? wire_->received_bytes() : 0; }
  Sent sent() const override { return wire_ ? wire_->sent() : Sent(); }
  bool IsClosedByPeer() const override { return wire_ && wire_->IsClosedByPeer(); }
  bool Park() override;
  void Unpark() override;
  // Of a server, on the loop, whenever its key has changed: closes this soon unless the other end shows one that
  // counts.
  void CheckPeerKey();
  // On the loop: the handshake is over.
  bool proved() const { return state_ == State::kReady; }
  // last_received() in nanoseconds of the steady clock, for any thread.
  int64_t active_ns() const { return active_ns_.load(std::memory_order_relaxed); }

 protected:
  void SendResponse(uint64_t id, pb::Method method, ErrorCode status, const google::protobuf::MessageLite* message,
                    std::string_view raw, Payload payload, TxnId txn, size_t cost) override;

 private:
  enum class State { kHello, kProve, kReady };
  static constexpr Duration kHandshakeTimeout = 5s;

  void Secured(KnownPeer peer, std::string binding) override;
  void Deliver(InFrame frame) override;
  void Ended(const Error& why, Wire::Ending how) override;
  void DeliverInTurn(InFrame frame);
  void WaitForTurn();
  void DeliverWaiting(bool in_turn = false);  // else all of them
  void DeliverRequest(InFrame frame);
  Status CheckPeerFrame(const FrameHeader& header);
  void ServeHandshake(Request request);
  Status ServeHello(const Request& request, pb::HelloResponse& response);
  Status ServeProve(const Request& request);
  Status Admit();            // of a server, when the other end has proved the key
  Status CompareClusters();  // kWrongCluster
  Result<KnownPeer> FindPeer(const std::string& identity, uint64_t key) const;
  void Ready();  // of a server: the other end has proved the key
  Status CheckPeer(const pb::HelloRequest& hello);
  // ---- while the cluster changes its key ----
  std::string NewKeyProof(const ClusterKey::Secret& secret) const;
  void WatchKey();                            // of a client: proves the new key before the old one is dropped
  Status TakeNewKey(const Request& request);  // of a server: hears that
  bool IsKeyDropped();                        // of a server: whether the client has not done so
  std::string OtherKey() const;
  Error HandshakeError(const Error& error) const;

  void Enqueue(FrameHeader header, const google::protobuf::MessageLite* message, std::string_view raw, Payload payload,
               size_t cost);
  void Shut(const Error& why, bool clean);
  void TearDown(const Error& why, bool clean);  // once, after `closed_` is set
  void ArmDeadlines(SteadyTime deadline);
  void ExpireCalls();

  EventLoop& loop_;
  RpcContext& context_;
  std::shared_ptr<const ClusterKey> key_;  // as it is now
  KnownPeer known_;                        // of a server: who connects
  std::optional<SteadyTime> key_dropped_;  // of a server: since when `known_.key` counts no more
  const Dispatcher* dispatcher_;
  std::shared_ptr<Wire> wire_;  // null: closed
  const Side side_;
  State state_ = State::kHello;
  bool encrypted_ = false;
  std::atomic<bool> closed_{false};

  std::string peer_, peer_host_, local_host_, peer_name_;
  pb::HelloRequest hello_;
  std::string peer_cluster_, peer_instance_, peer_serves_at_;
  bool compares_later_ = false;  // the other end belongs to a cluster, and this one to none yet
  bool peer_has_standbys_ = false;
  std::vector<std::string> peer_advertised_;
  void NoteSuperseded() const;
  uint32_t peer_incarnation_ = 0;  // the highest that the other end has seen, as it says
  pb::Role peer_role_ = pb::ROLE_NONE;
  std::string client_nonce_, server_nonce_;  // encrypted: the second is TLS's channel binding
  std::function<void(const std::shared_ptr<Connection>&)> ready_;
  Duration handshake_time_ = kHandshakeTimeout;
  std::unique_ptr<EventLoop::Timer> handshake_timer_;

  std::unique_ptr<EventLoop::Timer> watch_timer_;  // of a server: CheckPeerKey; of a client: WatchKey
  std::atomic<int64_t> active_ns_{0};

  uint16_t local_port_ = 0, peer_port_ = 0;
  size_t parked_ = 0;
  std::shared_ptr<ClientTurns> turns_;  // may be null
  std::list<InFrame> waiting_;          // requests, for their turn
  bool waits_for_turn_ = false;

  SteadyTime last_received_{};
  uint64_t next_id_ = 1;
  std::unordered_map<uint64_t, std::shared_ptr<PendingState>> pending_;
  std::unique_ptr<EventLoop::Timer> deadline_timer_;
  SteadyTime deadline_timer_due_{};
  std::vector<std::move_only_function<void(const Error&, bool)>> on_close_;
  friend class shoal::Request;
};

}  // namespace shoal::rpc_internal
