// DirectIo: large reads and writes bypass the page cache, while the disk is fast enough for that.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <span>

#include "common/base/clock.h"
#include "common/base/metrics.h"
#include "common/os/device.h"
#include "common/os/files.h"

namespace shoal {

// The page cache costs a copy and fresh pages, several times the processor time of direct I/O. In return the kernel
// merges requests and keeps many under way, which only a disk that seeks or answers slowly needs. So a disk that falls
// behind kRate is left to the page cache for a while, with two exceptions:
//  - Time with kDeep requests under way does not count, since the kernel throttles write-back and would do worse.
//  - A solid-state device that moves kSolidRate while it is busy is near its limit, or other processes share it.
// Owner: the Disk. Any thread. Errors as of DiskFile.
class DirectIo {
 public:
  using Time = std::chrono::steady_clock::time_point;
  static constexpr size_t kSmallest = 256 << 10;
  static constexpr uint64_t kRate = 500'000'000, kSolidRate = 250'000'000;  // bytes a second
  static constexpr std::chrono::milliseconds kSlack{500};                   // how far it may fall behind
  static constexpr std::chrono::seconds kPause{10};                         // at least
  static constexpr int kDeep = 12;
  static constexpr uint64_t kIdleBytes = 64 << 20;

  explicit DirectIo(Time (*now)() = Now) : now_(now) {}
  // Nothing is direct before this call, which precedes all others. `bytes` counts what is, and outlives this.
  // `solid_device` reads the counters of the device, and is given only if that is solid-state.
  void Enable(Counter& bytes, std::function<DeviceWork()> solid_device = {});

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
  bool WasDeviceFast();

  Time (*const now_)();
  Counter* bytes_ = nullptr;
  std::function<DeviceWork()> solid_device_;
  std::atomic<int> under_way_{0};
  std::atomic<bool> paused_{false};
  std::atomic<Time> paused_at_{};
  std::mutex mutex_;  // guards what follows
  std::chrono::nanoseconds behind_{0};
  Time counted_until_{};
  DeviceWork last_work_;
};

}  // namespace shoal
