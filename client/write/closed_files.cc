#include "client/write/closed_files.h"

namespace shoal::client {
namespace {

constexpr size_t kGroupedBytes = 64 << 10;  // more fill packets by themselves
constexpr Duration kGroupPatience = 5ms;    // a file whose server is silent or far away holds up no others

}  // namespace

void ClosedFiles::Push(const StatePtr& state) {
  const ChunkWriterPtr first = state->writers.Find(0);
  const bool small = first && first->queue.empty() && !first->gather.empty() && state->size() <= kGroupedBytes;
  if (!small) return writer_.Push(state);
  waiting_.insert(state);
  if (!under_way_) return core_.tasks.Spawn(SendGroups());
  if (under_way_->patience) return;
  under_way_->patience = core_.loop.RunAfter(kGroupPatience, [group = under_way_.get()] { group->over.Set(true); });
}

Task<void> ClosedFiles::Settle(StatePtr state) {
  Push(state);
  while (waiting_.contains(state)) co_await left_.Wait();
  co_await writer_.SettleQuietly(state);
}

Task<void> ClosedFiles::SendGroups() {
  while (!waiting_.empty()) {
    const std::unordered_set<StatePtr> files = std::exchange(waiting_, {});
    under_way_ = std::make_shared<Group>(core_.loop, files.size());
    for (const StatePtr& state : files) core_.tasks.Spawn(Send(state, under_way_));
    core_.closed_groups.Add();
    left_.WakeAll();
    OneShot<bool>& over = under_way_->over;
    co_await over;
  }
  under_way_ = nullptr;
}

Task<void> ClosedFiles::Send(StatePtr state, std::shared_ptr<Group> group) {
  co_await writer_.SettleQuietly(state);
  co_await writer_.Commit(state);
  if (--group->left == 0) group->over.Set(true);
}

}  // namespace shoal::client
