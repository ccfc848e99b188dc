#include "chunkserver/disk/disk_meter.h"

#include "common/base/clock.h"
#include "common/base/log.h"

namespace shoal {

DiskMeter::Time DiskMeter::Begin() {
  const MutexLock lock(mutex_);
  const Time now = Now();
  if (running_++ == 0) busy_since_ = now;
  return now;
}

void DiskMeter::End(Time queued, Time began) {
  constexpr Duration kSlow = 1s, kLoggedEvery = 30s;
  MutexLock lock(mutex_);
  const Time now = Now();
  ++totals_.requests;
  totals_.waited += began - queued;
  totals_.worked += now - began;
  const size_t others = --running_;
  if (others == 0) totals_.busy += now - busy_since_;
  if (now - queued < kSlow || now < quiet_until_) return;
  quiet_until_ = now + kLoggedEvery;
  lock.Unlock();
  LogInfo("slow request to {}: {} ms in the queue, then {} ms at the disk, beside {} others", path_,
          (began - queued) / 1ms, (now - began) / 1ms, others);
}

DiskMeter::Totals DiskMeter::totals() const {
  const MutexLock lock(mutex_);
  Totals totals = totals_;
  if (running_ > 0) totals.busy += Now() - busy_since_;
  return totals;
}

}  // namespace shoal
