// EarlyCalls: sends the metaserver the operations that the client has already reported to the program as done.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "client/cache/lease_keeper.h"
#include "client/session/key_user.h"

namespace shoal::client {

// Sends asynchronous operations, each with the predicted attributes of the inodes that it changes. If the metaserver's
// answer differs from the prediction, the cached state is dropped. Owned by AsyncOperations and used on the engine's
// loop.
//
// After the client has lost its leases, the metaserver refuses operations that might undo other clients' work. A
// refused attribute change is resent if nobody else has changed those attributes. Any other refused change is lost,
// unless it turns out to be in effect already. The program already has its answer, so the loss is reported in the log,
// the metrics and later syncs.
class EarlyCalls {
 public:
  EarlyCalls(Core& core, LeaseKeeper& leases) : core_(core), leases_(leases), reviewed_(core.loop) {}

  void OnLoss(std::function<void()> lost) { lost_ = std::move(lost); }
  // Waits until each asynchronous operation that the metaserver has refused so far has either turned out to be done or
  // been recorded as lost.
  Task<void> Reviewed();
  bool IsReviewing() const { return !reviews_.empty(); }
  // Returns whether a change to the inode's attributes, or to a name in it, was reported to the program as done and
  // then failed. Returns true only once for such failures.
  bool TakeLoss(InodeId inode) { return !unheard_.empty() && unheard_.erase(inode) > 0; }
  static Status Loss() {
    return Fail(ErrorCode::kIo, "a change that was reported as done was refused later: see the log");
  }
  bool HasLost() const { return has_lost_; }

  // Sends `request` in the background. `now` is the operation's timestamp, and `foreseen` the predicted attributes of
  // the inodes that it changes. For an attribute change, `before` holds the inode's previous attributes.
  template <typename Response, typename Request>
  void Tell(pb::Method method, Request request, const Cred& cred, int64_t now, std::vector<Attr> foreseen,
            Attr before = {}) {
    Begin(request, now);
    core_.tasks.Spawn(TellOne<Response>(method, std::move(request), cred, std::move(foreseen), std::move(before)));
    core_.session.SendNow();
  }
  // Stamps `request` as an operation that was reported to the program as done at `now`. A caller that needs the
  // metaserver's answer uses Begin, Call and Session::SendNow instead of Tell.
  template <typename Request>
  void Begin(Request& request, int64_t now) {
    request.mutable_caller()->set_now_ns(now);
    bool patient = true;
    if constexpr (requires { request.first_chunk(); }) patient = !request.first_chunk() || core_.files_stream;
    request.mutable_caller()->set_patient(patient);
    core_.early_calls.Add();
  }
  template <typename Response, typename Request>
  Task<Result<Response>> Call(pb::Method method, Request* request, const Cred* cred, std::vector<Attr> foreseen,
                              const Attr* before = nullptr) {
    const uint64_t losses = core_.session.losses();
    Result<Response> response = co_await core_.session.Call<Response>(method, *request, *cred, CallKind::kEarly);
    if (response) {
      for (const pb::Attr* told : AttrsIn(&*response)) Compare(foreseen, *told);
    } else {
      Failed(method, *request, *cred, response.error(), losses != core_.session.losses(), foreseen, before);
    }
    co_return response;
  }

 private:
  struct Refusal {
    pb::Method method;
    std::string request;
    Cred cred;
    Error error;
    std::vector<Attr> foreseen;
    Attr before;
  };
  template <typename Response, typename Request>
  Task<void> TellOne(pb::Method method, Request request, Cred cred, std::vector<Attr> foreseen, Attr before) {
    Result<Response> response = co_await Call<Response>(method, &request, &cred, std::move(foreseen), &before);
  }
  void Compare(const std::vector<Attr>& foreseen, const pb::Attr& told);
  void CompareOne(const Attr& foreseen, Attr told);
  void Failed(pb::Method method, const google::protobuf::MessageLite& request, const Cred& cred, const Error& error,
              bool leases_lost, const std::vector<Attr>& foreseen, const Attr* before);
  Task<void> Review();
  // For an operation that the metaserver has refused, WasRenamed checks whether it was executed earlier, and
  // ChangeAgain resends it if that is safe. Both return whether the change is now in effect.
  Task<bool> WasRenamed(const Refusal& refusal);
  template <typename Request>
  Task<bool> ChangeAgain(const Refusal& refusal);
  void Lose(const Refusal& refusal);
  void Forget(const Attr& foreseen);

  Core& core_;
  LeaseKeeper& leases_;
  bool has_lost_ = false;
  std::function<void()> lost_;
  std::deque<Refusal> reviews_;  // refused operations to be checked, in order; the first is being checked
  WaitList reviewed_;
  std::unordered_set<InodeId> unheard_;
};

}  // namespace shoal::client
