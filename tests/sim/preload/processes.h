// Processes as they join and leave the simulation, and signals.
#pragma once

#include "tests/sim/preload/world.h"

namespace shoal::sim {

// Null if it has ended.
Process* FindProcess(pid_t pid);
// Returns when the process is gone, with its file locks.
void Kill(Process& process);
// Removes the threads and objects of a process, and frees its slot.
void Bury(Process& process);
// The same for all but the calling thread and the slot, as exec does.
void Strip(Process& process);

// True in a child of vfork, which must leave its parent's memory alone.
inline bool IsVforkChild() { return Kernel(SYS_getpid) != self->process->pid; }

// Makes slots for a new process, whose first thread is then `world->newcomer`.
void AnnounceChild();
// Starting and ending take real time. These wait for it, so that no other thread sees a half-done state.
void AwaitNewcomer();
void AwaitLeaver();
bool AwaitExit(pid_t pid, Time real_limit);
void SleepInKernel(Time real_duration);

// Makes sure that the turn is passed on when this process exits or crashes.
void WatchOwnExit();
// Acts on pending signals that no signalfd takes. Returns whether a handler ran.
bool DeliverSignals();

// Once in each program.
void SetUpThreads();

}  // namespace shoal::sim
