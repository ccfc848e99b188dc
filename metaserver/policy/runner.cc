#include "metaserver/policy/runner.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/balance/balancer.h"
#include "metaserver/chunks/chunkservers.h"
#include "metaserver/chunks/recovery.h"
#include "metaserver/chunks/repair.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/policy/targets.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kConversionsPerServer = 2;
const size_t kMostSetbacks = TestCap<size_t>(16384);
constexpr Duration kFirstRetry = 500ms, kLongestRetry = std::chrono::hours(1);
constexpr Duration kFirstRest = 50ms, kLongestRest = 10s;
constexpr double kSecondsToMeasure = 5, kSecondsRemembered = 120;

}  // namespace

void PolicyRunner::Take(PolicyBacklog backlog) {
  backlog_ = std::make_shared<PolicyBacklog>(std::move(backlog));
  const SteadyTime stale = std::chrono::steady_clock::now() - kLongestRetry;
  std::erase_if(setbacks_, [stale](const auto& one) { return one.second.again < stale; });
  Tick();
}

void PolicyRunner::ForgetSetbacks() {
  setbacks_.clear();
  overflow_.reset();
  rest_ = {};
  rest_until_ = {};
}

void PolicyRunner::Hurry() {
  const SteadyTime now = std::chrono::steady_clock::now();
  for (auto& [chunk, setback] : setbacks_) {
    if (!setback.costly) setback.again = std::min(setback.again, now);
  }
}

std::optional<Standstill> PolicyRunner::Hindrance() const {
  if (file_system_.policies.paused()) return {{pb::PolicyWait::PAUSED, "policies are paused", "shoal policy resume"}};
  if (servers_.StartingUp() || !sessions_.AreAllBack() || !file_system_.life.reconciled)
    return {{pb::PolicyWait::SERVERS_AWAY, "not all servers and clients are back since the metaserver's start", ""}};
  if (!balancer_.MayConvertNow())
    return {
        {pb::PolicyWait::BALANCER, "it is outside the hours of rebalancing", "wait, or run: shoal rebalance start"}};
  if (repairer_.working()) return {{pb::PolicyWait::REPAIR, "repairs go first", ""}};
  return std::nullopt;
}

PolicyOutlook PolicyRunner::Outlook() const {
  PolicyOutlook outlook;
  outlook.conversions = outlook.moves = Hindrance();
  if (!outlook.conversions && overflow_ && idle() && !backlog_->progressed)
    outlook.conversions = StandstillOf(*overflow_);
  if (!outlook.moves && !balancer_.MayMoveNow())
    outlook.moves =
        Standstill{pb::PolicyWait::BALANCER, "rebalancing is stopped, or outside its hours", "shoal rebalance start"};
  uint64_t pace = UINT64_MAX;
  for (const auto& [id, entry] : servers_.registry().all()) pace = std::min(pace, balancer_.PaceOf(id));
  outlook.convert_speed = outlook.move_speed = static_cast<double>(pace);
  if (worked_seconds_ >= kSecondsToMeasure && worked_load_ > 0)
    outlook.convert_speed = std::min(outlook.convert_speed, worked_load_ / worked_seconds_);
  outlook.last_error = last_error_;
  return outlook;
}

void PolicyRunner::Tick() {
  const SteadyTime now = std::chrono::steady_clock::now(), before = std::exchange(ticked_, now);
  if (!running_.empty()) worked_seconds_ += std::chrono::duration<double>(now - before).count();
  if (worked_seconds_ > kSecondsRemembered) {
    worked_seconds_ /= 2;
    worked_load_ /= 2;
  }
  for (const auto& [server, lane] : lanes_) {
    if (lane.running > 0) balancer_.NoteBusy(server);
  }
  if (starting_ || backlog_->due.empty() || background_.stopping()) return;
  starting_ = true;
  background_.Spawn(StartAll());
}

Task<void> PolicyRunner::StartAll() {
  while (!background_.stopping() && !backlog_->due.empty() && !Hindrance() &&
         std::chrono::steady_clock::now() >= rest_until_) {
    Job job;
    job.backlog = backlog_;
    job.entry = backlog_->due.front();
    std::deque<PolicyBacklog::Entry>& due = job.backlog->due;
    if (running_.contains(job.entry.chunk)) {  // for an earlier backlog; this one has yet to count its end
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
    const PolicyTable& policies = file_system_.policies;
    const ChunkFacts facts{DataBytes(*chunk, file ? file->size() : 0), policies.IsCold(*chunk, view.now_ns()), shared};
    verdict = JudgeChunk(fleet_, policies.Of(chunk->policy()), *chunk, facts);
    job->record = *chunk;
    return {};
  };
  CO_TRY(co_await driver_.Execute(read));
  Recount(*job, verdict);
  co_return Status();
}

std::set<ServerId> PolicyRunner::BusyServers() {
  const SteadyTime now = std::chrono::steady_clock::now();
  std::set<ServerId> busy;
  for (const auto& [server, entry] : servers_.registry().all()) {
    Lane& lane = lanes_[server];
    lane.budget.Grow(now, static_cast<double>(balancer_.PaceOf(server)));
    if (lane.running >= kConversionsPerServer || !lane.budget.open()) busy.insert(server);
  }
  return busy;
}

bool PolicyRunner::Start(Job& job) {
  if (background_.stopping() || Hindrance()) return false;
  const Verdict verdict = job.entry.counted;
  const pb::ChunkRecord& record = job.record;
  const auto put_off = [&](WaitReason reason) {
    SetBack(job, {.reason = reason});
    return true;
  };
  if (verdict.state == Verdict::kWait) return put_off(verdict.reason);  // a sweep does not see what snapshots share
  if (verdict.state != Verdict::kConvert) return true;
  const auto setback = setbacks_.find(job.entry.chunk);
  if (setback != setbacks_.end() && setback->second.again > std::chrono::steady_clock::now()) {
    Recount(job, setback->second.On(verdict));
    return true;
  }
  if (record.references() == 0 && writers_.MayBeGranted(record)) return put_off(pb::PolicyWait::OPEN);

  const std::string& label = file_system_.policies.Of(record.policy()).cold();
  const std::set<ServerId> busy = BusyServers();
  const ConversionTargets targets =
      ChooseConversionTargets(fleet_, servers_.Candidates(label), busy, label, record, verdict, servers_.rng());
  if (targets.servers.empty()) return put_off(pb::PolicyWait::NO_ROOM);
  if (in_reserve_ || (targets.use_reserve && !running_.empty())) return false;
  if (std::ranges::any_of(targets.servers, [&](ServerId server) { return busy.contains(server); })) return false;

  uint64_t pace = UINT64_MAX;
  for (ServerId server : targets.servers) {
    ++lanes_[server].running;
    balancer_.NoteBusy(server);
    lanes_[server].budget.Spend(verdict.traffic / targets.servers.size());
    pace = std::min(pace, balancer_.PaceOf(server));
  }
  job.conversion = {
      job.entry.chunk,    record.version(), record.policy(), record.copies(), verdict.next, targets.servers, pace,
      targets.use_reserve};
  if (setback != setbacks_.end()) setback->second.state = Verdict::kConvert;
  in_reserve_ = targets.use_reserve;
  running_.insert(job.entry.chunk);
  background_.Spawn(Run(job));
  return true;
}

Task<void> PolicyRunner::Run(Job job) {
  const ChunkId chunk = job.entry.chunk;
  // Nobody else ends what a crash has left of a cold chunk. The next sweep then finds it ready.
  const bool unsettled = HasPendingRaise(job.record) || writers_.NeedsFence(job.record);
  Status done;
  if (unsettled) {
    const RecoveryRequest request{.chunk = chunk, .version = job.record.version(), .for_write = false};
    done = co_await recovery_.Recover(request);
    if (done) SetBack(job, {.state = Verdict::kConvert, .costly = true});
  } else {
    done = co_await recovery_.Convert(job.conversion);
  }
  if (done && !unsettled) {
    worked_load_ += static_cast<double>(job.entry.counted.load);
    job.backlog->progressed = true;
    setbacks_.erase(chunk);
    overflow_.reset();
    rest_ = {};
    done = co_await Review(&job);
  }
  if (!done) NoteFailure(job, done.error());
  for (ServerId server : job.conversion.targets) --lanes_[server].running;
  in_reserve_ = false;
  running_.erase(chunk);
  background_.Changed();
}

void PolicyRunner::NoteFailure(Job& job, const Error& error) {
  if (background_.stopping()) return;
  switch (error.code) {
    case ErrorCode::kNotFound: return Recount(job, {});
    case ErrorCode::kBusy:
    case ErrorCode::kCancelled: return SetBack(job, {.reason = pb::PolicyWait::OPEN});
    case ErrorCode::kNoData: return SetBack(job, {.state = Verdict::kSmall, .costly = true, .pause = kLongestRetry});
    case ErrorCode::kNoSpace: SetBack(job, {.reason = pb::PolicyWait::NO_ROOM, .costly = true}); break;
    default: last_error_ = error.message; SetBack(job, {.costly = true});
  }
  LogInfo("chunk {:016x} could not be converted yet: {}", job.entry.chunk.value, ToString(error));
  rest_ = std::clamp(rest_ * 2, kFirstRest, kLongestRest);
  rest_until_ = std::chrono::steady_clock::now() + rest_;
}

void PolicyRunner::SetBack(Job& job, Setback setback) {
  Recount(job, setback.On(job.entry.counted));
  if (setbacks_.size() >= kMostSetbacks && !setbacks_.contains(job.entry.chunk)) {
    if (setback.state == Verdict::kWait) overflow_ = setback.reason;
    return;
  }
  Setback& last = setbacks_[job.entry.chunk];
  if (last.costly == setback.costly) setback.pause = std::max(setback.pause, last.pause * 2);
  const Duration longest =
      setback.costly ? kLongestRetry : std::clamp(options_.policy_every, kFirstRetry, kLongestRetry);
  setback.pause = std::clamp(setback.pause, kFirstRetry, longest);
  setback.again = std::chrono::steady_clock::now() + setback.pause;
  last = setback;
}

void PolicyRunner::Recount(Job& job, const Verdict& verdict) {
  job.backlog->tally.Remove(job.entry.counted);
  job.backlog->tally.Add(verdict);
  job.entry.counted = verdict;
}

}  // namespace shoal::meta
