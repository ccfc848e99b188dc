#include <gtest/gtest.h>

#include <csignal>

#include "common/daemon/child.h"
#include "tests/support/eventually.h"

namespace shoal::cli {
namespace {

// The timeout restarts only when the reported progress reaches a new maximum. `shoal dev start` uses that to wait for
// standby metaservers as long as their copy of the metadata grows.
TEST(ProgressTimeout, CountsAnewAfterProgressOnly) {
  ProgressTimeout timeout(500ms);
  ASSERT_TRUE(test::Eventually([&] { return timeout.over(); }));
  timeout.NoteProgress(100);
  EXPECT_FALSE(timeout.over());
  ASSERT_TRUE(test::Eventually([&] { return timeout.over(); }));
  timeout.NoteProgress(100);
  timeout.NoteProgress(40);  // lower progress, as when a copy starts over, does not count
  EXPECT_TRUE(timeout.over());
}

TEST(RunChild, LetsAProgramWithLongOutputFinish) {
  const Result<std::string> output = RunChild({"head", "-c", "3000000", "/dev/zero"}, 30s, "head");
  ASSERT_TRUE(output) << ToString(output.error());
  EXPECT_LT(output->size(), 2U << 20);
}

TEST(RunChild, LearnsTheExitStatusThoughSigchldWasIgnored) {
  std::signal(SIGCHLD, SIG_IGN);
  EXPECT_TRUE(RunChild({"true"}, 30s, "true"));
}

TEST(RunChild, EndsAProgramWithEndlessOutputAtTheTimeout) {
  const Result<std::string> output = RunChild({"yes"}, 100ms, "yes");
  ASSERT_FALSE(output);
  EXPECT_EQ(output.error().code, ErrorCode::kTimeout);
}

}  // namespace
}  // namespace shoal::cli
