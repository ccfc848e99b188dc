#include <gtest/gtest.h>

#include "tests/support/eventually.h"
#include "tools/cli/child.h"

namespace shoal::cli {
namespace {

// `shoal dev start` waits for standbys as long as their copy of the metadata grows.
TEST(ProgressTimeout, CountsAnewAfterProgressOnly) {
  ProgressTimeout timeout(500ms);
  ASSERT_TRUE(test::Eventually([&] { return timeout.over(); }));
  timeout.NoteProgress(100);
  EXPECT_FALSE(timeout.over());
  ASSERT_TRUE(test::Eventually([&] { return timeout.over(); }));
  timeout.NoteProgress(100);
  timeout.NoteProgress(40);  // a copy that has begun again
  EXPECT_TRUE(timeout.over());
}

}  // namespace
}  // namespace shoal::cli
