// Counts the requests and round trips that a client needs to sync, rename, read and close files. Uses fake servers.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>

#include "common/base/limits.h"
#include "tests/support/eventually.h"
#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

using test::Eventually;

// Returns a hook that answers successive FSYNC requests, reporting each of `txns` in turn as the last durable
// transaction.
FakeServer::Hook AnswerFsyncs(std::vector<uint64_t> txns) {
  return [txns, next = size_t{0}](Request& request) mutable {
    request.Answer(pb::FsyncResponse(), Payload(), TxnId(txns.at(next++)));
    return true;
  };
}

class FsyncRounds : public testing::Test {
 protected:
  // Writes a new file and starts an fsync. Returns once the metaserver has received both the commit, which it leaves
  // unanswered, and the first FSYNC. `durable` lists the transaction numbers for the replies to FSYNC.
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

// Returns how many commits the client sends when an unprivileged user overwrites a file with this `mode` and calls
// fdatasync, as a database does.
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

// Tests an fsync after an overwrite, for which the client contacts the chunkservers and the metaserver in parallel. The
// first chunkserver leaves the write unanswered until the test answers it.
class OverwriteRounds : public testing::Test {
 protected:
  void SetUp() override {
    c.options.gather_age = c.options.write_try = 1h;
    c.Start();
    file = c.Create(O_RDWR);
    ASSERT_TRUE(c.Write(*file, 0, "old"));
    ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
    c.chunk[0]->SetHook(pb::WRITE_CHUNK, c.Hold());
  }
  void Begin() {
    ASSERT_TRUE(c.Write(*file, 0, "new"));
    synced = c.Begin(c.engine->Fsync(*file, false));
    ASSERT_TRUE(Eventually([&] { return c.chunk[0]->Count(pb::WRITE_CHUNK) == 2 && Since(pb::FSYNC) == 1; }));
    EXPECT_EQ(Since(pb::COMMIT_WRITE), 1);
    EXPECT_EQ(synced.wait_for(0s), std::future_status::timeout);
  }
  Status Apply(pb::WriteChunkResponse response = {}) {
    response.set_number(2);
    c.server_loop.Sync([&] { c.held.at(0)->Answer(response); });
    return synced.get();
  }
  int Since(pb::Method method) { return c.meta.Count(method) - 1; }
  void TearDown() override { (void)c.Run(c.engine->Release(std::move(file))); }

  FakeCluster c;
  HandlePtr file;
  std::future<Status> synced;
};

TEST_F(OverwriteRounds, OneForTheChainAndTheMetaserver) {
  ASSERT_NO_FATAL_FAILURE(Begin());
  EXPECT_TRUE(Apply());
  EXPECT_EQ(Since(pb::COMMIT_WRITE), 1);
  EXPECT_EQ(Since(pb::FSYNC), 1);
  const int64_t mtime_ns = c.Run(c.engine->GetAttr(c.cred, file->inode()))->mtime_ns;
  c.server_loop.Sync([&] { EXPECT_EQ(c.meta.attrs[file->inode().value].mtime_ns(), mtime_ns); });
}

TEST_F(OverwriteRounds, AnotherIfAHoleWasFilled) {
  ASSERT_NO_FATAL_FAILURE(Begin());
  pb::WriteChunkResponse response;
  response.set_blocks(2);
  EXPECT_TRUE(Apply(response));
  EXPECT_EQ(Since(pb::COMMIT_WRITE), 2);
  EXPECT_EQ(Since(pb::FSYNC), 2);
}

TEST_F(OverwriteRounds, AnotherIfFsyncHasOvertakenTheCommit) {
  c.meta.SetHook(pb::FSYNC, AnswerFsyncs({9, 10}));
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    pb::CommitWriteResponse response;
    *response.mutable_attr() = c.meta.attrs.begin()->second;
    request.Answer(response, Payload(), TxnId(10));
    return true;
  });
  ASSERT_NO_FATAL_FAILURE(Begin());
  EXPECT_TRUE(Apply());
  EXPECT_EQ(Since(pb::FSYNC), 2);
}

// While FSYNC is unanswered, a flush commits the file again, because the write filled a hole. So nothing is left to
// commit when the reply arrives. But the reply does not cover that second commit, so the client must send FSYNC again.
TEST_F(OverwriteRounds, AnotherIfFsyncHasOvertakenTheCommitOfAnotherThread) {
  c.meta.SetHook(pb::COMMIT_WRITE, [this, txn = uint64_t{0}](Request& request) mutable {
    pb::CommitWriteResponse response;
    *response.mutable_attr() = c.meta.attrs.begin()->second;
    request.Answer(response, Payload(), TxnId(txn += 10));
    return true;
  });
  const auto first = std::make_shared<std::optional<Request>>();
  c.meta.SetHook(pb::FSYNC, [first](Request& request) {
    first->emplace(std::move(request));
    return true;
  });
  ASSERT_NO_FATAL_FAILURE(Begin());
  pb::WriteChunkResponse response;
  response.set_number(2);
  response.set_blocks(2);
  c.server_loop.Sync([&] { c.held.at(0)->Answer(response); });
  EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
  EXPECT_EQ(Since(pb::COMMIT_WRITE), 2);
  c.meta.SetHook(pb::FSYNC, AnswerFsyncs({100}));
  c.server_loop.Sync([&] { std::exchange(*first, std::nullopt)->Answer(pb::FsyncResponse(), Payload(), TxnId(15)); });
  EXPECT_TRUE(synced.get());
  EXPECT_EQ(Since(pb::FSYNC), 2);
}

TEST_F(OverwriteRounds, ItFailsWithTheWrite) {
  ASSERT_NO_FATAL_FAILURE(Begin());
  c.server_loop.Sync([&] { c.held.at(0)->AnswerError({ErrorCode::kBadMessage, "the test says so"}); });
  EXPECT_FALSE(synced.get());
}

TEST_F(OverwriteRounds, ItFailsWithTheCommit) {
  c.meta.SetHook(pb::COMMIT_WRITE, AnswerError(ErrorCode::kIo, 1));
  ASSERT_NO_FATAL_FAILURE(Begin());
  EXPECT_FALSE(Apply());
}

TEST_F(OverwriteRounds, ASizeIsCommittedOnlyBehindItsBytes) {
  ASSERT_TRUE(c.Write(*file, 0, "longer"));
  synced = c.Begin(c.engine->Fsync(*file, false));
  ASSERT_TRUE(Eventually([&] { return c.chunk[0]->Count(pb::WRITE_CHUNK) == 2; }));
  // Make a round trip to the metaserver, so that any commit sent earlier has arrived.
  EXPECT_TRUE(c.Run(c.engine->Lookup(c.cred, kRootInode, "f")));
  EXPECT_EQ(Since(pb::COMMIT_WRITE), 0);
  EXPECT_TRUE(Apply());
}

// The file's first chunk leaves its write unanswered, while the second applies a later one.
TEST(StalledChunk, TheSizeEndsBeforeItsBytesUntilTheyAreStored) {
  FakeCluster c;
  c.options.gather_age = 10ms;
  c.options.write_try = 1h;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  const auto committed_size = [&] {
    uint64_t size = 0;
    c.server_loop.Sync([&] { size = c.meta.attrs[file->inode().value].size(); });
    return size;
  };
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [&c](Request& request) { return c.held.empty() && c.Hold()(request); });
  ASSERT_TRUE(c.Write(*file, kChunkSize - 5, "first"));
  ASSERT_TRUE(Eventually([&] { return c.chunk[0]->Count(pb::WRITE_CHUNK) == 1; }));
  ASSERT_TRUE(c.Write(*file, kChunkSize, "later"));
  ASSERT_TRUE(Eventually([&] { return c.meta.Count(pb::COMMIT_WRITE) > 0; }));
  EXPECT_LE(committed_size(), kChunkSize - 5);
  c.server_loop.Sync([&] { c.held.at(0)->Answer(pb::WriteChunkResponse()); });
  EXPECT_TRUE(Eventually([&] { return committed_size() == kChunkSize + 5; }));
  c.server_loop.Sync([&] { EXPECT_TRUE((c.meta.extents[{file->inode().value, 1}].written())); });
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// Tests renaming a newly written file while its commit is unanswered. The client can't predict the result of these
// renames, so it waits for the metaserver's reply.
class RenameRounds : public testing::Test {
 protected:
  void Start() {
    c.meta.SetHook(pb::OPEN_SESSION, [](Request& request) {
      pb::OpenSessionResponse response;
      response.set_session(1);
      response.set_timeout_ms(30000);
      response.set_slots(256);  // enough for asynchronous requests, which must leave some slots free
      response.set_cluster_uuid("test");
      response.set_early(true);
      request.Answer(response);
      return true;
    });
    c.meta.SetHook(pb::COMMIT_WRITE, c.Hold());
    c.options.gather_age = 1h;
    c.Start();
  }
  // Writes a new file, starts renaming it, and waits for its commit to arrive. Returns whether the commit was sent as
  // an asynchronous request.
  bool Begin() {
    file = c.Create(O_RDWR);
    EXPECT_TRUE(c.Write(*file, 0, "new"));
    const int before = c.meta.Count(pb::COMMIT_WRITE);
    renamed = c.Begin(c.engine->Rename(c.cred, kRootInode, "f", kRootInode, "g", 0));
    EXPECT_TRUE(Eventually([&] { return c.meta.Count(pb::COMMIT_WRITE) > before; }));
    c.server_loop.Sync([&] { EXPECT_TRUE(c.held.back()->Parse(commit)); });
    return commit.caller().early() != 0;
  }
  // Repeats Begin until the commit is sent as an asynchronous request. A client does that only shortly after its last
  // reply, so a try can fail on a stalled machine.
  void BeginEarly() {
    for (int tries = 1; !Begin(); ++tries) {
      RefuseCommit();
      (void)c.Run(c.engine->Release(std::move(file)));
      ASSERT_LT(tries, 10);
    }
  }
  void RefuseCommit() {
    c.server_loop.Sync([&] { c.held.back()->AnswerError({ErrorCode::kIo, "the test says so"}); });
    const Result<Engine::Renamed> result = renamed.get();
    ASSERT_FALSE(result);
    EXPECT_EQ(result.error().code, ErrorCode::kIo);
  }
  void TearDown() override {
    if (file) (void)c.Run(c.engine->Release(std::move(file)));
  }

  FakeCluster c;
  HandlePtr file;
  pb::CommitWriteRequest commit;
  std::future<Result<Engine::Renamed>> renamed;
};

TEST_F(RenameRounds, ItFollowsTheCommitAtOnceAndFailsWithIt) {
  pb::RenameRequest rename;
  c.meta.SetHook(pb::RENAME, [&](Request& request) {
    EXPECT_TRUE(request.Parse(rename));
    request.AnswerError({ErrorCode::kStale, "the file lacks what was written to it"});
    return true;
  });
  Start();
  ASSERT_NO_FATAL_FAILURE(BeginEarly());
  EXPECT_TRUE(Eventually([&] { return c.meta.Count(pb::RENAME) == 1; }));
  EXPECT_EQ(rename.caller().after(), commit.caller().early());
  EXPECT_EQ(rename.committed_size(), 3u);
  EXPECT_EQ(rename.committed_mtime_ns(), commit.mtime_ns());
  RefuseCommit();
  EXPECT_EQ(c.meta.Count(pb::RENAME), 1);
}

// Tests renaming a file that was closed without a sync. The client does not know whether the new name exists.
class SaveByRename : public testing::Test {
 protected:
  void SetUp() override {
    c.Start();
    HandlePtr file = c.Create(O_RDWR);
    ASSERT_TRUE(c.Write(*file, 0, "new"));
    ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  }
  void LetTargetExist() {
    c.meta.SetHook(pb::RENAME, [this](Request& request) {
      pb::RenameRequest rename;
      EXPECT_TRUE(request.Parse(rename));
      replaced = !(rename.flags() & RENAME_NOREPLACE);
      if (!replaced) request.AnswerError({ErrorCode::kExists, ""});
      return !replaced;
    });
  }
  Task<Result<Engine::Renamed>> Rename(uint32_t flags = 0) {
    return c.engine->Rename(c.cred, kRootInode, "f", kRootInode, "g", flags);
  }

  std::atomic<bool> replaced = false;
  FakeCluster c;
};

TEST_F(SaveByRename, AnUnusedNameWaitsForNoDisk) {
  EXPECT_TRUE(c.Run(Rename()));
  EXPECT_EQ(c.meta.Count(pb::RENAME), 1);
  EXPECT_EQ(c.chunk[0]->Count(pb::SYNC_CHUNK), 0);
}

TEST_F(SaveByRename, TheOldFileStaysUntilAllReplicasHaveSyncedTheNewOne) {
  LetTargetExist();
  c.chunk[2]->SetHook(pb::SYNC_CHUNK, c.Hold());
  std::future<Result<Engine::Renamed>> renamed = c.Begin(Rename());
  ASSERT_TRUE(Eventually([&] { return replaced || c.chunk[2]->Count(pb::SYNC_CHUNK) == 1; }));
  ASSERT_FALSE(replaced);
  c.server_loop.Sync([&] { c.held.at(0)->Answer(pb::SyncChunkResponse()); });
  EXPECT_TRUE(renamed.get());
  EXPECT_TRUE(replaced);
  EXPECT_EQ(c.meta.Count(pb::FSYNC), 0) << "the metaserver's disk is not waited for";
}

TEST_F(SaveByRename, TheOldFileStaysIfTheSyncFails) {
  LetTargetExist();
  c.chunk[0]->SetHook(pb::SYNC_CHUNK, AnswerError(ErrorCode::kIo));
  c.meta.SetHook(pb::REPORT_REPLICA, AnswerError(ErrorCode::kIo));
  EXPECT_FALSE(c.Run(Rename()));
  EXPECT_FALSE(replaced);
}

TEST_F(SaveByRename, AnExchangeSyncsTheFileUnderEitherName) {
  c.server_loop.Sync([&] {
    c.meta.attrs[99].set_inode(99);
    c.meta.names["g"] = std::exchange(c.meta.names["f"], 99);
  });
  EXPECT_TRUE(c.Run(Rename(RENAME_EXCHANGE)));
  EXPECT_EQ(c.chunk[0]->Count(pb::SYNC_CHUNK), 1);
}

// Tests page-sized reads of a newly written file of 2 MB. The client is configured as in a mount, where read-ahead in
// large files is left to the kernel.
class PageReads : public testing::Test {
 protected:
  static constexpr size_t kSize = 2'000'000, kPage = 4096;
  void SetUp() override {
    c.options.read_ahead = kSmallFileBytes;
    c.options.hedge_after = c.options.read_try = c.options.gather_age = 1h;
    c.Start();
    file = c.Create(O_RDWR);
    for (size_t i = 0; bytes.size() < kSize; ++i) bytes += std::to_string(i);
    bytes.resize(kSize);
    for (size_t at = 0; at < kSize; at += kSize / 2) ASSERT_TRUE(c.Write(*file, at, bytes.substr(at, kSize / 2)));
    ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  }
  void TearDown() override { (void)c.Run(c.engine->Release(std::move(file))); }
  void ReadPages(size_t first, size_t end, size_t step = 1) {
    for (size_t page = first; page < end; page += step)
      ASSERT_TRUE(c.Read(*file, page * kPage, kPage) == bytes.substr(page * kPage, kPage)) << page;
  }
  int Requests() {
    int sum = 0;
    for (const auto& server : c.chunk) sum += server->Count(pb::READ_CHUNK);
    return sum;
  }

  FakeCluster c;
  HandlePtr file;
  std::string bytes;
};

TEST_F(PageReads, ARunIsWidened) {
  ReadPages(0, kSize / kPage + 1);
  TIMED(EXPECT_LE(Requests(), 10));
}

TEST_F(PageReads, AlsoWhereTheKernelHasSomePages) {
  ReadPages(0, kSize / kPage, 3);
  TIMED(EXPECT_LE(Requests(), 10));
}

TEST_F(PageReads, AWidenedBlockIsFreedIfTheHandleIsNotReadAgain) {
  ReadPages(0, 6);
  const Payload page = c.Run(c.engine->Read(*file, 6 * kPage, kPage)).value();
  TIMED(EXPECT_FALSE(page.at(0).unique())) << "it is a slice of the block";
  EXPECT_TRUE(Eventually([&] { return page.at(0).unique(); }));
}

TEST_F(PageReads, ScatteredOnesFetchNothingElse) {
  for (size_t i = 1; i <= 25; ++i) ReadPages(i * 97 % 480, i * 97 % 480 + 4);
  EXPECT_EQ(Requests(), 100);
  EXPECT_EQ(c.Metric("shoal_client_read_bytes_total"), 100 * kPage);
}

TEST_F(PageReads, NorDoDirectOnesWithGaps) {
  HandlePtr direct = std::move(c.Run(c.engine->Open(c.cred, file->inode(), O_RDONLY | O_DIRECT)).value().handle);
  for (size_t page = 0; page < 60; page += 3) c.Read(*direct, page * kPage, kPage);
  EXPECT_EQ(c.Metric("shoal_client_read_bytes_total"), 20 * kPage);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(direct))));
}

TEST_F(PageReads, NorDoThoseBetweenWrites) {
  for (size_t page = 0; page < 20; ++page) {
    ReadPages(page, page + 1);
    ASSERT_TRUE(c.Write(*file, page * kPage, "changed"));
  }
  EXPECT_EQ(c.Metric("shoal_client_read_bytes_total"), 20 * kPage);
}

TEST_F(PageReads, WhatIsChangedAheadOfARunIsRead) {
  ReadPages(0, 6);
  bytes.replace(7 * kPage, 4, "here");
  ASSERT_TRUE(c.Write(*file, 7 * kPage, "here"));
  ReadPages(6, 14);
  c.Recall(file->inode());
  bytes.replace(15 * kPage, 5, "there");
  c.server_loop.Sync([&] { c.store.begin()->second.replace(15 * kPage, 5, "there"); });
  ReadPages(14, 20);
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
  // Closes all files in one callback of the client's event loop. Returns how many groups of closed files the client has
  // started sending to the chunkservers by the end of that callback.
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
