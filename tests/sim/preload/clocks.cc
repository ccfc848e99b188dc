#include "tests/sim/preload/clocks.h"

#include <sys/time.h>

#include "tests/sim/preload/scheduler.h"
#include "tests/sim/preload/timers.h"

namespace shoal::sim {
namespace {

constexpr Time kEpoch = 1'798'761'600 * kSecond;  // 2027-01-01 00:00 UTC
constexpr Time kReadingTakes = 30, kYieldTakes = 60 * kMicrosecond;
constexpr int64_t kMillion = 1'000'000;

Machine& Here() { return MachineAt(self->process->machine); }

Time Tick(clockid_t clock) {
  world->now += kReadingTakes;
  return ReadClock(Here(), clock);
}

void Postpone(Timer& timer, Time duration) {
  if (timer.position) Arm(timer, timer.due + duration);
}

}  // namespace

Time ReadClock(const Machine& machine, clockid_t clock) {
  const Time passed = world->now - machine.since;
  const Time drift = machine.drift_ppm ? static_cast<__int128>(passed) * machine.drift_ppm / kMillion : 0;
  const Time uptime = machine.uptime + passed + drift;
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) return kEpoch + machine.wall_offset + uptime;
  return clock == CLOCK_BOOTTIME ? uptime : uptime - machine.slept;
}

Time DeadlineAfter(Time duration) {
  if (duration >= kNever / 4) return kNever;
  if (const int64_t ppm = Here().drift_ppm)
    duration = static_cast<__int128>(duration) * kMillion / (kMillion + ppm) + 2;
  return world->now + std::max<Time>(duration, 0);
}

Time DeadlineAt(clockid_t clock, const timespec& time) {
  return DeadlineAfter(FromTimespec(time) - ReadClock(Here(), clock));
}

void Boot(Machine& machine) {
  const Time wall = ReadClock(machine, CLOCK_REALTIME);
  machine.off = false;
  machine.boot_id = world->entropy.Next();
  machine.since = world->now;
  machine.uptime = 20 * kSecond + world->entropy.Below(1000 * kSecond);
  machine.slept = machine.suspended_until = 0;
  machine.wall_offset = wall - kEpoch - machine.uptime;
}

void SetDrift(Machine& machine, int64_t ppm) {
  machine.uptime = ReadClock(machine, CLOCK_BOOTTIME);
  machine.since = world->now;
  machine.drift_ppm = ppm;
}

void Suspend(int number, Time duration) {
  Machine& machine = MachineAt(number);
  machine.suspended_until = std::max(machine.suspended_until, world->now) + duration;
  machine.slept += duration + duration / kMillion * machine.drift_ppm;
  for (Thread& thread : world->threads)
    if (thread.used && thread.process->machine == number) Postpone(thread.timer, duration);
  for (Object& object : world->objects)
    if (object.owner && object.owner->machine == number) Postpone(object.timer, duration);
}

REPLACE(int, clock_gettime, clockid_t clock, timespec* time) {
  *time = ToTimespec(Tick(clock));
  return 0;
}

REPLACE(int, gettimeofday, timeval* time, void*) {
  const Time now = Tick(CLOCK_REALTIME);
  *time = {now / kSecond, now % kSecond / kMicrosecond};
  return 0;
}

REPLACE(time_t, time, time_t* copy) {
  const time_t now = Tick(CLOCK_REALTIME) / kSecond;
  if (copy) *copy = now;
  return now;
}

REPLACE(int, clock_nanosleep, clockid_t clock, int flags, const timespec* time, timespec* left) {
  const Time deadline = flags & TIMER_ABSTIME ? DeadlineAt(clock, *time) : DeadlineAfter(FromTimespec(*time));
  Woken woken = Woken::kByKey;
  while (woken == Woken::kByKey) woken = Wait(SharedKey(self), deadline);
  if (woken == Woken::kByDeadline) return 0;
  if (left) *left = ToTimespec(std::max<Time>(deadline - world->now, 0));
  return EINTR;
}

REPLACE(int, nanosleep, const timespec* time, timespec* left) {
  return replaced_clock_nanosleep(CLOCK_MONOTONIC, 0, time, left) ? Fail(EINTR) : 0;
}

REPLACE(int, usleep, useconds_t microseconds) {
  const timespec time = ToTimespec(microseconds * kMicrosecond);
  return replaced_nanosleep(&time, nullptr);
}

REPLACE(unsigned, sleep, unsigned seconds) {
  timespec time{seconds, 0};
  return replaced_nanosleep(&time, &time) ? time.tv_sec : 0;
}

REPLACE(int, pause) {
  const timespec time = ToTimespec(kNever);
  return replaced_nanosleep(&time, nullptr);
}

// Shoal's threads call sched_yield in a loop for up to 60 us before they sleep. Advance the simulated time far
// enough to end such a loop after one call, and save the cost of a thread switch in 15 of 16 calls.
REPLACE(int, sched_yield) {
  world->now += kYieldTakes;
  if (world->scheduling.OneIn(16)) Reschedule();
  return 0;
}

}  // namespace shoal::sim
