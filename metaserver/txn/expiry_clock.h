// ExpiryClock: says what is old enough to be deleted, even if the wall clock has jumped ahead.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/clock.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

// Decides what is old enough to be deleted, so that a forward jump of the wall clock does not make data expire early.
// The length of a jump does not count towards the age of anything older than the jump.
//
// To detect jumps, a busy metaserver saves the time in the LifeRecord every ten minutes. There was a jump if the wall
// clock is more than kLeastJump ahead of the saved time plus the time that this process has seen elapse. That happens
// if somebody has set the clock, a standby with a wrong clock has taken over, or the cluster was idle or down before
// this metaserver started.
class ExpiryClock {
 public:
  static constexpr std::chrono::nanoseconds kLeastJump = std::chrono::minutes(15);
  struct Moment {
    int64_t wall_ns = WallClock();
    BootTime boot = BootNow();
  };

  ExpiryClock() = default;
  // Loads the saved time and the known clock jumps from `life`. Elapsed time is measured from `now`.
  ExpiryClock(const pb::LifeRecord& life, Moment now);

  // Returns a cutoff in wall-clock nanoseconds: anything with this timestamp or an earlier one is at least `age` old,
  // not counting clock jumps.
  int64_t Ago(std::chrono::nanoseconds age, Moment now) const;
  int64_t Ago(std::chrono::nanoseconds age) const { return Ago(age, Moment()); }

  // Returns whether it is time to call Note, which saves the current time. That is so if the wall clock has jumped
  // ahead, or if `busy` is set and the saved time differs from `now` by ten minutes. Set `busy` only if the metadata
  // has just changed, so that an idle cluster makes no periodic writes.
  bool IsNoteDue(Moment now, bool busy) const;
  // Writes the current time and any new clock jump into `life`. The caller then builds the next ExpiryClock from that
  // record.
  void Note(Moment now, pb::LifeRecord* life) const;

 private:
  int64_t UnnotedJump(Moment now) const;

  int64_t noted_ns_ = 0;
  BootTime noted_at_{0};
  std::vector<pb::LifeRecord::ClockJump> jumps_;  // recorded clock jumps, oldest first
};

}  // namespace shoal::meta
