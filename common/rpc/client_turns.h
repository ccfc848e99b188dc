// ClientTurns: keeps a crowd of clients from filling a server's loop.
#pragma once

#include <deque>
#include <memory>

#include "common/base/asio_loop.h"
#include "common/base/clock.h"
#include "common/rpc/rpc.h"

namespace shoal::rpc_internal {

// Only a few clients are served in each round of the loop, and the others later, in their order. So the loop reads
// its sockets faster than it answers clients, and a heartbeat waits for one round instead of for every client. Where
// other work makes the rounds long, more are served in each.
// Owners: an RpcServer and its connections. On `loop`.
class ClientTurns : public std::enable_shared_from_this<ClientTurns> {
 public:
  static constexpr size_t kPerRound = 32;

  explicit ClientTurns(EventLoop& loop) : loop_(loop) {}

  // Whether `client` may be served now. All that it has sent at once takes one turn.
  bool TryTake(const void* client) {
    if (client == last_) return true;
    if (!waiting_.empty() || taken_ >= kPerRound) return false;
    Take();
    last_ = client;
    return true;
  }
  // After TryTake has said no.
  void Wait(Callback serve) {
    if (waiting_.empty()) waits_since_ = Now();
    waiting_.push_back(std::move(serve));
  }

 private:
  static constexpr Duration kLongestPart = 5ms;

  void Take() {
    if (taken_++ == 0) loop_.impl().AtEndOfRound([self = shared_from_this()] { self->NextRound(); });
  }
  void NextRound() {
    taken_ = 0;
    last_ = nullptr;
    if (waiting_.empty()) return;
    const SteadyTime now = Now(), until = now + std::min<Duration>((now - waits_since_) / 4, kLongestPart);
    while (!waiting_.empty() && (taken_ < kPerRound || Now() < until)) {
      Take();
      Callback serve = std::move(waiting_.front());
      waiting_.pop_front();
      serve();
    }
    waits_since_ = Now();
  }

  EventLoop& loop_;
  size_t taken_ = 0;
  const void* last_ = nullptr;
  std::deque<Callback> waiting_;
  SteadyTime waits_since_{};  // none of them was served since
};

}  // namespace shoal::rpc_internal
