#include "chunkserver/replica/direct_io.h"

#include <algorithm>
#include <utility>

#include "common/base/yielder.h"

namespace shoal {

void DirectIo::Enable(Counter& bytes, std::function<DeviceWork()> solid_device) {
  bytes_ = &bytes;
  solid_device_ = std::move(solid_device);
  if (solid_device_) last_work_ = solid_device_();
}

// Returns whether the device is solid-state and has reached kSolidRate while busy, since its counters were last read.
// Requires mutex_ to be held.
bool DirectIo::WasDeviceFast() {
  if (!solid_device_) return false;
  const DeviceWork before = std::exchange(last_work_, solid_device_());
  return last_work_.busy_ms > before.busy_ms &&
         (last_work_.bytes - before.bytes) / (last_work_.busy_ms - before.busy_ms) >= kSolidRate / 1000;
}

Result<size_t> DirectIo::Read(DiskFile& file, uint64_t offset, std::span<uint8_t> into) {
  if (!Suits(into.size())) return file.Read(offset, into);
  ++under_way_;
  const Time began = now_();
  Result<size_t> read = file.ReadDirect(offset, into);
  Account(into.size(), began);
  return read;
}

Status DirectIo::Write(DiskFile& file, uint64_t offset, DiskFile::Pieces pieces) {
  size_t bytes = 0;
  for (const std::span<const uint8_t> piece : pieces) bytes += piece.size();
  if (!Suits(bytes)) return file.WritePieces(offset, pieces);
  ++under_way_;
  const Time began = now_();
  Status written = file.WriteDirect(offset, pieces);
  Account(bytes, began);
  return written;
}

void DirectIo::Account(size_t bytes, Time began) {
  bytes_->Add(bytes);
  Yielder::NoteBulk();
  const MutexLock lock(mutex_);
  const Time now = now_();
  began = std::max(began, std::exchange(counted_until_, now));
  if (under_way_-- >= kDeep) began = now;
  const std::chrono::nanoseconds allowed(bytes * std::nano::den / kRate);
  behind_ = std::max(behind_ + (now - began) - allowed, std::chrono::nanoseconds::zero());
  if (behind_ <= kSlack) return;
  behind_ = {};
  if (WasDeviceFast()) return;
  paused_at_ = now;
  paused_ = true;
}

void DirectIo::Resume(uint64_t unsynced_bytes) {
  if (!paused_ || unsynced_bytes > kIdleBytes || now_() - paused_at_.load() < kPause) return;
  const MutexLock lock(mutex_);
  // Restart the measurement: the device's throughput through the page cache says nothing about direct I/O.
  if (solid_device_) last_work_ = solid_device_();
  paused_ = false;
}

}  // namespace shoal
