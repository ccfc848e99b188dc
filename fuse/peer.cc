#include "fuse/peer.h"

#include <linux/capability.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <filesystem>
#include <string>

namespace shoal::fuse {

bool CameByPath(int socket) {
  sockaddr_un own{};
  socklen_t size = sizeof own;
  return getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size) == 0 && own.sun_path[0] != 0;
}

bool IsUnconfined(int socket) {
  ucred peer{};
  socklen_t size = sizeof peer;
  if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 || peer.pid == 0) return false;
  std::error_code hidden;
  auto shares = [&](const std::string& kind) {
    return std::filesystem::equivalent("/proc/self/ns/" + kind, "/proc/" + std::to_string(peer.pid) + "/ns/" + kind,
                                       hidden);
  };
  if (peer.uid != 0) return peer.uid == geteuid() && shares("pid");
  // Anybody has all capabilities in a user namespace of their own. A more privileged process hides its namespaces.
  if (!shares("user") && !hidden) return false;
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, peer.pid};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3]{};
  return syscall(SYS_capget, &header, sets) == 0 && (sets[0].effective & CAP_TO_MASK(CAP_SYS_ADMIN)) != 0;
}

}  // namespace shoal::fuse
