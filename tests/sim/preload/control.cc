// The functions through which a scenario controls the simulation. world.py calls them with ctypes, and documents them.
#include <fcntl.h>

#include <utility>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/disk.h"
#include "tests/sim/preload/network.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {
namespace {

Disk& DiskAt(int64_t number) { return world->disks.slots[number]; }

}  // namespace

#pragma GCC visibility push(default)
extern "C" {

int64_t sim_now() { return world->now; }
void sim_hold(int64_t change) { self->holds += change; }
void sim_set_preemption(int64_t one_in) { world->preemption = one_in; }
int64_t sim_is_running(int64_t pid) { return FindProcess(pid) != nullptr; }

void sim_stall_thread(int64_t pid, uint64_t which, Time duration) {
  const Process* process = FindProcess(pid);
  if (!process) return;
  const auto belongs = [&](const Thread& thread) { return thread.used && thread.process == process; };
  which %= std::ranges::count_if(world->threads, belongs);
  for (Thread& thread : world->threads)
    if (belongs(thread) && which-- == 0) thread.not_before = world->now + duration;
}

int64_t sim_machine(const char* name) { return MachineNamed(name); }
int64_t sim_enter(int64_t machine) { return std::exchange(self->machine, machine); }
void sim_boot(int64_t machine) { Boot(MachineAt(machine)); }
void sim_suspend(int64_t machine, Time duration) { Suspend(machine, duration); }
void sim_jump_wall_clock(int64_t machine, Time by) { MachineAt(machine).wall_offset += by; }
void sim_set_drift(int64_t machine, int64_t ppm) { SetDrift(MachineAt(machine), ppm); }
void sim_set_slowness(int64_t machine, Time slowness) { MachineAt(machine).slowness = slowness; }

void sim_power_off(int64_t machine) {
  MachineAt(machine).off = true;
  for (Object& object : world->objects) {
    const Socket& s = object.socket;
    if (s.state == Socket::kEstablished && !s.local && s.machine == machine) Abort(object, ECONNRESET);
  }
  for (Process& process : world->processes)
    if (process.used && process.machine == machine) Kill(process);
}

void sim_set_short_transfers(int64_t one_in) { world->short_transfers = one_in; }
int64_t sim_reaches(int64_t source, int64_t target, int64_t port) {
  return Route(source, target, port) == Verdict::kPass;
}

// Sets the faults of the network link from machine `source` to machine `target`. A negative argument leaves that
// property unchanged.
void sim_set_link(int64_t source, int64_t target, int64_t cut, Time delay, int64_t largest, int64_t rate,
                  int64_t stall_after) {
  Link& link = world->links[source][target];
  if (cut >= 0) link.cut = cut;
  if (delay >= 0) link.delay = delay;
  if (largest >= 0) link.largest_packet = largest;
  if (rate >= 0) link.bytes_per_second = rate;
  if (stall_after >= 0) link.stall_after = stall_after;
}

void sim_set_port(int64_t machine, int64_t port, int64_t state) {
  for (PortRule& rule : world->port_rules)
    if (rule.machine == machine && rule.port == port) rule.used = false;
  if (const auto verdict = static_cast<Verdict>(state); verdict != Verdict::kPass)
    world->port_rules.Add("closed ports") = {true, static_cast<int>(machine), static_cast<uint32_t>(port), verdict};
}

void sim_heal_network() {
  memset(world->links, 0, world->machines.size * sizeof world->links[0]);
  world->port_rules.size = 0;
}

void sim_reset_connections(int64_t machine, int64_t peer) {
  for (Object& object : world->objects) {
    const Socket& s = object.socket;
    if (s.state != Socket::kEstablished || s.local || s.machine != machine) continue;
    if (peer < 0 ? s.peer_machine == machine : s.peer_machine != peer) continue;
    Abort(*s.peer, ECONNRESET);
    Abort(object, ECONNRESET);
  }
}

int64_t sim_add_disk(const char* path, int64_t ext4) {
  Disk& disk = AddDisk(path);
  disk.ext4 = ext4;
  return world->disks.IndexOf(disk);
}

void sim_fail_disk(int64_t number, int64_t calls, int64_t error, int64_t one_in, const char* path) {
  Disk& disk = DiskAt(number);
  const File file = FileAt(AT_FDCWD, path, 0);
  if (*path && file.disk != &disk) GiveUp("%s is not on the disk that is to fail", path);
  disk.failing = calls;
  disk.error = error;
  disk.one_in = one_in;
  disk.failing_inode = file.inode;
}

void sim_hang_disk(int64_t disk, int64_t calls) {
  DiskAt(disk).hanging = calls;
  WakeAll(SharedKey(&DiskAt(disk)));
}

void sim_move_disk(int64_t disk, int64_t machine) { DiskAt(disk).machine = machine; }
void sim_remount_disk(int64_t disk) { ++DiskAt(disk).remounts; }
void sim_delay_disk(int64_t disk, Time delay) { DiskAt(disk).delay = delay; }
void sim_set_cache_hits(int64_t disk, int64_t percent) { DiskAt(disk).cache_hits = percent; }
int64_t sim_disk_faults_hit(int64_t disk) { return DiskAt(disk).faults_hit; }
const char* sim_journal(int64_t disk) { return world->journals[disk]; }
int64_t sim_journal_size(int64_t disk) { return DiskAt(disk).journal_size; }
void sim_clear_journal(int64_t disk) { DiskAt(disk).journal_size = 0; }
void sim_set_rewriting(int64_t disk, int64_t rewriting) { DiskAt(disk).rewriting = rewriting; }

void sim_restore_inode(int64_t disk, uint64_t removed, uint64_t recreated) {
  Inode& inode = InodeOf({&DiskAt(disk), recreated}) = InodeOf({&DiskAt(disk), removed});
  if (!inode.number) inode.number = removed;
}

}  // extern "C"
#pragma GCC visibility pop

}  // namespace shoal::sim
