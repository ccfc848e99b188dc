#include "fuse/state/pin_suspects.h"

#include <gtest/gtest.h>

namespace shoal::fuse {
namespace {

using Scope = PinSuspects::Scope;
using Ids = std::vector<uint32_t>;
constexpr SteadyTime kStart = SteadyTime() + 1h;

bool All(uint32_t) { return true; }

TEST(PinSuspects, SearchesNarrowAsTheirSharesAreSpent) {
  PinSuspects suspects;
  suspects.Searched(Scope::kAll, 0, 19ms, kStart);
  EXPECT_EQ(suspects.Affordable(kStart), Scope::kAll);
  suspects.Searched(Scope::kAll, 0, 3ms, kStart);
  EXPECT_EQ(suspects.Affordable(kStart), Scope::kSuspects);
  suspects.Searched(Scope::kSuspects, 0, 21ms, kStart);
  EXPECT_EQ(suspects.Affordable(kStart), Scope::kNone);
  suspects.Pinned(7, kStart);
  suspects.Searched(Scope::kHolders, 0, 1s, kStart);
  EXPECT_EQ(suspects.Affordable(kStart), Scope::kHolders);
  EXPECT_EQ(suspects.Affordable(kStart + 100ms), Scope::kSuspects);
  EXPECT_EQ(suspects.Affordable(kStart + 200ms), Scope::kAll);
}

TEST(PinSuspects, AreTheLatestAskersTheHoldersAndNewProcesses) {
  PinSuspects suspects;
  for (const uint32_t newest : {500, 501}) suspects.Searched(Scope::kAll, newest, {}, kStart);
  suspects.Asked(10, kStart);
  for (const uint32_t thread : {20, 0, 20, 502}) suspects.Asked(thread, kStart + 5s);
  suspects.Pinned(30, kStart + 5s);
  EXPECT_EQ(suspects.Of(Scope::kSuspects, 502, kStart + 11s, All), (Ids{20, 30, 501, 502}));
  EXPECT_EQ(suspects.Of(Scope::kHolders, 502, kStart + 11s, All), Ids{30});
  const auto none = [](uint32_t) { return false; };
  EXPECT_EQ(suspects.Of(Scope::kSuspects, 502, kStart + 11s, none), (Ids{20, 30, 502})) << "new threads are left out";
}

TEST(PinSuspects, StayFewWhenThereAreManyOrTheIdsWrap) {
  PinSuspects suspects;
  EXPECT_EQ(suspects.Of(Scope::kSuspects, 100'000, kStart, All).size(), 256);
  for (int twice = 0; twice < 2; ++twice) suspects.Searched(Scope::kAll, 32'000, {}, kStart);
  EXPECT_EQ(suspects.Of(Scope::kSuspects, 2, kStart, All), (Ids{1, 2}));
  for (uint32_t thread = 1; thread <= 100; ++thread) suspects.Asked(thread, kStart + thread * 1ms);
  const Ids latest = suspects.Of(Scope::kSuspects, 32'000, kStart, All);
  EXPECT_EQ(latest.size(), 16);
  EXPECT_EQ(latest.front(), 85);
}

}  // namespace
}  // namespace shoal::fuse
