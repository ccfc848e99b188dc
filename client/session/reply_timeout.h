// How long the answer to a request is awaited: a slow connection is not a dead one.
#pragma once

#include <functional>
#include <memory>

#include "common/base/event_loop.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// What the timeout with a server counts from.
enum class CountsFrom {
  kLastByte,  // that came on the connection
  kArrival,   // of all that was sent before now; while it is on its way, from the last byte that arrived
};

// The answer to a request that was just sent on `connection`, with a long time-out. On `loop`, that of the connection.
// `on_late` is called again and again once the answer has taken a second.
// `busy_at`, if any, outlives the call, and says when the server last showed that it is working off a queue. The
// timeout counts from then too, but so lasts four times as long at most.
// Errors: the call's; kTimeout when the timeout is over.
Task<Result<Reply>> AwaitWithTimeout(EventLoop& loop, std::shared_ptr<Connection> connection, PendingReply pending,
                                     Duration timeout, CountsFrom from, std::function<void()> on_late,
                                     const SteadyTime* busy_at = nullptr);

}  // namespace shoal::client
