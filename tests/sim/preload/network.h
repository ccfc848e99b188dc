// A model of TCP between machines: handshakes, ordered delivery, a window, retransmission, keep-alive and resets.
// Each socket has one timer, at which its next packet arrives or is lost. Unix sockets deliver at once.
#pragma once

#include <sys/uio.h>

#include "tests/sim/preload/world.h"

namespace shoal::sim {

// TCP's receive window: the most delivered bytes that can wait unread.
inline constexpr uint64_t kWindow = kRingBytes / 2;

inline uint32_t AddressOf(int machine) { return (10 << 24) + 1 + machine; }
inline bool IsLoopback(uint32_t address) { return address >> 24 == 127; }
// Returns whether a small packet from machine `source` to `port` on machine `target` passes, is dropped or is refused.
// Machine -1 stands for an address that no machine has.
Verdict Route(int source, int target, uint32_t port);

void BeginConnect(Object& object);
// Queues the bytes written to the socket since the last call as one segment, followed by the end of the stream if the
// socket's `fin_sent` is set.
void Push(Object& object);
void Transmit(Object& object);
void OnWindowOpened(Object& sender);
// Sets the timer of an idle connection for its next keep-alive probe. Call this whenever the keep-alive settings
// change.
void ArmProbe(Object& object);
// Ends this side of a connection with the errno `error`, without sending anything to the peer.
void Abort(Object& object, int error);
void CloseSocket(Object& object);

inline uint64_t Unread(const Socket& socket) {
  return socket.peer ? socket.peer->socket.delivered - socket.peer->socket.consumed : 0;
}
inline uint64_t Room(const Socket& socket) {
  return kRingBytes - (socket.written - std::min(socket.consumed, socket.acknowledged));
}
inline bool GotFin(const Socket& socket) { return socket.peer && socket.peer->socket.fin_delivered; }

// These implement poll, sendmsg and recvmsg for a simulated socket.
uint32_t SocketEvents(const Socket& socket);
ssize_t Send(Object& object, std::span<const iovec> pieces, int flags);
ssize_t Receive(Object& object, std::span<const iovec> pieces, int flags);

}  // namespace shoal::sim
