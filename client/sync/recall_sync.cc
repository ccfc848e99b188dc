#include "client/sync/recall_sync.h"

#include "client/state/pin.h"

namespace shoal::client {
namespace {

// Before this client returns a recalled lease on a file, it waits for a sync of the file's data. A token bucket limits
// those waits to ten a second, with bursts of 32. If recalls keep coming faster, they are answered without waiting.
constexpr Duration kRecallCost = 100ms, kMaxRecallCredit = 32 * kRecallCost;
constexpr Duration kLongestRecallSync = 5s;
constexpr Duration kDeferredEvery = 1s;
constexpr size_t kDeferredAtOnce = 64;

}  // namespace

Task<bool> RecallSync::BeforeGivingUp(StatePtr state) {
  if (!state->writers.HasUnstable() || core_.stopping) co_return false;
  const SteadyTime now = Core::Now();
  credit_ = std::min<Duration>(credit_ + (now - std::exchange(credited_, now)), kMaxRecallCredit);
  const bool waits = credit_ >= kRecallCost;
  credit_ -= std::min(credit_, kRecallCost);
  if (waits) {
    const auto has_ended = [this, file = state->inode] { return !running_.contains(file); };
    // A sync that is already running may miss the latest writes, so wait for it and then run a second one.
    for (int syncs = running_.contains(state->inode) ? 2 : 1; syncs > 0; --syncs) {
      Begin(state);
      co_await core_.AwaitProgress(state, now + kLongestRecallSync, has_ended);
    }
    // If the sync is still running, a server probably hangs. Use up the budget for waiting (credit_), so that the next
    // lease recall is answered without waiting.
    if (running_.contains(state->inode)) credit_ = {};
    // Don't let the time spent waiting refill credit_, the budget for such waits. Otherwise, with a slow disk, the
    // budget would never run out.
    credited_ = Core::Now();
  }
  if (state->writers.HasUnstable() && deferred_.size() < Core::kMaxUnsynced) deferred_.insert(state->inode);
  co_return waits;
}

void RecallSync::Tick() {
  if (deferred_.empty() || Core::Now() < next_tick_ || core_.stopping) return;
  next_tick_ = Core::Now() + kDeferredEvery;
  for (auto next = deferred_.begin(); next != deferred_.end() && running_.size() < kDeferredAtOnce;) {
    if (running_.contains(*next)) {
      ++next;
      continue;
    }
    if (core_.Find(*next) || core_.unsynced.contains(*next)) Begin(core_.State(*next));
    next = deferred_.erase(next);
  }
}

void RecallSync::Begin(const StatePtr& state) {
  if (running_.insert(state->inode).second) core_.tasks.Spawn(Sync(state));
}

Task<void> RecallSync::Sync(StatePtr state) {
  const Pin pin(core_, state);
  (void)co_await fsync_.Stabilize(state);
  // If a replica failed during the sync, reporting that to the metaserver also gave this client permission to write the
  // chunk (a grant). Discard such grants unless the file is open.
  if (state->opens.count() == 0) state->locations.DropGrants();
  running_.erase(state->inode);
  state->progress.WakeAll();
}

}  // namespace shoal::client
