// Tests what a chunkserver reports to the metaserver about a disk that is over its quota, out of inodes, or has failed.
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

using test::Eventually;

class SpaceTest : public test::ClusterTest {
 protected:
  SpaceTest() : ClusterTest(1) {}
  test::FakeFiles& files() { return *members_[0].files; }
  pb::DiskReport Reported() {
    const pb::HeartbeatRequest beat = meta_->last_heartbeat(1);
    return beat.disks().empty() ? pb::DiskReport() : beat.disks(0);
  }
  void Refuse(std::string refused, int error) {
    files().fails = [=](const std::string& call, const std::string&) { return call == refused ? error : 0; };
  }
};

TEST_F(SpaceTest, AQuotaMakesItFullUntilItTakesDataAgain) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc"));
  Refuse("write", EDQUOT);
  EXPECT_EQ(Write({0}, 7, 0, "xyz").error().code, ErrorCode::kNoSpace);
  ASSERT_TRUE(Eventually([&] { return Reported().hidden_limit(); }));
  EXPECT_EQ(Reported().free_bytes(), 0u);
  EXPECT_FALSE(Reported().failed());
  EXPECT_TRUE(Freeze(0, 7, 50)->message.full());
  files().fails = nullptr;
  EXPECT_TRUE(Eventually([&] { return Reported().free_bytes() > 0; }));
  EXPECT_TRUE(Reported().hidden_limit()) << "nobody knows how much more it takes";
}

TEST_F(SpaceTest, WithoutInodesOnlyReplicasWithFilesAreWritten) {
  ASSERT_TRUE(Write({0}, 7, 0, test::RandomBytes(100'000, 1)));
  files().inodes = 1000;
  ASSERT_TRUE(Eventually([&] { return Reported().has_free_inodes(); }));
  EXPECT_EQ(Reported().free_bytes(), 0u);
  EXPECT_EQ(Write({0}, 8, 0, "abc").error().code, ErrorCode::kNoSpace);
  EXPECT_TRUE(Write({0}, 7, 100'000, "abc"));
  EXPECT_TRUE(Freeze(0, 8, 50)->message.full());
  EXPECT_FALSE(Freeze(0, 7, 50)->message.full());
}

TEST_F(SpaceTest, AReadOnlyDiskHasFailedAndIsNotFull) {
  Refuse("open to write", EROFS);
  ASSERT_TRUE(Eventually([&] { return Reported().failed(); }));
  EXPECT_EQ(Write({0}, 7, 0, "abc").error().code, ErrorCode::kIo);
  pb::FreezeReplicaRequest freeze;
  freeze.set_chunk(7);
  freeze.set_instance(100);
  EXPECT_TRUE(Order<pb::FreezeReplicaResponse>(0, pb::FREEZE_REPLICA, freeze)->message.failed());
}

TEST_F(SpaceTest, AfterARestartAFreezeTellsWhichReplicasAreEqual) {
  for (uint64_t chunk : {7, 8, 9}) ASSERT_TRUE(Write({0}, chunk, 0, chunk == 9 ? "xyz" : "abc"));
  StopMember(0);
  Restart(0);
  auto digest = [&](uint64_t chunk) { return Freeze(0, chunk, 50)->message.table_digest(); };
  EXPECT_EQ(digest(7), digest(8));
  EXPECT_NE(digest(7), digest(9));
}

}  // namespace
}  // namespace shoal
