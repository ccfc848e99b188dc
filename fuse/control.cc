#include "fuse/control.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "common/os/system_calls.h"
#include "fuse/creds.h"

namespace shoal::fuse {
namespace {

std::string EndName(const std::string& device) { return "shoal/mount/" + device; }
std::string WriteOutName(const std::string& device) { return "shoal/write-out/" + device; }
std::string ClusterName(const std::string& device, const std::string& cluster) {
  return "shoal/cluster/" + device + "/" + cluster;
}

Status ListenAt(const std::string& name, int* fd) {
  *fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  sockaddr_un address;
  const socklen_t size = FillAbstractName(address, name);
  if (*fd >= 0 && bind(*fd, reinterpret_cast<sockaddr*>(&address), size) == 0 && listen(*fd, 16) == 0) return {};
  return Fail(ErrnoError(errno, "the mount's control socket"));
}

int ConnectTo(const std::string& name, int type = SOCK_STREAM) {
  const int fd = socket(AF_UNIX, type | SOCK_CLOEXEC, 0);
  sockaddr_un address;
  const socklen_t size = FillAbstractName(address, name);
  if (fd >= 0 && connect(fd, reinterpret_cast<sockaddr*>(&address), size) == 0) return fd;
  if (fd >= 0) close(fd);
  return -1;
}

// What TellLoss has said there, if anything.
Status HearLoss(int fd) {
  char text[512];
  const ssize_t size = recv(fd, text, sizeof text, MSG_DONTWAIT);
  if (size <= 0) return {};
  return Fail(ErrorCode::kIo, std::string(text, static_cast<size_t>(size)));
}

}  // namespace

bool PollFor(int fd, Duration timeout) {
  auto deadline = std::chrono::steady_clock::now() + timeout;
  for (;;) {
    auto left = std::chrono::duration_cast<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    pollfd wanted{fd, POLLIN, 0};
    int n = poll(&wanted, 1, static_cast<int>(std::max<int64_t>(left.count(), 0)));
    if (n > 0) return true;
    if (n == 0) return false;
    if (errno != EINTR) return true;
  }
}

socklen_t FillAbstractName(sockaddr_un& address, const std::string& name) {
  address = {};
  address.sun_family = AF_UNIX;
  const size_t copied = name.copy(address.sun_path + 1, sizeof address.sun_path - 1);  // begins with NUL: no file
  return static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + copied);
}

bool IsTrusted(int socket) {
  ucred peer{};
  socklen_t size = sizeof peer;
  if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return false;
  return peer.uid == 0 || peer.uid == geteuid();
}

ControlSocket::~ControlSocket() {
  for (int connection : connections_) close(connection);
  for (int fd : {fd_, writes_fd_}) {
    if (fd >= 0) close(fd);
  }
}

Status ControlSocket::Listen(EventLoop& loop, const std::string& device, const std::string& cluster,
                             std::function<void(Descriptor)> write_out) {
  TRY(ListenAt(EndName(device), &fd_));
  TRY(ListenAt(WriteOutName(device), &writes_fd_));
  cluster_ = Descriptor(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_un address;
  const socklen_t size = FillAbstractName(address, ClusterName(device, cluster));
  static_cast<void>(!bind(cluster_.get(), reinterpret_cast<sockaddr*>(&address), size));
  write_out_ = std::move(write_out);
  loop.WatchReadable(fd_, [this] { Accept(); });
  loop.WatchReadable(writes_fd_, [this] { AcceptWriteOut(); });
  return {};
}

void ControlSocket::TellLoss(const Error& loss) {
  for (int connection : connections_) fuse::TellLoss(connection, loss);
}

void ControlSocket::Release() {
  if (!write_out_) return;
  cluster_ = Descriptor();
  Accept();
  AcceptWriteOut();
  const Descriptor null(open("/dev/null", O_RDWR | O_CLOEXEC));
  if (!null) return;
  for (int fd : {fd_, writes_fd_}) dup3(null.get(), fd, O_CLOEXEC);  // the loop goes on watching the numbers
}

void ControlSocket::AcceptWriteOut() {
  while (Descriptor who{accept4(writes_fd_, nullptr, nullptr, SOCK_CLOEXEC)}) {
    if (IsTrusted(who.get())) write_out_(std::move(who));
  }
}

void ControlSocket::Accept() {
  constexpr size_t kMaxConnections = 64;
  for (int connection; (connection = accept4(fd_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)) >= 0;) {
    if (connections_.size() >= kMaxConnections) {
      close(connections_.front());
      connections_.erase(connections_.begin());
    }
    connections_.push_back(connection);
  }
}

bool ServesCluster(const std::string& device, const std::string& cluster) {
  return static_cast<bool>(Descriptor(ConnectTo(ClusterName(device, cluster), SOCK_DGRAM)));
}

void TellLoss(int socket, const Error& loss) {
  const std::string text = loss.message.empty() ? ToString(loss) : loss.message;
  send(socket, text.data(), text.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

Status WaitForWriteOut(const std::string& device, Duration timeout) {
  const Descriptor connection(ConnectTo(WriteOutName(device)));
  if (!connection) return {};
  if (!PollFor(connection.get(), timeout)) return Fail(ErrorCode::kTimeout);
  return HearLoss(connection.get());
}

MountWatch::MountWatch(const std::string& device) : fd_(ConnectTo(EndName(device))) {
  if (fd_ < 0) return;
  ucred peer{};
  socklen_t length = sizeof peer;
  if (getsockopt(fd_, SOL_SOCKET, SO_PEERCRED, &peer, &length) != 0 || peer.pid <= 0) return;
  pid_ = peer.pid;
  process_ = OpenProcess(pid_);
}

MountWatch::~MountWatch() {
  if (fd_ >= 0) close(fd_);
  if (process_ >= 0) close(process_);
}

bool MountWatch::killed() const {
  const std::string status = pid_ > 0 ? ReadProcStatus(static_cast<uint32_t>(pid_)) : "";
  return status.find("\nState:\tZ") != status.npos || ParseKillPending(status);
}

Status MountWatch::WaitForEnd(Duration timeout) {
  if (fd_ < 0) return {};
  // The socket closes a little before its process is gone.
  if (!PollFor(process_ >= 0 ? process_ : fd_, timeout)) return Fail(ErrorCode::kTimeout);
  return HearLoss(fd_);
}

}  // namespace shoal::fuse
