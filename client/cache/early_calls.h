// EarlyCalls: tells the metaserver of operations that were answered before it has done them.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "client/cache/lease_keeper.h"
#include "client/session/key_user.h"

namespace shoal::client {

// An operation comes with how all inodes are that it has changed. The metaserver's answer is compared with that; should
// they differ, what was known here is forgotten and asked for. Owner: EarlyOperations; lives on the engine's loop.
// Errors go to the log and to the metrics: whoever asked has his answer already.
class EarlyCalls {
 public:
  EarlyCalls(Core& core, LeaseKeeper& leases) : core_(core), leases_(leases) {}

  // Sends it, done at `now`; nobody waits for the answer.
  template <typename Response, typename Request>
  void Tell(pb::Method method, Request request, const Cred& cred, int64_t now, std::vector<Attr> foreseen) {
    Begin(request, now);
    core_.tasks.Spawn(TellOne<Response>(method, std::move(request), cred, std::move(foreseen)));
    core_.session.SendNow();
  }
  // The same for somebody who needs the answer: Begin, Call, and Session::SendNow.
  template <typename Request>
  void Begin(Request& request, int64_t now) {
    request.mutable_caller()->set_now_ns(now);
    bool patient = true;
    if constexpr (requires { request.first_chunk(); }) patient = !request.first_chunk();
    request.mutable_caller()->set_patient(patient);
    core_.early_calls.Add();
  }
  template <typename Response, typename Request>
  Task<Result<Response>> Call(pb::Method method, Request* request, const Cred* cred, std::vector<Attr> foreseen) {
    const uint64_t losses = core_.session.losses();
    Result<Response> response = co_await core_.session.Call<Response>(method, *request, *cred, CallKind::kEarly);
    if (response) {
      for (const pb::Attr* told : AttrsIn(&*response)) Compare(foreseen, *told);
    } else {
      Failed(method, response.error(), losses != core_.session.losses(), foreseen);
    }
    co_return response;
  }

 private:
  template <typename Response, typename Request>
  Task<void> TellOne(pb::Method method, Request request, Cred cred, std::vector<Attr> foreseen) {
    Result<Response> response = co_await Call<Response>(method, &request, &cred, std::move(foreseen));
  }
  void Compare(const std::vector<Attr>& foreseen, const pb::Attr& told);
  void CompareOne(const Attr& foreseen, Attr told);
  void Failed(pb::Method method, const Error& error, bool leases_lost, const std::vector<Attr>& foreseen);
  void Forget(const Attr& foreseen);

  Core& core_;
  LeaseKeeper& leases_;
};

}  // namespace shoal::client
