#include "common/base/work_queue.h"

#include <gtest/gtest.h>

#include <latch>
#include <numeric>

namespace shoal {
namespace {

TEST(WorkQueue, OneThreadKeepsTheOrderAndTheLimit) {
  std::vector<int> wanted(1000), done;
  std::iota(wanted.begin(), wanted.end(), 0);
  WorkQueue queue("test", 3, 1, {});
  for (const int number : wanted) {
    queue.PushWhenRoom([&done, number] { done.push_back(number); });
    EXPECT_LE(queue.size(), 3u);
  }
  queue.WaitUntilIdle();
  EXPECT_EQ(done, wanted);
}

TEST(WorkQueue, BlockedWorkGetsMoreThreads) {
  std::latch all(8);
  std::atomic<int> ended{0};
  WorkQueue queue("test", 8);
  for (int i = 0; i < 8; ++i) {
    queue.Push([&] {
      all.arrive_and_wait();
      ++ended;
    });
  }
  queue.WaitUntilIdle();
  EXPECT_EQ(ended, 8);
}

}  // namespace
}  // namespace shoal
