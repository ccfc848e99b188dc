#include "client/session/cluster_clock.h"

#include <algorithm>

namespace shoal::client {
namespace {

// In nanoseconds. If the metaserver's clock is set back by more than this, the estimate follows it at once.
constexpr int64_t kJump = 1'000'000'000;

}  // namespace

void ClusterClock::Hear(int64_t told_ns, BootTime here) {
  if (told_ns == 0) return;
  const int64_t offset = told_ns - here.count();
  if (heard_ && Offset() - offset > kJump) this_window_ = last_window_ = INT64_MIN;
  if (here >= window_end_) {
    last_window_ = this_window_;
    this_window_ = INT64_MIN;
    window_end_ = here + kWindow;
  }
  this_window_ = std::max(this_window_, offset);
  heard_ = true;
}

void ClusterClock::HearStamp(int64_t given_ns, BootTime here) {
  if (!heard_) return;
  const int64_t ahead = given_ns - here.count() - Offset();
  if (ahead > 0 && ahead < kJump) this_window_ = std::max(this_window_, given_ns - here.count());
}

int64_t ClusterClock::At(BootTime here) {
  if (own_ || !heard_) return WallClock();
  const int64_t now = here.count() + Offset();
  if (last_ <= now || last_ - now > kJump) last_ = now;
  return last_;
}

}  // namespace shoal::client
