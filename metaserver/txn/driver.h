// Driver: runs metadata operations, commits their changes, and answers the requests.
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
  kMutation,  // may change metadata; if the request has a sequence number, its reply is saved for retries
};

// Runs every metadata operation. It applies the admission checks (gate.h), and answers a retried request from the saved
// reply. If an operation needs an uncached record or must wait, the driver fetches or waits, and runs it again from the
// start. The changes of the successful run are committed as one atomic batch, and the reply is sent once that batch is
// in the log. Also keeps metrics for each RPC method. Owner: Core. Namespace thread.
class Driver final : public Component {
 public:
  // Stop waits for all coroutines in `tasks`.
  Driver(const Environment& env, Dispatcher& dispatcher, const View::Sources& sources, Applier& applier,
         TaskGroup& tasks);
  ~Driver() override;
  // Call both of these before the first operation runs.
  void SetGate(Gate* gate) { gate_ = gate; }
  void SetCounter(CallCounter* counter) { counter_ = counter; }
  // Registers a function that runs at the end of every operation that changes a record or calls View::MarkWritten,
  // including the metaserver's own operations. It can add records that are derived from the operation's changes.
  void AddTrigger(std::function<Status(View&)> trigger) { triggers_.push_back(std::move(trigger)); }
  // Makes new and waiting requests fail, and returns when all requests and background tasks have ended.
  Task<void> Stop() override;

  // Registers the plain function `run` as the handler of an RPC method that is a single metadata operation. If the
  // request has a `caller` field, that must name a live session.
  template <typename Req, typename Resp>
  void On(pb::Method method, OpKind kind, Status (*run)(View&, const Req&, Resp&)) {
    Add(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(run)>>(run));
  }
  // Registers a single-operation RPC method whose handler is a plain function that also receives `object`. The object
  // must live until the driver has stopped.
  template <typename Req, typename Resp, typename Object>
  void On(pb::Method method, OpKind kind, const Object* object,
          Status (*run)(const Object&, View&, const Req&, Resp&)) {
    auto bound = [object, run](View& view, const Req& request, Resp& response) {
      return run(*object, view, request, response);
    };
    Add(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(bound)>>(bound));
  }
  // Registers a single-operation RPC method whose handler is a member function of `object`. The object must live until
  // the driver has stopped.
  template <typename Req, typename Resp, typename Object>
  void On(pb::Method method, OpKind kind, Object* object, Status (Object::*run)(View&, const Req&, Resp&)) {
    auto bound = [object, run](View& view, const Req& request, Resp& response) {
      return (object->*run)(view, request, response);
    };
    Add(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(bound)>>(bound));
  }
  // Registers an RPC method that takes several steps. Its handler is a coroutine that runs operations with Execute, and
  // returns the transaction on which its reply depends. The reply is not saved for retries, so the handler must be safe
  // to run twice. The object, request and response outlive the coroutine. If the request has a `caller`, that must name
  // a live session.
  template <typename Req, typename Resp, typename Object>
  void OnTask(pb::Method method, Object* object, Task<Result<TxnId>> (Object::*run)(CallInfo, const Req&, Resp&)) {
    auto bound = [object, run](CallInfo info, const Req& request, Resp& response) {
      return (object->*run)(std::move(info), request, response);
    };
    Add(method, std::make_unique<TypedTask<Req, Resp, decltype(bound)>>(bound));
  }
  // Registers a multi-step RPC method whose handler is a plain coroutine function that receives `object`.
  template <typename Req, typename Resp, typename Object>
  void OnTask(pb::Method method, const Object* object, Task<Result<TxnId>> (*run)(const Object&, const Req&, Resp&)) {
    auto bound = [object, run](const CallInfo&, const Req& request, Resp& response) {
      return run(*object, request, response);
    };
    Add(method, std::make_unique<TypedTask<Req, Resp, decltype(bound)>>(bound));
  }

  // Runs one of the metaserver's own operations, as root, and commits its changes as one atomic batch. Returns when the
  // batch is logged or durable, as `level` says. `run` may be called several times.
  Task<Result<TxnId>> Execute(FunctionRef<Status(View&)> run, CommitLevel level = CommitLevel::kLogged,
                              std::optional<SteadyTime> deadline = std::nullopt);
  // Runs a read-only operation for a report. Unlike Execute, it treats kReadOnly as success. So reports still work when
  // changes that they have read can't be committed any more, which is when they are needed most.
  Task<Status> Inspect(FunctionRef<Status(View&)> run);
  // Reads one record in an operation of its own. Returns a copy, or nullopt if the record does not exist.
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
  // Runs one of the metaserver's own operations without waiting for its commit, for a job that writes many batches in a
  // row. Returns after yielding once to the event loop. The caller must wait for the commit after a bounded number of
  // batches, and before it reports the result to anyone.
  Task<Result<TxnId>> Submit(FunctionRef<Status(View&)> run) {
    return ExecuteAs(Origin::kInternal, &root_, run, std::nullopt, SteadyTime::max());
  }
  // Runs an operation without waiting for its commit, as Submit does, but with the permissions of `caller`. Clients'
  // cache leases on the inodes that change are recalled first. `caller` has no session, so it is given no lease. It
  // must outlive the task.
  Task<Result<TxnId>> SubmitFor(const pb::Caller* caller, FunctionRef<Status(View&)> run) {
    return ExecuteAs(Origin::kOnBehalf, caller, run, std::nullopt, SteadyTime::max());
  }

  // Loads the saved reply of one of a session's request slots into Session::slots, unless it is there already. Does
  // nothing if there is no such session or slot.
  Task<Status> LoadSlot(SessionId id, uint32_t number);

  // Runs `method` as if a client had sent the serialized `request`, but without the network, and stores the serialized
  // reply in `response`. For tests and callers in this process. As for a client, a change whose request has a sequence
  // number executes only once.
  Task<Result<TxnId>> Run(pb::Method method, std::string request, std::string* response);

  // Calls Run in a task that Stop waits for. Use it from a coroutine that the driver's task group does not already
  // track.
  Task<Result<TxnId>> RunCounted(pb::Method method, std::string request, std::string* response);

  // Replays a client's request whose changes the metaserver may have lost in a power cut (hand_in.h), with the original
  // ids and time. Returns the replay's transaction, or 0 if the request had changed nothing or its changes were not
  // lost. Fails if the request can't be executed now. Also fails, with kStale, if the result differs from the original;
  // the replay's changes are then kept. `done` must outlive the task.
  Task<Result<TxnId>> Again(SessionId session, const pb::HandedIn* done, SteadyTime deadline);

  // Spawns background work that Stop waits for.
  void Spawn(Task<void> task) { tasks_.Spawn(std::move(task)); }
  bool stopping() const { return stopping_; }
  EventLoop& loop() const { return env_.loop; }
  Turns& turns() { return turns_; }

  // The metrics of one RPC method.
  struct MethodStats {
    Counter* calls;
    Counter* errors;
    Histogram* latency;
  };
  MethodStats& method_stats(pb::Method method);
  // Returns a new Call with an empty request for `method`, or null if the method is not registered.
  std::unique_ptr<Call> NewCall(pb::Method method) const;

 private:
  // A registered RPC method that is a single metadata operation.
  struct Operation {
    OpKind kind;
    std::unique_ptr<OpCall> call;
    MethodStats stats;
  };
  // A registered RPC method whose handler is a coroutine that may run several operations (OnTask).
  struct StepsMethod {
    std::unique_ptr<TaskCall> call;
    MethodStats stats;
  };
  // The state of one request for a single-operation method, from its arrival to its reply.
  struct Execution {
    Execution(Operation* of, Origin origin, pb::Method method)
        : operation(of), call(of->call->New()), applicant{origin, method, call.get()} {}
    Operation* operation;
    std::unique_ptr<OpCall> call;
    Applicant applicant;
    const pb::Caller& caller() const { return *call->caller(); }
    std::optional<Request> request;
    SteadyTime start = std::chrono::steady_clock::now(), deadline;
    bool remembered = false;  // the request occupies a slot of its session, where its reply is saved for retries
    bool replayed = false;    // the request is a retry, and `serialized` is the saved reply
    std::string serialized;   // the serialized reply, if it was needed for saving or was found saved
    Status status;
    Tickets tickets;
    TxnId txn;  // the transaction that must be committed before the reply is sent
    bool durable = false;
    bool read_failed = false;  // fetching an optional record failed, so run without it (View::GetOptional)
    bool superseded = false;   // a later request has already used this request's slot
  };
  enum class SlotStep { kRun, kDone, kJoin, kLoad };

  void Add(pb::Method method, OpKind kind, std::unique_ptr<OpCall> call);
  void Add(pb::Method method, std::unique_ptr<TaskCall> call);

  void Finish(MethodStats& stats, SteadyTime start, bool ok);

  void HandleSteps(StepsMethod* method, Request request);
  Task<void> ServeSteps(StepsMethod* method, Request request);
  // Runs a multi-step method for a caller in this process (Run).
  Task<Result<TxnId>> RunSteps(StepsMethod* method, Applicant applicant, std::string request, std::string* response);

  void HandleRequest(Operation* operation, Request request);
  // Tries to claim the session's request slot for `x`. Returns kRun if it is claimed, and kDone if `x` now has a saved
  // reply or an error. kJoin means to wait for the request that is running in the slot, and kLoad to load the slot's
  // record first.
  SlotStep TakeSlot(Execution& x);
  SlotState* FindSlot(Session& session, uint32_t number);  // returns null if the slot's record must be loaded first
  void LeaveSlot(Execution& x);
  bool MustWaitForTurn(const Applicant& applicant) const;
  bool IsAnsweredEarly(const pb::Caller& caller) const;
  // Makes one attempt at an operation: runs the admission checks, `run`, and the triggers. The view's changes may be
  // applied if this succeeds and the view is not abandoned (waiting to be retried).
  Status Attempt(const Applicant& applicant, View& view, FunctionRef<Status(View&)> run);
  // Makes one attempt at a request, and applies its changes if it succeeds. Returns false if the request must be
  // retried; `needs` then says what to fetch or wait for.
  bool TryCall(Execution& x, Needs* needs);
  Task<Result<TxnId>> ExecuteAs(Origin origin, const pb::Caller* caller, FunctionRef<Status(View&)> run,
                                std::optional<CommitLevel> level, SteadyTime deadline);
  // Appends to the serialized `response` the time and ids that the operation used. The client needs them to replay the
  // request after a power cut.
  void AddRecipe(const View& view, std::string* response);
  Task<Status> Prepare(Needs needs, SteadyTime deadline, bool* read_failed);
  Task<void> RunPrerequisites(std::optional<InodeId> busy, Prerequisite prerequisite,
                              std::shared_ptr<OneShot<Status>> ended);
  // Runs a request to its result: waits for the client's earlier asynchronous requests, claims its slot, and makes
  // attempts until one completes. Does not send the reply.
  Task<void> Drive(Execution* x);
  Task<void> ServeSlowly(std::unique_ptr<Execution> x);
  // Finishes and answers a request whose first attempt had to stop for `needs`.
  Task<void> ServeAgain(std::unique_ptr<Execution> x, Needs needs);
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
  pb::AnyResponse recipe_;  // scratch message for AddRecipe, reused to save allocations
  bool stopping_ = false;
};

}  // namespace shoal::meta
