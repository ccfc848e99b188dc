// DirectIo: large reads and writes bypass the page cache, while the disk is fast enough for that.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <span>

#include "common/base/clock.h"
#include "common/base/metrics.h"
#include "common/base/mutex.h"
#include "common/os/device.h"
#include "common/os/files.h"

namespace shoal {

// The page cache costs a copy and fresh pages, several times the CPU time of direct I/O. In return the kernel merges
// requests and keeps many in flight, which only a disk that seeks or answers slowly needs. So if direct I/O runs slower
// than kRate, it is paused for a while and the page cache is used, with two exceptions:
// - Time with kDeep or more requests in flight is not counted: the kernel throttles write-back, and would do worse.
// - A solid-state device that reaches kSolidRate while busy is not paused: it is near its limit, or other processes
//   share it.
//
// Owned by the Disk. May be called from any thread. Returns DiskFile's errors.
class DirectIo {
 public:
  using Time = std::chrono::steady_clock::time_point;
  static constexpr size_t kSmallest = 256 << 10;
  // In bytes per second. Direct I/O is paused if it runs slower than kRate, unless the device is solid-state and
  // reaches kSolidRate while busy.
  static constexpr uint64_t kRate = 500'000'000, kSolidRate = 250'000'000;
  // Direct I/O is paused once its transfers have taken this much longer in total than they would at kRate.
  static constexpr std::chrono::milliseconds kSlack{500};
  static constexpr std::chrono::seconds kPause{10};  // minimum length of a pause of direct I/O
  static constexpr int kDeep = 12;
  static constexpr uint64_t kIdleBytes = 64 << 20;

  explicit DirectIo(Time (*now)() = Now) : now_(now) {}
  // Turns direct I/O on. Must precede all other calls; without it, all I/O uses the page cache. `bytes` counts the
  // bytes transferred directly, and must outlive this object. `solid_device` reads the device's I/O counters; pass it
  // only for a solid-state device.
  void Enable(Counter& bytes, std::function<DeviceWork()> solid_device = {});

  // Returns whether a transfer of this size would use direct I/O now.
  bool Suits(size_t bytes) const { return bytes_ && bytes >= kSmallest && !paused(); }
  // Read and Write use direct I/O if Suits allows it, and else the page cache. Offsets and lengths must be whole
  // blocks.
  Result<size_t> Read(DiskFile& file, uint64_t offset, std::span<uint8_t> into);
  Status Write(DiskFile& file, uint64_t offset, DiskFile::Pieces pieces);

  bool paused() const { return paused_; }
  // Resumes direct I/O if the pause has lasted kPause, unless more than kIdleBytes are unsynced: a direct write would
  // queue behind their write-back.
  void Resume(uint64_t unsynced_bytes);

 private:
  void Account(size_t bytes, Time began);
  bool WasDeviceFast() SHOAL_REQUIRES(mutex_);

  Time (*const now_)();
  Counter* bytes_ = nullptr;
  std::function<DeviceWork()> solid_device_;
  std::atomic<int> under_way_{0};
  std::atomic<bool> paused_{false};
  std::atomic<Time> paused_at_{};
  Mutex mutex_;  // guards the fields below
  std::chrono::nanoseconds behind_ SHOAL_GUARDED_BY(mutex_){0};
  Time counted_until_ SHOAL_GUARDED_BY(mutex_){};
  DeviceWork last_work_;
};

}  // namespace shoal
