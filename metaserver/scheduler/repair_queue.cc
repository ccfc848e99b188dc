#include "metaserver/scheduler/repair_queue.h"

namespace shoal::meta {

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
  pause.length = backoff.After(pause.length);
  pause.end = now + pause.length;
  postponed_.emplace(pause.end, chunk);
}

void RepairQueue::EndPauses(SteadyTime until) {
  while (!postponed_.empty() && postponed_.begin()->first <= until)
    Add(postponed_.extract(postponed_.begin()).mapped());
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
