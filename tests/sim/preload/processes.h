// Processes as they join and leave the simulation, and signals.
#pragma once

#include "tests/sim/preload/world.h"

namespace shoal::sim {

// Returns the simulated process with this id, or null if there is none or it has ended.
Process* FindProcess(pid_t pid);
// Sends the process a real SIGKILL. Returns once it has exited, and so has released its file locks.
void Kill(Process& process);
// Removes a process from the simulation: removes its threads, closes its simulated descriptors and frees its slot.
void Bury(Process& process);
// Closes the process's simulated descriptors and removes its threads, except the calling one, as an exec does. The
// process keeps its slot.
void Strip(Process& process);

// Returns true in a child of vfork. Such a child shares its parent's memory, and must not change the parent's state
// there.
inline bool IsVforkChild() { return Kernel(SYS_getpid) != self->process->pid; }

// Reserves a process slot and a thread slot for a child that is about to start. `world->newcomer` then points to that
// thread.
void AnnounceChild();
// These wait in real time: for a starting process to load this library, for an exiting process or thread to be gone,
// and for process `pid` to exit. No other thread runs meanwhile, so none sees a half-started or half-ended process.
void AwaitNewcomer();
void AwaitLeaver();
bool AwaitExit(pid_t pid, Time real_limit);
void SleepInKernel(Time real_duration);

// Installs exit and signal handlers that let the next simulated thread run when this process exits or crashes.
void WatchOwnExit();
// Delivers this process's pending simulated signals, except those that a signalfd will read. Acts only on the main
// thread. Returns whether a handler ran.
bool DeliverSignals();

// Prepares the simulation of threads. Call this once when a program starts.
void SetUpThreads();

}  // namespace shoal::sim
