// Simulates threads and their locks. A lock's state is stored in the program's own pthread object, which glibc still
// initializes and destroys.
#include <link.h>
#include <pthread.h>

#include <climits>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {
namespace {

pthread_key_t exit_key;
// The address range of the Python interpreter's code. Mutex calls from there are never preempted, because a thread that
// is suspended while it holds the GIL would hold up the whole test scenario.
uintptr_t interpreter_start, interpreter_size;

int FindInterpreter(dl_phdr_info* object, size_t, void* function) {
  for (const auto& segment : std::span(object->dlpi_phdr, object->dlpi_phnum)) {
    const uintptr_t start = object->dlpi_addr + segment.p_vaddr;
    if (reinterpret_cast<uintptr_t>(function) - start >= segment.p_memsz) continue;
    interpreter_start = start;
    interpreter_size = segment.p_memsz;
  }
  return 0;
}

// A thread-specific destructor that takes the exiting thread out of the simulation. Other destructors may still take
// locks, so it sets its key again until the last round of destructors.
void OnThreadExit(void* value) {
  if (const auto round = reinterpret_cast<uintptr_t>(value); round < PTHREAD_DESTRUCTOR_ITERATIONS) {
    pthread_setspecific(exit_key, reinterpret_cast<void*>(round + 1));
    return;
  }
  WakeAll(SharedKey(&self->handle));
  RemoveThread(*self);
  world->leaving_pid = self->process->pid;
  world->leaving_tid = self->tid;
  PassTurn();
}

void* RunThread(void* thread) {
  self = static_cast<Thread*>(thread);
  AwaitTurn();
  pthread_setspecific(exit_key, reinterpret_cast<void*>(1));
  return self->function(self->argument);
}

bool TryLock(pthread_mutex_t* mutex) {
  auto& state = mutex->__data;
  if (state.__owner && (state.__owner != self->tid || (state.__kind & 3) != PTHREAD_MUTEX_RECURSIVE)) return false;
  state.__owner = self->tid;
  ++state.__count;
  return true;
}

void Lock(pthread_mutex_t* mutex) {
  while (!TryLock(mutex)) {
    mutex->__data.__lock = 1;  // tells Unlock that there are waiters to wake
    Wait(PrivateKey(mutex));
  }
}

void Unlock(pthread_mutex_t* mutex) {
  auto& state = mutex->__data;
  if (state.__count > 0) --state.__count;
  if (state.__count > 0) return;
  if (state.__lock) WakeAll(PrivateKey(mutex));
  state.__owner = state.__lock = 0;
}

int AwaitCondition(pthread_cond_t* condition, pthread_mutex_t* mutex, Time deadline) {
  Unlock(mutex);
  const Woken woken = Wait(PrivateKey(condition), deadline);
  Lock(mutex);
  return woken == Woken::kByDeadline ? ETIMEDOUT : 0;
}

}  // namespace

void SetUpThreads() {
  pthread_key_create(&exit_key, OnThreadExit);
  if (void* function = dlsym(RTLD_DEFAULT, "PyEval_SaveThread")) dl_iterate_phdr(FindInterpreter, function);
}

REPLACE(int, pthread_create, pthread_t* handle, const pthread_attr_t* options, void* (*function)(void*),
        void* argument) {
  Thread& thread = AddThread(*self->process);
  thread.function = function;
  thread.argument = argument;
  if (const int error = ORIGINAL(pthread_create)(handle, options, RunThread, &thread))
    GiveUp("can't start a thread: %s", strerror(error));
  thread.handle = *handle;
  return 0;
}

REPLACE(int, pthread_join, pthread_t handle, void** result) {
  for (Thread& thread : world->threads)
    while (thread.used && &thread != self && thread.process == self->process && thread.handle == handle)
      Wait(SharedKey(&thread.handle));
  return ORIGINAL(pthread_join)(handle, result);
}

REPLACE(int, pthread_once, int* state, void (*function)()) {
  enum { kNotBegun, kBegun, kDone };
  while (*state == kBegun) Wait(PrivateKey(state));
  if (*state == kDone) return 0;
  *state = kBegun;
  function();
  *state = kDone;
  WakeAll(PrivateKey(state));
  return 0;
}

REPLACE(int, pthread_mutex_trylock, pthread_mutex_t* mutex) { return TryLock(mutex) ? 0 : EBUSY; }

REPLACE(int, pthread_mutex_lock, pthread_mutex_t* mutex) {
  if (reinterpret_cast<uintptr_t>(__builtin_return_address(0)) - interpreter_start >= interpreter_size) MaybePreempt();
  Lock(mutex);
  return 0;
}

REPLACE(int, pthread_mutex_unlock, pthread_mutex_t* mutex) {
  Unlock(mutex);
  return 0;
}

REPLACE(int, pthread_cond_wait, pthread_cond_t* condition, pthread_mutex_t* mutex) {
  return AwaitCondition(condition, mutex, kNever);
}

REPLACE(int, pthread_cond_clockwait, pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
        const timespec* time) {
  return AwaitCondition(condition, mutex, DeadlineAt(clock, *time));
}

REPLACE(int, pthread_cond_timedwait, pthread_cond_t* condition, pthread_mutex_t* mutex, const timespec* time) {
  const bool monotonic = condition->__data.__wrefs & 2;  // glibc's pthread_cond_init sets this bit for CLOCK_MONOTONIC
  return AwaitCondition(condition, mutex, DeadlineAt(monotonic ? CLOCK_MONOTONIC : CLOCK_REALTIME, *time));
}

REPLACE(int, pthread_cond_signal, pthread_cond_t* condition) {
  WakeOne(PrivateKey(condition));
  return 0;
}

REPLACE(int, pthread_cond_broadcast, pthread_cond_t* condition) {
  WakeAll(PrivateKey(condition));
  return 0;
}

// The replacements of the read-write lock calls use the lock's first int: the number of readers, or -1 while a writer
// holds it.
REPLACE(int, pthread_rwlock_tryrdlock, int* lock) {
  if (*lock < 0) return EBUSY;
  ++*lock;
  return 0;
}

REPLACE(int, pthread_rwlock_trywrlock, int* lock) {
  if (*lock != 0) return EBUSY;
  *lock = -1;
  return 0;
}

REPLACE(int, pthread_rwlock_rdlock, int* lock) {
  while (replaced_pthread_rwlock_tryrdlock(lock)) Wait(PrivateKey(lock));
  return 0;
}

REPLACE(int, pthread_rwlock_wrlock, int* lock) {
  while (replaced_pthread_rwlock_trywrlock(lock)) Wait(PrivateKey(lock));
  return 0;
}

REPLACE(int, pthread_rwlock_unlock, int* lock) {
  *lock = std::max(*lock - 1, 0);
  if (*lock == 0) WakeAll(PrivateKey(lock));
  return 0;
}

// The layout of a sem_t after glibc's sem_init. A semaphore that is shared through fork has the same address in both
// processes, so that address can serve as the key to wait on.
struct Semaphore {
  uint64_t value;
  int shared;
  Key key() const { return shared ? SharedKey(this) : PrivateKey(this); }
  int Take(Time deadline) {
    while (value == 0) {
      const Woken woken = Wait(key(), deadline);
      if (woken != Woken::kByKey) return Fail(woken == Woken::kBySignal ? EINTR : ETIMEDOUT);
    }
    --value;
    return 0;
  }
};

REPLACE(int, sem_wait, Semaphore* semaphore) { return semaphore->Take(kNever); }
REPLACE(int, sem_trywait, Semaphore* semaphore) { return semaphore->value ? semaphore->Take(kNever) : Fail(EAGAIN); }

REPLACE(int, sem_clockwait, Semaphore* semaphore, clockid_t clock, const timespec* time) {
  return semaphore->Take(DeadlineAt(clock, *time));
}

REPLACE(int, sem_timedwait, Semaphore* semaphore, const timespec* time) {
  return semaphore->Take(DeadlineAt(CLOCK_REALTIME, *time));
}

REPLACE(int, sem_post, Semaphore* semaphore) {
  ++semaphore->value;
  WakeAll(semaphore->key());
  return 0;
}

}  // namespace shoal::sim
