#include "client/write/closed_files.h"

namespace shoal::client {
namespace {

constexpr size_t kGroupedBytes = 64 << 10;  // larger files fill packets by themselves, so they are not grouped
// Longest time that closed files wait for the group sent before them, so that a silent or distant server can't hold
// them up.
constexpr Duration kGroupTimeout = 5ms;
constexpr size_t kFullGroup = 64, kUsefulGroup = 8;
constexpr Duration kLongestLinger = 40ms, kStreamEnds = 4ms;
// overlaps_ rises when a file is closed while the previous one is still being written out. Once it reaches kStream,
// each group of files is delayed so that more can join it. If the delays don't help, overlaps_ is set to
// kAfterUselessGroup, which suspends them for at least 200 files.
constexpr int kStream = 8, kAfterUselessGroup = -200;
constexpr Duration kTimesWait = 5ms;

}  // namespace

void ClosedFiles::Push(const StatePtr& state) {
  const ChunkWriterPtr first = state->writers.Find(0);
  const bool small = first && first->queue.empty() && !first->gather.empty() && state->size() <= kGroupedBytes;
  if (!small) return writer_.Push(state);
  if (waiting_.insert(state).second) {
    const StatePtr last = std::exchange(last_, state).lock();
    if (last && !last->writers.AllIdle()) overlaps_ = std::min(overlaps_ + 1, 2 * kStream);
    else if (overlaps_ > 0) --overlaps_;
  }
  if (lingering_) return;
  if (!under_way_) return core_.tasks.Spawn(SendGroups());
  if (under_way_->timeout) return;
  under_way_->timeout = core_.loop.RunAfter(kGroupTimeout, [group = under_way_.get()] { group->over.Set(true); });
}

void ClosedFiles::PushClosed(const StatePtr& state, uint32_t process) {
  if (saver_ == process && !state->HoldsBack()) {
    saver_.reset();
    writer_.Push(state, true);
  }
  Push(state);
}

Task<void> ClosedFiles::Settle(StatePtr state) {
  // If the file has no data left to send, delay the commit of its attributes a little. A database that closes its
  // synced journal unlinks it next, and with a commit in flight the unlink would have to wait for the metaserver.
  if (!state->HasUnstored()) co_await core_.loop.Sleep(kTimesWait);
  Push(state);
  while (waiting_.contains(state)) co_await left_.Wait();
  co_await writer_.SettleQuietly(state);
}

Task<void> ClosedFiles::SendGroups() {
  while (!waiting_.empty()) {
    if (overlaps_ >= kStream) co_await Linger();
    const std::unordered_set<StatePtr> files = std::exchange(waiting_, {});
    under_way_ = std::make_shared<Group>(core_.loop, files.size());
    for (const StatePtr& state : files) core_.tasks.Spawn(Send(state, under_way_));
    core_.closed_groups.Add();
    left_.WakeAll();
    OneShot<bool>& over = under_way_->over;
    co_await over;
  }
  under_way_ = nullptr;
  core_.files_stream = false;
}

// Delays the next group while more files keep arriving, until it is full or kLongestLinger is over. Programs that wait
// for each file, to rename or sync it, yield only small groups; after three in a row, delaying is suspended.
Task<void> ClosedFiles::Linger() {
  lingering_ = true;
  const SteadyTime end = Core::Now() + kLongestLinger;
  for (size_t had = 0; had < waiting_.size() && waiting_.size() < kFullGroup && Core::Now() < end;) {
    had = waiting_.size();
    co_await core_.loop.Sleep(kStreamEnds);
  }
  lingering_ = false;
  const auto unsent = std::ranges::count_if(waiting_, [](const StatePtr& one) { return !one->writers.AllIdle(); });
  core_.files_stream = std::cmp_greater_equal(unsent, kUsefulGroup);
  if (core_.files_stream) useless_ = 0;
  else if (++useless_ > 2) overlaps_ = kAfterUselessGroup;
}

Task<void> ClosedFiles::Send(StatePtr state, std::shared_ptr<Group> group) {
  co_await writer_.FlushQuietly(state);
  if (--group->left == 0) group->over.Set(true);
}

}  // namespace shoal::client
