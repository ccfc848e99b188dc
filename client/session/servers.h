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

// Connections to each chunkserver that was ever needed, and the memory of which ones failed lately. There is one for
// each lane: lane 0 is for small requests, and the bytes of each other lane pass through one worker, if there are
// any. So a small request never waits behind the large ones of a stream. Owner: the engine; lives on its loop. Errors:
// kUnavailable.
class Servers {
 public:
  Servers(EventLoop& loop, RpcContext& context, LoopPool& workers, SlowWaits& waits)
      : loop_(loop), context_(context), workers_(workers), waits_(waits) {}

  size_t lanes() const { return 1 + std::max<size_t>(workers_.size(), 1); }
  // The lane for a request of that size. Large ones for one chunk take the same, so that they reach its disk in their
  // order. Until that is connected, which this begins, they take lane 0: so no request fails for want of a lane.
  size_t LaneFor(const std::string& address, ChunkId chunk, size_t bytes);

  // The live connection or null.
  std::shared_ptr<Connection> Live(const std::string& address, size_t lane = 0);
  // The live connection of lane 0, or a new one. An address that is empty or left out fails at once.
  Task<Result<std::shared_ptr<Connection>>> Connect(std::string address, Duration timeout);
  // Whether the server is known to run on this machine, which its first connection shows.
  bool IsLocal(const std::string& address) const;
  // Whether the server runs on another machine, or FindOutIfLocal has not reached it yet. False for an untried server.
  bool IsRemote(const std::string& address) const;
  // Connects in the background, once, so that IsLocal soon knows.
  void FindOutIfLocal(const std::string& address);
  // For `how_long` this server is nobody's first choice.
  void Avoid(const std::string& address, Duration how_long);
  bool Avoided(const std::string& address) const;
  // Ends the connections that are there: who needs one makes a new one, with the key of now.
  void Renew();
  // What the metaserver says of servers. Calls to those that are left out end.
  void Hear(const Unreached::Addresses& left_out, const Unreached::Addresses& not_serving);
  LinkWatch& links() { return links_; }
  // Whether this client's link to that replica is broken, while another of them can take its writes.
  template <typename Places>
  bool ShallBypass(const std::string& address, const Places& replicas) const {
    return links_.IsBroken(address) &&
           std::ranges::any_of(replicas, [this](const auto& other) { return !links_.IsBroken(other.address); });
  }
  void Close();
  // Close, and waits until no attempt to connect is under way.
  Task<void> Stop();
  // To which no connection could be made.
  Unreached unreached;

 private:
  struct Server {
    std::map<size_t, Channel> channels;  // by lane
    SteadyTime avoid_until{};
    std::optional<bool> local;  // not set: no connection was tried yet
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
