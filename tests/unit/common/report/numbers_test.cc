// Tests that status reports stay sensible when a server sends extreme numbers: huge, negative or NaN.
#include "common/report/numbers.h"

#include <gtest/gtest.h>

#include <cmath>
#include <nlohmann/json.hpp>

#include "common/proto/events.pb.h"
#include "common/report/areas.h"
#include "common/report/balance.h"
#include "common/report/policy.h"
#include "common/report/status.h"

namespace shoal {
namespace {

::testing::AssertionResult Says(const std::string& text, const std::string& part) {
  if (text.contains(part)) return ::testing::AssertionSuccess();
  return ::testing::AssertionFailure() << "no '" << part << "' in:\n" << text;
}

TEST(WildNumbers, BecomeTheNearestInRange) {
  EXPECT_EQ(WholePart(2.9), 2u);
  EXPECT_EQ(WholePart(0x1p63), uint64_t{1} << 63);
  for (double low : {-1.0, -HUGE_VAL, std::nan("")}) {
    EXPECT_EQ(WholePart(low), 0u);
    EXPECT_EQ(UnitPart(low), 0);
  }
  for (double high : {0x1p64, HUGE_VAL}) {
    EXPECT_EQ(WholePart(high), UINT64_MAX);
    EXPECT_EQ(UnitPart(high), 1);
  }
  EXPECT_EQ(TimeBetween(-2, 3).count(), 5);
  EXPECT_EQ(TimeBetween(INT64_MAX, INT64_MIN).count(), 0);
  EXPECT_TRUE(TimeBetween(INT64_MIN, INT64_MAX) == kLongestShown);
}

TEST(WildNumbers, InTheStatus) {
  for (uint64_t huge : {uint64_t{INT64_MAX}, UINT64_MAX}) {
    pb::TopResponse top;
    pb::Overview& overview = *top.mutable_overview();
    overview.mutable_status()->set_uptime_ms(huge);
    overview.mutable_recovery()->set_left(1);
    overview.mutable_recovery()->set_left_ms(huge);
    overview.mutable_backups()->set_directory("/backup");
    overview.mutable_backups()->set_newest_ns(INT64_MIN);
    pb::MemberStatus& member = *overview.mutable_standbys()->add_members();
    member.set_state(pb::MemberStatus::AWAY);
    member.set_silent_ms(huge);
    for (const char* part : {"up 36500d", "/s, 36500d left", "last backup 36500d ago", "away for 36500d"})
      EXPECT_TRUE(Says(StatusText(top), part));

    overview.mutable_recovery()->set_left(0);
    overview.mutable_recovery()->set_waiting(1);
    overview.add_awaited("a");
    overview.set_repair_in_ms(huge);
    EXPECT_TRUE(Says(StatusText(top), "repair starts in 36500d"));
  }
}

TEST(WildNumbers, InRatesAndBars) {
  EXPECT_EQ(FormatByteRate(UINT64_MAX, 1), "16.0 EiB/s");
  EXPECT_EQ(Bar(std::nan(""), 2), "░░");
}

TEST(WildNumbers, InTheBalance) {
  pb::RebalanceResponse status;
  status.set_state("moving");
  status.set_moved_bytes(UINT64_MAX);
  status.set_left_bytes(2);  // moved_bytes + left_bytes overflows to 1
  status.set_has_eta(true);
  status.set_eta_seconds(UINT64_MAX);
  EXPECT_TRUE(Says(BalanceLine(status), "[====================] 100 %"));
  EXPECT_TRUE(Says(BalanceLine(status), "36500d left"));

  pb::BalancedServer& server = *status.add_servers();
  server.set_state("draining");
  server.set_eta_seconds(INT64_MAX);
  EXPECT_TRUE(Says(BalanceText(status), " in 36500d"));
  status.set_mean_fill(-1);
  EXPECT_TRUE(Says(BalanceText(status), "[|" + std::string(39, ' ') + "]"));
  status.set_mean_fill(1e300);
  EXPECT_TRUE(Says(BalanceText(status), "[" + std::string(40, ' ') + "]"));
}

TEST(WildNumbers, InPoliciesAndAreas) {
  pb::PolicyOverview policies;
  policies.set_seconds_left(UINT64_MAX);
  policies.set_counted_ns(1);
  policies.set_coded_chunks(1);
  policies.set_saved_bytes(INT64_MIN);
  EXPECT_TRUE(Says(PoliciesText(policies), "36500d left"));
  EXPECT_TRUE(Says(PoliciesText(policies), "8.0 EiB more than copies take"));

  pb::AreasOverview areas;
  areas.add_listed();  // one entry is listed, although the reported total is 0
  EXPECT_EQ(AreasJson(areas)["directories_left_out"], 0);
}

}  // namespace
}  // namespace shoal
