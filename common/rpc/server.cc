#include <algorithm>
#include <asio/ip/tcp.hpp>
#include <asio/ip/v6_only.hpp>
#include <cerrno>
#include <list>
#include <mutex>
#include <set>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/loop_pool.h"
#include "common/os/descriptors.h"
#include "common/rpc/connection.h"

namespace shoal {
namespace {

using asio::ip::tcp;
using rpc_internal::ConnectionImpl;

// Connections that have not proved the key yet, over all of a server. Beyond that, new ones wait in the backlog.
constexpr size_t kMaxUnproved = 256;
// Each takes a turn of the loop, and on a busy loop fewer would let the backlog outlast the callers' patience.
constexpr size_t kAcceptsAtOnce = 32;
constexpr int kBacklog = 4096;  // Linux's default for net.core.somaxconn, which bounds it
// A crowd that has the key is waited for, and a flood that lacks it is not. So waiting spends patience, and each proof
// earns some. Without any, a new connection replaces the oldest unproved one, or the oldest from its own address if
// those are the most: a flood drives out itself. Patience is counted in pauses, so a busy server spends it slowly.
constexpr Duration kAcceptPause = 20ms;
constexpr int kFirstPatience = 50, kMostPatience = 200;
// Those that have proved the key, if as many descriptors may be had: beyond, those that have said nothing for the
// longest time are closed.
constexpr size_t kMaxProved = 32768;
constexpr Duration kIdle = 10s;       // nobody who said something since then is closed
constexpr Duration kServerTick = 1s;  // between two looks at the key, or for idle connections

// The rest of what this process may have open is for files, of which a metaserver has fewer.
size_t AllowedConnections(pb::Role role) {
  const size_t descriptors = AllowDescriptors(kDescriptors);
  return std::min(kMaxProved, role == pb::ROLE_METASERVER ? descriptors * 2 / 3 : descriptors / 2);
}

Result<tcp::endpoint> EndpointOf(const Address& address) {
  std::string host = address.host == "localhost" ? "127.0.0.1" : address.host;
  asio::error_code error;
  auto ip = asio::ip::make_address(host, error);
  if (!error) return tcp::endpoint(ip, address.port);
  return Fail(ErrorCode::kInvalidArgument,
              "cannot listen on '" + address.host +
                  "': give an IP address of this machine; 0.0.0.0 stands for all, and [::] also for those of IPv6");
}

// Also for IPv4 where that is "::"; where the kernel has no IPv6, for IPv4 alone.
void OpenFor(tcp::acceptor& acceptor, tcp::endpoint& endpoint, asio::error_code& error) {
  const bool all = endpoint.address() == asio::ip::address_v6::any();
  acceptor.open(endpoint.protocol(), error);
  if (!error && all) acceptor.set_option(asio::ip::v6_only(false), error);
  if (error != asio::error::address_family_not_supported || !all) return;
  endpoint.address(asio::ip::address_v4::any());
  acceptor.open(endpoint.protocol(), error);
}

}  // namespace

// Connections are kept weakly: each lives by its own read loop. `mutex` guards what all loops touch.
struct RpcServer::Impl : std::enable_shared_from_this<RpcServer::Impl> {
  Impl(std::vector<EventLoop*> l, RpcContext& c, const Dispatcher& d)
      : loops(std::move(l)), context(c), dispatcher(d), acceptor(loops[0]->impl().io), pause(loops[0]->impl().io) {}

  std::vector<EventLoop*> loops;
  LoopPool* wire_loops = nullptr;
  std::shared_ptr<rpc_internal::ClientTurns> turns;  // of a metaserver, which has one loop
  RpcContext& context;
  const Dispatcher& dispatcher;
  tcp::acceptor acceptor;
  asio::steady_timer pause;
  uint16_t port = 0;
  size_t next_loop = 0;
  std::function<void(const std::shared_ptr<Connection>&)> on_connection;
  std::atomic<bool> stopped{false};
  std::atomic<size_t> unproved{0};
  std::mutex mutex;
  std::map<ConnectionImpl*, std::weak_ptr<ConnectionImpl>> connections;
  struct Unproved {
    ConnectionImpl* connection;
    asio::ip::address from;
  };
  std::list<Unproved> unproved_list;  // oldest first; all of them in `connections`
  size_t max_proved = kMaxProved;
  bool crowded = false;                                                 // told in the log once
  std::vector<std::pair<int64_t, std::weak_ptr<ConnectionImpl>>> idle;  // with active_ns; the longest idle last
  SteadyTime idle_sought{};
  int patience = kFirstPatience;
  bool waits = false;  // nothing is accepted until a handshake ends
  // Of the first loop.
  size_t accepting = 0;
  std::unique_ptr<EventLoop::Timer> wait_timer, key_timer;
  std::shared_ptr<const ClusterKey> key;

  // Whether another one may try to prove the key, at the cost of one that has not done so.
  bool MakeRoom(const asio::ip::address& from) {
    if (unproved.load() < kMaxUnproved) return true;
    std::lock_guard lock(mutex);
    if (unproved_list.empty()) return false;  // they are on their way to their loops
    const auto is_from_there = [&from](const Unproved& one) { return one.from == from; };
    const auto count = static_cast<size_t>(std::ranges::count_if(unproved_list, is_from_there));
    const auto victim =
        count > unproved_list.size() / 2 ? std::ranges::find_if(unproved_list, is_from_there) : unproved_list.begin();
    auto oldest = connections[victim->connection].lock();
    unproved_list.erase(victim);
    if (!oldest) return true;
    EventLoop& loop = oldest->loop();
    loop.Post([oldest = std::move(oldest)] {
      if (!oldest->proved())
        oldest->Close(Error{ErrorCode::kUnavailable, "too many connections are waiting to prove the key"});
    });
    return true;
  }

  void Forget(const ConnectionImpl* raw) {
    const auto found = std::ranges::find(unproved_list, raw, &Unproved::connection);
    if (found != unproved_list.end()) unproved_list.erase(found);
  }

  // One more has proved the key. False: there are too many, all at work.
  bool TakeIn(ConnectionImpl* raw) {
    std::lock_guard lock(mutex);
    Forget(raw);
    patience = std::min(patience + 1, kMostPatience);
    if (connections.size() - unproved_list.size() <= max_proved) {
      crowded = false;
      return true;
    }
    if (!std::exchange(crowded, true))
      LogWarning("port {} has {} connections: closing idle ones; for more, raise the limit of open files (LimitNOFILE)",
                 port, connections.size());
    std::shared_ptr<ConnectionImpl> victim = TakeIdle();
    if (!victim) return false;
    connections.erase(victim.get());
    EventLoop& loop = victim->loop();
    loop.Post([victim = std::move(victim)] {
      victim->Close(Error{ErrorCode::kUnavailable, "the connection was idle, and there are too many"});
    });
    return true;
  }

  // One search serves all who come within a tick. Null: there is none.
  std::shared_ptr<ConnectionImpl> TakeIdle() {
    if (const SteadyTime now = Now(); now - idle_sought >= kServerTick) {
      idle_sought = now;
      idle.clear();
      const int64_t before = (now - kIdle).time_since_epoch().count();
      for (auto& [raw, weak] : connections) {
        const auto connection = weak.lock();
        if (connection && connection->active_ns() < before) idle.emplace_back(connection->active_ns(), weak);
      }
      std::ranges::sort(idle, [](const auto& a, const auto& b) { return a.first > b.first; });
    }
    while (!idle.empty()) {
      const int64_t active_ns = idle.back().first;
      auto connection = idle.back().second.lock();
      idle.pop_back();
      if (connection && !connection->closed() && connection->active_ns() == active_ns) return connection;
    }
    return nullptr;
  }

  void Accept() {
    ++accepting;
    EventLoop* loop = loops[next_loop++ % loops.size()];
    acceptor.async_accept(loop->impl().io,
                          [self = shared_from_this(), loop](const asio::error_code& error, tcp::socket socket) {
                            --self->accepting;
                            if (self->stopped || error == asio::error::operation_aborted) return;
                            if (error) return self->AcceptLater(error);
                            asio::error_code gone;
                            const auto from = socket.remote_endpoint(gone).address();
                            if (self->MakeRoom(from)) {
                              self->unproved++;
                              auto shared = std::make_shared<tcp::socket>(std::move(socket));
                              loop->Post([self, loop, shared, from] { self->Take(*loop, std::move(*shared), from); });
                            }
                            self->AcceptOrWait();
                          });
  }

  // Out of descriptors: it tries again when some may be free.
  void AcceptLater(const asio::error_code& error) {
    if (accepting > 0) return;
    LogWarning("cannot accept a connection on port {}: {}", port, error.message());
    pause.expires_after(100ms);
    pause.async_wait([self = shared_from_this()](const asio::error_code& cancelled) {
      if (!cancelled) self->AcceptOrWait();
    });
  }

  void AcceptOrWait() {
    while (!stopped && accepting < kAcceptsAtOnce && MayAccept()) Accept();
    if (stopped || accepting > 0) return;
    if (wait_timer) return;
    wait_timer = loops[0]->RunAfter(kAcceptPause, [this] {
      wait_timer.reset();
      {
        std::lock_guard lock(mutex);
        patience = std::max(patience - 1, 0);
      }
      AcceptOrWait();
    });
  }

  bool MayAccept() {
    std::lock_guard lock(mutex);
    if (unproved.load() < kMaxUnproved / 2) patience = std::max(patience, kFirstPatience);
    waits = unproved.load() + accepting >= kMaxUnproved && patience > 0;
    return !waits;
  }

  void HandshakeEnded() {
    unproved--;
    std::lock_guard lock(mutex);
    if (std::exchange(waits, false)) loops[0]->Post([self = shared_from_this()] { self->AcceptOrWait(); });
  }

  // One timer for all connections.
  void WatchKey() {
    context.RefreshKey();
    const std::shared_ptr<const ClusterKey> before = std::exchange(key, context.current_key());
    key_timer = loops[0]->RunAfter(kServerTick, [this] { WatchKey(); });
    if (key == before) return;
    std::lock_guard lock(mutex);
    for (auto& [raw, weak] : connections) {
      auto connection = weak.lock();
      if (connection) raw->loop().Post([connection = std::move(connection)] { connection->CheckPeerKey(); });
    }
  }

  void Take(EventLoop& loop, tcp::socket socket, const asio::ip::address& from) {
    auto connection =
        std::make_shared<ConnectionImpl>(loop, context, &dispatcher, std::move(socket), rpc_internal::Side::kServer,
                                         wire_loops ? wire_loops->Next() : loop);
    connection->TakeTurns(turns);
    {
      std::lock_guard lock(mutex);
      connections[connection.get()] = connection;
      unproved_list.push_back({connection.get(), from});
    }
    auto proved = std::make_shared<bool>(false);
    connection->OnClose([self = shared_from_this(), raw = connection.get(), proved](const Error&, bool) {
      if (!*proved) self->HandshakeEnded();
      std::lock_guard lock(self->mutex);
      self->connections.erase(raw);
      if (!*proved) self->Forget(raw);
    });
    connection->Start(
        [self = shared_from_this(), raw = connection.get(), proved](const std::shared_ptr<Connection>& ready) {
          *proved = true;
          self->HandshakeEnded();
          if (!self->TakeIn(raw))
            return ready->Close(Error{ErrorCode::kOverloaded, "there are too many connections, and none is idle"});
          if (self->on_connection) self->on_connection(ready);
        });
    if (stopped) connection->Close(Error{ErrorCode::kCancelled, "the server is stopping"});
  }
};

RpcServer::RpcServer(std::vector<EventLoop*> loops, RpcContext& context, const Dispatcher& dispatcher)
    : impl_(std::make_shared<Impl>(std::move(loops), context, dispatcher)) {}

RpcServer::~RpcServer() { Stop(); }

Status RpcServer::Listen(const Address& address) {
  TRY_ASSIGN(tcp::endpoint endpoint, EndpointOf(address));
  asio::error_code error;
  OpenFor(impl_->acceptor, endpoint, error);
  if (!error) impl_->acceptor.set_option(tcp::acceptor::reuse_address(true), error);
  if (!error) impl_->acceptor.bind(endpoint, error);
  if (!error) impl_->acceptor.listen(kBacklog, error);
  if (error) {
    ErrorCode code = error == asio::error::address_in_use ? ErrorCode::kBusy : ErrorCode::kIo;
    const char* next = code == ErrorCode::kBusy ? " (another process has the port; choose one with --listen HOST:PORT)"
                       : error.value() == EADDRNOTAVAIL ? " (this machine does not have the address: see 'ip address')"
                                                        : "";
    return Fail(code, "cannot listen on " + address.ToString() + ": " + error.message() + next);
  }
  impl_->max_proved = AllowedConnections(impl_->context.role);
  if (impl_->context.role == pb::ROLE_METASERVER && impl_->loops.size() == 1)
    impl_->turns = std::make_shared<rpc_internal::ClientTurns>(*impl_->loops[0]);
  impl_->port = impl_->acceptor.local_endpoint(error).port();
  impl_->loops[0]->Post([impl = impl_] {
    impl->WatchKey();
    impl->AcceptOrWait();
  });
  return {};
}

uint16_t RpcServer::port() const { return impl_->port; }

void RpcServer::OnConnection(std::function<void(const std::shared_ptr<Connection>&)> callback) {
  impl_->on_connection = std::move(callback);
}

void RpcServer::UseWireLoops(LoopPool& pool) {
  CHECK(impl_->loops.size() == 1);
  impl_->wire_loops = &pool;
}

void RpcServer::Stop() {
  if (impl_->stopped.exchange(true)) return;
  if (impl_->port == 0) return;
  impl_->loops[0]->Sync([this] {
    asio::error_code ignored;
    impl_->acceptor.close(ignored);
    impl_->pause.cancel();
    impl_->wait_timer.reset();
    impl_->key_timer.reset();
  });
  for (EventLoop* loop : impl_->loops) {
    loop->Sync([this, loop] {
      std::vector<std::shared_ptr<ConnectionImpl>> mine;
      {
        std::lock_guard lock(impl_->mutex);
        for (auto& [raw, weak] : impl_->connections) {
          if (auto c = weak.lock(); c && &c->loop() == loop) mine.push_back(std::move(c));
        }
      }
      for (auto& c : mine) c->Close(Error{ErrorCode::kCancelled, "the server is stopping"});
    });
  }
}

}  // namespace shoal
