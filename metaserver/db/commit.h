// The commit seam: every change of the metaserver passes through it, in order, as one atomic batch each.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <utility>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/commit_sink.h"

namespace shoal::meta {

// How far a batch has come. kLogged: in the operating system (survives the death of the process). kDurable: on
// the disk (survives power loss). With standbys: on each member in sync.
enum class CommitLevel { kLogged, kDurable };

// Takes batches with rising transaction numbers, gives all that came in one round of the loop to its sink as one (group
// commit), and tells those who wait how far they have come. Owner: Core. All functions are called on the loop. A
// failure of the sink is final: from then on every wait fails with its error.
class Commit {
 public:
  // `last`: where the state ends. The first number given is `step` + 1 above it: none that was given before, and lost
  // in a power cut, is given again.
  Commit(EventLoop& loop, CommitSink& sink, TxnId last, uint64_t step = 0);
  ~Commit();  // Stop
  // Has the sink write what is queued, and stops it. Waiters that are left fail with kCancelled.
  void Stop();

  // Numbers are given by Next() and submitted in that order, at once. `patient`: unless somebody waits for it, it is
  // written when nothing has come for 2 ms, and after 8 ms at the latest.
  TxnId Next() const { return TxnId(submitted_.value + 1); }
  void Submit(TxnId txn, const leveldb::WriteBatch& batch, bool patient = false);
  // Somebody waits for what was submitted.
  void Hurry() {
    if (flusher_) loop_.ResumeSoon(std::exchange(flusher_, {}));
  }

  // Where the state ended when this began, and the first number that it gives.
  TxnId recovered() const { return recovered_; }
  TxnId first() const { return TxnId(first_.value + 1); }
  TxnId submitted() const { return submitted_; }
  TxnId logged() const { return logged_; }
  TxnId durable() const { return durable_; }
  // Whether the sink has something that it has not logged yet.
  bool IsWriting() const { return logged_ < flushed_; }
  // What is submitted and not durable yet.
  uint64_t unsynced_operations() const { return submitted_.value - durable_.value; }
  uint64_t unsynced_bytes() const { return submitted_bytes_ - durable_bytes_; }
  // Why nothing can be written any more; ok while all is well.
  const Status& health() const { return health_; }
  // Nothing may be written any more, for this reason: as after a failed write.
  void Refuse(const Error& why) { Failed(why); }

  // Ends when `txn` has come that far. Ready at once when it has.
  Task<Status> Wait(TxnId txn, CommitLevel level);
  // Without a coroutine: `done` is called on the loop, at once when it has come that far. `patient`: see Submit.
  void WhenReached(TxnId txn, CommitLevel level, std::move_only_function<void(const Status&)> done,
                   bool patient = false);
  // Called on the loop after each step forward, before the waiters.
  void OnLogged(std::function<void(TxnId)> callback) { on_logged_ = std::move(callback); }
  // Called on the loop, once, when nothing can be written any more; not when a primary only leads no longer.
  void OnFailed(std::function<void(const Error&)> callback) { on_failed_ = std::move(callback); }

 private:
  struct Waiter {
    TxnId txn;
    std::move_only_function<void(const Status&)> done;
  };
  static task_internal::Detached FlushLoop(Commit* self, std::shared_ptr<bool> alive);
  void AwaitMore(SteadyTime latest);
  void Flush();
  void StepLogged(TxnId txn);
  void StepDurable(TxnId txn);
  void Failed(const Error& error);
  static void Insert(std::deque<Waiter>& waiters, Waiter waiter);
  static void Release(std::deque<Waiter>& waiters, TxnId reached);

  EventLoop& loop_;
  CommitSink& sink_;
  const TxnId recovered_;
  const TxnId first_;  // all up to it is durable from before

  TxnId submitted_, flushed_, logged_, durable_;
  uint64_t submitted_bytes_ = 0, durable_bytes_ = 0;  // of batches
  // How many bytes there were up to a transaction, for those not durable.
  std::deque<std::pair<TxnId, uint64_t>> marks_;
  Status health_;
  std::deque<Waiter> logged_waiters_, durable_waiters_;
  std::function<void(TxnId)> on_logged_;
  std::function<void(const Error&)> on_failed_;
  bool stopped_ = false;
  std::coroutine_handle<> flusher_;  // waits until something is to be written
  std::unique_ptr<EventLoop::Timer> patience_;
  SteadyTime last_patient_;
  std::unique_ptr<leveldb::WriteBatch> queue_;  // all that wait, one after the other
  std::shared_ptr<bool> alive_;                 // the flusher may outlive this object
};

}  // namespace shoal::meta
