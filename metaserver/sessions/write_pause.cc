#include "metaserver/sessions/write_pause.h"

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/test_cap.h"
#include "metaserver/sessions/slices.h"

namespace shoal::meta {
namespace {

// A client that is told to flush and stop buffering (DRAIN) resumes buffering by itself after this time. That bounds
// how long an unresponsive client keeps the others from buffering.
constexpr Duration kDrainLimit = 5s;
constexpr Duration kHoldLimit = 1s;
// After this many failed attempts to pause writers, the pause's time limit grows by another kHoldLimit, in case writes
// are slow.
constexpr int kAttemptsAlike = 3;
constexpr Duration kPromptAnswer = 150ms;
// The least time between calls of the callback that decides whether to give up the snapshot. Each call scans all
// participating clients, and every client's task would trigger one.
constexpr Duration kBetweenJudgements = 10ms;
// The most write grants that unpaused writers may keep during a snapshot, as each adds a record to its batch. Beyond
// that, all clients are paused.
const size_t kMaxKeptGrants = TestCap<size_t>(4096);
// A client with at most this many open files and exclusive leases is examined first, to see whether it must pause at
// all.
const size_t kFewToExamine = TestCap<size_t>(64);
// The most open files, over all clients, that are examined to avoid pausing their clients. Limited because the
// snapshot's operation checks each file again.
const size_t kMaxExaminedOpens = TestCap<size_t>(1024);
// After this many attempts spoiled by an unpaused client that began to write, all clients are asked to pause: among
// many clients, some client is always just beginning to write.
const int kMaxSurprises = TestCap<int>(4);

}  // namespace

WritePause::WritePause(Background& background, Driver& driver, Sessions& sessions, Leases& leases, ChunkHooks& chunks,
                       ClientCalls& clients, Metrics& metrics)
    : background_(background),
      driver_(driver),
      sessions_(sessions),
      leases_(leases),
      chunks_(chunks),
      clients_(clients),
      held_seconds_(
          metrics.histogram("shoal_metaserver_write_pause_seconds", "Time for which a snapshot held writers")),
      asked_(metrics.counter("shoal_metaserver_paused_clients_total", "Clients that were paused for a snapshot")) {}

Task<Result<TxnId>> WritePause::Run(std::set<InodeId> directories, bool hold, FunctionRef<Status(View&)> operation,
                                    FunctionRef<bool(const Blockers&)> gives_up) {
  Job job{PauseScope(background_, driver_, sessions_, leases_, chunks_, std::move(directories)), operation, gives_up};
  for (int attempt = 0;; ++attempt) {
    const Duration limit = kHoldLimit * (1 + attempt / kAttemptsAlike);
    const Status drained = co_await AskAll(&job, pb::PauseWritesRequest::DRAIN, kDrainLimit, SteadyTime::max());
    for (auto& [id, participant] : job.participants) participant.answered.reset();
    Result<TxnId> done;
    if (drained && !hold) {
      done = co_await driver_.Execute(operation);
    } else if (drained) {
      const SteadyTime began = Now();
      done = co_await RunHeld(&job, limit);
      held_seconds_.Record(Now() - began);
    } else {
      done = Fail(drained.error());
    }
    co_await Resume(&job);
    if (done || done.error().code != ErrorCode::kTimeout) co_return done;
    // Wait longer after each failed attempt, so that writers spend a smaller share of the time paused.
    const SteadyTime next = Now() + limit * attempt;
    while (!IsGivenUp(&job) && Now() < next) co_await background_.WaitForChange();
    if (job.given_up) co_return done;
    LogInfo("writers are paused again for a snapshot: {}", done.error().message);
  }
}

bool WritePause::IsGivenUp(Job* job) const {
  job->given_up = job->given_up || background_.stopping();
  if (job->given_up || Now() < job->judged + kBetweenJudgements) return job->given_up;
  job->judged = Now();
  Blockers all = job->cuts;
  for (const auto& [id, participant] : job->participants) {
    if (!participant.blocks.empty() && sessions_.Find(id))
      all.insert(participant.blocks.begin(), participant.blocks.end());
  }
  job->given_up = job->gives_up(all);
  return job->given_up;
}

Task<Result<TxnId>> WritePause::RunHeld(Job* job, Duration limit) {
  // Give up when 90% of `limit` has passed, to be sure to finish before the clients resume writing by themselves.
  const SteadyTime until = Now() + limit * 9 / 10;
  bool held = false;
  auto run = [&](View& view) -> Status {
    held = false;
    if (Now() >= until) return {};
    TRY_ASSIGN(held, RunIfHeld(view, job));
    return {};
  };
  while (Now() < until && !job->given_up) {
    chunks_.HoldCuts(false);  // allow truncations, which a client's flush may need
    CO_TRY(co_await AskAll(job, pb::PauseWritesRequest::HOLD, limit, until));
    chunks_.HoldCuts(true);
    do {
      Result<TxnId> done = co_await driver_.Execute(run);
      if (!done || held) co_return done;
      co_await background_.loop().Sleep(1ms);
    } while (!job->cuts.empty() && Now() < until && !IsGivenUp(job));
  }
  if (!job->cuts.empty()) co_return Fail(ErrorCode::kTimeout, "a truncation does not end: see 'shoal health'");
  co_return Fail(ErrorCode::kTimeout, "the clients did not all pause in time: see 'shoal clients'");
}

Task<Status> WritePause::AskAll(Job* job, pb::PauseWritesRequest::Step step, Duration limit, SteadyTime deadline) {
  pb::PauseWritesRequest request;
  request.set_step(step);
  request.set_limit_ms(static_cast<uint32_t>(limit / 1ms));
  // The sessions to ask, each with a flag: whether to examine first if it needs to pause at all.
  std::vector<std::pair<SessionId, bool>> ids;
  for (const auto& [id, session] : sessions_.all()) {
    if (!TakesPart(*job, *session)) continue;
    const auto [entry, is_new] = job->participants.try_emplace(id);
    if (!entry->second.answered && !entry->second.skipped)
      ids.emplace_back(id, is_new && step == pb::PauseWritesRequest::DRAIN);
  }
  Status all;
  TaskGroup group(background_.loop());
  const auto ask = [&](const std::pair<SessionId, bool>& one) {
    if (one.second) group.Spawn(ExamineOrAsk(job, one.first, request, &all));
    else group.Spawn(AskOne(job, one.first, request, deadline, &all));
  };
  group.Spawn(InSlices<std::pair<SessionId, bool>>(background_.loop(), std::move(ids), ask));
  co_await group.Join();
  co_return all;
}

// Returns whether the client must be asked to pause even if it holds no leases or grants. For example, a client
// that has not reconnected since the metaserver started may rely on some of which there is no record.
bool WritePause::MustAnswer(const Job& job, const Session& session) const {
  return !job.may_skip || job.surprises >= kMaxSurprises || !session.resumed ||
         (session.was_late && !caught_up_.contains(session.id));
}

bool WritePause::TakesPart(const Job& job, const Session& session) const {
  return MustAnswer(job, session) || job.scope.MayChangeAnything(session) || job.participants.contains(session.id);
}

Task<void> WritePause::ExamineOrAsk(Job* job, SessionId id, pb::PauseWritesRequest request, Status* all) {
  const Session* session = sessions_.Find(id);
  if (session && !MustAnswer(*job, *session) && !session->stray_grant &&
      session->opens.size() + leases_.CountBuffered(id) <= kFewToExamine &&
      job->examined_opens + session->opens.size() <= kMaxExaminedOpens) {
    job->examined_opens += session->opens.size();
    const auto is_needed = [&] { return !job->given_up && !background_.stopping(); };
    const Result<PauseScope::Involvement> found = co_await job->scope.Examine(id, is_needed);
    job->participants[id].skipped = found && found->inside.empty();
  }
  co_await AskOne(job, id, std::move(request), SteadyTime::max(), all);
}

Task<void> WritePause::AskOne(Job* job, SessionId id, pb::PauseWritesRequest request, SteadyTime deadline,
                              Status* all) {
  Participant& participant = job->participants[id];
  const SteadyTime began = Now();
  SteadyTime examine_at = began;
  ClientCalls::Outcome attempt;
  while (!participant.skipped) {
    if (!std::exchange(participant.asked, true)) asked_.Add();
    request.clear_exempt();
    for (const InodeId file : participant.exempt) request.add_exempt(file.value);
    const SteadyTime until = std::min(deadline, Now() + kPromptAnswer);
    Status done = co_await clients_.WriteOut(id, pb::PAUSE_WRITES, &request, until, &attempt);
    if (done) {
      const Session* session = sessions_.Find(id);
      // Remember the client's count of write grants; it is asked again if the count changes.
      if (session) participant.answered = session->grants;
      if (session && session->was_late) caught_up_.insert(id);
      participant.blocks.clear();
      break;
    }
    if (done.error().code != ErrorCode::kTimeout || Now() >= deadline || IsGivenUp(job)) {
      *all = std::move(done);
      break;
    }
    if (Now() < examine_at) continue;
    co_await Examine(job, id, deadline, &attempt);
    // Examine less and less often, since each examination may send a new request, which restarts the client's flush.
    examine_at = Now() + (Now() - began) / 2;
  }
}

Task<void> WritePause::Examine(Job* job, SessionId id, SteadyTime deadline, ClientCalls::Outcome* attempt) {
  const auto is_needed = [&] {
    const bool answered = *attempt && (*attempt)->succeeded();
    return !answered && Now() < deadline && !job->given_up && !background_.stopping();
  };
  Result<PauseScope::Involvement> found = co_await job->scope.Examine(id, is_needed);
  const Session* session = sessions_.Find(id);
  if (!found || !session || !is_needed()) co_return;
  Participant& participant = job->participants[id];
  const std::string why =
      fmt::format("the client {} on {} (session {:x}) did not write out its data in time: see 'shoal clients'",
                  Printable(session->name), Printable(session->host), id.value);
  // A client that reconnected late may have unsent changes, made under leases that the metaserver has forgotten. So
  // assume that it affects all directories.
  if (!job->may_skip || (session->was_late && !caught_up_.contains(id))) {
    for (const InodeId directory : job->scope.directories()) found->inside.emplace(directory, InodeId());
  }
  participant.blocks.clear();
  for (const auto& [directory, file] : found->inside) participant.blocks[directory] = {file, why};
  if (!job->may_skip) co_return;
  participant.skipped = found->inside.empty();
  if (!session->resumed || std::ranges::includes(participant.exempt, found->outside)) co_return;
  participant.exempt = std::move(found->outside);
  attempt->reset();
}

Result<bool> WritePause::RunIfHeld(View& view, Job* job) {
  job->cuts.clear();
  for (const InodeId file : chunks_.FilesBeingCut()) {
    TRY_ASSIGN(const std::set<InodeId> above, job->scope.Containing(view, file));
    for (const InodeId directory : above)
      job->cuts[directory] = {file, "its truncation waits for a chunkserver: see 'shoal why' of the file"};
  }
  if (!job->cuts.empty()) return false;
  bool all = true, surprised = false;
  std::vector<Key> granted;
  for (const auto& [id, session] : sessions_.all()) {
    if (!TakesPart(*job, *session)) continue;
    TRY_ASSIGN(const bool held, IsHeld(view, job, *session, &granted));
    all = all && held;
    surprised = surprised || (!held && !job->participants[id].asked);
  }
  job->surprises += surprised;
  if (job->surprises >= kMaxSurprises && surprised) {
    for (auto& [id, participant] : job->participants) participant.skipped &= participant.asked;
  }
  if (granted.size() > kMaxKeptGrants) {
    job->may_skip = false;
    for (auto& [id, participant] : job->participants) participant = {.asked = participant.asked};
    return false;
  }
  if (!all) return false;
  TRY(job->operation(view));
  TRY(PauseScope::KeepUnsealed(view, granted));
  return true;
}

// Returns whether the session is paused or need not be. If not, marks it to be asked again.
Result<bool> WritePause::IsHeld(View& view, Job* job, const Session& session, std::vector<Key>* granted) {
  Participant& participant = job->participants[session.id];
  if (participant.skipped) {
    TRY_ASSIGN(participant.skipped, job->scope.IsStillUninvolved(view, session, granted));
    return participant.skipped;
  }
  TRY_ASSIGN(const bool outside, job->scope.AreStillOutside(view, session, participant.exempt, granted));
  if (!outside) participant.exempt.clear();
  if (!outside || participant.answered != session.grants) participant.answered.reset();
  return participant.answered.has_value();
}

Task<void> WritePause::Resume(Job* job) {
  chunks_.HoldCuts(false);
  std::vector<SessionId> asked;
  for (auto& [id, participant] : job->participants) {
    participant.answered.reset();
    if (std::exchange(participant.asked, false)) asked.push_back(id);
  }
  const auto notify = [this](SessionId id) {
    if (const Session* session = sessions_.Find(id))
      clients_.Notify(*session, pb::PAUSE_WRITES, pb::PauseWritesRequest());
  };
  Task<void> notified = InSlices<SessionId>(background_.loop(), std::move(asked), notify);
  co_await notified;
}

}  // namespace shoal::meta
