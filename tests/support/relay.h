// Relay: a TCP connection's middle, for tests that cut it.
#pragma once

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <list>
#include <string>
#include <thread>
#include <vector>

#include "common/base/result.h"
#include "common/rpc/rpc.h"

namespace shoal::test {

// Listens on loopback and passes on what comes to a server there, and its answers. What is lost is lost silently, as in
// a network that is cut. Owner: a test; its functions may be called on any thread. Failures abort the test program.
class Relay {
 public:
  // Sees, on the relay's thread, all that is passed on, and may change it. Returns how much of it goes on; the
  // connection is closed behind that if it is not all.
  using Tap = std::function<size_t(bool from_client, char* bytes, size_t size)>;

  explicit Relay(uint16_t to, Tap tap = nullptr)
      : to_(to), tap_(std::move(tap)), listener_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in at = Loopback(0);
    socklen_t size = sizeof at;
    CHECK(::bind(listener_, reinterpret_cast<sockaddr*>(&at), size) == 0 && ::listen(listener_, 16) == 0);
    CHECK(::getsockname(listener_, reinterpret_cast<sockaddr*>(&at), &size) == 0);
    port_ = ntohs(at.sin_port);
    thread_ = std::thread([this] { Run(); });
  }
  ~Relay() {
    stop_ = true;
    thread_.join();
    ::close(listener_);
  }
  Address address() const { return {"127.0.0.1", port_}; }
  void LoseRequests() { lose_requests_ = true; }
  void LoseAnswers() { lose_answers_ = true; }
  // What comes from now on takes so long, in each direction.
  void Delay(std::chrono::milliseconds one_way) { delay_ = one_way; }
  // The connections of now end, new ones lose nothing.
  void Heal() {
    heal_ = true;
    while (heal_) std::this_thread::yield();
  }

 private:
  struct Late {
    std::chrono::steady_clock::time_point due;
    std::string bytes;
  };
  struct Pair {
    int client, server;
    std::deque<Late> to_server = {}, to_client = {};
  };
  static sockaddr_in Loopback(uint16_t port) {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_port = htons(port);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    return at;
  }
  static bool SendAll(int to, const char* bytes, size_t size) {
    for (size_t at = 0; at < size;) {
      const ssize_t sent = ::send(to, bytes + at, size - at, MSG_NOSIGNAL);
      if (sent <= 0) return false;
      at += static_cast<size_t>(sent);
    }
    return true;
  }
  // False at the connection's end.
  bool Pass(int from, int to, bool from_client, const std::atomic<bool>& lose, std::deque<Late>& late) {
    const auto now = std::chrono::steady_clock::now();
    for (; !late.empty() && late.front().due <= now; late.pop_front()) {
      if (!SendAll(to, late.front().bytes.data(), late.front().bytes.size())) return false;
    }
    char bytes[65536];
    const ssize_t got = ::recv(from, bytes, sizeof bytes, MSG_DONTWAIT);
    if (got < 0) return errno == EAGAIN;
    const ssize_t passed =
        tap_ && got > 0 ? static_cast<ssize_t>(tap_(from_client, bytes, static_cast<size_t>(got))) : got;
    const std::chrono::milliseconds delay = delay_;
    if (passed > 0 && !lose && delay.count() > 0) {
      late.push_back({now + delay, std::string(bytes, static_cast<size_t>(passed))});
    } else if (passed > 0 && !lose && !SendAll(to, bytes, static_cast<size_t>(passed))) {
      return false;
    }
    return got > 0 && passed == got;
  }
  static void Close(const Pair& pair) {
    ::close(pair.client);
    ::close(pair.server);
  }
  void Accept() {
    Pair pair{::accept(listener_, nullptr, nullptr), ::socket(AF_INET, SOCK_STREAM, 0)};
    const sockaddr_in at = Loopback(to_);
    if (::connect(pair.server, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0) return pairs_.push_back(pair);
    Close(pair);
  }
  void Run() {
    while (!stop_) {
      const bool heal = heal_;
      std::vector<pollfd> ready = {{listener_, POLLIN, 0}};
      for (const Pair& pair : pairs_) {
        ready.push_back({pair.client, POLLIN, 0});
        ready.push_back({pair.server, POLLIN, 0});
      }
      ::poll(ready.data(), ready.size(), delay_.load().count() > 0 ? 1 : 5);
      std::erase_if(pairs_, [this, heal](Pair& pair) {
        if (!heal && Pass(pair.client, pair.server, true, lose_requests_, pair.to_server) &&
            Pass(pair.server, pair.client, false, lose_answers_, pair.to_client))
          return false;
        Close(pair);
        return true;
      });
      if (heal) lose_requests_ = lose_answers_ = heal_ = false;
      if (ready[0].revents) Accept();
    }
    for (const Pair& pair : pairs_) Close(pair);
  }

  const uint16_t to_;
  const Tap tap_;
  const int listener_;
  uint16_t port_ = 0;
  std::list<Pair> pairs_;
  std::atomic<std::chrono::milliseconds> delay_{std::chrono::milliseconds(0)};
  std::atomic<bool> stop_{false}, heal_{false}, lose_requests_{false}, lose_answers_{false};
  std::thread thread_;
};

}  // namespace shoal::test
