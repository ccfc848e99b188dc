// The RPC layer: framed protobuf messages with a raw payload beside them, over TCP.
//
// One connection carries requests both ways. It is authenticated (both ends prove the cluster key) before
// anything else is read, and encrypted unless both ends are on one machine or in a network that is private already.
// The frame's layout is in docs/internals/formats.md and common/rpc/frame.h.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/base/buffer.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/proto/methods.pb.h"
#include "common/rpc/plain_networks.h"

namespace google::protobuf {
class MessageLite;
}

namespace shoal {

using SteadyTime = std::chrono::steady_clock::time_point;

// "HOST:PORT"; host may be a name, an IPv4 address, or an IPv6 address in brackets. A plain value.
struct Address {
  std::string host;
  uint16_t port = 0;

  static Result<Address> Parse(std::string_view text, uint16_t default_port);
  // Several that lead to one server, with commas between them.
  static Result<std::vector<Address>> ParseAll(std::string_view text, uint16_t default_port);
  std::string ToString() const;
  static std::string ToString(const std::vector<Address>& several);  // as ParseAll takes them
  bool operator==(const Address&) const = default;
};

// The secret that all parts of a cluster share (32 bytes), or that of a client key (client_key.h), and what its file
// says of the cluster besides. The file has mode 0600; docs/internals/formats.md has its lines. A plain value.
struct ClusterKey {
  using Secret = std::array<uint8_t, 32>;
  Secret bytes{};
  // While the cluster changes from one key to another, both count: the one that is to come, or the one that was before.
  std::optional<Secret> next, last;
  std::string identity;  // of a client key: its PeerIdentity, sealed for the servers; else empty
  std::vector<std::pair<std::string, std::string>> about;  // of a client key, for people: its name, what it may do
  std::vector<Address> meta;  // where the metaserver is; empty: the cluster is on one machine, or others say it
  PlainNetworks plain;
  // A lent key works only from its mount's address, `from`. So connections to the metaserver at `to` begin there, even
  // if the machine prefers a newer address by now. Both are IP addresses, or empty.
  struct Route {
    std::string from, to;
  } route;
  static constexpr std::string_view kRouteLine = "# route ";  // then FROM TO
  std::string file;                                           // that it was loaded from; empty: none

  static Result<ClusterKey> Load(const std::string& path);  // refuses a file that others may read
  // The text of a key file; errors call it `source`.
  static Result<ClusterKey> Parse(std::string_view text, const std::string& source);
  // kNotSupported: OpenSSL lacks what every connection needs. Load, Parse and Create ask it; Random requires it.
  static Status CheckCrypto();
  static ClusterKey Random();
  static Result<ClusterKey> Create(const std::string& path);  // a random one, saved
  static ClusterKey ForTest();

  std::string ToText() const;
  // Fails if the file exists, unless `replace`; synced on return.
  Status Save(const std::string& path, bool replace = false) const;
};

// Told in the handshake, which refuses a peer with another one (wire_version.h). It rises with each change for which a
// program would need code to work with an older peer.
inline constexpr uint32_t kWireVersion = 2;

// Who connects to a server, and has proved its key. A plain value.
struct Visitor {
  pb::Role role = pb::ROLE_NONE;
  std::string name, host;
  std::string cluster;   // empty: it belongs to none yet
  std::string instance;  // of its RpcContext
  bool has_client_key = false;
  std::string serves_at;  // of its RpcContext
  Status wire;            // an error if it has another wire version, for which it is refused next
};

// What a process says of itself on its connections, and what it has learnt from them. One per process (or per
// server of an in-process cluster); outlives every connection made with it. The atomics may be used on any thread.
struct RpcContext {
  RpcContext();

  ClusterKey key;  // with which the process has begun
  // The key of now: its file may be changed while the process runs. Any thread.
  std::shared_ptr<const ClusterKey> current_key() const;
  // Reads the file again if it was changed; looks at most once a second, unless `now`.
  void RefreshKey(bool now = false);
  // The cluster to which it belongs: cluster_uuid, else the first that BelongTo was given; else empty. Any thread.
  std::string cluster() const;
  void BelongTo(const std::string& uuid);

  // At a server, on the connection's loop, before wire versions and clusters are compared: an error refuses the
  // visitor. May be null.
  std::function<Status(const Visitor&)> admit;
  // At a server, read on the connection's loop: the hosts under which the cluster knows it. Empty: any.
  std::vector<std::string> advertised;
  // Of a chunkserver, told to metaservers: its addresses, where a host that stands for all means the connection's own.
  std::string serves_at;

  pb::Role role = pb::ROLE_CLIENT;
  std::string name;                      // for logs and status pages: "chunkserver-2", "mount:/mnt/x"
  std::string cluster_uuid;              // if known from the start; two ends that both know one must agree
  uint32_t wire_version = kWireVersion;  // tests play other releases with it
  std::atomic<uint32_t> incarnation{0};  // the highest seen; a metaserver's frame with a lower one is refused
  std::atomic<uint64_t> txn{0};          // the highest transaction number seen
  std::atomic<bool> standbys{false};     // this is one of several metaservers
  const std::string instance;            // random: who meets it at the other end of a connection talks to itself

 private:
  mutable std::mutex mutex_;  // guards what follows
  std::string learned_cluster_;
  std::shared_ptr<const ClusterKey> newer_key_;
  SteadyTime key_looked_at_{};
  // Number and time of the file that was read last, and of one that can't be used.
  std::pair<uint64_t, int64_t> key_file_{}, refused_file_{};
};

// The answer to a call.
struct Reply {
  Buffer message;
  Buffer payload;
  TxnId txn;
};

// A reply with its message parsed.
template <typename Message>
struct Typed {
  Message message;
  Buffer payload;
  TxnId txn;
};

class Connection;
class LoopPool;

// A request that arrived. Answer it once, on the connection's loop; one that is destroyed unanswered is
// answered with kInternal. Lives as long as its handler needs it.
class Request {
 public:
  Request(std::shared_ptr<Connection> connection, uint64_t id, pb::Method method, SteadyTime deadline, Buffer message,
          Buffer payload, size_t cost);
  Request(Request&& other) noexcept;
  Request& operator=(Request&&) = delete;
  ~Request();

  pb::Method method() const { return method_; }
  const std::shared_ptr<Connection>& connection() const { return connection_; }
  SteadyTime deadline() const { return deadline_; }
  const Buffer& message() const { return message_; }
  const Buffer& payload() const { return payload_; }
  // kBadMessage if the bytes are not such a message.
  Status Parse(google::protobuf::MessageLite& into) const;

  void Answer(const google::protobuf::MessageLite& message, Payload payload = {}, TxnId txn = {});
  void AnswerError(const Error& error, TxnId txn = {});
  // An answer that was serialized before (a slot's remembered one).
  void AnswerRaw(ErrorCode status, std::string_view message, TxnId txn = {});

 private:
  std::shared_ptr<Connection> connection_;
  uint64_t id_;
  pb::Method method_;
  SteadyTime deadline_;
  Buffer message_;
  Buffer payload_;
  size_t cost_;  // bytes this request holds of its connection's credit
};

// Which function answers which method. Filled before it is given to connections; outlives them; called on the
// connection's loop. A method without a handler is answered with kUnknownMethod.
class Dispatcher {
 public:
  using Handler = std::function<void(Request)>;
  void On(pb::Method method, Handler handler) { handlers_[method] = std::move(handler); }
  const Handler* Find(pb::Method method) const {
    auto it = handlers_.find(method);
    return it == handlers_.end() ? nullptr : &it->second;
  }

 private:
  std::unordered_map<int, Handler> handlers_;
};

namespace rpc_internal {
struct PendingState;
}

// A call under way; `co_await` it on the connection's loop for the Result<Reply>. The request was sent when
// this object was made, so several can be under way before the first is awaited. Dropping it abandons the answer.
// Errors: kUnavailable (connection lost), kTimeout, or what the peer answered, with its message.
class PendingReply {
 public:
  explicit PendingReply(std::shared_ptr<rpc_internal::PendingState> state) : state_(std::move(state)) {}
  bool await_ready() const noexcept;
  void await_suspend(std::coroutine_handle<> h) noexcept;
  Result<Reply> await_resume();
  // Ends the wait with this error, unless the answer is there. A copy of this object may do so.
  void GiveUp(Error why);

 private:
  std::shared_ptr<rpc_internal::PendingState> state_;
};

// Parses a reply's message: kBadMessage if it can't be.
Status ParseReply(const Reply& reply, google::protobuf::MessageLite& into);

// One authenticated TCP connection. Made by Channel and RpcServer; kept alive by its own reads and by the
// shared_ptrs of its users; everything but closed() is called on its loop.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  virtual ~Connection() = default;

  // Sends a request. `timeout` counts from now and travels with the request. Requests of one connection
  // arrive in the order in which Call was called.
  virtual PendingReply Call(pb::Method method, const google::protobuf::MessageLite& message, Payload payload,
                            Duration timeout) = 0;
  // Gives what was sent to the operating system now, as far as that takes it, and not at the end of the loop's round.
  virtual void Flush() = 0;
  // Ends the connection: calls under way fail with kUnavailable, `why` is logged.
  virtual void Close(const Error& why) = 0;
  // For closing thousands in one turn: nothing more passes, but calls fail and OnClose is told in a later handler.
  virtual void CloseSoon(const Error& why) { Close(why); }
  virtual bool closed() const = 0;
  // Called once, on the loop, when the connection has ended. `clean`: the peer's end of stream was received (its
  // process ended or closed), not a reset or a time-out.
  virtual void OnClose(std::move_only_function<void(const Error& why, bool clean)> callback) = 0;

  virtual EventLoop& loop() = 0;
  virtual RpcContext& context() = 0;
  virtual const std::string& peer() const = 0;       // "127.0.0.1:4711 (client mount:/mnt/x)"
  virtual const std::string& peer_host() const = 0;  // "127.0.0.1"
  // The address of this end: by it the other end's machine may reach this one.
  virtual std::string local_host() const { return {}; }
  virtual bool encrypted() const { return false; }
  virtual pb::Role peer_role() const = 0;
  virtual const std::string& peer_name() const = 0;
  // At a server: RpcContext::instance of the other end, the same for all its connections; may be empty.
  virtual std::string_view peer_instance() const { return {}; }
  // The cluster to which the other end belongs, as it has said in the handshake; empty: none.
  virtual std::string peer_cluster() const { return {}; }
  // At a client: the other end is one of several metaservers.
  virtual bool peer_has_standbys() const { return false; }
  // At a server: what the other end's key allows. Null: everything, as it has the cluster's own key.
  virtual const pb::ClientRights* rights() const { return nullptr; }
  // At a server: what the other end has said of itself, which proves nothing.
  virtual const pb::HelloRequest& hello() const { return pb::HelloRequest::default_instance(); }
  // Bytes waiting to be sent.
  virtual size_t queued_bytes() const = 0;
  // When a frame came in last.
  virtual SteadyTime last_received() const = 0;
  // The ports of this end and of the other; 0: not known.
  virtual uint16_t local_port() const { return 0; }
  virtual uint16_t peer_port() const { return 0; }
  // Bytes since the connection was made. A slow one is not dead: who waits for an answer looks whether these grow.
  virtual uint64_t received_bytes() const { return 0; }
  struct Sent {
    uint64_t queued = 0;        // given to be sent
    uint64_t acknowledged = 0;  // of those, received by the other end's machine
  };
  virtual Sent sent() const { return {}; }  // asks the kernel
  // Asks the kernel whether the other end has closed the connection, which the loop may not have noticed yet.
  virtual bool IsClosedByPeer() const { return false; }
  // From the one to the other, a request in work waits for what a later one may bring, and is not among those of which
  // too many stop the reading. False: too many are parked, and this one is not.
  virtual bool Park() { return true; }
  virtual void Unpark() {}

  // For whoever owns the other end's meaning (a session, a registered server): set once by a handler.
  std::shared_ptr<void> attachment;

 protected:
  friend class Request;
  virtual void SendResponse(uint64_t id, pb::Method method, ErrorCode status,
                            const google::protobuf::MessageLite* message, std::string_view raw, Payload payload,
                            TxnId txn, size_t cost) = 0;
};

// Calls a method and parses the answer. `request` must live until the task ends (a local of the caller).
template <typename Response>
Task<Result<Typed<Response>>> CallTyped(std::shared_ptr<Connection> connection, pb::Method method,
                                        const google::protobuf::MessageLite& request, Payload payload,
                                        Duration timeout) {
  PendingReply pending = connection->Call(method, request, std::move(payload), timeout);
  Result<Reply> reply = co_await pending;
  if (!reply) co_return Fail(std::move(reply).error());
  Typed<Response> typed;
  CO_TRY(ParseReply(*reply, typed.message));
  typed.payload = std::move(reply->payload);
  typed.txn = reply->txn;
  co_return typed;
}

// A connection to one server that is made when first needed and again when it was lost (with backoff from 10 ms to
// 300 ms, and jitter). A server may have several addresses, and a name may have several, which may change: all are
// tried each time, the next one when one fails or takes long, and the first that answers is used. Lives on `loop`;
// every function is called there. Requests from the other end go to `dispatcher` (may be null).
class Channel {
 public:
  Channel(EventLoop& loop, RpcContext& context, Address address, const Dispatcher* dispatcher = nullptr);
  Channel(EventLoop& loop, RpcContext& context, std::vector<Address> addresses, const Dispatcher* dispatcher = nullptr);
  ~Channel();  // closes the connection; nobody may be waiting in Get

  // The live connection, or a new one. While one attempt is under way all callers wait for it. During the backoff
  // after a failure it fails at once with kUnavailable unless `wait`. kAuthFailed and kWrongCluster are final.
  Task<Result<std::shared_ptr<Connection>>> Get(Duration timeout, bool wait = false);
  // The live connection or null.
  std::shared_ptr<Connection> current() const;
  // Called on each new connection before Get returns it (to open a session, to register); an error closes it.
  void OnConnect(std::function<Task<Status>(std::shared_ptr<Connection>)> callback);
  // Sockets and encryption of later connections run on this loop, which lives until they are closed. Nothing else does.
  void UseWireLoop(EventLoop& loop);
  // The addresses are those that the server advertises, as is always assumed of a chunkserver. If an outdated DNS
  // record leads to a server that advertises others, the attempt fails with kUnavailable.
  void ExpectAdvertised();
  // Later handshakes may take this much longer than usual: many others may be ahead in the server's queue.
  void SetQueueTime(Duration time);
  const Address& address() const;  // the first
  // Ends the connection, and an attempt to make one. The next Get makes another.
  void Disconnect(const Error& why);
  // The server is known to be there now: the next Get tries at once.
  void EndBackoff();
  // Disconnect, for good; callers of Get hear of it.
  void Close();
  // Close, and waits until nothing here runs any more: only then may what the context and the callbacks refer to go.
  Task<void> Stop();

 private:
  struct Impl;
  std::shared_ptr<Impl> impl_;
};

// Listens and hands authenticated connections to the loops in turn. While too many handshakes are under way, new
// connections wait in the listen backlog. Owner: the program's main object; Start and Stop from any thread that is not
// one of the loops.
class RpcServer {
 public:
  // Loops, context and dispatcher outlive the server.
  RpcServer(std::vector<EventLoop*> loops, RpcContext& context, const Dispatcher& dispatcher);
  ~RpcServer();

  // An IP address; "::" takes IPv4, too. Whoever connects from another machine must do so encrypted, unless the key's
  // plain networks say otherwise. kBusy when the port is in use. Port 0 picks one: see port().
  Status Listen(const Address& address);
  uint16_t port() const;
  // Called on the connection's loop for each authenticated connection.
  void OnConnection(std::function<void(const std::shared_ptr<Connection>&)> callback);
  // Before Listen, with one loop, which owns the pool: as Channel::UseWireLoop, with the pool's loops in turn.
  void UseWireLoops(LoopPool& pool);
  // Stops listening, closes every connection, and waits until they are gone.
  void Stop();

 private:
  struct Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace shoal
