#include "metaserver/policy/runner.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

constexpr TransferKind kConvert = TransferKind::kConvert;
const size_t kMostRetries = TestCap<size_t>(16384);
constexpr Duration kFirstRetry = 500ms, kLongestRetry = std::chrono::hours(1);
constexpr double kSecondsToMeasure = 5, kSecondsRemembered = 120;

}  // namespace

void PolicyRunner::Take(PolicyBacklog backlog) {
  backlog_ = std::make_shared<PolicyBacklog>(std::move(backlog));
  const SteadyTime stale = std::chrono::steady_clock::now() - kLongestRetry;
  std::erase_if(retries_, [stale](const auto& one) { return one.second.again < stale; });
  Tick();
}

void PolicyRunner::Continue(const PolicyBacklog& page) {
  backlog_->due.insert(backlog_->due.end(), page.due.begin(), page.due.end());
  backlog_->rest = page.rest;
  Tick();
}

void PolicyRunner::ForgetRetries() {
  retries_.clear();
  overflow_.reset();
  scheduler_.ResetPause(kConvert, true);
}

void PolicyRunner::Hurry() {
  const SteadyTime now = std::chrono::steady_clock::now();
  for (auto& [chunk, retry] : retries_) {
    if (!retry.costly) retry.again = std::min(retry.again, now);
  }
}

std::optional<WaitExplanation> PolicyRunner::WhyHeld() const {
  const std::optional<TransferWait> wait = scheduler_.WhyHeld(kConvert);
  if (!wait) return std::nullopt;
  switch (*wait) {
    case TransferWait::kPaused: return {{pb::PolicyWait::PAUSED, Describe(*wait), "shoal policy resume"}};
    case TransferWait::kStartingUp: return {{pb::PolicyWait::SERVERS_AWAY, Describe(*wait), ""}};
    case TransferWait::kOutsideHours:
      return {{pb::PolicyWait::BALANCER, Describe(*wait), "wait, or run: shoal rebalance start"}};
    default: return {{pb::PolicyWait::REPAIR, Describe(*wait), ""}};
  }
}

PolicyOutlook PolicyRunner::Outlook() const {
  PolicyOutlook outlook;
  outlook.conversions = outlook.moves = WhyHeld();
  if (!outlook.conversions && scheduler_.repairing() && scheduler_.running(kConvert) == 0 && !backlog_->due.empty())
    outlook.conversions = WaitExplanation{pb::PolicyWait::REPAIR, Describe(TransferWait::kRepairsFirst), ""};
  if (!outlook.conversions && overflow_ && idle() && backlog_->converted == 0)
    outlook.conversions = ExplanationOf(*overflow_);
  if (!outlook.moves && scheduler_.WhyHeld(TransferKind::kMove))
    outlook.moves = WaitExplanation{pb::PolicyWait::BALANCER, "rebalancing is stopped, or outside its hours",
                                    "shoal rebalance start"};
  uint64_t pace = UINT64_MAX;
  for (const auto& [id, entry] : servers_.registry().all()) pace = std::min(pace, scheduler_.RateTo(kConvert, id));
  outlook.convert_speed = outlook.move_speed = static_cast<double>(pace);
  if (worked_seconds_ >= kSecondsToMeasure && worked_load_ > 0) {
    const double measured = worked_load_ / worked_seconds_;
    outlook.convert_speed = scheduler_.rate() ? std::min(outlook.convert_speed, measured) : measured;
  }
  outlook.last_error = last_error_;
  return outlook;
}

void PolicyRunner::Tick() {
  const SteadyTime now = std::chrono::steady_clock::now(), before = std::exchange(ticked_, now);
  if (scheduler_.running(kConvert) > 0) worked_seconds_ += std::chrono::duration<double>(now - before).count();
  if (worked_seconds_ > kSecondsRemembered) {
    worked_seconds_ /= 2;
    worked_load_ /= 2;
  }
  if (starting_ || backlog_->due.empty() || background_.stopping()) return;
  starting_ = true;
  background_.Spawn(StartAll());
}

Task<void> PolicyRunner::StartAll() {
  while (!background_.stopping() && !backlog_->due.empty() && !scheduler_.WhyWait({.kind = kConvert})) {
    Job job;
    job.backlog = backlog_;
    job.entry = backlog_->due.front();
    std::deque<PolicyBacklog::Entry>& due = job.backlog->due;
    if (scheduler_.IsRunning(kConvert, job.entry.chunk)) {
      // This chunk is still being converted for an earlier scan of the chunks. Requeue it, so that its new state is
      // counted in the current scan's totals later.
      due.pop_front();
      due.push_back(job.entry);
      co_await background_.WaitForChange();
      continue;
    }
    const Status reviewed = co_await Review(&job);
    if (!reviewed) NoteFailure(job, reviewed.error());
    if (!reviewed || Start(job)) {
      due.pop_front();
      co_await background_.loop().Yield();
    } else {
      due.front() = job.entry;
      co_await background_.WaitForChange();
    }
  }
  starting_ = false;
}

Task<Status> PolicyRunner::Review(Job* job) {
  Verdict verdict;
  auto read = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(job->entry.chunk));
    if (!chunk || !chunk->written()) return {};
    TRY_ASSIGN(const pb::InodeRecord* file, view.GetInode(InodeId(chunk->inode())));
    TRY_ASSIGN(const bool shared, HasOtherOwners(view, *chunk));
    const ChunkFacts facts{DataBytes(*chunk, file ? file->size() : 0), policies_.IsCold(*chunk, view.now_ns()), shared,
                           policies_.IsEvicted(*chunk, view.now_ns())};
    verdict = JudgeChunk(fleet_, policies_.Of(chunk->policy()), *chunk, facts);
    job->record = *chunk;
    return {};
  };
  CO_TRY(co_await driver_.Execute(read));
  Recount(*job, verdict);
  co_return Status();
}

// Chooses the servers for the chunk's new parts or replicas. Prefers servers of one copyset (a group that may share
// chunks), and otherwise takes any.
ConversionTargets PolicyRunner::ChooseTargets(const pb::ChunkRecord& record, const Verdict& verdict) {
  const std::string& label = policies_.Of(record.policy()).cold();
  const ServerPicker& picker = servers_.picker();
  const uint64_t piece = verdict.bytes / std::max(1u, verdict.next.k);
  auto is_busy = [this](ServerId server) { return static_cast<bool>(scheduler_.WhyTargetIsBusy(kConvert, server)); };
  auto has_room = [&](const ServerEntry& entry) { return SpareRoom(entry.AsCandidate({})) > piece; };
  std::vector<PlacementCandidate> near;
  if (verdict.next) {
    const Placer::PartNeeds needs{label, fleet_.sites().RackLimit({verdict.next, label, verdict.less_safe}),
                                  piece + kPlacementReserve};
    auto is_idle = [&](const ServerEntry& entry) { return has_room(entry) && !is_busy(entry.id); };
    near = picker.NearForParts({}, verdict.next.parts(), needs, is_idle, BootNow(), servers_.rng());
  } else {
    near = picker.CandidatesAmong(servers_.Place({}, verdict.copies, label, has_room), BootNow(), label);
  }
  ConversionTargets targets = ChooseConversionTargets(fleet_, near, {}, label, record, verdict, servers_.rng());
  if (!targets.servers.empty()) return targets;
  std::set<ServerId> busy;
  for (const auto& [server, entry] : servers_.registry().all()) {
    if (is_busy(server)) busy.insert(server);
  }
  return ChooseConversionTargets(fleet_, servers_.Candidates(label), busy, label, record, verdict, servers_.rng());
}

bool PolicyRunner::Start(Job& job) {
  if (background_.stopping() || scheduler_.WhyHeld(kConvert)) return false;
  const Verdict verdict = job.entry.counted;
  const pb::ChunkRecord& record = job.record;
  const auto put_off = [&](WaitReason reason) {
    Postpone(job, {.reason = reason});
    return true;
  };
  // Remember why the chunk must wait. The periodic scan of the chunk records can't see that a snapshot shares a chunk,
  // and would otherwise count it as ready to convert again.
  if (verdict.state == Verdict::kWait) return put_off(verdict.reason);
  if (verdict.state != Verdict::kConvert) return true;
  const auto retry = retries_.find(job.entry.chunk);
  if (retry != retries_.end() && retry->second.again > std::chrono::steady_clock::now()) {
    Recount(job, retry->second.On(verdict));
    return true;
  }
  if (record.references() == 0 && writers_.MayBeGranted(record)) return put_off(pb::PolicyWait::OPEN);

  const ConversionTargets targets = ChooseTargets(record, verdict);
  if (targets.servers.empty()) return put_off(pb::PolicyWait::NO_ROOM);
  job.transfer = {.kind = kConvert,
                  .chunk = job.entry.chunk,
                  .targets = targets.servers,
                  .bytes = verdict.traffic / targets.servers.size(),
                  .use_reserve = targets.use_reserve};
  if (scheduler_.TryStart(job.transfer)) return false;

  uint64_t pace = scheduler_.rate();  // the conversion's bytes per second; 0: no limit
  for (ServerId server : targets.servers) pace = std::min(pace, scheduler_.RateTo(kConvert, server));
  job.conversion = {
      job.entry.chunk,    record.version(), record.policy(), record.copies(), verdict.next, targets.servers, pace,
      targets.use_reserve};
  if (retry != retries_.end()) retry->second.state = Verdict::kConvert;
  background_.Spawn(Run(job));
  return true;
}

Task<void> PolicyRunner::Run(Job job) {
  const ChunkId chunk = job.entry.chunk;
  // A crash may have left the chunk in the middle of a version change, or with a dead client's writes not yet fenced
  // off. A recovery settles both, but normally only a write starts one, and no client writes this chunk. So recover it
  // here, and leave the conversion to a later scan of the chunks.
  const bool unsettled = HasPendingRaise(job.record) || writers_.NeedsFence(job.record);
  Status done;
  if (unsettled) {
    const RecoveryRequest request{.chunk = chunk, .version = job.record.version(), .for_write = false};
    done = co_await recovery_.Recover(request);
    if (done) Postpone(job, {.state = Verdict::kConvert, .costly = true});
  } else {
    done = co_await recovery_.Convert(job.conversion);
  }
  if (done && !unsettled) {
    worked_load_ += static_cast<double>(job.entry.counted.load);
    ++job.backlog->converted;
    retries_.erase(chunk);
    overflow_.reset();
    scheduler_.ResetPause(kConvert, false);
    done = co_await Review(&job);
  }
  if (!done) NoteFailure(job, done.error());
  scheduler_.Finish(job.transfer);
  background_.Changed();
}

void PolicyRunner::NoteFailure(Job& job, const Error& error) {
  if (background_.stopping()) return;
  switch (error.code) {
    case ErrorCode::kNotFound: return Recount(job, {});
    case ErrorCode::kBusy:
    case ErrorCode::kCancelled: return Postpone(job, {.reason = pb::PolicyWait::OPEN});
    case ErrorCode::kNoData: return Postpone(job, {.state = Verdict::kSmall, .costly = true, .pause = kLongestRetry});
    case ErrorCode::kNoSpace: Postpone(job, {.reason = pb::PolicyWait::NO_ROOM, .costly = true}); break;
    default: last_error_ = error.message; Postpone(job, {.costly = true});
  }
  LogInfo("chunk {:016x} could not be converted yet: {}", job.entry.chunk.value, ToString(error));
  scheduler_.Pause(kConvert);
}

void PolicyRunner::Postpone(Job& job, RetryState retry) {
  Recount(job, retry.On(job.entry.counted));
  if (retries_.size() >= kMostRetries && !retries_.contains(job.entry.chunk)) {
    if (retry.state == Verdict::kWait) overflow_ = retry.reason;
    return;
  }
  RetryState& last = retries_[job.entry.chunk];
  if (last.costly == retry.costly) retry.pause = std::max(retry.pause, last.pause * 2);
  const Duration longest = retry.costly ? kLongestRetry : std::clamp(options_.policy_every, kFirstRetry, kLongestRetry);
  retry.pause = std::clamp(retry.pause, kFirstRetry, longest);
  retry.again = std::chrono::steady_clock::now() + retry.pause;
  last = retry;
}

void PolicyRunner::Recount(Job& job, const Verdict& verdict) {
  job.backlog->tally.Remove(job.entry.counted);
  job.backlog->tally.Add(verdict);
  job.entry.counted = verdict;
}

}  // namespace shoal::meta
