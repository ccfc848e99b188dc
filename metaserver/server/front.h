// Front: what stands between the network and the Core, which comes and goes where there are standbys.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal::meta {

// Passes requests on to the Core. Without one they are refused with kNotReady; while it may not answer they wait, in
// their order. Owner: MetaServer. On the loop.
class Front {
 public:
  Front();
  // For the RpcServer. Methods that are not the Core's are put in before that listens.
  Dispatcher& dispatcher() { return dispatcher_; }
  void Connected(const std::shared_ptr<Connection>& connection);

  // `core` has the handlers, until Close. `may_answer` (empty: always) is asked when a request has arrived: an answer
  // is right if it was true at any moment since then.
  void Open(const Dispatcher& core, std::function<bool()> may_answer = {});
  // `may_answer` may have become true.
  void Release();
  // Closes the connections of all clients and chunkservers, but `spared`: nothing more of this Core reaches them.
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
