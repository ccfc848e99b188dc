// Tests the classes that make up a client's state for one inode (InodeState), each on its own.
#include "client/state/inode_state.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include "common/base/limits.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {
namespace {

TEST(OpensTest, AnOpenIsUnreportedThenOnItsWayThenKnown) {
  Opens opens;
  opens.Add();
  opens.AddUnreported(Cred());
  EXPECT_TRUE(opens.HasUnreported());
  EXPECT_EQ(opens.TakeUnreported().size(), 1u);
  EXPECT_FALSE(opens.DropUnreported());
  const uint64_t report = opens.BeginReport(false);
  EXPECT_TRUE(opens.HasUnorderedReports());
  const uint64_t created = opens.BeginReport(true);
  EXPECT_TRUE(opens.HasReportsBefore(created));
  opens.EndReport(report);
  EXPECT_FALSE(opens.HasUnorderedReports());
  EXPECT_FALSE(opens.HasReportsBefore(created));
  EXPECT_TRUE(opens.HasReports());
  opens.EndReport(created);
  EXPECT_FALSE(opens.HasReports());
  EXPECT_TRUE(opens.Remove());
}

Attr FileAt(uint64_t change, uint64_t foreign_change = 0) {
  Attr file;
  file.change = change;
  file.foreign_change = foreign_change;
  return file;
}

TEST(FileLeaseTest, ReadsOfARecalledLeaseAreAnsweredUntilItIsGivenUp) {
  FileLease lease;
  const uint64_t epoch = lease.epoch();
  lease.BeginDrop();
  EXPECT_TRUE(lease.AnswerRead(epoch));
  EXPECT_EQ(lease.reads_answered(), 1u);
  lease.EndRecall();
  lease.BeginDrop();
  EXPECT_FALSE(lease.AnswerRead(epoch)) << "begun under an earlier lease";
}

TEST(FileLeaseTest, WhatWasWrittenUnderALostLeaseNamesTheFileItWasWrittenFor) {
  FileLease lease;
  lease.Lose(FileAt(7), true, false);
  lease.Lose(FileAt(9), true, false);
  EXPECT_EQ(lease.expected_change(), 7u);
  lease.OwnChange(8);
  EXPECT_EQ(lease.expected_change(), 8u);
  lease.OwnChange(10);  // the counter skipped 9, so another client changed the file too
  EXPECT_EQ(lease.expected_change(), 8u);
  lease.ForgetExpectedChange();
  EXPECT_EQ(lease.expected_change(), 0u);
}

TEST(FileLeaseTest, EveryGrantOfAMergeNamesTheFileItWasMergedWith) {
  FileLease lease;
  lease.Lose(FileAt(7, 3), true, false);
  lease.KeepExpecting(true);
  lease.ForgetExpectedChange();  // the first chunk is granted
  pb::GrantWriteRequest second;
  lease.SetExpected(second);
  EXPECT_EQ(second.expected_foreign_change(), 3u);
  lease.KeepExpecting(false);
  lease.ForgetExpectedChange();
  EXPECT_EQ(lease.expected_change(), 0u);
}

TEST(FileLeaseTest, PagesOfALostLeaseAreNotWrittenOverWhatOthersWrote) {
  FileLease lease;
  EXPECT_TRUE(lease.CheckMappedWrite(FileAt(5), true));
  lease.Lose(FileAt(7), false, true);
  lease.BeginDrop();
  const Status refused = lease.CheckMappedWrite(FileAt(8), true);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kStale);
  EXPECT_TRUE(lease.CheckMappedWrite(FileAt(7), true));
  EXPECT_EQ(lease.expected_change(), 0u);
  EXPECT_TRUE(lease.CheckMappedWrite(FileAt(7), false));
  EXPECT_EQ(lease.expected_change(), 7u) << "without the lease the metaserver must compare";
  lease.EndDrop();
  EXPECT_TRUE(lease.CheckMappedWrite(FileAt(8), true)) << "the kernel has no such page any more";
}

TEST(FileLeaseTest, PagesOfALostLeaseOutliveOwnChangesOnly) {
  FileLease lease;
  lease.Lose(FileAt(7, 3), false, true);
  EXPECT_FALSE(lease.CheckMappedWrite(FileAt(7, 7), true)) << "another client made the change that was predicted";
  EXPECT_FALSE(lease.CheckMappedWrite(FileAt(9), true)) << "the foreign changes are not known";
  EXPECT_TRUE(lease.CheckMappedWrite(FileAt(9, 3), false));
  pb::GrantWriteRequest grant;
  lease.SetExpected(grant);
  EXPECT_EQ(grant.expected_change(), 7u);
  EXPECT_EQ(grant.expected_foreign_change(), 3u);
  lease.BeginDiscard();
  lease.SetExpected(grant);
  EXPECT_EQ(grant.expected_foreign_change(), 0u);
}

TEST(UncommittedTest, ACommitTakesWhatIsAppliedAndLeavesWhatCameSince) {
  const SteadyTime now{};
  Uncommitted file;
  file.Write(100, 1000);
  EXPECT_FALSE(file.IsPending()) << "nothing is applied";
  file.Apply(100, now);
  file.Arrive(0, ChunkId(5), true);
  EXPECT_FALSE(file.OnlyTimes(100));
  const Uncommitted::Commit commit = file.Begin();
  EXPECT_EQ(commit.end, 100u);
  EXPECT_TRUE(commit.chunks.at(0).first);
  EXPECT_TRUE(file.IsUnderWay());
  file.Write(200, 2000);
  file.Apply(200, now);
  file.End(commit, true);
  EXPECT_TRUE(file.IsPending());
  EXPECT_TRUE(file.HasMtime()) << "of the write since";
  EXPECT_FALSE(file.HasFirst(0, ChunkId(5)));
  const Uncommitted::Commit last = file.Begin();
  file.End(last, false);
  EXPECT_TRUE(file.HasMtime()) << "something is on its way that was written then";
  file.Settle();
  EXPECT_FALSE(file.HasMtime());
  EXPECT_EQ(file.end(), 0u);
}

TEST(UncommittedTest, APendingWriteHoldsTheSizeBackButNotWhatASyncHasWaitedFor) {
  Uncommitted file;
  file.Apply(300, {});
  file.Arrive(0, ChunkId(5), true);
  file.Reached(200);
  const Uncommitted::Commit part = file.Begin(100);
  EXPECT_EQ(part.end, 200u);
  file.End(part, false);
  EXPECT_TRUE(file.IsPending());
  EXPECT_TRUE(file.HasSent(0)) << "or the metaserver may clear the bytes beyond the size";
  EXPECT_EQ(file.StoredEnd(250), 250u);
  file.Tear(0, {});
  EXPECT_EQ(file.Begin(250).end, 300u);
  EXPECT_FALSE(file.IsPending());
}

// HasSent must stay true until every write sent to the chunk is committed. Once it is false, bytes beyond the end of
// the file are taken for the leftovers of a dead client, and are cleared.
TEST(UncommittedTest, AChunkIsSettledWhenAllThatWasSentThereIsCommitted) {
  Uncommitted file;
  file.Send(3, ChunkId(5));
  EXPECT_TRUE(file.HasSent(3));
  EXPECT_FALSE(file.HasSent(2));
  file.Arrive(3, ChunkId(5), true);
  Uncommitted::Commit commit = file.Begin();
  file.Send(3, ChunkId(5));
  file.End(commit, false);
  EXPECT_TRUE(file.HasSent(3)) << "sent since";
  EXPECT_FALSE(file.HasFirst(3, ChunkId(5)));
  commit = file.Begin();
  commit.chunks.at(3).under_way = true;
  file.End(commit, false);
  EXPECT_TRUE(file.HasSent(3)) << "not answered when the commit was made";
  file.Tear(3, SteadyTime{});
  EXPECT_TRUE(file.IsPending());
  EXPECT_TRUE(file.IsTorn(3));
  commit = file.Begin();
  EXPECT_TRUE(commit.chunks.at(3).torn);
  file.End(commit, true);
  EXPECT_FALSE(file.HasSent(3));
}

TEST(UncommittedTest, SetIdBitsGoAtOnceAndOneCommitTellsIt) {
  Uncommitted file;
  Cred writer;
  writer.uid = writer.gid = 1000;
  file.KillSetIds(writer, 50);
  Attr attr;
  attr.gid = 50;
  attr.mode = S_IFREG | S_ISUID | S_ISGID | 0644;
  Attr seen = attr;
  file.ApplyTo(seen);
  EXPECT_EQ(seen.mode, S_IFREG | 0644u);
  const Uncommitted::Commit commit = file.Begin();
  EXPECT_TRUE(commit.kill_set_ids);
  EXPECT_EQ(file.Committer(Cred()).uid, 1000u);
  file.End(commit, true);
  EXPECT_FALSE(file.Begin().kill_set_ids);
}

TEST(ChunkLocationsTest, AGrantSurvivesAnswersThatDoNotNameIt) {
  ChunkLocations chunks;
  auto at = [](uint64_t version, uint64_t lease) {
    auto location = std::make_shared<Location>();
    location->chunk = ChunkId(1);
    location->version = ChunkVersion(version);
    location->lease = lease;
    return location;
  };
  chunks.Put(0, at(1, 9));
  EXPECT_EQ(chunks.Put(0, at(1, 0))->lease, 9u);
  chunks.SetHoles(0, 2);
  EXPECT_TRUE(chunks.Find(0)->chunk);
  EXPECT_FALSE(chunks.Find(1)->chunk);
  EXPECT_TRUE(chunks.Cover(2 * kChunkSize));
  chunks.ForgetUngranted();
  EXPECT_FALSE(chunks.Find(1));
  EXPECT_EQ(chunks.Put(0, at(2, 0))->lease, 0u) << "another version";
}

TEST(SyncProgressTest, ASyncCoversAllLowerNumbers) {
  size_t total = 0;
  SyncProgress disks;
  WriteOp plain, sync;
  plain.segments = sync.segments = {{0, 4096}};
  plain.checksums = sync.checksums = {1};
  sync.sync = true;
  EXPECT_TRUE(disks.Apply(plain, ChunkVersion(1), 1, total));
  EXPECT_FALSE(disks.AllSynced());
  EXPECT_TRUE(disks.Apply(sync, ChunkVersion(1), 2, total));
  EXPECT_TRUE(disks.IsDurable());
  EXPECT_TRUE(disks.Apply(plain, ChunkVersion(1), 3, total));
  EXPECT_FALSE(disks.Apply(sync, ChunkVersion(2), 1, total)) << "raised over an unstable write";
  EXPECT_TRUE(disks.AllSynced());
  EXPECT_FALSE(disks.IsDurable()) << "that one may have been lost before the raise";
  disks.ForgetUnstable(0, 4096);
  EXPECT_TRUE(disks.IsDurable());
  EXPECT_EQ(total, 0u);
}

TEST(SendFailuresTest, OneWithoutAnAnswerCounts) {
  SendFailures failures;
  failures.Add({ErrorCode::kNoSpace, "full"});
  failures.Add({ErrorCode::kTimeout, "silent"});
  failures.Add({ErrorCode::kBusy, "busy"});
  EXPECT_EQ(failures.error().code, ErrorCode::kTimeout);
  EXPECT_EQ(failures.NextPause(), Duration{0});
  EXPECT_EQ(failures.NextPause(), 5ms);
  while (!failures.PausesAreLong()) failures.NextPause();
  EXPECT_EQ(failures.AddFull(), 1);
  failures.Succeeded();
  EXPECT_FALSE(failures.PausesAreLong());
  EXPECT_EQ(failures.AddFull(), 1);
}

}  // namespace
}  // namespace shoal::client
