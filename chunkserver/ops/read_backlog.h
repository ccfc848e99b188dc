// ReadBacklog: bounds the bytes that disks have read and a loop has not taken yet.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>

namespace shoal {

// Disk threads outrun a busy loop, and each finished read holds its buffer. A read counts only once it is finished, so
// that a slow disk holds up no other. Owner: the loop's Service. No errors.
class ReadBacklog {
 public:
  static constexpr uint32_t kMaxBytes = 16 << 20;  // plus one read of each disk thread

  // A disk thread, before it reads. It must hold no lock that the loop may wait for.
  void WaitForRoom() {
    if (bytes_ < kMaxBytes) return;
    std::unique_lock lock(mutex_);
    room_.wait(lock, [this] { return bytes_ < kMaxBytes; });
  }
  // The same thread, afterwards.
  void Add(uint32_t bytes) { bytes_ += bytes; }
  // The loop.
  void Take(uint32_t bytes) {
    const uint64_t left = bytes_ -= bytes;
    if (left >= kMaxBytes || left + bytes < kMaxBytes) return;
    const std::lock_guard lock(mutex_);
    room_.notify_all();
  }

 private:
  std::atomic<uint64_t> bytes_{0};
  std::mutex mutex_;
  std::condition_variable room_;
};

}  // namespace shoal
