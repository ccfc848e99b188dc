#include "client/cache/lease_turns.h"

#include <algorithm>

namespace shoal::client {
namespace {

// A recall waits for a client that keeps writing: for kShortTurn, or if another writer asks, for kTurnPerRecall times
// the duration of the last recall, up to kLongestTurn. It ends sooner if the writer pauses for a tenth of that time.
constexpr Duration kShortTurn = 10ms, kLongestTurn = 100ms;
constexpr int kTurnPerRecall = 3, kPausesInTurn = 10;
constexpr size_t kMaxTurns = 10'000;

}  // namespace

bool LeaseTurns::Locked(const InodeState& state) {
  if (locked_.size() >= kMaxTurns) locked_.clear();
  LockedTurn& turn = locked_[state.inode];
  const bool fetches = turn.wrote && !core_.leases.MayBuffer(state.inode) && core_.may_write && !core_.stopping;
  turn = {.epoch = state.data_epoch, .keeps_lease = fetches};
  return fetches;
}

void LeaseTurns::Unlocked(InodeId file) {
  const auto turn = locked_.find(file);
  if (turn == locked_.end() || turn->second.wrote) return;
  const StatePtr state = core_.Find(file);
  if (state && state->data_epoch != turn->second.epoch) turn->second = {.wrote = true};
  else locked_.erase(turn);
  if (state) state->progress.WakeAll();
}

void LeaseTurns::Interrupted(InodeId file, Duration duration) {
  if (interrupted_.size() >= kMaxTurns) interrupted_.clear();
  interrupted_[file] = duration;
}

Task<void> LeaseTurns::Finish(InodeId file, bool for_reader) {
  const auto last = interrupted_.extract(file);
  const StatePtr state = core_.Find(file);
  if (!state) co_return;
  co_await FinishLocked(state);
  if (!last) co_return;
  const Duration turn = std::clamp(kTurnPerRecall * last.mapped(), kShortTurn, kLongestTurn);
  co_await FinishWrites(state, for_reader ? kShortTurn : turn);
}

Task<void> LeaseTurns::FinishLocked(StatePtr state) {
  const auto is_over = [this, file = state->inode] {
    const auto turn = locked_.find(file);
    return turn == locked_.end() || !turn->second.keeps_lease || !core_.leases.MayBuffer(file);
  };
  return core_.AwaitProgress(std::move(state), Core::Now() + kShortTurn, is_over);
}

Task<void> LeaseTurns::FinishWrites(StatePtr state, Duration turn) {
  const SteadyTime end = Core::Now() + turn;
  while (core_.leases.MayBuffer(state->inode) && Core::Now() < end && !core_.stopping) {
    const uint64_t epoch = state->data_epoch;
    co_await core_.loop.Sleep(turn / kPausesInTurn);
    if (state->data_epoch == epoch) break;
  }
}

}  // namespace shoal::client
