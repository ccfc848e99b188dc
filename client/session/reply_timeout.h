// Waits for a reply with a timeout that restarts while data is moving, so that a slow connection is not taken for dead.
#pragma once

#include <functional>
#include <memory>

#include "common/base/event_loop.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Selects the event that restarts the timeout of a request.
enum class CountsFrom {
  kLastByte,  // any byte is received on the connection
  kArrival,   // the peer acknowledges more of the bytes sent up to and including the request
};

// Waits for `pending`, the reply to a request that was just sent on `connection` with a long timeout of its own. Fails
// with the call's error, or with kTimeout after `timeout` without progress, as `from` defines it. Must run on the
// connection's `loop`. `on_late` is called repeatedly once the wait has lasted a second.
//
// `*busy_at`, if given, is when the server last showed that it is working through a queue. Each update of it restarts
// the timeout, up to four times `timeout` without progress. It must outlive the call.
Task<Result<Reply>> AwaitWithTimeout(EventLoop& loop, std::shared_ptr<Connection> connection, PendingReply pending,
                                     Duration timeout, CountsFrom from, std::function<void()> on_late,
                                     const SteadyTime* busy_at = nullptr);

}  // namespace shoal::client
