#include "client/sync/recall_sync.h"

#include "client/state/pin.h"

namespace shoal::client {
namespace {

// Ten recalls a second wait for a sync, or 32 in a burst. At a higher rate none does.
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
    const auto alarm = core_.loop.RunAfter(kLongestRecallSync, [state] { state->progress.WakeAll(); });
    // One that is under way may not cover the latest writes.
    for (int syncs = running_.contains(state->inode) ? 2 : 1; syncs > 0; --syncs) {
      Begin(state);
      while (running_.contains(state->inode) && Core::Now() - now < kLongestRecallSync) co_await state->progress.Wait();
    }
    if (running_.contains(state->inode)) credit_ = {};  // a server hangs, and the next recall would wait for it too
    credited_ = Core::Now();                            // or a slow disk would make recalls look rare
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
  if (state->opens.count() == 0) state->locations.DropGrants();  // reporting a replica brings one
  running_.erase(state->inode);
  state->progress.WakeAll();
}

}  // namespace shoal::client
