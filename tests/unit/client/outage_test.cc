// Tests that an outage which outlasts the timeout fails the calls that wait, but never a write that has returned.
#include <fcntl.h>

#include "tests/support/eventually.h"
#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

class ClientOutage : public testing::Test {
 protected:
  void SetUp() override {
    c.options.timeout = 200ms;
    c.options.write_memory = 1 << 20;
    c.Start();
    file = c.Create(O_RDWR);
    inode = file->inode();
  }
  void SetAway(pb::Method method, bool away) {
    const FakeServer::Hook hook = away ? AnswerError(ErrorCode::kUnavailable) : nullptr;
    c.meta.SetHook(method, hook);
    if (method != pb::REPORT_REPLICA) return;
    for (const auto& chunk : c.chunk) chunk->SetHook(pb::WRITE_CHUNK, hook);
  }
  uint64_t StoredSize() {
    uint64_t size = 0;
    c.server_loop.Sync([&] { size = c.meta.attrs[inode.value].size(); });
    return size;
  }
  // Writes to the second chunk, for which the file has no grant yet, while requests of `method` get no answer.
  void ExpectToOutlast(pb::Method method) {
    SetAway(method, true);
    ASSERT_TRUE(c.Write(*file, kChunkSize, "only copy"));
    EXPECT_EQ(c.Run(c.engine->Flush(*file)).error().code, ErrorCode::kTimeout);
    EXPECT_EQ(c.Run(c.engine->Fsync(*file, true)).error().code, ErrorCode::kTimeout);
    EXPECT_EQ(c.Run(c.engine->SyncAll(c.cred)).error().code, ErrorCode::kTimeout);
    EXPECT_EQ(c.Run(c.engine->Rename(c.cred, kRootInode, "f", kRootInode, "g", 0)).error().code, ErrorCode::kTimeout);
    (void)c.Run(c.engine->Release(std::move(file)));
    EXPECT_EQ(c.meta.Count(pb::RELEASE), 0) << "the metaserver would check the writes against the file's mode";
    SetAway(method, false);
    ASSERT_TRUE(test::Eventually([&] { return StoredSize() == kChunkSize + 9; }));
    c.server_loop.Sync([&] { EXPECT_EQ(c.store[inode.value * 1000 + 2], "only copy"); });
    EXPECT_TRUE(test::Eventually([&] { return c.meta.Count(pb::RELEASE) == 1; }));
    EXPECT_EQ(c.Metric("shoal_client_write_errors_total"), 0u);
  }

  FakeCluster c;
  HandlePtr file;
  InodeId inode;
};

TEST_F(ClientOutage, AWriteOutlastsItsChunkservers) { ExpectToOutlast(pb::REPORT_REPLICA); }
TEST_F(ClientOutage, AWriteOutlastsItsGrant) { ExpectToOutlast(pb::GRANT_WRITE); }
TEST_F(ClientOutage, ASizeOutlastsItsCommit) { ExpectToOutlast(pb::COMMIT_WRITE); }

TEST_F(ClientOutage, CallsBehindAnOverdueWriteFail) {
  SetAway(pb::REPORT_REPLICA, true);
  ASSERT_TRUE(c.Write(*file, 0, std::string(1 << 20, 'a')));
  EXPECT_FALSE(c.Run(c.engine->Flush(*file)));
  EXPECT_FALSE(c.Run(c.engine->Read(*file, 0, 10))) << "the servers have other bytes";
  EXPECT_FALSE(c.Write(*file, 1 << 20, std::string(1 << 20, 'b'))) << "the buffer is full";
  EXPECT_FALSE(c.Run(c.engine->Append(*file, Buffer::CopyOf("record"))));
  EXPECT_FALSE(c.Run(c.engine->SetAttr(c.cred, inode, {.size = 10}, file.get())));
  SetAway(pb::REPORT_REPLICA, false);
  EXPECT_TRUE(test::Eventually([&] { return c.Run(c.engine->Fsync(*file, false)).has_value(); }));
  EXPECT_EQ(StoredSize(), 1u << 20);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST_F(ClientOutage, RemovingTheFileFreesTheBuffer) {
  SetAway(pb::REPORT_REPLICA, true);
  ASSERT_TRUE(c.Write(*file, 0, "bytes"));
  ASSERT_TRUE(c.Run(c.engine->Unlink(c.cred, kRootInode, "f")));
  EXPECT_FALSE(c.Run(c.engine->Flush(*file)));
  EXPECT_EQ(c.engine->dirty_bytes(), 5u) << "the file is still open";
  (void)c.Run(c.engine->Release(std::move(file)));
  EXPECT_TRUE(test::Eventually([&] { return c.engine->dirty_bytes() == 0; }));
}

TEST_F(ClientOutage, TruncatingTheFileFreesTheBuffer) {
  SetAway(pb::REPORT_REPLICA, true);
  ASSERT_TRUE(c.Write(*file, 0, "bytes"));
  EXPECT_TRUE(
      test::Eventually([&] { return c.Run(c.engine->SetAttr(c.cred, inode, {.size = 0}, file.get())).has_value(); }));
  EXPECT_EQ(c.engine->dirty_bytes(), 0u);
  (void)c.Run(c.engine->Release(std::move(file)));
}

}  // namespace
}  // namespace shoal::client
