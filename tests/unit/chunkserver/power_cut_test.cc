// Power cuts at every step of what chunkservers write, on one and on all, and that each sync is needed.
#include <gtest/gtest.h>

#include <iostream>

#include "tests/support/seed.h"
#include "tests/support/sync_rules.h"
#include "tests/unit/chunkserver/power_cut_workload.h"

namespace shoal {
namespace {

using test::CutWorkload;

void Report(const CutWorkload& run) {
  std::cout << run.images() << " images of members, " << run.whole_images() << " of all, " << run.second_images()
            << " of a second cut, in " << run.recorder().steps() << " steps" << std::endl;
  EXPECT_EQ(run.violation(), "");
  for (const std::string& rule : run.recorder().rules()) EXPECT_FALSE(rule.starts_with("unknown")) << rule;
}

TEST(PowerCutTest, EveryStepOfOneMember) {
  CutWorkload run(test::TestSeed(), 1000 / test::kImageShare, 0);
  run.Work(60);
  Report(run);
}

TEST(PowerCutTest, ManyStepsOfAll) {
  CutWorkload run(test::TestSeed(), 0, 60 / test::kImageShare);
  run.Work(60);
  Report(run);
}

TEST(PowerCutTest, EveryStepOfOneMemberWithPacks) {
  CutWorkload run(test::TestSeed(), 1000 / test::kImageShare, 0, "", true);
  run.Work(60);
  Report(run);
}

TEST(PowerCutTest, ManyStepsOfAllWithPacks) {
  CutWorkload run(test::TestSeed(), 0, 60 / test::kImageShare, "", true);
  run.Work(60);
  Report(run);
}

// The test of the tests: without any one of the syncs they find something.
class SyncTest : public ::testing::TestWithParam<const char*> {};

TEST_P(SyncTest, IsNeeded) {
  test::ExpectFound([](uint64_t seed) {
    CutWorkload run(seed, 150, 60, GetParam());
    run.Work(150);
    return run.violation();
  });
}

// Not "run" and "history": each says that the directory is open, so either can stand in for the other.
INSTANTIATE_TEST_SUITE_P(Rules, SyncTest,
                         ::testing::Values("identity", "data-directory", "replica", "name-of-replica",
                                           "region-before-write", "data-before-version", "version", "copy",
                                           "name-of-copy", "name-of-dropped"),
                         test::NameOfRule);

class PackSyncTest : public ::testing::TestWithParam<const char*> {};

TEST_P(PackSyncTest, IsNeeded) {
  test::ExpectFound([](uint64_t seed) {
    CutWorkload run(seed, 150, 0, GetParam(), true);
    run.Work(150);
    return run.violation();
  });
}

INSTANTIATE_TEST_SUITE_P(Rules, PackSyncTest,
                         ::testing::Values("name-of-pack", "packed-replica", "slot", "packed-copy", "slot-of-dropped",
                                           "unpacked", "name-of-unpacked", "shared-copy", "shared-version"),
                         test::NameOfRule);

}  // namespace
}  // namespace shoal
