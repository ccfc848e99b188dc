// What the descriptors of this process refer to. A simulated object has a real descriptor that reserves its number.
#pragma once

#include "tests/sim/preload/world.h"

namespace shoal::sim {

inline constexpr long kCloseRange = 436;  // the system call; older headers lack it

// A file or directory. `disk` is null outside the simulation's file systems.
struct File {
  Disk* disk;
  uint64_t inode;
};

// An entry of the process's table. Real descriptors are examined at their first use.
struct Descriptor {
  bool known, pipe, appends;
  Object* object;
  File file;
};

Descriptor Describe(int fd);
Object* ObjectOf(int fd);
// Call before the real descriptor is closed.
void Release(int fd);
void ReleaseRange(unsigned first, unsigned last, int flags);
// In a child of fork: the objects stay the parent's.
void ForgetDescriptors();

Object& AddObject(Object::Kind kind, Process& owner);
// Gives the object a descriptor. Of the flags only O_NONBLOCK counts.
int OpenObject(Object& object, int flags);
void CloseObject(Object& object);

// Tells whoever waits for the object that these poll events may have come about.
void Notify(Object& object, uint32_t events = ~0u);
void LeaveEpoll(Object& object);
void OnTimer(Object& object);
// For a call that can't go on yet. Waits and returns true, or sets errno.
bool AwaitObject(Object& object, bool dont_wait = false);
// For an eventfd, a timerfd or a signalfd.
ssize_t ReadEvent(Object& object, void* into);

}  // namespace shoal::sim
