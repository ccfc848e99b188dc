#include "metaserver/standby/protocol.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>

#include "tests/support/seed.h"
#include "tests/unit/metaserver/standby/simulation.h"

namespace shoal::meta::standby {
namespace {

constexpr int kBadDiskSeconds = 100;

uint64_t FromEnvironment(const char* name, uint64_t otherwise) {
  const char* given = std::getenv(name);
  return given ? std::strtoull(given, nullptr, 10) : otherwise;
}

// Simulates 200 random fault histories, in which no invariant may break. Set SHOAL_SEEDS=10000 for a longer run, or
// SHOAL_SEEDS=1 SHOAL_SEED=N SHOAL_TRACE=1 to print the events of one.
TEST(StandbyProtocol, KeepsWhatItPromises) {
  const uint64_t first = FromEnvironment("SHOAL_SEED", 1), count = FromEnvironment("SHOAL_SEEDS", 200);
  const bool trace = FromEnvironment("SHOAL_TRACE", 0) != 0;
  Outcome all;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    const Outcome one = Simulate({.seed = seed, .trace = trace});
    EXPECT_EQ(one.broken, "") << "SHOAL_SEEDS=1 SHOAL_SEED=" << seed;
    all.answers += one.answers;
    all.take_overs += one.take_overs;
    all.faults += one.faults;
    all.copies += one.copies;
    all.lost_histories += one.lost_histories;
    all.objections += one.objections;
    all.longest_standstill = std::max(all.longest_standstill, one.longest_standstill);
  }
  printf("%lu faults, %lu take-overs, %lu copies of the state, %lu answers\n", all.faults, all.take_overs, all.copies,
         all.answers);
  printf("%lu times power cuts took something that was not synced\n", all.lost_histories);
  printf("with one fault at a time nothing could be changed for at most %.1f s\n",
         std::chrono::duration<double>(all.longest_standstill).count());
  if (count < 100) return;
  // Check that the simulations really reached the situations that they are meant to test.
  EXPECT_GT(all.answers, count * 200);
  EXPECT_GT(all.take_overs, count * 2);
  EXPECT_GT(all.copies, 0u);
  EXPECT_GT(all.lost_histories, 0u);
  EXPECT_GT(all.objections, 0u);
}

TEST(StandbyProtocol, OneBadDiskAtATimeCostsNothing) {
  const uint64_t first = test::TestSeed(),
                 count = FromEnvironment("SHOAL_SEEDS", FromEnvironment("SHOAL_LONG", 0) != 0 ? 3000 : 40);
  const bool trace = FromEnvironment("SHOAL_TRACE", 0) != 0;
  Outcome all;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    const Outcome one = Simulate({.seed = seed, .seconds = kBadDiskSeconds, .bad_disks = true, .trace = trace});
    EXPECT_EQ(one.broken, "") << "SHOAL_SEEDS=1 SHOAL_SEED=" << seed;
    all.faults += one.faults;
    all.copies += one.copies;
    all.appointments += one.appointments;
  }
  printf("%lu faults, %lu copies of the state, %lu appointments\n", all.faults, all.copies, all.appointments);
  if (count < 40) return;
  EXPECT_GT(all.copies, 0u);
  EXPECT_GT(all.appointments, 0u);
}

// With this seed, the only in-sync metaserver loses unsynced log entries in a power cut. It appoints as primary another
// that has more of them, but not all. That loss is allowed, although the new primary has had no power cut itself.
TEST(StandbyProtocol, ALossThatPowerCutsAllowMayShowOnlyInALaterTerm) {
  const Outcome outcome = Simulate({.seed = 7382});
  EXPECT_EQ(outcome.broken, "");
  EXPECT_GT(outcome.lost_histories, 0u);
  EXPECT_GT(outcome.appointments, 0u);
}

TEST(StandbyProtocol, AMemberComesIntoSyncWhenItsSlowDiskHasCaughtUp) {
  for (const uint64_t seed : {226854013u, 226807415u}) EXPECT_EQ(Simulate({.seed = seed}).broken, "") << seed;
}

TEST(StandbyProtocol, ALogHasNoGapWhereTheStateWasCopied) { EXPECT_EQ(Simulate({.seed = 1010380}).broken, ""); }

TEST(StandbyProtocol, AMemberGetsNoGroupsBeyondThoseThatAreForgotten) {
  const BootTime now = 1000s;
  OnDisk disk;
  disk.run = 1;
  Protocol primary(1, {1, 2}, disk, now);
  Append last;
  const auto settle = [&] {
    for (auto actions = primary.Take(); !actions.empty(); actions = primary.Take()) {
      for (Action& action : actions) {
        if (auto* write = std::get_if<Write>(&action)) primary.Durable(write->number, now);
        if (auto* keep = std::get_if<KeepTerm>(&action)) primary.TermKept(keep->term, now);
        if (auto* send = std::get_if<Send>(&action)) last = std::get<Append>(send->message.body);
        if (auto* swap = std::get_if<SwapRecord>(&action)) {
          ++swap->next.revision;
          primary.Learn(swap->next, now);
        }
      }
    }
  };
  Record record;
  record.revision = record.primary = 1;
  record.in_sync = {1};
  record.members = {{1, Contact()}, {2, Contact()}};
  primary.Learn(record, now);
  settle();
  ASSERT_TRUE(primary.serves());
  const auto changes = std::make_shared<const std::string>("changes");
  for (uint64_t txn = 2; txn <= 200; ++txn) primary.Submit(txn, changes, now);
  settle();

  Ack ack;
  ack.run = 1;
  ack.matched = {1, 10};
  primary.Receive({2, 1, ack}, now);
  settle();
  ASSERT_FALSE(last.groups.empty());
  ack.matched = last.groups.back().at;
  primary.Forget({1, ack.matched.txn + 1});
  primary.Submit(201, changes, now);
  settle();
  EXPECT_TRUE(last.groups.empty());

  primary.Receive({2, 1, ack}, now);
  EXPECT_TRUE(primary.peers().at(2).unknown == ack.matched);
}

// A safety rule of the protocol, and a seed for which the simulation fails if that rule is disabled.
struct Needed {
  Rule rule;
  const char* name;
  uint64_t seed;
  bool bad_disks = false;
};

// Disabling any one safety rule must make the simulation fail. A change to the simulation can alter which seed shows
// that, so up to 3000 seeds are tried, starting at the listed one.
TEST(StandbyProtocol, NeedsEachRule) {
  constexpr Needed kRules[] = {
      {Rule::kAllHaveIt, "kAllHaveIt", 1},
      {Rule::kBothSets, "kBothSets", 8},
      {Rule::kLease, "kLease", 51},
      {Rule::kSilence, "kSilence", 167},
      {Rule::kOnlyInSync, "kOnlyInSync", 9},
      {Rule::kNothingOld, "kNothingOld", 6365},
      {Rule::kOldGroupsFirst, "kOldGroupsFirst", 1},
      {Rule::kOwnGroup, "kOwnGroup", 136},
      {Rule::kOldLeases, "kOldLeases", 6},
      {Rule::kTermOnDisk, "kTermOnDisk", 1034},
      {Rule::kThisRun, "kThisRun", 1058},
      {Rule::kDoubt, "kDoubt", 1719},
      {Rule::kHasAll, "kHasAll", 4162},
      {Rule::kHasAllOnDisk, "kHasAllOnDisk", 907},
      {Rule::kHangingDisk, "kHangingDisk", 87},
      {Rule::kStuck, "kStuck", 42},
      {Rule::kResignFirst, "kResignFirst", 4477},
      {Rule::kNewest, "kNewest", 2, true},
      {Rule::kFloor, "kFloor", 6, true},
      {Rule::kLaterRun, "kLaterRun", 3, true},
      {Rule::kNoOlderCopy, "kNoOlderCopy", 12, true},
  };
  for (const Needed& needed : kRules) {
    uint64_t seed = needed.seed;
    std::string broken;
    while (broken.empty() && seed < needed.seed + 3000)
      broken = Simulate({.seed = seed++,
                         .seconds = needed.bad_disks ? kBadDiskSeconds : Plan().seconds,
                         .left_out = needed.rule,
                         .bad_disks = needed.bad_disks})
                   .broken;
    EXPECT_NE(broken, "") << needed.name << " could be left out";
    printf("without %s: seed %lu, %s\n", needed.name, seed - 1, broken.c_str());
  }
}

TEST(StandbyProtocol, LeasesCountFromTheRequest) {
  std::string broken;
  for (uint64_t seed = 1; broken.empty() && seed < 1000; ++seed) {
    broken = Simulate({.seed = seed, .caches_from_answer = true}).broken;
  }
  EXPECT_NE(broken.find("a cache still has"), std::string::npos) << broken;
}

}  // namespace
}  // namespace shoal::meta::standby
