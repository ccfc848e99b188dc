#include "common/daemon/peer_user.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <fstream>
#include <string>

#include "common/os/descriptor.h"

namespace shoal {
namespace {

union SocketAddress {
  sockaddr any;
  sockaddr_in v4;
  sockaddr_in6 v6;
};

void CopyEnd(const SocketAddress& from, __be32* address, __be16* port) {
  const bool v6 = from.any.sa_family == AF_INET6;
  if (v6) std::memcpy(address, &from.v6.sin6_addr, sizeof from.v6.sin6_addr);
  else std::memcpy(address, &from.v4.sin_addr, sizeof from.v4.sin_addr);
  *port = v6 ? from.v6.sin6_port : from.v4.sin_port;
}

}  // namespace

// See sock_diag(7).
std::optional<uid_t> PeerUserOf(int fd) {
  SocketAddress here{}, there{};
  socklen_t here_size = sizeof here, there_size = sizeof there;
  if (getsockname(fd, &here.any, &here_size) != 0 || getpeername(fd, &there.any, &there_size) != 0) return std::nullopt;
  struct {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.header.nlmsg_flags = NLM_F_REQUEST;
  request.body.sdiag_family = static_cast<uint8_t>(there.any.sa_family);
  request.body.sdiag_protocol = IPPROTO_TCP;
  inet_diag_sockid& id = request.body.id;
  id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  // A socket that is bound to an interface is found only under that. Others are found under any.
  constexpr uint32_t kLoopback = 1;
  id.idiag_if = there.any.sa_family == AF_INET6 && there.v6.sin6_scope_id ? there.v6.sin6_scope_id : kLoopback;
  CopyEnd(there, id.idiag_src, &id.idiag_sport);
  CopyEnd(here, id.idiag_dst, &id.idiag_dport);
  struct {
    nlmsghdr header;
    inet_diag_msg body;
  } answer{};
  const Descriptor kernel(socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  if (!kernel || send(kernel.get(), &request, sizeof request, MSG_NOSIGNAL) < 0 ||
      recv(kernel.get(), &answer, sizeof answer, MSG_DONTWAIT) != sizeof answer ||
      answer.header.nlmsg_type != SOCK_DIAG_BY_FAMILY)
    return std::nullopt;
  // Without a connected socket, the kernel gives one that listens on that port. A closed socket shows as root's.
  if (answer.body.idiag_state == TCP_LISTEN || answer.body.idiag_inode == 0) return std::nullopt;
  return answer.body.idiag_uid;
}

bool IsOperator(uid_t user) {
  if (user == 0 || user == geteuid()) return true;
  const char* sudo_user = std::getenv("SUDO_UID");
  std::string login_user;
  std::ifstream("/proc/self/loginuid") >> login_user;
  return std::to_string(user) == (sudo_user ? sudo_user : login_user);
}

}  // namespace shoal
