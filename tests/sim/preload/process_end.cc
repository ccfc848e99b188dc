// Exits, crashes, signals and waiting for children.
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include <cstdio>
#include <cstdlib>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/disk.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {
namespace {

constexpr long kPidfdOpen = 434;  // number of the pidfd_open system call; older headers lack it

// Takes the exiting process out of the simulation, and lets the next thread run. If it is the first process (the test
// scenario), no other thread is allowed to run again, which ends the simulation.
void Leave(int status) {
  if (IsVforkChild()) {
    // The child's exec has failed. Announce it as a starting process, so that its parent waits in AwaitNewcomer until
    // it has really exited.
    AnnounceChild();
    world->newcomer->process->pid = Kernel(SYS_getpid);
    return;
  }
  // Output through stdio bypasses this library's write, so note here how far the logs have grown.
  for (const int fd : {1, 2}) MarkLog(fd);
  Note("exit", self->process->pid, status);
  if (self->process == world->processes.begin()) return;
  Bury(*self->process);
  world->leaving_pid = self->process->pid;
  PassTurn();
}

[[noreturn]] void DieOf(int number) {
  signal(number, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  Leave(128 + number);
  for (;;) Kernel(SYS_tgkill, Kernel(SYS_getpid), Kernel(SYS_gettid), number);
}

sighandler_t HandlerOf(int number) {
  struct sigaction action {};
  sigaction(number, nullptr, &action);
  return action.sa_handler;
}

Object* SignalFdFor(const Process& process, int number) {
  for (Object& object : world->objects)
    if (object.owner == &process && object.kind == Object::kSignalFd && object.value >> number & 1) return &object;
  return nullptr;
}

void Thaw(Process& process) {
  process.frozen = false;
  for (Thread& thread : world->threads)
    if (thread.used && thread.process == &process && thread.state == Thread::kFrozen) Resume(thread);
}

void Post(Process& process, int number) {
  process.signals |= uint64_t{1} << number;
  if (Object* reader = SignalFdFor(process, number)) return Notify(*reader);
  for (Thread& thread : world->threads)
    if (thread.used && thread.tid == process.pid) Resume(thread);
}

}  // namespace

REPLACE(void, _exit, int status) {
  Leave(status);
  Kernel(SYS_exit_group, status);
}
ALIAS(_Exit, _exit);

void WatchOwnExit() {
  const auto last_handler = [](int status, void*) {
    fflush(nullptr);
    replaced__exit(status);
  };
  on_exit(last_handler, nullptr);
  for (const int number : {SIGABRT, SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP, SIGPIPE})
    if (HandlerOf(number) == SIG_DFL) signal(number, DieOf);
}

bool DeliverSignals() {
  Process& process = *self->process;
  bool handled = false;
  for (int number = 1; number < 64 && self->tid == process.pid; ++number) {
    if (!(process.signals >> number & 1) || SignalFdFor(process, number)) continue;
    process.signals &= ~(uint64_t{1} << number);
    if (HandlerOf(number) == SIG_DFL && number != SIGCHLD && number != SIGWINCH && number != SIGURG) DieOf(number);
    handled |= HandlerOf(number) != SIG_IGN;
    Kernel(SYS_tgkill, process.pid, self->tid, number);
  }
  return handled;
}

Process* FindProcess(pid_t pid) {
  AwaitNewcomer();
  for (Process& process : world->processes)
    if (process.used && process.pid == pid) return &process;
  return nullptr;
}

void Strip(Process& process) {
  for (Thread& thread : world->threads)
    if (thread.used && thread.process == &process && &thread != self) RemoveThread(thread);
  for (Object& object : world->objects)
    if (object.owner == &process) CloseObject(object);
  WakeAll(kKernelEvent);
}

void Bury(Process& process) {
  Strip(process);
  if (self->process == &process) RemoveThread(*self);
  process.used = false;
}

void Kill(Process& process) {
  if (&process == self->process) DieOf(SIGKILL);
  AwaitNewcomer();
  Kernel(SYS_kill, process.pid, SIGKILL);
  AwaitExit(process.pid, kNever);
  Bury(process);
}

void SleepInKernel(Time real_duration) {
  const timespec time = ToTimespec(real_duration);
  Kernel(SYS_nanosleep, &time, nullptr);
}

bool AwaitExit(pid_t pid, Time real_limit) {
  pollfd process{static_cast<int>(Kernel(kPidfdOpen, pid, 0)), POLLIN, 0};
  if (process.fd < 0 && errno == ENOSYS) GiveUp("the simulator needs Linux 5.3 or later");
  if (process.fd < 0) return true;
  timespec limit = ToTimespec(real_limit);
  while (Kernel(SYS_ppoll, &process, 1, &limit, nullptr, 0) < 0 && errno == EINTR) continue;
  Kernel(SYS_close, process.fd);
  return process.revents != 0;
}

void AwaitLeaver() {
  if (world->leaving_tid) {
    while (Kernel(SYS_tgkill, world->leaving_pid, world->leaving_tid, 0) == 0) SleepInKernel(20 * kMicrosecond);
  } else {
    AwaitExit(world->leaving_pid, kNever);
  }
  world->leaving_pid = world->leaving_tid = 0;
}

REPLACE(int, kill, pid_t pid, int number) {
  if (pid <= 0 || number < 0 || number >= 64) return Fail(EINVAL);
  Process* process = FindProcess(pid);
  if (!process) return Fail(ESRCH);
  if (number == 0) return 0;
  Note("signal", pid, number);
  switch (number) {
    case SIGKILL: Kill(*process); break;
    case SIGSTOP: process->frozen = true; break;
    case SIGCONT: Thaw(*process); break;
    default: Post(*process, number);
  }
  if (process == self->process) Reschedule();
  return 0;
}

REPLACE(int, raise, int number) { return replaced_kill(self->process->pid, number); }

REPLACE(pid_t, wait4, pid_t pid, int* status, int options, void* usage) {
  for (AwaitNewcomer();;) {
    const pid_t ended = Kernel(SYS_wait4, pid, status, options | WNOHANG, usage);
    if (ended != 0 || options & WNOHANG) return ended;
    if (Wait(kKernelEvent) == Woken::kBySignal) return Fail(EINTR);
  }
}
REPLACE(pid_t, wait3, int* status, int options, void* usage) { return replaced_wait4(-1, status, options, usage); }
REPLACE(pid_t, waitpid, pid_t pid, int* status, int options) { return replaced_wait4(pid, status, options, nullptr); }

}  // namespace shoal::sim
