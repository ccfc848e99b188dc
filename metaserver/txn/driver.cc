#include "metaserver/txn/driver.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/rpc/methods.h"
#include "metaserver/db/authors.h"
#include "metaserver/db/store.h"
#include "metaserver/txn/ids.h"

namespace shoal::meta {

Driver::Driver(const Environment& env, Dispatcher& dispatcher, const View::Sources& sources, Applier& applier,
               TaskGroup& tasks)
    : env_(env),
      dispatcher_(dispatcher),
      sources_(sources),
      applier_(applier),
      tasks_(tasks),
      turns_(env.loop, sources.sessions) {}

Driver::~Driver() = default;

Task<void> Driver::Stop() {
  stopping_ = true;
  turns_.Stop();
  co_await tasks_.Join();
}

Driver::MethodStats& Driver::method_stats(pb::Method method) {
  auto it = stats_.find(method);
  if (it != stats_.end()) return it->second;
  std::string label = "method=\"" + pb::Method_Name(method) + "\"";
  Metrics& metrics = env_.metrics;
  MethodStats stats{&metrics.counter("shoal_metaserver_calls_total", "Requests by method", label),
                    &metrics.counter("shoal_metaserver_call_errors_total", "Requests that failed, by method", label),
                    &metrics.histogram("shoal_metaserver_call_seconds",
                                       "Time from a request's arrival to its result, by method", label)};
  return stats_.emplace(method, stats).first->second;
}

void Driver::Finish(MethodStats& stats, SteadyTime start, bool ok) {
  stats.calls->Add();
  if (!ok) stats.errors->Add();
  stats.latency->Record(std::chrono::steady_clock::now() - start);
}

void Driver::Add(pb::Method method, OpKind kind, std::unique_ptr<OpCall> call) {
  CHECK(call->declares_inodes() || !IsForClientKeys(method));
  CHECK(call->is_comparable() || kind == OpKind::kRead);
  auto operation = std::make_unique<Operation>(Operation{kind, std::move(call), method_stats(method)});
  Operation* raw = operation.get();
  operations_[method] = std::move(operation);
  dispatcher_.On(method, [this, raw](Request request) { HandleRequest(raw, std::move(request)); });
}

void Driver::Add(pb::Method method, std::unique_ptr<TaskCall> call) {
  CHECK(call->declares_inodes() || !IsForClientKeys(method));
  auto steps = std::make_unique<StepsMethod>(StepsMethod{std::move(call), method_stats(method)});
  StepsMethod* raw = steps.get();
  steps_[method] = std::move(steps);
  dispatcher_.On(method, [this, raw](Request request) { HandleSteps(raw, std::move(request)); });
}

std::unique_ptr<Call> Driver::NewCall(pb::Method method) const {
  if (const auto found = operations_.find(method); found != operations_.end()) return found->second->call->New();
  if (const auto found = steps_.find(method); found != steps_.end()) return found->second->call->New();
  return nullptr;
}

// ---- slots ----

// Returns the file that the request saved in `record` opened, or no inode if its method opens none.
static InodeId OpenedBy(const pb::SlotRecord& record) {
  const bool opens = HasTrait(static_cast<pb::Method>(record.method()), kOpens);
  pb::OpenResponse response;
  if (!opens || !response.ParseFromString(record.response())) return {};
  return InodeId(response.attr().inode());
}

SlotState* Driver::FindSlot(Session& session, uint32_t number) {
  if (session.slots.size() <= number) session.slots.resize(number + 1);
  SlotState& slot = session.slots[number];
  if (slot.known) return &slot;
  const StoreEntry* entry = sources_.store.Find(SlotKey(session.id, number));
  if (!entry) return nullptr;
  if (entry->record) {
    const auto& record = static_cast<const pb::SlotRecord&>(*entry->record);
    slot.sequence = record.sequence();
    slot.answered = true;
    slot.response = record.response();
    slot.opened = OpenedBy(record);
  }
  slot.known = true;
  return &slot;
}

Task<Status> Driver::LoadSlot(SessionId id, uint32_t number) {
  for (;;) {
    Session* session = sources_.sessions.Find(id);
    if (!session || number >= env_.options.slots || FindSlot(*session, number)) co_return Status();
    std::vector<ColdKey> keys;
    keys.push_back({SlotKey(id, number), &pb::SlotRecord::default_instance()});
    CO_TRY(co_await sources_.store.Fetch(std::move(keys)));
  }
}

Driver::SlotStep Driver::TakeSlot(Execution& x) {
  const pb::Caller& caller = x.caller();
  Session* session = sources_.sessions.Find(SessionId(caller.session()));
  if (!session) {
    x.status = NoSession();
    return SlotStep::kDone;
  }
  if (caller.slot() >= env_.options.slots) {
    x.status = Fail(ErrorCode::kInvalidArgument, "the session has no such slot");
    return SlotStep::kDone;
  }
  SlotState* found = FindSlot(*session, caller.slot());
  if (!found) return SlotStep::kLoad;
  SlotState& slot = *found;
  if (caller.sequence() < slot.sequence) {
    x.superseded = true;
    x.status = Fail(ErrorCode::kInvalidArgument, "the request is older than the last one of its slot");
    return SlotStep::kDone;
  }
  if (slot.running) return SlotStep::kJoin;
  if (caller.sequence() == slot.sequence && slot.answered) {
    x.serialized = slot.response;
    x.txn = slot.txn;
    x.replayed = true;
    // If the saved request opened a file before a metaserver restart, the count of that open was lost, and the client,
    // which never got the reply, may not have reported it. Count it now.
    InodeId opened = std::exchange(slot.opened, InodeId{});
    if (opened && !x.applicant.recipe && !caller.open_reported()) sources_.sessions.AddOpen(session->id, opened);
    return SlotStep::kDone;
  }
  slot.sequence = caller.sequence();
  slot.running = true;
  slot.answered = false;
  slot.opened = {};
  x.remembered = true;
  return SlotStep::kRun;
}

void Driver::LeaveSlot(Execution& x) {
  const pb::Caller& caller = x.caller();
  Session* session = sources_.sessions.Find(SessionId(caller.session()));
  if (!session) return;
  SlotState& slot = session->slots[caller.slot()];
  slot.running = false;
  if (x.status) {
    slot.answered = true;
    slot.response = x.serialized;
    slot.txn = x.txn;
  }
  if (slot.joined) slot.joined->WakeAll();
}

// ---- attempts ----

void Driver::AddRecipe(const View& view, std::string* response) {
  pb::Recipe* recipe = recipe_.mutable_recipe();
  recipe->set_now_ns(view.now_ns_);
  recipe->mutable_numbers()->Assign(view.numbers_.begin(), view.numbers_.end());
  recipe->clear_proof();
  gate_->Sign(view.caller(), recipe);
  CHECK(recipe_.AppendToString(response));
}

bool Driver::MustWaitForTurn(const Applicant& applicant) const {
  const pb::Caller* caller = applicant.call->caller();
  return RulesFor(applicant.origin).in_turn && caller && !turns_.IsNow(*caller);
}

bool Driver::IsAnsweredEarly(const pb::Caller& caller) const {
  return caller.early() != 0 && !gate_->HasSettled(SessionId(caller.session()));
}

Status Driver::Attempt(const Applicant& applicant, View& view, FunctionRef<Status(View&)> run) {
  if (!view.again()) {
    TRY(sources_.sessions.CheckGeneration(view.caller()));
  }
  TRY(gate_->Admit(Stage::kAttempt, applicant, &view));
  TRY(run(view));
  if (view.actor() && view.actor() != &view.caller() && !view.again()) {
    TRY(sources_.sessions.CheckGeneration(*view.actor()));
  }
  if (view.abandoned_ || (!view.changed() && !view.written().file)) return {};
  CHECK(view.snapshot() == 0);
  TRY(view.ReadReplaced());
  for (const auto& trigger : triggers_) {
    TRY(trigger(view));
  }
  return view.changed() ? gate_->Admit(Stage::kCommit, applicant, &view) : Status();
}

bool Driver::TryCall(Execution& x, Needs* needs) {
  const pb::Caller& caller = x.caller();
  const pb::Recipe* recipe = x.applicant.recipe;
  const int64_t now = recipe ? recipe->now_ns() : caller.early() ? caller.now_ns() : WallClock();
  View view(sources_, &caller, now, recipe || IsAnsweredEarly(caller), recipe);
  view.read_failed_ = x.read_failed;
  view.tickets_ = &x.tickets;
  x.status = Attempt(x.applicant, view, [&x](View& attempt) { return x.call->Run(attempt); });
  if (view.abandoned_) {
    *needs = std::move(view.needs_);
    x.call->response().Clear();
    return false;
  }
  x.txn = view.seen_;
  if (!x.status) return true;
  if (x.remembered || view.changed()) {
    CHECK(x.call->response().SerializeToString(&x.serialized));
    if (x.remembered && view.changed()) {
      AddRecipe(view, &x.serialized);
      auto* slot = view.Put<pb::SlotRecord>(SlotKey(SessionId(caller.session()), caller.slot()));
      slot->set_sequence(caller.sequence());
      slot->set_method(x.applicant.method);
      slot->set_response(x.serialized);
    }
  }
  x.durable = view.durable_;
  x.txn = applier_.Apply(view);
  return true;
}

Task<void> Driver::RunPrerequisites(std::optional<InodeId> busy, Prerequisite prerequisite,
                                    std::shared_ptr<OneShot<Status>> ended) {
  if (busy) co_await sources_.busy.WaitFor(*busy);
  Status done;
  if (prerequisite) done = co_await prerequisite();
  ended->Set(std::move(done));
}

Task<Status> Driver::Prepare(Needs needs, SteadyTime deadline, bool* read_failed) {
  if (needs.ids) {
    CO_TRY(co_await sources_.ids.More());
  }
  if (!needs.cold.empty()) {
    const Status fetched = co_await sources_.store.Fetch(std::move(needs.cold));
    if (!fetched && !needs.optional) co_return fetched;
    if (!fetched) *read_failed = true;
  }
  if (needs.busy || needs.prerequisite) {
    // Wait in a separate task. If the deadline passes, that task goes on, while this request fails and frees its slot.
    auto ended = std::make_shared<OneShot<Status>>(env_.loop);
    tasks_.Spawn(RunPrerequisites(std::move(needs.busy), std::move(needs.prerequisite), ended));
    std::unique_ptr<EventLoop::Timer> timer;
    if (deadline != SteadyTime::max()) {
      auto late = [ended] {
        ended->Set(Fail(ErrorCode::kTimeout, "the request timed out while waiting for another operation"));
      };
      timer = env_.loop.RunAfter(std::max<Duration>(deadline - std::chrono::steady_clock::now(), 0ms), std::move(late));
    }
    OneShot<Status>& shot = *ended;
    CO_TRY(co_await shot);
  }
  if (needs.retry_after) co_await env_.loop.Sleep(*needs.retry_after);
  if (stopping_) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  if (std::chrono::steady_clock::now() >= deadline) co_return Fail(ErrorCode::kTimeout, "the request timed out");
  co_return Status();
}

Task<void> Driver::Drive(Execution* x) {
  const pb::Caller& caller = x->caller();
  if (MustWaitForTurn(x->applicant)) {
    x->status = co_await turns_.Wait(&caller, x->deadline);
    if (!x->status) co_return;
  }
  if (x->operation->kind == OpKind::kMutation && caller.sequence() != 0 && !x->remembered) {
    while (true) {
      SlotStep step = TakeSlot(*x);
      if (step == SlotStep::kRun) break;
      if (step == SlotStep::kDone) co_return;
      if (step == SlotStep::kJoin) {
        Session* session = sources_.sessions.Find(SessionId(caller.session()));
        SlotState& slot = session->slots[caller.slot()];
        if (!slot.joined) slot.joined = std::make_unique<WaitList>(env_.loop);
        co_await slot.joined->Wait();
      } else {
        Status fetched = co_await LoadSlot(SessionId(caller.session()), caller.slot());
        if (!fetched) {
          x->status = fetched;
          co_return;
        }
      }
    }
  }
  while (true) {
    Needs needs;
    if (TryCall(*x, &needs)) break;
    Status prepared = co_await Prepare(std::move(needs), x->deadline, &x->read_failed);
    if (prepared) prepared = gate_->Admit(Stage::kWaited, x->applicant);
    if (!prepared) {
      x->status = prepared;
      break;
    }
  }
  if (x->remembered) LeaveSlot(*x);
}

// ---- methods of several steps ----

void Driver::HandleSteps(StepsMethod* method, Request request) {
  const Applicant applicant{Origin::kTaskRequest, request.method()};
  if (Status ready = gate_->Admit(Stage::kArrived, applicant); !ready) return request.AnswerError(ready.error());
  if (gate_->Holds(applicant)) {
    return gate_->Hold(
        [this, method, held = std::move(request)]() mutable { tasks_.Spawn(ServeSteps(method, std::move(held))); });
  }
  tasks_.Spawn(ServeSteps(method, std::move(request)));
}

Task<void> Driver::ServeSteps(StepsMethod* method, Request request) {
  const SteadyTime start = std::chrono::steady_clock::now();
  std::unique_ptr<TaskCall> call = method->call->New();
  const Applicant applicant{Origin::kTaskRequest, request.method(), call.get(), request.connection().get()};
  Status ready = request.Parse(call->request());
  if (ready) ready = gate_->Admit(Stage::kParsed, applicant);
  const pb::Caller* caller = call->caller();
  if (ready && MustWaitForTurn(applicant)) ready = co_await turns_.Wait(caller, request.deadline());
  // If the caller's client key sets its user or confines it to a directory, check that it may reach the request's
  // inodes. Do so only now that the client's earlier requests have run, since one of them may have given it access.
  // Other callers need no such check, and are spared the extra operation.
  static_assert(ChecksOnly(Check::kReach, Origin::kTaskRequest, {Stage::kAttempt}));
  // A multi-step request has no commit of its own to check; only its steps commit.
  static_assert(ChecksOnly(Check::kNone, Origin::kTaskRequest, {Stage::kCommit}));
  if (ready && caller && (caller->squashed() || caller->root())) {
    auto check = [&](View& view) { return gate_->Admit(Stage::kAttempt, applicant, &view); };
    Result<TxnId> reached = co_await Execute(check, CommitLevel::kLogged, request.deadline());
    ready = gate_->Admit(Stage::kWaited, applicant);
    if (!reached) ready = Fail(reached.error());
  }
  if (!ready) {
    Finish(method->stats, start, false);
    request.AnswerError(ready.error());
    co_return;
  }
  CallInfo info{request.connection(), request.deadline()};
  Result<TxnId> done = co_await call->Run(std::move(info));
  Finish(method->stats, start, done.has_value());
  if (caller) {
    counter_->Count(request.method(), *caller, call->subject(), std::chrono::steady_clock::now() - start);
  }
  if (done) {
    request.Answer(call->response(), Payload(), *done);
  } else {
    request.AnswerError(done.error());
  }
}

Task<Result<TxnId>> Driver::RunSteps(StepsMethod* method, Applicant applicant, std::string request,
                                     std::string* response) {
  std::unique_ptr<TaskCall> call = method->call->New();
  if (!call->request().ParseFromString(request)) co_return Fail(ErrorCode::kBadMessage);
  applicant.call = call.get();
  CO_TRY(gate_->Admit(Stage::kParsed, applicant));
  static_assert(ChecksOnly(Check::kNone, Origin::kLocalTask, {Stage::kWaited, Stage::kAttempt, Stage::kCommit}));
  CallInfo info{nullptr, SteadyTime::max()};
  Result<TxnId> done = co_await call->Run(std::move(info));
  CHECK(call->response().SerializeToString(response));
  co_return done;
}

// ---- requests ----

void Driver::HandleRequest(Operation* operation, Request request) {
  const Applicant applicant{Origin::kRequest, request.method()};
  if (Status ready = gate_->Admit(Stage::kArrived, applicant); !ready) return request.AnswerError(ready.error());
  if (gate_->Holds(applicant)) {
    return gate_->Hold(
        [this, operation, held = std::move(request)]() mutable { HandleRequest(operation, std::move(held)); });
  }
  auto x = std::make_unique<Execution>(operation, applicant.origin, applicant.method);
  x->applicant.connection = request.connection().get();
  x->deadline = request.deadline();
  x->status = request.Parse(x->call->request());
  x->request.emplace(std::move(request));
  if (x->status) x->status = gate_->Admit(Stage::kParsed, x->applicant);
  if (!x->status) return Answer(std::move(x));
  if (MustWaitForTurn(x->applicant)) return tasks_.Spawn(ServeSlowly(std::move(x)));
  // Most requests finish in one attempt, so make the first attempt directly, without the cost of a coroutine.
  if (operation->kind == OpKind::kMutation && x->caller().sequence() != 0) {
    SlotStep step = TakeSlot(*x);
    if (step == SlotStep::kDone) return Answer(std::move(x));
    if (step != SlotStep::kRun) return tasks_.Spawn(ServeSlowly(std::move(x)));
  }
  Needs needs;
  if (!TryCall(*x, &needs)) return tasks_.Spawn(ServeAgain(std::move(x), std::move(needs)));
  if (x->remembered) LeaveSlot(*x);
  Answer(std::move(x));
}

Task<void> Driver::ServeAgain(std::unique_ptr<Execution> x, Needs needs) {
  Status prepared = co_await Prepare(std::move(needs), x->deadline, &x->read_failed);
  if (prepared) prepared = gate_->Admit(Stage::kWaited, x->applicant);
  if (prepared) {
    co_await Drive(x.get());
  } else {
    x->status = prepared;
    if (x->remembered) LeaveSlot(*x);
  }
  Answer(std::move(x));
}

Task<void> Driver::ServeSlowly(std::unique_ptr<Execution> x) {
  co_await Drive(x.get());
  Answer(std::move(x));
}

CommitLevel Driver::LevelOf(const Execution& x) const {
  return x.durable || env_.options.sync_always ? CommitLevel::kDurable : CommitLevel::kLogged;
}

void Driver::Answer(std::unique_ptr<Execution> x) {
  x->tickets.clear();
  turns_.Over(x->caller(), x->status);
  Finish(x->operation->stats, x->start, x->status.has_value());
  counter_->Count(x->applicant.method, x->caller(), x->call->subject(), std::chrono::steady_clock::now() - x->start);
  CommitLevel level = LevelOf(*x);
  if (x->txn <= (level == CommitLevel::kLogged ? sources_.commit.logged() : sources_.commit.durable())) {
    return Send(*x, Status());
  }
  const TxnId txn = x->txn;
  const bool patient = x->caller().patient();
  sources_.commit.WhenReached(
      txn, level, [x = std::move(x)](const Status& reached) { Send(*x, reached); }, patient);
}

void Driver::Send(Execution& x, const Status& reached) {
  if (!reached) return x.request->AnswerError(reached.error());
  if (!x.status) return x.request->AnswerError(x.status.error(), x.txn);
  if (x.replayed || !x.serialized.empty()) return x.request->AnswerRaw(ErrorCode::kOk, x.serialized, x.txn);
  x.request->Answer(x.call->response(), Payload(), x.txn);
}

// ---- operations without a network request ----

Task<Result<TxnId>> Driver::Execute(FunctionRef<Status(View&)> run, CommitLevel level,
                                    std::optional<SteadyTime> deadline) {
  return ExecuteAs(Origin::kInternal, &root_, run, level, deadline.value_or(SteadyTime::max()));
}

Task<Status> Driver::Inspect(FunctionRef<Status(View&)> run) {
  const Result<TxnId> done = co_await Execute(run);
  co_return done || done.error().code == ErrorCode::kReadOnly ? Status() : Fail(done.error());
}

Task<Result<TxnId>> Driver::ExecuteAs(Origin origin, const pb::Caller* caller, FunctionRef<Status(View&)> run,
                                      std::optional<CommitLevel> level, SteadyTime deadline) {
  static_assert(ChecksOnly(Check::kNone, Origin::kOnBehalf, {Stage::kArrived, Stage::kParsed, Stage::kWaited}));
  static_assert(ChecksOnly(Check::kNone, Origin::kInternal, {Stage::kArrived, Stage::kParsed, Stage::kWaited}));
  const Applicant applicant{origin};
  TxnId txn;
  bool durable = level == CommitLevel::kDurable, read_failed = false;
  for (Tickets tickets;;) {
    Needs needs;
    {
      View view(sources_, caller, WallClock(), IsAnsweredEarly(*caller), nullptr);
      view.read_failed_ = read_failed;
      view.tickets_ = &tickets;
      if (origin == Origin::kInternal) view.ActFor(nullptr);
      Status status = Attempt(applicant, view, run);
      if (!view.abandoned_) {
        if (!status) co_return Fail(status.error());
        durable = durable || view.durable_;
        txn = applier_.Apply(view);
        break;
      }
      needs = std::move(view.needs_);
    }
    CO_TRY(co_await Prepare(std::move(needs), deadline, &read_failed));
  }
  if (!level && !durable) {
    co_await env_.loop.Yield();
    co_return txn;
  }
  CO_TRY(co_await sources_.commit.Wait(txn, durable ? CommitLevel::kDurable : CommitLevel::kLogged));
  co_return txn;
}

// Returns true if a replayed request may harmlessly give another reply than it first did. When a client is late to
// reconnect, the metaserver assumes that it wrote the file, and advances the file's change counter and times. Those
// then differ in the reply, although nothing was lost. GRANT_WRITE is not excused, because its reply has no attributes.
static bool FollowsPresumedWrite(const View::Sources& sources, const Applicant& replay) {
  const Session* session = sources.sessions.Find(replay.call->session());
  const StoreEntry* file = sources.store.Find(InodeKey(InodeId(replay.call->named().inode)));
  return replay.method != pb::GRANT_WRITE && session && file && file->record &&
         HasLastAuthor(static_cast<const pb::InodeRecord&>(*file->record), PresumedAuthor(session->author));
}

Task<Result<TxnId>> Driver::Again(SessionId session, const pb::HandedIn* done, SteadyTime deadline) {
  auto found = operations_.find(static_cast<int>(done->method()));
  if (found == operations_.end() || found->second->kind != OpKind::kMutation) co_return Fail(ErrorCode::kUnknownMethod);
  Execution x(found->second.get(), Origin::kReplay, static_cast<pb::Method>(done->method()));
  x.deadline = deadline;
  pb::AnyResponse earlier;
  bool parsed = x.call->request().ParseFromString(done->request()) && earlier.ParseFromString(done->response());
  const pb::Caller& caller = x.caller();
  if (!parsed || caller.session() != session.value || caller.sequence() == 0) co_return Fail(ErrorCode::kBadMessage);
  if (!earlier.has_recipe()) co_return TxnId();  // the original changed nothing, so there is nothing to replay
  x.applicant.recipe = &earlier.recipe();
  CO_TRY(gate_->Admit(Stage::kParsed, x.applicant));
  co_await Drive(&x);
  Finish(x.operation->stats, x.start, x.status.has_value());
  if (x.replayed || x.superseded) co_return TxnId();
  if (!x.status) co_return Fail(x.status.error());
  if (!x.call->SameAs(done->response()) && !FollowsPresumedWrite(sources_, x.applicant))
    co_return Fail(ErrorCode::kStale, "it succeeded, but with another result than before");
  co_return x.txn;
}

static Task<void> Deliver(Task<Result<TxnId>> task, OneShot<Result<TxnId>>* outcome) { outcome->Set(co_await task); }

Task<Result<TxnId>> Driver::RunCounted(pb::Method method, std::string request, std::string* response) {
  OneShot<Result<TxnId>> outcome(env_.loop);
  tasks_.Spawn(Deliver(Run(method, std::move(request), response), &outcome));
  co_return co_await outcome;
}

Task<Result<TxnId>> Driver::Run(pb::Method method, std::string request, std::string* response) {
  const auto steps = steps_.find(method);
  const Applicant applicant{steps == steps_.end() ? Origin::kLocal : Origin::kLocalTask, method};
  CO_TRY(gate_->Admit(Stage::kArrived, applicant));
  if (gate_->Holds(applicant)) co_await gate_->WaitUntilOpen();
  if (steps != steps_.end()) co_return co_await RunSteps(steps->second.get(), applicant, std::move(request), response);
  auto found = operations_.find(method);
  if (found == operations_.end()) co_return Fail(ErrorCode::kUnknownMethod, pb::Method_Name(method));
  Execution x(found->second.get(), applicant.origin, method);
  x.deadline = x.start + 60s;
  if (!x.call->request().ParseFromString(request)) co_return Fail(ErrorCode::kBadMessage);
  CO_TRY(gate_->Admit(Stage::kParsed, x.applicant));
  co_await Drive(&x);
  turns_.Over(x.caller(), x.status);
  Finish(x.operation->stats, x.start, x.status.has_value());
  CO_TRY(co_await sources_.commit.Wait(x.txn, LevelOf(x)));
  if (!x.status) co_return Fail(x.status.error());
  if (!x.replayed && x.serialized.empty()) CHECK(x.call->response().SerializeToString(&x.serialized));
  *response = std::move(x.serialized);
  co_return x.txn;
}

}  // namespace shoal::meta
