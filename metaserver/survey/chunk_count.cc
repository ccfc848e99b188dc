#include "metaserver/survey/chunk_count.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"

namespace shoal::meta {
namespace {

// The chunks per step of a scan of one server, and of a scan of all chunks. Other jobs use the thread between steps.
const size_t kHeldAtOnce = TestCap<size_t>(4096), kRecordsAtOnce = TestCap<size_t>(100'000);
const int64_t kFewChunks = TestCap<int64_t>(10'000);
constexpr Duration kTotalsAwaited = 1s;
const size_t kMostDoubtful = TestCap<size_t>(10'000);
constexpr Duration kAbsencesEvery = 1s, kAfterFailedCount = 60s;
constexpr Duration kCountAwaited = 2500ms;  // CatchUp waits for a scan until the scan has run this long

}  // namespace

std::set<ServerId> LiveServers(const Chunkservers& servers) {
  std::set<ServerId> live;
  for (const auto& [id, entry] : servers.registry().all()) {
    if (servers.PresenceOf(id.value, BootNow()) == Presence::kLive) live.insert(id);
  }
  return live;
}

// ---- the chunks of absent servers ----

Absences ChunkCount::Present() const {
  const BootTime now = BootNow();
  Absences present;
  for (const auto& [id, entry] : servers_.registry().all()) {
    const Presence presence = servers_.PresenceOf(id.value, now);
    if (presence != Presence::kLive) present.Set(id, {std::max(presence, Presence::kDead)});
  }
  for (const auto& [uuid, id] : servers_.registry().removed()) present.Set(id, {Presence::kRemoved});
  if (present.servers.empty()) return present;  // possibly outdated replicas matter only if some server is absent
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (entry.suspects() > 0) present.servers.try_emplace(id, Absences::State{.suspects = true});
  }
  return present;
}

std::optional<ServerId> ChunkCount::NextToCount(const Absences& present, bool reach) const {
  for (const Absences* side : {&present, &tally_.absences}) {
    for (const auto& [id, state] : side->servers) {
      const Absences::State now = present.Of(id), counted = tally_.absences.Of(id);
      if (reach ? !now.HasReachOf(counted) : now != counted) return id;
    }
  }
  return std::nullopt;
}

bool ChunkCount::IsComplete() const { return !NextToCount(Present(), true); }
bool ChunkCount::IsCurrent() const { return !NextToCount(Present(), false); }

void ChunkCount::Tick() {
  // Don't scan during startup, when most absent servers are about to reconnect.
  if (Now() < next_look_ || servers_.StartingUp()) return;
  next_look_ = Now() + kAbsencesEvery;
  Start();
}

void ChunkCount::Start() {
  if (running_ || background_.stopping()) return;
  running_ = true;
  began_ = Now();
  background_.Spawn(Run());
}

Task<Status> ChunkCount::CatchUp() {
  Start();
  while (running_ && Now() < began_ + kCountAwaited) {
    auto timer = background_.loop().RunAfter(began_ + kCountAwaited - Now(), [this] { counted_.WakeAll(); });
    co_await counted_.Wait();
  }
  co_return running_ || IsComplete() ? Status() : last_;
}

// Resets the counts of chunks on absent servers if recounting from scratch needs fewer server scans than updating them.
// Also resets them, to rebuild the list of possibly unreadable chunks, if that list has overflowed but would now fit.
void ChunkCount::ForgetIfQuicker(const Absences& present) {
  // The number of server scans that a reset would save. Rescanning a removed server counts as free, as it has few
  // chunks left.
  int64_t saved = 0;
  for (const auto& [id, state] : tally_.absences.servers) {
    if (!present.servers.contains(id)) ++saved;
    else if (present.Of(id) == state && state.presence != Presence::kRemoved) --saved;
  }
  const bool few_again = doubtful_left_out_ && std::cmp_less_equal(tally_.sums.chunks_doubtful, kMostDoubtful / 2);
  if (saved <= 0 && !few_again) return;
  tally_ = {};
  doubtful_.clear();
  doubtful_left_out_ = false;
}

Task<void> ChunkCount::Run() {
  Status status;
  for (bool first = true; status && !background_.stopping(); first = false) {
    const Absences present = Present();
    if (first || present.servers.empty()) ForgetIfQuicker(present);
    std::optional<ServerId> server = NextToCount(present, true);
    if (!server) server = NextToCount(present, false);
    if (!server) break;
    status = co_await Count(*server, present.Of(*server));
    next_.reset();
  }
  if (!status) next_look_ = Now() + kAfterFailedCount;
  last_ = std::move(status);
  running_ = false;
  counted_.WakeAll();
}

// Scans the chunks of `server`, and updates the counts in `tally_` for its new `state`. Leaves them unchanged if the
// server's reachability changes during the scan.
Task<Status> ChunkCount::Count(ServerId server, Absences::State state) {
  const Absences before = tally_.absences;
  next_ = tally_;
  next_->absences.Set(server, state);
  const Absences after = next_->absences;
  ChunkMoment moment;
  CO_TRY(co_await moment.Take(moments_));
  AbsentSums difference;
  std::vector<ChunkId> doubtful;
  auto count = [&](ChunkId chunk, const pb::ChunkRecord& record) {
    read_.Add();
    difference.Add(before, record, -1);
    if (difference.Add(after, record, 1) == Absences::Effect::kDoubtful) doubtful.push_back(chunk);
    return Status();
  };
  ChunkMoment::Place place{server};
  Status read;
  auto step = [&](leveldb::DB*) { read = moment.VisitHeld(&place, kHeldAtOnce, count); };
  while (!place.done) {
    if (background_.stopping() || !Present().Of(server).HasReachOf(state)) co_return Status();
    co_await moments_.thread().Run(step);
    CO_TRY(read);
    for (const ChunkId chunk : doubtful) Remember(chunk);
    doubtful.clear();
  }
  next_->sums.Add(difference);
  tally_ = std::move(*next_);
  co_return Status();
}

void ChunkCount::Remember(ChunkId chunk) {
  if (doubtful_.size() < kMostDoubtful) doubtful_.insert(chunk);
  else doubtful_left_out_ |= !doubtful_.contains(chunk);
}

// ---- all chunks ----

void ChunkCount::Totals::Add(const pb::ChunkRecord& record, int sign) {
  if (!record.written()) return;
  copies.Add(Redundancy::AsRecorded(record), sign);
  if (IsCoded(record) && health->CrowdingOf(record).misplaced) crowded += sign;
}

bool ChunkCount::AreFew() const { return totals_.chunks <= kFewChunks; }

size_t ChunkCount::HashOfLayout() const {
  std::string layout = std::to_string(policies_.all().size());
  for (const auto& [id, e] : servers_.registry().all()) {
    fmt::format_to(std::back_inserter(layout), "\n{} {} {} {} {}", id.value, e.rack, e.Domain(), e.storage_class,
                   e.IsEmptied() || servers_.IsGone(id.value));
  }
  return std::hash<std::string>()(layout);
}

bool ChunkCount::AreTotalsDue() const {
  if (!totals_now_) return true;
  const bool rested = Now() > totals_due_;
  if (AreFew()) return rested || totals_now_->live != LiveServers(servers_);
  if (!rested) return false;
  if (!totals_status_) return true;
  // The last scan ignored parts on absent servers when it looked for parts that are too close together. So scan again
  // when such a server has returned.
  return policies_.has_codes() &&
         (totals_now_->layout != HashOfLayout() || !std::ranges::includes(totals_now_->live, LiveServers(servers_)));
}

Task<void> ChunkCount::RefreshTotals() {
  const SteadyTime until = std::chrono::steady_clock::now() + kTotalsAwaited;
  for (int left = 2;;) {  // allow a second scan, since servers may come and go during the first
    if (!counting_totals_ && !background_.stopping() && left > 0 && AreTotalsDue()) {
      --left;
      counting_totals_ = true;
      background_.Spawn(CountTotals());
    }
    if (!counting_totals_ || (totals_now_ && !AreFew()) || std::chrono::steady_clock::now() >= until) co_return;
    co_await background_.WaitForChange();
  }
}

Task<void> ChunkCount::CountTotals() {
  const SteadyTime began = Now();
  Totals scanned;
  scanned.health = std::make_shared<ClusterHealth>(servers_, damage_, policies_);
  scanned.layout = HashOfLayout();
  scanned.live = LiveServers(servers_);
  totals_next_ = scanned;
  ChunkMoment moment;
  Status read = co_await moment.Take(moments_);
  auto count = [&](ChunkId, const pb::ChunkRecord& record) {
    read_.Add();
    scanned.Add(record, 1);
  };
  bool done = false;
  auto step = [&](leveldb::DB*) { read = moment.VisitAll(kRecordsAtOnce, count, &done); };
  while (read && !done && !background_.stopping()) co_await moments_.thread().Run(step);
  if (done) {
    totals_next_->copies.Add(scanned.copies);
    totals_next_->crowded += scanned.crowded;
    totals_now_ = std::move(totals_next_);
  }
  totals_next_.reset();
  counting_totals_ = false;
  if (done || !read) totals_status_ = std::move(read);
  totals_due_ = Now() + std::max<Duration>(1s, 20 * (Now() - began));
  if (done) background_.Changed();
}

std::optional<CopyCounts> ChunkCount::Copies() const {
  if (!totals_now_) return std::nullopt;
  CopyCounts counts = totals_now_->copies;
  counts.Add(tally_.sums.copies);
  return counts;
}

// ---- changes ----

void ChunkCount::Changed(const RecordChange& change) {
  for (std::optional<Totals>* totals : {&totals_now_, &totals_next_}) {
    if (!*totals) continue;
    (*totals)->Add(ChunkBefore(change), -1);
    (*totals)->Add(ChunkAfter(change), 1);
  }
  if (tally_.absences.servers.empty() && !next_) return;
  auto follow = [&](Tally& tally) {
    tally.sums.Add(tally.absences, ChunkBefore(change), -1);
    return tally.sums.Add(tally.absences, ChunkAfter(change), 1) == Absences::Effect::kDoubtful;
  };
  bool doubtful = follow(tally_);
  if (next_) doubtful |= follow(*next_);
  const ChunkId chunk(change.key.number(0));
  if (doubtful) Remember(chunk);
  else doubtful_.erase(chunk);
}

}  // namespace shoal::meta
