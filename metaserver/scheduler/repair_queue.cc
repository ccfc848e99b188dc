#include "metaserver/scheduler/repair_queue.h"

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

const size_t kFeedLimit = TestCap<size_t>(10000, 8), kMaxPostponed = TestCap<size_t>(8192, 16);
constexpr size_t kFailuresPerTick = 256;

}  // namespace

size_t RepairQueue::FeedLimit() { return kFeedLimit; }
size_t RepairQueue::MaxPostponed() { return kMaxPostponed; }

void RepairQueue::Add(ChunkId chunk) {
  if (size() < MaxSize()) {
    unsorted_.insert(chunk);
  } else if (!unsorted_.contains(chunk)) {
    LeaveOut(chunk);
  }
}

// If the queue overflows, discards the chunk that survives the most further failures.
void RepairQueue::AddSorted(ChunkId chunk, int tolerance, uint64_t bytes) {
  for (auto level = sorted_.begin(); level != sorted_.end();) {
    level->second.erase(chunk);
    level = level->second.empty() ? sorted_.erase(level) : std::next(level);
  }
  sorted_[tolerance].emplace(chunk, bytes);
  if (size() <= MaxSize()) return;
  const auto strongest = std::prev(sorted_.end());
  LeaveOut(strongest->second.extract(std::prev(strongest->second.end())).key());
  if (strongest->second.empty()) sorted_.erase(strongest);
}

void RepairQueue::LeaveOut(ChunkId chunk) {
  ++left_out_;
  pauses_.erase(chunk);
}

RepairQueue::Entry RepairQueue::Pop() {
  if (!unsorted_.empty()) return {unsorted_.extract(unsorted_.begin()).value(), false};
  std::map<ChunkId, uint64_t>& weakest = sorted_.begin()->second;
  const auto next = weakest.extract(weakest.begin());
  if (weakest.empty()) sorted_.erase(sorted_.begin());
  return {next.key(), true, next.mapped()};
}

void RepairQueue::Postpone(ChunkId chunk, Backoff backoff, SteadyTime now) {
  unsorted_.erase(chunk);
  Pause& pause = pauses_[chunk];
  postponed_.erase({pause.end, chunk});
  if (postponed_.size() >= kMaxPostponed) {
    ++choked_;
    return LeaveOut(chunk);
  }
  pause.length = backoff.After(pause.length);
  pause.end = now + pause.length;
  postponed_.emplace(pause.end, chunk);
}

void RepairQueue::EndPauses(SteadyTime until) {
  choked_ -= std::min(choked_, kFailuresPerTick);
  while (!postponed_.empty() && postponed_.begin()->first <= until)
    Add(postponed_.extract(postponed_.begin()).value().second);
}

void RepairQueue::EndAllPauses() {
  EndPauses(SteadyTime::max());
  pauses_.clear();
}

size_t RepairQueue::size() const {
  size_t size = unsorted_.size();
  for (const auto& [tolerance, chunks] : sorted_) size += chunks.size();
  return size;
}

bool RepairQueue::Contains(ChunkId chunk) const {
  return unsorted_.contains(chunk) ||
         std::ranges::any_of(sorted_, [chunk](const auto& level) { return level.second.contains(chunk); });
}

std::optional<SteadyTime> RepairQueue::EndOfPause(ChunkId chunk) const {
  const auto pause = pauses_.find(chunk);
  return pause == pauses_.end() ? std::nullopt : std::optional(pause->second.end);
}

std::vector<ChunkId> RepairQueue::List() const {
  std::vector<ChunkId> all(unsorted_.begin(), unsorted_.end());
  for (const auto& [tolerance, chunks] : sorted_) {
    for (const auto& [chunk, bytes] : chunks) all.push_back(chunk);
  }
  for (const auto& [end, chunk] : postponed_) all.push_back(chunk);
  return all;
}

}  // namespace shoal::meta
