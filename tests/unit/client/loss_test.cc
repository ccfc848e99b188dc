// Tests a client that survives a power cut of all servers: fsync must fail if unsynced writes were lost. Uses fake
// servers.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/falloc.h>

#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

// The transaction number that the fake metaserver reports for the power cut. It is higher than any that the client has
// seen, so all of the client's unsynced writes may be lost.
constexpr uint64_t kDoubt = 1000;

template <typename Response>
FakeServer::Hook TellDoubt() {
  return [](Request& request) {
    Response response;
    response.set_doubt_txn(kDoubt);
    request.Answer(response);
    return true;
  };
}

class ClientLoss : public testing::Test {
 protected:
  void SetUp() override {
    c.Start();
    file = c.Create(O_RDWR);
    inode = file->inode();
  }
  void Write(const std::string& bytes) {
    ASSERT_TRUE(c.Write(*file, 0, bytes));
    ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  }
  // Simulates the servers' return after a power cut: the chunk now holds `stored` under a higher version, and replies
  // to FSYNC warn that unsynced writes may be lost.
  void ComeBackWith(const std::string& stored) {
    ++version;
    c.server_loop.Sync([&] {
      c.store.begin()->second = stored;
      c.meta.extents.begin()->second.set_version(version);
    });
    for (auto& chunk : c.chunk) {
      chunk->SetHook(pb::SYNC_CHUNK, [raised = version](Request& request) {
        pb::SyncChunkRequest message;
        EXPECT_TRUE(request.Parse(message));
        if (message.chunks(0).version() == raised) return false;
        request.AnswerError({ErrorCode::kVersionMismatch, "it was raised"});
        return true;
      });
    }
    c.meta.SetHook(pb::FSYNC, TellDoubt<pb::FsyncResponse>());
  }
  void ExpectLost(Handle& handle) {
    const Status synced = c.Run(c.engine->Fsync(handle, false));
    ASSERT_FALSE(synced);
    EXPECT_EQ(synced.error().code, ErrorCode::kIo) << ToString(synced.error());
  }

  FakeCluster c;
  HandlePtr file;
  InodeId inode;
  uint32_t version = 1;
  const std::string bytes = std::string(10'000, 'b');
};

TEST_F(ClientLoss, IsNotHiddenByARecall) {
  Write(bytes);
  ComeBackWith("");
  c.Recall(inode);
  ExpectLost(*file);
}

TEST_F(ClientLoss, IsNotWhatOthersWriteAfterARecall) {
  Write(bytes);
  c.Recall(inode);
  ComeBackWith(std::string(bytes.size(), 'o'));
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false)));
}

Task<void> SyncInVain(FakeCluster* c) {
  const Status synced = co_await c->engine->SyncAll(c->cred);
  EXPECT_FALSE(synced);
}

// Release and SyncAll wait for the same commit, and then both discard the client's state of the file. The client must
// still remember the unsynced write, so that a later fsync reports its loss.
TEST_F(ClientLoss, OfAFileThatTwoHaveDropped) {
  ASSERT_TRUE(c.Write(*file, 0, bytes));
  std::promise<void> committing;
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    committing.set_value();
    return c.Hold()(request);
  });
  c.meta.SetHook(pb::SYNC_ALL, [](Request& request) {
    request.AnswerError({ErrorCode::kIo, "the test says so"});
    return true;
  });
  auto closed = c.Begin(c.engine->Release(std::move(file)));
  committing.get_future().wait();
  TaskGroup syncing(c.client_loop);
  c.client_loop.Sync([&] { syncing.Spawn(SyncInVain(&c)); });
  c.server_loop.Sync([&] {
    pb::Attr& attr = c.meta.attrs[inode.value];
    attr.set_size(bytes.size());
    attr.set_change(2);
    c.meta.extents.begin()->second.set_written(true);
    pb::CommitWriteResponse response;
    *response.mutable_attr() = attr;
    c.held.back()->Answer(response);
  });
  EXPECT_TRUE(closed.get());
  c.Run(syncing.Join());
  ComeBackWith("");
  Result<Opened> again = c.Run(c.engine->Open(c.cred, inode, O_RDWR));
  ASSERT_TRUE(again);
  ExpectLost(*again->handle);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(again->handle))));
}

TEST_F(ClientLoss, AfterATruncationThatWasRefused) {
  Write(bytes);
  c.meta.SetHook(pb::SET_ATTR, [](Request& request) {
    request.AnswerError({ErrorCode::kReadOnly, "the test says so"});
    return true;
  });
  AttrChange change;
  change.size = 0;
  ASSERT_FALSE(c.Run(c.engine->SetAttr(c.cred, inode, change, file.get())));
  ComeBackWith("");
  ExpectLost(*file);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST_F(ClientLoss, OfAHole) {
  constexpr int kPunch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
  Write(bytes);
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  ASSERT_TRUE(c.Run(c.engine->Fallocate(*file, kPunch, 100, 1 << 20)));
  ComeBackWith(std::string(100, 'b') + std::string(bytes.size() - 100, '\0'));
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false))) << "it is there";
  ASSERT_TRUE(c.Run(c.engine->Fallocate(*file, kPunch, 50, 50)));
  ComeBackWith(bytes);
  ExpectLost(*file);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST_F(ClientLoss, OfAFileThatIsClosedWhileEverythingIsBeingSynced) {
  Write(bytes);
  std::promise<void> asked;
  c.meta.SetHook(pb::SYNC_ALL, [&](Request& request) {
    asked.set_value();
    return c.Hold()(request);
  });
  auto all = c.Begin(c.engine->SyncAll(c.cred));
  asked.get_future().wait();
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  ComeBackWith("");
  c.server_loop.Sync([&] { TellDoubt<pb::SyncAllResponse>()(*c.held.back()); });
  const Status synced = all.get();
  ASSERT_FALSE(synced);
  EXPECT_EQ(synced.error().code, ErrorCode::kIo) << ToString(synced.error());
}

TEST_F(ClientLoss, WhatOthersHaveCutOffIsNone) {
  Write(bytes);
  ComeBackWith("bbb");
  c.server_loop.Sync([&] {
    pb::Attr& attr = c.meta.attrs[inode.value];
    attr.set_size(3);
    attr.set_change(100);
  });
  c.meta.SetHook(pb::SYNC_ALL, TellDoubt<pb::SyncAllResponse>());
  const Status synced = c.Run(c.engine->SyncAll(c.cred));
  EXPECT_TRUE(synced) << ToString(synced.error());
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

}  // namespace
}  // namespace shoal::client
