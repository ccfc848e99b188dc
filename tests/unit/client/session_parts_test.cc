// Tests the helper classes of a client's Session that need neither an event loop nor a connection.
#include <gtest/gtest.h>

#include "client/session/cluster_identity.h"
#include "client/session/early_queue.h"
#include "client/session/inode_reservation.h"
#include "client/session/liveness.h"
#include "client/session/request_slots.h"

namespace shoal::client {
namespace {

TEST(RequestSlots, OneWithoutAnAnswerIsUsedLast) {
  RequestSlots slots;
  slots.Reset(2);
  const RequestSlots::Slot first = slots.Take();
  EXPECT_TRUE(slots.Give(first, true));
  const RequestSlots::Slot again = slots.Take();
  EXPECT_EQ(again.number, first.number);
  EXPECT_EQ(again.sequence, first.sequence + 1);
  EXPECT_TRUE(slots.Give(again, false));
  EXPECT_NE(slots.Take().number, first.number);
  EXPECT_EQ(slots.Take().sequence, first.sequence + 2);
}

TEST(RequestSlots, OneOfAnEarlierSessionDoesNotComeBack) {
  RequestSlots slots;
  slots.Reset(4);
  const RequestSlots::Slot old = slots.Take();
  slots.Reset(4);
  EXPECT_FALSE(slots.Give(old, true));
  EXPECT_EQ(slots.free(), 4u);
  EXPECT_EQ(slots.Take().sequence, 1u);
}

TEST(RequestSlots, EarlyCallsLeaveAQuarter) {
  RequestSlots slots;
  slots.Reset(100'000);
  EXPECT_EQ(slots.count(), 256u);
  while (slots.HasRoomForEarly()) slots.Take();
  EXPECT_EQ(slots.free(), 64u);
  slots.Reset(0);
  EXPECT_EQ(slots.free(), 1u);
  EXPECT_EQ(slots.ForWritingOut(), 0u) << "or nothing else would ever be sent";
}

TEST(EarlyQueue, NamesTheLastUnansweredCallBefore) {
  EarlyQueue queue;
  for (int i = 1; i <= 3; ++i) queue.Add(SteadyTime(i * 1s), 1);
  queue.Answered(2);
  EXPECT_EQ(queue.LastBelow(1), 0u);
  EXPECT_EQ(queue.LastBelow(3), 1u);
  EXPECT_EQ(queue.LastBelow(queue.last() + 1), 3u);
  queue.Answered(1);
  EXPECT_EQ(queue.oldest(), SteadyTime(3s));
  queue.Answered(3);
  EXPECT_EQ(queue.Add(SteadyTime(4s), 1), 4u) << "no number is given twice";
}

TEST(EarlyQueue, CountsWhatNeedsASlotInANewSession) {
  EarlyQueue queue;
  const uint64_t first = queue.Add({}, 1);
  queue.Add({}, 1);
  EXPECT_EQ(queue.WithoutSlot(1), 0u);
  EXPECT_EQ(queue.WithoutSlot(2), 2u);
  queue.GotSlot(first, 2);
  EXPECT_EQ(queue.WithoutSlot(2), 1u);
}

TEST(InodeReservation, AsksOnceAndUsesOneRangeAfterTheOther) {
  InodeReservation inodes;
  inodes.Hear(50, 2);
  EXPECT_FALSE(inodes.Take()) << "that was not asked for";
  EXPECT_TRUE(inodes.WantMoreIfLow());
  EXPECT_FALSE(inodes.WantMoreIfLow());
  inodes.Hear(100, 2);
  EXPECT_FALSE(inodes.WantMoreIfLow()) << "a range is waiting";
  EXPECT_EQ(inodes.Take().value, 100u);
  EXPECT_TRUE(inodes.WantMoreIfLow());
  inodes.Hear(200, 2);
  EXPECT_EQ(inodes.Take().value, 101u);
  EXPECT_EQ(inodes.Take().value, 200u);
  inodes.Clear();
  EXPECT_FALSE(inodes.Take());
}

TEST(Liveness, TrustCountsFromWhenTheRequestWasSent) {
  Liveness liveness;
  liveness.Opened(100s, 100s, 60s, false);
  liveness.Heard(110s, 140s);
  liveness.Heard(105s, 141s);
  EXPECT_FALSE(liveness.IsSilent(160s));
  EXPECT_TRUE(liveness.IsSilent(161s));
  EXPECT_EQ(liveness.KeepAlivePause(), 20s);
}

TEST(Liveness, TrustStaysBriefOnceThereWereStandbys) {
  Liveness liveness;
  liveness.Opened(100s, 100s, 60s, true);
  liveness.Opened(200s, 201s, 0s, false);
  EXPECT_FALSE(liveness.IsSilent(200s + kBriefTrust));
  EXPECT_TRUE(liveness.IsSilent(201s + kBriefTrust));
  EXPECT_LT(liveness.KeepAlivePause(), kBriefTrust);
}

TEST(ClusterIdentity, KnowsAnotherFileSystemAndARestoredOne) {
  ClusterIdentity identity;
  pb::OpenSessionResponse response;
  response.set_created_ns(7);
  response.set_incarnation(3);
  ASSERT_TRUE(identity.CheckFileSystem(response, "peer"));
  ASSERT_TRUE(identity.CheckHistory(response));
  identity.Adopt(response);
  EXPECT_TRUE(identity.CheckHistory(response));
  response.set_incarnation(4);
  EXPECT_EQ(identity.CheckHistory(response).error().code, ErrorCode::kRestored);
  response.set_created_ns(0);
  EXPECT_TRUE(identity.CheckFileSystem(response, "peer")) << "it does not say";
  response.set_created_ns(8);
  EXPECT_EQ(identity.CheckFileSystem(response, "peer").error().code, ErrorCode::kWrongCluster);
}

}  // namespace
}  // namespace shoal::client
