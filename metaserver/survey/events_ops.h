// The EVENTS request: reads the cluster's event journal, and can wait for new events.
#pragma once

#include "common/proto/events.pb.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"

namespace shoal::meta {

// Handles EVENTS requests. Namespace thread; owner: Core.
class EventsOps final : public Component, CoreContext {
 public:
  explicit EventsOps(const CoreContext& context) : CoreContext(context) {}
  void Register() override;
  // Wakes the requests that are waiting for a new event. Each then ends if it finds that the driver is stopping.
  Task<void> Stop() override;

 private:
  Task<Result<TxnId>> Events(CallInfo info, const pb::EventsRequest& request, pb::EventsResponse& response);
  Task<void> Collect(const pb::EventsRequest& request, uint64_t after, pb::EventsResponse* response) const;
};

}  // namespace shoal::meta
