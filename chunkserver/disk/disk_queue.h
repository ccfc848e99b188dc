// DiskQueue: runs a disk's requests concurrently, in order for each chunk, and fairly among clients.
#pragma once

#include <list>
#include <memory>
#include <unordered_map>

#include "chunkserver/disk/disk_job.h"
#include "chunkserver/disk/disk_meter.h"
#include "common/base/mutex.h"
#include "common/base/work_queue.h"

namespace shoal {

class DiskScheduler;

// Runs up to `depth` disk requests at once. Requests for one chunk run one at a time in arrival order, except that
// reads may overlap. DiskScheduler chooses among the requests that are ready.
//
// Background requests (copies, scrubbing) may use half of `depth`, or an eighth while client requests are present, but
// at least one. They join their chunk's queue only once admitted, so no client waits for their admission. Syncs run on
// separate threads, unordered with other requests. Owned by the Disk. Thread-safe.
class DiskQueue {
 public:
  using Access = DiskJob::Access;
  enum class Priority { kClient, kBackground };
  // A handle that pushes work with a fixed chunk, access mode and priority. It can be passed to OnQueue.
  struct Entrance {
    DiskQueue* queue;
    ChunkId chunk;
    Access access;
    Priority priority;
    Requester requester{};
    // Returns a copy of this handle whose work is scheduled as client `who`'s.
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
  // Returns the thread pool that runs syncs. Work pushed to it directly bypasses the fair scheduling.
  WorkQueue& syncs() { return syncs_; }
  // Finish runs the queued work and ends the threads. LongestRunning returns how long the oldest running request has
  // run. overloaded returns whether the queue is over its limit. All three ignore syncs.
  void Finish() { threads_.Finish(); }
  Duration LongestRunning() { return threads_.LongestRunning(); }
  bool overloaded() const { return size_ >= limit_ + depth_; }
  // Returns whether to refuse a new request. While overloaded(), refuses background requests and the client with the
  // most requests here. At twice the queue's limit, refuses every client that already has a request here.
  bool Refuses(const Requester& who, Priority priority = Priority::kClient);
  // Returns whether a client other than `who` has read from the disk in the last second.
  bool OthersRead(const Requester& who);

  size_t depth() const { return depth_; }
  size_t size() const { return size_; }  // requests that wait or run, without syncs

 private:
  // The requests of one chunk.
  struct Line {
    size_t running = 0;             // number of requests that are running, or waiting in the scheduler
    Access access = Access::kRead;  // the kind of access that the requests counted in `running` need
    std::list<DiskJob> waiting;
  };

  void Push(DiskJob job);
  void Enter(DiskJob job) SHOAL_REQUIRES(mutex_);
  void AdmitBackground() SHOAL_REQUIRES(mutex_);
  void Advance(Line& line) SHOAL_REQUIRES(mutex_);
  void StartJobs() SHOAL_REQUIRES(mutex_);
  void Run(DiskJob& job);
  void Leave(const DiskJob& job);

  const size_t limit_, depth_;
  DiskMeter* const meter_;
  std::atomic<size_t> size_{0};
  Mutex mutex_;  // guards what follows, and changes of size_
  std::unordered_map<ChunkId, Line> lines_ SHOAL_GUARDED_BY(mutex_);
  // Background requests that wait because too many others are active.
  std::deque<DiskJob> held_back_ SHOAL_GUARDED_BY(mutex_);
  // Number of background requests that have left held_back_ and not ended.
  size_t background_ SHOAL_GUARDED_BY(mutex_) = 0;
  std::unique_ptr<DiskScheduler> scheduler_ SHOAL_GUARDED_BY(mutex_);
  CondVar slot_released_;  // signalled when scheduler_ stops reserving a slot for a client
  WorkQueue threads_, syncs_;
};

}  // namespace shoal
