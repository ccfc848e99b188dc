// Unix sockets between the processes of mounts: making them, knowing the peer, and passing descriptors.
#pragma once

#include <sys/socket.h>

#include <span>
#include <string_view>
#include <vector>

#include "common/os/descriptor.h"

namespace shoal::fuse {

// Connects to `address`: a path, or "@NAME" for an abstract socket. `type` is as for socket(2). On failure, returns an
// empty Descriptor and sets errno.
Descriptor ConnectUnix(std::string_view address, int type);
// Returns a socket bound to `address`, replacing an existing socket file.
Descriptor BindUnix(std::string_view address, int type);
// Binds like BindUnix, and returns a non-blocking listening socket.
Descriptor ListenUnix(std::string_view address, int type, int backlog = SOMAXCONN);

ucred PeerOf(int socket);  // pid is 0 if the peer is not visible in this pid namespace
// Returns whether the peer runs as this user or as root. Check it for abstract sockets, which anybody can use.
bool IsTrusted(int socket);
// Returns whether the peer connected through a socket file, whose permissions restrict who may, rather than an abstract
// socket.
bool CameByPath(int socket);
// Returns whether the peer already has full power over this process: it is root with CAP_SYS_ADMIN, or the same
// ordinary user in the same pid namespace. The uid alone is not enough: a container on the host's network can reach
// abstract sockets, often as root.
bool IsUnconfined(int socket);

// Sends `text` (at least one byte) with a copy of `descriptor`, or none if that is -1. Returns false if sending fails.
bool SendDescriptor(int socket, std::string_view text, int descriptor);
// Works like recv(2), and stores a descriptor that came with the bytes in `descriptor`.
ssize_t ReceiveDescriptor(int socket, char* bytes, size_t size, int flags, Descriptor* descriptor);

// These send and receive bytes together with up to eight descriptors.
bool SendDescriptors(int socket, std::string_view text, std::span<const int> descriptors);
ssize_t ReceiveDescriptors(int socket, char* bytes, size_t size, int flags, std::vector<Descriptor>* descriptors);

}  // namespace shoal::fuse
