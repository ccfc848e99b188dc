#include "tests/sim/preload/scheduler.h"

#include <linux/futex.h>

#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/timers.h"

namespace shoal::sim {
namespace {

Thread*& Bucket(Key key) { return world->waiters[(key * 0x9e3779b97f4a7c15 >> 40) % World::kBuckets]; }

void StopWaiting(Thread& thread) {
  Thread** link = &Bucket(thread.key);
  while (*link != &thread) link = &(*link)->next_waiter;
  *link = thread.next_waiter;
}

void MakeRunnable(Thread& thread) {
  if (thread.state == Thread::kWaiting) {
    StopWaiting(thread);
    if (const Time slowness = MachineAt(thread.machine).slowness)
      thread.not_before = std::max(thread.not_before, world->now + world->scheduling.Below(slowness));
  }
  Disarm(thread.timer);
  thread.state = Thread::kRunnable;
  world->runnable[world->runnable_count++] = &thread;
}

void FireDueTimers() {
  for (Timer* timer; (timer = EarliestTimer()) && timer->due <= world->now;) {
    Disarm(*timer);
    if (timer->object) {
      OnTimer(*timer->object);
    } else {
      timer->thread->timed_out |= timer->thread->state == Thread::kWaiting;
      MakeRunnable(*timer->thread);
    }
  }
}

void CheckTime() {
  if (world->now > world->time_limit) GiveUp("not finished after %ld simulated seconds", world->time_limit / kSecond);
  if (world->now < world->stop_at) return;
  world->stop_at = kNever;
  world->stopped = 1;
  while (__atomic_load_n(&world->stopped, __ATOMIC_ACQUIRE)) SleepInKernel(100 * kMillisecond);
}

// Marks the thread as running and returns true, unless a fault holds it back. A thread of a process stopped by SIGSTOP
// then waits for SIGCONT, and a stalled or suspended one for its timer.
bool Admit(Thread& thread) {
  const Time earliest = std::max(thread.not_before, MachineAt(thread.machine).suspended_until);
  thread.state = thread.process->frozen ? Thread::kFrozen : earliest > world->now ? Thread::kDelayed : Thread::kRunning;
  if (thread.state == Thread::kDelayed) Arm(thread.timer, earliest);
  return thread.state == Thread::kRunning;
}

Thread& PickNext() {
  AwaitNewcomer();
  for (;;) {
    CheckTime();
    FireDueTimers();
    while (world->runnable_count > 0) {
      Thread*& slot = world->runnable[world->scheduling.Below(world->runnable_count)];
      Thread& thread = *slot;
      slot = world->runnable[--world->runnable_count];
      if (!Admit(thread)) continue;
      Note("switch", world->threads.IndexOf(thread), 0);
      return thread;
    }
    if (!EarliestTimer()) GiveUp("deadlock: every thread waits, and none has a deadline");
    world->now = EarliestTimer()->due;
  }
}

void GiveTurn(Thread& thread) {
  ++world->switches;
  __atomic_store_n(&thread.turn, 1, __ATOMIC_RELEASE);
  Kernel(SYS_futex, &thread.turn, FUTEX_WAKE, 1);
}

// Lets the next thread run, and blocks until this one is picked again. Returns whether a signal handler ran then.
bool Switch() {
  const int error = errno;
  if (Thread& next = PickNext(); &next != self) {
    GiveTurn(next);
    AwaitTurn();
  }
  const bool handled = self->process->signals && DeliverSignals();
  errno = error;
  return handled;
}

}  // namespace

Woken Wait(Key key, Time deadline) {
  self->state = Thread::kWaiting;
  self->timed_out = false;
  self->key = key;
  self->next_waiter = Bucket(key);
  Bucket(key) = self;
  Arm(self->timer, deadline);
  return Switch() ? Woken::kBySignal : self->timed_out ? Woken::kByDeadline : Woken::kByKey;
}

void Sleep(Time duration) {
  for (const Time end = world->now + duration; world->now < end;) Wait(SharedKey(self), end);
}

void WakeAll(Key key) {
  for (Thread* thread = Bucket(key); thread; thread = thread->next_waiter)
    if (thread->key == key) MakeRunnable(*thread);
}

void WakeOne(Key key) {
  Thread* chosen = nullptr;
  int seen = 0;
  for (Thread* thread = Bucket(key); thread; thread = thread->next_waiter)
    if (thread->key == key && world->scheduling.OneIn(++seen)) chosen = thread;
  if (chosen) MakeRunnable(*chosen);
}

void Resume(Thread& thread) {
  if (thread.state == Thread::kWaiting || thread.state == Thread::kFrozen) MakeRunnable(thread);
}

void Reschedule() {
  MakeRunnable(*self);
  Switch();
}

void MaybePreempt() {
  if (self->holds > 0 || !world->scheduling.OneIn(world->preemption)) return;
  if (world->scheduling.OneIn(8)) return Sleep(world->scheduling.Below(2 * kMillisecond));
  Reschedule();
}

Thread& AddThread(Process& process) {
  Thread& thread = world->threads.Add("threads");
  thread.process = &process;
  thread.machine = self ? self->machine : kControl;
  thread.timer.thread = &thread;
  MakeRunnable(thread);
  return thread;
}

void AwaitTurn() {
  while (!__atomic_exchange_n(&self->turn, 0, __ATOMIC_ACQUIRE)) Kernel(SYS_futex, &self->turn, FUTEX_WAIT, 0, nullptr);
  if (!self->tid) self->tid = Kernel(SYS_gettid);
  world->running_pid = self->process->pid;
  world->running_tid = self->tid;
  if (world->leaving_pid) AwaitLeaver();
}

void RemoveThread(Thread& thread) {
  if (thread.state == Thread::kWaiting) StopWaiting(thread);
  world->runnable_count =
      std::remove(world->runnable, world->runnable + world->runnable_count, &thread) - world->runnable;
  Disarm(thread.timer);
  thread.used = false;
}

void PassTurn() { GiveTurn(PickNext()); }

}  // namespace shoal::sim
