// RepairQueue: the chunks that wait for a repair, in the order in which they get one. Pure.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "common/base/backoff.h"
#include "common/base/ids.h"
#include "common/rpc/rpc.h"

namespace shoal::meta {

// A chunk enters unsorted. Its record is then read, and it is sorted by the number of further failures that it
// survives. Unsorted chunks come first, as any of them may be the weakest. Owner: TransferScheduler.
class RepairQueue {
 public:
  struct Entry {
    ChunkId chunk;
    bool sorted = false;
    uint64_t bytes = 0;  // of a sorted one
  };

  void Add(ChunkId chunk) { unsorted_.insert(chunk); }
  void AddSorted(ChunkId chunk, int tolerance, uint64_t bytes = 0) { sorted_[tolerance].emplace(chunk, bytes); }
  // The queue must not be empty.
  Entry Pop();

  // Keeps the chunk out of the queue for a pause, which grows with each call until ResetPause.
  void Postpone(ChunkId chunk, Backoff backoff, SteadyTime now);
  void ResetPause(ChunkId chunk) { pauses_.erase(chunk); }
  // Adds the chunks whose pauses end by then.
  void EndPauses(SteadyTime until);
  void EndAllPauses();

  // These three leave out postponed chunks.
  bool empty() const { return unsorted_.empty() && sorted_.empty(); }
  size_t size() const;
  bool Contains(ChunkId chunk) const;

  // The next chunk survives no further failure, or is not known to.
  bool IsNextUrgent() const { return !unsorted_.empty() || (!sorted_.empty() && sorted_.begin()->first <= 0); }
  bool has_sorted() const { return !sorted_.empty(); }
  const std::set<ChunkId>& unsorted() const { return unsorted_; }
  size_t postponed() const { return postponed_.size(); }
  // When its last pause ends, or has ended.
  std::optional<SteadyTime> EndOfPause(ChunkId chunk) const;
  // With postponed chunks. A chunk may be listed twice.
  std::vector<ChunkId> List() const;

 private:
  struct Pause {
    Duration length{};
    SteadyTime end;
  };
  std::set<ChunkId> unsorted_;
  std::map<int, std::map<ChunkId, uint64_t>> sorted_;  // bytes, by Redundancy::tolerance; no level is empty
  std::multimap<SteadyTime, ChunkId> postponed_;
  std::map<ChunkId, Pause> pauses_;
};

}  // namespace shoal::meta
