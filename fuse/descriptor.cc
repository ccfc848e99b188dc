#include "fuse/descriptor.h"

#include <sys/socket.h>

#include <cstring>

#include "common/base/result.h"

namespace shoal::fuse {
namespace {
constexpr size_t kMaxPassedBytes = 8 * sizeof(int);
}  // namespace

// Both as in unix(7), SCM_RIGHTS, and cmsg(3).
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
