#include "chunkserver/server/disk_probe.h"

#include <algorithm>
#include <array>

#include "common/base/clock.h"

namespace shoal {
namespace {

constexpr Duration kDiskProbePause = 500ms;
constexpr Duration kSlowRequest = 250ms;

}  // namespace

Duration DiskProbe::Poll(bool requested) {
  if (!running_ && Now() - polled_ >= kDiskProbePause) {
    polled_ = Now();
    running_ = (SeemsSlow() || requested) && !disk_.failed();
    if (running_) thread_.Push([this] { Write(); });
    else last_ = Duration{0};
  }
  return std::max(last_.load(), thread_.LongestRunning());
}

bool DiskProbe::SeemsSlow() {
  const DiskMeter::Totals before = std::exchange(seen_, disk_.meter().totals());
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
  (void)disk_.files().Unlink(path);  // else by the next start
  last_ = Now() - began;
  running_ = false;
}

}  // namespace shoal
