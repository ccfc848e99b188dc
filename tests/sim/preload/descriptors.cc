#include "tests/sim/preload/descriptors.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>

#include <cstdio>

#include "tests/sim/preload/disk.h"
#include "tests/sim/preload/network.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/scheduler.h"
#include "tests/sim/preload/timers.h"

namespace shoal::sim {
namespace {

Descriptor table[65536];  // indexed by descriptor; supervisor.py caps RLIMIT_NOFILE at this size
unsigned table_size;

bool IsKnown(int fd) { return static_cast<unsigned>(fd) < table_size && table[fd].known; }

void Enter(int fd, const Descriptor& descriptor) {
  table_size = std::max<unsigned>(table_size, fd + 1);
  table[fd] = descriptor;
  if (descriptor.object) ++descriptor.object->references;
}

int Duplicated(int fd, int copy) {
  if (copy >= 0 && IsKnown(fd) && !IsVforkChild()) Enter(copy, table[fd]);
  return copy;
}

}  // namespace

Descriptor Describe(int fd) {
  if (IsKnown(fd)) return table[fd];
  struct stat status;
  if (Kernel(SYS_fstat, fd, &status) != 0) return {};
  Descriptor found{.known = true, .pipe = S_ISFIFO(status.st_mode)};
  if (!found.pipe) found.file = FileOf(status);
  found.appends = found.file.disk && Kernel(SYS_fcntl, fd, F_GETFL) & O_APPEND;
  if (!IsVforkChild()) Enter(fd, found);
  return found;
}

Object* ObjectOf(int fd) { return IsKnown(fd) ? table[fd].object : nullptr; }

void Release(int fd) {
  if (IsVforkChild()) return;
  const Descriptor old = Describe(fd);
  if (!old.known) return;
  table[fd] = {};
  if (old.pipe) WakeAll(kKernelEvent);
  if (old.object && --old.object->references == 0) CloseObject(*old.object);
}

void ReleaseRange(unsigned first, unsigned last, int flags) {
  if (flags != 0 || IsVforkChild()) return;
  for (unsigned fd = first; fd <= last && fd < table_size; ++fd) Release(fd);
  WakeAll(kKernelEvent);
}

void ForgetDescriptors() { std::fill_n(table, table_size, Descriptor{}); }

Object& AddObject(Object::Kind kind, Process& owner) {
  Object& object = world->objects.Add("sockets and other simulated descriptors");
  object.kind = kind;
  object.owner = &owner;
  object.timer.object = &object;
  return object;
}

int OpenObject(Object& object, int flags) {
  object.nonblocking = flags & O_NONBLOCK;
  const int fd = Kernel(SYS_eventfd2, 0, O_CLOEXEC | O_NONBLOCK);
  fd < 0 ? CloseObject(object) : Enter(fd, {.known = true, .object = &object});
  return fd;
}

void CloseObject(Object& object) {
  LeaveEpoll(object);
  object.owner = nullptr;
  WakeAll(SharedKey(&object));
  if (object.kind == Object::kSocket) return CloseSocket(object);
  if (object.kind == Object::kEpoll)
    for (Object& member : world->objects)
      if (member.epoll == &object) LeaveEpoll(member);
  Disarm(object.timer);
  object.used = false;
}

REPLACE(int, close, int fd) {
  Release(fd);
  return Kernel(SYS_close, fd);
}

REPLACE(int, close_range, unsigned first, unsigned last, int flags) {
  ReleaseRange(first, last, flags);
  return Kernel(kCloseRange, first, last, flags);
}

REPLACE(int, fclose, FILE* stream) {
  Release(fileno(stream));
  return ORIGINAL(fclose)(stream);
}

REPLACE(int, closedir, DIR* directory) {
  Release(dirfd(directory));
  return ORIGINAL(closedir)(directory);
}

REPLACE(int, dup, int fd) { return Duplicated(fd, Kernel(SYS_dup, fd)); }

REPLACE(int, dup3, int fd, int copy, int flags) {
  if (fd != copy) Release(copy);
  return Duplicated(fd, Kernel(SYS_dup3, fd, copy, flags));
}

REPLACE(int, dup2, int fd, int copy) { return fd == copy ? copy : replaced_dup3(fd, copy, 0); }

REPLACE(int, fcntl, int fd, int command, long argument) {
  if (Object* object = ObjectOf(fd)) {
    if (command == F_GETFL) return O_RDWR | (object->nonblocking ? O_NONBLOCK : 0);
    if (command == F_SETFL) object->nonblocking = argument & O_NONBLOCK;
  }
  const int result = Kernel(SYS_fcntl, fd, command, argument);
  return command == F_DUPFD || command == F_DUPFD_CLOEXEC ? Duplicated(fd, result) : result;
}
ALIAS(fcntl64, fcntl);

REPLACE(int, ioctl, int fd, unsigned request, int* argument) {
  Object* object = ObjectOf(fd);
  switch (object ? request : 0) {
    case FIONBIO: object->nonblocking = *argument; return 0;
    case FIONREAD: *argument = Unread(object->socket); return 0;
    case SIOCOUTQ: *argument = object->socket.written - object->socket.acknowledged; return 0;
    default: return Kernel(SYS_ioctl, fd, request, argument);
  }
}

}  // namespace shoal::sim
