#include "fuse/base/control.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "common/os/system_calls.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

std::string EndName(const std::string& device) { return "@shoal/mount/" + device; }
std::string WriteOutName(const std::string& device) { return "@shoal/write-out/" + device; }
std::string TagName(const std::string& device, const std::string& tag) { return "@shoal/tag/" + device + "/" + tag; }

// When a mount reports to `shoal umount` that data may be lost, this prefix means that the servers have the data but
// have not synced it.
constexpr std::string_view kUnsynced = "perhaps: ";

// Returns the data-loss error that the mount has sent on the socket `fd` with TellLoss, or success if it has sent none.
// Does not block.
Status HearLoss(int fd) {
  char text[512];
  const ssize_t size = recv(fd, text, sizeof text, MSG_DONTWAIT);
  if (size <= 0) return {};
  const std::string said(text, static_cast<size_t>(size));
  if (said.starts_with(kUnsynced)) return Fail(ErrorCode::kNotReady, said.substr(kUnsynced.size()));
  return Fail(ErrorCode::kIo, said);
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

Status ControlSocket::Listen(EventLoop& loop, const std::string& device, const std::vector<std::string>& tags,
                             std::function<void(Descriptor)> write_out) {
  constexpr int kBacklog = 16;
  ends_ = ListenUnix(EndName(device), SOCK_STREAM, kBacklog);
  if (ends_) writes_ = ListenUnix(WriteOutName(device), SOCK_STREAM, kBacklog);
  if (!writes_) return Fail(ErrnoError(errno, "the mount's control socket"));
  for (const std::string& tag : tags) tags_.push_back(BindUnix(TagName(device, tag), SOCK_DGRAM));
  write_out_ = std::move(write_out);
  loop.WatchReadable(ends_.get(), [this] { Accept(); });
  loop.WatchReadable(writes_.get(), [this] { AcceptWriteOut(); });
  return {};
}

void ControlSocket::TellLoss(const Error& loss) {
  for (const Descriptor& connection : connections_) fuse::TellLoss(connection.get(), loss);
}

void ControlSocket::Release() {
  if (!write_out_) return;
  tags_.clear();
  Accept();
  AcceptWriteOut();
  const Descriptor null(open("/dev/null", O_RDWR | O_CLOEXEC));
  if (!null) return;
  // Close the listening sockets by duplicating /dev/null over them, because the event loop still watches these
  // descriptor numbers.
  for (int fd : {ends_.get(), writes_.get()}) dup3(null.get(), fd, O_CLOEXEC);
}

void ControlSocket::AcceptWriteOut() {
  while (Descriptor who{accept4(writes_.get(), nullptr, nullptr, SOCK_CLOEXEC)}) {
    if (IsTrusted(who.get())) write_out_(std::move(who));
  }
}

void ControlSocket::Accept() {
  constexpr size_t kMaxConnections = 64;
  while (Descriptor connection{accept4(ends_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)}) {
    if (connections_.size() >= kMaxConnections) connections_.erase(connections_.begin());
    connections_.push_back(std::move(connection));
  }
}

bool HasTag(const std::string& device, const std::string& tag) {
  return static_cast<bool>(ConnectUnix(TagName(device, tag), SOCK_DGRAM));
}

void TellLoss(int socket, const Error& loss) {
  std::string text = loss.message.empty() ? ToString(loss) : loss.message;
  if (loss.code == ErrorCode::kUnavailable) text.insert(0, kUnsynced);
  send(socket, text.data(), text.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

Status WaitForWriteOut(const std::string& device, Duration timeout) {
  const MountWatch worker(device);
  const Descriptor connection = ConnectUnix(WriteOutName(device), SOCK_STREAM);
  if (!worker.connected() || !connection) return Fail(ErrorCode::kUnavailable);
  // If the worker was killed, don't wait for it, but still read any data loss that it has reported.
  const bool killed = worker.killed();
  if (!killed && !PollFor(connection.get(), timeout)) return Fail(ErrorCode::kTimeout);
  TRY(HearLoss(connection.get()));
  // The mount's process closes the connection when it has written everything, but also when it crashes or is replaced.
  // So report success only if the process is still running.
  if (killed || worker.ending()) return Fail(ErrorCode::kUnavailable);
  return {};
}

MountWatch::MountWatch(const std::string& device)
    : socket_(ConnectUnix(EndName(device), SOCK_STREAM)),
      pid_(PeerOf(socket_.get()).pid),
      process_(pid_ > 0 ? OpenProcess(pid_) : -1) {}

bool MountWatch::killed() const {
  const std::string status = pid_ > 0 ? ReadProcStatus(static_cast<uint32_t>(pid_)) : "";
  return status.find("\nState:\tZ") != status.npos || ParseKillPending(status);
}

// Returns whether the mount's process has ended or is exiting. An exiting process has no VmSize in /proc, because it
// releases its memory before it closes its descriptors (do_exit() in Linux's kernel/exit.c).
bool MountWatch::ending() const {
  const std::string status = pid_ > 0 ? ReadProcStatus(static_cast<uint32_t>(pid_)) : "";
  if (!status.empty() && !status.contains("\nVmSize:")) return true;
  return socket_ && PollFor(socket_.get(), 0s);
}

Status MountWatch::WaitForEnd(Duration timeout) {
  if (!socket_) return {};
  // Prefer to wait on the pidfd, because the socket closes a little before the process is gone.
  const int end = process_ ? process_.get() : socket_.get();
  // A thread that is stuck on the disk cache's device can keep an exited process from ending. So check every 500 ms
  // whether the process is a zombie or was killed, and then stop waiting.
  for (bool exited = false; !PollFor(end, std::min<Duration>(timeout, 500ms)) && !exited; exited = killed()) {
    if ((timeout -= 500ms) <= 0s) return Fail(ErrorCode::kTimeout);
  }
  return HearLoss(socket_.get());
}

}  // namespace shoal::fuse
