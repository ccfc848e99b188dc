// EVENTS: what the journal has, and what comes to it.
#pragma once

#include "common/proto/events.pb.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/context.h"

namespace shoal::meta {

// Namespace thread; owner: Core.
class EventsOps {
 public:
  explicit EventsOps(MetaContext& context) : context_(context) {}
  void Register();
  // Ends those that wait for something to happen, once the driver is stopping.
  void Stop();

 private:
  Task<Result<TxnId>> Events(CallInfo info, const pb::EventsRequest& request, pb::EventsResponse& response);
  void Collect(const pb::EventsRequest& request, pb::EventsResponse* response) const;

  MetaContext& context_;
};

}  // namespace shoal::meta
