// How many rounds of requests small files and their syncs take, against scripted servers.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "tests/support/eventually.h"
#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

using test::Eventually;

// A hook that answers with these transactions, one after the other.
FakeServer::Hook AnswerFsyncs(std::vector<uint64_t> txns) {
  return [txns, next = size_t{0}](Request& request) mutable {
    request.Answer(pb::FsyncResponse(), Payload(), TxnId(txns.at(next++)));
    return true;
  };
}

class FsyncRounds : public testing::Test {
 protected:
  // Until the commit and the first FSYNC are both at the metaserver, and the commit has no answer yet.
  void Begin(std::vector<uint64_t> durable) {
    c.Start();
    file = c.Create(O_RDWR);
    ASSERT_TRUE(c.Write(*file, 0, "new"));
    c.meta.SetHook(pb::COMMIT_WRITE, c.Hold());
    c.meta.SetHook(pb::FSYNC, AnswerFsyncs(std::move(durable)));
    synced = c.Begin(c.engine->Fsync(*file, false));
    EXPECT_TRUE(Eventually([&] { return c.meta.Count(pb::FSYNC) == 1; }));
    ASSERT_EQ(c.meta.Count(pb::COMMIT_WRITE), 1);
    EXPECT_EQ(synced.wait_for(0s), std::future_status::timeout);
  }
  Status CommitAs(uint64_t txn) {
    c.server_loop.Sync([&] {
      pb::CommitWriteResponse response;
      *response.mutable_attr() = c.meta.attrs[file->inode().value];
      c.held.at(0)->Answer(response, Payload(), TxnId(txn));
    });
    return synced.get();
  }
  void TearDown() override { (void)c.Run(c.engine->Release(std::move(file))); }

  FakeCluster c;
  HandlePtr file;
  std::future<Status> synced;
};

TEST_F(FsyncRounds, OneForTheChainAndOneForTheMetaserver) {
  ASSERT_NO_FATAL_FAILURE(Begin({10}));
  EXPECT_TRUE(CommitAs(10));
  EXPECT_EQ(c.meta.Count(pb::FSYNC), 1);
  EXPECT_EQ(c.chunk[0]->Count(pb::WRITE_CHUNK), 1);
  EXPECT_EQ(c.chunk[0]->Count(pb::SYNC_CHUNK), 0);
}

TEST_F(FsyncRounds, AnotherIfItHasOvertakenTheCommit) {
  ASSERT_NO_FATAL_FAILURE(Begin({9, 10}));
  EXPECT_TRUE(CommitAs(10));
  EXPECT_EQ(c.meta.Count(pb::FSYNC), 2);
}

TEST_F(FsyncRounds, ItFailsWithTheCommit) {
  ASSERT_NO_FATAL_FAILURE(Begin({10}));
  c.server_loop.Sync([&] { c.held.at(0)->AnswerError({ErrorCode::kIo, "the test says so"}); });
  EXPECT_FALSE(synced.get());
}

// Commits of an overwrite and its fdatasync by an ordinary user, as of a database.
int CommitsOfAnOverwrite(uint32_t mode) {
  FakeCluster c;
  c.options.gather_age = 1h;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.server_loop.Sync([&] { c.meta.attrs[file->inode().value].set_mode(S_IFREG | mode); });
  EXPECT_TRUE(c.Write(*file, 0, "old"));
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  const int before = c.meta.Count(pb::COMMIT_WRITE);
  EXPECT_TRUE(c.Run(c.engine->Write(*file, 0, Buffer::CopyOf("new"), {.kill_suid_sgid = true})));
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, true)));
  const int commits = c.meta.Count(pb::COMMIT_WRITE) - before;
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  return commits;
}

TEST(DataSyncRounds, AnOverwriteIsCommittedOnlyIfItClearsSetIdBits) {
  EXPECT_EQ(CommitsOfAnOverwrite(0644), 0);
  EXPECT_EQ(CommitsOfAnOverwrite(04755), 1);
  EXPECT_EQ(CommitsOfAnOverwrite(02755), 1);
}

class ClosedFilesTest : public testing::Test {
 protected:
  void Make(int count) {
    c.options.gather_age = 1h;
    c.Start();
    for (int i = 0; i < count; ++i) {
      files.push_back(c.Create(O_WRONLY));
      ASSERT_TRUE(c.Write(*files.back(), 0, "file " + std::to_string(i)));
    }
  }
  // In one turn of the loop. How many groups have left by its end.
  size_t CloseAll() {
    size_t left = 0;
    c.client_loop.Sync([&] {
      for (HandlePtr& file : files) EXPECT_TRUE(c.engine->CloseNow(*file));
      left = c.Metric("shoal_client_closed_groups_total");
    });
    return left;
  }
  void TearDown() override {
    for (HandlePtr& file : files) (void)c.Run(c.engine->Release(std::move(file), false));
  }

  FakeCluster c;
  std::vector<HandlePtr> files;
};

TEST_F(ClosedFilesTest, TheFirstLeavesAtOnceAndTheOthersTogether) {
  ASSERT_NO_FATAL_FAILURE(Make(20));
  EXPECT_EQ(CloseAll(), 1u);
  EXPECT_TRUE(Eventually([&] { return c.chunk[0]->Count(pb::WRITE_CHUNK) == 20; }));
  EXPECT_EQ(c.Metric("shoal_client_closed_groups_total"), 2u);
}

TEST_F(ClosedFilesTest, OneWithoutAnAnswerHoldsUpNoOthers) {
  c.options.write_try = 1h;
  ASSERT_NO_FATAL_FAILURE(Make(3));
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [this, hold = c.Hold()](Request& r) { return c.held.empty() && hold(r); });
  CloseAll();
  EXPECT_TRUE(Eventually([&] { return c.chunk[0]->Count(pb::WRITE_CHUNK) == 3; }));
  c.server_loop.Sync([&] { c.held.at(0)->Answer(pb::WriteChunkResponse()); });
}

}  // namespace
}  // namespace shoal::client
