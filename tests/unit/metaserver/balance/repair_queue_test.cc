#include "metaserver/scheduler/repair_queue.h"

#include <gtest/gtest.h>

namespace shoal::meta {
namespace {

TEST(RepairQueueBounds, AFullQueueKeepsTheWeakestAndCountsTheRest) {
  RepairQueue queue;
  const size_t most = RepairQueue::MaxSize();
  for (uint64_t chunk = 1; chunk <= most + 10; ++chunk) queue.AddSorted(ChunkId(chunk), 1);
  queue.AddSorted(ChunkId(most + 11), 0);
  queue.Add(ChunkId(most + 12));
  EXPECT_EQ(queue.size(), most);
  EXPECT_EQ(queue.left_out(), 12U);
  EXPECT_EQ(queue.Pop().chunk, ChunkId(most + 11));
  queue.Refilled(12);
  EXPECT_EQ(queue.left_out(), 0U);
}

TEST(RepairQueueBounds, FailuresBeyondTheBoundSlowTheSearchDown) {
  RepairQueue queue;
  const Backoff backoff{5s, 60s};
  const SteadyTime now;
  for (int again = 0; again < 3; ++again) queue.Postpone(ChunkId(1), backoff, now);
  EXPECT_EQ(queue.postponed(), 1U);
  for (uint64_t chunk = 1; chunk <= RepairQueue::MaxPostponed() + 300; ++chunk)
    queue.Postpone(ChunkId(chunk), backoff, now);
  EXPECT_EQ(queue.postponed(), RepairQueue::MaxPostponed());
  EXPECT_EQ(queue.left_out(), 300U);
  queue.EndPauses(now);
  EXPECT_TRUE(queue.IsChoked());
  queue.EndPauses(now);
  EXPECT_FALSE(queue.IsChoked());
}

}  // namespace
}  // namespace shoal::meta
