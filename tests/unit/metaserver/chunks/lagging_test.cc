// Tests lagging replicas: if a chunk's recovery leaves fewer than min-copies live replicas, those on dead servers stay
// in the chunk's record, so that they can catch up later.
#include <gtest/gtest.h>

#include "common/proto/servers.pb.h"
#include "metaserver/placement/redundancy.h"
#include "metaserver/sessions/sessions.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

class LaggingTest : public testing::Test {
 protected:
  void SetUp() override {
    for (int i = 0; i < 3; i++) cluster_.AddServer();
    client_ = &cluster_.AddClient();
    inode_ = client_->Create("file");
    extent_ = client_->Grant(inode_).value();
    cluster_.Materialize(extent_, 5);
    ASSERT_TRUE(client_->Commit(inode_, extent_, 100));
  }
  FakeServer& Member(int i) { return cluster_.server(extent_.replicas(i).server()); }
  pb::ChunkRecord Record() { return cluster_.Chunk(extent_.chunk()); }
  bool Keeps(int i) { return FindReplica(Record(), InstanceId(extent_.replicas(i).instance())) != nullptr; }
  bool BecomesWhole() {
    return test::Eventually([&] {
      return Redundancy::AsRecorded(Record()).writable(3) == Redundancy::Writable::kYes && !Record().pending_version();
    });
  }
  // Kills two of the three servers and ends the writer's session. Then another client reads, which makes the metaserver
  // recover the chunk with the one replica that is left.
  void ReadFromTheLast() {
    for (int i : {1, 2}) Member(i).Die();
    cluster_.loop.Sync([&] { cluster_.core->parts().sessions.Evict(SessionId(client_->session), "it has crashed"); });
    ASSERT_TRUE(cluster_.Eventually([&] { return cluster_.core->parts().sessions.all().empty(); }));
    client_ = &cluster_.AddClient();
    const pb::Extent read = client_->Extents(inode_).at(0);
    ASSERT_EQ(read.version(), 2u);
    ASSERT_EQ(read.replicas_size(), 1);
  }
  void Return(int i) {
    Member(i).Connect();
    Member(i).SendInventory();
  }

  FakeCluster cluster_;
  FakeClient* client_ = nullptr;
  uint64_t inode_ = 0;
  pb::Extent extent_;
};

TEST_F(LaggingTest, TheyCatchUpWhenTheirServersReturn) {
  ReadFromTheLast();
  EXPECT_EQ(client_->Grant(inode_).error().code, ErrorCode::kNotEnoughServers);
  Return(1);
  EXPECT_EQ(client_->Grant(inode_).value().replicas_size(), 2);
  EXPECT_TRUE(Keeps(1));
  EXPECT_FALSE(Keeps(2)) << "it misses writes from now on";
  Return(2);
  EXPECT_TRUE(BecomesWhole());
}

TEST_F(LaggingTest, TheChunkSurvivesTheLossOfTheReplicaThatWasRaised) {
  ReadFromTheLast();
  Member(0).Die();
  cluster_.loop.Sync([&] { Member(0).replicas.clear(); });
  cluster_.RestartMeta();
  for (int i : {1, 2, 0}) Return(i);
  EXPECT_TRUE(BecomesWhole());
  EXPECT_TRUE(Keeps(1) && Keeps(2));
}

TEST_F(LaggingTest, TheyWaitForTheReplicaThatReadersHaveSeen) {
  ReadFromTheLast();
  Member(0).Die();
  for (int i : {1, 2}) Return(i);
  EXPECT_EQ(client_->Grant(inode_).error().code, ErrorCode::kUnavailable);
  Return(0);
  EXPECT_TRUE(BecomesWhole());
  EXPECT_TRUE(Keeps(0) && Keeps(1) && Keeps(2));
}

TEST_F(LaggingTest, RemovingTheServerOfTheRaisedReplicaLosesNothing) {
  ReadFromTheLast();
  Member(0).Die();
  for (int i : {1, 2}) Return(i);
  pb::ChangeServerRequest remove;
  remove.set_change(pb::ChangeServerRequest::REMOVE);
  remove.set_server(Member(0).name);
  remove.set_force(true);
  EXPECT_EQ(client_->Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, remove).value().chunks_lost(), 0u);
  EXPECT_TRUE(test::Eventually([&] { return client_->Extents(inode_).at(0).replicas_size() == 2; }));
}

TEST_F(LaggingTest, ServersThatStopInTurnUnderAWriterLoseNoReplica) {
  Member(2).Die();
  Member(1).Freeze();  // stops answering, so it is declared dead during the recovery
  EXPECT_EQ(client_->Report(inode_, extent_, 0).error().code, ErrorCode::kNotEnoughServers);
  EXPECT_TRUE(Keeps(1) && Keeps(2));
}

TEST_F(LaggingTest, UnderALiveWriterTheyDoNotWaitForTheOneThatStoppedLast) {
  Member(2).Die();
  Member(1).Freeze();
  ASSERT_FALSE(client_->Report(inode_, extent_, 0));
  for (int i : {0, 1}) Member(i).Die();
  Member(1).Thaw();
  for (int i : {1, 2}) Return(i);
  EXPECT_EQ(client_->Grant(inode_).value().replicas_size(), 2);
}

TEST_F(LaggingTest, AWriterGoesOnOnceAnotherServerHasACopy) {
  FakeServer& spare = cluster_.AddServer();
  cluster_.loop.Sync([&] { spare.fail[pb::REPLICATE].assign(100, ErrorCode::kIo); });
  for (int i : {1, 2}) Member(i).Die();
  EXPECT_FALSE(client_->Report(inode_, extent_, 0));
  EXPECT_TRUE(Keeps(1) && Keeps(2));
  cluster_.loop.Sync([&] { spare.fail.clear(); });
  EXPECT_EQ(client_->Grant(inode_).value().replicas_size(), 2);
  EXPECT_EQ(Record().replicas_size(), 2);
}

TEST_F(LaggingTest, ATruncationIsMadeOnMinCopiesReplicas) {
  FakeServer& spare = cluster_.AddServer();
  for (int i : {1, 2}) Member(i).Die();
  EXPECT_EQ(client_->SetSize(inode_, 50).value().size(), 50u);
  EXPECT_EQ(HoldersOf(Record()), (std::vector{ServerId(Member(0).id), ServerId(spare.id)}));
}

}  // namespace
}  // namespace shoal::meta
