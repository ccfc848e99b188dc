// EarlyCalls: tells the metaserver of operations that were answered before it has done them.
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

// An operation comes with how all inodes are that it has changed. The metaserver's answer is compared with that; should
// they differ, what was known here is forgotten and asked for. Owner: AsyncOperations; lives on the engine's loop.
//
// After the leases were lost, the metaserver refuses what might undo the work of others. A change of attributes is then
// sent once more if others have left those attributes alone. Whatever else is refused is a loss: whoever asked has his
// answer already, so it goes to the log, the metrics and the next syncs.
class EarlyCalls {
 public:
  EarlyCalls(Core& core, LeaseKeeper& leases) : core_(core), leases_(leases), reviewed_(core.loop) {}

  void OnLoss(std::function<void()> lost) { lost_ = std::move(lost); }
  // Ends when it is known of all refusals so far whether they are losses.
  Task<void> Reviewed();
  bool IsReviewing() const { return !reviews_.empty(); }
  // Whether a change of the inode's attributes, or of a name in it, was lost since the last question.
  bool TakeLoss(InodeId inode) { return !unheard_.empty() && unheard_.erase(inode) > 0; }
  static Status Loss() {
    return Fail(ErrorCode::kIo, "a change that was reported as done was refused later: see the log");
  }
  bool HasLost() const { return has_lost_; }

  // Sends it, done at `now`; nobody waits for the answer. `before`: the inode whose attributes it changes.
  template <typename Response, typename Request>
  void Tell(pb::Method method, Request request, const Cred& cred, int64_t now, std::vector<Attr> foreseen,
            Attr before = {}) {
    Begin(request, now);
    core_.tasks.Spawn(TellOne<Response>(method, std::move(request), cred, std::move(foreseen), std::move(before)));
    core_.session.SendNow();
  }
  // The same for somebody who needs the answer: Begin, Call, and Session::SendNow.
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
      if constexpr (std::is_same_v<Request, pb::SymlinkRequest>) {  // an older successor chooses the number itself
        if (response->attr().inode() != request->inode())
          std::ranges::for_each(foreseen, [this](auto& a) { Forget(a); });
      }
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
  // Both: whether the change has been made after all.
  Task<bool> WasRenamed(const Refusal& refusal);
  template <typename Request>
  Task<bool> ChangeAgain(const Refusal& refusal);
  void Lose(const Refusal& refusal);
  void Forget(const Attr& foreseen);

  Core& core_;
  LeaseKeeper& leases_;
  bool has_lost_ = false;
  std::function<void()> lost_;
  std::deque<Refusal> reviews_;  // in the order of the calls; the first is under way
  WaitList reviewed_;
  std::unordered_set<InodeId> unheard_;
};

}  // namespace shoal::client
