// ClientTurns: keeps many clients, or one busy client, from monopolizing a server's event loop.
#pragma once

#include <deque>
#include <memory>

#include "common/base/asio_loop.h"
#include "common/base/clock.h"
#include "common/rpc/rpc.h"

namespace shoal::rpc_internal {

// Limits how many clients are served in each round (iteration) of the event loop; the others queue. So the loop polls
// its sockets often, and a heartbeat waits for one round instead of for every client. Where other work makes the rounds
// long, more clients are served in each. A client's turn covers all requests that it has sent at once, but while other
// clients are active it ends after kLongestTurn, and the rest waits for the next round.
//
// Shared by an RpcServer and its connections. Use it only on `loop`.
class ClientTurns : public std::enable_shared_from_this<ClientTurns> {
 public:
  static constexpr size_t kPerRound = 32;

  explicit ClientTurns(EventLoop& loop) : loop_(loop) {}

  // Returns whether a request of `client` may be served now, starting a turn for that client if needed.
  bool TryTake(const void* client, SteadyTime now) {
    if (client == last_ && taken_ > 0) return !IsOver(now);
    if (!waiting_.empty() || taken_ >= kPerRound) return false;
    Take(client, now);
    return true;
  }
  // Returns whether the client being served must yield: its time slice is used up, and other clients were active
  // recently.
  bool IsOver(SteadyTime now) const { return now - began_ >= kLongestTurn && now < contested_until_; }
  // Queues `serve` for a later round of the loop. Call it after TryTake has returned false or IsOver true.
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
  size_t taken_ = 0;            // turns started in this round of the loop
  const void* last_ = nullptr;  // the client served last
  SteadyTime began_{}, contested_until_{};
  std::deque<Waiter> waiting_;
  // Clients that used up their time slice in this loop iteration. When the iteration ends, they are appended to
  // waiting_, so that the clients that arrived meanwhile go first.
  std::deque<Waiter> cut_short_;
  SteadyTime waits_since_{};  // no client in waiting_ has been served since this time
};

}  // namespace shoal::rpc_internal
