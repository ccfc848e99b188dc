// The part of Wire that sends frames, does flow control, and closes the connection.
#include "common/rpc/wire.h"

#include <linux/sockios.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <asio/co_spawn.hpp>
#include <asio/detached.hpp>

#include "common/base/clock.h"

namespace shoal::rpc_internal {
namespace {

// A connection is not read while its requests in progress and its unsent answers together exceed this many bytes.
constexpr size_t kCreditBytes = 64 << 20;
constexpr size_t kCreditRequests = 4096;
constexpr size_t kStrangerBytes = 16 << 10;
// kMuchUnsent and kMuchReceiving are thresholds for all connections of the process together. Above kMuchUnsent, a
// connection is not read while it has more than kScarceUnsent bytes of unsent answers. Above either threshold, a
// stalled connection that adds to the excess is closed after kScarceTimeout instead of kStallTimeout.
constexpr size_t kMuchUnsent = 256 << 20;     // bytes of answers that peers have not read
constexpr size_t kMuchReceiving = 512 << 20;  // bytes of large frames that are only partly received
constexpr size_t kScarceUnsent = 1 << 20;     // one connection's limit while kMuchUnsent is exceeded
constexpr Duration kStallTimeout = 30s, kScarceTimeout = 2s, kWatchTick = 1s;
constexpr int kMaxIovecs = 64;
// A peer that loses power or its cable never closes the connection. So have the kernel end the connection when sent
// data stays unacknowledged for kUnacknowledgedMs, and send keepalive probes while it is idle (tcp(7), TCP_USER_TIMEOUT
// and TCP_KEEPIDLE).
constexpr int kUnacknowledgedMs = 8000, kProbeAfterSeconds = 10, kProbeEverySeconds = 2;

// Bytes of unsent answers, and of partly received large frames, each summed over all connections.
std::atomic<size_t> unsent_answers{0}, receiving{0};

bool MuchUnsent() { return unsent_answers.load(std::memory_order_relaxed) > kMuchUnsent; }
bool MuchReceiving() { return receiving.load(std::memory_order_relaxed) > kMuchReceiving; }

template <int Name>
using TcpOption = asio::detail::socket_option::integer<IPPROTO_TCP, Name>;

// Moves `socket` to the event loop `loop`. On failure, returns a closed socket, so that the first read reports the
// error.
asio::ip::tcp::socket MovedTo(EventLoop& loop, asio::ip::tcp::socket socket) {
  asio::error_code error;
  const auto protocol = socket.local_endpoint(error).protocol();
  const int fd = socket.release(error);
  asio::ip::tcp::socket moved(loop.impl().io);
  moved.assign(protocol, fd, error);
  if (error) close(fd);
  return moved;
}

}  // namespace

Wire::Wire(EventLoop& owner, EventLoop& loop, asio::ip::tcp::socket socket, Side side,
           std::shared_ptr<const ClusterKey> key)
    : owner_(owner),
      loop_(loop),
      side_(side),
      fd_(socket.native_handle()),
      key_(std::move(key)),
      socket_(&loop == &owner ? std::move(socket) : MovedTo(loop, std::move(socket))),
      credit_(loop.impl().io) {
  asio::error_code ignored;
  socket_.set_option(asio::ip::tcp::no_delay(true), ignored);
  socket_.non_blocking(true, ignored);
  socket_.set_option(asio::socket_base::keep_alive(true), ignored);
  socket_.set_option(TcpOption<TCP_USER_TIMEOUT>(kUnacknowledgedMs), ignored);
  socket_.set_option(TcpOption<TCP_KEEPIDLE>(kProbeAfterSeconds), ignored);
  socket_.set_option(TcpOption<TCP_KEEPINTVL>(kProbeEverySeconds), ignored);
}

Wire::~Wire() { ReleaseLarge(); }

// ---- on the owner's loop ----

void Wire::Start(std::shared_ptr<Listener> listener) {
  listener_ = listener;
  OnLoop([this, listener = std::move(listener)] {
    progress_in_ = progress_out_ = Now();
    asio::co_spawn(loop_.impl().io, Run(shared_from_this(), listener), asio::detached);
  });
}

void Wire::Send(OutFrame frame) {
  queued_total_ += frame.size;
  if (frame.cost > 0) {
    queued_responses_ += frame.size;
    unsent_answers += frame.size;
  }
  if (apart()) {
    gathered_.push_back(std::move(frame));
  } else {
    Queue(std::move(frame));
    if (waiting_writable_) return;
  }
  if (std::exchange(flush_scheduled_, true)) return;
  // Capture a weak pointer, so that the callback doesn't keep this Wire alive: `loop_` may be destroyed before it runs.
  owner_.impl().AtEndOfRound([weak = weak_from_this()] {
    const std::shared_ptr<Wire> self = weak.lock();
    if (self && std::exchange(self->flush_scheduled_, false)) self->Flush();
  });
}

void Wire::Flush() {
  OnLoop([this, frames = std::exchange(gathered_, {})]() mutable {
    for (OutFrame& frame : frames) Queue(std::move(frame));
    Write();
  });
}

void Wire::SetParked(size_t parked) {
  OnLoop([this, parked] {
    parked_ = parked;
    CheckCredit();
  });
}

// Closes the socket in a separately posted handler. One handler may call Close for thousands of connections, and the
// event loop can yield only between handlers.
void Wire::Close() {
  flush_scheduled_ = false;
  if (!apart()) ended_ = true;
  loop_.Post([this, self = shared_from_this()] {
    ended_ = true;
    watch_timer_.reset();
    if (tls_) SayGoodbye();
    asio::error_code ignored;
    socket_.shutdown(asio::ip::tcp::socket::shutdown_both, ignored);
    socket_.close(ignored);
    credit_.cancel();
    out_.clear();
    ReleaseAnswer(queued_responses_);
  });
}

bool Wire::IsBackedUp() const { return queued_responses_ > kCreditBytes || OverShare(); }

Connection::Sent Wire::sent() const {
  const uint64_t taken = taken_total_;
  const uint64_t sealed = sealed_unsent_;
  int unacknowledged = 0;  // bytes in the kernel's send queue (tcp(7), SIOCOUTQ)
  if (ioctl(fd_, SIOCOUTQ, &unacknowledged) != 0) unacknowledged = 0;
  return {queued_total_, taken - std::min(taken, sealed + static_cast<uint64_t>(unacknowledged))};
}

// ---- ending the connection ----

bool Wire::IsClosedByPeer() const {
  pollfd socket{.fd = fd_, .events = POLLRDHUP, .revents = 0};
  return poll(&socket, 1, 0) > 0;
}

void Wire::Tell(std::move_only_function<void(Listener&)> news) {
  std::shared_ptr<Listener> listener = listener_.lock();
  if (!listener) return;
  if (!apart()) return news(*listener);
  owner_.Post([listener = std::move(listener), news = std::move(news)]() mutable { news(*listener); });
}

void Wire::End(const Error& why, Ending how) {
  if (std::exchange(ended_, true)) return;
  HandOver();
  Tell([why, how](Listener& listener) { listener.Ended(why, how); });
}

bool Wire::HasUnsent() const { return !out_.empty() || (tls_ && tls_->sent < tls_->sealed.size()); }

bool Wire::HasHalfFrame() const {
  return large_ || in_end_ > in_begin_ || (tls_ && tls_->stream && tls_->stream->partial());
}

// On a server, starts the timer that disconnects a stalled peer, if answers are unsent, a frame is incomplete or flow
// control blocks reading. An idle connection gets no timer, because a server has thousands of them.
void Wire::WatchSoon() {
  if (side_ != Side::kServer || watch_timer_ || ended_) return;
  if (HasUnsent() || HasHalfFrame() || OverCredit() || inbox_stalled_)
    watch_timer_ = loop_.RunAfter(kWatchTick, [this] { Watch(); });
}

// Ends the connection if the peer has stalled for too long, not reading its answers or not finishing a frame. Such a
// peer ties up memory that other connections need.
void Wire::Watch() {
  const SteadyTime now = Now();
  if (HasUnsent() && now - progress_out_ > (OverShare() ? kScarceTimeout : kStallTimeout))
    return End({ErrorCode::kTimeout, "the other end does not receive answers"});
  if (HasHalfFrame() && !OverCredit() &&
      now - progress_in_ > (large_ && MuchReceiving() ? kScarceTimeout : kStallTimeout))
    return End({ErrorCode::kTimeout, "the other end sent an incomplete frame"});
  CheckCredit();  // resume reading if other connections have freed enough memory
  watch_timer_.reset();
  WatchSoon();
}

// ---- flow control ----

size_t Wire::MaxInTransit() const { return trusted_ ? kCreditBytes : kStrangerBytes; }

bool Wire::OverCredit() const {
  return request_cost_ + queued_responses_ > kCreditBytes || requests_ > kCreditRequests + parked_ || OverShare() ||
         in_transit_ > MaxInTransit();
}

// Returns whether the process as a whole has too many unsent answers, and this connection has more than its share of
// them. Requests in progress don't count: those from other servers may depend on one another, so refusing to read more
// of them could deadlock.
bool Wire::OverShare() const { return queued_responses_ > kScarceUnsent && MuchUnsent(); }

void Wire::CheckCredit() {
  if (!OverCredit()) credit_.cancel();
  if (!inbox_stalled_ || ended_ || IsBackedUp()) return;
  inbox_stalled_ = false;
  Tell([weak = weak_from_this()](Listener& listener) {
    if (const std::shared_ptr<Wire> self = weak.lock()) self->DeliverInbox(listener);
  });
}

void Wire::ReleaseAnswer(size_t bytes) {
  queued_responses_ -= bytes;
  unsent_answers -= bytes;
}

void Wire::HoldLarge(Large large) {
  large_held_ = large.frame.payload.size();
  receiving += large_held_;
  large_ = std::move(large);
}

void Wire::ReleaseLarge() { receiving -= std::exchange(large_held_, 0); }

// ---- writing ----

void Wire::Queue(OutFrame frame) {
  if (out_.empty()) progress_out_ = Now();
  if (frame.cost > 0) {
    request_cost_ -= frame.cost;
    --requests_;
    CheckCredit();
  }
  out_.push_back(std::move(frame));
}

void Wire::WriteWhenWritable() {
  WatchSoon();
  if (std::exchange(waiting_writable_, true)) return;
  socket_.async_wait(asio::ip::tcp::socket::wait_write, [self = shared_from_this()](const asio::error_code& error) {
    self->waiting_writable_ = false;
    if (!error) self->Write();
  });
}

void Wire::Write() {
  if (tls_) return WriteTls();
  while (!ended_ && !out_.empty()) {
    iovec parts[kMaxIovecs];
    int count = 0;
    size_t skip = out_offset_;
    auto add = [&](const Buffer& b) {
      if (skip >= b.size()) {
        skip -= b.size();
      } else if (count < kMaxIovecs) {
        parts[count++] = {const_cast<uint8_t*>(b.data()) + skip, b.size() - skip};
        skip = 0;
      }
    };
    for (auto frame = out_.begin(); frame != out_.end() && count < kMaxIovecs; ++frame) {
      add(frame->head);
      for (const Buffer& part : frame->payload) add(part);
    }
    msghdr message{};
    message.msg_iov = parts;
    message.msg_iovlen = static_cast<size_t>(count);
    ssize_t n = sendmsg(socket_.native_handle(), &message, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n >= 0) {
      DropSent(static_cast<size_t>(n));
    } else if (errno == EAGAIN) {
      return WriteWhenWritable();
    } else if (errno != EINTR) {
      return End(ErrnoError(errno, "cannot send"));
    }
  }
}

void Wire::DropSent(size_t bytes) {
  if (bytes > 0) progress_out_ = Now();
  taken_total_ += bytes;
  bytes += out_offset_;
  while (!out_.empty() && bytes >= out_.front().size) {
    bytes -= out_.front().size;
    if (out_.front().cost > 0) ReleaseAnswer(out_.front().size);
    out_.pop_front();
  }
  out_offset_ = bytes;
  CheckCredit();
}

}  // namespace shoal::rpc_internal
