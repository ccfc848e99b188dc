// Tests which scheduled snapshots are kept, by simulating years of a schedule and comparing with a simple model that
// knows the true time.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <random>
#include <set>

#include "metaserver/areas/retention.h"

namespace shoal::meta {
namespace {

// All times in this file are in seconds, unless their name ends in _ns.
constexpr int64_t kOneHour = 3600, kOneDay = 24 * kOneHour, kOneYear = 365 * kOneDay, kNsInSecond = 1'000'000'000;
constexpr int64_t kFirstDay = 1'798'761'600;  // 2027-01-01 UTC, so the three simulated years include a leap day

struct KeepRule {
  int64_t every, keep;
  uint32_t daily, weekly, monthly;

  size_t most() const { return keep / every + 1 + daily + weekly + monthly; }
};
constexpr KeepRule kKeepRules[] = {{kOneHour, 2 * kOneDay, 30, 0, 12},
                                   {6 * kOneHour, kOneDay, 7, 8, 24},
                                   {5 * kOneHour, 5 * kOneHour, 1, 1, 1},
                                   {kOneDay, 3 * kOneDay, 0, 4, 6},
                                   {3 * kOneHour, 7 * kOneDay, 0, 0, 0}};

// Simulates a snapshot schedule as SnapshotSchedules and SnapshotMaker run it, and also computes which snapshots a
// simple model would keep.
class PlayedSchedule {
 public:
  explicit PlayedSchedule(const KeepRule& rule) : rule_(rule) {
    schedule_.set_every_ns(rule.every * kNsInSecond);
    schedule_.set_keep_ns(rule.keep * kNsInSecond);
    counts_.set_daily(rule.daily);
    counts_.set_weekly(rule.weekly);
    counts_.set_monthly(rule.monthly);
  }

  int64_t now = kFirstDay + 1234;  // the true time; a snapshot's name is the true time at which it was taken
  int64_t clock_error = 0;

  // Takes a snapshot if one is due, and advances the time to when the next one is due.
  void Step() {
    const int64_t clock = now + clock_error;
    if (taken_.empty() || taken_.back().created_ns / schedule_.every_ns() != clock / rule_.every) Take(clock);
    now += rule_.every - clock % rule_.every;
  }

  std::set<int64_t> Kept() const { return {names_.begin(), names_.end()}; }
  bool HadRightClock(int64_t name) const { return !by_wrong_clock_.contains(name); }

  // Returns the snapshots that must be kept even if the clock jumps: the newest `keep / every`, and the first of each
  // of the most recent days, weeks and months that have a snapshot.
  std::set<int64_t> Promised() const {
    std::set<int64_t> kept;
    const auto keep_last = [&](const std::vector<int64_t>& names, int64_t count) {
      kept.insert(names.end() - std::min(std::ssize(names), count), names.end());
    };
    keep_last(all_, rule_.keep / rule_.every);
    keep_last(days_.firsts, rule_.daily);
    keep_last(weeks_.firsts, rule_.weekly);
    keep_last(months_.firsts, rule_.monthly);
    return kept;
  }
  // Returns the snapshots that must be kept if the clock is right: those of Promised(), and all that are at most `keep`
  // older than the newest.
  std::set<int64_t> Modelled() const {
    std::set<int64_t> kept = Promised();
    kept.insert(std::ranges::lower_bound(all_, all_.back() - rule_.keep), all_.end());
    return kept;
  }

 private:
  struct Periods {
    std::string current;
    std::vector<int64_t> firsts;

    void Note(time_t time, const char* format) {
      tm date;
      char name[32];
      strftime(name, sizeof name, format, gmtime_r(&time, &date));
      if (std::exchange(current, name) != name) firsts.push_back(time);
    }
  };

  void Take(int64_t clock) {
    const int64_t clock_ns = clock * kNsInSecond;
    taken_.push_back({clock_ns, taken_.empty() ? 0 : SkippedAfter(taken_.back(), schedule_.every_ns(), clock_ns)});
    names_.push_back(now);
    const std::vector<size_t> expired = ChooseExpired(taken_, schedule_, counts_, clock_ns);
    for (auto i = expired.rbegin(); i != expired.rend(); ++i) {
      taken_.erase(taken_.begin() + static_cast<ptrdiff_t>(*i));
      names_.erase(names_.begin() + static_cast<ptrdiff_t>(*i));
    }
    all_.push_back(now);
    if (clock_error != 0) by_wrong_clock_.insert(now);
    days_.Note(now, "%F");
    weeks_.Note(now, "%G-%V");
    months_.Note(now, "%Y-%m");
  }

  const KeepRule rule_;
  pb::SnapshotSchedule schedule_;
  pb::SnapshotRetention counts_;
  std::vector<SnapshotTimes> taken_;
  std::vector<int64_t> names_, all_;
  std::set<int64_t> by_wrong_clock_;
  Periods days_, weeks_, months_;
};

// Runs a schedule for three years with frequent outages and, if `jumps` is set, periods with a wrong clock. Checks that
// no snapshot is deleted early. Without `jumps`, three undisturbed years follow, after which no extra snapshot may be
// left.
void PlayWithMishaps(const KeepRule& rule, uint64_t seed, bool jumps) {
  SCOPED_TRACE(testing::Message() << "every " << rule.every << " s, seed " << seed);
  std::mt19937_64 random(seed);
  const auto up_to = [&](std::initializer_list<int64_t> limits) {
    return 1 + static_cast<int64_t>(random() % static_cast<uint64_t>(limits.begin()[random() % limits.size()]));
  };
  PlayedSchedule played(rule);
  size_t wrong_spells = 0;
  for (int64_t next = kFirstDay + up_to({60 * kOneDay}); played.now < kFirstDay + 3 * kOneYear || played.clock_error;) {
    if (played.now >= next) {
      if (played.clock_error != 0) {
        played.clock_error = 0;
      } else if (jumps && random() % 2) {
        // The error exceeds two intervals, because the schedule does not detect smaller clock jumps.
        const int64_t error = 2 * rule.every + up_to({kOneDay, 40 * kOneDay, 50 * kOneYear});
        played.clock_error = random() % 2 ? error : -error;
        ++wrong_spells;
      } else {
        played.now += up_to({kOneDay, 10 * kOneDay, 100 * kOneDay});
      }
      next = played.now + (played.clock_error ? up_to({kOneHour, 5 * kOneDay}) : up_to({60 * kOneDay}));
    }
    played.Step();
    // Snapshots taken while the clock was wrong may be missing, since the schedule can't know which of them was the
    // first of its day.
    const std::set<int64_t> kept = played.Kept();
    for (const int64_t name : jumps ? played.Promised() : played.Modelled())
      ASSERT_TRUE(kept.contains(name) || !played.HadRightClock(name)) << name << " is gone at " << played.now;
    // The number of snapshots must stay bounded. The bound grows with each period of wrong clock, because a snapshot
    // that is dated in the future stays until that date.
    ASSERT_LE(kept.size(), 2 * rule.most() + 8 + wrong_spells * (rule.keep / rule.every + 2)) << "at " << played.now;
  }
  if (jumps) return;
  while (played.now < kFirstDay + 6 * kOneYear) played.Step();
  EXPECT_EQ(played.Kept(), played.Modelled()) << "what the outages have spared must go in the end";
}

uint64_t FirstRetentionSeed() {
  const char* given = std::getenv("SHOAL_SEED");
  return 100 * (given ? std::strtoull(given, nullptr, 10) : 1);
}

TEST(SnapshotRetention, EqualsTheModelWhileAllGoesWell) {
  for (const KeepRule& rule : kKeepRules) {
    PlayedSchedule played(rule);
    while (played.now < kFirstDay + 3 * kOneYear) {
      played.Step();
      ASSERT_EQ(played.Kept(), played.Modelled()) << "every " << rule.every << " s, at " << played.now;
      ASSERT_LE(played.Kept().size(), rule.most());
    }
  }
}

TEST(SnapshotRetention, OutagesDeleteNothingEarly) {
  for (const KeepRule& rule : kKeepRules) {
    for (uint64_t i = 0; i < 2; ++i) PlayWithMishaps(rule, FirstRetentionSeed() + i, false);
  }
}

TEST(SnapshotRetention, AWrongClockDeletesNothingEarly) {
  for (const KeepRule& rule : kKeepRules) {
    for (uint64_t i = 0; i < 5; ++i) PlayWithMishaps(rule, FirstRetentionSeed() + i, true);
  }
}

TEST(SnapshotRetention, AClockThatRacesThroughYearsDeletesNoMonthlySnapshot) {
  PlayedSchedule played(kKeepRules[0]);
  while (played.now < kFirstDay + kOneYear - 10 * kOneDay) played.Step();
  for (int jump = 0; jump < 100; ++jump) {
    played.clock_error += 40 * kOneDay;
    played.Step();
  }
  const std::set<int64_t> kept = played.Kept();
  EXPECT_TRUE(std::ranges::includes(kept, played.Promised()));
  EXPECT_TRUE(kept.contains(kFirstDay + 1234));
}

TEST(SnapshotRetention, WithoutAScheduleNothingExpires) {
  const std::vector<SnapshotTimes> taken{{1}, {2}, {3}};
  EXPECT_TRUE(ChooseExpired(taken, {}, {}, kFirstDay * kNsInSecond).empty());
}

}  // namespace
}  // namespace shoal::meta
