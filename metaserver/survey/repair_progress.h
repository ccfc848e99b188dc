// RepairProgress: how far the repair of missing copies is, and when it will be done.
#pragma once

#include <deque>

#include "common/base/event_loop.h"

namespace shoal::pb {
class Progress;
}

namespace shoal::meta {

// A repair begins when there is work, and ends when there was none for a while: the queue may be empty for a moment.
// Its speed is measured from its beginning on, later over the last half a minute. One thread; time is handed in.
class RepairProgress {
 public:
  // Copies and bytes that were made since the process started. A plain value.
  struct Made {
    uint64_t copies = 0, bytes = 0;
  };
  // Called often. `working`: copies are being made, or can be at once.
  void Tick(SteadyTime now, const Made& made, bool working);
  // `missing`: copies that there is something to make of; `waiting`: chunks for which there is nothing.
  void Fill(SteadyTime now, const Made& made, uint64_t missing, uint64_t waiting, pb::Progress* out) const;

 private:
  struct Mark {
    SteadyTime time;
    Made made;
  };
  Made before_;             // this repair
  std::deque<Mark> marks_;  // of this repair, one a second; empty: none is under way
  SteadyTime worked_{};     // when there was work last
};

}  // namespace shoal::meta
