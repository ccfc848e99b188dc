// The driver: runs operations over Views, and answers requests with what they made.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "common/base/event_loop.h"
#include "common/base/function_ref.h"
#include "common/base/metrics.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/commit.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/busy_table.h"
#include "metaserver/txn/call.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/environment.h"
#include "metaserver/txn/gate.h"
#include "metaserver/txn/session_table.h"
#include "metaserver/txn/turns.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

enum class OpKind {
  kRead,      // changes nothing
  kMutation,  // remembered by (slot, sequence) when the caller gives a sequence
};

// Runs every operation: admission (gate.h), idempotency, attempts (fetch what is cold, wait, run again), one batch per
// success, answers when logged, metrics by method. Owner: Core. Namespace thread.
class Driver final : public Component {
 public:
  // `tasks`: all that Stop waits for.
  Driver(const Environment& env, Dispatcher& dispatcher, const View::Sources& sources, Applier& applier,
         TaskGroup& tasks);
  ~Driver() override;
  // Both before the first operation.
  void SetGate(Gate* gate) { gate_ = gate; }
  void SetCounter(CallCounter* counter) { counter_ = counter; }
  // Parts of every operation that changes something (View::MarkWritten too), whatever its origin. They run last, and
  // add the records that follow from the others.
  void AddTrigger(std::function<Status(View&)> trigger) { triggers_.push_back(std::move(trigger)); }
  // Refuses new requests, ends those that wait, and returns when none is left.
  Task<void> Stop() override;

  // Registers a method that is one operation: Status Run(View&, const Request&, Response&), a plain function. Its
  // request has a `caller` of a live session.
  template <typename Req, typename Resp>
  void On(pb::Method method, OpKind kind, Status (*run)(View&, const Req&, Resp&)) {
    Add(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(run)>>(run));
  }
  // Same, a plain function that is given an object (which lives until the driver has stopped).
  template <typename Req, typename Resp, typename Object>
  void On(pb::Method method, OpKind kind, const Object* object,
          Status (*run)(const Object&, View&, const Req&, Resp&)) {
    auto bound = [object, run](View& view, const Req& request, Resp& response) {
      return run(*object, view, request, response);
    };
    Add(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(bound)>>(bound));
  }
  // Same, a member of such an object.
  template <typename Req, typename Resp, typename Object>
  void On(pb::Method method, OpKind kind, Object* object, Status (Object::*run)(View&, const Req&, Resp&)) {
    auto bound = [object, run](View& view, const Req& request, Resp& response) {
      return (object->*run)(view, request, response);
    };
    Add(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(bound)>>(bound));
  }
  // Registers a method that takes several steps: a coroutine that runs operations with Execute. Never remembered, so
  // it must be harmless when run twice. Returns the transaction that its answer rests on. Object, request and response
  // outlive it. Where the request has a `caller`, it must be of a live session.
  template <typename Req, typename Resp, typename Object>
  void OnTask(pb::Method method, Object* object, Task<Result<TxnId>> (Object::*run)(CallInfo, const Req&, Resp&)) {
    auto bound = [object, run](CallInfo info, const Req& request, Resp& response) {
      return (object->*run)(std::move(info), request, response);
    };
    Add(method, std::make_unique<TypedTask<Req, Resp, decltype(bound)>>(bound));
  }
  // Same, a plain function that is given the object.
  template <typename Req, typename Resp, typename Object>
  void OnTask(pb::Method method, const Object* object, Task<Result<TxnId>> (*run)(const Object&, const Req&, Resp&)) {
    auto bound = [object, run](const CallInfo&, const Req& request, Resp& response) {
      return run(*object, request, response);
    };
    Add(method, std::make_unique<TypedTask<Req, Resp, decltype(bound)>>(bound));
  }

  // Runs an operation of the metaserver itself, as root, in one batch; ends when the batch has come to `level`.
  // `run` may be run several times.
  Task<Result<TxnId>> Execute(FunctionRef<Status(View&)> run, CommitLevel level = CommitLevel::kLogged,
                              std::optional<SteadyTime> deadline = std::nullopt);
  // The same for a report, which changes nothing. It also succeeds when what it has read can't be written any more, as
  // reports are needed most then.
  Task<Status> Inspect(FunctionRef<Status(View&)> run);
  // An operation that only reads one record, and gives a copy. Nothing: there is none.
  template <typename T>
  Task<Result<std::optional<T>>> Read(Key key) {
    std::optional<T> copy;
    auto read = [&](View& view) -> Status {
      TRY_ASSIGN(const T* record, view.Get<T>(key));
      if (record) copy = *record;
      return {};
    };
    CO_TRY(co_await Execute(read));
    co_return std::move(copy);
  }
  // As Execute, for one of many batches in a row: it ends in the turn after its batch was submitted. The caller waits
  // for the commit after a bounded number of them, and before it tells anybody.
  Task<Result<TxnId>> Submit(FunctionRef<Status(View&)> run) {
    return ExecuteAs(Origin::kInternal, &root_, run, std::nullopt, SteadyTime::max());
  }
  // As Submit, but checks the permissions of `caller`, and first recalls the clients' leases on the inodes that change.
  // `caller` has no session, so it is given no lease. It must outlive the task.
  Task<Result<TxnId>> SubmitFor(const pb::Caller* caller, FunctionRef<Status(View&)> run) {
    return ExecuteAs(Origin::kOnBehalf, caller, run, std::nullopt, SteadyTime::max());
  }

  // Makes a slot of Session::slots known, if there are such a session and slot.
  Task<Status> LoadSlot(SessionId id, uint32_t number);

  // For tests and for the few that have a Caller but no request: as a client's request, without a network.
  // `response` gets the serialized answer. Uses the slot when caller.sequence() is not 0.
  Task<Result<TxnId>> Run(pb::Method method, std::string request, std::string* response);

  // The same for a caller that is not one of the Core's own tasks: Stop waits for it.
  Task<Result<TxnId>> RunCounted(pb::Method method, std::string request, std::string* response);

  // What a session's request did, once more after a power cut (hand_in.h): with the same ids and time. Nothing is done
  // when the state has it. Returns its transaction (0: there was nothing to do). Errors: it can't be done, or ended
  // differently (kStale): what could be done was. `done` lives until the end.
  Task<Result<TxnId>> Again(SessionId session, const pb::HandedIn* done, SteadyTime deadline);

  // Spawns background work that Stop waits for.
  void Spawn(Task<void> task) { tasks_.Spawn(std::move(task)); }
  bool stopping() const { return stopping_; }
  EventLoop& loop() const { return env_.loop; }
  Turns& turns() { return turns_; }

  // One method's numbers.
  struct MethodStats {
    Counter* calls;
    Counter* errors;
    Histogram* latency;
  };
  MethodStats& method_stats(pb::Method method);
  // An empty request of this method; null: it is not registered.
  std::unique_ptr<Call> NewCall(pb::Method method) const;

 private:
  // A registered method that is one operation.
  struct Operation {
    OpKind kind;
    std::unique_ptr<OpCall> call;
    MethodStats stats;
  };
  // One that takes several steps.
  struct StepsMethod {
    std::unique_ptr<TaskCall> call;
    MethodStats stats;
  };
  // One request for an operation on its way.
  struct Execution {
    Execution(Operation* of, Origin origin, pb::Method method)
        : operation(of), call(of->call->New()), applicant{origin, method, call.get()} {}
    Operation* operation;
    std::unique_ptr<OpCall> call;
    Applicant applicant;
    const pb::Caller& caller() const { return *call->caller(); }
    std::optional<Request> request;
    SteadyTime start = std::chrono::steady_clock::now(), deadline;
    bool remembered = false;  // uses its slot
    bool replayed = false;    // `serialized` is the remembered answer
    std::string serialized;   // the answer, where remembered
    Status status;
    TxnId txn;  // what the answer rests on
    bool durable = false;
    bool read_failed = false;  // see View::GetOptional
    bool superseded = false;   // its slot has answered a later request
  };
  enum class SlotStep { kRun, kDone, kJoin, kLoad };

  void Add(pb::Method method, OpKind kind, std::unique_ptr<OpCall> call);
  void Add(pb::Method method, std::unique_ptr<TaskCall> call);

  void Finish(MethodStats& stats, SteadyTime start, bool ok);

  void HandleSteps(StepsMethod* method, Request request);
  Task<void> ServeSteps(StepsMethod* method, Request request);
  // Without a network.
  Task<Result<TxnId>> RunSteps(StepsMethod* method, Applicant applicant, std::string request, std::string* response);

  void HandleRequest(Operation* operation, Request request);
  // The next step towards the slot: kRun (it is ours), kDone (the answer is there), or what to wait for.
  SlotStep TakeSlot(Execution& x);
  SlotState* FindSlot(Session& session, uint32_t number);  // null: it must be loaded
  void LeaveSlot(Execution& x);
  bool MustWaitForTurn(const Applicant& applicant) const;
  bool IsAnsweredEarly(const pb::Caller& caller) const;
  // What every attempt is, whatever its origin. If that succeeds and the view is not abandoned, it may be applied.
  Status Attempt(const Applicant& applicant, View& view, FunctionRef<Status(View&)> run);
  // One attempt of a request; false: abandoned, and `needs` says for what.
  bool TryCall(Execution& x, Needs* needs);
  Task<Result<TxnId>> ExecuteAs(Origin origin, const pb::Caller* caller, FunctionRef<Status(View&)> run,
                                std::optional<CommitLevel> level, SteadyTime deadline);
  // Adds what the client needs to have it executed again.
  void AddRecipe(const View& view, std::string* response);
  Task<Status> Prepare(Needs needs, SteadyTime deadline, bool* read_failed);
  Task<void> RunPrerequisites(std::optional<InodeId> busy, Prerequisite prerequisite,
                              std::shared_ptr<OneShot<Status>> ended);
  // From the slot to the end.
  Task<void> Drive(Execution* x);
  Task<void> ServeSlowly(std::unique_ptr<Execution> x);
  Task<void> ServeAgain(std::unique_ptr<Execution> x, Needs needs);  // after an abandoned first attempt
  void Answer(std::unique_ptr<Execution> x);
  CommitLevel LevelOf(const Execution& x) const;
  static void Send(Execution& x, const Status& reached);

  const Environment& env_;
  Dispatcher& dispatcher_;
  const View::Sources sources_;
  Applier& applier_;
  TaskGroup& tasks_;
  Gate* gate_ = nullptr;
  CallCounter* counter_ = nullptr;
  std::vector<std::function<Status(View&)>> triggers_;
  Turns turns_;
  std::unordered_map<int, std::unique_ptr<Operation>> operations_;
  std::unordered_map<int, std::unique_ptr<StepsMethod>> steps_;
  std::unordered_map<int, MethodStats> stats_;
  pb::Caller root_;
  pb::AnyResponse recipe_;  // reused
  bool stopping_ = false;
};

}  // namespace shoal::meta
