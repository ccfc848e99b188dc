// The connection's implementation, for channel.cc and server.cc.
#pragma once

#include <asio/awaitable.hpp>
#include <asio/ip/tcp.hpp>
#include <deque>
#include <list>

#include "common/base/asio_loop.h"
#include "common/rpc/frame.h"
#include "common/rpc/rpc.h"
#include "common/rpc/tls_handshake.h"

namespace shoal::rpc_internal {

// One call under way. Shared by the connection's table and the awaiting PendingReply; on the loop only.
struct PendingState {
  EventLoop* loop = nullptr;
  SteadyTime deadline;
  std::optional<Result<Reply>> result;
  std::coroutine_handle<> waiter;

  void Finish(Result<Reply> r);
};

// See Connection. Kept alive by its read loop until the socket is closed.
//
// What is encrypted is told by the first byte that comes: a TLS hello or a frame. Between the socket and the frames
// then stand a TlsHandshake, and after it a TlsStream (connection_tls.cc); a plain connection pays for that with a few
// tests of a null pointer.
//
// What the other end can make a server hold is bounded. Of one connection: requests in work and unsent answers; it is
// not read from beyond that, and an answer with a payload becomes kOverloaded. Of all: when unsent answers hold too
// much, a connection's share of them is smaller. Whoever does not read, or sends half a frame, and makes no progress,
// is closed: after 30 s, or 2 s when too much is held.
class ConnectionImpl final : public Connection {
 public:
  enum class Side { kClient, kServer };

  ConnectionImpl(EventLoop& loop, RpcContext& context, const Dispatcher* dispatcher, asio::ip::tcp::socket socket,
                 Side side);
  ~ConnectionImpl() override;

  // Of a client, before Start: encrypts even where the addresses don't ask for it.
  void Encrypt() { encrypt_ = true; }
  // Starts reading. A server's connection calls `ready` once, when the client has proved the key.
  void Start(std::function<void(const std::shared_ptr<Connection>&)> ready);
  // The client's side of the handshake.
  Task<Status> Handshake();

  PendingReply Call(pb::Method method, const google::protobuf::MessageLite& message, Payload payload,
                    Duration timeout) override;
  void Flush() override;
  void Close(const Error& why) override { Shut(why, false); }
  bool closed() const override { return closed_.load(std::memory_order_relaxed); }
  void OnClose(std::move_only_function<void(const Error&, bool)> callback) override;
  EventLoop& loop() override { return loop_; }
  RpcContext& context() override { return context_; }
  const std::string& peer() const override { return peer_; }
  const std::string& peer_host() const override { return peer_host_; }
  std::string local_host() const override { return local_host_; }
  bool encrypted() const override { return tls_ != nullptr; }
  pb::Role peer_role() const override { return peer_role_; }
  const std::string& peer_name() const override { return peer_name_; }
  std::string peer_cluster() const override { return peer_cluster_; }
  bool peer_has_standbys() const override { return peer_has_standbys_; }
  const pb::ClientRights* rights() const override {
    return known_.identity.has_rights() ? &known_.identity.rights() : nullptr;
  }
  size_t queued_bytes() const override { return queued_bytes_; }
  SteadyTime last_received() const override { return last_received_; }
  uint16_t local_port() const override { return local_port_; }
  uint16_t peer_port() const override { return peer_port_; }
  uint64_t received_bytes() const override { return received_total_; }
  Sent sent() const override;
  bool Park() override;
  void Unpark() override { --parked_; }
  // On the loop: the handshake is over.
  bool proved() const { return state_ == State::kReady; }
  // last_received() in nanoseconds of the steady clock, for any thread.
  int64_t active_ns() const { return active_ns_.load(std::memory_order_relaxed); }

 protected:
  void SendResponse(uint64_t id, pb::Method method, ErrorCode status, const google::protobuf::MessageLite* message,
                    std::string_view raw, Payload payload, TxnId txn, size_t cost) override;

 private:
  enum class State { kHello, kProve, kReady };
  struct OutFrame {
    Buffer head;  // header and message
    Payload payload;
    size_t size = 0;
    bool response = false;
  };

  asio::awaitable<void> ReadLoop();
  asio::awaitable<Status> ReadPayload(Buffer& payload, size_t have);
  asio::awaitable<void> WaitForCredit();
  // Takes what is whole in the receive buffer; sets large_ when a payload must be read straight into its own memory.
  Status TakeFrames();
  void Deliver(const FrameHeader& header, Buffer message, Buffer payload);
  void DeliverRequest(const FrameHeader& header, Buffer message, Buffer payload);
  Status CheckPeerFrame(const FrameHeader& header);
  void ServeHandshake(Request request);
  Status ServeHello(const Request& request, pb::HelloResponse& response);
  Status ServeProve(const Request& request);
  Status Admit();            // of a server, when the other end has proved the key
  Status CompareClusters();  // kWrongCluster
  Result<KnownPeer> FindPeer(const std::string& identity, uint64_t key) const;
  void Ready();  // of a server: the other end has proved the key
  Error EndOf(const asio::error_code& error) const;

  // ---- encrypted connections (connection_tls.cc) ----
  struct Tls {
    std::unique_ptr<TlsHandshake> handshake;  // until it is done
    std::unique_ptr<TlsStream> stream;        // from then on
    std::string problem;                      // what was wrong with a record
    Buffer sealed;                            // encrypted, from `sent` on not yet given to the operating system
    size_t sent = 0;
  };
  // Like async_read_some.
  asio::awaitable<size_t> ReceiveTls(uint8_t* to, size_t size, asio::error_code& error);
  asio::awaitable<Status> ShakeHands();
  Status CheckPeer(const pb::HelloRequest& hello);
  // ---- while the cluster changes its key ----
  std::string NewKeyProof(const ClusterKey::Secret& secret) const;
  void WatchKey();                            // of a client: proves the new key before the old one is dropped
  Status TakeNewKey(const Request& request);  // of a server: hears that
  bool IsKeyDropped();                        // of a server: whether the client has not done so
  std::string OtherKey() const;
  void FlushTls();
  Status Seal();
  void SendAfterUnsent(std::string_view bytes);
  void SayGoodbye();
  Error HandshakeError(const Error& error) const;

  void Enqueue(FrameHeader header, const google::protobuf::MessageLite* message, std::string_view raw, Payload payload);
  void ScheduleFlush();
  void FlushWhenWritable();
  void DropSent(size_t bytes);
  void Shut(const Error& why, bool clean);
  void ArmDeadlines();
  void ExpireCalls();
  bool OverCredit() const;
  bool OverShare() const;
  void Watch();
  void HoldAnswer(size_t bytes);
  void ReleaseAnswer(size_t bytes);
  void HoldLarge(size_t bytes);
  void ReleaseLarge();

  EventLoop& loop_;
  RpcContext& context_;
  std::shared_ptr<const ClusterKey> key_;  // as it is now
  KnownPeer known_;                        // of a server: who connects
  std::optional<SteadyTime> key_dropped_;  // of a server: since when `known_.key` counts no more
  const Dispatcher* dispatcher_;
  asio::ip::tcp::socket socket_;
  const Side side_;
  State state_ = State::kHello;
  bool encrypt_ = false;
  std::unique_ptr<Tls> tls_;  // null: plain
  std::atomic<bool> closed_{false};
  FrameLimits limits_;

  std::string peer_, peer_host_, local_host_, peer_name_;
  std::string peer_cluster_, peer_instance_;
  bool compares_later_ = false;  // the other end belongs to a cluster, and this one to none yet
  bool peer_has_standbys_ = false;
  void NoteSuperseded() const;
  uint32_t peer_incarnation_ = 0;  // the highest that the other end has seen, as it says
  pb::Role peer_role_ = pb::ROLE_NONE;
  std::string client_nonce_, server_nonce_;  // encrypted: the second is TLS's channel binding
  std::function<void(const std::shared_ptr<Connection>&)> ready_;
  std::unique_ptr<EventLoop::Timer> handshake_timer_;

  Buffer in_;  // the receive buffer: [in_begin_, in_end_) is not yet taken
  size_t in_begin_ = 0, in_end_ = 0;
  // A frame whose payload is too large for the receive buffer.
  struct Large {
    FrameHeader header;
    Buffer message;
    Buffer payload;
    size_t have = 0;
  };
  std::optional<Large> large_;
  size_t large_held_ = 0;  // bytes that are counted for it

  std::unique_ptr<EventLoop::Timer> watch_timer_;  // of a server: Watch; of a client: WatchKey
  SteadyTime progress_in_{}, progress_out_{};      // a byte came in; a byte went out, or there was none to send
  std::atomic<int64_t> active_ns_{0};

  uint16_t local_port_ = 0, peer_port_ = 0;
  uint64_t queued_total_ = 0, received_total_ = 0;  // bytes since the beginning
  std::deque<OutFrame> out_;
  size_t out_offset_ = 0;  // bytes of out_.front() already sent
  size_t queued_bytes_ = 0;
  size_t queued_responses_ = 0;  // bytes of them in out_
  size_t request_cost_ = 0;      // bytes of requests being worked on
  size_t requests_ = 0;
  size_t parked_ = 0;  // of them
  bool flush_scheduled_ = false;
  bool waiting_writable_ = false;
  asio::steady_timer credit_;  // never fires by itself: cancelled when credit comes back

  SteadyTime last_received_{};
  uint64_t next_id_ = 1;
  std::unordered_map<uint64_t, std::shared_ptr<PendingState>> pending_;
  std::unique_ptr<EventLoop::Timer> deadline_timer_;
  std::vector<std::move_only_function<void(const Error&, bool)>> on_close_;
  friend class shoal::Request;
};

}  // namespace shoal::rpc_internal
