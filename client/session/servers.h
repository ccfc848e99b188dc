// Servers: the client's connections to chunkservers.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "client/base/slow_waits.h"
#include "client/session/link_watch.h"
#include "common/base/loop_pool.h"
#include "common/cluster/unreached.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Keeps the connections to the chunkservers that this client has used, and remembers which servers have failed lately.
// Each server has several connections, called lanes. Lane 0 carries small requests, so that they need not wait behind
// large ones. Each other lane carries large requests, and its bytes are handled by one worker thread, if there are any.
// Owned by the engine, and used on its event loop.
class Servers {
 public:
  Servers(EventLoop& loop, RpcContext& context, LoopPool& workers, SlowWaits& waits)
      : loop_(loop), context_(context), workers_(workers), waits_(waits) {}

  size_t lanes() const { return 1 + std::max<size_t>(workers_.size(), 1); }
  // Returns which of the server's connections (lanes) to use for a request of `bytes` bytes. Large requests for one
  // chunk share a lane, so that they reach the disk in order. If that lane is not connected yet, starts connecting it
  // and returns lane 0, so that the request need not wait or fail.
  size_t LaneFor(const std::string& address, ChunkId chunk, size_t bytes);

  // Returns the server's open connection number `lane`, or null if there is none.
  std::shared_ptr<Connection> Live(const std::string& address, size_t lane = 0);
  // Returns the server's connection for small requests (lane 0), opening it if needed. Fails at once with kUnavailable
  // if `address` is empty, or the metaserver has excluded the server from service.
  Task<Result<std::shared_ptr<Connection>>> Connect(std::string address, Duration timeout);
  // Returns whether the server is known to run on this machine. That is found out when a connection to it is made.
  bool IsLocal(const std::string& address) const;
  // Returns whether the server runs on another machine, or FindOutIfLocal has tried it and not connected yet. Returns
  // false for a server that was never tried.
  bool IsRemote(const std::string& address) const;
  // Connects to the server in the background, unless it was tried before, to learn whether it runs on this machine.
  void FindOutIfLocal(const std::string& address);
  // Makes reads prefer other replicas to this server's for `how_long`.
  void Avoid(const std::string& address, Duration how_long);
  bool Avoided(const std::string& address) const;
  // Closes all open connections after the client's access key has changed. They are reopened on demand, with the new
  // key.
  void Renew();
  // Applies the metaserver's news of chunkservers. Calls to the servers in `left_out`, which it has excluded from
  // service, fail at once. The addresses in `not_serving` have no live server, and are no longer tracked as
  // unreachable.
  void Hear(const Unreached::Addresses& left_out, const Unreached::Addresses& not_serving);
  LinkWatch& links() { return links_; }
  // Returns whether this client's network path to `address` is broken, while its path to another of `replicas` is not.
  template <typename Places>
  bool ShallBypass(const std::string& address, const Places& replicas) const {
    return links_.IsBroken(address) &&
           std::ranges::any_of(replicas, [this](const auto& other) { return !links_.IsBroken(other.address); });
  }
  void Close();
  // Calls Close, and waits until no connection attempt is in progress.
  Task<void> Stop();
  // The chunkservers to which this client could not connect.
  Unreached unreached;

 private:
  struct Server {
    std::map<size_t, Channel> channels;  // keyed by connection number (lane)
    SteadyTime avoid_until{};
    std::optional<bool> local;  // whether the server runs on this machine; unset until it has been tried
  };
  Result<Channel*> ChannelTo(const std::string& address, size_t lane);
  Task<void> ConnectToLocate(std::string address, Channel* channel);
  void Locate(const std::string& address, const Connection& connection);

  EventLoop& loop_;
  RpcContext& context_;
  LoopPool& workers_;
  SlowWaits& waits_;
  std::unordered_map<std::string, Server> servers_;
  LinkWatch links_{loop_, context_, unreached};
  TaskGroup connecting_{loop_};
  bool closed_ = false;
};

}  // namespace shoal::client
