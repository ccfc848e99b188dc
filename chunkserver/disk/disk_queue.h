// DiskQueue: keeps many requests at one disk, and those of one chunk in their order.
#pragma once

#include <list>
#include <unordered_map>

#include "chunkserver/disk/work_queue.h"
#include "common/base/ids.h"

namespace shoal {

// Up to `depth` requests run at once. Those of one chunk run in the order of their arrival, one at a time, except that
// reads run beside each other. Background requests (copies, scrubbing) get half of the depth, and an eighth while
// others are there, but always one; they take their place in a chunk's order only then, so that no client waits for
// their turn. Owner: the Disk. Any thread. No errors.
class DiskQueue {
 public:
  enum class Access { kExclusive, kRead };
  enum class Priority { kClient, kBackground };
  // Where work of one kind goes in, for OnQueue too. A plain value.
  struct Entrance {
    DiskQueue* queue;
    ChunkId chunk;
    Access access;
    Priority priority;
    void Push(Callback work) const { queue->Push({*this, std::move(work)}); }
  };

  DiskQueue(size_t limit, size_t depth, DiskMeter* meter = nullptr)
      : limit_(limit), depth_(depth), threads_("disk", limit, depth, EventLoop::kDefaultSpin, meter) {}

  Entrance For(ChunkId chunk, Priority priority = Priority::kClient) {
    return {this, chunk, Access::kExclusive, priority};
  }
  Entrance ToRead(ChunkId chunk, Priority priority = Priority::kClient) {
    return {this, chunk, Access::kRead, priority};
  }
  // As those of WorkQueue.
  void Finish() { threads_.Finish(); }
  Duration LongestRunning() { return threads_.LongestRunning(); }
  bool overloaded() const { return size_ >= limit_ + depth_; }

  size_t depth() const { return depth_; }
  size_t size() const { return size_; }  // requests that wait or run

 private:
  struct Job {
    Entrance entrance;
    Callback work;
    DiskMeter::Time entered{};  // its line
  };
  // The requests of one chunk.
  struct Line {
    size_t running = 0;
    Access access = Access::kRead;  // of those
    std::list<Job> waiting;
  };

  void Push(Job job);
  void Enter(Job job);
  void AdmitBackground();
  void Advance(Line& line);
  void Leave(const Entrance& entrance);

  const size_t limit_, depth_;
  std::atomic<size_t> size_{0};
  std::mutex mutex_;  // guards what follows, and changes of size_
  std::unordered_map<ChunkId, Line> lines_;
  std::deque<Job> held_back_;  // background requests that are in no line yet
  size_t background_ = 0;      // in lines
  WorkQueue threads_;
};

}  // namespace shoal
