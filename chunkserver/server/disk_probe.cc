#include "chunkserver/server/disk_probe.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/clock.h"
#include "common/cluster/prober.h"

namespace shoal {
namespace {

constexpr Duration kDiskProbePause = 500ms;
constexpr Duration kSlowRequest = 250ms;
constexpr Duration kBusyRequestEvery = 30ms;
constexpr Duration kHungProbe = 5s;

}  // namespace

Duration DiskProbe::Poll(bool requested) {
  if (!running_ && Now() - polled_ >= kDiskProbePause) {
    const Duration elapsed = Now() - polled_;
    polled_ += elapsed;
    running_ = (SeemsSlow(elapsed) || requested) && !disk_.failed();
    if (running_) thread_.Push([this] { Write(); });
    else last_ = Duration{0};
  }
  const Duration time = std::max(last_.load(), thread_.LongestRunning());
  return busy_ && time < kHungProbe ? std::min(time, kBusyProbe) : time;
}

bool DiskProbe::SeemsSlow(Duration elapsed) {
  const DiskMeter::Totals before = std::exchange(seen_, disk_.meter().totals());
  busy_ = std::cmp_greater(seen_.requests - before.requests, elapsed / kBusyRequestEvery);
  const Duration mean =
      (seen_.worked - before.worked) / std::max<int64_t>(1, static_cast<int64_t>(seen_.requests - before.requests));
  return std::max({mean, last_.load(), disk_.work().LongestRunning(), disk_.syncs().LongestRunning()}) >= kSlowRequest;
}

void DiskProbe::Write() {
  static constexpr std::array<uint8_t, kBlockSize> kBlock{1};
  const std::string path = disk_.path() + "/tmp/latency";
  const DiskMeter::Time began = Now();
  if (const auto file = disk_.files().Open(path, Files::Mode::kCreate); file && (*file)->Write(0, kBlock))
    (void)(*file)->SyncData();
  (void)disk_.files().Unlink(path);  // if this fails, the next startup deletes the file
  last_ = Now() - began;
  running_ = false;
}

}  // namespace shoal
