// ClientCalls: requests that a client must not miss.
#pragma once

#include <memory>
#include <optional>

#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Each call is repeated, over reconnections too, until the client has done it or its session is gone. Owner:
// AreaService; namespace thread. Errors: kTimeout, which names the client; kCancelled when the metaserver stops.
class ClientCalls {
 public:
  // Of one attempt.
  struct Ending {
    explicit Ending(EventLoop& loop) : changed(loop) {}
    bool succeeded() const { return status && *status; }
    std::optional<Status> status;  // empty until it has ended
    WaitList changed;
  };
  using Outcome = std::shared_ptr<Ending>;

  ClientCalls(Background& background, Driver& driver, Commit& commit, Sessions& sessions, Leases& leases,
              const AreaTable& areas)
      : background_(background),
        driver_(driver),
        commit_(commit),
        sessions_(sessions),
        leases_(leases),
        areas_(areas) {}

  // A request that makes the client write out. One that knows no areas instead stops answering early, and gives up the
  // leases of its open files. `request` lives until the end. `attempt`, if given, keeps the attempt that is under way
  // at the deadline, so that the next call goes on waiting for it.
  Task<Status> WriteOut(SessionId id, pb::Method method, const Message* request, SteadyTime deadline,
                        Outcome* attempt = nullptr);
  // One attempt, whose answer nobody awaits.
  void Notify(const Session& session, pb::Method method, const Message& request);

 private:
  // Null: it can't be asked now.
  Outcome Begin(Session& session, pb::Method method, const Message& request);
  Task<void> AwaitEnding(Outcome outcome, SteadyTime deadline);
  Task<void> Await(PendingReply pending, Outcome outcome);
  Task<void> RecallOpen(SessionId id, Outcome outcome);

  Background& background_;
  Driver& driver_;
  Commit& commit_;
  Sessions& sessions_;
  Leases& leases_;
  const AreaTable& areas_;
};

}  // namespace shoal::meta
