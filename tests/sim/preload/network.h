// A model of TCP between machines: handshakes, ordered delivery, a window, retransmission, keep-alive and resets.
// Each socket has one timer, at which its next packet arrives or is lost. Unix sockets deliver at once.
#pragma once

#include <sys/uio.h>

#include "tests/sim/preload/world.h"

namespace shoal::sim {

inline constexpr uint64_t kWindow = kRingBytes / 2;  // what a receiver takes without reading

inline uint32_t AddressOf(int machine) { return (10 << 24) + 1 + machine; }
inline bool IsLoopback(uint32_t address) { return address >> 24 == 127; }
// The fate of a small packet. Machine -1 is an address that nobody has.
Verdict Route(int source, int target, uint32_t port);

void BeginConnect(Object& object);
// Sends what was written since the last call, and the end of the stream if `fin_sent`.
void Push(Object& object);
void Transmit(Object& object);
void OnWindowOpened(Object& sender);
// Call after the keep-alive settings have changed.
void ArmProbe(Object& object);
// Ends this side of a connection without telling the other.
void Abort(Object& object, int error);
void CloseSocket(Object& object);

inline uint64_t Unread(const Socket& socket) {
  return socket.peer ? socket.peer->socket.delivered - socket.peer->socket.consumed : 0;
}
inline uint64_t Room(const Socket& socket) {
  return kRingBytes - (socket.written - std::min(socket.consumed, socket.acknowledged));
}
inline bool GotFin(const Socket& socket) { return socket.peer && socket.peer->socket.fin_delivered; }

// As poll, sendmsg and recvmsg.
uint32_t SocketEvents(const Socket& socket);
ssize_t Send(Object& object, std::span<const iovec> pieces, int flags);
ssize_t Receive(Object& object, std::span<const iovec> pieces, int flags);

}  // namespace shoal::sim
