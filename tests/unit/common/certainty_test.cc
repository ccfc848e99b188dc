#include "common/cluster/certainty.h"

#include <gtest/gtest.h>

namespace shoal {
namespace {

TEST(Certainty, AllIsWellOnlyIfAllWasExaminedAndNothingFound) {
  for (const bool records : {false, true}) {
    for (const uint32_t servers : {0u, 1u, 2u, 3u}) {
      for (const bool chunks : {false, true}) {
        const std::string why = WhyNotKnown({records, servers, chunks});
        const bool examined = !records && servers == 0 && !chunks;
        EXPECT_EQ(Assess(false, why), examined ? Assessment::kWell : Assessment::kNotKnownYet) << why;
        EXPECT_EQ(Assess(true, why), Assessment::kTrouble) << why;
      }
    }
  }
}

}  // namespace
}  // namespace shoal
