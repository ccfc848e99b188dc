// Wire: the transport layer of one connection: its socket, encryption, framing and flow control.
#pragma once

#include <asio/awaitable.hpp>
#include <asio/ip/tcp.hpp>
#include <deque>

#include "common/base/asio_loop.h"
#include "common/rpc/frame.h"
#include "common/rpc/rpc.h"
#include "common/rpc/tls_handshake.h"

namespace shoal::rpc_internal {

enum class Side { kClient, kServer };

// A received frame. `cost` is the number of bytes that a request counts against the connection's flow-control limit
// until it is answered.
struct InFrame {
  FrameHeader header;
  Buffer message, payload;
  size_t cost = 0;
};
// A frame to be sent.
struct OutFrame {
  Buffer head;  // header and message
  Payload payload;
  size_t size = 0;
  size_t cost = 0;  // for an answer, the InFrame::cost of its request; otherwise 0
};

// Sends and receives the frames of one connection. The public functions and the Listener are called on the owner's
// event loop. Socket I/O and encryption run on `loop`, which may be another event loop; frames keep their order either
// way. Only Close closes the socket.
//
// A server detects TLS by the first byte that it receives. A TlsHandshake, and after it a TlsStream, then sit between
// the socket and the frames (wire_tls.cc).
//
// Flow control bounds the memory that peers can tie up in a server. Each connection has a limit, its credit, for
// requests in progress plus unsent answers, and is not read while it exceeds that. When all connections together have
// too many unsent answers, each gets a lower limit for those. A peer that stops reading, or stalls in the middle of a
// frame, is disconnected after 30 s without progress, or after 2 s if it ties up much memory while all connections
// together use too much.
class Wire : public std::enable_shared_from_this<Wire> {
 public:
  enum class Ending { kClean, kBroken, kInHandshake };
  // Receives the Wire's frames and events. The Wire keeps the Listener alive until the connection has ended, and may
  // still call it after Close.
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void Secured(KnownPeer peer, std::string binding) = 0;  // called before the first frame, if TLS is used
    virtual void Deliver(InFrame frame) = 0;
    virtual void Ended(const Error& why, Ending how) = 0;
  };

  Wire(EventLoop& owner, EventLoop& loop, asio::ip::tcp::socket socket, Side side,
       std::shared_ptr<const ClusterKey> key);
  ~Wire();

  // Makes the connection use TLS, with `self` as this end's identity. For the client side only, before Start.
  void Encrypt(const pb::PeerIdentity& self);
  void Start(std::shared_ptr<Listener> listener);
  // Lifts the small size limit on received frames. Call it once the peer has proved that it has the key.
  void Trust() { trusted_ = true; }
  // Queues `frame`. It is sent at the end of the current iteration of the owner's event loop, or earlier by Flush.
  void Send(OutFrame frame);
  void Flush();
  // Sets how many of the requests in progress may be waiting for a later request on this connection ("parked"). They
  // don't count against the limit on the number of requests, which could otherwise keep that later one from being read.
  void SetParked(size_t parked);
  // Closes the socket, and discards the frames that were not flushed. Must be the last call on this Wire.
  void Close();

  // Returns whether too many bytes of answers are waiting for the peer to read them.
  bool IsBackedUp() const;
  // queued_bytes: bytes passed to Send and not yet written or encrypted. received_bytes: bytes received so far. sent:
  // the totals of bytes queued and acknowledged by TCP. IsClosedByPeer: whether the peer has closed its end.
  size_t queued_bytes() const { return queued_total_ - taken_total_; }
  uint64_t received_bytes() const { return received_total_; }
  Connection::Sent sent() const;
  bool IsClosedByPeer() const;

 private:
  // A frame whose payload is too large for the receive buffer.
  struct Large {
    InFrame frame;
    size_t have = 0;
  };
  struct Tls {
    std::unique_ptr<TlsHandshake> handshake;  // set until the handshake is done
    std::unique_ptr<TlsStream> stream;        // set after the handshake
    std::string problem;                      // the error message, if decrypting a record has failed
    Buffer sealed;  // ciphertext; the bytes from `sent` on have not been written to the socket
    size_t sent = 0;
  };

  bool apart() const { return &loop_ != &owner_; }
  template <typename F>
  void OnLoop(F work) {
    if (!apart()) return work();
    loop_.Post([self = shared_from_this(), work = std::move(work)]() mutable { work(); });
  }
  void Tell(std::move_only_function<void(Listener&)> news);
  void End(const Error& why, Ending how = Ending::kBroken);
  void WatchSoon();
  void Watch();
  bool HasUnsent() const;
  bool HasHalfFrame() const;

  // ---- wire_read.cc ----
  static asio::awaitable<void> Run(std::shared_ptr<Wire> self, std::shared_ptr<Listener> listener);
  asio::awaitable<void> ReadLoop();
  asio::awaitable<void> ReadLarge();
  asio::awaitable<size_t> Receive(uint8_t* to, size_t size, asio::error_code& error);  // like async_read_some
  asio::awaitable<void> WaitForCredit();
  void MakeRoom(size_t size);
  // Parses and delivers the complete frames in the receive buffer. Sets large_ if a payload must be read directly into
  // its own buffer. Returns true if more bytes must be read, and false if flow control has stopped it or the connection
  // has ended.
  bool TakeFrames();
  Result<bool> TakeFrame();
  void Arrive(InFrame frame);
  void HandOver();
  void DeliverInbox(Listener& listener);
  Error EndOf(const asio::error_code& error) const;

  // ---- wire_tls.cc ----
  asio::awaitable<Status> ShakeHands();
  asio::awaitable<size_t> ReceiveTls(uint8_t* to, size_t size, asio::error_code& error);
  void WriteTls();
  Status Seal();
  void SendAfterUnsent(std::string_view bytes);
  void SayGoodbye();

  void Queue(OutFrame frame);
  void Write();
  void WriteWhenWritable();
  void DropSent(size_t bytes);
  bool OverCredit() const;
  bool OverShare() const;
  void CheckCredit();
  size_t MaxInTransit() const;
  void ReleaseAnswer(size_t bytes);
  void HoldLarge(Large large);
  void ReleaseLarge();

  EventLoop& owner_;
  EventLoop& loop_;
  const Side side_;
  const int fd_;
  const std::shared_ptr<const ClusterKey> key_;
  std::weak_ptr<Listener> listener_;

  // Used only on the owner's event loop.
  std::vector<OutFrame> gathered_;
  std::deque<InFrame> inbox_;
  uint64_t queued_total_ = 0;
  bool flush_scheduled_ = false;

  // Shared by the owner's event loop and `loop_`. The counters are in bytes.
  std::atomic<uint64_t> taken_total_{0}, received_total_{0};
  std::atomic<size_t> sealed_unsent_{0};
  std::atomic<size_t> queued_responses_{0};  // bytes of answers not yet sent
  std::atomic<size_t> in_transit_{0};        // bytes of received frames not yet delivered on the owner's loop
  std::atomic<bool> trusted_{false};

  // Used only on `loop_`, the event loop that does the socket I/O.
  asio::ip::tcp::socket socket_;
  std::unique_ptr<Tls> tls_;  // null if the connection is not encrypted
  bool ended_ = false;
  Buffer in_;  // the receive buffer; [in_begin_, in_end_) has not been parsed yet
  size_t in_begin_ = 0, in_end_ = 0;
  std::optional<Large> large_;
  size_t large_held_ = 0;  // bytes of a partly received large frame that are counted in the process-wide total
  std::vector<InFrame> arrived_;
  bool inbox_stalled_ = false;
  std::deque<OutFrame> out_;
  size_t out_offset_ = 0;  // bytes of out_.front() already sent
  bool waiting_writable_ = false;
  // For the requests in progress: request_cost_ is their total bytes, requests_ their number, and parked_ the number of
  // them that may be waiting for a later request on this connection.
  size_t request_cost_ = 0, requests_ = 0, parked_ = 0;
  // Never expires. The reader waits on it while flow control blocks reading, and CheckCredit cancels it to wake the
  // reader.
  asio::steady_timer credit_;
  // Runs Watch, which disconnects a stalled peer. Set only on a server, while answers are unsent, a frame is incomplete
  // or flow control blocks reading.
  std::unique_ptr<EventLoop::Timer> watch_timer_;
  // When a byte was last received, and when a byte was last sent or the send queue was last empty.
  SteadyTime progress_in_{}, progress_out_{};
};

}  // namespace shoal::rpc_internal
