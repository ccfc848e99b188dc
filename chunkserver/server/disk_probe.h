// DiskProbe: how long a disk takes for a small synced write.
#pragma once

#include <atomic>

#include "chunkserver/disk/disk.h"

namespace shoal {

// The times of ordinary requests depend on their sizes. Those of probes can be compared between servers. A disk is
// probed only while it seems slow, or on request. Owner: Control, on its loop; the disk outlives it. The destructor
// waits for a running probe. No errors: a failed write is an answer, too.
class DiskProbe {
 public:
  explicit DiskProbe(Disk& disk) : disk_(disk) {}

  // Starts a probe if one is due, at most two a second. Returns the time of the last one, or of the running one if
  // that is longer; 0 while none is needed. A disk that completes many requests is busy, not slow: its time is capped
  // below a second, unless the probe hangs.
  Duration Poll(bool requested);

 private:
  bool SeemsSlow(Duration elapsed);
  void Write();

  Disk& disk_;
  DiskMeter::Totals seen_;
  DiskMeter::Time polled_{};
  bool busy_ = false;
  std::atomic<bool> running_ = false;
  std::atomic<Duration> last_{Duration{0}};
  WorkQueue thread_{"probe", 1, 1, Duration{0}};  // the disk's own threads may all be stuck
};

}  // namespace shoal
