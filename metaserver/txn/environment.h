// Environment: the process-wide objects that the metaserver's components use.
#pragma once

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/options.h"

namespace shoal::meta {

// References to process-wide objects, all of which outlive the metaserver's components.
struct Environment {
  EventLoop& loop;  // the event loop of the namespace thread
  const MetaServerOptions& options;
  Metrics& metrics;
  RpcContext& rpc;  // holds the cluster's uuid and incarnation number
};

}  // namespace shoal::meta
