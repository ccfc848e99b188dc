#include "fuse/base/channel.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>

#include <cerrno>
#include <sstream>

#include "fuse/base/control.h"

namespace shoal::fuse {
namespace {

constexpr size_t kMaxPacket = 64 << 10;

}  // namespace

std::vector<int> DescriptorsOf(const HandoverFds& fds) {
  std::vector<int> numbers;
  numbers.reserve(fds.size());
  for (const Descriptor& one : fds) numbers.push_back(one.get());
  return numbers;
}

// An ended connection polls as POLLERR (fuse_dev_poll() in Linux's fs/fuse/dev.c).
bool Stands(const Descriptor& fuse) {
  pollfd connection{fuse.get(), 0, 0};
  return poll(&connection, 1, 0) == 0;
}

bool LockByte(const Descriptor& memory, off_t byte, short type) {
  struct flock lock {};
  lock.l_type = type;
  lock.l_start = byte;
  lock.l_len = 1;
  return fcntl(memory.get(), F_SETLK, &lock) == 0;
}

std::string EncodeStatus(const Status& status) {
  if (status) return "0 ";
  const Error& error = status.error();
  return fmt::format("{} {} {}", std::to_underlying(error.code), std::to_underlying(error.reason), error.message);
}

Status DecodeStatus(const std::string& text) {
  if (text.starts_with("0 ")) return {};
  std::istringstream told(text);
  uint32_t code = 0, reason = 0;
  if (!(told >> code >> reason) || told.get() != ' ')
    return Fail(ErrorCode::kBadMessage, "the mount's answer can't be understood");
  return Fail(ErrorFromWire(code), text.substr(static_cast<size_t>(told.tellg())), static_cast<ErrorReason>(reason));
}

std::string KeeperAddress(const std::string& device) { return "@shoal/keeper/" + device; }

Channel Channel::Connect(const std::string& address) {
  return Channel(ConnectUnix(address, SOCK_SEQPACKET | SOCK_NONBLOCK));
}

Result<Descriptor> Channel::Listen(const std::string& address) {
  Descriptor own = ListenUnix(address, SOCK_SEQPACKET);
  if (!own) return Fail(ErrnoError(errno, "the socket " + address));
  return own;
}

void Channel::Send(std::string_view word, std::string_view text, std::span<const int> descriptors) const {
  SendDescriptors(fd(), text.empty() ? std::string(word) : fmt::format("{} {}", word, text), descriptors);
}

void Channel::Answer(const Status& status) const {
  if (status) Send(word::kOk);
  else Send(word::kFailed, EncodeStatus(status));
}

std::optional<Message> Channel::Receive(Duration timeout) {
  if (!*this || !PollFor(fd(), timeout)) return std::nullopt;
  Message message;
  std::string packet(kMaxPacket, '\0');
  ssize_t size = 0;
  // A peer that exits with unread packets causes one ECONNRESET, which arrives before its last messages. So read again.
  do size = ReceiveDescriptors(fd(), packet.data(), packet.size(), MSG_DONTWAIT, &message.descriptors);
  while (size < 0 && errno == ECONNRESET);
  if (size <= 0) {
    hung_up_ = size == 0 || errno != EAGAIN;
    return std::nullopt;
  }
  packet.resize(static_cast<size_t>(size));
  const size_t blank = packet.find(' ');
  message.word = packet.substr(0, blank);
  if (blank != packet.npos) message.text = packet.substr(blank + 1);
  return message;
}

Result<Message> Channel::Ask(std::string_view word, Duration timeout, std::span<const int> descriptors) {
  Send(word, {}, descriptors);
  std::optional<Message> answer = Receive(timeout);
  if (answer && answer->word == word::kOk) return std::move(*answer);
  if (answer) {
    TRY(DecodeStatus(answer->text));
  }
  if (answer || hung_up_) return Fail(ErrorCode::kUnavailable, "the mount has ended meanwhile");
  return Fail(ErrorCode::kTimeout, fmt::format("the mount's keeper (process {}) does not answer", peer().pid));
}

void ExitWorker(const Channel& keeper, const Status& result) {
  std::fflush(nullptr);
  keeper.Send(word::kEnded, EncodeStatus(result));
  _exit(result ? 0 : 1);
}

}  // namespace shoal::fuse
