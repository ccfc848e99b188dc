// Simulates fork, exec and posix_spawn. The parent reserves a process slot and a thread slot for the child (the
// "newcomer"), and waits until the child has loaded this library and claimed them.
#include <linux/futex.h>
#include <pthread.h>
#include <spawn.h>
#include <unistd.h>

#include <climits>
#include <cstdio>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {
namespace {

using Words = char* const*;
char preload_setting[PATH_MAX];

bool IsPreloadSetting(const char* setting) { return strncmp(setting, "LD_PRELOAD=", 11) == 0; }

// A copy of an environment in which LD_PRELOAD names this library, even if the caller has changed or removed it.
struct Environment {
  explicit Environment(Words given) {
    for (size_t size = 1; given && *given; ++given) {
      if (size + 1 == std::size(settings)) GiveUp("an environment has too many variables");
      if (!IsPreloadSetting(*given)) settings[size++] = *given;
    }
  }
  char* settings[512] = {preload_setting};
};

void CancelNewcomer() {
  world->newcomer_pending = 0;
  if (world->newcomer != self) Bury(*world->newcomer->process);
}

void Arrive(bool first) {
  if (!world->newcomer_pending) GiveUp("a process was started by popen or system, which are not simulated");
  self = world->newcomer;
  self->tid = self->process->pid = Kernel(SYS_getpid);
  const bool replaces_program = self->state == Thread::kRunning;
  __atomic_store_n(&world->newcomer_pending, 0, __ATOMIC_RELEASE);
  Kernel(SYS_futex, &world->newcomer_pending, FUTEX_WAKE, 1);
  if (replaces_program) return Strip(*self->process);
  if (first) PassTurn();
  AwaitTurn();
}

void ArriveAfterFork() {
  Arrive(false);
  ForgetDescriptors();
}

// Makes this process part of the simulation. The library is linked with -z initfirst, so this runs before any other
// constructor, even libc's.
[[gnu::constructor]] void Join(int, char**, char** environment) {
  original_syscall = reinterpret_cast<decltype(original_syscall)>(dlsym(RTLD_NEXT, "syscall"));
  const bool first = MapWorld();
  if (first) AnnounceChild();
  Arrive(first);
  for (; *environment; ++environment)
    if (IsPreloadSetting(*environment)) strncpy(preload_setting, *environment, sizeof preload_setting - 1);
  pthread_atfork(AnnounceChild, AwaitNewcomer, ArriveAfterFork);
  SetUpThreads();
  WatchOwnExit();
  DeliverSignals();
}

int Exec(int (*original)(const char*, Words, Words), const char* path, Words words, Words environment) {
  if (IsVforkChild()) {
    AnnounceChild();
    world->newcomer->process->pid = Kernel(SYS_getpid);
  } else {
    AwaitNewcomer();
    world->newcomer = self;
    world->newcomer_pending = 1;
  }
  original(path, words, Environment(environment).settings);
  CancelNewcomer();
  return -1;
}

template <typename Function>
int Spawn(Function original, pid_t* pid, const char* path, void* actions, void* options, Words words, Words settings) {
  AnnounceChild();
  pid_t& child = world->newcomer->process->pid;
  const int error = original(&child, path, actions, options, words, Environment(settings).settings);
  if (pid) *pid = child;
  error ? CancelNewcomer() : AwaitNewcomer();
  return error;
}

}  // namespace

void AnnounceChild() {
  AwaitNewcomer();
  Process& process = world->processes.Add("processes");
  world->newcomer = &AddThread(process);
  process.machine = world->newcomer->machine;
  world->newcomer_pending = 1;
}

void AwaitNewcomer() {
  while (__atomic_load_n(&world->newcomer_pending, __ATOMIC_ACQUIRE)) {
    const timespec limit = ToTimespec(100 * kMillisecond);
    if (Kernel(SYS_futex, &world->newcomer_pending, FUTEX_WAIT, 1, &limit) == 0) continue;
    // A statically linked program, or one that misses a shared library, exits without ever loading this library. Stop
    // waiting if the child has exited.
    if (const pid_t pid = world->newcomer->process->pid; pid && AwaitExit(pid, 0)) CancelNewcomer();
  }
}

REPLACE(int, execve, const char* path, Words words, Words settings) {
  return Exec(ORIGINAL(execve), path, words, settings);
}
REPLACE(int, execvpe, const char* name, Words words, Words settings) {
  return Exec(ORIGINAL(execvpe), name, words, settings);
}
REPLACE(int, execv, const char* path, Words words) { return replaced_execve(path, words, environ); }
REPLACE(int, execvp, const char* name, Words words) { return replaced_execvpe(name, words, environ); }

REPLACE(int, posix_spawn, pid_t* pid, const char* path, void* actions, void* options, Words words, Words settings) {
  return Spawn(ORIGINAL(posix_spawn), pid, path, actions, options, words, settings);
}

REPLACE(int, posix_spawnp, pid_t* pid, const char* name, void* actions, void* options, Words words, Words settings) {
  return Spawn(ORIGINAL(posix_spawnp), pid, name, actions, options, words, settings);
}

}  // namespace shoal::sim
