#include "fuse/base/unix_socket.h"

#include <linux/capability.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>

#include <cstring>
#include <filesystem>

#include "common/base/result.h"

namespace shoal::fuse {
namespace {

constexpr size_t kMaxPassedBytes = 8 * sizeof(int);

socklen_t FillAddress(sockaddr_un& filled, std::string_view address) {
  filled = {.sun_family = AF_UNIX, .sun_path = {}};
  if (!address.starts_with('@')) {
    address.copy(filled.sun_path, sizeof filled.sun_path - 1);
    return sizeof filled;
  }
  // A leading NUL makes the address abstract.
  const size_t copied = address.copy(filled.sun_path + 1, sizeof filled.sun_path - 1, 1);
  return static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + copied);
}

}  // namespace

Descriptor ConnectUnix(std::string_view address, int type) {
  Descriptor own(socket(AF_UNIX, type | SOCK_CLOEXEC, 0));
  sockaddr_un filled;
  const socklen_t size = FillAddress(filled, address);
  return own && connect(own.get(), reinterpret_cast<sockaddr*>(&filled), size) == 0 ? std::move(own) : Descriptor();
}

Descriptor BindUnix(std::string_view address, int type) {
  Descriptor own(socket(AF_UNIX, type | SOCK_CLOEXEC, 0));
  sockaddr_un filled;
  const socklen_t size = FillAddress(filled, address);
  if (struct stat st; own && lstat(filled.sun_path, &st) == 0 && S_ISSOCK(st.st_mode)) unlink(filled.sun_path);
  return own && bind(own.get(), reinterpret_cast<sockaddr*>(&filled), size) == 0 ? std::move(own) : Descriptor();
}

Descriptor ListenUnix(std::string_view address, int type, int backlog) {
  Descriptor own = BindUnix(address, type | SOCK_NONBLOCK);
  return own && listen(own.get(), backlog) == 0 ? std::move(own) : Descriptor();
}

ucred PeerOf(int socket) {
  ucred peer{.pid = 0, .uid = ~0u, .gid = ~0u};
  socklen_t size = sizeof peer;
  getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size);
  return peer;
}

bool IsTrusted(int socket) {
  const uid_t peer = PeerOf(socket).uid;
  return peer == 0 || peer == geteuid();
}

bool CameByPath(int socket) {
  sockaddr_un own{};
  socklen_t size = sizeof own;
  return getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size) == 0 && own.sun_path[0] != 0;
}

bool IsUnconfined(int socket) {
  const ucred peer = PeerOf(socket);
  if (peer.pid == 0) return false;
  std::error_code hidden;
  auto shares = [&](const std::string& kind) {
    return std::filesystem::equivalent("/proc/self/ns/" + kind, "/proc/" + std::to_string(peer.pid) + "/ns/" + kind,
                                       hidden);
  };
  if (peer.uid != 0) return peer.uid == geteuid() && shares("pid");
  // Reject root of another user namespace, since anybody has all capabilities in a namespace of their own. If the
  // peer's namespaces can't be read, the peer is more privileged than this process, so skip this check.
  if (!shares("user") && !hidden) return false;
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, peer.pid};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3]{};
  return syscall(SYS_capget, &header, sets) == 0 && (sets[0].effective & CAP_TO_MASK(CAP_SYS_ADMIN)) != 0;
}

// Descriptors are passed with SCM_RIGHTS; see unix(7) and cmsg(3).
bool SendDescriptors(int socket, std::string_view text, std::span<const int> descriptors) {
  CHECK(descriptors.size_bytes() <= kMaxPassedBytes);
  iovec part{const_cast<char*>(text.data()), text.size()};
  alignas(cmsghdr) char control[CMSG_SPACE(kMaxPassedBytes)] = {};
  msghdr message{};
  message.msg_iov = &part;
  message.msg_iovlen = 1;
  if (!descriptors.empty()) {
    message.msg_control = control;
    message.msg_controllen = CMSG_SPACE(descriptors.size_bytes());
    cmsghdr* header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(descriptors.size_bytes());
    std::memcpy(CMSG_DATA(header), descriptors.data(), descriptors.size_bytes());
  }
  return sendmsg(socket, &message, MSG_NOSIGNAL) == static_cast<ssize_t>(text.size());
}

ssize_t ReceiveDescriptors(int socket, char* bytes, size_t size, int flags, std::vector<Descriptor>* descriptors) {
  iovec part{bytes, size};
  alignas(cmsghdr) char control[CMSG_SPACE(kMaxPassedBytes)] = {};
  msghdr message{};
  message.msg_iov = &part;
  message.msg_iovlen = 1;
  message.msg_control = control;
  message.msg_controllen = sizeof control;
  const ssize_t n = recvmsg(socket, &message, flags | MSG_CMSG_CLOEXEC);
  const cmsghdr* header = n > 0 ? CMSG_FIRSTHDR(&message) : nullptr;
  if (header && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS) {
    for (size_t at = 0; CMSG_LEN(at) < header->cmsg_len; at += sizeof(int)) {
      int got = -1;
      std::memcpy(&got, CMSG_DATA(header) + at, sizeof got);
      descriptors->emplace_back(got);
    }
  }
  return n;
}

bool SendDescriptor(int socket, std::string_view text, int descriptor) {
  return SendDescriptors(socket, text, {&descriptor, descriptor >= 0 ? 1u : 0u});
}

ssize_t ReceiveDescriptor(int socket, char* bytes, size_t size, int flags, Descriptor* descriptor) {
  std::vector<Descriptor> got;
  const ssize_t n = ReceiveDescriptors(socket, bytes, size, flags, &got);
  if (!got.empty()) *descriptor = std::move(got[0]);
  return n;
}

}  // namespace shoal::fuse
