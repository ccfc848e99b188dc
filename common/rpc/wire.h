// Wire: the bytes of one connection: its socket, encryption, framing and flow control.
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

// Plain values. `cost`: what a request holds of the connection's credit, until its answer gives that back.
struct InFrame {
  FrameHeader header;
  Buffer message, payload;
  size_t cost = 0;
};
struct OutFrame {
  Buffer head;  // header and message
  Payload payload;
  size_t size = 0;
  size_t cost = 0;  // 0: it is no answer
};

// Its public functions are called on the owner's loop, and so is the Listener. The work on the bytes is done on `loop`,
// which may be another one; frames keep their order either way. Only Close closes the socket.
//
// A server tells by the first byte whether the connection is encrypted. Then a TlsHandshake, and after it a TlsStream,
// stand between the socket and the frames (wire_tls.cc).
//
// What the other end can make a server hold is bounded. Of one connection: requests in work and unsent answers; it is
// not read from beyond that. Of all: when unsent answers hold too much, a connection's share of them is smaller. A peer
// that does not read, or sends half a frame, and makes no progress, is dropped after 30 s, or 2 s when too much is
// held.
class Wire : public std::enable_shared_from_this<Wire> {
 public:
  enum class Ending { kClean, kBroken, kInHandshake };
  // Kept alive by the Wire until that has ended. It may still be called after Close.
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void Secured(KnownPeer peer, std::string binding) = 0;  // before the first frame, if encrypted
    virtual void Deliver(InFrame frame) = 0;
    virtual void Ended(const Error& why, Ending how) = 0;
  };

  Wire(EventLoop& owner, EventLoop& loop, asio::ip::tcp::socket socket, Side side,
       std::shared_ptr<const ClusterKey> key);
  ~Wire();

  // Of a client, before Start.
  void Encrypt(const pb::PeerIdentity& self);
  void Start(std::shared_ptr<Listener> listener);
  // The other end has proved the key: its frames may be large.
  void Trust() { trusted_ = true; }
  // Sends at the end of the owner's round, or with Flush.
  void Send(OutFrame frame);
  void Flush();
  // So many requests in work do not count against the credit.
  void SetParked(size_t parked);
  // Drops what was not flushed. The last call.
  void Close();

  // The other end has too many answers still to take.
  bool IsBackedUp() const;
  // As those of Connection.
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
    std::unique_ptr<TlsHandshake> handshake;  // until it is done
    std::unique_ptr<TlsStream> stream;        // from then on
    std::string problem;                      // what was wrong with a record
    Buffer sealed;                            // encrypted, from `sent` on not yet given to the operating system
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
  // Takes what is whole in the receive buffer; sets large_ when a payload must be read straight into its own memory.
  // False: it has stopped for lack of credit, or at the end.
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

  // Of the owner's loop.
  std::vector<OutFrame> gathered_;
  std::deque<InFrame> inbox_;
  uint64_t queued_total_ = 0;
  bool flush_scheduled_ = false;

  // Of both, in bytes.
  std::atomic<uint64_t> taken_total_{0}, received_total_{0};
  std::atomic<size_t> sealed_unsent_{0};
  std::atomic<size_t> queued_responses_{0};  // not yet sent
  std::atomic<size_t> in_transit_{0};        // frames on their way to the owner's loop
  std::atomic<bool> trusted_{false};

  // Of `loop_`.
  asio::ip::tcp::socket socket_;
  std::unique_ptr<Tls> tls_;  // null: plain
  bool ended_ = false;
  Buffer in_;  // the receive buffer: [in_begin_, in_end_) is not yet taken
  size_t in_begin_ = 0, in_end_ = 0;
  std::optional<Large> large_;
  size_t large_held_ = 0;  // bytes that are counted for it
  std::vector<InFrame> arrived_;
  bool inbox_stalled_ = false;
  std::deque<OutFrame> out_;
  size_t out_offset_ = 0;  // bytes of out_.front() already sent
  bool waiting_writable_ = false;
  size_t request_cost_ = 0, requests_ = 0, parked_ = 0;  // of requests in work
  asio::steady_timer credit_;                            // never fires by itself: cancelled when credit comes back
  std::unique_ptr<EventLoop::Timer> watch_timer_;        // of a server, while there is something to watch
  SteadyTime progress_in_{}, progress_out_{};            // a byte came in; a byte went out, or there was none to send
};

}  // namespace shoal::rpc_internal
