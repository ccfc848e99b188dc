// Front: routes network requests to the Core (the serving part of the metaserver), which a standby does not have.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal::meta {

// Passes requests on to the Core, the part of the metaserver that serves them. If there is no Core, refuses them with
// kNotReady. While the Core may not answer (see Open), queues them in order. Owner: MetaServer. Runs on the event loop.
class Front {
 public:
  Front();
  // Returns the dispatcher for the RpcServer. Add the methods that the Core does not handle before that server listens.
  Dispatcher& dispatcher() { return dispatcher_; }
  void Connected(const std::shared_ptr<Connection>& connection);

  // Routes requests to `core` until Close. A request waits until `may_answer` (empty: always true) returns true. It
  // need not stay true: an answer is valid if it was true at any moment after the request arrived.
  void Open(const Dispatcher& core, std::function<bool()> may_answer = {});
  // Passes on the queued requests. Call it when Open's `may_answer` may have become true.
  void Release();
  // Detaches the Core and closes the connections of all clients and chunkservers except `spared`, so that they get no
  // further messages from that Core.
  void Close(const Error& why, const Connection* spared = nullptr);

 private:
  void Take(Request request);
  void Pass(Request request);

  Dispatcher dispatcher_;
  const Dispatcher* core_ = nullptr;
  std::function<bool()> may_answer_;
  std::deque<Request> held_;
  std::vector<std::weak_ptr<Connection>> connections_;
  size_t prune_at_ = 0;
};

}  // namespace shoal::meta
