#include "metaserver/sessions/client_calls.h"

#include <fmt/format.h>

#include "common/base/printable.h"

namespace shoal::meta {
namespace {

constexpr Duration kClientCallTime = 60s;
constexpr Duration kAfterRefusal = 10ms;
constexpr Duration kLookAtSession = 100ms;

}  // namespace

Task<Status> ClientCalls::WriteOut(SessionId id, pb::Method method, const Message* request, SteadyTime deadline,
                                   Outcome* attempt) {
  Outcome own;
  Outcome& outcome = attempt ? *attempt : own;
  while (Session* session = sessions_.Find(id)) {
    if (keys_.IsReadOnly(*session)) break;
    if (outcome && outcome->succeeded()) break;
    if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    if (Now() >= deadline) {
      co_return Fail(ErrorCode::kTimeout,
                     fmt::format("the client {} did not write out its data in time: see 'shoal clients'",
                                 Printable(session->name)));
    }
    if (outcome && outcome->status) {
      outcome = nullptr;
      co_await background_.loop().Sleep(kAfterRefusal);
      continue;
    }
    // Evict a client that seems to have exited only if it has no open files. Otherwise it may merely be cut off from
    // the metaserver, and can keep writing until its session times out.
    if (session->opens.empty() && leases_.HasExited(id)) sessions_.Evict(id, "its process exited");
    else if (!outcome) outcome = Begin(*session, method, *request);
    co_await AwaitEnding(outcome, deadline);
  }
  co_return Status();
}

// Waits until the call to a client (`outcome`) ends, but for at most kLookAtSession and not beyond `deadline`. Each
// call has its own wait list, so that one client's answer doesn't wake those who wait for other clients.
Task<void> ClientCalls::AwaitEnding(Outcome outcome, SteadyTime deadline) {
  if (!outcome) outcome = std::make_shared<Ending>(background_.loop());
  if (outcome->status) co_return;
  WaitList& changed = outcome->changed;
  const Duration pause = std::min<Duration>(deadline - Now(), kLookAtSession);
  const auto alarm = background_.loop().RunAfter(pause, [&changed] { changed.WakeAll(); });
  co_await changed.Wait();
}

ClientCalls::Outcome ClientCalls::Begin(Session& session, pb::Method method, const Message& request) {
  if (!session.resumed || session.ending) return nullptr;
  const std::shared_ptr<Connection> connection = session.connection.lock();
  if (!connection || connection->closed()) return nullptr;
  auto outcome = std::make_shared<Ending>(background_.loop());
  driver_.Spawn(Await(connection->Call(method, request, Payload(), kClientCallTime), outcome));
  return outcome;
}

void ClientCalls::Notify(const Session& session, pb::Method method, const Message& request) {
  const std::shared_ptr<Connection> connection = session.connection.lock();
  if (!connection || background_.stopping()) return;
  driver_.Spawn(Await(connection->Call(method, request, Payload(), 1s), nullptr));
}

Task<void> ClientCalls::Await(PendingReply pending, Outcome outcome) {
  const Result<Reply> reply = co_await pending;
  if (!outcome) co_return;
  if (reply) outcome->status.emplace();
  else outcome->status.emplace(Fail(reply.error()));
  outcome->changed.WakeAll();
}

}  // namespace shoal::meta
