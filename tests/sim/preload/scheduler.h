// Lets one thread of all processes run at a time. A thread that stops running picks the next one, and moves the clock
// to the next timer if none can run.
#pragma once

#include "tests/sim/preload/world.h"

namespace shoal::sim {

// What a thread waits for.
using Key = uint64_t;
inline Key SharedKey(const void* address) { return reinterpret_cast<Key>(address); }
inline Key PrivateKey(const void* address) {
  return SharedKey(address) | static_cast<Key>(world->processes.IndexOf(*self->process) + 1) << 52;
}
inline constexpr Key kKernelEvent = 1;  // a pipe has changed, a process has ended, or a polled object may be ready

// Why a wait has ended.
enum class Woken { kByKey, kByDeadline, kBySignal };

// May end without a reason, so callers check their condition again. Preserves errno.
Woken Wait(Key key, Time deadline = kNever);
void Sleep(Time duration);
void WakeAll(Key key);
void WakeOne(Key key);
// Ends a thread's wait or freeze, if any.
void Resume(Thread& thread);

// Offers the processor to the other runnable threads.
void Reschedule();
// A preemption point: now and then, reschedules or sleeps briefly.
void MaybePreempt();

// A runnable thread on the caller's machine. The real thread sets `self` and calls AwaitTurn.
Thread& AddThread(Process& process);
void AwaitTurn();
void RemoveThread(Thread& thread);
// The last act of a thread that has removed itself.
void PassTurn();

}  // namespace shoal::sim
