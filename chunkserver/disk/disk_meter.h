// DiskMeter: how long requests wait for a disk, and how long they take there.
#pragma once

#include <string>

#include "common/base/mutex.h"
#include "common/base/work_queue.h"

namespace shoal {

// Sums up how long a disk's requests wait and run. Logs both times of a slow request, at most once in 30 seconds. Owned
// by the Disk. Thread-safe.
class DiskMeter final : public WorkMeter {
 public:
  // Totals since the meter was created.
  struct Totals {
    uint64_t requests = 0;
    Duration waited{}, worked{};  // total time that requests spent queued, and running
    Duration busy{};              // time during which at least one request was running
  };

  explicit DiskMeter(std::string path) : path_(std::move(path)) {}

  Time Begin() override;
  void End(Time queued, Time began) override;
  Totals totals() const;

 private:
  const std::string path_;
  mutable Mutex mutex_;
  Totals totals_ SHOAL_GUARDED_BY(mutex_);
  size_t running_ SHOAL_GUARDED_BY(mutex_) = 0;
  Time busy_since_ SHOAL_GUARDED_BY(mutex_), quiet_until_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
