// Who is at the other end of a Unix socket. A container on the host's network reaches abstract sockets, often as root.
#pragma once

namespace shoal::fuse {

// Whether the peer came through a file, whose place and mode say who may.
bool CameByPath(int socket);
// Whether the peer could do to this process whatever it asks of it: it is root with CAP_SYS_ADMIN, or it is the same
// ordinary user in the same pid namespace.
bool IsUnconfined(int socket);

}  // namespace shoal::fuse
