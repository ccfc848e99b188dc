// Sending and receiving on simulated sockets. Sent bytes stay in the sender's ring buffer until the receiver has read
// them.
#include <poll.h>
#include <sys/socket.h>

#include <utility>

#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/network.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {
namespace {

size_t SizeOf(std::span<const iovec> pieces) {
  size_t size = 0;
  for (const iovec& piece : pieces) size += piece.iov_len;
  return size;
}

// Calls copy(ring, memory, length) for each contiguous part of `size` bytes. They start at the stream position
// `position` in the sender's ring buffer, and `skip` bytes into the iovecs `pieces`.
template <typename Copy>
void ForEachRun(Object& sender, uint64_t position, std::span<const iovec> pieces, size_t skip, size_t size, Copy copy) {
  char* ring = world->rings[world->objects.IndexOf(sender)];
  for (const iovec& piece : pieces) {
    while (skip < piece.iov_len) {
      if (size == 0) return;
      const size_t at = (position - sender.socket.ring_start) % kRingBytes;
      const size_t length = std::min({size, piece.iov_len - skip, kRingBytes - at});
      copy(ring + at, static_cast<char*>(piece.iov_base) + skip, length);
      position += length;
      skip += length;
      size -= length;
    }
    skip -= piece.iov_len;
  }
}

bool IsHungUp(const Socket& s) {
  return s.state == Socket::kDead || (GotFin(s) && (s.fin_sent || (s.local && !s.peer->owner)));
}

void Append(Object& object, std::span<const iovec> pieces, size_t skip, size_t size) {
  Socket& s = object.socket;
  // If the ring buffer is empty, start again at its beginning, so that most of its pages are never allocated.
  if (s.consumed == s.written) s.ring_start = s.written;
  ForEachRun(object, s.written, pieces, skip, size, [](char* ring, const char* memory, size_t length) {
    memcpy(ring, memory, length);
    Note("send", length, HashOf(memory, length));
  });
  s.written += size;
  Push(object);
}

void Consume(Object& sender, size_t size) {
  Socket& s = sender.socket;
  const bool was_full = Room(s) == 0, window_was_closed = s.delivered == s.consumed + kWindow;
  s.consumed += size;
  if (was_full) Notify(sender, POLLOUT);
  if (window_was_closed) OnWindowOpened(sender);
}

}  // namespace

uint32_t SocketEvents(const Socket& s) {
  if (s.state == Socket::kFresh) return POLLOUT | POLLHUP;
  if (s.state == Socket::kListening) return s.next_unaccepted ? POLLIN : 0;
  if (s.state == Socket::kConnecting) return 0;
  if (IsHungUp(s)) return POLLIN | POLLOUT | POLLRDHUP | POLLHUP | (s.error ? POLLERR : 0);
  return (GotFin(s) || s.read_shut ? POLLIN | POLLRDHUP : 0) | (Unread(s) ? POLLIN : 0) | (Room(s) ? POLLOUT : 0);
}

ssize_t Send(Object& object, std::span<const iovec> pieces, int flags) {
  MaybePreempt();
  Socket& s = object.socket;
  size_t size = SizeOf(pieces), sent = 0;
  if (!s.local && (object.nonblocking || flags & MSG_DONTWAIT) && world->network.OneIn(world->short_transfers)) {
    size -= world->network.Below(size);
    // After a short send, the caller assumes a full buffer and waits for an edge-triggered EPOLLOUT, so signal one.
    Notify(object, POLLOUT);
  }
  while (sent < size) {
    if (s.state < Socket::kConnecting || s.fin_sent || IsHungUp(s))
      return sent ? sent : Fail(s.error ? std::exchange(s.error, 0) : EPIPE);
    if (const size_t part = s.state == Socket::kEstablished ? std::min(size - sent, Room(s)) : 0) {
      Append(object, pieces, sent, part);
      sent += part;
    } else if (!AwaitObject(object, flags & MSG_DONTWAIT)) {
      return sent ? sent : -1;
    }
  }
  return sent;
}

ssize_t Receive(Object& object, std::span<const iovec> pieces, int flags) {
  Socket& s = object.socket;
  if (s.state < Socket::kConnecting) return Fail(ENOTCONN);
  if (flags & (MSG_WAITALL | MSG_OOB)) GiveUp("MSG_WAITALL and MSG_OOB are not simulated");
  while (Unread(s) == 0) {
    if (s.error && !GotFin(s)) return Fail(std::exchange(s.error, 0));
    if (GotFin(s) || s.read_shut || s.state == Socket::kDead) return 0;
    if (!AwaitObject(object, flags & MSG_DONTWAIT)) return -1;
  }
  const size_t size = std::min(SizeOf(pieces), Unread(s));
  ForEachRun(*s.peer, s.peer->socket.consumed, pieces, 0, size,
             [](const char* ring, char* memory, size_t length) { memcpy(memory, ring, length); });
  if (!(flags & MSG_PEEK)) Consume(*s.peer, size);
  return size;
}

REPLACE(ssize_t, sendmsg, int fd, const msghdr* message, int flags) {
  if (message->msg_controllen) GiveUp("ancillary data is not simulated");
  Object* object = ObjectOf(fd);
  return object ? Send(*object, {message->msg_iov, message->msg_iovlen}, flags) : Fail(EBADF);
}

REPLACE(ssize_t, recvmsg, int fd, msghdr* message, int flags) {
  message->msg_controllen = message->msg_namelen = message->msg_flags = 0;
  Object* object = ObjectOf(fd);
  return object ? Receive(*object, {message->msg_iov, message->msg_iovlen}, flags) : Fail(EBADF);
}

REPLACE(ssize_t, send, int fd, void* bytes, size_t size, int flags) {
  const iovec piece{bytes, size};
  Object* object = ObjectOf(fd);
  return object ? Send(*object, {&piece, 1}, flags) : Fail(EBADF);
}
ALIAS(sendto, send);

REPLACE(ssize_t, recv, int fd, void* into, size_t size, int flags) {
  const iovec piece{into, size};
  Object* object = ObjectOf(fd);
  return object ? Receive(*object, {&piece, 1}, flags) : Fail(EBADF);
}

REPLACE(ssize_t, recvfrom, int fd, void* into, size_t size, int flags, sockaddr*, socklen_t* length) {
  if (length) *length = 0;
  return replaced_recv(fd, into, size, flags);
}

}  // namespace shoal::sim
