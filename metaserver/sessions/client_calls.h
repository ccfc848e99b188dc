// ClientCalls: requests from the metaserver to a client that are retried until the client has carried them out.
#pragma once

#include <memory>
#include <optional>

#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Sends requests to clients. WriteOut repeats its request, across reconnections too, until the client has carried it
// out or its session is gone. Owner: AreaService; namespace thread. Errors: kTimeout, which names the client;
// kCancelled when the metaserver stops.
class ClientCalls {
 public:
  // The result of one attempt to send a request.
  struct Ending {
    explicit Ending(EventLoop& loop) : changed(loop) {}
    bool succeeded() const { return status && *status; }
    std::optional<Status> status;  // empty until the attempt has ended
    WaitList changed;
  };
  using Outcome = std::shared_ptr<Ending>;

  ClientCalls(Background& background, Driver& driver, Sessions& sessions, Leases& leases, const ClientKeys& keys)
      : background_(background), driver_(driver), sessions_(sessions), leases_(leases), keys_(keys) {}

  // Sends a request that makes the client flush its buffered changes, and waits for it. A client with a read-only key
  // is not asked. `request` must outlive the call. `attempt`, if given, keeps the attempt that is under way at the
  // deadline, so that the next call continues to wait for it.
  Task<Status> WriteOut(SessionId id, pb::Method method, const Message* request, SteadyTime deadline,
                        Outcome* attempt = nullptr);
  // Sends the request once, without waiting for the answer. Does nothing if the client is disconnected.
  void Notify(const Session& session, pb::Method method, const Message& request);

 private:
  // Starts one attempt to send `request` to the client. Returns null if the client can't be asked now.
  Outcome Begin(Session& session, pb::Method method, const Message& request);
  Task<void> AwaitEnding(Outcome outcome, SteadyTime deadline);
  Task<void> Await(PendingReply pending, Outcome outcome);

  Background& background_;
  Driver& driver_;
  Sessions& sessions_;
  Leases& leases_;
  const ClientKeys& keys_;
};

}  // namespace shoal::meta
