#include "metaserver/scheduler/estimate.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "common/proto/events.pb.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {
namespace {

constexpr double kBytesForChunk = 128 << 10;
constexpr double kFirstSeconds = 2;
constexpr double kLeastMemory = 10, kMostMemory = 3600;
constexpr double kRepairsPerSecond = 10'000;  // the most chunk repairs that a metaserver is assumed to commit
constexpr uint32_t kMinutesOfDay = 24 * 60;
constexpr double kRepairMemory = 30;
constexpr Duration kRepairEndsAfter = 3s;
// ShareTrend averages the recent share over this fraction of the time that it has measured.
constexpr double kRecentPart = 0.25;

// Returns the weight that older samples keep after `seconds`, in an average over about `memory` seconds.
double Kept(double seconds, double memory) { return std::exp2(-2 * seconds / memory); }

double SecondsAtCopyRate(const Healing& healing) {
  if (!healing.copy_rate) return 0;
  const double copies = static_cast<double>(TransferScheduler::kCopiesAtSetRate * std::max<size_t>(1, healing.servers));
  return static_cast<double>(healing.lost.bytes) / static_cast<double>(healing.copy_rate) / copies;
}

// Returns the repair time if only the hardware limits it. Each byte counts twice: one disk reads it, another writes it.
double SecondsOfHardware(const Healing& healing) {
  if (healing.GoesBySmallRate()) return static_cast<double>(healing.lost.chunks) / *healing.small_rate;
  const double rate = healing.DiskRate() * static_cast<double>(std::max<size_t>(1, healing.disks));
  return std::max(2 * healing.lost.work() / rate, static_cast<double>(healing.lost.chunks) / kRepairsPerSecond);
}

}  // namespace

double Amount::work() const { return static_cast<double>(bytes) + kBytesForChunk * static_cast<double>(chunks); }

void Speed::Add(double done, double seconds, double memory) {
  const double kept = Kept(seconds, memory);
  done_ = kept * done_ + done;
  seconds_ = kept * seconds_ + seconds;
}

std::optional<double> Speed::value() const {
  return seconds_ >= kFirstSeconds && done_ > 0 ? std::optional(done_ / seconds_) : std::nullopt;
}

void ShareTrend::Add(double share, double seconds, double memory) {
  if (last_ == 0) last_ = recent_ = share;
  const double kept = Kept(seconds, memory);
  had_ = kept * had_ + seconds * std::exchange(last_, share);
  seconds_ = kept * seconds_ + seconds;
  if (seconds_ > 0) recent_ = std::lerp(share, recent_, Kept(seconds, kRecentPart * seconds_));
}

double MemoryFor(double seconds) { return std::clamp(seconds, kLeastMemory, kMostMemory); }

double StretchToHours(double seconds, uint32_t now, uint32_t begin, uint32_t end) {
  const auto until_end = [end](uint32_t from) { return 60.0 * ((end + kMinutesOfDay - from) % kMinutesOfDay); };
  const double today = until_end(now), daily = until_end(begin);
  if (daily == 0 || seconds <= today) return seconds;
  return seconds + std::ceil((seconds - today) / daily) * (60.0 * kMinutesOfDay - daily);
}

void RepairProgress::Tick(Time now, const Amount& made, bool working) {
  if (working) worked_ = now;
  if (now - worked_ > kRepairEndsAfter) *this = {};
  if (before_) {
    const double seconds = std::chrono::duration<double>(now - ticked_).count();
    copies_.Add(static_cast<double>(made.chunks - made_.chunks), seconds, kRepairMemory);
    bytes_.Add(static_cast<double>(made.bytes - made_.bytes), seconds, kRepairMemory);
    stalled_ = made.chunks == made_.chunks ? stalled_ + seconds : 0;
  } else if (working) {
    before_ = made.chunks;
  }
  ticked_ = now;
  made_ = made;
}

void RepairProgress::Fill(const Amount& made, uint64_t missing, uint64_t waiting, pb::Progress* out) const {
  // If copies are missing but no repair is running, no server can take them. Report them as waiting.
  out->set_waiting(before_ ? waiting : waiting + missing);
  if (!before_ || missing == 0) return;
  out->set_done(made.chunks - *before_);
  out->set_left(missing);
  if (stalled_ > kRepairMemory) return;
  out->set_bytes_per_second(static_cast<uint64_t>(bytes_.rough()));
  if (const std::optional<double> speed = copies_.value())
    out->set_left_ms(std::max<uint64_t>(1, static_cast<uint64_t>(1000 * static_cast<double>(missing) / *speed)));
}

double Healing::DiskRate() const { return disk_rate.value_or(static_cast<double>(TransferScheduler::kDiskRate)); }

bool Healing::IsBoundByCopyRate() const { return SecondsAtCopyRate(*this) > SecondsOfHardware(*this); }

double Healing::Seconds() const { return std::max(SecondsAtCopyRate(*this), SecondsOfHardware(*this)); }

}  // namespace shoal::meta
