#include "metaserver/sessions/write_pause.h"

#include "common/base/log.h"

namespace shoal::meta {
namespace {

constexpr Duration kDrainLimit = 5s;  // so a silent client keeps the others from buffering no longer
constexpr Duration kHoldLimit = 1s;
// Where writes take longer than that, later attempts hold longer.
constexpr int kAttemptsAlike = 3;

}  // namespace

WritePause::WritePause(Background& background, Driver& driver, Sessions& sessions, ChunkHooks& chunks,
                       ClientCalls& clients, Metrics& metrics)
    : background_(background),
      driver_(driver),
      sessions_(sessions),
      chunks_(chunks),
      clients_(clients),
      held_seconds_(
          metrics.histogram("shoal_metaserver_write_pause_seconds", "Time for which a snapshot held writers")) {}

Task<Result<TxnId>> WritePause::Run(FunctionRef<Status(View&)> operation, SteadyTime deadline) {
  for (int attempt = 0;; ++attempt) {
    const Duration limit = kHoldLimit * (1 + attempt / kAttemptsAlike);
    const Status drained = co_await AskAll(pb::PauseWritesRequest::DRAIN, kDrainLimit, deadline);
    answered_.clear();
    Result<TxnId> done;
    if (drained) {
      const SteadyTime began = Now();
      done = co_await RunHeld(operation, limit);
      held_seconds_.Record(Now() - began);
    } else {
      done = Fail(drained.error());
    }
    Resume();
    // Writers get more of the time with each failure.
    const SteadyTime next = Now() + limit * attempt;
    if (done || done.error().code != ErrorCode::kTimeout || next >= deadline) co_return done;
    LogInfo("writers are paused again for a snapshot: {}", done.error().message);
    while (Now() < next && !background_.stopping()) co_await background_.WaitForChange();
  }
}

Task<Result<TxnId>> WritePause::RunHeld(FunctionRef<Status(View&)> operation, Duration limit) {
  const SteadyTime until = Now() + limit * 9 / 10;  // the clients count from later on
  while (Now() < until) {
    chunks_.HoldCuts(false);  // writing out may need one
    CO_TRY(co_await AskAll(pb::PauseWritesRequest::HOLD, limit, until));
    chunks_.HoldCuts(true);
    while (chunks_.IsCutting() && Now() < until) co_await background_.loop().Sleep(1ms);
    bool held = false;
    auto run = [&](View& view) {
      held = Now() < until && !chunks_.IsCutting() && AreAllHeld();
      return held ? operation(view) : Status();
    };
    Result<TxnId> done = co_await driver_.Execute(run);
    if (!done || held) co_return done;
    co_await background_.loop().Yield();
  }
  if (chunks_.IsCutting()) co_return Fail(ErrorCode::kTimeout, "a truncation does not end: see 'shoal health'");
  co_return Fail(ErrorCode::kTimeout, "the clients did not all pause in time: see 'shoal clients'");
}

Task<Status> WritePause::AskAll(pb::PauseWritesRequest::Step step, Duration limit, SteadyTime deadline) {
  pb::PauseWritesRequest request;
  request.set_step(step);
  request.set_limit_ms(static_cast<uint32_t>(limit / 1ms));
  std::vector<SessionId> ids;
  for (const auto& [id, session] : sessions_.all()) {
    if (!answered_.contains(id)) ids.push_back(id);
    session->paused = step == pb::PauseWritesRequest::HOLD && !session->knows_areas;
  }
  Status all;
  TaskGroup group(background_.loop());
  for (SessionId id : ids) group.Spawn(AskOne(id, &request, deadline, &all));
  co_await group.Join();
  co_return all;
}

Task<void> WritePause::AskOne(SessionId id, const pb::PauseWritesRequest* request, SteadyTime deadline, Status* all) {
  const Session* session = sessions_.Find(id);
  const uint64_t before = session ? session->grants : 0;
  Status done = co_await clients_.WriteOut(id, pb::PAUSE_WRITES, request, deadline);
  session = sessions_.Find(id);
  // An older client may keep a grant that it gets meanwhile, so it is asked until it has needed none.
  if (done && session) answered_[id] = session->knows_areas ? session->grants : before;
  if (!done) *all = std::move(done);
}

// Those that have got a grant since are asked again.
bool WritePause::AreAllHeld() {
  std::erase_if(answered_, [this](const auto& answer) {
    const Session* session = sessions_.Find(answer.first);
    return !session || session->grants != answer.second;
  });
  return answered_.size() == sessions_.all().size();
}

void WritePause::Resume() {
  answered_.clear();
  chunks_.HoldCuts(false);
  for (const auto& [id, session] : sessions_.all()) {
    session->paused = false;
    clients_.Notify(*session, pb::PAUSE_WRITES, pb::PauseWritesRequest());
  }
}

}  // namespace shoal::meta
