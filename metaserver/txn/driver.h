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
#include "metaserver/txn/call.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/turns.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Inodes whose size is being changed in several steps. In memory: after a restart the intents name them again.
// Namespace thread.
class BusyTable {
 public:
  explicit BusyTable(EventLoop& loop) : wake_(loop) {}
  bool Contains(InodeId id) const { return inodes_.contains(id); }
  void Set(InodeId id) { ++inodes_[id]; }
  void Clear(InodeId id);
  // Ends when the inode is not busy.
  Task<void> WaitFor(InodeId id);

 private:
  std::unordered_map<InodeId, int> inodes_;
  WaitList wake_;
};

enum class OpKind {
  kRead,      // changes nothing
  kMutation,  // remembered by (slot, sequence) when the caller gives a sequence
};

// Runs every operation: session and idempotency, attempts (fetch what is cold, wait, run again), one batch per
// success, answers when logged, metrics by method. Owner: MetaServer. Namespace thread.
class Driver {
 public:
  explicit Driver(MetaContext& context);
  ~Driver();
  // Refuses new requests, ends those that wait, and returns when none is left.
  Task<void> Stop();

  // Registers a method that is one operation: Status Run(View&, const Request&, Response&), a plain function. Its
  // request has a `caller` of a live session.
  template <typename Req, typename Resp>
  void On(pb::Method method, OpKind kind, Status (*run)(View&, const Req&, Resp&)) {
    Register(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(run)>>(run));
  }
  // Same, a member of an object (which outlives the driver).
  template <typename Req, typename Resp, typename Object>
  void On(pb::Method method, OpKind kind, Object* object, Status (Object::*run)(View&, const Req&, Resp&)) {
    auto bound = [object, run](View& view, const Req& request, Resp& response) {
      return (object->*run)(view, request, response);
    };
    Register(method, kind, std::make_unique<TypedOp<Req, Resp, decltype(bound)>>(bound));
  }
  // Registers a method that takes several steps: a coroutine that runs operations with Execute. Never remembered, so
  // it must be harmless when run twice. Returns the transaction that its answer rests on. Object, request and response
  // outlive it. Where the request has a `caller`, it must be of a live session.
  template <typename Req, typename Resp, typename Object>
  void OnTask(pb::Method method, Object* object, Task<Result<TxnId>> (Object::*run)(CallInfo, const Req&, Resp&)) {
    auto bound = [object, run](CallInfo info, const Req& request, Resp& response) {
      return (object->*run)(std::move(info), request, response);
    };
    Register(method, std::make_unique<TypedTask<Req, Resp, decltype(bound)>>(bound));
  }
  // Same, a plain function that is given the object.
  template <typename Req, typename Resp, typename Object>
  void OnTask(pb::Method method, Object* object, Task<Result<TxnId>> (*run)(Object*, const Req&, Resp&)) {
    auto bound = [object, run](const CallInfo&, const Req& request, Resp& response) {
      return run(object, request, response);
    };
    Register(method, std::make_unique<TypedTask<Req, Resp, decltype(bound)>>(bound));
  }

  // Runs an operation of the metaserver itself, as root, in one batch; ends when the batch has come to `level`.
  // `run` may be run several times.
  Task<Result<TxnId>> Execute(FunctionRef<Status(View&)> run, CommitLevel level = CommitLevel::kLogged,
                              std::optional<SteadyTime> deadline = std::nullopt);
  // The same for a caller whose permissions count; what clients have cached of the inodes that change goes first. It
  // has no session, so it is given no lease, and outlives the task.
  Task<Result<TxnId>> ExecuteFor(const pb::Caller* caller, FunctionRef<Status(View&)> run,
                                 CommitLevel level = CommitLevel::kLogged);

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
  void Spawn(Task<void> task) { group_.Spawn(std::move(task)); }
  bool stopping() const { return stopping_; }
  Turns& turns() { return turns_; }

  // One method's numbers.
  struct MethodStats {
    Counter* calls;
    Counter* errors;
    Histogram* latency;
  };
  MethodStats& method_stats(pb::Method method);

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
  // One request (or one Run, or one Execute) on its way.
  struct Execution {
    Operation* operation = nullptr;
    pb::Method method = pb::METHOD_NONE;
    std::unique_ptr<OpCall> call;
    const pb::Caller& caller() const { return *call->caller(); }
    std::optional<Request> request;
    SteadyTime start, deadline;
    bool remembered = false;  // uses its slot
    bool replayed = false;    // `serialized` is the remembered answer
    std::string serialized;   // the answer, where remembered
    Status status;
    TxnId txn;  // what the answer rests on
    bool durable = false;
    const pb::Recipe* recipe = nullptr;  // it is executed again
    bool superseded = false;             // its slot has answered a later request
  };
  enum class SlotStep { kRun, kDone, kJoin, kLoad };

  void Register(pb::Method method, OpKind kind, std::unique_ptr<OpCall> call);
  void Register(pb::Method method, std::unique_ptr<TaskCall> call);
  Status CheckCaller(const pb::Caller& caller) const;
  // Whether the store takes changes, and the mode of the file system those of this request (unless it was `answered`
  // already).
  Status CheckMayChange(pb::Method method, bool answered) const;

  void Finish(MethodStats& stats, SteadyTime start, bool ok);

  void HandleSteps(StepsMethod* method, Request request);
  Task<void> ServeSteps(StepsMethod* method, Request request);
  // Without a network.
  Task<Result<TxnId>> RunSteps(StepsMethod* method, std::string request, std::string* response);

  void HandleRequest(Operation* operation, Request request);
  // The next step towards the slot: kRun (it is ours), kDone (the answer is there), or what to wait for.
  SlotStep TakeSlot(Execution& x);
  void LeaveSlot(Execution& x);
  // One attempt; false: abandoned, and `needs` says for what.
  bool TryCall(Execution& x, Needs* needs);
  Status DropFromCaches(View& view);
  Task<Result<TxnId>> ExecuteAs(const pb::Caller* caller, FunctionRef<Status(View&)> run, CommitLevel level,
                                SteadyTime deadline);
  // Adds what the client needs to have it executed again.
  void AddRecipe(const View& view, std::string* response);
  // Applies a successful attempt; returns what its answer rests on.
  TxnId Apply(View& view);
  Task<Status> Prepare(Needs needs, SteadyTime deadline);
  Task<void> RunPrerequisites(std::optional<InodeId> busy, Prerequisite prerequisite,
                              std::shared_ptr<OneShot<Status>> ended);
  // From the slot to the end.
  Task<void> Drive(Execution* x);
  Task<void> ServeSlowly(std::unique_ptr<Execution> x);
  Task<void> ServeAgain(std::unique_ptr<Execution> x, Needs needs);  // after an abandoned first attempt
  void Answer(std::unique_ptr<Execution> x);
  CommitLevel LevelOf(const Execution& x) const;
  static void Send(Execution& x, const Status& reached);

  MetaContext& context_;
  Turns turns_;
  std::unordered_map<int, std::unique_ptr<Operation>> operations_;
  std::unordered_map<int, std::unique_ptr<StepsMethod>> steps_;
  std::unordered_map<int, MethodStats> stats_;
  pb::Caller root_;
  pb::AnyResponse recipe_;                      // reused
  std::unique_ptr<leveldb::WriteBatch> batch_;  // reused
  bool stopping_ = false;
  TaskGroup group_;
};

}  // namespace shoal::meta
