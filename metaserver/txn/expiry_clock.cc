#include "metaserver/txn/expiry_clock.h"

#include <cstdlib>
#include <ranges>

namespace shoal::meta {
namespace {

constexpr std::chrono::nanoseconds kNoteTimeEvery = std::chrono::minutes(10);
constexpr int kMostClockJumps = 64;

}  // namespace

ExpiryClock::ExpiryClock(const pb::LifeRecord& life, Moment now)
    : noted_ns_(life.clock_ns()), noted_at_(now.boot), jumps_(life.clock_jumps().begin(), life.clock_jumps().end()) {}

int64_t ExpiryClock::UnnotedJump(Moment now) const {
  const int64_t ahead = now.wall_ns - noted_ns_ - (now.boot - noted_at_).count();
  return noted_ns_ != 0 && ahead > kLeastJump.count() ? ahead : 0;
}

// Computes now minus `age`, moved earlier by the length of the wall clock's forward jumps in that period. Backward
// jumps are ignored: moving the cutoff later for them would make everything stamped after such a jump expire at once.
int64_t ExpiryClock::Ago(std::chrono::nanoseconds age, Moment now) const {
  int64_t time_ns = now.wall_ns - age.count() - UnnotedJump(now);
  for (const pb::LifeRecord::ClockJump& jump : jumps_ | std::views::reverse) {
    if (time_ns >= 0 && time_ns < jump.to_ns()) time_ns -= jump.by_ns();
  }
  return time_ns;
}

bool ExpiryClock::IsNoteDue(Moment now, bool busy) const {
  return UnnotedJump(now) != 0 || (busy && std::abs(now.wall_ns - noted_ns_) >= kNoteTimeEvery.count());
}

void ExpiryClock::Note(Moment now, pb::LifeRecord* life) const {
  life->set_clock_ns(now.wall_ns);
  const int64_t by_ns = UnnotedJump(now);
  if (by_ns == 0) return;
  if (life->clock_jumps_size() >= kMostClockJumps) life->mutable_clock_jumps()->DeleteSubrange(0, 1);
  pb::LifeRecord::ClockJump* jump = life->add_clock_jumps();
  jump->set_to_ns(now.wall_ns);
  jump->set_by_ns(by_ns);
}

}  // namespace shoal::meta
