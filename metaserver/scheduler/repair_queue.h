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

// A priority queue of chunks to repair. A chunk enters unsorted. Once its record is read, it is sorted by the number of
// further failures that it survives. Unsorted chunks come first, as any of them may be the most endangered.
//
// It is bounded: what does not fit is left out, and has to be found again in the metadata. Owner: TransferScheduler.
class RepairQueue {
 public:
  struct Entry {
    ChunkId chunk;
    bool sorted = false;
    uint64_t bytes = 0;  // the chunk's size; known only if `sorted`
  };

  // Returns the queue size at which scans of the metadata stop adding chunks. Chunks that are close to being lost are
  // still added, up to twice that size.
  static size_t FeedLimit();
  static size_t MaxSize() { return 4 * FeedLimit(); }
  static size_t MaxPostponed();

  void Add(ChunkId chunk);
  void AddSorted(ChunkId chunk, int tolerance, uint64_t bytes = 0);
  // Removes and returns the next chunk to repair. Chunks whose redundancy is not known yet come first, then the chunk
  // that survives the fewest further failures. Requires a non-empty queue.
  Entry Pop();

  // Keeps the chunk out of the queue for a pause, which grows with each call until ResetPause.
  void Postpone(ChunkId chunk, Backoff backoff, SteadyTime now);
  void ResetPause(ChunkId chunk) { pauses_.erase(chunk); }
  // Queues again the postponed chunks whose delays end by `until`. Called once per tick.
  void EndPauses(SteadyTime until);
  void EndAllPauses();

  // Returns how often a chunk was discarded because too many were queued or postponed, less what Refilled has
  // subtracted. While that is not 0, List is incomplete.
  uint64_t left_out() const { return left_out_; }
  // Call after a scan of the metadata has re-added the chunks that the full queue had discarded. Subtracts `found`, the
  // value of left_out() before that scan, from left_out().
  void Refilled(uint64_t found) { left_out_ -= found; }
  // Returns whether chunks whose repair failed were recently discarded, because too many already wait for a retry.
  // Don't rescan the metadata for discarded chunks then: they would fail and be discarded again, without end.
  bool IsChoked() const { return choked_ > 0; }

  // empty, size and Contains ignore postponed chunks.
  bool empty() const { return unsorted_.empty() && sorted_.empty(); }
  size_t size() const;
  bool Contains(ChunkId chunk) const;

  // Returns whether the next chunk would be lost by one more failure, or its redundancy is not known yet.
  bool IsNextUrgent() const { return !unsorted_.empty() || (!sorted_.empty() && sorted_.begin()->first <= 0); }
  bool has_sorted() const { return !sorted_.empty(); }
  const std::set<ChunkId>& unsorted() const { return unsorted_; }
  size_t postponed() const { return postponed_.size(); }
  // Returns when the chunk's latest retry delay ends or ended, or nullopt if none is recorded.
  std::optional<SteadyTime> EndOfPause(ChunkId chunk) const;
  // Returns all queued chunks, including postponed ones. A chunk may be listed twice.
  std::vector<ChunkId> List() const;

 private:
  struct Pause {
    Duration length{};
    SteadyTime end;
  };
  void LeaveOut(ChunkId chunk);

  std::set<ChunkId> unsorted_;
  // Queued chunks with their sizes, keyed by how many further failures they survive. No inner map is empty.
  std::map<int, std::map<ChunkId, uint64_t>> sorted_;
  std::set<std::pair<SteadyTime, ChunkId>> postponed_;
  std::map<ChunkId, Pause> pauses_;
  uint64_t left_out_ = 0;
  size_t choked_ = 0;  // failed chunks that were recently discarded for lack of room
};

}  // namespace shoal::meta
