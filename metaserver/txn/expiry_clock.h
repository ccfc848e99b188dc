// ExpiryClock: says what is old enough to be deleted, even if the wall clock has jumped ahead.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/clock.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

// A busy metaserver notes the time in the LifeRecord every ten minutes. If its clock is much further on than that note
// and the time that it has seen pass, that is a jump: somebody has set the clock, a standby with a wrong clock has
// taken over, or the cluster was idle or down before this metaserver began. The length of a jump does not count towards
// the age of anything that is older than the jump.
class ExpiryClock {
 public:
  static constexpr std::chrono::nanoseconds kLeastJump = std::chrono::minutes(15);
  struct Moment {
    int64_t wall_ns = WallClock();
    BootTime boot = BootNow();
  };

  ExpiryClock() = default;
  // As the record says at `now`.
  ExpiryClock(const pb::LifeRecord& life, Moment now);

  // What has this time or an earlier one is at least `age` old.
  int64_t Ago(std::chrono::nanoseconds age, Moment now) const;
  int64_t Ago(std::chrono::nanoseconds age) const { return Ago(age, Moment()); }

  // `busy`: the metadata has just changed. An idle cluster writes nothing.
  bool IsNoteDue(Moment now, bool busy) const;
  // Writes the time and any new jump into the record, from which the next ExpiryClock is then made.
  void Note(Moment now, pb::LifeRecord* life) const;

 private:
  int64_t UnnotedJump(Moment now) const;

  int64_t noted_ns_ = 0;
  BootTime noted_at_{0};
  std::vector<pb::LifeRecord::ClockJump> jumps_;  // the oldest first
};

}  // namespace shoal::meta
