// Lets one thread of all processes run at a time. A thread that stops running picks the next one, and moves the clock
// to the next timer if none can run.
#pragma once

#include "tests/sim/preload/world.h"

namespace shoal::sim {

// Identifies what a thread waits for: an address that means the same in all processes (SharedKey), or one that is
// private to the calling process (PrivateKey).
using Key = uint64_t;
inline Key SharedKey(const void* address) { return reinterpret_cast<Key>(address); }
inline Key PrivateKey(const void* address) {
  return SharedKey(address) | static_cast<Key>(world->processes.IndexOf(*self->process) + 1) << 52;
}
// The key woken when a pipe changes, a process ends, or an object that poll watches may be ready.
inline constexpr Key kKernelEvent = 1;

// Why a wait has ended.
enum class Woken { kByKey, kByDeadline, kBySignal };

// Lets other threads run until `key` is woken, `deadline` passes or a signal handler runs. May also return spuriously,
// so callers must check their condition again. Preserves errno.
Woken Wait(Key key, Time deadline = kNever);
void Sleep(Time duration);
void WakeAll(Key key);
void WakeOne(Key key);
// Makes the thread runnable if it is waiting, or frozen by SIGSTOP. Otherwise does nothing.
void Resume(Thread& thread);

// Offers the processor to the other runnable threads.
void Reschedule();
// A preemption point: now and then, reschedules or sleeps briefly.
void MaybePreempt();

// Adds a runnable thread of `process`, on the caller's machine. The real thread must store the result in `self` and
// call AwaitTurn, which blocks until the scheduler picks it.
Thread& AddThread(Process& process);
void AwaitTurn();
void RemoveThread(Thread& thread);
// Picks the next thread and lets it run, without waiting to run again. An exiting thread calls this last, after
// RemoveThread.
void PassTurn();

}  // namespace shoal::sim
