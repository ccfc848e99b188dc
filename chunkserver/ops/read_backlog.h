// ReadBacklog: limits the bytes that disk threads have read and that the event loop has not processed yet.
#pragma once

#include <atomic>
#include <cstdint>

#include "common/base/mutex.h"

namespace shoal {

// Makes disk threads wait when they outrun a busy event loop, since each finished read holds a buffer. Only finished
// reads are counted, so that a slow disk does not stall other disks. Owned by the loop's Service.
class ReadBacklog {
 public:
  static constexpr uint32_t kMaxBytes = 16 << 20;  // may be exceeded by one read per disk thread

  // Blocks until the backlog is below kMaxBytes. A disk thread calls this before it reads, and must hold no lock that
  // the event loop may wait for.
  void WaitForRoom() {
    if (bytes_ < kMaxBytes) return;
    MutexLock lock(mutex_);
    while (bytes_ >= kMaxBytes) room_.Wait(lock);
  }
  // Adds a finished read to the backlog. Called by the disk thread.
  void Add(uint32_t bytes) { bytes_ += bytes; }
  // Removes a read from the backlog, and wakes the disk threads if that makes room. Called by the event loop.
  void Take(uint32_t bytes) {
    const uint64_t left = bytes_ -= bytes;
    if (left >= kMaxBytes || left + bytes < kMaxBytes) return;
    const MutexLock lock(mutex_);
    room_.NotifyAll();
  }

 private:
  std::atomic<uint64_t> bytes_{0};
  Mutex mutex_;
  CondVar room_;
};

}  // namespace shoal
