// DiskQueue: keeps many requests at one disk, those of one chunk in their order, and those of clients in turns.
#pragma once

#include <list>
#include <memory>
#include <unordered_map>

#include "chunkserver/disk/disk_job.h"
#include "chunkserver/disk/disk_meter.h"
#include "common/base/work_queue.h"

namespace shoal {

class DiskScheduler;

// Up to `depth` requests run at once. Those of one chunk run in the order of their arrival, one at a time, except that
// reads run beside each other. Of those that may run, DiskScheduler chooses. Background requests (copies, scrubbing)
// get half of the depth, and an eighth while others are there, but always one; they take their place in a chunk's order
// only then, so that no client waits for their turn. Syncs run beside all these, on threads of their own, and in no
// chunk's order. Owner: the Disk. Any thread. No errors.
class DiskQueue {
 public:
  using Access = DiskJob::Access;
  enum class Priority { kClient, kBackground };
  // Where work of one kind goes in, for OnQueue too. A plain value.
  struct Entrance {
    DiskQueue* queue;
    ChunkId chunk;
    Access access;
    Priority priority;
    Requester requester{};
    // In that client's turn.
    Entrance By(const Requester& who) const { return {queue, chunk, access, priority, who}; }
    void Push(Callback work) const {
      queue->Push({requester, access, priority == Priority::kBackground, chunk, std::move(work)});
    }
  };

  DiskQueue(size_t limit, size_t depth, DiskMeter* meter = nullptr);
  ~DiskQueue();

  Entrance For(ChunkId chunk, Priority priority = Priority::kClient) {
    return {this, chunk, Access::kExclusive, priority};
  }
  Entrance ToRead(ChunkId chunk, Priority priority = Priority::kClient) {
    return {this, chunk, Access::kRead, priority};
  }
  Entrance ToSync(const Requester& who) { return {this, ChunkId(), Access::kSync, Priority::kClient, who}; }
  // The threads of syncs. What is pushed there directly waits for no turn.
  WorkQueue& syncs() { return syncs_; }
  // As those of WorkQueue; not of syncs().
  void Finish() { threads_.Finish(); }
  Duration LongestRunning() { return threads_.LongestRunning(); }
  bool overloaded() const { return size_ >= limit_ + depth_; }
  // Whether a new request should be refused: under overload, in the background and of whoever has the longest list; at
  // twice the limit, of everybody who has a request here.
  bool Refuses(const Requester& who, Priority priority = Priority::kClient);
  // As that of DiskScheduler.
  bool OthersRead(const Requester& who);

  size_t depth() const { return depth_; }
  size_t size() const { return size_; }  // requests that wait or run, without syncs

 private:
  // The requests of one chunk.
  struct Line {
    size_t running = 0;             // or waiting only for their turn
    Access access = Access::kRead;  // of those
    std::list<DiskJob> waiting;
  };

  void Push(DiskJob job);
  void Enter(DiskJob job);
  void AdmitBackground();
  void Advance(Line& line);
  void StartJobs();
  void Run(DiskJob& job);
  void Leave(const DiskJob& job);

  const size_t limit_, depth_;
  DiskMeter* const meter_;
  std::atomic<size_t> size_{0};
  std::mutex mutex_;  // guards what follows, and changes of size_
  std::unordered_map<ChunkId, Line> lines_;
  std::deque<DiskJob> held_back_;  // background requests that are in no line yet
  size_t background_ = 0;          // in lines
  std::unique_ptr<DiskScheduler> scheduler_;
  std::condition_variable slot_released_;  // one that scheduler_ has kept
  WorkQueue threads_, syncs_;
};

}  // namespace shoal
