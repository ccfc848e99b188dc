// SET_COPIES with scripted chunkservers: copies are made and given up, and nothing that is needed goes.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "common/proto/copies.pb.h"
#include "common/proto/servers.pb.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kMiB = 1 << 20;

class CopiesTest : public testing::Test {
 protected:
  void SetUp() override {
    cluster.options.rereplication_grace = 300ms;
    for (const char* rack : {"a", "a", "b"}) cluster.AddServer(rack);
    client = &cluster.AddClient();
  }
  // A file of so many chunks, each with a copy everywhere, that nobody writes any more.
  uint64_t MakeFile(const std::string& name, int chunks = 1, uint64_t parent = kRootInode.value) {
    pb::CreateRequest request;
    *request.mutable_caller() = client->caller(true);
    request.set_parent(parent);
    request.set_name(name);
    request.set_mode(0644);
    auto created = client->Call<pb::OpenResponse>(pb::CREATE, request);
    EXPECT_TRUE(created) << ToString(created.error());
    uint64_t inode = created->attr().inode();
    for (int i = 0; i < chunks; i++) {
      auto extent = client->Grant(inode, i);
      EXPECT_TRUE(extent) << ToString(extent.error());
      cluster.Materialize(*extent);
      EXPECT_TRUE(client->Commit(inode, *extent, i * kChunkSize + kMiB));
    }
    return inode;
  }
  uint64_t MakeDirectory(const std::string& name, uint64_t parent = kRootInode.value) {
    pb::MkdirRequest request;
    *request.mutable_caller() = client->caller(true);
    request.set_parent(parent);
    request.set_name(name);
    request.set_mode(0755);
    auto made = client->Call<pb::AttrResponse>(pb::MKDIR, request);
    EXPECT_TRUE(made) << ToString(made.error());
    return made ? made->attr().inode() : 0;
  }
  Result<pb::SetCopiesResponse> Set(uint64_t inode, uint32_t copies, bool recursive = false) {
    pb::SetCopiesRequest request;
    request.set_inode(inode);
    request.set_copies(copies);
    request.set_recursive(recursive);
    return client->Call<pb::SetCopiesResponse>(pb::SET_COPIES, request);
  }
  pb::SetCopiesResponse Show(uint64_t inode = kRootInode.value) {
    auto shown = Set(inode, 0);
    EXPECT_TRUE(shown) << ToString(shown.error());
    return shown ? *shown : pb::SetCopiesResponse();
  }
  // The change has ended.
  void Await(const Result<pb::SetCopiesResponse>& set) {
    ASSERT_TRUE(set) << ToString(set.error());
    ASSERT_EQ(set->runs_size(), 1);
    ASSERT_TRUE(test::Eventually([&] { return Show().runs().empty(); })) << Show().DebugString();
    pb::SetCopiesRequest request;
    request.set_run(set->runs(0).id());
    auto last = client->Call<pb::SetCopiesResponse>(pb::SET_COPIES, request);
    ASSERT_TRUE(last);
    if (last->runs().empty()) return;  // the metaserver was started since
    EXPECT_TRUE(last->runs(0).marked());
    EXPECT_EQ(last->runs(0).chunks_left(), 0u);
    EXPECT_EQ(last->runs(0).bytes_left(), 0u);
  }
  pb::ChunkRecord Chunk(uint64_t inode, uint64_t index = 0) {
    auto extents = client->Extents(inode, index, 1);
    EXPECT_EQ(extents.size(), 1u);
    return extents.empty() ? pb::ChunkRecord() : cluster.Chunk(extents[0].chunk());
  }
  std::set<uint32_t> Servers(uint64_t inode, uint64_t index = 0) {
    std::set<uint32_t> servers;
    pb::ChunkRecord record = Chunk(inode, index);
    for (const auto& r : record.replicas()) servers.insert(r.server());
    return servers;
  }
  uint32_t Wanted(uint64_t inode) {
    pb::StatPathRequest request;
    request.set_inode(inode);
    auto stat = client->Call<pb::StatPathResponse>(pb::STAT_PATH, request);
    EXPECT_TRUE(stat);
    return stat ? stat->attr().copies() : 0;
  }
  void Fill(FakeServer& server, uint64_t free) {
    cluster.loop.Sync([&] { server.free = free; });
    EXPECT_EQ(server.Heartbeat(), ErrorCode::kOk);
  }

  FakeCluster cluster;
  FakeClient* client = nullptr;
};

TEST_F(CopiesTest, NewFilesAndDirectoriesTakeItOver) {
  uint64_t directory = MakeDirectory("d"), before = MakeFile("before", 1, directory);
  auto set = Set(directory, 2);
  ASSERT_TRUE(set) << ToString(set.error());
  EXPECT_EQ(set->copies_before(), 3u);
  EXPECT_TRUE(set->runs().empty()) << "there is nothing to do in the background";
  uint64_t below = MakeDirectory("e", directory), file = MakeFile("f", 1, below);
  EXPECT_EQ(Wanted(file), 2u);
  EXPECT_EQ(Servers(file).size(), 2u);
  EXPECT_EQ(Wanted(before), 3u);
  EXPECT_EQ(Wanted(MakeFile("elsewhere")), 3u);
  // What was never set follows the root, and so does what statfs says.
  uint64_t other = MakeDirectory("other");
  ASSERT_TRUE(Set(kRootInode.value, 1));
  EXPECT_EQ(Wanted(MakeFile("g", 1, other)), 1u);
  EXPECT_EQ(Wanted(MakeFile("h", 1, below)), 2u);
  pb::StatFsRequest request;
  *request.mutable_caller() = client->caller();
  auto space = client->Call<pb::StatFsResponse>(pb::STAT_FS, request);
  ASSERT_TRUE(space);
  EXPECT_EQ(space->copies(), 1u);
  EXPECT_EQ(Show(directory).copies(), 2u);
  EXPECT_LT(Show(directory).free_bytes(), space->free_bytes());
  cluster.RestartMeta();
  for (auto& server : cluster.servers) server->Connect();
  client->Connect();
  EXPECT_EQ(Wanted(MakeFile("i", 1, other)), 1u);
}

TEST_F(CopiesTest, WhatIsTooMuchGoesFromTheFullestServerButNotFromTheOnlyRack) {
  uint64_t inode = MakeFile("file");
  ASSERT_EQ(Servers(inode).size(), 3u);
  Fill(*cluster.servers[0], 50ull << 30);
  Fill(*cluster.servers[2], 1ull << 30);  // the fullest, and alone in its rack
  Await(Set(inode, 2));
  EXPECT_EQ(Servers(inode), (std::set{cluster.servers[1]->id, cluster.servers[2]->id}));
  pb::ChunkRecord record = Chunk(inode);
  EXPECT_EQ(record.copies(), 2u);
  EXPECT_EQ(record.version(), 2u) << "who still reads the one that goes must not find what it knows";
  FakeServer& left = *cluster.servers[0];
  EXPECT_TRUE(cluster.Eventually([&] { return left.replicas.empty(); })) << "its copy is dropped";
  Await(Set(inode, 1));
  EXPECT_EQ(Servers(inode), std::set{cluster.servers[1]->id});
}

TEST_F(CopiesTest, MoreCopiesAreMadeWhenThereAreServersForThem) {
  uint64_t inode = MakeFile("file", 3);
  auto set = Set(inode, 4);
  ASSERT_TRUE(set);
  EXPECT_EQ(set->servers(), 3u);
  ASSERT_TRUE(test::Eventually([&] { return !Show().waits_for().empty(); }));
  pb::SetCopiesResponse shown = Show();
  ASSERT_EQ(shown.runs_size(), 1);
  EXPECT_EQ(shown.runs(0).chunks(), 3u);
  EXPECT_EQ(shown.runs(0).chunks_left(), 3u);
  EXPECT_EQ(shown.runs(0).bytes_left(), 2 * kChunkSize + kMiB);
  cluster.AddServer("c");
  Await(set);
  for (int i = 0; i < 3; i++) EXPECT_EQ(Servers(inode, i).size(), 4u);
}

TEST_F(CopiesTest, TheLastGoodCopiesStay) {
  uint64_t inode = MakeFile("file");
  std::vector<pb::Extent> extents = client->Extents(inode);
  ASSERT_EQ(extents.size(), 1u);
  // The first copy turns out to be unreadable only when all are asked, and another server is dead. The fullest has the
  // good one.
  Fill(*cluster.servers[2], 1ull << 30);
  cluster.loop.Sync([&] {
    cluster.servers[0]->fail[pb::FREEZE_REPLICA] = {ErrorCode::kCorrupt, ErrorCode::kCorrupt, ErrorCode::kCorrupt};
  });
  cluster.servers[1]->Die();
  Await(Set(inode, 1));
  EXPECT_EQ(Servers(inode), std::set{cluster.servers[2]->id});
  EXPECT_EQ(cluster.servers[2]->replicas.size(), 1u);
}

TEST_F(CopiesTest, ATreeIsGoneThroughAcrossARestart) {
  std::vector<uint64_t> files;
  uint64_t top = MakeDirectory("top"), at = top;
  for (int i = 0; i < 5; i++) {
    for (int j = 0; j < 20; j++) files.push_back(MakeFile("f" + std::to_string(j), 1 + (j == 7), at));
    at = MakeDirectory("d" + std::to_string(i), at);
  }
  uint64_t outside = MakeFile("outside");
  auto set = Set(top, 2, true);
  ASSERT_TRUE(set) << ToString(set.error());
  ASSERT_TRUE(test::Eventually([&] {
    pb::SetCopiesResponse shown = Show();
    return shown.runs().empty() || shown.runs(0).chunks_left() < shown.runs(0).chunks();
  }));
  cluster.RestartMeta();
  for (auto& server : cluster.servers) server->Connect();
  client->Connect();
  Await(set);
  for (uint64_t file : files) {
    EXPECT_EQ(Wanted(file), 2u);
    EXPECT_EQ(Servers(file).size(), 2u);
  }
  EXPECT_EQ(Servers(files[7], 1).size(), 2u);
  EXPECT_EQ(Wanted(at), 2u);
  EXPECT_EQ(Servers(outside).size(), 3u);
  EXPECT_EQ(Wanted(outside), 3u);
}

TEST_F(CopiesTest, TheLastWordCounts) {
  uint64_t top = MakeDirectory("top"), below = MakeDirectory("below", top);
  std::vector<uint64_t> files;
  for (int i = 0; i < 30; i++) files.push_back(MakeFile("f" + std::to_string(i), 1, below));
  ASSERT_TRUE(Set(top, 1, true));
  Await(Set(below, 3, true));
  for (uint64_t file : files) {
    EXPECT_EQ(Wanted(file), 3u);
    EXPECT_EQ(Servers(file).size(), 3u);
  }
}

// A copy too many that nobody asked for: a server that came back after its chunks were copied elsewhere, or one that
// has told of a newer version after a restore.
class SurplusTest : public CopiesTest {
 protected:
  // On a fourth server. `queued`: it is on record that there is something to do.
  void AddSurplus(bool queued) {
    inode = MakeFile("file");
    FakeServer& fourth = cluster.AddServer("a");
    const uint64_t chunk = client->Extents(inode)[0].chunk();
    ASSERT_TRUE(cluster.Execute([&](View& view) -> Status {
      TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(chunk)));
      TRY_ASSIGN(InstanceId instance, view.NewInstanceId());
      auto* replica = view.MutableChunk(ChunkId(chunk))->add_replicas();
      replica->set_server(fourth.id);
      replica->set_instance(instance.value);
      auto* by_server = view.Put<pb::ByServerRecord>(ByServerKey(ServerId(fourth.id), ChunkId(chunk)));
      by_server->set_instance(instance.value);
      by_server->set_version(record->version());
      if (queued) view.Put<pb::WorkRecord>(WorkKey(ChunkId(chunk)));
      cluster.servers[3]->replicas[chunk] = FakeReplica{instance.value, record->version(), 1};
      return {};
    }));
    cluster.RestartMeta();
    for (auto& server : cluster.servers) server->Connect();
    client->Connect();
  }
  uint64_t inode = 0;
};

TEST_F(SurplusTest, OnRecordIsTrimmed) {
  AddSurplus(true);
  ASSERT_TRUE(test::Eventually([&] { return Servers(inode).size() == 3; }));
  EXPECT_TRUE(Servers(inode).contains(cluster.servers[2]->id)) << "the only one in its rack";
}

// Each server has a copy, so that no other could take that of the one that is drained.
TEST_F(SurplusTest, ThatNoRecordNamesDoesNotKeepAServerFromBeingDrained) {
  cluster.options.balance = true;
  cluster.options.heartbeat_interval = 100ms;
  AddSurplus(false);
  FakeServer& drained = *cluster.servers[1];
  pb::ChangeServerRequest drain;
  drain.set_change(pb::ChangeServerRequest::DRAIN);
  drain.set_server(drained.name);
  ASSERT_TRUE(client->Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, drain));
  ASSERT_TRUE(test::Eventually([&] { return !Servers(inode).contains(drained.id); }));
  EXPECT_EQ(Servers(inode).size(), 3u);
}

TEST_F(CopiesTest, WhatMakesNoSenseIsRefused) {
  auto many = Set(kRootInode.value, 17);
  ASSERT_FALSE(many);
  EXPECT_EQ(many.error().code, ErrorCode::kInvalidArgument);
  auto nowhere = Set(4711, 2);
  ASSERT_FALSE(nowhere);
  EXPECT_EQ(nowhere.error().code, ErrorCode::kNotFound);
}

}  // namespace
}  // namespace shoal::meta
