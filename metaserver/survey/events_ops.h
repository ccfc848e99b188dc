// EVENTS: what the journal has, and what comes to it.
#pragma once

#include "common/proto/events.pb.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/component.h"

namespace shoal::meta {

class Driver;
class Journal;

// Namespace thread; owner: Core.
class EventsOps final : public Component {
 public:
  EventsOps(EventLoop& loop, Driver& driver, Journal& journal) : loop_(loop), driver_(driver), journal_(journal) {}
  void Register() override;
  // Ends those that wait for something to happen, once the driver is stopping.
  Task<void> Stop() override;

 private:
  Task<Result<TxnId>> Events(CallInfo info, const pb::EventsRequest& request, pb::EventsResponse& response);
  void Collect(const pb::EventsRequest& request, pb::EventsResponse* response) const;

  EventLoop& loop_;
  Driver& driver_;
  Journal& journal_;
};

}  // namespace shoal::meta
