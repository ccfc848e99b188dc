// Tests how `shoal bench` determines the bottleneck from the measured counters.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/support/temp_dir.h"
#include "tools/cli/bench/counters.h"

namespace shoal::cli::bench {
namespace {

// Returns the measurements of a run with the given resource `uses`. Its 8 jobs did 1600 operations in 2 s, so each took
// 10 ms.
Evidence RowWith(std::vector<Use> uses) {
  return {.seconds = 2, .jobs = 8, .operations = 1600, .uses = std::move(uses)};
}

TEST(BenchVerdict, NamesWhatWasSaturated) {
  for (Limit kind : {Limit::kLink, Limit::kThread, Limit::kMetaserver, Limit::kProcessors}) {
    const Verdict verdict = Judge(RowWith({{Limit::kThread, "other", 0.6}, {kind, "it", 0.93}}));
    EXPECT_EQ(verdict.limit, kind);
    EXPECT_EQ(verdict.text, "it: 93% busy");
  }
}

TEST(BenchVerdict, DoubtsAThreadThatMayOnlyPoll) {
  Evidence evidence = RowWith({{Limit::kThread, "it", 1}});
  evidence.operations = 40'000;
  EXPECT_EQ(Judge(evidence).text, "perhaps it: 100% busy, polling included");
}

TEST(BenchVerdict, ABusyDiskMustHoldSomebodyUp) {
  EXPECT_EQ(Judge(RowWith({{Limit::kDisk, "deep", 1, 1.5, 0}})).limit, Limit::kUnknown);
  EXPECT_EQ(Judge(RowWith({{Limit::kDisk, "slow", 1, 7, 0}})).limit, Limit::kDisk);
  EXPECT_EQ(Judge(RowWith({{Limit::kDisk, "queued", 1, 1, 2}})).limit, Limit::kDisk);
}

TEST(BenchVerdict, ProcessorsComeBeforeDisks) {
  EXPECT_EQ(Judge(RowWith({{Limit::kDisk, "disk", 1, 8, 8}, {Limit::kProcessors, "cores", 0.9}})).text,
            "cores: 90% busy (and 1 more)");
}

TEST(BenchVerdict, RoundTripsMustExplainTheTime) {
  Evidence evidence = RowWith({{Limit::kThread, "it", 0.2}});
  for (double trip : {0.0, 0.0001, 0.1}) {
    evidence.round_trip = trip;
    EXPECT_EQ(Judge(evidence).text, "can't tell; the busiest was it: 20% busy");
  }
  evidence.round_trip = 0.005;
  EXPECT_EQ(Judge(evidence).limit, Limit::kRoundTrips);
  AddUses(ProcessCounters{"old"}, ProcessCounters{"old"}, evidence);
  EXPECT_EQ(Judge(evidence).text, "can't tell: no figures from old");
}

TEST(BenchVerdict, ShortAndCachedRowsBlameNothing) {
  Evidence evidence = RowWith({{Limit::kThread, "it", 1}});
  evidence.seconds = 0.02;
  EXPECT_EQ(Judge(evidence).limit, Limit::kUnknown);
  evidence.cached = true;
  EXPECT_EQ(Judge(evidence).limit, Limit::kCache);
}

TEST(BenchVerdict, CountsOnlyWhatAProcessDidMeanwhile) {
  ProcessCounters before{"s"};
  before.load.add_threads()->set_cpu_ns(9000);
  before.load.add_disks()->set_path("/d");
  ProcessCounters after = before;
  after.load.set_now_ns(1000);
  after.load.mutable_disks(0)->set_busy_ns(900);
  after.load.mutable_disks(0)->set_worked_ns(2000);
  after.load.mutable_disks(0)->set_waited_ns(3000);
  Evidence evidence = RowWith({});
  AddUses(before, after, evidence);
  EXPECT_EQ(Judge(evidence).text, "disk s:/d: 90% busy, 2.0 requests at work and 3.0 waiting");
}

TEST(BenchVerdict, BelievesALinksSpeedUnlessItCarriesMore) {
  const test::TempDir root;
  const std::string link = root.path() + "/sys/class/net/eth0/";
  for (const char* folder : {"device", "statistics"}) std::filesystem::create_directories(link + folder);
  std::ofstream(link + "speed") << 1000;
  const MachineCounters before = MachineCounters::Read(root.path());
  const auto after_sending = [&](int bytes) {
    std::ofstream(link + "statistics/tx_bytes") << bytes;
    Evidence evidence = RowWith({});
    AddUses(before, MachineCounters::Read(root.path()), evidence);
    return Judge(evidence);
  };
  EXPECT_EQ(after_sending(240'000'000).text, "this machine's link eth0, sending: 96% busy");
  EXPECT_EQ(after_sending(900'000'000).limit, Limit::kUnknown);
}

}  // namespace
}  // namespace shoal::cli::bench
