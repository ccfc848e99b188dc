// HeldPort: a port for servers that a test stops and starts again.
#pragma once

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <utility>

namespace shoal::test {

// Reserves a free loopback port for a test, by binding a socket that never listens. So while the test's server is
// stopped, neither another test nor an outgoing connection can get the port. The server itself can still bind it,
// because SO_REUSEADDR lets sockets share a port on which nobody listens (socket(7)). Movable. A failure aborts the
// test program.
class HeldPort {
 public:
  HeldPort() : fd_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof at;
    const int on = 1;
    // Set SO_REUSEADDR only after bind, so that the kernel picks a port that no other socket has.
    if (bind(fd_, reinterpret_cast<sockaddr*>(&at), size) != 0 ||
        setsockopt(fd_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        getsockname(fd_, reinterpret_cast<sockaddr*>(&at), &size) != 0) {
      std::perror("cannot hold a port");
      std::abort();
    }
    number_ = ntohs(at.sin_port);
  }
  HeldPort(HeldPort&& other) noexcept : fd_(std::exchange(other.fd_, -1)), number_(other.number_) {}
  HeldPort& operator=(HeldPort&&) = delete;
  ~HeldPort() {
    if (fd_ >= 0) close(fd_);
  }
  uint16_t number() const { return number_; }

 private:
  int fd_;
  uint16_t number_ = 0;
};

}  // namespace shoal::test
