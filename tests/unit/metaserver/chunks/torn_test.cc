// Tests that nobody ever sees the bytes beyond a file's end that a client wrote but did not commit before it died.
#include <gtest/gtest.h>

#include "common/base/limits.h"
#include "metaserver/sessions/sessions.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

// Sets up a file with 1000 committed bytes. Its writer may have sent more bytes to the first chunk, and has allocated a
// second chunk.
class TornTest : public testing::Test {
 protected:
  void SetUp() override {
    for (int i = 0; i < 3; ++i) cluster.AddServer();
    FakeClient& writer = cluster.AddClient();
    inode = writer.Create("file");
    for (uint64_t index : {0, 1}) {
      auto granted = writer.Grant(inode, index);
      ASSERT_TRUE(granted) << ToString(granted.error());
      cluster.Materialize(*granted);
      extents[index] = *granted;
    }
    ASSERT_TRUE(writer.Commit(inode, extents[0], 1000));
  }
  // Lets the writer's session expire, as if the writer had crashed. Returns a new client.
  FakeClient& KillWriter() {
    cluster.loop.Sync([&] { cluster.options.session_timeout = 100ms; });
    EXPECT_TRUE(cluster.Eventually([&] { return cluster.core->parts().sessions.all().empty(); }));
    cluster.loop.Sync([&] { cluster.options.session_timeout = 30s; });
    return cluster.AddClient();
  }
  Result<pb::Extent> Grant(FakeClient& client, uint64_t index, bool settled = true) {
    pb::GrantWriteRequest request;
    *request.mutable_caller() = client.caller(true);
    request.set_inode(inode);
    request.set_first_index(index);
    request.set_settled(settled);
    TRY_ASSIGN(auto response, client.Call<pb::GrantWriteResponse>(pb::GRANT_WRITE, request));
    return response.extents(0);
  }
  Result<pb::Attr> Commit(FakeClient& client, const pb::Extent& extent, uint64_t end, bool torn = false) {
    pb::CommitWriteRequest request;
    *request.mutable_caller() = client.caller(true);
    request.set_inode(inode);
    request.set_end(end);
    request.set_all_chunks(true);
    pb::WrittenChunk* chunk = request.add_chunks();
    chunk->set_index(extent.index());
    chunk->set_chunk(extent.chunk());
    chunk->set_torn(torn);
    TRY_ASSIGN(auto response, client.Call<pb::CommitWriteResponse>(pb::COMMIT_WRITE, request));
    return response.attr();
  }
  // Returns the offsets from which chunkservers were ordered to zero a chunk since the last call.
  std::vector<std::string> Cuts() {
    std::vector<std::string> cuts;
    for (auto& server : cluster.servers) {
      for (const std::string& order : server->TakeOrders()) {
        const size_t at = order.find("kind 2 at ");
        if (at != std::string::npos) cuts.push_back(order.substr(at + 10, order.find(' ', at + 10) - at - 10));
      }
    }
    return cuts;
  }
  using Places = std::vector<std::string>;

  FakeCluster cluster;
  uint64_t inode = 0;
  pb::Extent extents[2];
};

TEST_F(TornTest, BecomeZerosBeforeTheFileIsMadeLonger) {
  FakeClient& client = KillWriter();
  auto longer = client.SetSize(inode, 5000);
  ASSERT_TRUE(longer) << ToString(longer.error());
  EXPECT_EQ(longer->size(), 5000u);
  EXPECT_EQ(Cuts(), Places{"1000"});
  EXPECT_FALSE(cluster.Chunk(extents[0].chunk()).torn());
  ASSERT_TRUE(client.SetSize(inode, 6000));
  EXPECT_EQ(Cuts(), Places()) << "once";
}

TEST_F(TornTest, BecomeZerosBeforeFallocateMakesItLonger) {
  FakeClient& client = KillWriter();
  pb::FallocateRequest request;
  *request.mutable_caller() = client.caller();
  request.set_inode(inode);
  request.set_length(5000);
  ASSERT_TRUE(client.Call<pb::AttrResponse>(pb::FALLOCATE, request));
  EXPECT_EQ(Cuts(), Places{"1000"});
}

TEST_F(TornTest, BecomeZerosBeforeOthersWriteThere) {
  FakeClient& client = KillWriter();
  auto granted = Grant(client, 0);
  ASSERT_TRUE(granted) << ToString(granted.error());
  EXPECT_EQ(granted->chunk(), extents[0].chunk());
  EXPECT_GT(granted->version(), extents[0].version()) << "late writes are refused";
  EXPECT_EQ(Cuts(), Places{"1000"});
  ASSERT_TRUE(Commit(client, *granted, 3000));
  ASSERT_TRUE(Grant(client, 0));
  EXPECT_EQ(Cuts(), Places()) << "what is there now is the client's own";
}

TEST_F(TornTest, BecomeZerosBeforeAWriteFurtherBehindIsCommitted) {
  FakeClient& client = KillWriter();
  auto granted = Grant(client, 2);
  ASSERT_TRUE(granted) << ToString(granted.error());
  cluster.Materialize(*granted);
  EXPECT_EQ(Cuts(), Places());
  auto longer = Commit(client, *granted, 2 * kChunkSize + 5);
  ASSERT_TRUE(longer) << ToString(longer.error());
  EXPECT_EQ(longer->size(), 2 * kChunkSize + 5);
  EXPECT_EQ(Cuts(), Places{"1000"});
}

TEST_F(TornTest, GoWithAChunkThatHasNothingOfTheFile) {
  FakeClient& client = KillWriter();
  ASSERT_TRUE(client.SetSize(inode, 2 * kChunkSize));
  auto granted = Grant(client, 1);
  ASSERT_TRUE(granted) << ToString(granted.error());
  EXPECT_NE(granted->chunk(), extents[1].chunk());
  EXPECT_TRUE(cluster.Eventually([&] {  // the replicas of the dead writer's second chunk must be deleted
    return std::ranges::none_of(cluster.servers,
                                [&](const auto& server) { return server->replicas.contains(extents[1].chunk()); });
  }));
}

// A read triggers the chunk's recovery, which removes the dead writer from the chunk's record. The record's `torn` flag
// must then still cause the uncommitted bytes to be zeroed.
TEST_F(TornTest, AreRememberedWhenTheWriterIsForgotten) {
  FakeClient& client = KillWriter();
  ASSERT_EQ(client.Extents(inode, 0, 1).size(), 1u);
  EXPECT_EQ(cluster.Chunk(extents[0].chunk()).writers_size(), 0);
  EXPECT_TRUE(cluster.Chunk(extents[0].chunk()).torn());
  ASSERT_TRUE(client.SetSize(inode, 5000));
  EXPECT_EQ(Cuts(), Places{"1000"});
}

// A writer that reconnects after a metaserver restart may still commit its bytes, so they must not be zeroed.
TEST_F(TornTest, AreLeftToAWriterThatIsBackLateAfterARestart) {
  cluster.RestartMeta();
  for (auto& server : cluster.servers) server->Connect();
  cluster.clients[0]->Connect({inode});
  auto granted = Grant(cluster.AddClient(), 0);
  ASSERT_TRUE(granted) << ToString(granted.error());
  EXPECT_GT(granted->version(), extents[0].version()) << "late writes are refused";
  EXPECT_EQ(Cuts(), Places());
}

// A client that has uncommitted writes of its own in the chunk asks to write there after another writer has died.
// Nothing may be zeroed until it has committed.
TEST_F(TornTest, AreNotTakenForWhatALiveClientHasNotCommittedYet) {
  FakeClient& client = KillWriter();
  auto granted = Grant(client, 0, false);
  ASSERT_TRUE(granted) << ToString(granted.error());
  auto longer = Commit(client, *granted, 3000);
  ASSERT_TRUE(longer) << ToString(longer.error());
  EXPECT_EQ(Cuts(), Places());
  ASSERT_TRUE(client.SetSize(inode, 5000));
  EXPECT_EQ(Cuts(), Places{"3000"}) << "all is committed";
}

TEST_F(TornTest, AreToldByAClientThatGaveUpAWrite) {
  FakeClient& client = KillWriter();
  auto granted = Grant(client, 0);
  ASSERT_TRUE(granted) << ToString(granted.error());
  Cuts();
  ASSERT_TRUE(Commit(client, *granted, 0, true));
  EXPECT_TRUE(cluster.Chunk(granted->chunk()).torn());
  ASSERT_TRUE(Grant(client, 0));
  EXPECT_EQ(Cuts(), Places{"1000"});
}

// A client that lost its session may come back and try to commit a larger size. So zeroing its bytes must raise the
// inode's change counter, by which it notices that they are gone.
TEST_F(TornTest, WhoeverWroteThemIsToldThatTheyAreGone) {
  FakeClient& client = KillWriter();
  uint64_t before = 0;
  for (bool cleared : {false, true}) {
    if (cleared) {
      ASSERT_TRUE(Grant(client, 0));
    }
    pb::GetAttrRequest request;
    *request.mutable_caller() = client.caller();
    request.set_inode(inode);
    auto attr = client.Call<pb::AttrResponse>(pb::GET_ATTR, request);
    ASSERT_TRUE(attr) << ToString(attr.error());
    if (cleared) {
      EXPECT_GT(attr->attr().change(), before);
    }
    before = attr->attr().change();
  }
}

// When the metaserver restarts while it zeroes a chunk's uncommitted tail, it must finish only that. Later chunks must
// stay, since a live client may have written them and be about to commit.
TEST_F(TornTest, AnInterruptedCutLeavesTheChunksBehindIt) {
  FakeClient& client = KillWriter();
  auto granted = Grant(client, 2);
  ASSERT_TRUE(granted) << ToString(granted.error());
  cluster.Materialize(*granted);
  for (auto& server : cluster.servers) server->ignore.insert(pb::WRITE_CHUNK);
  pb::SetAttrRequest request;
  *request.mutable_caller() = client.caller(true);
  request.set_inode(inode);
  request.set_size(5000);
  request.set_opened_for_write(true);
  auto reply = client.Start(pb::SET_ATTR, request, 60s);
  auto is_intended = [&] {
    bool there = false;
    EXPECT_TRUE(cluster.Execute([&](View& view) -> Status {
      TRY_ASSIGN(const pb::TruncateIntent* intent, view.GetTruncate(InodeId(inode)));
      there = intent != nullptr;
      return {};
    }));
    return there;
  };
  ASSERT_TRUE(test::Eventually(is_intended));
  for (auto& server : cluster.servers) server->Die();
  cluster.RestartMeta();
  for (auto& server : cluster.servers) {
    server->ignore.clear();
    server->Connect();
  }
  client.Connect({inode});
  EXPECT_TRUE(test::Eventually([&] { return !is_intended(); }));
  EXPECT_EQ(Cuts(), Places{"1000"});
  ASSERT_EQ(client.Extents(inode, 2, 1).size(), 1u);
  EXPECT_EQ(client.Extents(inode, 2, 1)[0].chunk(), granted->chunk());
}

}  // namespace
}  // namespace shoal::meta
