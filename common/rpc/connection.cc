#include "common/rpc/connection.h"

#include <google/protobuf/message_lite.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/raise.h"
#include "common/rpc/client_key.h"
#include "common/rpc/ping.h"

namespace shoal {
namespace rpc_internal {
namespace {

constexpr Duration kDeadlineTick = 20ms;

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
                               asio::ip::tcp::socket socket, Side side, EventLoop& wire_loop)
    : loop_(loop), context_(context), dispatcher_(dispatcher), side_(side) {
  context.RefreshKey();
  key_ = context.current_key();
  asio::error_code ignored;
  const auto there = socket.remote_endpoint(ignored), here = socket.local_endpoint(ignored);
  peer_host_ = HostOf(there.address());
  peer_port_ = there.port();
  local_host_ = HostOf(here.address());
  local_port_ = here.port();
  peer_ = Address{peer_host_, peer_port_}.ToString();
  wire_ = std::make_shared<Wire>(loop, wire_loop, std::move(socket), side, key_);
}

void ConnectionImpl::Start(std::function<void(const std::shared_ptr<Connection>&)> ready) {
  ready_ = std::move(ready);
  encrypted_ |= side_ == Side::kClient && !key_->plain.Allow(local_host_, peer_host_);
  if (encrypted_) {
    pb::PeerIdentity self;
    self.set_role(context_.role);
    self.set_name(context_.name);
    wire_->Encrypt(self);
  }
  active_ns_ = Now().time_since_epoch().count();
  auto self = std::static_pointer_cast<ConnectionImpl>(shared_from_this());
  handshake_timer_ = loop_.RunAfter(handshake_time_, [weak = std::weak_ptr(self)] {
    if (auto c = weak.lock()) c->Shut(Error{ErrorCode::kTimeout, "the handshake timed out"}, false);
  });
  wire_->Start(std::move(self));
}

// ---- reading ----

bool ConnectionImpl::Park() {
  if (parked_ >= kMaxParked) return false;
  ++parked_;
  if (wire_) wire_->SetParked(parked_);
  return true;
}

void ConnectionImpl::Unpark() {
  --parked_;
  if (wire_) wire_->SetParked(parked_);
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

void ConnectionImpl::Deliver(InFrame frame) {
  if (closed()) return;  // while it was read: who closed it may be gone
  auto& [header, message, payload, cost] = frame;
  if (Status status = CheckPeerFrame(header); !status) return Shut(status.error(), false);
  peer_incarnation_ = std::max(peer_incarnation_, header.incarnation);
  last_received_ = std::chrono::steady_clock::now();
  active_ns_.store(last_received_.time_since_epoch().count(), std::memory_order_relaxed);
  if (header.kind == kRequestKind) return DeliverInTurn(std::move(frame));
  DeliverWaiting();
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

void ConnectionImpl::DeliverInTurn(InFrame frame) {
  const bool takes_turns = turns_ && proved() && peer_role_ == pb::ROLE_CLIENT;
  // Whoever gets no answer to that takes a busy primary for a dead one.
  const bool is_urgent = frame.header.method == pb::WHO_LEADS;
  if (!takes_turns || (waiting_.empty() && (is_urgent || turns_->TryTake(this, last_received_))))
    return DeliverRequest(std::move(frame));
  waiting_.push_back(std::move(frame));
  WaitForTurn();
}

void ConnectionImpl::WaitForTurn() {
  if (std::exchange(waits_for_turn_, true)) return;
  turns_->Wait(this, [this, weak = weak_from_this()] {
    const auto alive = weak.lock();
    if (!alive) return;
    waits_for_turn_ = false;
    DeliverWaiting(true);
  });
}

void ConnectionImpl::DeliverWaiting(bool in_turn) {
  while (!waiting_.empty() && !closed()) {
    InFrame frame = std::move(waiting_.front());
    waiting_.pop_front();
    if (wire_->IsBackedUp()) {
      // Small requests may have large answers, and the wire can no longer hold this one back.
      const pb::Method method = static_cast<pb::Method>(frame.header.method);
      Request(shared_from_this(), frame.header.id, method, {}, {}, {}, frame.cost)
          .AnswerError({ErrorCode::kOverloaded, "earlier answers were not received"});
    } else {
      DeliverRequest(std::move(frame));
    }
    if (in_turn && !waiting_.empty() && turns_->IsOver(Now())) return WaitForTurn();
  }
}

void ConnectionImpl::DeliverRequest(InFrame frame) {
  auto& [header, message, payload, cost] = frame;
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
  if (method == pb::PING) return request.Answer(PingResponseFor(request));
  if (method == pb::PROVE && side_ == Side::kServer) {
    const Status taken = TakeNewKey(request);
    return taken ? request.Answer(pb::ProveResponse()) : request.AnswerError(taken.error());
  }
  request.AnswerError(
      Error{ErrorCode::kUnknownMethod, "method " + std::to_string(header.method) + " is not supported here"});
}

// ---- writing ----

void ConnectionImpl::Enqueue(FrameHeader header, const google::protobuf::MessageLite* message, std::string_view raw,
                             Payload payload, size_t cost) {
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
  frame.cost = cost;
  wire_->Send(std::move(frame));
}

void ConnectionImpl::Flush() {
  if (wire_) wire_->Flush();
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
    Enqueue(header, &message, {}, std::move(payload), 0);
    ArmDeadlines(state->deadline);
  }
  return PendingReply(std::move(state));
}

void ConnectionImpl::SendResponse(uint64_t id, pb::Method method, ErrorCode status,
                                  const google::protobuf::MessageLite* message, std::string_view raw, Payload payload,
                                  TxnId txn, size_t cost) {
  if (closed()) return;
  pb::ErrorDetail detail;
  size_t size = message ? message->ByteSizeLong() : raw.size();
  if (size > kMaxMessage || PayloadSize(payload) > kMaxPayload) {
    detail.set_message("the answer is too large for a frame");
    message = &detail;
    payload.clear();
    status = ErrorCode::kTooLarge;
  } else if (!payload.empty() && wire_->IsBackedUp()) {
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
  Enqueue(header, message, raw, std::move(payload), cost);
}

// ---- the end ----

void ConnectionImpl::Ended(const Error& why, Wire::Ending how) {
  DeliverWaiting();  // a client that has died may have told its program that they succeeded
  Shut(how == Wire::Ending::kInHandshake ? HandshakeError(why) : why, how == Wire::Ending::kClean);
}

void ConnectionImpl::CloseSoon(const Error& why) {
  if (!closed_.exchange(true)) loop_.Post([this, self = shared_from_this(), why] { TearDown(why, false); });
}

void ConnectionImpl::Shut(const Error& why, bool clean) {
  if (!closed_.exchange(true)) TearDown(why, clean);
}

void ConnectionImpl::TearDown(const Error& why, bool clean) {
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
  std::exchange(wire_, nullptr)->Close();
  auto pending = std::move(pending_);
  pending_.clear();
  const bool not_shoal = why.code == ErrorCode::kBadMessage && state_ != State::kReady;
  const bool refused = why.code == ErrorCode::kAuthFailed || why.code == ErrorCode::kWrongCluster ||
                       why.code == ErrorCode::kOldIncarnation || why.code == ErrorCode::kNotSupported || not_shoal;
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

// The timer stays when its call is answered, so most calls find one that is early enough.
void ConnectionImpl::ArmDeadlines(SteadyTime deadline) {
  if (closed() || (deadline_timer_ && deadline_timer_due_ <= deadline + kDeadlineTick)) return;
  const SteadyTime now = Now();
  deadline_timer_due_ = std::max<SteadyTime>(deadline, now + kDeadlineTick);
  deadline_timer_ = loop_.RunAfter(deadline_timer_due_ - now, [this] { ExpireCalls(); });
}

void ConnectionImpl::ExpireCalls() {
  auto self = shared_from_this();
  auto now = std::chrono::steady_clock::now();
  std::vector<std::shared_ptr<PendingState>> expired;
  SteadyTime next = SteadyTime::max();
  std::erase_if(pending_, [&](auto& entry) {
    if (entry.second->deadline > now) {
      next = std::min(next, entry.second->deadline);
      return false;
    }
    expired.push_back(std::move(entry.second));
    return true;
  });
  for (auto& state : expired) state->Finish(Fail(ErrorCode::kTimeout, "no answer from " + peer_ + " in time"));
  // The timer that is running now is replaced or dropped, after this callback.
  auto fired = std::move(deadline_timer_);
  if (!pending_.empty()) ArmDeadlines(next);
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
