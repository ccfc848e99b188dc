// HandIn: what a power cut of the metaserver took, brought back by the sessions that live on.
#pragma once

#include <deque>
#include <memory>
#include <unordered_set>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "common/proto/meta.pb.h"
#include "metaserver/db/gaps.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/file_system.h"

namespace shoal::pb {
class StandbyStatusResponse;
}

namespace shoal::meta {

class Sessions;
struct Session;

// What was answered is in the operating system at once, and on the disk at most two seconds later. Every client keeps
// its changing requests with their answers until it is told that they are durable. When this metaserver starts with a
// state that lacks some of them, the sessions hand in what they keep (HAND_IN), and it is executed again in the order
// of its transactions, with the same ids and times (Recipe), before anything new is served: those requests wait here.
//
// Each start leaves a gap in the transaction numbers: those in (above, the first of this run) were given and lost.
// Whoever has heard of one (a session or a chunkserver that comes back) proves that something is missing. Requests are
// held until all sessions of before are back, or none has come for options.hand_in_wait (hand_in_wait_missing once
// something is known to be missing) and twice the clients' jitter. Time in which this thread was stalled does not
// count. What a session hands in later is executed then, as well as it goes.
// After a take-over a session that is not back is waited for until its client trusts its caches no more: that one may
// not even know of the take-over.
//
// The slots say what the state has already, so nothing is done twice, however often it is handed in. Until the hand-in
// has ended every batch records where the state ended (CommitRecord.hand_in_above): should the metaserver be killed
// meanwhile, the next one begins there. Owner: Core; namespace thread.
class HandIn final : public Component, CoreContext {
 public:
  // It begins above FileSystem::hand_in_above: where the state ended, or ended when an earlier hand-in was interrupted.
  HandIn(const CoreContext& context, Sessions& sessions);
  ~HandIn() override;
  // Registers HAND_IN.
  void Register() override;
  // The sessions of before are known. `took_over`: another metaserver has served until a moment ago.
  void Begin(bool took_over);
  // What is held is dropped; nothing is executed any more.
  void Interrupt() override;

  // Requests are held.
  bool holding() const { return phase_ != Phase::kOver && phase_ != Phase::kStopped; }
  bool Holds(pb::Method method) const;
  // `go` is called when it is over.
  void Hold(std::move_only_function<void()> go) { held_.push_back(std::move(go)); }
  Task<void> WaitUntilOver();
  // Returns whether a session from before the start is not back yet, or has more lost changes to replay.
  bool Awaits(SessionId session) const { return waiting_.contains(session); }

  // Who is waited for after a take-over, and for how much longer.
  void Fill(pb::StandbyStatusResponse* status) const;

  TxnId above() const { return above_; }
  // What may be called durable: nothing of this run before what was handed in is.
  TxnId Durable() const;
  // A transaction that is neither in the state nor was given by this run.
  bool Missing(uint64_t txn) const;
  // An error where `durable`, which somebody was told to be durable, is not of this state: it is an older copy.
  Status CheckDurable(const std::string& who, uint64_t durable) const;

  // Somebody has heard of this transaction.
  void Seen(uint64_t txn);
  // Whether the state may lack a client's last kept transaction. If so, sets hand_in_above and hand_in_below.
  bool FillMissing(uint64_t kept, pb::OpenSessionResponse& response) const;
  // A session is back; the answer says what it must hand in, if anything.
  void SessionResumed(Session& session, const pb::OpenSessionRequest& request, pb::OpenSessionResponse& response);

 private:
  enum class Phase { kWaiting, kExecuting, kOver, kStopped };
  struct Entry {
    SessionId session;
    pb::HandedIn done;
  };
  Task<Result<TxnId>> Take(CallInfo info, const pb::HandInRequest& request, pb::HandInResponse& response);
  Task<Result<TxnId>> TakeLate(const pb::HandInRequest* request);
  void SessionGone(SessionId session);
  // Goes on when nobody has to be waited for any more.
  void Check();
  Duration TrustLeft(SessionId id) const;
  Task<void> RecordGap();
  Task<void> ExecuteAll();
  Task<TxnId> ExecuteOne(SessionId session, const pb::HandedIn* done, SteadyTime until);
  Task<void> Finish();
  void Over();
  Task<void> ReleaseHeld();

  Sessions& sessions_;
  const TxnId above_;
  Gaps gaps_;
  Phase phase_ = Phase::kWaiting;
  SteadyTime checked_{};  // 0: it has not begun
  Duration quiet_{};      // from the last arrival until then
  bool missing_ = false, took_over_ = false;
  bool gave_up_ = false;                   // a session has ended while it was waited for
  std::unordered_set<SessionId> waiting_;  // sessions that are not back, or have more to hand in
  std::vector<Entry> entries_;
  std::deque<std::move_only_function<void()>> held_;
  bool releasing_ = false;  // one of those is being served
  TxnId last_;              // of what was executed again
  std::unique_ptr<EventLoop::Timer> timer_;
  WaitList over_;
  Counter& handed_in_;
  Counter& failed_;
};

}  // namespace shoal::meta
