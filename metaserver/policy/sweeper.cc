#include "metaserver/policy/sweeper.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/balance/balancer.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/quiet_thread.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/transfers/set_copies.h"

namespace shoal::meta {
namespace {

const size_t kMostDue = TestCap<size_t>(32768);
constexpr Duration kFleetLife = 1s, kRecountTimeout = 2s, kRemindBalancer = 300s, kMovesStalled = 900s;
constexpr Duration kCountLife = 1s, kQuickSweep = 200ms;
// How long a storage class for new data must stay full, with no chunk that could move to the cold class, before that is
// reported. Uncommitted writes and replicas being deleted can fill a class briefly, and a scan of the chunk records
// can't see them; the delay avoids such false alarms.
constexpr Duration kFullFor = 120s;
// The minimum pause after a scan of all chunks, as a multiple of that scan's duration. kRestIfNeeded applies before a
// required scan, and kRestIfUseful before an optional one.
constexpr int kRestIfNeeded = 2, kRestIfUseful = 50;

}  // namespace

void PolicySweeper::StartOver() {
  asked_ = anew_ = true;
  looked_ = {};  // makes Tick reload the servers' state before it starts more conversions
  runner_.ForgetRetries();
}

void PolicySweeper::Hurry() {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (!runner_.idle() || now - hurried_ < 1s) return;
  hurried_ = now;
  asked_ = true;
  runner_.Hurry();
}

Task<void> PolicySweeper::Recount() {
  const SteadyTime until = std::chrono::steady_clock::now() + kRecountTimeout;
  const uint64_t enough = sweeps_ + 1 + sweeping_;
  asked_ = true;
  while (policies_.in_use() && sweeps_ < enough && !background_.stopping() && std::chrono::steady_clock::now() < until)
    co_await background_.WaitForChange();
}

Task<void> PolicySweeper::Refresh() {
  if (!policies_.in_use() || servers_.StartingUp() || sweeping_ || !error_.empty()) co_return;
  LookAtServers();
  const Duration took = ended_ - began_;
  asked_ |= looked_ - ended_ >= std::max(kCountLife, kRestIfUseful * took);
  if (!asked_ || took > kQuickSweep) co_return;
  co_await Recount();
}

void PolicySweeper::LookAtServers() {
  Fleet fleet = Fleet::Of(servers_);
  if (fleet.digest() != runner_.fleet().digest()) StartOver();
  runner_.UseFleet(std::move(fleet));
  looked_ = std::chrono::steady_clock::now();
}

bool PolicySweeper::HasFullHotClass() const {
  return std::ranges::any_of(policies_.all(), [this](const auto& one) {
    if (!HasTwoClasses(one.second)) return false;
    const HotClasses& known = runner_.backlog().hot_classes;
    const auto found = known.find(one.second.hot());
    // If the last scan saw no chunk in this storage class, the number of copies is unknown. Assume the maximum, so that
    // a single full machine can make the class too full.
    const HotClass unseen{.copies = kMaxCopies};
    return IsTooFull(runner_.fleet().ClassNamed(one.second.hot()), found == known.end() ? unseen : found->second,
                     Counted::kAll);
  });
}

void PolicySweeper::NoteStuckClasses() {
  std::map<std::string, SteadyTime> stuck;
  for (const auto& [name, found] : runner_.backlog().hot_classes) {
    if (found.has_evictable() || !IsTooFull(runner_.fleet().ClassNamed(name), found, Counted::kStaying)) continue;
    stuck[name] = stuck_since_.contains(name) ? stuck_since_[name] : ended_;
  }
  stuck_since_ = std::move(stuck);
}

// Advances and stores the eviction cutoff of each hot class that is too full. Chunks last written up to the cutoff then
// belong in the cold class. A cutoff moves back only if a wrong clock has put it in the future.
Task<Status> PolicySweeper::Evict() {
  const int64_t now_ns = WallClock();
  std::map<std::string, int64_t> times;
  for (const auto& [name, found] : runner_.backlog().hot_classes) {
    const std::optional<int64_t> next = NextEviction(runner_.fleet().ClassNamed(name), found, now_ns);
    const bool space_is_known = !policies_.paused() && balancer_.AreMovesReported(name);
    if (policies_.EvictedUntil(name) > now_ns) times[name] = now_ns - kYoungestEvicted.count();
    else if (next && space_is_known && IsTooFull(runner_.fleet().ClassNamed(name), found, Counted::kStaying))
      times[name] = *next;
  }
  if (times.empty() || mode_.read_only()) co_return Status();
  auto store = [&times](View& view) -> Status {
    TRY_ASSIGN(const pb::BalanceRecord* old, view.Get<pb::BalanceRecord>(BalanceKey()));
    auto& evictions = *(old ? view.Mutable<pb::BalanceRecord>(BalanceKey()) : view.Put<pb::BalanceRecord>(BalanceKey()))
                           ->mutable_evictions();
    for (const auto& [name, until_ns] : times) {
      const auto known = std::ranges::find(evictions, name, &pb::BalanceRecord::Eviction::storage_class);
      pb::BalanceRecord::Eviction* eviction = known == evictions.end() ? evictions.Add() : &*known;
      eviction->set_storage_class(name);
      eviction->set_until_ns(until_ns);
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(store, CommitLevel::kDurable));
  asked_ = true;
  co_return Status();
}

// Returns whether an optional scan of all chunks would be useful now. It takes a scan to notice that the balancer has
// moved chunks, or that there is free space again for chunks that wait.
bool PolicySweeper::IsWorthALook(SteadyTime now) const {
  if (policies_.paused() || now - ended_ < kRestIfUseful * (ended_ - began_)) return false;
  const PolicyTally& tally = runner_.backlog().tally;
  if (tally.to_move() > 0 || tally.WaitsFor(pb::PolicyWait::NO_ROOM) || HasFullHotClass()) return true;
  const auto has_come_due = [&](const auto& one) { return one.second.again > began_ && one.second.again <= now; };
  return runner_.idle() && std::ranges::any_of(runner_.retries(), has_come_due);
}

void PolicySweeper::Tick() {
  if (policies_.has_codes()) mode_.SetHasCodes();
  if (!policies_.in_use() || servers_.StartingUp()) return;
  const SteadyTime now = std::chrono::steady_clock::now();
  if (std::exchange(marked_runs_, setter_.marked_runs()) != setter_.marked_runs()) StartOver();
  if (now - looked_ >= kFleetLife) {
    LookAtServers();
    asked_ |= !sweeping_ && error_.empty() && IsWorthALook(now);
  }
  const bool work_left = anew_ || setter_.marking() || runner_.backlog().tally.to_convert() > 0;
  balancer_.NoteConversions(!policies_.paused() && (work_left || sweeping_));
  runner_.Tick();
  balancer_.NoteBlocked(anew_ ? "" : runner_.backlog().tally.WhyDrainsWait());
  if (sweeping_ || reading_on_) return;
  const PolicyBacklog& backlog = runner_.backlog();
  const bool rested = now - ended_ >= kRestIfNeeded * (ended_ - began_);
  const bool is_due = rested && (asked_ || now - began_ >= options_.policy_every);
  // When the queue of chunks to convert is empty, read the next batch of them. Skip that if nothing of the last batch
  // could be converted, since the next would do no better.
  if (!is_due && !anew_ && error_.empty() && backlog.rest && backlog.due.empty() && backlog.converted > converted_) {
    converted_ = backlog.converted;
    reading_on_ = true;
    return background_.Spawn(ReadOn(*backlog.rest));
  }
  const bool has_more = error_.empty() && runner_.idle() && backlog.converted > 0 && backlog.tally.to_convert() > 0;
  if (!is_due && !(rested && has_more)) return;
  sweeping_ = true;
  background_.Spawn(Sweep());
}

PolicyContext PolicySweeper::Context() const {
  return {policies_, Fleet::Of(servers_), runner_.retries(), WallClock()};
}

Task<Result<PolicyBacklog>> PolicySweeper::Read() {
  if (!thread_) thread_ = std::make_unique<WalkThread>(background_.loop(), db_);
  CO_TRY(co_await commit_.Wait(commit_.submitted(), CommitLevel::kLogged));
  context_.emplace(Context());
  Result<PolicyBacklog> found;
  auto sweep = [&](leveldb::DB* db) {
    LowerThreadPriority();
    found = SweepChunks(db, *context_, cursor_, kMostDue, background_.stop_flag());
  };
  co_await thread_->Run(sweep);
  co_return found;
}

Task<void> PolicySweeper::ReadOn(PolicyBacklog::Rest rest) {
  Result<PolicyBacklog> page;
  auto read = [&](leveldb::DB* db) { page = ContinueSweep(db, *context_, rest, kMostDue, background_.stop_flag()); };
  co_await thread_->Run(read);
  reading_on_ = false;
  asked_ |= !page;  // on an error, request a full scan, which will report it
  if (!page) co_return;
  cursor_ = page->rest ? page->rest->from : rest.end;
  runner_.Continue(*page);
}

void PolicySweeper::NoteMoves(int64_t moves, bool anew) {
  const int64_t before = runner_.backlog().tally.to_move();
  if (moves == 0 || anew || moves != before || runner_.Outlook().moves) moved_ = ended_;
  if (moves == 0 || (!anew && moves <= before && ended_ - told_ < kRemindBalancer)) return;
  told_ = ended_;
  balancer_.LookSoon();
}

Task<void> PolicySweeper::Sweep() {
  LookAtServers();
  asked_ = false;
  const bool anew = std::exchange(anew_, false);
  const uint64_t runs = marked_runs_;
  began_ = std::chrono::steady_clock::now();
  Result<PolicyBacklog> found = co_await Read();
  ended_ = std::chrono::steady_clock::now();
  error_ = found ? "" : "the chunks could not be compared with their policies: " + ToString(found.error());
  if (found) {
    NoteMoves(found->tally.to_move(), anew);
    cursor_ = found->rest ? found->rest->from : ChunkId();
    converted_ = 0;
    runner_.Take(std::move(*found));
    NoteStuckClasses();
    const Status evicted = co_await Evict();
    if (!evicted && !background_.stopping()) LogWarning("a full class could not evict: {}", ToString(evicted.error()));
  } else if (!background_.stopping()) {
    LogWarning("{}", error_);
  }
  sweeping_ = false;
  counted_runs_ = runs;
  ++sweeps_;
  background_.Changed();
}

void PolicySweeper::Fill(pb::PolicyOverview* out) const {
  if (!policies_.in_use()) return;
  Fill(runner_.backlog().tally, error_.empty() ? runner_.backlog().counted_ns : 0, out);
  out->set_marking(setter_.marking() || counted_runs_ != setter_.marked_runs());
  for (const auto& [name, found] : runner_.backlog().hot_classes) {
    const Fleet::Class& servers = runner_.fleet().ClassNamed(name);
    const auto stuck = stuck_since_.find(name);
    const bool stays_full = stuck != stuck_since_.end() && ended_ - stuck->second >= kFullFor &&
                            IsTooFull(servers, found, Counted::kStaying);
    if (!stays_full && !IsTooFull(servers, found, Counted::kSmallFiles)) continue;
    pb::PolicyOverview::FullClass* full = out->add_full_classes();
    full->set_name(name);
    full->set_capacity_bytes(servers.capacity);
    full->set_used_bytes(servers.used);
    full->set_small_bytes(found.small_bytes());
  }
}

void PolicySweeper::Fill(const PolicyTally& tally, int64_t counted_ns, pb::PolicyOverview* out) const {
  PolicyOutlook outlook = runner_.Outlook();
  if (!outlook.moves && !anew_ && ended_ - moved_ > kMovesStalled)
    outlook.moves = WaitExplanation{pb::PolicyWait::BALANCER, "rebalancing has moved none for 15 minutes",
                                    "shoal rebalance status"};
  if (!error_.empty()) {
    outlook.conversions = WaitExplanation{pb::PolicyWait::FAILED, "the last attempt failed", "shoal meta check"};
    outlook.last_error = error_;
  }
  tally.Fill(outlook, out);
  out->set_in_use(policies_.in_use());
  out->set_paused(policies_.paused());
  out->set_marking(setter_.marking());
  out->set_counted_ns(counted_ns);
}

}  // namespace shoal::meta
