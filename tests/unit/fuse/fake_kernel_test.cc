// Runs reads, writes through mappings, writebacks and other file changes in random order against a model of the
// kernel's page cache, to check that programs never see wrong bytes.
#include "tests/unit/fuse/fake_kernel.h"

#include <gtest/gtest.h>

#include "tests/support/seed.h"

namespace shoal::fuse {
namespace {

// Runs `histories` random simulations with consecutive seeds. Returns the first fault found, or "".
std::string Search(uint64_t first_seed, uint64_t histories, std::optional<Step> omitted) {
  constexpr int kEvents = 120;
  for (uint64_t seed = first_seed; seed < first_seed + histories; ++seed) {
    const KernelTraits traits{.keeps_overwritten = (seed & 1) != 0};
    const std::string fault = FakeKernel(seed, traits, (seed & 2) != 0, omitted).Run(kEvents);
    if (!fault.empty()) return "history " + std::to_string(seed) + ": " + fault;
  }
  return "";
}

TEST(FakeKernel, NoOrderOfEventsShowsWrongBytes) { EXPECT_EQ(Search(test::TestSeed() << 16, 5000, std::nullopt), ""); }

// Like Search, for readers that follow the end of a growing file.
std::string SearchAppends(uint64_t first_seed, bool watches) {
  for (uint64_t seed = first_seed; seed < first_seed + 3000; ++seed) {
    const KernelTraits traits{.keeps_overwritten = (seed & 1) != 0};
    const std::string fault = FakeKernel(seed, traits, false, std::nullopt).RunAppends(60, watches);
    if (!fault.empty()) return "history " + std::to_string(seed) + ": " + fault;
  }
  return "";
}

TEST(FakeKernel, NoPreemptedReaderTakesPaddingForData) { EXPECT_EQ(SearchAppends(test::TestSeed() << 16, true), ""); }

TEST(FakeKernel, WatchingTheEndIsNeeded) { EXPECT_TRUE(SearchAppends(0, false).ends_with("reads as padding")); }

// Leaving out any one of the mount's cache-maintenance steps must cause a fault. The exception is Step::kAwaitProbe: it
// protects lookups by which the mount sets the kernel's attributes, and the model has no such lookups.
TEST(FakeKernel, EachStepIsNeeded) {
  for (const Step step : kStepOrder) {
    if (step == Step::kAwaitProbe) continue;
    EXPECT_NE(Search(0, 50'000, step), "") << "step " << static_cast<int>(step);
  }
}

}  // namespace
}  // namespace shoal::fuse
