#include "metaserver/txn/driver.h"

#include <leveldb/write_batch.h>

#include <algorithm>

#include "common/base/log.h"
#include "common/rpc/methods.h"
#include "metaserver/db/put_record.h"
#include "metaserver/db/store.h"
#include "metaserver/sessions/admission.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/batch.h"
#include "metaserver/txn/ids.h"

namespace shoal::meta {
void BusyTable::Clear(InodeId id) {
  auto it = inodes_.find(id);
  CHECK(it != inodes_.end());
  if (--it->second > 0) return;
  inodes_.erase(it);
  wake_.WakeAll();
}

Task<void> BusyTable::WaitFor(InodeId id) {
  while (Contains(id)) co_await wake_.Wait();
}

Driver::Driver(MetaContext& context)
    : context_(context), turns_(context), batch_(std::make_unique<leveldb::WriteBatch>()), group_(context.loop) {}

Driver::~Driver() = default;

Task<void> Driver::Stop() {
  stopping_ = true;
  turns_.Stop();
  co_await group_.Join();
}

Driver::MethodStats& Driver::method_stats(pb::Method method) {
  auto it = stats_.find(method);
  if (it != stats_.end()) return it->second;
  std::string label = "method=\"" + pb::Method_Name(method) + "\"";
  Metrics& metrics = context_.metrics;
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

void Driver::Register(pb::Method method, OpKind kind, std::unique_ptr<OpCall> call) {
  auto operation = std::make_unique<Operation>(Operation{kind, std::move(call), method_stats(method)});
  Operation* raw = operation.get();
  operations_[method] = std::move(operation);
  context_.dispatcher.On(method, [this, raw](Request request) { HandleRequest(raw, std::move(request)); });
}

void Driver::Register(pb::Method method, std::unique_ptr<TaskCall> call) {
  auto steps = std::make_unique<StepsMethod>(StepsMethod{std::move(call), method_stats(method)});
  StepsMethod* raw = steps.get();
  steps_[method] = std::move(steps);
  context_.dispatcher.On(method, [this, raw](Request request) { HandleSteps(raw, std::move(request)); });
}

Status Driver::CheckCaller(const pb::Caller& caller) const {
  if (caller.session() == 0) return {};
  Session* session = context_.sessions->Find(SessionId(caller.session()));
  if (!session) return NoSession();
  session->last_seen = std::chrono::steady_clock::now();
  return {};
}

Status Driver::CheckMayChange(pb::Method method, bool answered) const {
  TRY(context_.commit->health());
  TRY(context_.mode->MayWrite());
  return answered ? Status() : context_.mode->Allows(method);
}

// ---- slots ----

// The file that a remembered request has opened, if it was one that opens.
static InodeId OpenedBy(const pb::SlotRecord& record) {
  const bool opens = HasTrait(static_cast<pb::Method>(record.method()), kOpens);
  pb::OpenResponse response;
  if (!opens || !response.ParseFromString(record.response())) return {};
  return InodeId(response.attr().inode());
}

Driver::SlotStep Driver::TakeSlot(Execution& x) {
  const pb::Caller& caller = x.caller();
  Session* session = context_.sessions->Find(SessionId(caller.session()));
  if (!session) {
    x.status = NoSession();
    return SlotStep::kDone;
  }
  if (caller.slot() >= context_.options.slots) {
    x.status = Fail(ErrorCode::kInvalidArgument, "the session has no such slot");
    return SlotStep::kDone;
  }
  if (session->slots.size() <= caller.slot()) session->slots.resize(caller.slot() + 1);
  SlotState& slot = session->slots[caller.slot()];
  if (!slot.known) {
    const StoreEntry* entry = context_.store->Find(SlotKey(session->id, caller.slot()));
    if (!entry) return SlotStep::kLoad;
    if (entry->record) {
      const auto& record = static_cast<const pb::SlotRecord&>(*entry->record);
      slot.sequence = record.sequence();
      slot.answered = true;
      slot.response = record.response();
      slot.opened = OpenedBy(record);
    }
    slot.known = true;
  }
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
    // Opened before a restart, and not told of by the client, which does not know it yet.
    InodeId opened = std::exchange(slot.opened, InodeId{});
    if (opened && !x.recipe && !caller.open_reported()) context_.sessions->AddOpen(session->id, opened);
    return SlotStep::kDone;
  }
  slot.sequence = caller.sequence();
  slot.running = true;
  slot.answered = false;
  x.remembered = true;
  return SlotStep::kRun;
}

void Driver::LeaveSlot(Execution& x) {
  const pb::Caller& caller = x.caller();
  Session* session = context_.sessions->Find(SessionId(caller.session()));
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

TxnId Driver::Apply(View& view) {
  TxnId txn;
  if (view.changed()) {
    batch_->Clear();
    for (const RecordChange& change : view.changes_) {
      if (change.record) {
        PutRecord(batch_.get(), change.key, *change.record);
      } else {
        batch_->Delete({change.key.view().data(), change.key.view().size()});
      }
    }
    context_.totals.inodes += view.stats_.inodes;
    context_.totals.file_bytes += view.stats_.file_bytes;
    context_.totals.chunks += view.stats_.chunks;
    for (const auto& [kind, id] : view.fresh_) context_.store->MarkFresh(kind, id);
    txn = SubmitBatch(context_, batch_.get(), view.caller().patient());
    context_.store->Apply(txn, std::move(view.changes_));
  }
  for (auto& effect : view.effects_) effect(txn);
  return txn ? txn : view.seen_;
}

void Driver::AddRecipe(const View& view, std::string* response) {
  pb::Recipe* recipe = recipe_.mutable_recipe();
  recipe->set_now_ns(view.now_ns_);
  recipe->mutable_numbers()->Assign(view.numbers_.begin(), view.numbers_.end());
  recipe->clear_proof();
  const Session* session = context_.sessions->Find(view.session());
  if (session && session->client_key) context_.client_keys->Sign(view.caller(), recipe);
  recipe_.AppendToString(response);
}

// What other clients have cached of the inodes that change goes first.
Status Driver::DropFromCaches(View& view) {
  if (view.changes_.empty() || view.leave_caches_ || context_.leases->Alone(view.session())) return {};
  std::vector<InodeId> changed;
  for (const RecordChange& change : view.changes_) {
    if (change.key.kind() == KeyKind::kInode) changed.push_back(InodeId(change.key.number(0)));
  }
  return context_.leases->Change(view, view.session(), changed);
}

bool Driver::TryCall(Execution& x, Needs* needs) {
  const pb::Caller& caller = x.caller();
  const int64_t now = x.recipe ? x.recipe->now_ns() : caller.early() ? caller.now_ns() : context_.now_ns();
  View view(context_, &caller, now, x.recipe);
  x.status = caller.squashed() ? CheckReach(view, x.method, *x.call) : Status();
  if (x.status) x.status = x.call->Run(view);
  if (x.status && !view.abandoned_) x.status = DropFromCaches(view);
  if (view.abandoned_) {
    *needs = std::move(view.needs_);
    x.call->response().Clear();
    return false;
  }
  x.txn = view.seen_;
  if (!x.status) return true;
  if (x.remembered || view.changed()) {
    if (view.changed()) {
      x.status = CheckMayChange(x.method, view.answered());
      if (!x.status) return true;
    }
    x.call->response().SerializeToString(&x.serialized);
    if (x.remembered && view.changed()) {
      AddRecipe(view, &x.serialized);
      auto* slot = view.Put<pb::SlotRecord>(SlotKey(SessionId(caller.session()), caller.slot()));
      slot->set_sequence(caller.sequence());
      slot->set_method(x.method);
      slot->set_response(x.serialized);
    }
  }
  x.durable = view.durable_;
  x.txn = Apply(view);
  return true;
}

Task<void> Driver::RunPrerequisites(std::optional<InodeId> busy, Prerequisite prerequisite,
                                    std::shared_ptr<OneShot<Status>> ended) {
  if (busy) co_await context_.busy->WaitFor(*busy);
  Status done;
  if (prerequisite) done = co_await prerequisite();
  ended->Set(std::move(done));
}

Task<Status> Driver::Prepare(Needs needs, SteadyTime deadline) {
  if (needs.ids) {
    CO_TRY(co_await context_.ids->More());
  }
  if (!needs.cold.empty()) {
    CO_TRY(co_await context_.store->Fetch(std::move(needs.cold)));
  }
  if (needs.busy || needs.prerequisite) {
    // What takes too long goes on without this request, which must give its slot back.
    auto ended = std::make_shared<OneShot<Status>>(context_.loop);
    group_.Spawn(RunPrerequisites(std::move(needs.busy), std::move(needs.prerequisite), ended));
    std::unique_ptr<EventLoop::Timer> timer;
    if (deadline != SteadyTime::max()) {
      auto late = [ended] {
        ended->Set(Fail(ErrorCode::kTimeout, "the request timed out while waiting for another operation"));
      };
      timer =
          context_.loop.RunAfter(std::max<Duration>(deadline - std::chrono::steady_clock::now(), 0ms), std::move(late));
    }
    OneShot<Status>& shot = *ended;
    CO_TRY(co_await shot);
  }
  if (needs.retry_after) co_await context_.loop.Sleep(*needs.retry_after);
  if (stopping_) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  if (std::chrono::steady_clock::now() >= deadline) co_return Fail(ErrorCode::kTimeout, "the request timed out");
  co_return Status();
}

Task<void> Driver::Drive(Execution* x) {
  const pb::Caller& caller = x->caller();
  if (!x->recipe && !turns_.IsNow(caller)) {
    x->status = co_await turns_.Wait(&caller, x->deadline);
    if (!x->status) co_return;
  }
  if (x->operation->kind == OpKind::kMutation && caller.sequence() != 0 && !x->remembered) {
    while (true) {
      SlotStep step = TakeSlot(*x);
      if (step == SlotStep::kRun) break;
      if (step == SlotStep::kDone) co_return;
      if (step == SlotStep::kJoin) {
        Session* session = context_.sessions->Find(SessionId(caller.session()));
        SlotState& slot = session->slots[caller.slot()];
        if (!slot.joined) slot.joined = std::make_unique<WaitList>(context_.loop);
        co_await slot.joined->Wait();
      } else {
        std::vector<ColdKey> keys;
        keys.push_back({SlotKey(SessionId(caller.session()), caller.slot()), &pb::SlotRecord::default_instance()});
        Status fetched = co_await context_.store->Fetch(std::move(keys));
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
    Status prepared = co_await Prepare(std::move(needs), x->deadline);
    if (prepared) prepared = CheckCaller(caller);
    if (!prepared) {
      x->status = prepared;
      break;
    }
  }
  if (x->remembered) LeaveSlot(*x);
}

// ---- methods of several steps ----

void Driver::HandleSteps(StepsMethod* method, Request request) {
  if (stopping_) return request.AnswerError(Error{ErrorCode::kNotReady, "the metaserver is stopping"});
  if (Status allowed = context_.mode->Allows(request.method()); !allowed) return request.AnswerError(allowed.error());
  if (context_.hand_in->Holds(request.method())) {
    return context_.hand_in->Hold(
        [this, method, held = std::move(request)]() mutable { group_.Spawn(ServeSteps(method, std::move(held))); });
  }
  group_.Spawn(ServeSteps(method, std::move(request)));
}

Task<void> Driver::ServeSteps(StepsMethod* method, Request request) {
  const SteadyTime start = std::chrono::steady_clock::now();
  std::unique_ptr<TaskCall> call = method->call->New();
  Status ready = request.Parse(call->request());
  if (const pb::ClientRights* rights = request.connection()->rights(); ready && rights) {
    ready = Admit(context_, *rights, request.method(), *call);
  }
  const pb::Caller* caller = call->caller();
  if (ready && caller) {
    ready = CheckCaller(*caller);
    if (ready && !turns_.IsNow(*caller)) ready = co_await turns_.Wait(caller, request.deadline());
  }
  // Not before its turn: an earlier request of the client may open the way.
  if (ready && caller && caller->squashed()) {
    auto check = [&](View& view) { return CheckReach(view, request.method(), *call); };
    Result<TxnId> reached = co_await Execute(check, CommitLevel::kLogged, request.deadline());
    ready = CheckCaller(*caller);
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
    context_.top->Count(request.method(), SessionId(caller->session()), call->subject(),
                        std::chrono::steady_clock::now() - start);
  }
  if (done) {
    request.Answer(call->response(), Payload(), *done);
  } else {
    request.AnswerError(done.error());
  }
}

Task<Result<TxnId>> Driver::RunSteps(StepsMethod* method, std::string request, std::string* response) {
  std::unique_ptr<TaskCall> call = method->call->New();
  if (!call->request().ParseFromString(request)) co_return Fail(ErrorCode::kBadMessage);
  if (call->caller()) {
    CO_TRY(CheckCaller(*call->caller()));
  }
  CallInfo info{nullptr, SteadyTime::max()};
  Result<TxnId> done = co_await call->Run(std::move(info));
  call->response().SerializeToString(response);
  co_return done;
}

// ---- requests ----

void Driver::HandleRequest(Operation* operation, Request request) {
  if (context_.hand_in->Holds(request.method())) {
    return context_.hand_in->Hold(
        [this, operation, held = std::move(request)]() mutable { HandleRequest(operation, std::move(held)); });
  }
  auto x = std::make_unique<Execution>();
  x->operation = operation;
  x->method = request.method();
  x->start = std::chrono::steady_clock::now();
  x->deadline = request.deadline();
  x->call = operation->call->New();
  Status parsed = request.Parse(x->call->request());
  if (parsed && stopping_) parsed = Fail(ErrorCode::kNotReady, "the metaserver is stopping");
  if (parsed) parsed = CheckCaller(x->caller());
  if (const pb::ClientRights* rights = request.connection()->rights(); parsed && rights)
    parsed = Admit(context_, *rights, x->method, *x->call);
  x->request.emplace(std::move(request));
  if (!parsed) {
    x->status = parsed;
    return Answer(std::move(x));
  }
  if (!turns_.IsNow(x->caller())) return group_.Spawn(ServeSlowly(std::move(x)));
  // Most requests are done in one attempt: no coroutine for them.
  if (operation->kind == OpKind::kMutation && x->caller().sequence() != 0) {
    SlotStep step = TakeSlot(*x);
    if (step == SlotStep::kDone) return Answer(std::move(x));
    if (step != SlotStep::kRun) return group_.Spawn(ServeSlowly(std::move(x)));
  }
  Needs needs;
  if (!TryCall(*x, &needs)) return group_.Spawn(ServeAgain(std::move(x), std::move(needs)));
  if (x->remembered) LeaveSlot(*x);
  Answer(std::move(x));
}

Task<void> Driver::ServeAgain(std::unique_ptr<Execution> x, Needs needs) {
  Status prepared = co_await Prepare(std::move(needs), x->deadline);
  if (prepared) prepared = CheckCaller(x->caller());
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
  return x.durable || context_.options.sync_always ? CommitLevel::kDurable : CommitLevel::kLogged;
}

void Driver::Answer(std::unique_ptr<Execution> x) {
  turns_.Over(x->caller(), x->status);
  Finish(x->operation->stats, x->start, x->status.has_value());
  context_.top->Count(x->method, SessionId(x->caller().session()), x->call->subject(),
                      std::chrono::steady_clock::now() - x->start);
  CommitLevel level = LevelOf(*x);
  if (x->txn <= (level == CommitLevel::kLogged ? context_.commit->logged() : context_.commit->durable())) {
    return Send(*x, Status());
  }
  const TxnId txn = x->txn;
  const bool patient = x->caller().patient();
  context_.commit->WhenReached(
      txn, level, [x = std::move(x)](const Status& reached) { Send(*x, reached); }, patient);
}

void Driver::Send(Execution& x, const Status& reached) {
  if (!reached) return x.request->AnswerError(reached.error());
  if (!x.status) return x.request->AnswerError(x.status.error(), x.txn);
  if (x.replayed || !x.serialized.empty()) return x.request->AnswerRaw(ErrorCode::kOk, x.serialized, x.txn);
  x.request->Answer(x.call->response(), Payload(), x.txn);
}

// ---- inside ----

Task<Result<TxnId>> Driver::Execute(FunctionRef<Status(View&)> run, CommitLevel level,
                                    std::optional<SteadyTime> deadline) {
  return ExecuteAs(&root_, run, level, deadline.value_or(SteadyTime::max()));
}

Task<Result<TxnId>> Driver::ExecuteFor(const pb::Caller* caller, FunctionRef<Status(View&)> run, CommitLevel level) {
  return ExecuteAs(caller, run, level, SteadyTime::max());
}

Task<Result<TxnId>> Driver::ExecuteAs(const pb::Caller* caller, FunctionRef<Status(View&)> run, CommitLevel level,
                                      SteadyTime deadline) {
  TxnId txn;
  bool durable = level == CommitLevel::kDurable;
  while (true) {
    Needs needs;
    {
      View view(context_, caller, context_.now_ns());
      Status status = run(view);
      if (status && !view.abandoned_ && caller != &root_) status = DropFromCaches(view);
      if (!view.abandoned_) {
        if (status && view.changed()) status = CheckMayChange(pb::METHOD_NONE, false);
        if (!status) co_return Fail(status.error());
        durable = durable || view.durable_;
        txn = Apply(view);
        break;
      }
      needs = std::move(view.needs_);
    }
    CO_TRY(co_await Prepare(std::move(needs), deadline));
  }
  CO_TRY(co_await context_.commit->Wait(txn, durable ? CommitLevel::kDurable : CommitLevel::kLogged));
  co_return txn;
}

Task<Result<TxnId>> Driver::Again(SessionId session, const pb::HandedIn* done, SteadyTime deadline) {
  auto found = operations_.find(static_cast<int>(done->method()));
  if (found == operations_.end() || found->second->kind != OpKind::kMutation) co_return Fail(ErrorCode::kUnknownMethod);
  Execution x;
  x.operation = found->second.get();
  x.method = static_cast<pb::Method>(done->method());
  x.start = std::chrono::steady_clock::now();
  x.deadline = deadline;
  x.call = found->second->call->New();
  pb::AnyResponse earlier;
  bool parsed = x.call->request().ParseFromString(done->request()) && earlier.ParseFromString(done->response());
  const pb::Caller& caller = x.caller();
  if (!parsed || caller.session() != session.value || caller.sequence() == 0) co_return Fail(ErrorCode::kBadMessage);
  if (!earlier.has_recipe()) co_return TxnId();  // it has changed nothing
  x.recipe = &earlier.recipe();
  CO_TRY(CheckCaller(caller));
  CO_TRY(AdmitAgain(context_, session, x.method, earlier.recipe(), *x.call));
  co_await Drive(&x);
  Finish(x.operation->stats, x.start, x.status.has_value());
  if (x.replayed || x.superseded) co_return TxnId();
  if (!x.status) co_return Fail(x.status.error());
  if (!x.call->SameAs(done->response()))
    co_return Fail(ErrorCode::kStale, "it succeeded, but with another result than before");
  co_return x.txn;
}

static Task<void> Deliver(Task<Result<TxnId>> task, OneShot<Result<TxnId>>* outcome) { outcome->Set(co_await task); }

Task<Result<TxnId>> Driver::RunCounted(pb::Method method, std::string request, std::string* response) {
  OneShot<Result<TxnId>> outcome(context_.loop);
  group_.Spawn(Deliver(Run(method, std::move(request), response), &outcome));
  co_return co_await outcome;
}

Task<Result<TxnId>> Driver::Run(pb::Method method, std::string request, std::string* response) {
  if (context_.hand_in->Holds(method)) co_await context_.hand_in->WaitUntilOver();
  auto steps = steps_.find(method);
  if (steps != steps_.end()) co_return co_await RunSteps(steps->second.get(), std::move(request), response);
  auto found = operations_.find(method);
  if (found == operations_.end()) co_return Fail(ErrorCode::kUnknownMethod, pb::Method_Name(method));
  Execution x;
  x.operation = found->second.get();
  x.method = method;
  x.start = std::chrono::steady_clock::now();
  x.deadline = x.start + 60s;
  x.call = found->second->call->New();
  if (!x.call->request().ParseFromString(request)) co_return Fail(ErrorCode::kBadMessage);
  CO_TRY(CheckCaller(x.caller()));
  co_await Drive(&x);
  turns_.Over(x.caller(), x.status);
  Finish(x.operation->stats, x.start, x.status.has_value());
  CO_TRY(co_await context_.commit->Wait(x.txn, LevelOf(x)));
  if (!x.status) co_return Fail(x.status.error());
  if (!x.replayed && x.serialized.empty()) x.call->response().SerializeToString(&x.serialized);
  *response = std::move(x.serialized);
  co_return x.txn;
}

}  // namespace shoal::meta
