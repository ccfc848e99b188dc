// The clocks of the simulated machines. All threads of a process read the clocks of the machine on which the process
// started.
#pragma once

#include <ctime>

#include "tests/sim/preload/world.h"

namespace shoal::sim {

Time ReadClock(const Machine& machine, clockid_t clock);
// These return the simulation's true time (world->now) at which the calling process's clock will have advanced by
// `duration`, or will show `time`. They allow for that clock's drift.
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
