// DirectIo: large reads and writes bypass the page cache, while the disk is fast enough for that.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <span>

#include "common/base/clock.h"
#include "common/base/metrics.h"
#include "common/os/files.h"

namespace shoal {

// The page cache costs a copy and fresh pages, several times the processor time of direct I/O. In return the kernel
// merges requests and keeps many under way, which only a disk that seeks or answers slowly needs. So a disk that falls
// below its rate is left to the page cache for a while. Time with kDeep requests under way does not count: the kernel,
// which throttles write-back, would do worse.
// Owner: the Disk. Any thread. Errors as of DiskFile.
class DirectIo {
 public:
  using Time = std::chrono::steady_clock::time_point;
  static constexpr size_t kSmallest = 256 << 10;
  // In bytes a second. Only a disk that is known to be solid-state gets the low rate; no spinning disk reaches the
  // other.
  static constexpr uint64_t kSolidRate = 80'000'000, kRate = 500'000'000;
  static constexpr std::chrono::milliseconds kSlack{500};  // how far it may fall behind
  static constexpr std::chrono::seconds kPause{10};        // at least
  static constexpr int kDeep = 12;
  static constexpr uint64_t kIdleBytes = 64 << 20;

  explicit DirectIo(Time (*now)() = Now) : now_(now) {}
  // Nothing is direct before this call, which precedes all others. `bytes` counts what is, and outlives this.
  void Enable(Counter& bytes, bool solid) {
    bytes_ = &bytes;
    rate_ = solid ? kSolidRate : kRate;
  }

  // Whether so many bytes would be direct now.
  bool Suits(size_t bytes) const { return bytes_ && bytes >= kSmallest && !paused(); }
  // Direct if that suits, else through the page cache. Offsets and lengths are whole blocks.
  Result<size_t> Read(DiskFile& file, uint64_t offset, std::span<uint8_t> into);
  Status Write(DiskFile& file, uint64_t offset, DiskFile::Pieces pieces);

  bool paused() const { return paused_; }
  // Ends a pause that is over, unless more than kIdleBytes wait to be written: a direct write would queue behind them.
  void Resume(uint64_t unsynced_bytes);

 private:
  void Account(size_t bytes, Time began);

  Time (*const now_)();
  Counter* bytes_ = nullptr;
  uint64_t rate_ = kRate;
  std::atomic<int> under_way_{0};
  std::atomic<bool> paused_{false};
  std::atomic<Time> paused_at_{};
  std::mutex mutex_;  // guards what follows
  std::chrono::nanoseconds behind_{0};
  Time counted_until_{};
};

}  // namespace shoal
