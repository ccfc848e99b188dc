#include <algorithm>
#include <asio/ip/tcp.hpp>
#include <optional>

#include "common/base/jitter.h"
#include "common/base/log.h"
#include "common/rpc/connect.h"
#include "common/rpc/connection.h"

namespace shoal {
namespace {

constexpr Duration kFirstBackoff = 10ms;
constexpr Duration kMaxBackoff = 300ms;

// It says more than that nobody is there.
bool IsRefusal(const Error& error) {
  return error.code != ErrorCode::kUnavailable && error.code != ErrorCode::kTimeout;
}

}  // namespace

struct Channel::Impl : std::enable_shared_from_this<Channel::Impl> {
  Impl(EventLoop& l, RpcContext& c, std::vector<Address> a, const Dispatcher* d)
      : loop(l),
        context(c),
        addresses(std::move(a)),
        address(addresses.at(0)),
        dispatcher(d),
        changed(l),
        attempts(l) {}

  EventLoop& loop;
  EventLoop* wire_loop = &loop;
  RpcContext& context;
  const std::vector<Address> addresses;
  const Address& address;  // the first of them
  const Dispatcher* dispatcher;
  std::function<Task<Status>(std::shared_ptr<Connection>)> on_connect;

  std::shared_ptr<Connection> live;
  std::shared_ptr<rpc_internal::Connecting> connecting;
  std::shared_ptr<Connection> opening;  // connected, not yet live
  bool attempt_running = false;
  bool closed = false;
  bool expects_advertised = false;
  bool encrypt = false;  // the server wants it where this end took it for needless
  Duration backoff{0}, queue_time{0};
  SteadyTime not_before{};
  Error last_error;
  WaitList changed;  // woken when an attempt has ended
  TaskGroup attempts;

  // Runs one attempt; keeps the Impl alive by `self`.
  static Task<void> Attempt(std::shared_ptr<Impl> self) {
    const bool encrypted = self->encrypt;
    const std::shared_ptr<const ClusterKey> key = self->context.current_key();
    Result<std::shared_ptr<Connection>> made = co_await Connect(self);
    if (!made && self->encrypt != encrypted && !self->closed) made = co_await Connect(self);
    if (!made && made.error().code == ErrorCode::kAuthFailed && !self->closed) {
      self->context.RefreshKey(true);  // the cluster may have replaced its key, and the file with it
      if (self->context.current_key() != key) made = co_await Connect(self);
    }
    self->attempt_running = false;
    self->connecting.reset();
    self->opening.reset();
    if (self->closed) {
      Error why{ErrorCode::kCancelled, "closed"};
      if (made) (*made)->Close(why);
    } else if (made) {
      self->live = *made;
      self->backoff = {};
    } else {
      self->last_error = made.error();
      self->backoff = std::clamp(self->backoff * 2, kFirstBackoff, kMaxBackoff);
      self->not_before = std::chrono::steady_clock::now() + self->backoff - Jitter(self->backoff / 4);
    }
    self->changed.WakeAll();
    // This may be the last reference, and `attempts` counts this task until it has ended.
    EventLoop& loop = self->loop;
    loop.Post([last = std::move(self)] {});
  }

  // What answers at an address may be anything: then the others are tried, too.
  static Task<Result<std::shared_ptr<Connection>>> Connect(std::shared_ptr<Impl> self) {
    auto connecting = std::make_shared<rpc_internal::Connecting>(self->loop, self->addresses, self->context.key.route);
    self->connecting = connecting;
    connecting->Start();
    std::optional<Error> refusal;
    for (;;) {
      Status connected = co_await connecting->Next();
      if (self->closed) co_return Fail(ErrorCode::kCancelled, "closed");
      if (!connected && refusal) co_return Fail(*refusal);
      if (!connected) co_return Fail(std::move(connected).error());
      Result<std::shared_ptr<Connection>> made = co_await Greet(self, connecting->Take());
      if (made) {
        connecting->Cancel();
        co_return made;
      }
      if (!refusal || IsRefusal(made.error())) refusal = std::move(made).error();
    }
  }

  static Task<Result<std::shared_ptr<Connection>>> Greet(std::shared_ptr<Impl> self, asio::ip::tcp::socket socket) {
    auto connection = std::make_shared<rpc_internal::ConnectionImpl>(
        self->loop, self->context, self->dispatcher, std::move(socket), rpc_internal::Side::kClient, *self->wire_loop);
    self->opening = connection;
    if (self->encrypt) connection->Encrypt();
    connection->ExtendHandshake(self->queue_time);
    connection->Start(nullptr);
    Status ready = co_await connection->Handshake();
    // Something between them, such as a forwarded port, makes the server see another machine than this one.
    if (!ready && ready.error().code == ErrorCode::kNotPermitted && !connection->encrypted()) self->encrypt = true;
    if (ready) ready = self->CheckAdvertised(*connection);
    if (ready && self->on_connect) {
      std::shared_ptr<Connection> base = connection;
      ready = co_await self->on_connect(base);
    }
    if (!ready) {
      connection->Close(ready.error());
      co_return Fail(std::move(ready).error());
    }
    connection->OnClose([weak = std::weak_ptr(self)](const Error&, bool) {
      if (auto impl = weak.lock()) impl->live.reset();
    });
    std::shared_ptr<Connection> result = connection;
    if (result->closed())
      co_return Fail(ErrorCode::kUnavailable, "the connection to " + self->address.ToString() + " was lost");
    co_return result;
  }

  // The connection would outlast the record, and a chunkserver would store replicas where nobody looks for them.
  Status CheckAdvertised(const rpc_internal::ConnectionImpl& connection) const {
    const std::vector<std::string>& hosts = connection.peer_advertised();
    if (hosts.empty() || !(expects_advertised || connection.peer_role() == pb::ROLE_CHUNKSERVER)) return {};
    const auto is_its = [&hosts](const Address& one) { return std::ranges::count(hosts, one.host) > 0; };
    if (std::ranges::any_of(addresses, is_its) || std::ranges::none_of(addresses, IsHostName, &Address::host))
      return {};
    return Fail(ErrorCode::kUnavailable,
                "cannot connect to " + address.ToString() + ": the name leads to another server, " + connection.peer());
  }

  void StartAttempt() {
    attempt_running = true;
    attempts.Spawn(Attempt(shared_from_this()));
  }
};

Channel::Channel(EventLoop& loop, RpcContext& context, Address address, const Dispatcher* dispatcher)
    : Channel(loop, context, std::vector<Address>{std::move(address)}, dispatcher) {}

Channel::Channel(EventLoop& loop, RpcContext& context, std::vector<Address> addresses, const Dispatcher* dispatcher)
    : impl_(std::make_shared<Impl>(loop, context, std::move(addresses), dispatcher)) {}

Channel::~Channel() { Close(); }

std::shared_ptr<Connection> Channel::current() const {
  return impl_->live && !impl_->live->closed() ? impl_->live : nullptr;
}

void Channel::OnConnect(std::function<Task<Status>(std::shared_ptr<Connection>)> callback) {
  impl_->on_connect = std::move(callback);
}

void Channel::UseWireLoop(EventLoop& loop) { impl_->wire_loop = &loop; }

void Channel::ExpectAdvertised() { impl_->expects_advertised = true; }

void Channel::SetQueueTime(Duration time) { impl_->queue_time = time; }

const Address& Channel::address() const { return impl_->address; }

void Channel::Disconnect(const Error& why) {
  if (impl_->connecting) impl_->connecting->Cancel();
  if (auto opening = std::exchange(impl_->opening, nullptr)) opening->Close(why);
  if (auto live = std::exchange(impl_->live, nullptr)) live->Close(why);
}

void Channel::EndBackoff() {
  impl_->backoff = {};
  impl_->not_before = {};
}

void Channel::Close() {
  impl_->closed = true;
  Disconnect({ErrorCode::kCancelled, "closed here"});
}

Task<void> Channel::Stop() {
  auto impl = impl_;
  Close();
  co_await impl->attempts.Join();
}

Task<Result<std::shared_ptr<Connection>>> Channel::Get(Duration timeout, bool wait) {
  auto impl = impl_;
  auto deadline = std::chrono::steady_clock::now() + timeout;
  std::unique_ptr<EventLoop::Timer> alarm;
  for (;;) {
    if (impl->live && !impl->live->closed()) co_return impl->live;
    if (impl->closed)
      co_return Fail(ErrorCode::kCancelled, "the channel to " + impl->address.ToString() + " is closed");
    auto now = std::chrono::steady_clock::now();
    if (now >= deadline) {
      const Error& last = impl->last_error;
      if (!last.message.empty()) co_return Fail(ErrorCode::kUnavailable, last.message, last.reason);
      co_return Fail(ErrorCode::kUnavailable, "cannot connect to " + impl->address.ToString(), ErrorReason::kNoAnswer);
    }
    if (!impl->attempt_running && now < impl->not_before) {
      Error error = impl->last_error;
      if (!wait || error.code == ErrorCode::kAuthFailed || error.code == ErrorCode::kWrongCluster ||
          error.reason == ErrorReason::kOtherWireVersion)
        co_return Fail(error);
      co_await impl->loop.Sleep(std::min<Duration>(impl->not_before - now, deadline - now));
      continue;
    }
    if (!impl->attempt_running) impl->StartAttempt();
    if (!impl->attempt_running) continue;
    if (!alarm) alarm = impl->loop.RunAfter(deadline - now, [impl] { impl->changed.WakeAll(); });
    co_await impl->changed.Wait();
    if (!impl->live && !impl->attempt_running && !wait && !impl->closed) co_return Fail(impl->last_error);
  }
}

}  // namespace shoal
