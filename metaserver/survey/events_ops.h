// EVENTS: what the journal has, and what comes to it.
#pragma once

#include "common/proto/events.pb.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"

namespace shoal::meta {

// Namespace thread; owner: Core.
class EventsOps final : public Component, CoreContext {
 public:
  explicit EventsOps(const CoreContext& context) : CoreContext(context) {}
  void Register() override;
  // Ends those that wait for something to happen, once the driver is stopping.
  Task<void> Stop() override;

 private:
  Task<Result<TxnId>> Events(CallInfo info, const pb::EventsRequest& request, pb::EventsResponse& response);
  Task<void> Collect(const pb::EventsRequest& request, uint64_t after, pb::EventsResponse* response) const;
};

}  // namespace shoal::meta
