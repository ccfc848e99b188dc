// DiskMeter: how long requests wait for a disk, and how long they take there.
#pragma once

#include <mutex>
#include <string>

#include "common/base/work_queue.h"

namespace shoal {

// A slow request is logged with both times, at most one in a while. Owner: the Disk. Any thread. No errors.
class DiskMeter final : public WorkMeter {
 public:
  // Since the start. A plain value.
  struct Totals {
    uint64_t requests = 0;
    Duration waited{}, worked{};  // sums over the requests
    Duration busy{};              // with at least one at work
  };

  explicit DiskMeter(std::string path) : path_(std::move(path)) {}

  Time Begin() override;
  void End(Time queued, Time began) override;
  Totals totals() const;

 private:
  const std::string path_;
  mutable std::mutex mutex_;  // guards what follows
  Totals totals_;
  size_t running_ = 0;
  Time busy_since_, quiet_until_;
};

}  // namespace shoal
