// Recoveries of chunks with scripted chunkservers.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <leveldb/db.h>

#include "metaserver/db/database.h"
#include "metaserver/db/slice.h"
#include "metaserver/registry/registry.h"
#include "metaserver/sessions/sessions.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

class RecoveryTest : public testing::Test {
 protected:
  void SetUp() override {
    for (int i = 0; i < 3; i++) cluster.AddServer().SendInventory();
    client = &cluster.AddClient();
    inode = client->Create("file");
    auto granted = client->Grant(inode);
    ASSERT_TRUE(granted) << ToString(granted.error());
    extent = *granted;
    ASSERT_EQ(extent.replicas_size(), 3);
    cluster.Materialize(extent, 5);
    ASSERT_TRUE(client->Commit(inode, extent, 100));
  }
  FakeServer& member(int i) { return cluster.server(extent.replicas(i).server()); }
  FakeReplica& replica(int i) { return member(i).replicas[extent.chunk()]; }
  std::set<uint32_t> Servers(const pb::ChunkRecord& record) {
    std::set<uint32_t> ids;
    for (const auto& r : record.replicas()) ids.insert(r.server());
    return ids;
  }
  void ReportDamaged() { ReportBad(false, true); }
  void ReportBad(bool in_doubt = false, bool damaged = false) {
    pb::ReportBadReplicaRequest report;
    report.mutable_replica()->set_bad(!in_doubt);
    report.mutable_replica()->set_damaged(damaged);
    report.mutable_replica()->set_in_doubt(in_doubt);
    report.set_server(member(0).id);
    report.mutable_replica()->set_chunk(extent.chunk());
    report.mutable_replica()->set_version(1);
    report.mutable_replica()->set_instance(extent.replicas(0).instance());
    report.set_why("a bit flipped");
    auto done = RunOn(cluster.loop, CallTyped<pb::ReportBadReplicaResponse>(
                                        member(0).connection, pb::REPORT_BAD_REPLICA, report, Payload(), 5s));
    ASSERT_TRUE(done) << ToString(done.error());
  }
  void AwaitCommit(uint32_t version) {
    EXPECT_TRUE(test::Eventually([&] { return cluster.Chunk(extent.chunk()).version() == version; }));
  }
  void Fill(int i) {
    cluster.loop.Sync([&] { member(i).free = 0; });
    ASSERT_EQ(member(i).Heartbeat(), ErrorCode::kOk);
  }
  Result<pb::Extent> ReportNoSpace() { return client->Report(inode, extent, 0, true, ErrorCode::kNoSpace); }
  // The client's session ends without a word.
  void Lapse() {
    cluster.loop.Sync([&] { cluster.options.session_timeout = 100ms; });
    EXPECT_TRUE(cluster.Eventually([&] { return cluster.core->parts().sessions.all().empty(); }));
    cluster.loop.Sync([&] { cluster.options.session_timeout = 30s; });
  }
  bool HasOrder(FakeServer& s, const std::string& part) {
    bool has = false;
    cluster.loop.Sync([&] {
      for (const auto& order : s.orders) has |= order.find(part) != std::string::npos;
    });
    return has;
  }

  FakeCluster cluster;
  FakeClient* client = nullptr;
  uint64_t inode = 0;
  pb::Extent extent;
};

TEST_F(RecoveryTest, AllAnswerWellAllStayAndTheHighestAppliedIsTheSource) {
  replica(1).applied = 7;
  auto fresh = client->Report(inode, extent, extent.replicas(2).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->version(), 2u);
  EXPECT_EQ(fresh->replicas_size(), 3);
  EXPECT_GT(fresh->lease(), extent.lease());
  std::string source = member(1).name + ":1";
  EXPECT_TRUE(HasOrder(member(0), "set " + std::to_string(extent.chunk()) + " v2 from " + source));
  EXPECT_TRUE(HasOrder(member(2), "v2 from " + source));
  EXPECT_FALSE(HasOrder(member(1), "from"));
  auto record = cluster.Chunk(extent.chunk());
  EXPECT_EQ(record.version(), 2u);
  EXPECT_EQ(record.pending_version(), 0u);
  // An old report changes nothing more.
  auto again = client->Report(inode, extent, extent.replicas(2).server());
  ASSERT_TRUE(again);
  EXPECT_EQ(again->version(), 2u);
}

TEST_F(RecoveryTest, ReplicasThatAreAheadOfTheRecordBecomeReadableAgain) {
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) replica(i).version = 2;
  });
  member(0).SendInventory();
  AwaitCommit(2);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
}

TEST_F(RecoveryTest, AMemberThatRestartedIsNoSource) {
  replica(0).applied = 0;
  replica(0).known = false;
  replica(1).applied = 3;
  replica(2).applied = 2;
  ASSERT_TRUE(client->Report(inode, extent, extent.replicas(0).server()));
  EXPECT_TRUE(HasOrder(member(0), "from " + member(1).name));
}

TEST_F(RecoveryTest, ADeadMemberIsLeftOutAtOnceAndItsReplicaDroppedWhenItIsBack) {
  member(2).Die();
  auto before = std::chrono::steady_clock::now();
  auto fresh = client->Report(inode, extent, extent.replicas(2).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - before,
                  900ms));  // its connection ended cleanly: no wait for the lease
  EXPECT_EQ(fresh->version(), 2u);
  EXPECT_EQ(fresh->replicas_size(), 2);
  uint64_t stale = extent.replicas(2).instance();
  member(2).start_id = 2;
  member(2).Connect();
  EXPECT_TRUE(cluster.Eventually([&] {
    auto& replicas = member(2).replicas;
    return !replicas.contains(extent.chunk()) || replicas[extent.chunk()].instance != stale;
  }));
  // And the third copy comes back.
  EXPECT_TRUE(cluster.Eventually([&] { return member(2).replicas.contains(extent.chunk()); }));
  EXPECT_TRUE(cluster.Eventually([&] { return member(2).replicas[extent.chunk()].version >= 2; }));
}

TEST_F(RecoveryTest, AServerThatIsBackServesOnlyWithoutTheReplicasThatWereLeftOut) {
  EXPECT_EQ(member(2).lease_ms, 1000u);
  auto has_stale = [&] {
    auto it = member(2).replicas.find(extent.chunk());
    return it != member(2).replicas.end() && it->second.instance == extent.replicas(2).instance();
  };
  auto serves_only_without = [&] {
    EXPECT_EQ(member(2).Heartbeat(), ErrorCode::kOk);
    EXPECT_EQ(member(2).lease_ms, 0u);
    test::Eventually([&] {
      EXPECT_EQ(member(2).Heartbeat(), ErrorCode::kOk);
      return member(2).lease_ms != 0;
    });
    EXPECT_EQ(member(2).lease_ms, 1000u);
    cluster.loop.Sync([&] { EXPECT_FALSE(has_stale()); });
  };
  // Frozen longer than its lease.
  member(2).Freeze();
  ASSERT_TRUE(client->Report(inode, extent, extent.replicas(2).server()));
  member(2).fail[pb::DROP_REPLICA] = {ErrorCode::kOverloaded, ErrorCode::kOverloaded};
  member(2).Thaw();
  serves_only_without();
  // Started again, with what a recovery left out.
  auto granted = client->Grant(inode, 1);
  ASSERT_TRUE(granted);
  cluster.Materialize(*granted);
  extent = *granted;
  member(2).Die();
  ASSERT_TRUE(client->Report(inode, extent, extent.replicas(2).server()));
  member(2).fail[pb::DROP_REPLICA] = {ErrorCode::kOverloaded, ErrorCode::kOverloaded};
  member(2).Connect();
  EXPECT_EQ(member(2).lease_ms, 0u);
  serves_only_without();
}

// The first attempt to copy it fails, the next comes seconds later: so long the bad one is all that is left of the
// third copy.
TEST_F(RecoveryTest, TheFileOfABadReplicaStaysUntilAnotherIsThereInItsPlace) {
  const std::string bad = fmt::format("{} {}", extent.chunk(), extent.replicas(0).instance());
  bool set_aside = false, copied = false, dropped = false;
  cluster.loop.Sync([&] {
    member(0).fail[pb::REPLICATE] = {ErrorCode::kIo};
    member(0).on_order = [&](const std::string& order) {
      set_aside |= order == "set aside " + bad && !copied;
      copied |= order.starts_with("replicate") && !dropped;
      dropped |= order == "drop " + bad;
    };
  });
  ReportBad();
  EXPECT_TRUE(cluster.Eventually([&] { return dropped; }));
  cluster.loop.Sync([&] {
    EXPECT_TRUE(set_aside) << "nobody is served by it in the meantime";
    EXPECT_TRUE(copied);
    member(0).on_order = nullptr;
  });
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
}

// After a power cut a replica may lack writes, with blocks and checksums that match.
TEST_F(RecoveryTest, AReplicaInDoubtIsASourceOnlyWhereThereIsNoOther) {
  cluster.loop.Sync([&] {
    replica(0).in_doubt = true;
    replica(0).applied = 9;
    replica(1).known = replica(2).known = false;
  });
  ASSERT_TRUE(client->Report(inode, extent, 0));
  EXPECT_TRUE(HasOrder(member(0), "v2 from "));
  EXPECT_TRUE(HasOrder(member(1), "v2 with 2 others") || HasOrder(member(2), "v2 with 2 others"));
}

// Where all are in doubt, one whose process alone was killed lacks nothing.
TEST_F(RecoveryTest, OfReplicasInDoubtThoseAreBetterWhoseMachineWentOn) {
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) {
      replica(i).in_doubt = true;
      replica(i).known = false;
      replica(i).applied = 0;
      replica(i).rebooted = i != 2;
    }
  });
  ASSERT_TRUE(client->Report(inode, extent, 0));
  EXPECT_TRUE(HasOrder(member(2), "v2 with 2 others"));
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
}

// All were killed, and one is not back yet: it, which may have what they have lost, is not left out for that.
TEST_F(RecoveryTest, AReplicaInDoubtAloneWaitsForThoseThatDiedWithIt) {
  cluster.loop.Sync([&] { cluster.options.rereplication_grace = 600s; });
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) {
      replica(i).in_doubt = true;
      replica(i).known = false;
    }
  });
  member(2).Die();
  auto refused = client->Report(inode, extent, 0);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnavailable) << ToString(refused.error());
  EXPECT_EQ(cluster.Chunk(extent.chunk()).version(), 1u);
  member(2).Connect();
  auto granted = client->Report(inode, extent, 0);
  ASSERT_TRUE(granted) << ToString(granted.error());
  EXPECT_EQ(granted->replicas_size(), 3);
  cluster.loop.Sync([&] {  // once more, and one of them does not come back
    for (int i : {0, 1, 2}) replica(i).in_doubt = true;
  });
  member(1).Die();
  cluster.loop.Sync([&] { cluster.options.rereplication_grace = 0s; });
  auto without = client->Report(inode, *granted, 0);
  ASSERT_TRUE(without) << ToString(without.error());
  EXPECT_EQ(without->replicas_size(), 2);
}

// What was acknowledged and lost by one of the replicas comes from the others before a sync of all is answered.
TEST_F(RecoveryTest, ASyncOfAllRecoversWhatIsInDoubtFirst) {
  cluster.loop.Sync([&] {
    replica(1).in_doubt = true;
    replica(1).known = false;
  });
  pb::SyncAllRequest request;
  *request.mutable_caller() = client->caller(true);
  auto synced = client->Call<pb::SyncAllResponse>(pb::SYNC_ALL, request);
  ASSERT_TRUE(synced) << ToString(synced.error());
  EXPECT_EQ(replica(1).version, 2u);
  EXPECT_FALSE(replica(1).in_doubt);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
}

// Its bytes may be nowhere else.
TEST_F(RecoveryTest, ASyncOfAllWaitsForServersThatAloneHaveAChunk) {
  pb::SyncAllRequest request;
  *request.mutable_caller() = client->caller(true);
  for (int i : {0, 1, 2}) member(i).Die();
  auto without = client->Call<pb::SyncAllResponse>(pb::SYNC_ALL, request, 1s);
  ASSERT_FALSE(without);
  member(1).Connect();
  *request.mutable_caller() = client->caller(true);
  auto synced = client->Call<pb::SyncAllResponse>(pb::SYNC_ALL, request);
  EXPECT_TRUE(synced) << ToString(synced.error());
}

// Clients compare what is there with what was acknowledged before.
TEST_F(RecoveryTest, WhereAllReplicasAreInDoubtThatIsTold) {
  auto doubt = [&] {
    pb::SyncAllRequest request;
    *request.mutable_caller() = client->caller(true);
    auto synced = client->Call<pb::SyncAllResponse>(pb::SYNC_ALL, request);
    EXPECT_TRUE(synced) << ToString(synced.error());
    return synced ? synced->doubt_txn() : 0;
  };
  const uint64_t start = doubt();
  EXPECT_GT(start, 0u) << "of what was before the start nothing is known";
  cluster.loop.Sync([&] { replica(0).in_doubt = true; });
  EXPECT_EQ(doubt(), start) << "the others have it all";
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) replica(i).in_doubt = true;
  });
  EXPECT_GT(doubt(), start);
}

// A client that checks its writes without need can take another client's overwrite for a loss.
TEST_F(RecoveryTest, AnFsyncIsToldOnlyOfDoubtsOfItsOwnFile) {
  auto doubt = [&](uint64_t file) {
    pb::FsyncRequest request;
    *request.mutable_caller() = client->caller(true);
    request.set_inode(file);
    auto synced = client->Call<pb::FsyncResponse>(pb::FSYNC, request);
    EXPECT_TRUE(synced) << ToString(synced.error());
    return synced ? synced->doubt_txn() : 0;
  };
  const uint64_t other = client->Create("other"), start = doubt(other);
  EXPECT_GT(start, 0u);
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) replica(i).in_doubt = true;
  });
  ASSERT_TRUE(client->Report(inode, extent, 0));
  EXPECT_GT(doubt(inode), start);
  EXPECT_EQ(doubt(other), start);
}

// Once the first replica was raised, it is in doubt no more: the next attempt must not take it for one that lacks
// nothing.
TEST_F(RecoveryTest, WhatAFirstAttemptHasDoubtedIsTold) {
  auto doubt = [&] {
    pb::SyncAllRequest request;
    *request.mutable_caller() = client->caller(true);
    auto synced = client->Call<pb::SyncAllResponse>(pb::SYNC_ALL, request);
    EXPECT_TRUE(synced) << ToString(synced.error());
    return synced ? synced->doubt_txn() : 0;
  };
  const uint64_t start = doubt();
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) replica(i).in_doubt = true;
    replica(0).applied = 9;  // the source
    for (int i : {1, 2}) member(i).fail[pb::SET_VERSION] = {ErrorCode::kOverloaded};
  });
  ASSERT_TRUE(client->Report(inode, extent, 0));
  EXPECT_EQ(cluster.Chunk(extent.chunk()).version(), 3u) << "in two attempts";
  EXPECT_GT(doubt(), start);
}

TEST_F(RecoveryTest, AReplicaInDoubtIsRecoveredAndStays) {
  ReportBad(true);
  EXPECT_TRUE(cluster.Eventually([&] { return replica(0).version == 2; }));
  EXPECT_TRUE(cluster.Eventually([&] { return replica(1).version == 2 && replica(2).version == 2; }));
  AwaitCommit(2);
  pb::ChunkRecord record = cluster.Chunk(extent.chunk());
  EXPECT_EQ(record.replicas_size(), 3);
  ReportBad(true);  // late, of the version before: all is done
  EXPECT_EQ(cluster.Chunk(extent.chunk()).version(), 2u);
}

TEST_F(RecoveryTest, ACopyThatIsBehindIsLevelledFirst) {
  FakeServer& fourth = cluster.AddServer();
  // The copy goes there, or back to the server of the bad one.
  fourth.copies_are_behind = member(0).copies_are_behind = true;
  pb::CloseSessionRequest close;
  close.set_session(client->session);
  ASSERT_TRUE(client->Call<pb::CloseSessionResponse>(pb::CLOSE_SESSION, close));  // nobody may be writing
  ReportBad();
  EXPECT_TRUE(cluster.Eventually([&] {
    for (FakeServer* server : {&fourth, &member(0)}) {
      auto at = server->replicas.find(extent.chunk());
      if (at != server->replicas.end() && at->second.version == 3) return true;
    }
    return false;
  }));
  EXPECT_TRUE(HasOrder(fourth, "v3 from ") || HasOrder(member(0), "v3 from "));
  AwaitCommit(3);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
}

TEST_F(RecoveryTest, AFrozenMemberIsWaitedForUntilItsLeaseIsOver) {
  auto before = std::chrono::steady_clock::now();
  ASSERT_EQ(member(1).Heartbeat(), ErrorCode::kOk);
  member(1).Freeze();
  auto fresh = client->Report(inode, extent, extent.replicas(1).server());
  auto took = std::chrono::steady_clock::now() - before;
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_GT(took, 900ms);  // its lease of 1 s began with that heartbeat
  TIMED(EXPECT_LT(took, 5s));
  EXPECT_EQ(fresh->replicas_size(), 2);
  EXPECT_FALSE(Servers(cluster.Chunk(extent.chunk())).contains(extent.replicas(1).server()));
}

TEST_F(RecoveryTest, AMemberThatFreezesAfterItsAnswerStopsNothingForLong) {
  replica(1).applied = 7;
  for (int i : {0, 1}) {  // a member, then the source
    member(i).on_order = [&, i](const std::string& order) {
      if (order.starts_with("freeze")) member(i).Freeze();
    };
    auto before = std::chrono::steady_clock::now();
    auto fresh = client->Report(inode, extent, extent.replicas(i).server());
    if (i == 0) {
      ASSERT_TRUE(fresh) << ToString(fresh.error());
      EXPECT_EQ(fresh->replicas_size(), 2);
      extent.set_version(fresh->version());
    }
    TIMED(EXPECT_LT(std::chrono::steady_clock::now() - before, 5s));
  }
}

TEST_F(RecoveryTest, AMemberThatThawsInTimeStays) {
  // Its heartbeats go on: the sync before the first order may take longer than a lease.
  cluster.loop.Sync([&] { member(1).ignore.insert(pb::FREEZE_REPLICA); });
  pb::ReportReplicaRequest request;
  *request.mutable_caller() = client->caller();
  request.set_inode(inode);
  request.set_chunk(extent.chunk());
  request.set_version(1);
  request.set_server(extent.replicas(1).server());
  request.set_for_write(true);
  auto reply = client->Start(pb::REPORT_REPLICA, request);
  ASSERT_TRUE(cluster.Eventually([&] { return !member(0).orders.empty(); }));  // the others are frozen
  cluster.loop.Sync([&] { member(1).ignore.clear(); });
  ASSERT_TRUE(cluster.Eventually([&] { return reply->is_set(); }));
  auto record = cluster.Chunk(extent.chunk());
  EXPECT_EQ(record.version(), 2u);
  EXPECT_EQ(record.replicas_size(), 3);
}

TEST_F(RecoveryTest, TransientErrorsAreAskedAgain) {
  member(0).fail[pb::FREEZE_REPLICA] = {ErrorCode::kOverloaded, ErrorCode::kNotReady};
  member(1).fail[pb::SET_VERSION] = {ErrorCode::kOverloaded};
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 3);
}

TEST_F(RecoveryTest, AnIoErrorOfItsOwnCostsAMemberItsPlace) {
  member(0).fail[pb::FREEZE_REPLICA] = {ErrorCode::kIo};
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 2);
  EXPECT_TRUE(cluster.Eventually([&] { return HasOrder(member(0), "drop"); }));
}

TEST_F(RecoveryTest, AMemberOnAReadOnlyFileSystemIsLeftOut) {
  for (pb::Method method : {pb::FREEZE_REPLICA, pb::SET_VERSION}) {
    member(0).fail[method] = std::deque<ErrorCode>(10, ErrorCode::kReadOnly);
  }
  replica(1).applied = 7;  // the source
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 2);
  EXPECT_EQ(fresh->version(), 2u);
}

TEST_F(RecoveryTest, AMemberWithoutRoomToBeLevelledIsLeftOut) {
  replica(1).applied = 7;
  member(0).fail[pb::SET_VERSION] = std::deque<ErrorCode>(10, ErrorCode::kNoSpace);
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 2);
  EXPECT_EQ(fresh->version(), 2u);
}

TEST_F(RecoveryTest, AFullMemberIsLeftOutWhileMinCopiesStay) {
  Fill(1);
  auto fresh = ReportNoSpace();
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(Servers(cluster.Chunk(extent.chunk())), (std::set{member(0).id, member(2).id}));
}

// As long as no other has room, nothing happens.
TEST_F(RecoveryTest, WhereTooFewWouldStayAnotherServerGetsACopyFirst) {
  Fill(1);
  Fill(2);
  EXPECT_EQ(ReportNoSpace().error().code, ErrorCode::kNoSpace);
  EXPECT_FALSE(HasOrder(member(1), "freeze"));
  const FakeServer& spare = cluster.AddServer();
  auto fresh = ReportNoSpace();
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(Servers(cluster.Chunk(extent.chunk())), (std::set{member(0).id, spare.id}));
}

// ENOSPC would make the client give up what it has gathered.
TEST_F(RecoveryTest, AServerWithRoomThatIsDownIsWaitedFor) {
  Fill(1);
  member(2).Die();
  ASSERT_TRUE(cluster.Eventually([&] { return !cluster.core->parts().mode.spacious(); }));
  EXPECT_EQ(ReportNoSpace().error().code, ErrorCode::kNotEnoughServers);
  EXPECT_EQ(client->Grant(inode, 1).error().code, ErrorCode::kNotEnoughServers);
}

TEST_F(RecoveryTest, ASyncOfAllFailsOnlyWhenNoCopyOfAChunkIsSynced) {
  pb::SyncAllRequest request;
  for (int failing = 1; failing <= 3; ++failing) {
    *request.mutable_caller() = client->caller(true);
    cluster.loop.Sync([&] {
      for (int i = 0; i < failing; ++i) member(i).fail[pb::SYNC_REPLICAS] = {ErrorCode::kIo};
    });
    EXPECT_EQ(client->Call<pb::SyncAllResponse>(pb::SYNC_ALL, request).has_value(), failing < 3);
  }
}

TEST_F(RecoveryTest, AnOverloadIsNoReasonForARecovery) {
  auto same = client->Report(inode, extent, 0, true, ErrorCode::kOverloaded);
  ASSERT_TRUE(same) << ToString(same.error());
  EXPECT_EQ(same->version(), extent.version());
}

TEST_F(RecoveryTest, TheHeadDoesNotOverwriteTwoThatAgree) {
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) replica(i).known = false;
    replica(0).digest = 2;
  });
  ASSERT_TRUE(client->Report(inode, extent, 0));
  EXPECT_TRUE(HasOrder(member(0), "v2 from "));
}

TEST_F(RecoveryTest, SuspectReplicasWaitForAnotherBeyondTheGracePeriod) {
  cluster.loop.Sync([&] {
    cluster.loop.Sync([&] { cluster.options.rereplication_grace = 0s; });
    replica(0).suspect = replica(1).suspect = true;
  });
  member(2).Die();
  EXPECT_EQ(client->Report(inode, extent, 0).error().code, ErrorCode::kUnavailable);
  member(2).Connect();
  ASSERT_TRUE(client->Report(inode, extent, 0));
  EXPECT_TRUE(HasOrder(member(2), "v2 with 2 others, 0 sure"));
}

// It is raised with the others, and another server gets a copy afterwards.
TEST_F(RecoveryTest, AFullMemberIsLeftOutWhenAnotherServerHasRoom) {
  Fill(1);
  replica(1).applied = 7;  // what it has is not lost
  cluster.AddServer();
  auto fresh = ReportNoSpace();
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 2);
  EXPECT_FALSE(Servers(cluster.Chunk(extent.chunk())).contains(extent.replicas(1).server()));
  EXPECT_TRUE(HasOrder(member(0), "set " + std::to_string(extent.chunk()) + " v2 from"));
  EXPECT_TRUE(cluster.Eventually([&] {
    return std::ranges::any_of(cluster.servers.back()->orders,
                               [](const auto& order) { return order.starts_with("replicate"); });
  }));
}

TEST_F(RecoveryTest, ASourceIsNotLeftOutOnAnothersWord) {
  replica(1).applied = 7;
  member(0).fail[pb::SET_VERSION] = {ErrorCode::kChainFailed};  // a bit flipped on the way
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 3);
  // One that is bad says so itself the next time.
  replica(1).applied = 7;
  member(0).fail[pb::SET_VERSION] = {ErrorCode::kChainFailed};
  member(0).fail[pb::FREEZE_REPLICA] = {ErrorCode::kOverloaded};
  member(1).on_order = [&](const std::string& order) {
    if (order.starts_with("set")) member(1).fail[pb::FREEZE_REPLICA] = {ErrorCode::kCorrupt};
  };
  auto without = client->Report(inode, *fresh, extent.replicas(0).server());
  ASSERT_TRUE(without) << ToString(without.error());
  EXPECT_EQ(without->replicas_size(), 2);
  // By the answer: a repair soon gives that server a new copy.
  for (const pb::Replica& r : without->replicas()) EXPECT_NE(r.server(), extent.replicas(1).server());
}

TEST_F(RecoveryTest, AMissingReplicaOfAWrittenChunkIsLostNotEmpty) {
  member(0).replicas.erase(extent.chunk());
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_FALSE(Servers(cluster.Chunk(extent.chunk())).contains(extent.replicas(0).server()) &&
               cluster.Chunk(extent.chunk()).replicas_size() == 3 &&
               cluster.Chunk(extent.chunk()).replicas(0).instance() == extent.replicas(0).instance());
}

TEST_F(RecoveryTest, TheLastGoodCopyStays) {
  member(0).replicas.erase(extent.chunk());
  member(1).replicas.erase(extent.chunk());
  member(2).fail[pb::FREEZE_REPLICA] = {ErrorCode::kCorrupt, ErrorCode::kCorrupt, ErrorCode::kCorrupt};
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_FALSE(fresh);
  EXPECT_EQ(fresh.error().code, ErrorCode::kUnavailable);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).version(), 1u);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).pending_version(), 0u);
  auto before = std::chrono::steady_clock::now();
  EXPECT_EQ(client->Extents(inode).size(), 1u);
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - before, 150ms));
}

TEST_F(RecoveryTest, ARecoveryWithoutHopeChangesNothingAndReadersGetTheRecord) {
  for (auto& s : cluster.servers) s->Die();
  uint64_t lease = cluster.Chunk(extent.chunk()).lease();
  ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent.chunk())));
    if (!record) return Fail(ErrorCode::kNotFound);
    view.MutableChunk(ChunkId(extent.chunk()))->set_pending_version(2);  // as a restart leaves it
    return {};
  }));
  auto extents = client->Extents(inode);
  ASSERT_EQ(extents.size(), 1u);
  EXPECT_EQ(extents[0].version(), 1u);
  EXPECT_EQ(extents[0].replicas_size(), 3);
  auto record = cluster.Chunk(extent.chunk());
  EXPECT_EQ(record.lease(), lease);
  EXPECT_EQ(record.pending_version(), 2u);  // some replica may have it
  // One comes back: the recovery is finished for the next reader.
  ASSERT_NO_FATAL_FAILURE(member(1).Connect());
  EXPECT_TRUE(test::Eventually([&] {
    client->Extents(inode);
    return cluster.Chunk(extent.chunk()).version() == 3;
  }));
}

TEST_F(RecoveryTest, TooFewServersIsAnAnswerAndNothingChanges) {
  member(1).Die();
  member(2).Die();
  auto fresh = client->Report(inode, extent, extent.replicas(1).server());
  ASSERT_FALSE(fresh);
  EXPECT_EQ(fresh.error().code, ErrorCode::kNotEnoughServers);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
  // Reading goes on from the last one.
  auto extents = client->Extents(inode);
  ASSERT_EQ(extents.size(), 1u);
  EXPECT_TRUE(extents[0].replicas(0).live());
  EXPECT_FALSE(extents[0].replicas(1).live());
}

TEST_F(RecoveryTest, AnAllocatedChunkThatNobodyHasIsPlacedAnew) {
  auto granted = client->Grant(inode, 1);
  ASSERT_TRUE(granted);
  cluster.server(granted->replicas(0).server()).Die();
  FakeServer& fourth = cluster.AddServer();
  auto fresh = client->Grant(inode, 1);  // the grant sees the dead member itself
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->chunk(), granted->chunk());
  EXPECT_EQ(fresh->version(), 2u);
  EXPECT_EQ(fresh->replicas_size(), 3);
  EXPECT_TRUE(Servers(cluster.Chunk(fresh->chunk())).contains(fourth.id));
  // All instances are new: a refused write may have left a file of an old one.
  std::set<uint64_t> before;
  for (const auto& r : granted->replicas()) before.insert(r.instance());
  for (const auto& r : fresh->replicas()) EXPECT_FALSE(before.contains(r.instance()));
}

TEST_F(RecoveryTest, AnAllocatedChunkWhoseMembersAreAllAwayIsNotEmpty) {
  auto granted = client->Grant(inode, 1);
  ASSERT_TRUE(granted);
  cluster.Materialize(*granted);  // written and acknowledged, not committed
  for (auto& s : cluster.servers) s->Die();
  cluster.AddServer();
  cluster.AddServer();
  auto fresh = client->Report(inode, *granted, granted->replicas(0).server());
  ASSERT_FALSE(fresh);
  auto record = cluster.Chunk(granted->chunk());
  ASSERT_EQ(record.replicas_size(), 3);
  for (int i = 0; i < 3; i++) EXPECT_EQ(record.replicas(i).instance(), granted->replicas(i).instance());
  // Nor is it when the one that answers has lost what it had.
  FakeServer& back = cluster.server(granted->replicas(0).server());
  back.fail[pb::FREEZE_REPLICA] = {ErrorCode::kCorrupt};
  back.Connect();
  EXPECT_FALSE(client->Report(inode, *granted, granted->replicas(0).server()));
  EXPECT_EQ(cluster.Chunk(granted->chunk()).replicas(0).instance(), granted->replicas(0).instance());
}

// All have lost their power: the one that is back first has forgotten the file's name, the one that has it comes later.
TEST_F(RecoveryTest, AnAllocatedChunkIsNotEmptyBecauseAServerHasForgottenIt) {
  auto granted = client->Grant(inode, 1);
  ASSERT_TRUE(granted);
  cluster.Materialize(*granted);
  FakeServer &has_it = cluster.server(granted->replicas(0).server()),
             &forgot = cluster.server(granted->replicas(1).server());
  has_it.Die();
  for (FakeServer* s : {&forgot, &cluster.server(granted->replicas(2).server())}) {
    s->Die();
    cluster.loop.Sync([&] { s->replicas.erase(granted->chunk()); });
    s->start_id++;
    s->Connect();
  }
  EXPECT_FALSE(client->Report(inode, *granted, has_it.id));
  EXPECT_EQ(cluster.Chunk(granted->chunk()).replicas(0).instance(), granted->replicas(0).instance());
  has_it.start_id++;
  has_it.Connect();
  auto fresh = client->Report(inode, *granted, has_it.id);
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas(2).instance(), granted->replicas(0).instance()) << "who was reported becomes the last";
}

TEST_F(RecoveryTest, ARestartBetweenRaiseAndCommitIsRecoveredUnderAHigherVersion) {
  // The state that such a crash leaves: the intent is stored, one replica has been raised.
  ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent.chunk())));
    if (!record) return Fail(ErrorCode::kNotFound);
    view.MutableChunk(ChunkId(extent.chunk()))->set_pending_version(2);
    return {};
  }));
  for (auto& s : cluster.servers) s->Die();
  cluster.RestartMeta();
  replica(1).version = 2;
  replica(1).applied = 0;
  for (auto& s : cluster.servers) s->Connect();
  client->Connect({inode});
  auto extents = client->Extents(inode);
  ASSERT_EQ(extents.size(), 1u);
  EXPECT_EQ(extents[0].version(), 3u);
  EXPECT_EQ(extents[0].replicas_size(), 3);
  for (int i = 0; i < 3; i++) EXPECT_EQ(replica(i).version, 3u);
  EXPECT_TRUE(HasOrder(member(0), "from " + member(1).name));  // the raised one was equal to the best
}

TEST_F(RecoveryTest, ARecoveryThatARestartInterruptedEndsBeforeACopyIsMade) {
  ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent.chunk())));
    if (!record) return Fail(ErrorCode::kNotFound);
    view.MutableChunk(ChunkId(extent.chunk()))->set_pending_version(2);
    return {};
  }));
  cluster.loop.Sync([&] { cluster.options.rereplication_grace = 1s; });
  for (auto& s : cluster.servers) s->Die();
  cluster.RestartMeta();
  for (int i : {0, 1}) replica(i).version = 2;
  FakeServer& gone = member(2);
  for (auto& s : cluster.servers) {
    if (s.get() != &gone) s->Connect();
  }
  FakeServer& fourth = cluster.AddServer();
  EXPECT_TRUE(cluster.Eventually([&] { return fourth.replicas.contains(extent.chunk()); }));
}

TEST_F(RecoveryTest, ALapsedWriterIsFencedBeforeAFileIsCutOff) {
  Lapse();
  FakeClient& other = cluster.AddClient();
  ASSERT_TRUE(other.SetSize(inode, 50));
  EXPECT_EQ(cluster.Chunk(extent.chunk()).version(), 2u);
  EXPECT_TRUE(HasOrder(member(0), "v2 kind 2 at 50 "));
}

TEST_F(RecoveryTest, WritersThatLapsedAreFencedBeforeOthersWriteOrRead) {
  auto second = client->Grant(inode, 1);
  ASSERT_TRUE(second);
  cluster.Materialize(*second);
  ASSERT_TRUE(client->Commit(inode, *second, kChunkSize + 100));
  Lapse();
  cluster.RestartMeta();
  for (auto& s : cluster.servers) s->Connect();
  FakeClient& other = cluster.AddClient();
  auto granted = other.Grant(inode);
  ASSERT_TRUE(granted) << ToString(granted.error());
  EXPECT_EQ(granted->version(), 2u);
  auto record = cluster.Chunk(extent.chunk());
  EXPECT_GT(record.lease(), extent.lease());  // what the replicas were frozen under
  ASSERT_EQ(record.writers_size(), 1);
  EXPECT_EQ(record.writers(0), other.session);
  // A reader, of the other chunk.
  EXPECT_EQ(cluster.Chunk(second->chunk()).version(), 1u);
  EXPECT_EQ(other.Extents(inode, 1, 1).at(0).version(), 2u);
  EXPECT_EQ(cluster.Chunk(second->chunk()).writers_size(), 0);
  EXPECT_FALSE(cluster.Chunk(second->chunk()).unsynced());
  EXPECT_EQ(other.Extents(inode, 1, 1).at(0).version(), 2u);  // once
}

// Others have its leases by then. It does not know that, and may still write under its old grants.
TEST_F(RecoveryTest, AWriterThatIsNotBackAfterARestartIsFenced) {
  cluster.RestartMeta();
  for (auto& s : cluster.servers) s->Connect();
  FakeClient& other = cluster.AddClient();
  for (int i = 0; i < 2; ++i) {
    auto extents = other.Extents(inode);
    ASSERT_EQ(extents.size(), 1u);
    EXPECT_EQ(extents[0].version(), 2u) << "once";
  }
  client->Connect({inode});
  auto granted = client->Grant(inode);
  ASSERT_TRUE(granted) << ToString(granted.error());
  EXPECT_EQ(granted->version(), 2u);
}

// What it sent before may still arrive.
TEST_F(RecoveryTest, AWriterThatIsBackTooLateAfterARestartIsFenced) {
  cluster.RestartMeta();
  for (auto& s : cluster.servers) s->Connect();
  client->Connect({inode});
  FakeClient& other = cluster.AddClient();
  for (int i = 0; i < 2; ++i) {
    auto granted = other.Grant(inode);
    ASSERT_TRUE(granted) << ToString(granted.error());
    EXPECT_EQ(granted->version(), 2u) << "once";
  }
}

TEST_F(RecoveryTest, AWriterThatWasLateIsNotFencedWhereAllItsGrantsAreNew) {
  ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(extent.chunk())));
    if (!record) return Fail(ErrorCode::kNotFound);
    auto* synced = view.MutableChunk(ChunkId(extent.chunk()));
    synced->clear_writers();
    synced->set_unsynced(false);
    return {};
  }));
  cluster.RestartMeta();
  for (auto& s : cluster.servers) s->Connect();
  client->Connect({inode});
  FakeClient& other = cluster.AddClient();
  for (uint64_t index : {0, 1}) {  // an old chunk, and a new one
    auto granted = client->Grant(inode, index);
    ASSERT_TRUE(granted) << ToString(granted.error());
    cluster.Materialize(*granted);
    ASSERT_TRUE(client->Commit(inode, *granted, index * kChunkSize + 100));
    EXPECT_EQ(other.Extents(inode, index, 1).at(0).version(), 1u);
  }
}

// The next one has to do it.
TEST_F(RecoveryTest, ARecoveryThatChangedNothingHasFencedNobody) {
  cluster.RestartMeta();
  for (auto& s : cluster.servers) s->Connect();
  cluster.loop.Sync([&] {
    for (int i : {0, 1, 2}) member(i).fail[pb::FREEZE_REPLICA] = {ErrorCode::kIo};
  });
  FakeClient& other = cluster.AddClient();
  EXPECT_EQ(other.Extents(inode).at(0).version(), 1u);
  auto granted = other.Grant(inode);
  ASSERT_TRUE(granted) << ToString(granted.error());
  EXPECT_EQ(granted->version(), 2u);
}

TEST_F(RecoveryTest, AWriterThatIsBackInTimeAfterARestartGoesOn) {
  cluster.options.hand_in_wait = 60s;  // others are served when it is back
  cluster.RestartMeta();
  client->Connect({inode});
  for (auto& s : cluster.servers) s->Connect();
  FakeClient& other = cluster.AddClient();
  ASSERT_EQ(other.Extents(inode).size(), 1u);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).version(), 1u);
}

TEST_F(RecoveryTest, ACopyIsLevelledWhenAWriterHasLapsed) {
  member(2).Die();
  ASSERT_TRUE(client->Report(inode, extent, extent.replicas(2).server()));
  Lapse();
  member(2).Connect();
  EXPECT_TRUE(cluster.Eventually([&] { return member(2).replicas[extent.chunk()].version == 3; }));
  EXPECT_TRUE(HasOrder(member(2), "set " + std::to_string(extent.chunk()) + " v3 from"));
}

// Its last writes went to the replicas that there were.
TEST_F(RecoveryTest, ACopyIsLevelledWhenAWriterClosesTheFileWhileItIsMade) {
  member(2).Die();
  ASSERT_TRUE(client->Report(inode, extent, extent.replicas(2).server()));
  member(2).on_order = [&](const std::string& order) {
    Sessions& sessions = cluster.core->parts().sessions;
    Session* session = sessions.Find(SessionId(client->session));
    if (order.starts_with("replicate") && session) sessions.Release(*session, InodeId(inode));
  };
  member(2).Connect();
  EXPECT_TRUE(cluster.Eventually([&] { return member(2).replicas[extent.chunk()].version == 3; }));
  EXPECT_TRUE(HasOrder(member(2), "set " + std::to_string(extent.chunk()) + " v3 from"));
}

TEST_F(RecoveryTest, ASessionThatWasClosedNeedsNoFence) {
  pb::CloseSessionRequest close;
  close.set_session(client->session);
  ASSERT_TRUE(client->Call<pb::CloseSessionResponse>(pb::CLOSE_SESSION, close));
  FakeClient& other = cluster.AddClient();
  EXPECT_EQ(other.Extents(inode).at(0).version(), 1u);
}

TEST_F(RecoveryTest, ABadReplicaIsReplaced) {
  ReportBad();
  EXPECT_TRUE(cluster.Eventually([&] { return HasOrder(member(0), "drop"); }));
  EXPECT_TRUE(cluster.Eventually([&] {
    auto& replicas = member(0).replicas;
    return replicas.contains(extent.chunk()) && replicas[extent.chunk()].instance != extent.replicas(0).instance();
  }));
  EXPECT_TRUE(cluster.Eventually([&] { return replica(0).version == replica(1).version; }));
}

TEST_F(RecoveryTest, ADamagedReplicaIsHealedAndStays) {
  cluster.loop.Sync([&] {
    replica(0).damaged = true;
    replica(0).applied = 9;
  });
  ReportDamaged();
  EXPECT_TRUE(cluster.Eventually([&] { return replica(0).version == 2 && !replica(0).damaged; }));
  EXPECT_TRUE(cluster.Eventually([&] { return replica(1).version == 2 && replica(2).version == 2; }));
  EXPECT_TRUE(HasOrder(member(0), "v2 from s")) << "it is no source where another is whole";
  EXPECT_TRUE(HasOrder(member(0), "with 1 others, 1 sure"));
  AwaitCommit(2);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
  for (int i = 0; i < 3; i++) EXPECT_FALSE(HasOrder(member(i), "drop"));
}

// As a writer finds them.
TEST_F(RecoveryTest, ReplicasThatAreAllDamagedStay) {
  cluster.loop.Sync([&] {
    for (int i = 0; i < 3; i++) replica(i).damaged = true;
    replica(2).in_doubt = true;
    replica(1).applied = 7;
  });
  auto fresh = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(fresh) << ToString(fresh.error());
  EXPECT_EQ(fresh->replicas_size(), 3);
  EXPECT_TRUE(HasOrder(member(1), "v2 with 2 others, 1 sure")) << "the source is healed by the others";
  for (int i = 0; i < 3; i++) {
    EXPECT_FALSE(replica(i).damaged);
    EXPECT_FALSE(HasOrder(member(i), "drop"));
  }
}

TEST_F(RecoveryTest, ABlockThatIsLostEverywhereStopsNothing) {
  cluster.loop.Sync([&] {
    for (int i = 0; i < 3; i++) replica(i).damaged = true;
    replica(1).applied = 7;
    replica(1).lost = {5, 6};
  });
  ReportDamaged();
  EXPECT_TRUE(cluster.Eventually([&] { return replica(0).version == 2 && replica(2).version == 2; }));
  AwaitCommit(2);
  EXPECT_EQ(cluster.Chunk(extent.chunk()).replicas_size(), 3);
  auto again = client->Report(inode, extent, extent.replicas(0).server());
  ASSERT_TRUE(again) << ToString(again.error());
  EXPECT_EQ(again->version(), 2u) << "no recovery after the other for it";
}

// One was killed, one has lost a page of its table, the third's file is another's: all is there, and must be found.
TEST_F(RecoveryTest, WhoWasKilledIsBelievedWhereNobodyElseHasABlock) {
  cluster.loop.Sync([&] {
    replica(0).in_doubt = true;
    replica(1).damaged = true;
    replica(1).lost = {5, 6};
    replica(1).found_with = 1;
    member(2).fail[pb::FREEZE_REPLICA] = std::deque<ErrorCode>(1000, ErrorCode::kCorrupt);
  });
  Result<pb::Extent> healed = client->Report(inode, extent, extent.replicas(2).server());
  if (!healed) healed = client->Report(inode, extent, extent.replicas(2).server());
  ASSERT_TRUE(healed) << ToString(healed.error());
  EXPECT_GT(healed->version(), 1u);
  EXPECT_TRUE(HasOrder(member(1), "with 2 others, 0 sure")) << "those that are sure are asked first";
  EXPECT_TRUE(HasOrder(member(1), "with 2 others, 1 sure"));
  EXPECT_FALSE(replica(1).damaged);
}

// The one that is away may have what is damaged in those that are there.
TEST_F(RecoveryTest, NothingIsLeftOutWhileABlockIsLostWithoutIt) {
  cluster.loop.Sync([&] {
    replica(0).damaged = replica(1).damaged = true;
    replica(0).lost = replica(1).lost = {5};
  });
  member(2).Die();
  auto fresh = client->Report(inode, extent, extent.replicas(2).server());
  ASSERT_FALSE(fresh);
  EXPECT_EQ(fresh.error().code, ErrorCode::kUnavailable);
  pb::ChunkRecord record = cluster.Chunk(extent.chunk());
  EXPECT_EQ(record.version(), 1u);
  EXPECT_EQ(record.pending_version(), 0u);
  EXPECT_EQ(record.replicas_size(), 3);
  auto extents = client->Extents(inode);  // still read
  ASSERT_EQ(extents.size(), 1u);
  EXPECT_EQ(extents[0].version(), 1u);
  member(2).Connect();
  auto healed = client->Report(inode, extent, extent.replicas(2).server());
  ASSERT_TRUE(healed) << ToString(healed.error());
  EXPECT_EQ(healed->replicas_size(), 3);
}

TEST_F(RecoveryTest, ACopyIsToldOfTheOtherReplicas) {
  member(2).Die();
  ASSERT_TRUE(client->Report(inode, extent, extent.replicas(2).server()));
  FakeServer& fourth = cluster.AddServer();
  EXPECT_TRUE(cluster.Eventually([&] {
    for (const auto& order : fourth.orders) {
      if (order.starts_with("replicate") && order.ends_with("with 1 others")) return true;
    }
    return false;
  }));
}

TEST_F(RecoveryTest, AnUnreadableRecordKeepsNoOtherChunkOfALostServerFromItsRepair) {
  FakeServer& fourth = cluster.AddServer();
  const ChunkId unreadable(extent.chunk() + 1000);
  leveldb::DB* db = cluster.core->parts().database.db();
  ASSERT_TRUE(db->Put({}, SliceOf(ByServerKey(ServerId(member(2).id), unreadable)), "").ok());
  ASSERT_TRUE(db->Put({}, SliceOf(ChunkKey(unreadable)), "\xff").ok());
  cluster.loop.Sync([&] { cluster.options.rereplication_grace = 0s; });
  member(2).Die();
  EXPECT_TRUE(test::Eventually([&] { return Servers(cluster.Chunk(extent.chunk())).contains(fourth.id); }));
}

TEST_F(RecoveryTest, ABadReplicaThatHasToStayGoesWhenAnotherIsBack) {
  member(1).Die();
  member(2).Die();
  ReportBad();
  EXPECT_EQ(cluster.Chunk(extent.chunk()).version(), 1u);
  member(1).Connect();
  EXPECT_TRUE(cluster.Eventually([&] { return HasOrder(member(0), "drop"); }));
  EXPECT_GT(cluster.Chunk(extent.chunk()).version(), 1u);
}

}  // namespace
}  // namespace shoal::meta
