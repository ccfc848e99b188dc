// DiskProbe: how long a disk takes for a small synced write.
#pragma once

#include <atomic>

#include "chunkserver/disk/disk.h"

namespace shoal {

// Times a small synced write (a probe). Unlike the times of ordinary requests, which vary in size, these can be
// compared between servers. A disk is probed only while it seems slow, or on request; a failed probe is timed too.
// Owned by Control and used on its loop. The disk must outlive it. The destructor waits for a running probe.
class DiskProbe {
 public:
  explicit DiskProbe(Disk& disk) : disk_(disk) {}

  // Starts a small synced test write, at most two a second, if the disk seems slow or `requested` is set. Returns the
  // duration of the last test write, or of the running one if that is longer; 0 while none is needed. A disk that
  // completes many requests is busy rather than slow, so its result is capped below a second unless the test write
  // hangs.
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
  WorkQueue thread_{"probe", 1, 1, Duration{0}};  // a separate thread, as the disk's own may all be stuck
};

}  // namespace shoal
