#include "common/rpc/connection.h"

#include <google/protobuf/message_lite.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include <asio/co_spawn.hpp>
#include <asio/detached.hpp>
#include <asio/redirect_error.hpp>
#include <asio/use_awaitable.hpp>

#include "common/base/log.h"
#include "common/base/raise.h"
#include "common/rpc/auth.h"
#include "common/rpc/client_key.h"
#include "common/rpc/connect.h"

namespace shoal {
namespace rpc_internal {
namespace {

constexpr size_t kFirstReceiveBuffer = 4 << 10;  // of a server: thousands may never say more than who they are
constexpr size_t kReceiveBuffer = 32 << 10;
constexpr size_t kSmallPayload = 16 << 10;  // copied out of the receive buffer when it is there whole
constexpr FrameLimits kHandshakeLimits{4096, 0};
constexpr FrameLimits kReadyLimits{kMaxMessage, kMaxPayload};
constexpr Duration kHandshakeTimeout = 5s;
constexpr Duration kDeadlineTick = 20ms;
// A connection whose requests in work and unsent answers hold this much is not read from until some are done.
constexpr size_t kCreditBytes = 64 << 20;
constexpr size_t kCreditRequests = 4096;
// Of all connections of the process. When they hold more, the share of each is less, and so is the patience with those
// that hold more than their share.
constexpr size_t kMuchUnsent = 256 << 20;     // answers that were not read
constexpr size_t kMuchReceiving = 512 << 20;  // large frames that are not here whole
constexpr size_t kScarceUnsent = 1 << 20;     // of one connection
constexpr Duration kPatience = 30s, kScarcePatience = 2s, kWatchTick = 1s;
// Clients look for a new key each second, and then prove it.
constexpr Duration kKeyPatience = 3s;
constexpr int kMaxIovecs = 64;
// Nothing ends a connection whose other end has lost its power or its cable. So it ends when what was sent is not
// acknowledged for so long, as do probes of one on which nothing is sent (tcp(7), TCP_USER_TIMEOUT and TCP_KEEPIDLE).
constexpr int kUnacknowledgedMs = 8000, kProbeAfterSeconds = 10, kProbeEverySeconds = 2;

std::atomic<size_t> unsent_answers{0}, receiving{0};  // bytes

bool MuchUnsent() { return unsent_answers.load(std::memory_order_relaxed) > kMuchUnsent; }
bool MuchReceiving() { return receiving.load(std::memory_order_relaxed) > kMuchReceiving; }

template <int Name>
using TcpOption = asio::detail::socket_option::integer<IPPROTO_TCP, Name>;

uint32_t MillisecondsLeft(Duration timeout) {
  auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(timeout).count();
  return static_cast<uint32_t>(std::clamp<int64_t>(ms, 1, 3'600'000));
}

// Strangers may try thousands of times a second.
void LogRefused(const std::string& peer, const Error& why) {
  constexpr int kLines = 10;  // a second
  static std::atomic<int64_t> second{0};
  static std::atomic<int> lines{0};
  const int64_t now =
      std::chrono::duration_cast<std::chrono::seconds>(SteadyTime::clock::now().time_since_epoch()).count();
  if (second.exchange(now) != now) {
    const int before = lines.exchange(0);
    if (before > kLines) LogWarning("{} more connections were refused", before - kLines);
  }
  if (++lines <= kLines) LogWarning("connection with {} refused: {}", peer, shoal::ToString(why));
}

// An IPv4 address as such, also of a socket that takes both kinds.
std::string HostOf(const asio::ip::address& ip) {
  const bool mapped = ip.is_v6() && ip.to_v6().is_v4_mapped();
  return mapped ? asio::ip::make_address_v4(asio::ip::v4_mapped, ip.to_v6()).to_string() : ip.to_string();
}

}  // namespace

void PendingState::Finish(Result<Reply> r) {
  if (result) return;
  result.emplace(std::move(r));
  if (waiter) loop->ResumeSoon(std::exchange(waiter, {}));
}

ConnectionImpl::ConnectionImpl(EventLoop& loop, RpcContext& context, const Dispatcher* dispatcher,
                               asio::ip::tcp::socket socket, Side side)
    : loop_(loop),
      context_(context),
      dispatcher_(dispatcher),
      socket_(std::move(socket)),
      side_(side),
      limits_(kHandshakeLimits),
      credit_(loop.impl().io) {
  context.RefreshKey();
  key_ = context.current_key();
  asio::error_code ignored;
  auto endpoint = socket_.remote_endpoint(ignored);
  peer_host_ = HostOf(endpoint.address());
  local_host_ = HostOf(socket_.local_endpoint(ignored).address());
  peer_ = Address{peer_host_, endpoint.port()}.ToString();
  socket_.set_option(asio::ip::tcp::no_delay(true), ignored);
  socket_.non_blocking(true, ignored);
  local_port_ = socket_.local_endpoint(ignored).port();
  peer_port_ = endpoint.port();
  socket_.set_option(asio::socket_base::keep_alive(true), ignored);
  socket_.set_option(TcpOption<TCP_USER_TIMEOUT>(kUnacknowledgedMs), ignored);
  socket_.set_option(TcpOption<TCP_KEEPIDLE>(kProbeAfterSeconds), ignored);
  socket_.set_option(TcpOption<TCP_KEEPINTVL>(kProbeEverySeconds), ignored);
}

ConnectionImpl::~ConnectionImpl() { ReleaseLarge(); }

void ConnectionImpl::Start(std::function<void(const std::shared_ptr<Connection>&)> ready) {
  ready_ = std::move(ready);
  if (side_ == Side::kClient && (encrypt_ || !key_->plain.Allow(local_host_, peer_host_))) {
    pb::PeerIdentity self;
    self.set_role(context_.role);
    self.set_name(context_.name);
    tls_ = std::make_unique<Tls>();
    tls_->handshake = std::make_unique<TlsHandshake>(*key_, &self);
  }
  in_ = Buffer::Allocate(side_ == Side::kServer ? kFirstReceiveBuffer : kReceiveBuffer);
  progress_in_ = progress_out_ = std::chrono::steady_clock::now();
  active_ns_ = progress_in_.time_since_epoch().count();
  auto self = std::static_pointer_cast<ConnectionImpl>(shared_from_this());
  handshake_timer_ = loop_.RunAfter(kHandshakeTimeout, [weak = std::weak_ptr(self)] {
    if (auto c = weak.lock()) c->Shut(Error{ErrorCode::kTimeout, "the handshake timed out"}, false);
  });
  if (side_ == Side::kServer) watch_timer_ = loop_.RunAfter(kWatchTick, [this] { Watch(); });
  asio::co_spawn(
      loop_.impl().io,
      [](std::shared_ptr<ConnectionImpl> me) -> asio::awaitable<void> { co_await me->ReadLoop(); }(std::move(self)),
      asio::detached);
}

// ---- reading ----

asio::awaitable<void> ConnectionImpl::ReadLoop() {
  auto self = shared_from_this();
  Status status;
  bool clean = false;
  if (tls_) status = co_await ShakeHands();
  while (!closed() && status) {
    if (OverCredit()) {
      co_await WaitForCredit();
      progress_in_ = std::chrono::steady_clock::now();
      status = TakeFrames();  // that were left where they are
      continue;
    }
    if (large_) {
      status = co_await ReadPayload(large_->payload, large_->have);
      if (!status) break;
      ReleaseLarge();
      Large frame = std::move(*large_);
      large_.reset();
      Deliver(frame.header, std::move(frame.message), std::move(frame.payload));
      continue;
    }
    if (in_end_ == in_.size()) {  // make room: what is left moves to the front (less than a frame's head and message)
      Buffer larger;
      if (in_.size() < kReceiveBuffer) larger = Buffer::Allocate(kReceiveBuffer);
      std::memmove((larger.empty() ? in_ : larger).mutable_data(), in_.data() + in_begin_, in_end_ - in_begin_);
      if (!larger.empty()) in_ = std::move(larger);
      in_end_ -= in_begin_;
      in_begin_ = 0;
    }
    asio::error_code error;
    uint8_t* to = in_.mutable_data() + in_end_;
    size_t n = 0;
    if (tls_) {
      n = co_await ReceiveTls(to, in_.size() - in_end_, error);
    } else {
      n = co_await socket_.async_read_some(asio::buffer(to, in_.size() - in_end_),
                                           asio::redirect_error(asio::use_awaitable, error));
    }
    if (error) {
      clean = error == asio::error::eof;
      status = Fail(EndOf(error));
      break;
    }
    in_end_ += n;
    received_total_ += n;
    progress_in_ = std::chrono::steady_clock::now();
    if (state_ == State::kHello && side_ == Side::kServer && !tls_ && in_.data()[in_begin_] == kTlsHello) {
      tls_ = std::make_unique<Tls>();
      tls_->handshake = std::make_unique<TlsHandshake>(*key_, nullptr);
      status = co_await ShakeHands();
    } else {
      status = TakeFrames();
      if (!status && side_ == Side::kClient && state_ != State::kReady && status.error().code == ErrorCode::kBadMessage)
        status = Fail(HandshakeError(status.error()));
    }
  }
  if (!status && !closed()) Shut(status.error(), clean);
}

asio::awaitable<Status> ConnectionImpl::ReadPayload(Buffer& payload, size_t have) {
  while (have < payload.size()) {
    asio::error_code error;
    size_t n = 0;
    if (tls_) {
      n = co_await ReceiveTls(payload.mutable_data() + have, payload.size() - have, error);
    } else {
      n = co_await socket_.async_read_some(asio::buffer(payload.mutable_data() + have, payload.size() - have),
                                           asio::redirect_error(asio::use_awaitable, error));
    }
    if (error) co_return Fail(EndOf(error));
    have += n;
    received_total_ += n;
    progress_in_ = std::chrono::steady_clock::now();
  }
  co_return Status{};
}

Error ConnectionImpl::EndOf(const asio::error_code& error) const {
  if (tls_ && !tls_->problem.empty()) return {ErrorCode::kBadMessage, tls_->problem};
  return {ErrorCode::kUnavailable, error == asio::error::eof ? "the other end closed the connection" : error.message(),
          ReasonOf(error)};
}

asio::awaitable<void> ConnectionImpl::WaitForCredit() {
  while (OverCredit() && !closed()) {
    asio::error_code ignored;
    credit_.expires_at(asio::steady_timer::time_point::max());
    co_await credit_.async_wait(asio::redirect_error(asio::use_awaitable, ignored));
  }
}

bool ConnectionImpl::OverCredit() const {
  return request_cost_ + queued_responses_ > kCreditBytes || requests_ > kCreditRequests + parked_ || OverShare();
}

bool ConnectionImpl::Park() {
  if (parked_ >= kMaxParked) return false;
  ++parked_;
  if (!OverCredit()) credit_.cancel();
  return true;
}

// Requests in work are no part of it: other servers' may wait for one another.
bool ConnectionImpl::OverShare() const { return queued_responses_ > kScarceUnsent && MuchUnsent(); }

Status ConnectionImpl::TakeFrames() {
  while (!closed() && !large_ && !OverCredit() && in_end_ - in_begin_ >= kHeaderSize) {
    const uint8_t* at = in_.data() + in_begin_;
    TRY_ASSIGN(FrameHeader header, DecodeHeader(at, limits_));
    size_t have = in_end_ - in_begin_ - kHeaderSize;
    size_t whole = size_t{header.message_size} + header.payload_size;
    bool small = header.message_size <= kSmallPayload / 2 && header.payload_size <= kSmallPayload;
    if (small && have < whole) return {};  // fits: wait for the rest
    Buffer message = Buffer::Allocate(header.message_size);
    size_t taken = std::min<size_t>(have, header.message_size);
    if (taken) std::memcpy(message.mutable_data(), at + kHeaderSize, taken);
    if (!small && taken < header.message_size) {
      // A large message: read it and its payload as one piece of memory, then cut it.
      Buffer both = Buffer::Allocate(whole);
      std::memcpy(both.mutable_data(), at + kHeaderSize, have);
      large_.emplace(Large{header, Buffer(), std::move(both), have});
      HoldLarge(whole);
      in_begin_ = in_end_ = 0;
      return {};
    }
    Buffer payload = Buffer::Allocate(header.payload_size);
    size_t rest = std::min<size_t>(have - taken, header.payload_size);
    if (rest) std::memcpy(payload.mutable_data(), at + kHeaderSize + taken, rest);
    in_begin_ += kHeaderSize + taken + rest;
    if (in_begin_ == in_end_) in_begin_ = in_end_ = 0;
    if (rest < header.payload_size) {
      TRY(CheckMessage(header, message.view()));
      large_.emplace(Large{header, std::move(message), std::move(payload), rest});
      HoldLarge(header.payload_size);
      return {};
    }
    Deliver(header, std::move(message), std::move(payload));
  }
  return {};
}

Status ConnectionImpl::CheckPeerFrame(const FrameHeader& header) {
  if (side_ == Side::kServer && state_ != State::kReady) return {};  // its role is only what it says
  if (compares_later_) [[unlikely]] {
    TRY(CompareClusters());
  }
  if (peer_role_ == pb::ROLE_METASERVER && context_.role != pb::ROLE_METASERVER) {
    uint32_t known = context_.incarnation.load(std::memory_order_relaxed);
    if (header.incarnation < known) {
      return Fail(ErrorCode::kOldIncarnation, "the metaserver at " + peer_ + " has incarnation " +
                                                  std::to_string(header.incarnation) + ", but " +
                                                  std::to_string(known) + " is known: it is not the current one");
    }
    RaiseTo(context_.incarnation, header.incarnation);
    RaiseTo(context_.txn, header.txn);
  }
  return {};
}

void ConnectionImpl::Deliver(const FrameHeader& header, Buffer message, Buffer payload) {
  if (closed()) return;                         // while it was read: who closed it may be gone
  if (message.size() != header.message_size) {  // read as one piece
    message = payload.Slice(0, header.message_size);
    payload = payload.Slice(header.message_size, header.payload_size);
  }
  Status status = CheckMessage(header, message.view());
  if (status) status = CheckPeerFrame(header);
  if (!status) return Shut(status.error(), false);
  peer_incarnation_ = std::max(peer_incarnation_, header.incarnation);
  last_received_ = std::chrono::steady_clock::now();
  active_ns_.store(last_received_.time_since_epoch().count(), std::memory_order_relaxed);
  if (header.kind == kRequestKind) return DeliverRequest(header, std::move(message), std::move(payload));
  auto it = pending_.find(header.id);
  if (it == pending_.end()) return;  // its caller has given up
  auto state = std::move(it->second);
  pending_.erase(it);
  if (header.status == 0) {
    state->Finish(Reply{std::move(message), std::move(payload), TxnId(header.txn)});
  } else {
    pb::ErrorDetail detail;
    (void)detail.ParseFromArray(message.data(), static_cast<int>(message.size()));
    state->Finish(Fail(ErrorFromWire(header.status), detail.message(), static_cast<ErrorReason>(detail.reason())));
  }
}

void ConnectionImpl::DeliverRequest(const FrameHeader& header, Buffer message, Buffer payload) {
  size_t cost = kHeaderSize + message.size() + payload.size() + 256;
  request_cost_ += cost;
  ++requests_;
  auto method = static_cast<pb::Method>(header.method);
  auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(header.status);
  Request request(shared_from_this(), header.id, method, deadline, std::move(message), std::move(payload), cost);
  if (state_ != State::kReady) {
    if (side_ == Side::kServer) return ServeHandshake(std::move(request));
    return Shut(Error{ErrorCode::kBadMessage, "a request arrived before the handshake"}, false);
  }
  if (const pb::ClientRights* limits = rights()) [[unlikely]] {
    if (Status may = CheckMethod(*limits, method); !may) return request.AnswerError(may.error());
  }
  const Dispatcher::Handler* handler = dispatcher_ ? dispatcher_->Find(method) : nullptr;
  if (handler) return (*handler)(std::move(request));
  if (method == pb::PING) return request.Answer(pb::PingResponse());
  if (method == pb::PROVE && side_ == Side::kServer) {
    const Status taken = TakeNewKey(request);
    return taken ? request.Answer(pb::ProveResponse()) : request.AnswerError(taken.error());
  }
  request.AnswerError(
      Error{ErrorCode::kUnknownMethod, "method " + std::to_string(header.method) + " is not supported here"});
}

// ---- writing ----

void ConnectionImpl::Enqueue(FrameHeader header, const google::protobuf::MessageLite* message, std::string_view raw,
                             Payload payload) {
  size_t message_size = message ? message->ByteSizeLong() : raw.size();
  size_t payload_size = PayloadSize(payload);
  CHECK(payload_size <= kMaxPayload && message_size <= kMaxMessage);
  OutFrame frame;
  frame.head = Buffer::Allocate(kHeaderSize + message_size);
  uint8_t* body = frame.head.mutable_data() + kHeaderSize;
  if (message) {
    CHECK(message->SerializeWithCachedSizesToArray(body));
  } else if (!raw.empty()) {
    std::memcpy(body, raw.data(), raw.size());
  }
  header.incarnation = context_.incarnation.load(std::memory_order_relaxed);
  header.payload_size = static_cast<uint32_t>(payload_size);
  EncodeHeader(header, {reinterpret_cast<const char*>(body), message_size}, frame.head.mutable_data());
  frame.payload = std::move(payload);
  frame.size = kHeaderSize + message_size + payload_size;
  frame.response = header.kind == kResponseKind;
  if (out_.empty()) progress_out_ = std::chrono::steady_clock::now();
  queued_bytes_ += frame.size;
  queued_total_ += frame.size;
  if (frame.response) HoldAnswer(frame.size);
  out_.push_back(std::move(frame));
  ScheduleFlush();
}

void ConnectionImpl::ScheduleFlush() {
  if (flush_scheduled_ || waiting_writable_) return;
  flush_scheduled_ = true;
  loop_.impl().AtEndOfRound([self = shared_from_this(), this] {
    flush_scheduled_ = false;
    Flush();
  });
}

void ConnectionImpl::FlushWhenWritable() {
  if (std::exchange(waiting_writable_, true)) return;
  socket_.async_wait(asio::ip::tcp::socket::wait_write,
                     [self = shared_from_this(), this](const asio::error_code& error) {
                       waiting_writable_ = false;
                       if (!error) Flush();
                     });
}

void ConnectionImpl::Flush() {
  if (tls_) return FlushTls();
  while (!closed() && !out_.empty()) {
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
      return FlushWhenWritable();
    } else if (errno != EINTR) {
      return Shut(ErrnoError(errno, "cannot send"), false);
    }
  }
}

void ConnectionImpl::HoldAnswer(size_t bytes) {
  queued_responses_ += bytes;
  unsent_answers += bytes;
}

void ConnectionImpl::ReleaseAnswer(size_t bytes) {
  queued_responses_ -= bytes;
  unsent_answers -= bytes;
}

void ConnectionImpl::HoldLarge(size_t bytes) {
  large_held_ = bytes;
  receiving += bytes;
}

void ConnectionImpl::ReleaseLarge() { receiving -= std::exchange(large_held_, 0); }

// Closes a connection whose other end stands in the way of others.
void ConnectionImpl::Watch() {
  auto now = std::chrono::steady_clock::now();
  const bool unsent = !out_.empty() || (tls_ && tls_->sent < tls_->sealed.size());
  if (unsent && now - progress_out_ > (OverShare() ? kScarcePatience : kPatience)) {
    return Shut(Error{ErrorCode::kTimeout, "the other end does not receive answers"}, false);
  }
  const bool half_frame = large_ || in_end_ > in_begin_ || (tls_ && tls_->stream && tls_->stream->partial());
  if (half_frame && !OverCredit() && now - progress_in_ > (large_ && MuchReceiving() ? kScarcePatience : kPatience)) {
    return Shut(Error{ErrorCode::kTimeout, "the other end sent an incomplete frame"}, false);
  }
  if (side_ == Side::kServer && state_ == State::kReady && IsKeyDropped())
    return Shut(Error{ErrorCode::kUnavailable, "the cluster has replaced the key that the other end has shown"}, false);
  if (!OverCredit()) credit_.cancel();  // others hold less now
  watch_timer_ = loop_.RunAfter(kWatchTick, [this] { Watch(); });
}

void ConnectionImpl::DropSent(size_t bytes) {
  if (bytes > 0) progress_out_ = std::chrono::steady_clock::now();
  queued_bytes_ -= bytes;
  bytes += out_offset_;
  while (!out_.empty() && bytes >= out_.front().size) {
    bytes -= out_.front().size;
    if (out_.front().response) ReleaseAnswer(out_.front().size);
    out_.pop_front();
  }
  out_offset_ = bytes;
  if (!OverCredit()) credit_.cancel();
}

Connection::Sent ConnectionImpl::sent() const {
  int unacknowledged = 0;  // of what the kernel has (tcp(7), SIOCOUTQ)
  if (closed() || ioctl(const_cast<asio::ip::tcp::socket&>(socket_).native_handle(), SIOCOUTQ, &unacknowledged) != 0)
    unacknowledged = 0;
  const uint64_t sent = queued_total_ - queued_bytes_;
  const uint64_t on_the_way = static_cast<uint64_t>(unacknowledged) + (tls_ ? tls_->sealed.size() - tls_->sent : 0);
  return {queued_total_, sent - std::min(sent, on_the_way)};
}

PendingReply ConnectionImpl::Call(pb::Method method, const google::protobuf::MessageLite& message, Payload payload,
                                  Duration timeout) {
  auto state = std::make_shared<PendingState>();
  state->loop = &loop_;
  state->deadline = std::chrono::steady_clock::now() + timeout;
  if (closed()) {
    state->Finish(Fail(ErrorCode::kUnavailable, "the connection to " + peer_ + " was lost"));
  } else if (size_t size = message.ByteSizeLong(); size > kMaxMessage || PayloadSize(payload) > kMaxPayload) {
    state->Finish(Fail(ErrorCode::kTooLarge, "a request of " + std::to_string(size + PayloadSize(payload)) + " bytes"));
  } else {
    FrameHeader header;
    header.kind = kRequestKind;
    header.method = static_cast<uint16_t>(method);
    header.id = next_id_++;
    header.txn = context_.txn.load(std::memory_order_relaxed);
    header.status = MillisecondsLeft(timeout);
    pending_.emplace(header.id, state);
    Enqueue(header, &message, {}, std::move(payload));
    ArmDeadlines();
  }
  return PendingReply(std::move(state));
}

void ConnectionImpl::SendResponse(uint64_t id, pb::Method method, ErrorCode status,
                                  const google::protobuf::MessageLite* message, std::string_view raw, Payload payload,
                                  TxnId txn, size_t cost) {
  request_cost_ -= cost;
  --requests_;
  if (!OverCredit()) credit_.cancel();
  if (closed()) return;
  pb::ErrorDetail detail;
  size_t size = message ? message->ByteSizeLong() : raw.size();
  if (size > kMaxMessage || PayloadSize(payload) > kMaxPayload) {
    detail.set_message("the answer is too large for a frame");
    message = &detail;
    payload.clear();
    status = ErrorCode::kTooLarge;
  } else if (!payload.empty() && (queued_responses_ > kCreditBytes || OverShare())) {
    // Asked for before it was known that the answers are not read. What has a payload was only read.
    detail.set_message("earlier answers were not received");
    message = &detail;
    payload.clear();
    status = ErrorCode::kOverloaded;
  }
  FrameHeader header;
  header.kind = kResponseKind;
  header.method = static_cast<uint16_t>(method);
  header.id = id;
  header.txn = txn.value;
  header.status = static_cast<uint32_t>(status);
  Enqueue(header, message, raw, std::move(payload));
}

// ---- the end ----

void ConnectionImpl::Shut(const Error& why, bool clean) {
  if (closed_.exchange(true)) return;
  auto self = shared_from_this();
  handshake_timer_.reset();
  deadline_timer_.reset();
  watch_timer_.reset();
  // Of those that say nothing there may be thousands.
  if (state_ != State::kReady && why.code != ErrorCode::kUnavailable && why.code != ErrorCode::kTimeout) {
    LogRefused(peer_, why);
  } else {
    LogDebug("connection with {} ended: {}", peer_, shoal::ToString(why));
  }
  if (tls_) SayGoodbye();
  asio::error_code ignored;
  socket_.shutdown(asio::ip::tcp::socket::shutdown_both, ignored);
  socket_.close(ignored);
  credit_.cancel();
  out_.clear();
  ReleaseAnswer(queued_responses_);
  queued_bytes_ = out_offset_ = 0;
  auto pending = std::move(pending_);
  pending_.clear();
  const bool not_shoal = why.code == ErrorCode::kBadMessage && state_ != State::kReady;
  const bool refused = why.code == ErrorCode::kAuthFailed || why.code == ErrorCode::kWrongCluster ||
                       why.code == ErrorCode::kOldIncarnation || not_shoal;
  for (auto& [id, state] : pending) {
    state->Finish(refused ? Fail(why)
                          : Fail(ErrorCode::kUnavailable, "the connection to " + peer_ + " was lost: " + why.message,
                                 why.reason));
  }
  ready_ = nullptr;
  auto callbacks = std::move(on_close_);
  on_close_.clear();
  for (auto& callback : callbacks) callback(why, clean);
  attachment.reset();
}

void ConnectionImpl::OnClose(std::move_only_function<void(const Error&, bool)> callback) {
  if (closed()) return callback(Error{ErrorCode::kUnavailable, "the connection was lost"}, false);
  on_close_.push_back(std::move(callback));
}

void ConnectionImpl::ArmDeadlines() {
  if (deadline_timer_ || closed()) return;
  deadline_timer_ = loop_.RunAfter(kDeadlineTick, [this] { ExpireCalls(); });
}

void ConnectionImpl::ExpireCalls() {
  auto self = shared_from_this();
  auto now = std::chrono::steady_clock::now();
  std::vector<std::shared_ptr<PendingState>> expired;
  std::erase_if(pending_, [&](auto& entry) {
    if (entry.second->deadline > now) return false;
    expired.push_back(std::move(entry.second));
    return true;
  });
  for (auto& state : expired) state->Finish(Fail(ErrorCode::kTimeout, "no answer from " + peer_ + " in time"));
  // The timer that is running now is replaced or dropped, after this callback.
  auto fired = std::move(deadline_timer_);
  if (!pending_.empty()) ArmDeadlines();
}

// ---- handshake ----

Task<Status> ConnectionImpl::Handshake() {
  auto self = std::static_pointer_cast<ConnectionImpl>(shared_from_this());
  pb::HelloRequest hello;
  hello.set_role(context_.role);
  hello.set_name(context_.name);
  hello.set_cluster_uuid(context_.cluster());
  hello.set_protocol(kWireVersion);
  hello.set_instance(context_.instance);
  client_nonce_ = MakeNonce();
  hello.set_nonce(client_nonce_);
  if (!tls_) {
    hello.set_identity(key_->identity);
    if (key_->identity.empty()) hello.set_key(KeyId(key_->bytes));
  }
  auto greeted = co_await CallTyped<pb::HelloResponse>(self, pb::HELLO, hello, {}, kHandshakeTimeout);
  if (!greeted) {
    Error error = std::move(greeted).error();
    if (error.code == ErrorCode::kAuthFailed && !tls_ && !key_->identity.empty())
      error.message = OtherKey() + " (" + error.message + ")";
    co_return Fail(std::move(error));
  }
  const pb::HelloResponse& answer = greeted->message;
  if (!tls_) server_nonce_ = answer.nonce();
  if (!tls_ && !SameProof(ServerProof(key_->bytes, client_nonce_, server_nonce_, context_.role), answer.proof())) {
    const bool old = !key_->identity.empty() && !answer.client_keys();
    Error error{ErrorCode::kAuthFailed,
                old ? "the server at " + peer_ + " is of a version without client keys: upgrade it" : OtherKey()};
    Shut(error, false);
    co_return Fail(error);
  }
  peer_name_ = answer.name();
  peer_cluster_ = answer.cluster_uuid();
  CO_TRY(CompareClusters());  // this end may have learned its own since it said hello
  peer_role_ = answer.role();
  peer_has_standbys_ = answer.standbys();
  peer_ += " (" + peer_name_ + ")";
  if (!tls_) {
    pb::ProveRequest prove;
    prove.set_proof(ClientProof(key_->bytes, client_nonce_, server_nonce_, context_.role));
    auto proved = co_await CallTyped<pb::ProveResponse>(self, pb::PROVE, prove, {}, kHandshakeTimeout);
    if (!proved) co_return Fail(std::move(proved).error());
  }
  state_ = State::kReady;
  limits_ = kReadyLimits;
  handshake_timer_.reset();
  if (!closed() && !context_.key.file.empty()) watch_timer_ = loop_.RunAfter(kWatchTick, [this] { WatchKey(); });
  co_return Status{};
}

void ConnectionImpl::ServeHandshake(Request request) {
  if (request.method() == pb::HELLO && state_ == State::kHello) {
    pb::HelloResponse response;
    Status status = ServeHello(request, response);
    if (status && tls_) status = Admit();
    if (!status) {
      request.AnswerError(status.error());
      Flush();
      return Shut(status.error(), false);
    }
    if (!tls_) {
      state_ = State::kProve;
      return request.Answer(response);
    }
    request.Answer(response);
    return Ready();  // with the handshake before this, the other end has proved the key
  }
  if (request.method() == pb::PROVE && state_ == State::kProve) {
    Status status = ServeProve(request);
    if (status) status = Admit();
    if (!status) {
      request.AnswerError(status.error());
      Flush();
      return Shut(status.error(), false);
    }
    pb::ProveResponse response;
    response.set_cluster_uuid(context_.cluster());
    request.Answer(response);
    return Ready();
  }
  Error error{ErrorCode::kAuthFailed, "a request arrived before the cluster key was proved"};
  request.AnswerError(error);
  Flush();
  Shut(error, false);
}

void ConnectionImpl::Ready() {
  peer_ += " (" + peer_name_ + ")";
  NoteSuperseded();
  state_ = State::kReady;
  limits_ = kReadyLimits;
  handshake_timer_.reset();
  if (auto ready = std::exchange(ready_, nullptr)) ready(shared_from_this());
}

Status ConnectionImpl::ServeHello(const Request& request, pb::HelloResponse& response) {
  pb::HelloRequest hello;
  TRY(request.Parse(hello));
  TRY(CheckPeer(hello));
  if (hello.nonce().size() != kNonceSize) return Fail(ErrorCode::kAuthFailed, "the nonce has the wrong size");
  peer_role_ = hello.role();
  // What a client key was made for says nothing of the program that uses it.
  peer_name_ = tls_ && !rights() ? known_.identity.name() : hello.name().substr(0, 200);
  peer_cluster_ = hello.cluster_uuid().substr(0, 200);
  peer_instance_ = hello.instance();
  // One of another cluster that may have the same key is refused when it has proved that: `admit` is to hear of it.
  // It is not told that this is a metaserver, whose incarnation it would believe.
  if (Status same = CompareClusters(); same) {
    response.set_role(context_.role);
    response.set_cluster_uuid(context_.cluster());
  } else if (!context_.admit || (!tls_ && hello.identity().empty() && hello.key() != 0 && hello.key() != known_.key)) {
    return same;
  }
  response.set_name(context_.name);
  response.set_protocol(kWireVersion);
  response.set_client_keys(true);
  response.set_standbys(context_.standbys.load(std::memory_order_relaxed));
  client_nonce_ = hello.nonce();
  if (tls_) return {};
  server_nonce_ = MakeNonce();
  response.set_nonce(server_nonce_);
  response.set_proof(ServerProof(known_.secret, client_nonce_, server_nonce_, peer_role_));
  return {};
}

Status ConnectionImpl::ServeProve(const Request& request) {
  pb::ProveRequest prove;
  TRY(request.Parse(prove));
  if (!SameProof(prove.proof(), ClientProof(known_.secret, client_nonce_, server_nonce_, peer_role_))) {
    return Fail(ErrorCode::kAuthFailed, "the other end has a different cluster key");
  }
  return {};
}

Status ConnectionImpl::Admit() {
  if (context_.admit) {
    TRY(context_.admit({peer_role_, peer_name_, peer_host_, peer_cluster_, peer_instance_, rights() != nullptr}));
  }
  return CompareClusters();
}

Status ConnectionImpl::CompareClusters() {
  if (peer_cluster_.empty()) return {};
  const std::string own = context_.cluster();
  compares_later_ = own.empty();
  if (own.empty() || own == peer_cluster_) return {};
  return Fail(ErrorCode::kWrongCluster,
              peer_name_ + " belongs to cluster " + peer_cluster_ + ", but " + context_.name + " to " + own);
}

// At a client: the server does not take its key.
std::string ConnectionImpl::OtherKey() const {
  if (key_->identity.empty())
    return "the server at " + peer_ + " has a different cluster key: use the key file of its cluster";
  return "the server at " + peer_ +
         " does not take this client key: it is another cluster's, or was made from a key that its cluster has "
         "replaced since. Ask its administrator for a new one (shoal key client)";
}

// Whose proof is to come: that of a client key, or of one of the cluster's own.
Result<KnownPeer> ConnectionImpl::FindPeer(const std::string& identity, uint64_t key) const {
  const std::shared_ptr<const ClusterKey> now = context_.current_key();
  if (!identity.empty()) return OpenPeer(*now, identity);
  KnownPeer peer;
  peer.secret = SecretFor(*now, key);
  peer.key = KeyId(peer.secret);
  return peer;
}

// For this connection alone, also if somebody with the old key stands between two others.
std::string ConnectionImpl::NewKeyProof(const ClusterKey::Secret& secret) const {
  const std::string kind = tls_ ? "shoal new key, encrypted" : "shoal new key, plain";
  const auto hash = KeyedHash(secret, kind + server_nonce_ + client_nonce_);
  return {hash.begin(), hash.end()};
}

// Nobody waits for the answer: a client that is not believed is closed later, and connects again.
void ConnectionImpl::WatchKey() {
  context_.RefreshKey();
  std::shared_ptr<const ClusterKey> now = context_.current_key();
  if (now->bytes != key_->bytes) {
    pb::ProveRequest prove;
    prove.set_proof(NewKeyProof(now->bytes));
    prove.set_identity(now->identity);
    prove.set_key(KeyId(now->bytes));
    Call(pb::PROVE, prove, {}, kHandshakeTimeout);
  }
  key_ = std::move(now);
  watch_timer_ = loop_.RunAfter(kWatchTick, [this] { WatchKey(); });
}

Status ConnectionImpl::TakeNewKey(const Request& request) {
  pb::ProveRequest prove;
  TRY(request.Parse(prove));
  TRY_ASSIGN(const KnownPeer peer, FindPeer(prove.identity(), prove.key()));
  // It may do what it could before, no more and no less.
  const bool same = peer.identity.has_rights() == known_.identity.has_rights() &&
                    peer.identity.rights().SerializeAsString() == known_.identity.rights().SerializeAsString();
  if (!same || !SameProof(prove.proof(), NewKeyProof(peer.secret)))
    return Fail(ErrorCode::kAuthFailed, "this is not the key that the connection goes on with");
  known_.secret = peer.secret;
  known_.key = peer.key;
  key_dropped_.reset();
  return {};
}

bool ConnectionImpl::IsKeyDropped() {
  context_.RefreshKey();
  std::shared_ptr<const ClusterKey> now = context_.current_key();
  const SteadyTime time = std::chrono::steady_clock::now();
  if (now != key_) {
    key_ = std::move(now);
    const std::vector<uint64_t> ids = KeyIds(*key_);
    const bool counts = std::ranges::find(ids, known_.key) != ids.end();
    key_dropped_ = counts ? std::nullopt : std::optional(key_dropped_.value_or(time));
  }
  return key_dropped_ && time - *key_dropped_ > kKeyPatience;
}

// A metaserver that was replaced hears of it from those who know better, before they go away.
void ConnectionImpl::NoteSuperseded() const {
  if (context_.role != pb::ROLE_METASERVER || peer_incarnation_ <= context_.incarnation.load()) return;
  if (context_.incarnation.load() == 0) return;  // a standby that is joining
  static std::atomic<uint32_t> said{0};
  if (said.exchange(peer_incarnation_) == peer_incarnation_) return;
  LogError(
      "{} knows incarnation {} of the metadata, but this metaserver has the older incarnation {}: it was replaced or restored elsewhere, so stop it",
      peer_, peer_incarnation_, context_.incarnation.load());
}

}  // namespace rpc_internal

// ---- Request, PendingReply ----

Request::Request(std::shared_ptr<Connection> connection, uint64_t id, pb::Method method, SteadyTime deadline,
                 Buffer message, Buffer payload, size_t cost)
    : connection_(std::move(connection)),
      id_(id),
      method_(method),
      deadline_(deadline),
      message_(std::move(message)),
      payload_(std::move(payload)),
      cost_(cost) {}

Request::Request(Request&& other) noexcept = default;

Request::~Request() {
  if (connection_) AnswerError(Error{ErrorCode::kInternal, "the request was dropped"});
}

Status Request::Parse(google::protobuf::MessageLite& into) const {
  if (into.ParseFromArray(message_.data(), static_cast<int>(message_.size()))) return {};
  return Fail(ErrorCode::kBadMessage, "not a " + std::string(into.GetTypeName()));
}

void Request::Answer(const google::protobuf::MessageLite& message, Payload payload, TxnId txn) {
  auto connection = std::exchange(connection_, nullptr);
  CHECK(connection != nullptr);
  connection->SendResponse(id_, method_, ErrorCode::kOk, &message, {}, std::move(payload), txn, cost_);
}

void Request::AnswerError(const Error& error, TxnId txn) {
  auto connection = std::exchange(connection_, nullptr);
  CHECK(connection != nullptr);
  pb::ErrorDetail detail;
  detail.set_message(error.message);
  detail.set_reason(static_cast<uint32_t>(error.reason));
  connection->SendResponse(id_, method_, error.code, &detail, {}, {}, txn, cost_);
}

void Request::AnswerRaw(ErrorCode status, std::string_view message, TxnId txn) {
  auto connection = std::exchange(connection_, nullptr);
  CHECK(connection != nullptr);
  connection->SendResponse(id_, method_, status, nullptr, message, {}, txn, cost_);
}

bool PendingReply::await_ready() const noexcept { return state_->result.has_value(); }
void PendingReply::await_suspend(std::coroutine_handle<> h) noexcept { state_->waiter = h; }
Result<Reply> PendingReply::await_resume() { return std::move(*state_->result); }
void PendingReply::GiveUp(Error why) { state_->Finish(Fail(std::move(why))); }

Status ParseReply(const Reply& reply, google::protobuf::MessageLite& into) {
  if (into.ParseFromArray(reply.message.data(), static_cast<int>(reply.message.size()))) return {};
  return Fail(ErrorCode::kBadMessage, "the answer is not a " + std::string(into.GetTypeName()));
}

}  // namespace shoal
