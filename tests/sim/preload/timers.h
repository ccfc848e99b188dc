// The event queue: a binary heap of timers.
#pragma once

#include "tests/sim/preload/world.h"

namespace shoal::sim {

// Sets or moves a timer. kNever disarms it.
void Arm(Timer& timer, Time due);
void Disarm(Timer& timer);
inline Timer* EarliestTimer() { return world->timer_count ? world->timers[1] : nullptr; }

}  // namespace shoal::sim
