#include "tests/sim/preload/world.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>

#include <cstdio>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/disk.h"

namespace shoal::sim {
namespace {

constexpr uintptr_t kAddress = uintptr_t{64} << 30;  // where the shared file is mapped; free even with 39-bit addresses

void SetUp() {
  Random seeds{static_cast<uint64_t>(world->seed)};
  for (Random* stream : {&world->scheduling, &world->network, &world->storage, &world->entropy})
    stream->state = seeds.Next();
  world->preemption = 200;
  world->marks_offset = reinterpret_cast<uintptr_t>(world->marks) - kAddress;
  world->trace_offset = reinterpret_cast<uintptr_t>(world->trace) - kAddress;
  MachineNamed("control");
  AddDisk("/run/sim");
}

void Trace(const char* what, uint64_t subject, uint64_t value) {
  constexpr size_t kLine = 256;
  if (world->trace_size + kLine > sizeof world->trace) GiveUp("the trace is full");
  char name[16] = {};
  Kernel(SYS_prctl, PR_GET_NAME, name);
  world->trace_size += snprintf(world->trace + world->trace_size, kLine, "%ld.%09ld %s, thread %d (%s): %s %lu %lx\n",
                                world->now / kSecond, world->now % kSecond, MachineAt(self->machine).name, self->tid,
                                name, what, subject, value);
}

}  // namespace

bool MapWorld() {
  const int fd = Kernel(SYS_openat, AT_FDCWD, "/run/simulator/world", O_RDWR);
  if (fd < 0 || Kernel(SYS_ftruncate, fd, sizeof(World)) != 0 ||
      Kernel(SYS_mmap, kAddress, sizeof(World), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) != kAddress) {
    dprintf(2, "libshoal-sim.so can't map its world: start it through tests/sim/launch.py\n");
    Kernel(SYS_exit_group, 127);
  }
  Kernel(SYS_close, fd);
  world = reinterpret_cast<World*>(kAddress);
  if (world->machines.size > 0) return false;
  SetUp();
  return true;
}

void GiveUp(const char* format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(world->problem, sizeof world->problem, format, arguments);
  va_end(arguments);
  if (const pid_t scenario = world->processes.slots[0].pid) Kernel(SYS_kill, scenario, SIGKILL);
  for (;;) Kernel(SYS_exit_group, 127);
}

void Note(const char* what, uint64_t subject, uint64_t value) {
  for (const uint64_t word : {world->now + (subject << 44), value}) world->hash = Random{world->hash ^ word}.Next();
  ++world->events;
  if (world->tracing) Trace(what, subject, value);
}

uint64_t HashOf(const void* bytes, size_t size) { return XXH3_64bits(bytes, size); }

int MachineNamed(const char* name) {
  if (strlen(name) >= sizeof(Machine::name)) GiveUp("the machine name %s is too long", name);
  for (Machine& machine : world->machines)
    if (strcmp(machine.name, name) == 0) return world->machines.IndexOf(machine);
  Machine& machine = world->machines.Add("machines");
  strcpy(machine.name, name);
  Boot(machine);
  return world->machines.IndexOf(machine);
}

}  // namespace shoal::sim
