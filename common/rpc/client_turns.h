// ClientTurns: keeps a crowd of clients, or one busy client, from filling a server's loop.
#pragma once

#include <deque>
#include <memory>

#include "common/base/asio_loop.h"
#include "common/base/clock.h"
#include "common/rpc/rpc.h"

namespace shoal::rpc_internal {

// Only a few clients are served in each round of the loop, and the others later, in their order. So the loop reads
// its sockets faster than it answers clients, and a heartbeat waits for one round instead of for every client. Where
// other work makes the rounds long, more are served in each. A turn covers all that a client has sent at once, but
// while others send requests too, it ends after a short time, and the rest waits for the next round.
// Owners: an RpcServer and its connections. On `loop`.
class ClientTurns : public std::enable_shared_from_this<ClientTurns> {
 public:
  static constexpr size_t kPerRound = 32;

  explicit ClientTurns(EventLoop& loop) : loop_(loop) {}

  // Whether a request of `client` may be served now.
  bool TryTake(const void* client, SteadyTime now) {
    if (client == last_ && taken_ > 0) return !IsOver(now);
    if (!waiting_.empty() || taken_ >= kPerRound) return false;
    Take(client, now);
    return true;
  }
  // Of the turn that was taken last.
  bool IsOver(SteadyTime now) const { return now - began_ >= kLongestTurn && now < contested_until_; }
  // After TryTake has said no, or the turn is over.
  void Wait(const void* client, Callback serve) {
    if (waiting_.empty()) waits_since_ = Now();
    (client == last_ ? cut_short_ : waiting_).push_back({client, std::move(serve)});
  }

 private:
  static constexpr Duration kLongestPart = 5ms, kLongestTurn = 500us, kContestedFor = 100ms;
  struct Waiter {
    const void* client;
    Callback serve;
  };

  void Take(const void* client, SteadyTime now) {
    if (taken_++ == 0) loop_.impl().AtEndOfRound([self = shared_from_this()] { self->NextRound(); });
    if (const void* before = std::exchange(last_, client); before && before != client)
      contested_until_ = now + kContestedFor;
    began_ = now;
  }
  void NextRound() {
    taken_ = 0;
    for (; !cut_short_.empty(); cut_short_.pop_front()) waiting_.push_back(std::move(cut_short_.front()));
    if (waiting_.empty()) return;
    SteadyTime now = Now();
    const SteadyTime until = now + std::min<Duration>((now - waits_since_) / 4, kLongestPart);
    for (; !waiting_.empty() && (taken_ < kPerRound || now < until); now = Now()) {
      Waiter next = std::move(waiting_.front());
      waiting_.pop_front();
      Take(next.client, now);
      next.serve();
    }
    waits_since_ = now;
  }

  EventLoop& loop_;
  size_t taken_ = 0;            // in this round
  const void* last_ = nullptr;  // who took the last turn
  SteadyTime began_{}, contested_until_{};
  std::deque<Waiter> waiting_;
  std::deque<Waiter> cut_short_;  // in this round; who comes in it goes first
  SteadyTime waits_since_{};      // none of them was served since
};

}  // namespace shoal::rpc_internal
