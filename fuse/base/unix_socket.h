// Unix sockets between the processes of mounts: making them, knowing the peer, and passing descriptors.
#pragma once

#include <sys/socket.h>

#include <span>
#include <string_view>
#include <vector>

#include "common/os/descriptor.h"

namespace shoal::fuse {

// `address`: a path, or "@NAME" for an abstract socket, which has no file. `type`: as for socket(2). None: see errno.
Descriptor ConnectUnix(std::string_view address, int type);
// Replaces a socket that has the path.
Descriptor BindUnix(std::string_view address, int type);
// The same, and listens without blocking.
Descriptor ListenUnix(std::string_view address, int type, int backlog = SOMAXCONN);

ucred PeerOf(int socket);  // pid 0: it can't be seen
// Anybody can use abstract names. Whether the peer is this user's, or root's.
bool IsTrusted(int socket);
// Whether the peer came through a file, whose place and mode say who may.
bool CameByPath(int socket);
// Whether the peer could do to this process whatever it asks of it: it is root with CAP_SYS_ADMIN, or it is the same
// ordinary user in the same pid namespace. A container on the host's network reaches abstract sockets, often as root.
bool IsUnconfined(int socket);

// `text` (at least one byte), with a copy of `descriptor` (-1: none). False: nobody gets it.
bool SendDescriptor(int socket, std::string_view text, int descriptor);
// As recv(2); puts a descriptor that has come with the bytes into `descriptor`.
ssize_t ReceiveDescriptor(int socket, char* bytes, size_t size, int flags, Descriptor* descriptor);

// The same for up to eight.
bool SendDescriptors(int socket, std::string_view text, std::span<const int> descriptors);
ssize_t ReceiveDescriptors(int socket, char* bytes, size_t size, int flags, std::vector<Descriptor>* descriptors);

}  // namespace shoal::fuse
