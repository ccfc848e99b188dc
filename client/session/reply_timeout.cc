#include "client/session/reply_timeout.h"

#include <algorithm>
#include <utility>

namespace shoal::client {
namespace {

constexpr Duration kLook = 200ms, kLate = 1s;
// A busy server extends a timeout by at most this factor, since the awaited request may be stuck while others progress.
constexpr int kMostStretch = 4;

// Polls the connection's progress while a reply is awaited, and fails the call when the timeout expires.
class Watcher {
 public:
  Watcher(EventLoop& loop, Connection& connection, PendingReply pending, Duration timeout, CountsFrom from,
          std::function<void()> on_late, const SteadyTime* busy_at)
      : loop_(loop),
        connection_(connection),
        pending_(std::move(pending)),
        timeout_(timeout),
        from_(from),
        on_late_(std::move(on_late)),
        busy_at_(busy_at),
        since_(std::chrono::steady_clock::now()) {
    if (from == CountsFrom::kArrival) {
      const Connection::Sent sent = connection.sent();  // costs a system call, so do it only in this mode
      sent_ = sent.queued;
      last_ = std::min(sent.queued, sent.acknowledged);
    } else {
      last_ = Arrived();
    }
    Arm(std::min(kLook, timeout_));
  }

 private:
  void Arm(Duration after) {
    timer_ = loop_.RunAfter(after, [this] { Look(); });
  }
  // Returns the byte count whose growth restarts the timeout: bytes received, or sent bytes that the peer has
  // acknowledged.
  uint64_t Arrived() const {
    return from_ == CountsFrom::kLastByte ? connection_.received_bytes()
                                          : std::min(sent_, connection_.sent().acknowledged);
  }
  void Look() {
    const auto now = std::chrono::steady_clock::now();
    if (const uint64_t arrived = Arrived(); arrived != std::exchange(last_, arrived)) since_ = now;
    if (on_late_ && now - began_ >= kLate) on_late_();
    const SteadyTime from = busy_at_ ? std::max(since_, *busy_at_) : since_;
    const Duration left = std::min<Duration>(timeout_ - (now - from), kMostStretch * timeout_ - (now - since_));
    if (left > Duration{0}) return Arm(std::min(kLook, left));
    pending_.GiveUp(Error{ErrorCode::kTimeout, "no answer from " + connection_.peer() + " in time"});
  }

  EventLoop& loop_;
  Connection& connection_;
  PendingReply pending_;
  const Duration timeout_;
  const CountsFrom from_;
  const std::function<void()> on_late_;
  const SteadyTime* const busy_at_;
  uint64_t sent_ = 0;  // bytes queued on the connection, up to and including the request
  uint64_t last_ = 0;
  SteadyTime since_;
  const SteadyTime began_ = since_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace

Task<Result<Reply>> AwaitWithTimeout(EventLoop& loop, std::shared_ptr<Connection> connection, PendingReply pending,
                                     Duration timeout, CountsFrom from, std::function<void()> on_late,
                                     const SteadyTime* busy_at) {
  const Watcher watcher(loop, *connection, pending, timeout, from, std::move(on_late), busy_at);
  co_return co_await pending;
}

}  // namespace shoal::client
