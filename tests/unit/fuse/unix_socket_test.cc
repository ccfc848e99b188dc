#include "fuse/base/unix_socket.h"

#include <gtest/gtest.h>
#include <sys/un.h>

namespace shoal::fuse {
namespace {

// The length of an abstract socket address is part of its name, so padding would keep other Shoal versions from
// connecting.
TEST(UnixSocket, AnAbstractNameHasNoPadding) {
  const std::string name = "shoal-test/" + std::to_string(getpid());
  const Descriptor listener = ListenUnix("@" + name, SOCK_STREAM);
  sockaddr_un own{};
  socklen_t size = sizeof own;
  ASSERT_EQ(getsockname(listener.get(), reinterpret_cast<sockaddr*>(&own), &size), 0);
  EXPECT_EQ(std::string(own.sun_path, size - offsetof(sockaddr_un, sun_path)), '\0' + name);
  EXPECT_FALSE(CameByPath(listener.get()));
  const bool second = static_cast<bool>(ListenUnix("@" + name, SOCK_STREAM));
  EXPECT_EQ(errno, EADDRINUSE);
  EXPECT_FALSE(second);
  EXPECT_EQ(PeerOf(ConnectUnix("@" + name, SOCK_STREAM).get()).pid, getpid());
}

TEST(UnixSocket, ALeftSocketIsReplaced) {
  const std::string path = testing::TempDir() + "shoal-test-" + std::to_string(getpid());
  EXPECT_TRUE(ListenUnix(path, SOCK_SEQPACKET));
  EXPECT_FALSE(ConnectUnix(path, SOCK_SEQPACKET));
  const Descriptor listener = ListenUnix(path, SOCK_SEQPACKET);
  EXPECT_TRUE(CameByPath(listener.get()));
  EXPECT_TRUE(IsTrusted(ConnectUnix(path, SOCK_SEQPACKET).get()));
  unlink(path.c_str());
}

TEST(UnixSocket, WithoutAPeerNobodyIsTrusted) {
  EXPECT_EQ(PeerOf(-1).pid, 0);
  EXPECT_FALSE(IsTrusted(-1) || IsUnconfined(-1));
}

}  // namespace
}  // namespace shoal::fuse
