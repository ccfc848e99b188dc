#include "metaserver/scheduler/pace.h"

#include <algorithm>
#include <utility>

namespace shoal {
namespace {

constexpr uint64_t kFewCalls = 10;     // say nothing
constexpr double kAlwaysFine = 0.020;  // seconds: nobody calls that slow
constexpr double kMuchLonger = 3;      // times the calm time
constexpr double kStep = 0.2;          // back to the full rate in five looks at most
constexpr double kMemory = 0.1;        // weight of the latest look in the calm time
constexpr double kBurst = 0.25;        // seconds of unspent budget that are kept

constexpr double kKeptSpeed = 0.7;
constexpr double kUnnoticed = 0.001;  // seconds: changes of shorter calls are noise
// Clients that wait for a tenth of the time count as busy: most of what they need of disks, links and processors is
// not in that wait.
constexpr double kBusyWait = 0.1;
constexpr double kSpareStep = 0.1;
constexpr double kMostCredit = 1, kMostDebt = 5;  // seconds of a duty cycle

}  // namespace

void Share::Look(const ClientWork& work, bool moving, size_t disks) {
  bool restarted = work.calls < last_.calls || work.ns < last_.ns;
  uint64_t calls = restarted ? work.calls : work.calls - last_.calls;
  uint64_t ns = restarted ? work.ns : work.ns - last_.ns;
  const double passed = work.at > last_.at ? std::chrono::duration<double>(work.at - last_.at).count() : 1;
  last_ = work;
  if (!started_) {  // what was before is too old to say anything
    started_ = true;
    return;
  }
  calls_per_second_ = static_cast<double>(calls) / passed;
  double seconds = calls >= kFewCalls ? static_cast<double>(ns) / 1e9 / static_cast<double>(calls) : 0;
  if (!moving && seconds > 0) calm_ += kMemory * (seconds - calm_);
  const bool slow = moving && seconds > std::max(kAlwaysFine, kMuchLonger * calm_);
  const bool lasts = std::exchange(slow_, slow) && slow;  // a single slow second says nothing
  if (lasts) value_ = std::max(kLeast, value_ / 2);
  if (!slow) value_ = std::min(1.0, value_ + kStep);

  const double waiting = static_cast<double>(ns) / 1e9 / passed / static_cast<double>(std::max<size_t>(1, disks));
  const double left = 1 - (1 - kWhileBusy) * waiting / kBusyWait;
  const bool slowed = moving && seconds > std::max(kUnnoticed, calm_ / kKeptSpeed);
  // What light clients take is not worth a pause.
  const double next = slowed ? spare_ / 2 : spare_ + (calls == 0 ? 4 : 1) * kSpareStep;
  spare_ = std::clamp(std::min(next, left > 1 - kSpareStep ? 1 : left), kWhileBusy, 1.0);
}

void Budget::Grow(Time now, double bytes_per_second) {
  if (at_ != Time{}) {
    bytes_ += std::chrono::duration<double>(now - at_).count() * bytes_per_second;
    bytes_ = std::min(bytes_, kBurst * bytes_per_second);
  }
  at_ = now;
}

void Duty::Pass(double seconds, double share, double used) {
  seconds_ = share >= 1 ? 0 : std::clamp(seconds_ + seconds * (share - used), -kMostDebt, kMostCredit * share);
}

}  // namespace shoal
