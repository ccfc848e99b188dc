// The part of Wire that receives frames.
#include <asio/redirect_error.hpp>
#include <asio/use_awaitable.hpp>

#include "common/base/clock.h"
#include "common/base/yielder.h"
#include "common/rpc/connect.h"
#include "common/rpc/wire.h"

namespace shoal::rpc_internal {
namespace {

// A server starts with this small receive buffer, because thousands of its connections may never send more than the
// handshake.
constexpr size_t kFirstReceiveBuffer = 4 << 10;
constexpr size_t kReceiveBuffer = 32 << 10;
// The size of the receive buffer while many small frames arrive. Frames that are read together are passed on in one
// batch.
constexpr size_t kFloodBuffer = 128 << 10;
// A payload up to this size is collected in the receive buffer, and copied out once it is complete.
constexpr size_t kSmallPayload = 16 << 10;
constexpr size_t kFrameCost = kHeaderSize + 256;
constexpr FrameLimits kHandshakeLimits{4096, 0};
constexpr FrameLimits kReadyLimits{kMaxMessage, kMaxPayload};

}  // namespace

asio::awaitable<void> Wire::Run(std::shared_ptr<Wire> self, [[maybe_unused]] std::shared_ptr<Listener> listener) {
  co_await self->ReadLoop();
}

asio::awaitable<void> Wire::ReadLoop() {
  in_ = Buffer::Allocate(side_ == Side::kServer ? kFirstReceiveBuffer : kReceiveBuffer);
  bool flooded = false;
  while (!ended_) {
    if (tls_ && tls_->handshake) {
      const Status shaken = co_await ShakeHands();
      if (!shaken) End(shaken.error(), Ending::kInHandshake);
      continue;
    }
    if (!TakeFrames()) {
      co_await WaitForCredit();
      continue;
    }
    if (large_) {
      co_await ReadLarge();
      flooded = false;
      // Shrink the receive buffer, so that less of the next large payload lands there and has to be copied.
      if (in_.size() > kReceiveBuffer && in_begin_ == in_end_) MakeRoom(kReceiveBuffer);
      continue;
    }
    if (in_end_ == in_.size()) MakeRoom(flooded ? kFloodBuffer : std::max(in_.size(), kReceiveBuffer));
    asio::error_code error;
    const size_t n = co_await Receive(in_.mutable_data() + in_end_, in_.size() - in_end_, error);
    if (error) co_return End(EndOf(error), error == asio::error::eof ? Ending::kClean : Ending::kBroken);
    in_end_ += n;
    flooded = trusted_ && n > kReceiveBuffer * 3 / 4;
    progress_in_ = Now();
    const bool first = received_total_.fetch_add(n) == 0;
    if (first && side_ == Side::kServer && in_.data()[0] == kTlsHello) {
      tls_ = std::make_unique<Tls>();
      tls_->handshake = std::make_unique<TlsHandshake>(*key_, nullptr);
    }
  }
}

asio::awaitable<size_t> Wire::Receive(uint8_t* to, size_t size, asio::error_code& error) {
  if (tls_) return ReceiveTls(to, size, error);
  WatchSoon();
  return socket_.async_read_some(asio::buffer(to, size), asio::redirect_error(asio::use_awaitable, error));
}

// Resizes the receive buffer to `size`, and moves the unparsed bytes to its front. Those are less than one small frame.
void Wire::MakeRoom(size_t size) {
  Buffer resized;
  if (in_.size() != size) resized = Buffer::Allocate(size);
  std::memmove((resized.empty() ? in_ : resized).mutable_data(), in_.data() + in_begin_, in_end_ - in_begin_);
  if (!resized.empty()) in_ = std::move(resized);
  in_end_ -= in_begin_;
  in_begin_ = 0;
}

asio::awaitable<void> Wire::ReadLarge() {
  InFrame frame = std::move(large_->frame);
  for (size_t have = large_->have; have < frame.payload.size();) {
    asio::error_code error;
    const size_t n = co_await Receive(frame.payload.mutable_data() + have, frame.payload.size() - have, error);
    if (error) co_return End(EndOf(error));
    if (n >= kFloodBuffer && side_ == Side::kServer) Yielder::NoteBulk();
    have += n;
    received_total_ += n;
    progress_in_ = Now();
  }
  ReleaseLarge();
  large_.reset();
  if (frame.message.size() != frame.header.message_size) {  // message and payload were read into one buffer: split them
    frame.message = frame.payload.Slice(0, frame.header.message_size);
    frame.payload = frame.payload.Slice(frame.header.message_size, frame.header.payload_size);
  }
  Arrive(std::move(frame));
}

Error Wire::EndOf(const asio::error_code& error) const {
  if (tls_ && !tls_->problem.empty()) return {ErrorCode::kBadMessage, tls_->problem};
  return {ErrorCode::kUnavailable, error == asio::error::eof ? "the other end closed the connection" : error.message(),
          ReasonOf(error)};
}

asio::awaitable<void> Wire::WaitForCredit() {
  while (OverCredit() && !ended_) {
    asio::error_code ignored;
    WatchSoon();
    credit_.expires_at(asio::steady_timer::time_point::max());
    co_await credit_.async_wait(asio::redirect_error(asio::use_awaitable, ignored));
  }
  progress_in_ = Now();
}

bool Wire::TakeFrames() {
  Result<bool> taken = true;
  while (taken == true && !ended_ && !OverCredit()) taken = TakeFrame();
  HandOver();
  if (taken) return !*taken;
  End(taken.error(),
      !trusted_ && taken.error().code == ErrorCode::kBadMessage ? Ending::kInHandshake : Ending::kBroken);
  return false;
}

// Parses one frame from the receive buffer. Returns false if more bytes must be read first.
Result<bool> Wire::TakeFrame() {
  if (in_end_ - in_begin_ < kHeaderSize) return false;
  TRY_ASSIGN(const FrameHeader header,
             DecodeHeader(in_.data() + in_begin_, trusted_ ? kReadyLimits : kHandshakeLimits));
  const std::string_view have = in_.view().substr(0, in_end_).substr(in_begin_ + kHeaderSize);
  const size_t whole = size_t{header.message_size} + header.payload_size;
  const bool small = header.message_size <= kSmallPayload / 2 && header.payload_size <= kSmallPayload;
  if (small && have.size() < whole) return false;  // it fits in the receive buffer, so wait for the rest
  // If even the frame's message, which precedes its payload, is incomplete, read both into one buffer. ReadLarge splits
  // them afterwards.
  const size_t message_size = have.size() < header.message_size ? 0 : header.message_size;
  InFrame frame{header, Buffer::CopyOf(have.substr(0, message_size)), Buffer::Allocate(whole - message_size)};
  const size_t rest =
      have.copy(reinterpret_cast<char*>(frame.payload.mutable_data()), frame.payload.size(), message_size);
  in_begin_ += kHeaderSize + message_size + rest;
  if (in_begin_ == in_end_) in_begin_ = in_end_ = 0;
  if (rest == frame.payload.size()) {
    Arrive(std::move(frame));
    return true;
  }
  if (message_size == header.message_size) {
    TRY(CheckMessage(header, frame.message.view()));
  }
  HoldLarge({std::move(frame), rest});
  return false;
}

void Wire::Arrive(InFrame frame) {
  if (ended_) return;
  if (Status intact = CheckMessage(frame.header, frame.message.view()); !intact) return End(intact.error());
  frame.cost = kFrameCost + frame.message.size() + frame.payload.size();
  if (frame.header.kind == kRequestKind) {
    request_cost_ += frame.cost;
    ++requests_;
  }
  if (!apart()) return listener_.lock()->Deliver(std::move(frame));  // lock() can't fail: Run holds a reference
  in_transit_ += frame.cost;
  arrived_.push_back(std::move(frame));
}

void Wire::HandOver() {
  if (arrived_.empty()) return;
  Tell([weak = weak_from_this(), frames = std::exchange(arrived_, {})](Listener& listener) mutable {
    const std::shared_ptr<Wire> self = weak.lock();
    if (!self) return;
    std::ranges::move(frames, std::back_inserter(self->inbox_));
    self->DeliverInbox(listener);
  });
}

// Delivers received frames to the listener, on the owner's loop. Small requests may have large answers, so delivery
// pauses while the peer has too many answers still to read.
void Wire::DeliverInbox(Listener& listener) {
  const size_t limit = MaxInTransit();
  size_t cost = 0;
  for (; !inbox_.empty() && !IsBackedUp(); inbox_.pop_front()) {
    cost += inbox_.front().cost;
    listener.Deliver(std::move(inbox_.front()));
  }
  if (in_transit_.fetch_sub(cost) <= limit && inbox_.empty()) return;
  OnLoop([this, stalled = !inbox_.empty()] {
    inbox_stalled_ = stalled;
    CheckCredit();
    WatchSoon();
  });
}

}  // namespace shoal::rpc_internal
