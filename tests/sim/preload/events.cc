// Simulates epoll, poll and select, and eventfd, timerfd and signalfd.
#include <poll.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/network.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/scheduler.h"
#include "tests/sim/preload/timers.h"

namespace shoal::sim {
namespace {

uint32_t Ready(const Object& object, uint32_t interest) {
  switch (object.kind) {
    case Object::kSocket: return SocketEvents(object.socket) & (interest | POLLERR | POLLHUP);
    case Object::kSignalFd: return object.value & object.owner->signals ? interest & POLLIN : 0;
    case Object::kEventFd: return interest & (object.value ? POLLIN | POLLOUT : POLLOUT);
    default: return object.value ? interest & POLLIN : 0;
  }
}

// Returns the pointer to `target` in the ready list of the epoll instance that watches `member`. For a null `target`,
// that is the end of the list.
Object*& LinkTo(const Object& member, const Object* target) {
  Object** link = &member.epoll->next_ready;
  while (*link != target) link = &(*link)->next_ready;
  return *link;
}

void Enqueue(Object& member) {
  if (member.queued) return;
  member.queued = true;
  member.next_ready = nullptr;
  LinkTo(member, nullptr) = &member;
}

int Collect(Object& epoll, epoll_event* events, int most) {
  int count = 0;
  for (Object* first_kept = nullptr; count < most && epoll.next_ready != first_kept;) {
    Object& member = *epoll.next_ready;
    epoll.next_ready = member.next_ready;
    member.queued = false;
    const uint32_t ready = Ready(member, member.interest);
    if (!ready) continue;
    events[count++] = {ready, {.u64 = member.user_data}};
    if (member.interest & EPOLLET) continue;
    Enqueue(member);
    if (!first_kept) first_kept = &member;
  }
  return count;
}

int Poll(std::span<pollfd> entries, Time deadline) {
  for (AwaitNewcomer();;) {
    int count = 0;
    for (pollfd& entry : entries) {
      if (Object* object = ObjectOf(entry.fd)) {
        entry.revents = Ready(*object, entry.events);
        object->polled |= entries.size() > 1;
      } else {
        timespec at_once{};
        Kernel(SYS_ppoll, &entry, 1, &at_once, nullptr, 0);
      }
      count += entry.revents != 0;
    }
    if (count > 0 || world->now >= deadline) return count;
    const Object* only = entries.size() == 1 ? ObjectOf(entries[0].fd) : nullptr;
    if (Wait(only ? SharedKey(only) : kKernelEvent, deadline) == Woken::kBySignal) return Fail(EINTR);
  }
}

}  // namespace

void Notify(Object& object, uint32_t events) {
  WakeAll(SharedKey(&object));
  if (object.polled) WakeAll(kKernelEvent);
  object.polled = false;
  if (!object.epoll || !(Ready(object, object.interest) & events)) return;
  Enqueue(object);
  WakeAll(SharedKey(object.epoll));
}

void LeaveEpoll(Object& object) {
  if (object.queued) LinkTo(object, &object) = object.next_ready;
  object.queued = false;
  object.epoll = nullptr;
}

void OnTimer(Object& object) {
  if (object.kind == Object::kSocket) return Transmit(object);
  object.value = 1;
  Notify(object);
}

bool AwaitObject(Object& object, bool dont_wait) {
  if (dont_wait || object.nonblocking) errno = EAGAIN;
  else if (Wait(SharedKey(&object)) == Woken::kBySignal) errno = EINTR;
  else if (object.owner != self->process) errno = EBADF;
  else return true;
  return false;
}

ssize_t ReadEvent(Object& object, void* into) {
  while (!Ready(object, POLLIN))
    if (!AwaitObject(object)) return -1;
  if (object.kind == Object::kSignalFd) {
    const uint32_t number = __builtin_ctzll(object.value & object.owner->signals);
    object.owner->signals &= ~(uint64_t{1} << number);
    *static_cast<signalfd_siginfo*>(into) = {.ssi_signo = number};
    return sizeof(signalfd_siginfo);
  }
  memcpy(into, &object.value, sizeof object.value);
  object.value = 0;
  return sizeof object.value;
}

REPLACE(int, eventfd, unsigned value, int flags) {
  Object& object = AddObject(Object::kEventFd, *self->process);
  object.value = value;
  return OpenObject(object, flags);
}

REPLACE(int, signalfd, int fd, const sigset_t* set, int flags) {
  if (fd != -1) GiveUp("changing a signalfd is not simulated");
  Object& object = AddObject(Object::kSignalFd, *self->process);
  for (int number = 1; number < 64; ++number) object.value |= uint64_t{sigismember(set, number) == 1} << number;
  return OpenObject(object, flags);
}

REPLACE(int, timerfd_create, clockid_t clock, int flags) {
  Object& object = AddObject(Object::kTimerFd, *self->process);
  object.clock = clock;
  return OpenObject(object, flags);
}

REPLACE(int, timerfd_settime, int fd, int flags, const itimerspec* setting, itimerspec* old) {
  Object* object = ObjectOf(fd);
  if (!object) return Fail(EBADF);
  if (FromTimespec(setting->it_interval)) GiveUp("a periodic timerfd is not simulated");
  if (old) *old = {{}, ToTimespec(object->timer.position ? std::max<Time>(object->timer.due - world->now, 1) : 0)};
  const Time time = FromTimespec(setting->it_value);
  const Time due = flags & TFD_TIMER_ABSTIME ? DeadlineAt(object->clock, setting->it_value) : DeadlineAfter(time);
  object->value = 0;
  Arm(object->timer, time ? due : kNever);
  return 0;
}

REPLACE(int, epoll_create1, int) { return OpenObject(AddObject(Object::kEpoll, *self->process), 0); }
ALIAS(epoll_create, epoll_create1);

REPLACE(int, epoll_ctl, int epoll_fd, int operation, int fd, epoll_event* event) {
  Object *epoll = ObjectOf(epoll_fd), *member = ObjectOf(fd);
  if (!epoll || !Describe(fd).known) return Fail(EBADF);
  if (!member || member->kind == Object::kEpoll) GiveUp("epoll is not simulated for pipes, files and other epolls");
  const bool adds = operation == EPOLL_CTL_ADD;
  if (adds == (member->epoll == epoll)) return Fail(adds ? EEXIST : ENOENT);
  if (operation == EPOLL_CTL_DEL) {
    LeaveEpoll(*member);
    return 0;
  }
  if ((adds && member->epoll) || event->events & EPOLLONESHOT)
    GiveUp("a second epoll or EPOLLONESHOT is not simulated");
  member->epoll = epoll;
  member->interest = event->events;
  member->user_data = event->data.u64;
  Notify(*member);
  return 0;
}

REPLACE(int, epoll_wait, int fd, epoll_event* events, int most, int ms) {
  Object* epoll = ObjectOf(fd);
  if (!epoll) return Fail(EBADF);
  // Let other threads run now and then. Otherwise an event loop that always has work would starve them.
  if (world->scheduling.OneIn(256)) Reschedule();
  for (const Time deadline = DeadlineAfterMs(ms);;) {
    const int count = Collect(*epoll, events, most);
    if (count > 0 || ms == 0 || world->now >= deadline) return count;
    if (Wait(SharedKey(epoll), deadline) == Woken::kBySignal) return Fail(EINTR);
  }
}

REPLACE(int, poll, pollfd* entries, nfds_t count, int ms) { return Poll({entries, count}, DeadlineAfterMs(ms)); }
ALIAS(__poll_chk, poll);

REPLACE(int, ppoll, pollfd* entries, nfds_t count, const timespec* limit, const void* signals) {
  if (signals) GiveUp("ppoll with a signal mask is not simulated");
  return Poll({entries, count}, DeadlineAfter(limit ? FromTimespec(*limit) : kNever));
}

REPLACE(int, select, int end, fd_set* readable, fd_set* writable, fd_set* exceptional, timeval* limit) {
  pollfd entries[2 * FD_SETSIZE];
  size_t count = 0;
  for (int fd = 0; fd < end; ++fd) {
    if (readable && FD_ISSET(fd, readable)) entries[count++] = {fd, POLLIN, 0};
    if (writable && FD_ISSET(fd, writable)) entries[count++] = {fd, POLLOUT, 0};
  }
  const Time duration = limit ? limit->tv_sec * kSecond + limit->tv_usec * kMicrosecond : kNever;
  const int ready = Poll({entries, count}, DeadlineAfter(duration));
  if (ready < 0) return ready;
  if (exceptional) FD_ZERO(exceptional);
  for (const pollfd& entry : std::span(entries, count))
    if (!entry.revents) FD_CLR(entry.fd, entry.events == POLLIN ? readable : writable);
  return ready;
}

}  // namespace shoal::sim
