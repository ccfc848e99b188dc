// Environment: what a part of the metaserver has of the process around it.
#pragma once

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/options.h"

namespace shoal::meta {

// All of it outlives the parts.
struct Environment {
  EventLoop& loop;  // the namespace thread
  const MetaServerOptions& options;
  Metrics& metrics;
  RpcContext& rpc;  // cluster uuid, incarnation
};

}  // namespace shoal::meta
