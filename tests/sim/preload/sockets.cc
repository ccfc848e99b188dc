// Creating, naming and connecting sockets, and their options.
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/un.h>

#include <utility>

#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/disk.h"
#include "tests/sim/preload/network.h"

namespace shoal::sim {
namespace {

Object& AddSocket(int family) {
  Object& object = AddObject(Object::kSocket, *self->process);
  object.socket.local = family == AF_UNIX;
  object.socket.machine = object.socket.peer_machine = self->machine;
  object.socket.probe_after = 7200 * kSecond;
  object.socket.probe_every = 75 * kSecond;
  return object;
}

// Returns whether a listening socket on `machine` occupies `wanted`. Established connections don't occupy their port,
// as if every socket had SO_REUSEADDR.
bool IsTaken(int machine, Endpoint wanted) {
  return std::ranges::any_of(world->objects, [&](const Object& object) {
    const Socket& s = object.socket;
    return s.state == Socket::kListening && !s.local && s.machine == machine && s.self.port == wanted.port &&
           (!s.self.host || !wanted.host || s.self.host == wanted.host);
  });
}

uint32_t FreePort(int machine) {
  for (;;)
    if (const uint32_t port = 32768 + MachineAt(machine).ports_taken++ % 28000; !IsTaken(machine, {0, port}))
      return port;
}

Endpoint FromInternet(const sockaddr* address) {
  const auto* internet = reinterpret_cast<const sockaddr_in*>(address);
  return {ntohl(internet->sin_addr.s_addr), ntohs(internet->sin_port)};
}

int FromPath(const sockaddr* address, socklen_t length, bool create, Endpoint& endpoint) {
  char path[sizeof(sockaddr_un)] = {};
  memcpy(path, reinterpret_cast<const sockaddr_un*>(address)->sun_path,
         std::min<size_t>(length, sizeof path) - sizeof(sa_family_t));
  if (create && Kernel(SYS_mknodat, AT_FDCWD, path, S_IFSOCK | 0777, 0) != 0)
    return Fail(errno == EEXIST ? EADDRINUSE : errno);
  const File file = FileAt(AT_FDCWD, path, 0);
  if (!file.disk) return Fail(ENOENT);
  endpoint = {static_cast<uint32_t>(world->disks.IndexOf(*file.disk)), static_cast<uint32_t>(file.inode)};
  return 0;
}

int Export(const Socket& s, Endpoint endpoint, sockaddr* address, socklen_t* length) {
  if (!address) return 0;
  sockaddr_in full{AF_INET, htons(endpoint.port), {htonl(endpoint.host)}};
  if (s.local) full = {AF_UNIX};
  memcpy(address, &full, std::min<size_t>(*length, sizeof full));
  *length = s.local ? sizeof(sa_family_t) : sizeof full;
  return 0;
}

void Address(Socket& s, Endpoint remote) {
  if (!remote.host) remote.host = INADDR_LOOPBACK;
  const uint32_t machine = IsLoopback(remote.host) ? s.machine : remote.host - AddressOf(0);
  s.peer_machine = std::cmp_less(machine, world->machines.size) ? machine : -1;
  s.remote = remote;
  if (!s.self.host) s.self.host = IsLoopback(remote.host) ? INADDR_LOOPBACK : AddressOf(s.machine);
  if (!s.self.port) s.self.port = FreePort(s.machine);
}

}  // namespace

REPLACE(int, socket, int family, int type, int) {
  if (family != AF_INET && family != AF_UNIX) return Fail(EAFNOSUPPORT);
  if ((type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM) return Fail(ESOCKTNOSUPPORT);
  return OpenObject(AddSocket(family), type);
}

REPLACE(int, socketpair, int family, int type, int, int* fds) {
  if (family != AF_UNIX || (type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM) return Fail(EOPNOTSUPP);
  Object* ends[] = {&AddSocket(family), &AddSocket(family)};
  for (const int i : {0, 1}) {
    ends[i]->socket.state = Socket::kEstablished;
    ends[i]->socket.peer = ends[1 - i];
  }
  for (const int i : {0, 1}) fds[i] = OpenObject(*ends[i], type);
  return fds[1] < 0 ? -1 : 0;
}

REPLACE(int, bind, int fd, const sockaddr* address, socklen_t length) {
  if (!ObjectOf(fd)) return Fail(ENOTSOCK);
  Socket& s = ObjectOf(fd)->socket;
  if (s.local) return FromPath(address, length, true, s.self);
  const Endpoint wanted = FromInternet(address);
  if (wanted.host && !IsLoopback(wanted.host) && wanted.host != AddressOf(s.machine)) return Fail(EADDRNOTAVAIL);
  if (IsTaken(s.machine, wanted)) return Fail(EADDRINUSE);
  s.self = {wanted.host, wanted.port ? wanted.port : FreePort(s.machine)};
  return 0;
}

REPLACE(int, listen, int fd, int) {
  if (!ObjectOf(fd)) return Fail(ENOTSOCK);
  Socket& s = ObjectOf(fd)->socket;
  if (s.state > Socket::kListening) return Fail(EINVAL);
  if (s.state == Socket::kFresh && !s.local && IsTaken(s.machine, s.self)) return Fail(EADDRINUSE);
  s.state = Socket::kListening;
  return 0;
}

REPLACE(int, connect, int fd, const sockaddr* address, socklen_t length) {
  Object* object = ObjectOf(fd);
  if (!object) return Fail(ENOTSOCK);
  Socket& s = object->socket;
  if (s.peer || s.state == Socket::kConnecting) return Fail(s.peer ? EISCONN : EALREADY);
  if (!s.local) Address(s, FromInternet(address));
  else if (FromPath(address, length, false, s.remote) != 0) return -1;
  Note("connect", s.remote.port, s.remote.host);
  BeginConnect(*object);
  while (s.state == Socket::kConnecting)
    if (!AwaitObject(*object)) return Fail(errno == EAGAIN ? EINPROGRESS : errno);
  return s.error ? Fail(std::exchange(s.error, 0)) : 0;
}

REPLACE(int, accept4, int fd, sockaddr* address, socklen_t* length, int flags) {
  Object* listener = ObjectOf(fd);
  if (!listener) return Fail(EBADF);
  Socket& s = listener->socket;
  while (s.state == Socket::kListening && !s.next_unaccepted)
    if (!AwaitObject(*listener)) return -1;
  if (s.state != Socket::kListening) return Fail(EINVAL);
  Object& accepted = *std::exchange(s.next_unaccepted, s.next_unaccepted->socket.next_unaccepted);
  Export(s, accepted.socket.remote, address, length);
  return OpenObject(accepted, flags);
}
REPLACE(int, accept, int fd, sockaddr* address, socklen_t* length) { return replaced_accept4(fd, address, length, 0); }

REPLACE(int, shutdown, int fd, int how) {
  Object* object = ObjectOf(fd);
  if (!object) return Fail(ENOTSOCK);
  Socket& s = object->socket;
  if (s.state == Socket::kFresh || s.state == Socket::kDead) return Fail(ENOTCONN);
  s.read_shut |= how != SHUT_WR;
  if (s.state != Socket::kEstablished) CloseSocket(*object);
  else if (how != SHUT_RD && !std::exchange(s.fin_sent, true)) Push(*object);
  Notify(*object);
  return 0;
}

REPLACE(int, getsockname, int fd, sockaddr* address, socklen_t* length) {
  const Object* object = ObjectOf(fd);
  return object ? Export(object->socket, object->socket.self, address, length) : Fail(ENOTSOCK);
}

REPLACE(int, getpeername, int fd, sockaddr* address, socklen_t* length) {
  if (!ObjectOf(fd)) return Fail(ENOTSOCK);
  const Socket& s = ObjectOf(fd)->socket;
  return s.state == Socket::kEstablished ? Export(s, s.remote, address, length) : Fail(ENOTCONN);
}

// Simulates SO_LINGER, TCP_USER_TIMEOUT and the keep-alive options. Other options are accepted and have no effect.
REPLACE(int, setsockopt, int fd, int level, int option, const int* value, socklen_t) {
  Object* object = ObjectOf(fd);
  if (!object) return Fail(ENOTSOCK);
  Socket& s = object->socket;
  if (level == SOL_SOCKET && option == SO_KEEPALIVE) s.keep_alive = *value;
  if (level == SOL_SOCKET && option == SO_LINGER) s.abortive = value[0] && !value[1];
  if (level == IPPROTO_TCP && option == TCP_USER_TIMEOUT) s.user_timeout = *value * kMillisecond;
  if (level == IPPROTO_TCP && option == TCP_KEEPIDLE) s.probe_after = *value * kSecond;
  if (level == IPPROTO_TCP && option == TCP_KEEPINTVL) s.probe_every = *value * kSecond;
  ArmProbe(*object);
  return 0;
}

REPLACE(int, getsockopt, int fd, int level, int option, int* value, socklen_t* length) {
  if (!ObjectOf(fd)) return Fail(ENOTSOCK);
  Socket& s = ObjectOf(fd)->socket;
  switch (level == SOL_SOCKET ? option : -1) {
    case SO_ERROR: *value = std::exchange(s.error, 0); break;
    case SO_TYPE: *value = SOCK_STREAM; break;
    case SO_PROTOCOL: *value = s.local ? 0 : IPPROTO_TCP; break;
    default: GiveUp("reading the socket option %d of level %d is not simulated", option, level);
  }
  *length = sizeof *value;
  return 0;
}

}  // namespace shoal::sim
