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
// survives. Unsorted chunks come first, as any of them may be the weakest.
//
// It is bounded: what does not fit is left out, and has to be found again in the metadata. Owner: TransferScheduler.
class RepairQueue {
 public:
  struct Entry {
    ChunkId chunk;
    bool sorted = false;
    uint64_t bytes = 0;  // of a sorted one
  };

  // Those who page through the metadata stop at this size, and at twice that for weak chunks.
  static size_t FeedLimit();
  static size_t MaxSize() { return 4 * FeedLimit(); }
  static size_t MaxPostponed();

  void Add(ChunkId chunk);
  void AddSorted(ChunkId chunk, int tolerance, uint64_t bytes = 0);
  // The queue must not be empty.
  Entry Pop();

  // Keeps the chunk out of the queue for a pause, which grows with each call until ResetPause.
  void Postpone(ChunkId chunk, Backoff backoff, SteadyTime now);
  void ResetPause(ChunkId chunk) { pauses_.erase(chunk); }
  // Once a tick: adds the chunks whose pauses end by then.
  void EndPauses(SteadyTime until);
  void EndAllPauses();

  // How often a chunk was left out. While it is not 0, List is incomplete.
  uint64_t left_out() const { return left_out_; }
  // The metadata was searched again since left_out had this value.
  void Refilled(uint64_t found) { left_out_ -= found; }
  // More chunks fail than can be kept: a search for them should wait, or it would never rest.
  bool IsChoked() const { return choked_ > 0; }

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
  void LeaveOut(ChunkId chunk);

  std::set<ChunkId> unsorted_;
  std::map<int, std::map<ChunkId, uint64_t>> sorted_;  // bytes, by Redundancy::tolerance; no level is empty
  std::set<std::pair<SteadyTime, ChunkId>> postponed_;
  std::map<ChunkId, Pause> pauses_;
  uint64_t left_out_ = 0;
  size_t choked_ = 0;  // failed chunks that were left out lately
};

}  // namespace shoal::meta
