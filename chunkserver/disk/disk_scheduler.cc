#include "chunkserver/disk/disk_scheduler.h"

#include <algorithm>
#include <list>
#include <map>
#include <vector>

namespace shoal {

// The disk usage of one client, or the total of a machine, an access key or the whole disk. In the arrays, [0] is for
// reads and writes and [1] is for syncs.
struct DiskAccount {
  DiskAccount* group = nullptr;
  std::map<uint64_t, std::unique_ptr<DiskAccount>> members;
  // The accounts in `members` that have jobs, or for whose next job the disk is waiting.
  std::vector<DiskAccount*> busy;
  // The scheduler's count of started jobs when this account last started one. It identifies the member of a group that
  // was served last.
  uint64_t last_turn = 0;
  Duration used{};  // disk time charged; comparable only with other members of `group`
  // The highest `used` that any of `members` had when one of its jobs started. A member that was idle is raised to this
  // value, so that it can't save up disk time.
  Duration level{};
  std::array<size_t, 2> jobs{}, waiting{};
  size_t slots = 0;  // this account's running reads and writes, plus one while the disk waits for its next
  DiskScheduler::Time idle_since{};

  // The remaining fields are used only in a client's account.
  std::array<std::list<DiskJob>, 2> lists;
  std::array<Duration, 2> last_cost{};
  // Moving averages of the time that a read or write takes, and of the pause before the client sends the next.
  Duration usual_time{}, usual_pause{};
  // When the client's pause began: a job ended, and it had no read or write waiting.
  std::optional<DiskScheduler::Time> paused_at;

  size_t all_jobs() const { return jobs[0] + jobs[1]; }
};

namespace {

constexpr size_t kWorkLane = 0, kSyncLane = 1;

constexpr Duration kIdleAfter = 100ms;   // a client idle this long loses its unused share of disk time
constexpr Duration kMostCredit = 250ms;  // most unused disk time that a client can save up while it waits
// A client's charged disk time may exceed that of its peers by at most this, times the number of jobs that the disk
// runs at once. Otherwise a client whose job was caught in a disk hang would starve afterwards.
constexpr Duration kMostDebt = 1s;
constexpr Duration kLeastCost = 10us;  // minimum charge for a job
// On a disk that runs one job at a time, the current client may get this far ahead in disk time before another is
// served, because switching clients costs a seek.
constexpr Duration kSlice = 60ms;
// The disk may stay idle for a client's next request only if that client's jobs usually take at least this long.
constexpr Duration kWorthKeeping = 1ms;
constexpr Duration kLongestKeeping = 20ms;
constexpr Duration kRememberedFor = 1s;

size_t LaneOf(const DiskJob& job) { return job.access == DiskJob::Access::kSync ? kSyncLane : kWorkLane; }

std::array<uint64_t, 3> PathOf(const Requester& who) { return {who.key, who.machine, who.client}; }

const DiskAccount* FindAccount(const DiskAccount* account, const Requester& who) {
  for (const uint64_t name : PathOf(who)) {
    const auto found = account->members.find(name);
    if (found == account->members.end()) return nullptr;
    account = found->second.get();
  }
  return account;
}

void CountJob(DiskAccount& client, size_t lane) {
  for (DiskAccount* account = &client; account; account = account->group) {
    if (account->all_jobs() == 0 && account->group) account->group->busy.push_back(account);
    ++account->jobs[lane];
  }
}

void UncountJob(DiskAccount& client, size_t lane, DiskScheduler::Time now) {
  for (DiskAccount* account = &client; account; account = account->group) {
    --account->jobs[lane];
    if (account->all_jobs() > 0 || !account->group) continue;
    std::erase(account->group->busy, account);
    account->idle_since = now;
  }
}

void ForgetIdle(DiskAccount& group, DiskScheduler::Time before) {
  std::erase_if(group.members, [before](const auto& member) {
    return member.second->all_jobs() == 0 && member.second->idle_since < before;
  });
  for (auto& [name, member] : group.members) ForgetIdle(*member, before);
}

// Returns the client under `group` that has used the least disk time, among those for which `counts` is true (there
// must be one). The member of a group that was served last is preferred until it has used `slice` more than another.
template <typename Counts>
DiskAccount& LeastUsed(DiskAccount& group, Duration slice, Counts counts) {
  if (group.busy.empty()) return group;
  const auto rank = [&](const DiskAccount* member) {
    return std::pair(!counts(*member), member->used - (member->last_turn == group.last_turn ? slice : Duration{}));
  };
  return LeastUsed(*std::ranges::min(group.busy, {}, rank), slice, counts);
}

void Average(Duration& usual, Duration sample) { usual += (sample - usual) / 8; }

}  // namespace

DiskScheduler::DiskScheduler(size_t depth, size_t sync_depth)
    : depth_(depth), sync_depth_(sync_depth), all_(std::make_unique<DiskAccount>()) {}

DiskScheduler::~DiskScheduler() = default;

void DiskScheduler::Enter(DiskJob& job, Time now) {
  if (job.background) return;
  if (now - forgot_at_ >= kRememberedFor) {
    ForgetIdle(*all_, now - kRememberedFor);
    forgot_at_ = now;
  }
  DiskAccount* group = all_.get();
  for (const uint64_t name : PathOf(job.requester)) {
    std::unique_ptr<DiskAccount>& member = group->members[name];
    const bool idle = !member || (member->all_jobs() == 0 && now - member->idle_since >= kIdleAfter);
    if (!member) member = std::make_unique<DiskAccount>();
    member->group = group;
    if (idle) member->used = std::max(member->used, group->level);
    group = member.get();
  }
  job.account = group;
  CountJob(*job.account, LaneOf(job));
  if (job.access != DiskJob::Access::kRead || !job.requester.is_client()) return;
  if (readers_[0].who != job.requester) readers_[1] = readers_[0];
  readers_[0] = {job.requester, now};
}

void DiskScheduler::Add(DiskJob job, Time now) {
  if (job.background) return background_.push_back({std::move(job), started_ + all_->waiting[kWorkLane]});
  DiskAccount& client = *job.account;
  const size_t lane = LaneOf(job);
  for (DiskAccount* account = &client; account; account = account->group) {
    ++account->waiting[lane];
    if (account->group) account->used = std::max(account->used, account->group->level - kMostCredit);
  }
  if (lane == kWorkLane && client.paused_at) {
    Average(client.usual_pause, std::min<Duration>(now - *client.paused_at, client.usual_time));
    client.paused_at.reset();
  }
  client.lists[lane].push_back(std::move(job));
}

std::optional<DiskJob> DiskScheduler::Next(Time now) {
  RunClocks(now);
  if (kept_for_ && (now >= kept_until_ || kept_for_->waiting[kWorkLane] > 0)) GiveUpSlot(now);
  const bool free = running_[kWorkLane] < depth_;
  if (free && !background_.empty() && (IsBackgroundDue() || all_->waiting[kWorkLane] == 0)) {
    ++running_[kWorkLane];
    DiskJob job = std::move(background_.front().job);
    background_.pop_front();
    return job;
  }
  if (all_->waiting[kSyncLane] > 0 && running_[kSyncLane] < sync_depth_) {
    // A sync must wait while a client that has used less disk time is running a read or write, or is about to start
    // one.
    DiskAccount& client = LeastUsed(*all_, Duration{}, [free](const DiskAccount& account) {
      return account.waiting[kSyncLane] > 0 || (free ? account.waiting[kWorkLane] : account.slots) > 0;
    });
    if (client.waiting[kSyncLane] > 0) return Start(client, true, now);
  }
  if (!free || all_->waiting[kWorkLane] == 0) return std::nullopt;
  const auto waits = [](const DiskAccount& account) { return account.waiting[kWorkLane] > 0; };
  return Start(LeastUsed(*all_, depth_ == 1 ? kSlice : Duration{}, waits), false, now);
}

DiskJob DiskScheduler::Start(DiskAccount& client, bool sync, Time now) {
  const size_t lane = sync ? kSyncLane : kWorkLane;
  DiskJob job = std::move(client.lists[lane].front());
  client.lists[lane].pop_front();
  ++running_[lane];
  if (!sync) ++started_;
  for (DiskAccount* account = &client; account; account = account->group) {
    --account->waiting[lane];
    if (account->group) account->group->level = std::max(account->group->level, account->used);
    if (sync) continue;
    ++account->slots;
    account->last_turn = started_;
  }
  job.started = now;
  job.clock_at_start = clock_[lane];
  // Charge an estimate now. Otherwise one client would get every slot that frees up before its first job ends.
  job.prepaid = std::clamp(client.last_cost[lane], kLeastCost, kMostCredit);
  Charge(client, job.prepaid);
  return job;
}

bool DiskScheduler::End(const DiskJob& job, Time now) {
  RunClocks(now);
  const size_t lane = LaneOf(job);
  if (job.background) {
    --running_[lane];
    return false;
  }
  DiskAccount& client = *job.account;
  client.last_cost[lane] = std::max(clock_[lane] - job.clock_at_start, kLeastCost);
  Charge(client, client.last_cost[lane] - job.prepaid);
  if (lane == kWorkLane) {
    if (client.usual_time == Duration{}) client.usual_time = now - job.started;
    Average(client.usual_time, now - job.started);
    if (client.waiting[kWorkLane] == 0) client.paused_at = now;
    if (ShouldKeepSlot(client)) {
      kept_for_ = &client;
      kept_since_ = now;
      kept_until_ = now + std::min(client.usual_time, kLongestKeeping);
      return true;
    }
    for (DiskAccount* account = &client; account; account = account->group) --account->slots;
  }
  --running_[lane];
  UncountJob(client, lane, now);
  return false;
}

// Returns whether to keep a finished job's slot (the right to run one job) free for the same client's next request. A
// client that sends one request at a time has none waiting when its job ends. Without this it would get only one job
// per job of another client, however long those take.
bool DiskScheduler::ShouldKeepSlot(const DiskAccount& client) const {
  const bool wanted = running_[kWorkLane] == depth_ && all_->all_jobs() > client.all_jobs();
  const bool returns = client.usual_time >= kWorthKeeping && client.usual_pause <= client.usual_time / 3;
  if (!wanted || !returns || kept_for_ || client.waiting[kWorkLane] > 0 || IsBackgroundDue()) return false;
  return &LeastUsed(*all_, Duration{}, [](const DiskAccount&) { return true; }) == &client;
}

// Ends the reservation of a slot, and charges the time for which it lasted to the client that it was for.
void DiskScheduler::GiveUpSlot(Time now) {
  DiskAccount& client = *std::exchange(kept_for_, nullptr);
  Charge(client, std::min(now, kept_until_) - kept_since_);
  for (DiskAccount* account = &client; account; account = account->group) --account->slots;
  --running_[kWorkLane];
  UncountJob(client, kWorkLane, now);
}

// Advances the two virtual clocks that measure what a job costs its client: one for syncs, one for reads and writes. A
// job normally costs its running time. But when more jobs run than the disk serves at once, reads and writes wait in
// the kernel behind the syncs, so their clock is slowed down.
void DiskScheduler::RunClocks(Time now) {
  const Duration passed = now - std::exchange(clocks_at_, now);
  const auto depth = static_cast<int64_t>(depth_), work = static_cast<int64_t>(running_[kWorkLane]),
             syncs = static_cast<int64_t>(running_[kSyncLane]);
  if (syncs > 0) clock_[kSyncLane] += passed * std::min(depth, syncs) / syncs;
  if (work > 0) clock_[kWorkLane] += std::clamp(passed * (depth - syncs) / work, passed / 8, passed);
}

void DiskScheduler::Charge(DiskAccount& client, Duration time) const {
  const Duration most = kMostDebt * static_cast<int64_t>(depth_);
  for (DiskAccount* account = &client; account->group; account = account->group)
    account->used = std::min(account->used + time, account->group->level + most);
}

bool DiskScheduler::HasLongestList(const Requester& requester) const {
  const DiskAccount* account = FindAccount(all_.get(), requester);
  if (!account || account->jobs[kWorkLane] == 0) return false;
  for (; account->group; account = account->group) {
    const auto longer = [account](const DiskAccount* other) {
      return other->jobs[kWorkLane] > account->jobs[kWorkLane];
    };
    if (std::ranges::any_of(account->group->busy, longer)) return false;
  }
  return true;
}

bool DiskScheduler::HasJobs(const Requester& requester) const {
  const DiskAccount* client = FindAccount(all_.get(), requester);
  return client && client->jobs[kWorkLane] > (client == kept_for_ ? 1u : 0u);
}

bool DiskScheduler::OthersRead(const Requester& requester, Time now) const {
  const Reader& other = readers_[readers_[0].who == requester ? 1 : 0];
  return other.who.is_client() && now - other.when < kRememberedFor;
}

}  // namespace shoal
