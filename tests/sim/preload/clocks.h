// The machines' clocks. All threads of a process read those of the machine on which it was started.
#pragma once

#include <ctime>

#include "tests/sim/preload/world.h"

namespace shoal::sim {

Time ReadClock(const Machine& machine, clockid_t clock);
// The true time at which the caller's clock will have advanced so far, or will show this.
Time DeadlineAfter(Time duration);
Time DeadlineAt(clockid_t clock, const timespec& time);
inline Time DeadlineAfterMs(int ms) { return ms < 0 ? kNever : DeadlineAfter(ms * kMillisecond); }

void Boot(Machine& machine);
void SetDrift(Machine& machine, int64_t ppm);
void Suspend(int machine, Time duration);

inline Time FromTimespec(const timespec& time) {
  return time.tv_sec >= kNever / kSecond ? kNever : time.tv_sec * kSecond + time.tv_nsec;
}
inline timespec ToTimespec(Time time) { return {time / kSecond, time % kSecond}; }

}  // namespace shoal::sim
