// What a program learns about its host: random numbers, names and resources. Also syscall(2).
#include <arpa/inet.h>
#include <linux/futex.h>
#include <netdb.h>
#include <sys/resource.h>

#include <cstdio>
#include <cstdlib>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/network.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {
namespace {

long Futex(const int* word, int operation, int expected, const timespec* time) {
  const int command = operation & FUTEX_CMD_MASK;
  if (command == FUTEX_WAKE || command == FUTEX_WAKE_BITSET) {
    WakeAll(PrivateKey(word));
    return 0;
  }
  if (command != FUTEX_WAIT && command != FUTEX_WAIT_BITSET) GiveUp("futex operation %d is not simulated", command);
  if (*word != expected) return Fail(EAGAIN);
  const clockid_t clock = operation & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  Time deadline = kNever;
  if (time) deadline = command == FUTEX_WAIT ? DeadlineAfter(FromTimespec(*time)) : DeadlineAt(clock, *time);
  return Wait(PrivateKey(word), deadline) == Woken::kByDeadline ? Fail(ETIMEDOUT) : 0;
}

}  // namespace

REPLACE(ssize_t, getrandom, char* into, size_t size, unsigned) {
  for (char& byte : std::span(into, size)) byte = world->entropy.Next();
  return size;
}

REPLACE(int, getentropy, char* into, size_t size) {
  replaced_getrandom(into, size, 0);
  return 0;
}

// Replaces OpenSSL's random generator. It mixes in heap addresses, which in Python depend on the host's files, so runs
// would not repeat.
REPLACE(int, RAND_bytes, char* into, int size) {
  replaced_getrandom(into, size, 0);
  return 1;
}

REPLACE(uint32_t, arc4random) { return world->entropy.Next(); }

// Replaces std::random_device's _M_init, _M_fini and _M_getval, which would take random numbers from the CPU.
REPLACE(void, _ZNSt13random_device7_M_initERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE) {}
REPLACE(void, _ZNSt13random_device7_M_finiEv) {}
ALIAS(_ZNSt13random_device9_M_getvalEv, arc4random);

REPLACE(int, gethostname, char* name, size_t size) {
  snprintf(name, size, "%s", MachineAt(self->machine).name);
  return 0;
}

REPLACE(int, getaddrinfo, const char* host, const char* service, const addrinfo* given, addrinfo** found) {
  addrinfo hints = given ? *given : addrinfo{};
  hints.ai_flags = (hints.ai_flags & ~AI_ADDRCONFIG) | AI_NUMERICHOST;
  uint32_t address = host && strcmp(host, "localhost") == 0 ? htonl(INADDR_LOOPBACK) : 0;
  for (const Machine& machine : world->machines)
    if (host && strcmp(host, machine.name) == 0) address = htonl(AddressOf(world->machines.IndexOf(machine)));
  char text[INET_ADDRSTRLEN];
  return ORIGINAL(getaddrinfo)(address ? inet_ntop(AF_INET, &address, text, sizeof text) : host, service, &hints,
                               found);
}

REPLACE(int, getrusage, int, rusage* usage) {
  *usage = {};
  return 0;
}

REPLACE(int, get_nprocs) { return 2; }

// Ignores changes of priority. Only one thread runs at a time, so a thread with a low real priority would hold up the
// whole simulation.
REPLACE(int, setpriority, int, id_t, int) { return 0; }

// syscall is variadic in libc, but has fixed parameters here. That works because x86-64 and arm64 pass integers to both
// kinds of function alike. The replacements of open, fcntl and ioctl rely on this too.
REPLACE(long, syscall, long number, long a, long b, long c, long d, long e, long f) {
  switch (number) {
    case SYS_futex: return Futex(reinterpret_cast<int*>(a), b, c, reinterpret_cast<timespec*>(d));
    case SYS_getrandom: return replaced_getrandom(reinterpret_cast<char*>(a), b, 0);
    case SYS_clock_gettime: return clock_gettime(a, reinterpret_cast<timespec*>(b));
    case SYS_close: Release(a); break;
    case kCloseRange: ReleaseRange(a, b, c); break;
    default: break;
  }
  return Kernel(number, a, b, c, d, e, f);
}

}  // namespace shoal::sim
