#include "fuse/kernel/request_queue.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {
namespace {

// A lower bound on the connection's max_background. The kernel limits an unprivileged mount's to about 330 for each GiB
// of memory (sanitize_global_limit, fs/fuse/inode.c).
constexpr uint64_t kLeastBackground = 128;
constexpr Duration kFullQueuePause = 1ms;

uint64_t MaxBackgroundOf(const std::string& device) {
  const Descriptor file = OpenConnectionFile(device, "max_background", O_RDONLY);
  std::array<char, 32> text{};
  uint64_t limit = kLeastBackground;
  if (file && read(file.get(), text.data(), text.size()) > 0) std::from_chars(text.begin(), text.end(), limit);
  return limit;
}

}  // namespace

bool RequestQueue::MayBeBackground(uint32_t opcode) {
  return opcode == FUSE_READ || opcode == FUSE_WRITE || opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR;
}

void RequestQueue::MarkerCame(uint64_t number) {
  came_ = std::max(came_, number);
  changed_.WakeAll();
}

void RequestQueue::Dispatched(uint64_t held) {
  held_.erase(held);
  changed_.WakeAll();
}

void RequestQueue::Stop() {
  stopped_ = true;
  changed_.WakeAll();
}

// Puts a marker at the end of the kernel's request queue, and waits until the mount has read it. The marker's number
// comes from the clock, so it is higher than those of an earlier worker process's markers, and than all request ids.
Task<void> RequestQueue::PassMarker(uint64_t node) {
  const auto now = static_cast<uint64_t>(std::chrono::steady_clock::now().time_since_epoch() / 1ns);
  const uint64_t marker = sent_ = std::max(sent_ + 1, now);
  if (!notifier_.SendMarker(node, marker)) co_return;
  while (came_ < marker && !stopped_) co_await changed_.Wait();
  const uint64_t last = last_held_;
  while (!held_.empty() && *held_.begin() <= last && !stopped_) co_await changed_.Wait();
}

// The kernel delays background requests only while max_background others are unanswered. So send a marker through the
// kernel's request queue, and count the background requests that were unanswered at any time until the marker arrived.
// If there are fewer than max_background, the kernel has delayed none; otherwise try again.
Task<bool> RequestQueue::Drain(uint64_t node, std::string device, Duration timeout) {
  const SteadyTime until = std::chrono::steady_clock::now() + timeout;
  bool drained = stopped_;
  ++draining_;
  while (!drained && std::chrono::steady_clock::now() < until) {
    const uint64_t ended_before = ended_;
    co_await PassMarker(node);
    const uint64_t active = begun_ - ended_before;
    drained = stopped_ || active < kLeastBackground || active < MaxBackgroundOf(device);
    if (!drained) co_await loop_.Sleep(kFullQueuePause);
  }
  --draining_;
  co_return drained;
}

}  // namespace shoal::fuse
