#include "chunkserver/replica/direct_io.h"

#include <algorithm>
#include <utility>

namespace shoal {

Result<size_t> DirectIo::Read(DiskFile& file, uint64_t offset, std::span<uint8_t> into) {
  if (!Suits(into.size())) return file.Read(offset, into);
  ++under_way_;
  const Time began = now_();
  Result<size_t> read = file.ReadDirect(offset, into);
  Account(into.size(), began);
  return read;
}

Status DirectIo::Write(DiskFile& file, uint64_t offset, std::span<const uint8_t> bytes) {
  if (!Suits(bytes.size())) return file.Write(offset, bytes);
  ++under_way_;
  const Time began = now_();
  Status written = file.WriteDirect(offset, bytes);
  Account(bytes.size(), began);
  return written;
}

void DirectIo::Account(size_t bytes, Time began) {
  bytes_->Add(bytes);
  std::lock_guard lock(mutex_);
  const Time now = now_();
  began = std::max(began, std::exchange(counted_until_, now));
  if (under_way_-- >= kDeep) began = now;
  const std::chrono::nanoseconds allowed(bytes * std::nano::den / kRate);
  behind_ = std::max(behind_ + (now - began) - allowed, std::chrono::nanoseconds::zero());
  if (behind_ <= kSlack) return;
  behind_ = {};
  paused_at_ = now;
  paused_ = true;
}

void DirectIo::Resume(uint64_t unsynced_bytes) {
  if (paused_ && unsynced_bytes <= kIdleBytes && now_() - paused_at_.load() >= kPause) paused_ = false;
}

}  // namespace shoal
