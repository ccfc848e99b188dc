#include <gtest/gtest.h>

#include "tests/support/eventually.h"
#include "tools/cli/child.h"

namespace shoal::cli {
namespace {

// `shoal dev start` waits for standbys as long as their copy of the metadata grows.
TEST(Patience, CountsAnewAfterProgressOnly) {
  Patience patience(500ms);
  ASSERT_TRUE(test::Eventually([&] { return patience.over(); }));
  patience.NoteProgress(100);
  EXPECT_FALSE(patience.over());
  ASSERT_TRUE(test::Eventually([&] { return patience.over(); }));
  patience.NoteProgress(100);
  patience.NoteProgress(40);  // a copy that has begun again
  EXPECT_TRUE(patience.over());
}

}  // namespace
}  // namespace shoal::cli
