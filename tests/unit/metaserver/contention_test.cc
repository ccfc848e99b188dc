// When a directory counts as contended.
#include "metaserver/sessions/contention.h"

#include <gtest/gtest.h>

#include <string>

namespace shoal::meta {
namespace {

// In `history`, a capital letter is a change by that client, and a small one is a read.
bool IsContendedAfter(const std::string& history) {
  Contention contention;
  for (const char step : history) {
    if (step < 'a') contention = contention.AfterChange(SessionId(step - 'A' + 1));
    else contention = contention.AfterRead(SessionId(step - 'a' + 1));
  }
  return contention.contended();
}

TEST(Contention, FollowsTheCounts) {
  const std::string reads(15, 'c'), changes(6, 'A');
  const std::pair<std::string, bool> table[] = {
      {"", false},
      {"AB", false},
      {"ABA", true},
      {"ABC", true},
      {"AbAbAbAb", false},
      {"ABA" + reads, true},
      {"ABA" + reads + "c", false},
      {"ABA" + reads + "A" + reads, true},
      {"ABA" + reads + "cBA", false},
      {"ABA" + changes, true},
      {"ABA" + changes + "A", false},
      {"ABA" + changes + "aA", false},
      {"ABA" + changes + "bA", true},
      {"ABA" + changes + "AB", false},
      {"ABA" + changes + "ABA", true},
      {std::string(1000, 'A') + "BA", true},
  };
  for (const auto& [history, contended] : table) EXPECT_EQ(IsContendedAfter(history), contended) << history;
}

}  // namespace
}  // namespace shoal::meta
