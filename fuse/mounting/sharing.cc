#include "fuse/mounting/sharing.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "common/base/checksum.h"
#include "common/base/version.h"
#include "common/rpc/rpc.h"
#include "fuse/base/channel.h"
#include "fuse/base/control.h"

namespace shoal::fuse {
namespace {

constexpr Duration kLookAgain = 2ms;
constexpr Duration kTakeAgain = 200ms;

}  // namespace

std::string WhyNotShared(const MountOptions& options) {
  if (geteuid() != 0) return "it is not root's";
  if (options.foreground || !options.pid_file.empty()) return "it has -f or a pid file";
  if (options.stable_inodes) return "it has stable_inodes";
  return options.share ? options.why_not_shared : "it has nosharecache";
}

std::string SharingName(const std::string& cluster, const std::string& identity, const MountOptions& options) {
  std::error_code ignore;
  const std::string names = std::filesystem::read_symlink("/proc/self/ns/mnt", ignore);
  const std::string common = fmt::format(
      "{} {} {} {} {} {} {} {} {} {} {} {} {}\n{}\n{}", names, Version(), options.allow_other.value_or(true),
      options.sync, options.dirsync, options.flush_on_close == true, options.timeout.count(),
      options.attr_timeout_seconds, options.entry_timeout_seconds, options.negative_timeout_seconds,
      options.read_ahead_kib, options.threads, options.log_level, options.log_file, options.http);
  const std::string cache = options.cache.empty() ? "" : fmt::format("\n{} {}", options.cache_size, options.cache);
  return fmt::format("shoal/mounts/{}/{:016x}", cluster, Checksum(common + cache + identity));
}

Sharing::Sharing(EventLoop& loop, std::string name, Duration timeout)
    : loop_(loop), name_(std::move(name)), timeout_(timeout) {}

Task<Result<Descriptor>> Sharing::Find() {
  const SteadyTime end = std::chrono::steady_clock::now() + timeout_;
  while (std::chrono::steady_clock::now() < end) {
    if (Take()) co_return Descriptor();
    Descriptor fuse = co_await Ask(end);
    if (fuse) co_return fuse;
    co_await loop_.Sleep(kLookAgain);
  }
  co_return Fail(ErrorCode::kTimeout,
                 "the process that serves this machine's other mounts of the cluster doesn't answer");
}

bool Sharing::Take() {
  listener_ = ListenUnix("@" + name_, SOCK_STREAM);
  return static_cast<bool>(listener_);
}

// Asks the process that has bound the name for its /dev/fuse descriptor. Returns an empty Descriptor if that process is
// ending or untrusted, or `end` has passed.
Task<Descriptor> Sharing::Ask(SteadyTime end) {
  const Descriptor asking = ConnectUnix("@" + name_, SOCK_STREAM | SOCK_NONBLOCK);
  if (!asking || !IsTrusted(asking.get())) co_return Descriptor();
  while (std::chrono::steady_clock::now() < end) {
    char text[32];
    Descriptor fuse;
    const ssize_t n = ReceiveDescriptor(asking.get(), text, sizeof text, MSG_DONTWAIT, &fuse);
    if (n > 0) facts_ = {std::string(text + 1, text + n), text[0] == '1'};
    if (n > 0 && fuse && Stands(fuse)) co_return fuse;
    if (n >= 0 || (errno != EAGAIN && errno != EINTR)) break;
    co_await loop_.Sleep(kLookAgain);
  }
  co_return Descriptor();
}

void Sharing::Offer(int fuse, SharedFacts facts, std::function<void()> given) {
  if (!listener_ && !Take()) {
    again_ = loop_.RunAfter(kTakeAgain, [this, fuse, facts, given] { Offer(fuse, facts, given); });
    return;
  }
  fuse_ = fuse;
  facts_ = std::move(facts);
  given_ = std::move(given);
  loop_.WatchReadable(listener_.get(), [this] { Answer(); });
}

void Sharing::Answer() {
  while (fuse_ >= 0) {
    const Descriptor asking(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (!asking) return;
    if (IsUnconfined(asking.get()) && SendDescriptor(asking.get(), (facts_.has_top ? "1" : "0") + facts_.device, fuse_))
      given_();
  }
}

void Sharing::End() {
  again_.reset();
  // The loop still watches this descriptor number, so replace the socket with /dev/null instead of closing it.
  if (std::exchange(fuse_, -1) >= 0) {
    const Descriptor null(open("/dev/null", O_RDWR | O_CLOEXEC));
    if (null) dup3(null.get(), listener_.get(), O_CLOEXEC);
  } else if (!given_) {
    listener_ = Descriptor();
  }
}

}  // namespace shoal::fuse
