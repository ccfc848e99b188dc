#include "metaserver/sessions/hand_in.h"

#include <leveldb/write_batch.h>

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/methods.h"
#include "metaserver/db/commit.h"
#include "metaserver/events/journal.h"
#include "metaserver/namespace/parents.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/slices.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

// A replayed request may have to wait for chunkservers. All requests together get kRedoTime; once that is used up, each
// gets kShortRedoTime.
constexpr Duration kRedoTime = 5s;
constexpr Duration kShortRedoTime = 100ms;
constexpr int kMaxGaps = 256;
// How often the wait for returning clients is checked. A longer gap counts as at most twice this, since it means that
// this thread was stalled.
constexpr Duration kQuietStep = 50ms;

}  // namespace

HandIn::HandIn(const CoreContext& context, Sessions& sessions)
    : CoreContext(context),
      sessions_(sessions),
      above_(*file_system_.hand_in_above),
      over_(env_.loop),
      handed_in_(env_.metrics.counter("shoal_metaserver_handed_in_total",
                                      "Requests lost in a power failure and repeated by clients")),
      failed_(env_.metrics.counter("shoal_metaserver_handed_in_failed_total",
                                   "Requests lost in a power failure that could not be repeated exactly")) {
  if (primacy_) return;  // with standbys, metaservers detect an old copy by comparing with each other
  gaps_ = Gaps::Add(*env_.options.files.files, env_.options.data_dir,
                    fmt::format("{} {}", env_.rpc.cluster_uuid, uint32_t{env_.rpc.incarnation}),
                    commit_.recovered().value, commit_.first().value - 1);
}

HandIn::~HandIn() = default;

void HandIn::Register() {
  driver_.OnTask(pb::HAND_IN, this, &HandIn::Take);
  sessions_.OnGone([this](SessionId id) { SessionGone(id); });
  sessions_.OnBack([this](SessionId) {
    quiet_ = {};
    if (checked_ != SteadyTime{}) checked_ = Now();
  });
}

void HandIn::Begin(bool took_over) {
  took_over_ = took_over;
  checked_ = Now();
  for (const auto& [id, session] : sessions_.all()) waiting_.insert(id);
  Check();
}

void HandIn::Interrupt() {
  phase_ = Phase::kStopped;
  timer_.reset();
  held_.clear();
  over_.WakeAll();
}

// Returns whether a request must wait for the replay of lost changes. New requests also wait while earlier ones are
// still queued, so that they don't overtake them.
bool HandIn::Holds(pb::Method method) const {
  return (holding() || (!held_.empty() && !releasing_)) && !HasTrait(method, kDuringHandIn);
}

Task<void> HandIn::WaitUntilOver() {
  while (holding()) co_await over_.Wait();
}

TxnId HandIn::Durable() const {
  TxnId durable = commit_.durable();
  return holding() || durable < last_ ? above_ : durable;
}

bool HandIn::Missing(uint64_t txn) const { return txn > above_.value && txn < commit_.first().value; }

Status HandIn::CheckDurable(const std::string& who, uint64_t durable) const {
  const Commit& commit = commit_;
  const std::optional<uint64_t> earlier_end = gaps_.EndBefore(durable);
  const bool of_before = durable <= commit.recovered().value && !earlier_end;
  const bool of_now = durable >= commit.first().value && durable <= commit.submitted().value;
  if (of_before || of_now) return {};
  return Fail(
      ErrorCode::kOldIncarnation,
      fmt::format(
          "{} knows that transaction {} was durable, but this metadata ends at {}: it is an older copy. Restore a backup with 'shoal meta restore' instead of copying files",
          who, durable,
          earlier_end.value_or((durable < commit.first().value ? commit.recovered() : commit.submitted()).value)));
}

// ---- clients that reconnect ----

void HandIn::Seen(uint64_t txn) {
  if (!Missing(txn)) return;
  if (!std::exchange(missing_, true)) {
    LogWarning(
        "the metadata ends at transaction {}, but clients know {}: a power failure lost the changes between them; the clients repeat them now",
        above_.value, txn);
  }
  Check();
}

bool HandIn::FillMissing(uint64_t kept, pb::OpenSessionResponse& response) const {
  const auto& gaps = file_system_.life.gaps;
  const auto earlier =
      std::ranges::find_if(gaps, [kept](const auto& gap) { return gap.above() < kept && kept < gap.below(); });
  if (earlier == gaps.end() && !Missing(kept)) return false;
  response.set_hand_in_above(earlier == gaps.end() ? above_.value : earlier->above());
  response.set_hand_in_below(commit_.first().value);
  return true;
}

void HandIn::SessionResumed(Session& session, const pb::OpenSessionRequest& request,
                            pb::OpenSessionResponse& response) {
  if (phase_ == Phase::kStopped) return;
  if (session.hand_in_failed_txn > request.durable_txn()) {
    // A replay has failed, and one side restarted before the client learned of that. A client asks for the result only
    // after a replay, so request another one.
    if (session.hand_in_failed == 0) session.hand_in_error = "see 'shoal events --kind hand-in-failed'";
    session.hand_in_failed = std::max<uint64_t>(session.hand_in_failed, 1);
    response.set_hand_in_above(1);
    response.set_hand_in_below(commit_.first().value);
  } else if (!FillMissing(request.kept_txn(), response)) {
    waiting_.erase(session.id);
  }
  Seen(std::max(request.seen_txn(), request.kept_txn()));
  Check();
}

void HandIn::SessionGone(SessionId session) {
  if (!waiting_.erase(session)) return;
  gave_up_ = true;
  Check();
}

Task<Result<TxnId>> HandIn::Take(CallInfo, const pb::HandInRequest& request, pb::HandInResponse&) {
  SessionId session(request.session());
  if (!sessions_.Find(session)) co_return NoSession();
  if (phase_ != Phase::kWaiting) {
    co_return co_await TakeLate(&request);
  }
  for (const pb::HandedIn& done : request.done()) entries_.push_back({session, done});
  if (request.end()) {
    if (waiting_.erase(session)) quiet_ = {};
    Check();
  }
  co_return TxnId();
}

Task<Result<TxnId>> HandIn::TakeLate(const pb::HandInRequest* request) {
  Task<void> wait = WaitUntilOver();
  co_await wait;
  const SteadyTime until = Now() + kRedoTime;
  TxnId last;
  for (const pb::HandedIn& done : request->done()) {
    if (phase_ == Phase::kStopped) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    Task<TxnId> again = ExecuteOne(SessionId(request->session()), &done, until);
    TxnId txn = co_await again;
    last = std::max(last, txn);
  }
  if (request->end()) {
    waiting_.erase(SessionId(request->session()));
    sessions_.CheckOrphans();
  }
  // A replayed request that was already applied yields no transaction. So delay the reply until everything submitted so
  // far is logged.
  co_return std::max(last, commit_.submitted());
}

// After a standby has taken over, returns how much longer a client that has not reconnected may still trust its caches.
// Returns 0 in other cases.
Duration HandIn::TrustLeft(SessionId id) const {
  const Session* session = took_over_ ? sessions_.Find(id) : nullptr;
  if (!session || session->resumed) return {};
  const Duration longer = session->brief_trust ? Duration{0} : UsualTrust(env_.options.session_timeout) - kBriefTrust;
  return primacy_->brief_caches_end() + longer - BootNow();
}

void HandIn::Fill(pb::StandbyStatusResponse* status) const {
  for (const SessionId id : waiting_) {
    const Duration left = phase_ == Phase::kWaiting ? TrustLeft(id) : Duration{0};
    if (left <= Duration{0}) continue;
    status->add_awaited(sessions_.Find(id)->name);
    status->set_held_ms(std::max(status->held_ms(), static_cast<uint64_t>(left / 1ms)));
  }
}

// ---- replaying ----

void HandIn::Check() {
  if (phase_ != Phase::kWaiting || checked_ == SteadyTime{}) return;
  const MetaServerOptions& options = env_.options;
  const SteadyTime now = Now();
  quiet_ += std::min<Duration>(now - std::exchange(checked_, now), 2 * kQuietStep);
  Duration left =
      (missing_ ? options.hand_in_wait_missing : options.hand_in_wait) + 2 * sessions_.ReconnectJitter() - quiet_;
  for (auto id = waiting_.begin(); id != waiting_.end() && left <= Duration{0}; ++id) left = TrustLeft(*id);
  if (!waiting_.empty() && left > Duration{0}) {
    timer_ = env_.loop.RunAfter(std::min(left, kQuietStep), [this] { Check(); });
    return;
  }
  timer_.reset();
  if (!waiting_.empty() && missing_) {
    LogWarning("{} clients have not reconnected yet; changes that they repeat later are still accepted",
               waiting_.size());
  }
  const bool all_done = entries_.empty() && waiting_.empty() && !gave_up_;
  if (all_done && file_system_.life.parents_known) return Over();
  phase_ = Phase::kExecuting;
  driver_.Spawn(all_done ? Finish() : ExecuteAll());
}

// Stores the range of transaction numbers that may have been lost, for clients that reconnect only after the next
// restart.
Task<void> HandIn::RecordGap() {
  auto record = [this](View& view) -> Status {
    TRY(view.Get<pb::LifeRecord>(LifeKey()));
    auto& gaps = *view.Mutable<pb::LifeRecord>(LifeKey())->mutable_gaps();
    if (gaps.size() >= kMaxGaps) {  // merge the two oldest; too wide a range causes only false alarms
      gaps[1].set_above(gaps[0].above());
      gaps.erase(gaps.begin());
    }
    pb::LifeRecord::Gap* gap = gaps.Add();
    gap->set_above(above_.value);
    gap->set_below(commit_.first().value);
    return {};
  };
  const Result<TxnId> done = co_await driver_.Execute(record, CommitLevel::kLogged);
  if (!done && done.error().code != ErrorCode::kCancelled)
    LogError("saving which transactions may be lost failed: {}", ToString(done.error()));
}

Task<void> HandIn::ExecuteAll() {
  const bool all_back = waiting_.empty() && !gave_up_;
  Task<void> missing = sessions_.VoidLeases();
  co_await missing;
  if (!all_back) co_await RecordGap();
  std::vector<Entry> entries = std::exchange(entries_, {});
  std::stable_sort(entries.begin(), entries.end(),
                   [](const Entry& a, const Entry& b) { return a.done.txn() < b.done.txn(); });
  const SteadyTime until = Now() + kRedoTime;
  for (const Entry& entry : entries) {
    if (phase_ == Phase::kStopped) co_return;
    Task<TxnId> again = ExecuteOne(entry.session, &entry.done, until);
    TxnId txn = co_await again;
    last_ = std::max(last_, txn);
  }
  if (!entries.empty()) {
    LogInfo("clients repeated {} changes: {} were missing and made again, {} of them not exactly", entries.size(),
            handed_in_.value(), failed_.value());
  }
  // Give up on absent clients only after the replay, whose answers must come out as they did the first time.
  if (phase_ == Phase::kExecuting) co_await sessions_.GiveUpAbsent();
  co_await Finish();
}

// Completes what early releases have stored, and then lets requests in. Quotas and client keys rely on each file's
// directory being recorded. That is done after the replay, which must find the state that the requests first met.
Task<void> HandIn::Finish() {
  if (phase_ == Phase::kExecuting && !file_system_.life.parents_known) {
    const Status found = co_await FindParents(driver_, store_);
    if (!found && found.error().code != ErrorCode::kCancelled)
      LogWarning("not all old files know their directories yet; the next start goes on: {}", ToString(found.error()));
  }
  if (phase_ == Phase::kExecuting) Over();
}

Task<TxnId> HandIn::ExecuteOne(SessionId session, const pb::HandedIn* done, SteadyTime until) {
  Task<Result<TxnId>> again = driver_.Again(session, done, std::max(until, Now() + kShortRedoTime));
  Result<TxnId> result = co_await again;
  if (result) {
    if (*result) handed_in_.Add();
    co_return *result;
  }
  handed_in_.Add();
  failed_.Add();
  const Error& error = result.error();
  journal_.Note(
      {.kind = EventKind::kHandInFailed,
       .text = fmt::format(
           "session {:x}: {} (transaction {}) was lost in a power failure and could not be repeated exactly: {}",
           session.value, pb::Method_Name(static_cast<pb::Method>(done->method())), done->txn(), ToString(error)),
       .session = session});
  if (Session* found = sessions_.Find(session)) {
    ++found->hand_in_failed;
    found->hand_in_error = pb::Method_Name(static_cast<pb::Method>(done->method())) + ": " + ToString(error);
    if (found->hand_in_failed == 1) {
      found->hand_in_failed_txn = commit_.submitted().value;
      std::vector<SessionId> ids{session};
      co_await sessions_.KeepFlags(std::move(ids));
    }
  }
  co_return commit_.submitted();
}

void HandIn::Over() {
  phase_ = Phase::kOver;
  file_system_.hand_in_above.reset();
  leveldb::WriteBatch nothing;  // an empty batch, whose commit record shows that the replay has ended
  applier_.Submit(&nothing);
  driver_.Spawn(ReleaseHeld());
  sessions_.CheckOrphans();
  over_.WakeAll();
}

Task<void> HandIn::ReleaseHeld() {
  for (size_t served = 1; !held_.empty(); ++served) {
    std::move_only_function<void()> go = std::move(held_.front());
    held_.pop_front();
    releasing_ = true;
    go();
    releasing_ = false;
    if (served % kSessionsInSlice == 0) co_await env_.loop.Yield();
  }
}

}  // namespace shoal::meta
