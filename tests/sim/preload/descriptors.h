// Tracks what each file descriptor of this process refers to. A simulated object, such as a socket or an epoll
// instance, gets a real descriptor as a placeholder, so that the kernel doesn't give its number to anything else.
#pragma once

#include "tests/sim/preload/world.h"

namespace shoal::sim {

inline constexpr long kCloseRange = 436;  // number of the close_range system call; older headers lack it

// A file or directory. `disk` is null outside the simulation's file systems.
struct File {
  Disk* disk;
  uint64_t inode;
};

// An entry of the process's descriptor table. For a real file or pipe, it is filled in by fstat at the first use.
struct Descriptor {
  bool known, pipe, appends;
  Object* object;
  File file;
};

Descriptor Describe(int fd);
Object* ObjectOf(int fd);
// Removes `fd` from this process's descriptor table, and closes its simulated object if `fd` was the last reference.
// Call this before closing the real descriptor.
void Release(int fd);
void ReleaseRange(unsigned first, unsigned last, int flags);
// Empties the descriptor table without closing any simulated object. Called in the child after fork, because the
// objects stay the parent's.
void ForgetDescriptors();

Object& AddObject(Object::Kind kind, Process& owner);
// Returns a new descriptor for the object, or closes the object and returns -1. Ignores all flags except O_NONBLOCK.
int OpenObject(Object& object, int flags);
void CloseObject(Object& object);

// Wakes the threads that wait for the object, directly or through poll or epoll, because these poll events may now be
// ready.
void Notify(Object& object, uint32_t events = ~0u);
void LeaveEpoll(Object& object);
void OnTimer(Object& object);
// Waits for the object on behalf of a call that would block, and returns true if the caller should try again. Otherwise
// returns false with errno EAGAIN (non-blocking), EINTR or EBADF (closed during the wait).
bool AwaitObject(Object& object, bool dont_wait = false);
// Implements read(2) for an eventfd, a timerfd or a signalfd.
ssize_t ReadEvent(Object& object, void* into);

}  // namespace shoal::sim
