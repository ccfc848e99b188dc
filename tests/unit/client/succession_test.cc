// Tests that a new client engine continues, from the shared journal, the session and the unfinished work of one that
// was stopped or has crashed.
#include <future>

#include "common/proto/check.pb.h"
#include "common/proto/keys.pb.h"
#include "common/rpc/client_key.h"
#include "tests/support/raw_client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"
#include "tests/unit/client/successors.h"

namespace shoal::client {
namespace {

using test::Eventually;

class NextEngine : public testing::Test {
 protected:
  explicit NextEngine(test::InProcessCluster::Options options = {.sync_interval = 1h}) : cluster(options) {}
  void SetUp() override {
    ASSERT_TRUE(Eventually([&] { return mount.Write(file, 0, "old") && mount->dirty_bytes() > 0; }));
    ASSERT_TRUE(Sync(file));
  }
  void Restart() {
    mount.Crash();
    relay.Heal();
    ASSERT_TRUE(mount.Succeed());
  }
  Status Sync(uint64_t id) { return mount.Run(mount->Fsync(mount[id], false)); }
  Status Lock(uint64_t byte) { return mount.Run(mount->SetLock(root, mount[file], 1, false, {byte, byte, true}, 0)); }
  bool RivalLocks(uint64_t byte) {
    return rival.Run(rival.engine().SetLock(root, inode, 1, false, {byte, byte, true}, 0)).has_value();
  }
  std::string RivalReads(const std::string& name, InodeId parent = kRootInode) {
    const Result<Attr> found = rival.Run(rival.engine().Lookup(root, parent, name));
    if (!found) return "absent";
    HandlePtr handle = rival.Open(found->inode, O_RDONLY);
    std::string bytes = rival.Read(*handle, 0, 16 << 20);
    rival.Close(std::move(handle));
    return bytes;
  }
  void RivalWrites(InodeId to, std::string_view bytes) {
    HandlePtr handle = rival.Open(to);
    rival.Write(*handle, 0, bytes);
    rival.Close(std::move(handle));
  }
  static Task<bool> Holds(Engine* engine, InodeId id) { co_return engine->HeldSince(id, engine->LeaseClock()); }
  static Task<void> SendAndDie(Engine* engine, Handle* handle) {
    EXPECT_TRUE(engine->CloseNow(*handle));
    engine->Abandon();
    co_return;
  }
  // Creates a directory, and works in it until the client completes operations there without waiting for the
  // metaserver. Returns its inode.
  InodeId OwnDirectory() {
    const InodeId directory = mount.Run(mount->Mkdir(root, kRootInode, "own", 0755)).value().inode;
    int count = 0;
    EXPECT_TRUE(Eventually([&] {
      return mount.Run(mount->Mkdir(root, directory, std::to_string(++count), 0755)) && mount.EarlyCalls() > 0;
    }));
    EXPECT_TRUE(mount.Run(mount->FsyncDir(root, directory)));
    // The client skips waiting for the metaserver only if it has heard from it very recently. The sync may have been
    // slow, so make a quick request.
    EXPECT_TRUE(mount.Run(mount->StatFs(root)));
    return directory;
  }
  void RepeatsEarlyCalls(void (test::Relay::*lose)()) {
    const InodeId directory = OwnDirectory();
    (relay.*lose)();
    const uint64_t made = mount.Create("a", directory);
    ASSERT_TRUE(mount.Run(mount->Rename(root, directory, "a", directory, "b", 0)));
    ASSERT_TRUE(mount.Run(mount->Link(root, mount[made].inode(), directory, "a")));
    ASSERT_TRUE(mount.Run(mount->Unlink(root, directory, "b")));
    ASSERT_TRUE(mount.Run(mount->SetAttr(root, mount[made].inode(), {.mode = 0600})));
    ASSERT_TRUE(mount.Write(made, 0, "early"));
    Restart();
    EXPECT_EQ(RivalReads("a", directory), "early");
    EXPECT_EQ(RivalReads("b", directory), "absent");
    EXPECT_EQ(mount.Run(mount->GetAttr(root, mount[made].inode())).value().mode & 0777, 0600u);
    EXPECT_TRUE(Sync(made));
  }

  const Cred root{};
  const std::string io_error{ErrorName(ErrorCode::kIo)};
  test::InProcessCluster cluster;
  test::Relay relay{cluster.meta_address().port};
  test::Successors mount{relay.address()};
  test::Client rival{cluster};
  const uint64_t file = mount.Create("file");
  const InodeId inode = mount[file].inode();
};

TEST_F(NextEngine, KeepsLocksAndDeletedFilesOverAHandOver) {
  ASSERT_TRUE(Lock(0));
  ASSERT_TRUE(mount.Run(mount->Unlink(root, kRootInode, "file")));
  ASSERT_TRUE(mount.Write(file, 3, "er"));
  ASSERT_TRUE(mount.Run(mount->WriteOut(20s)));
  mount.Freeze();
  EXPECT_FALSE(RivalLocks(0));
  mount.SucceedAndCrash(1h);
  ASSERT_TRUE(mount.Succeed());
  EXPECT_FALSE(RivalLocks(0));
  EXPECT_EQ(mount.Read(file), "older");
  ASSERT_TRUE(mount.Run(mount->Unlock(root, inode, 1, false, {})));
  EXPECT_TRUE(RivalLocks(0));
}

TEST_F(NextEngine, IsNotNeededWhenFreezingFails) {
  relay.LoseRequests();
  ASSERT_TRUE(mount.Write(file, 3, "er"));
  EXPECT_FALSE(mount.Run(mount->Freeze(50ms)));
  relay.Heal();
  EXPECT_TRUE(Sync(file));
  EXPECT_EQ(RivalReads("file"), "older");
}

TEST_F(NextEngine, WritesWhatWasGatheredBeforeARivalReads) {
  const std::string large(kMaxIo, 'x');
  ASSERT_TRUE(mount.Write(file, 0, large, {.append = true}));
  ASSERT_TRUE(mount.Write(file, 0, "end", {.append = true}));
  mount.Crash();
  auto read = std::async(std::launch::async, [&] { return RivalReads("file"); });
  ASSERT_TRUE(mount.Succeed());
  EXPECT_TRUE(read.get() == "old" + large + "end");
}

TEST_F(NextEngine, SendsEarlyCallsThatNeverArrived) { RepeatsEarlyCalls(&test::Relay::LoseRequests); }
TEST_F(NextEngine, HasEarlyCallsExecutedOnce) { RepeatsEarlyCalls(&test::Relay::LoseAnswers); }

TEST_F(NextEngine, TellsLocksThatWereDelegated) {
  for (uint64_t byte = 0; byte < 6; ++byte) ASSERT_TRUE(Lock(byte));
  ASSERT_TRUE(mount.Run(mount->Unlock(root, inode, 1, false, {1, 1})));
  Restart();
  for (uint64_t byte = 0; byte < 6; ++byte) EXPECT_EQ(RivalLocks(byte), byte == 1) << byte;
}

TEST_F(NextEngine, KeepsBothEndsOfASplitLock) {
  ASSERT_TRUE(mount.Run(mount->SetLock(root, mount[file], 1, false, {0, 4, true}, 0)));
  ASSERT_TRUE(mount.Run(mount->Unlock(root, inode, 1, false, {2, 2})));
  ASSERT_TRUE(Lock(3));
  Restart();
  for (uint64_t byte = 0; byte < 5; ++byte) EXPECT_EQ(RivalLocks(byte), byte == 2) << byte;
}

TEST_F(NextEngine, GoesOnUnderAClientKeyAndAFullQuota) {
  const InodeId team = rival.Run(rival.engine().Mkdir(root, kRootInode, "team", 0777)).value().inode;
  pb::SetAreaRequest quota;
  quota.set_inode(team.value);
  quota.set_max_bytes(10'000);
  ASSERT_TRUE(rival.Run(rival.engine().SetArea(root, quota)));
  pb::AddClientKeyRequest request;
  request.set_cluster_key(KeyId(ClusterKey::ForTest().bytes));
  pb::ClientRights& rights = *request.mutable_rights();
  rights.set_name("team");
  rights.set_squash(true);
  rights.set_uid(1000);
  test::Raw admin(cluster.meta_address(), ClusterKey::ForTest());
  ClientOptions options = test::Successors::Gathering();
  options.subdir = "team";
  options.key = MakeClientKey(
      options.key, admin.Ask<pb::AddClientKeyResponse>(pb::ADD_CLIENT_KEY, request).value().message.rights());
  test::Successors tenant(cluster.meta_address(), options);
  const uint64_t made = tenant.Create("made", team);
  const std::string all(10'000, 'x');
  ASSERT_TRUE(tenant.Run(tenant->SetLock(root, tenant[made], 1, false, {.exclusive = true}, 0)));
  ASSERT_TRUE(tenant.Write(made, 0, all));
  tenant.Crash();
  ASSERT_TRUE(tenant.Succeed());
  EXPECT_EQ(tenant->root(), team);
  EXPECT_FALSE(tenant.Write(made, all.size(), "more"));
  EXPECT_TRUE(tenant.Run(tenant->Fsync(tenant[made], false)));
  EXPECT_TRUE(RivalReads("made", team) == all);
  EXPECT_TRUE(rival.Run(rival.engine().GetLock(root, tenant[made].inode(), 1, {})).value());
}

TEST_F(NextEngine, HandsInWhatTheMetaserverLostAndReclaimsLeases) {
  ASSERT_TRUE(mount.Close(file));
  cluster.BeginLosing();
  const uint64_t made = mount.Create("made");
  ASSERT_TRUE(mount.Write(made, 0, "committed"));
  ASSERT_TRUE(mount.Run(mount->Flush(mount[made])));
  ASSERT_TRUE(mount.Write(made, 9, ", gathered"));
  mount.Crash();
  cluster.CutPowerOfMeta();
  ASSERT_TRUE(mount.Succeed());
  EXPECT_EQ(RivalReads("made"), "committed, gathered");
  EXPECT_TRUE(Sync(made));
  RivalWrites(inode, "new");
  EXPECT_TRUE(mount.HasDropped(inode));
}

TEST_F(NextEngine, DoesNotTrustASizeThatAPowerCutHasTaken) {
  cluster.BeginLosing();
  ASSERT_TRUE(mount.Write(file, 3, " and lost"));
  ASSERT_TRUE(mount.Run(mount->Flush(mount[file])));
  relay.LoseRequests();
  cluster.CutPowerOfMeta();
  Operator(cluster.meta_address()).Evict(0);
  relay.Heal();
  ASSERT_TRUE(mount.Run(mount->StatFs(root)));
  Restart();
  EXPECT_EQ(mount.Run(mount->GetAttr(root, inode)).value().size, 3u);
  EXPECT_FALSE(Sync(file));
}

// A client crashes while its truncation waits at the metaserver for another client's lease. The truncation must not be
// executed later, when it would destroy what the crashed client's successor has written.
TEST_F(NextEngine, IsNotOvertakenByATruncationOfTheDead) {
  test::Relay slow_link(cluster.meta_address().port);
  test::Client slow(slow_link.address());
  ASSERT_TRUE(slow.Run(slow.engine().GetAttr(root, inode)));
  slow_link.LoseRequests();
  auto cut = std::async(std::launch::async, [&] { return mount.Run(mount->SetAttr(root, inode, {.size = 0})); });
  ASSERT_TRUE(Eventually([&] { return !slow.Run(Holds(&slow.engine(), inode)); }));
  mount.Abandon();
  EXPECT_FALSE(cut.get());
  Restart();
  slow_link.Heal();
  ASSERT_TRUE(mount.Write(file, 3, "er"));
  EXPECT_EQ(RivalReads("file"), "older");
}

TEST_F(NextEngine, NoticesUnsyncedBytesThatTheServersHaveLost) {
  for (size_t i = 0; i < cluster.chunkservers(); ++i) {
    const std::string copy = cluster.ChunkDir(i) + ".synced";
    std::error_code error;
    do {  // retry if the running chunkserver deletes a file during the copy
      std::filesystem::remove_all(copy);
      std::filesystem::copy(cluster.ChunkDir(i), copy, std::filesystem::copy_options::recursive, error);
    } while (error == std::errc::no_such_file_or_directory);
    ASSERT_FALSE(error) << error.message();
  }
  ASSERT_TRUE(mount.Write(file, 0, "new"));
  ASSERT_TRUE(mount.Close(file));
  Restart();
  cluster.StopMeta();
  for (size_t i = 0; i < cluster.chunkservers(); ++i) {
    cluster.StopChunk(i);
    std::filesystem::remove_all(cluster.ChunkDir(i));
    std::filesystem::rename(cluster.ChunkDir(i) + ".synced", cluster.ChunkDir(i));
    cluster.StartChunk(i);
  }
  cluster.StartMeta();
  // If the chunkservers had reported their progress since the copies were made, they notice that their directories
  // have gone back in time. An operator must then accept the copies.
  for (size_t i = 0; i < cluster.chunkservers(); ++i) cluster.WaitServing(i);
  test::Raw admin(cluster.meta_address(), ClusterKey::ForTest());
  pb::ScrubRequest scrub;
  scrub.mutable_walk()->set_inode(inode.value);
  scrub.set_accept_old(true);
  ASSERT_TRUE(test::Eventually([&] {
    const auto answer = admin.Ask<pb::ScrubResponse>(pb::SCRUB, scrub);
    return answer && answer->message.done() && (answer->message.accepted() == 1 || answer->message.findings().empty());
  }));
  const Status synced = Sync(mount.Open(inode));
  ASSERT_FALSE(synced);
  EXPECT_EQ(synced.error().code, ErrorCode::kIo);
}

TEST_F(NextEngine, CastsNoDoubtOnOtherFilesByFencingAnEmptyChunk) {
  ASSERT_TRUE(mount.Write(file, 0, "unsynced"));
  RivalWrites(inode, "rival");
  const uint64_t made = mount.Create("made");
  ASSERT_TRUE(Sync(made));  // ensures that the client has the metaserver's permission to write the chunk
  ASSERT_TRUE(mount.Write(made, 0, "first"));
  mount.Run(SendAndDie(&mount.engine(), &mount[made]));
  Restart();
  EXPECT_EQ(RivalReads("made"), "first");
  EXPECT_TRUE(Sync(file));
}

TEST_F(NextEngine, ReadsOnInASnapshot) {
  pb::CreateSnapshotRequest request;
  request.set_inode(kRootInode.value);
  request.set_name("then");
  ASSERT_TRUE(mount.Write(file, 3, "er"));
  mount.Crash();
  auto taken = std::async(std::launch::async, [&] { return rival.Run(rival.engine().CreateSnapshot(root, request)); });
  ASSERT_TRUE(mount.Succeed());
  ASSERT_TRUE(taken.get());
  InodeId at = kRootInode;
  for (const char* name : {".snapshots", "then", "file"}) at = mount.Run(mount->Lookup(root, at, name)).value().inode;
  const uint64_t frozen = mount.Open(at, O_RDONLY);
  ASSERT_TRUE(mount.Write(file, 0, "n"));
  ASSERT_TRUE(mount.Write(file, 1, "ew"));
  Restart();
  EXPECT_EQ(RivalReads("file"), "newer");
  EXPECT_EQ(mount.Read(frozen), "older");
}

TEST_F(NextEngine, FindsASmallJournalAfterManyOverwrites) {
  for (int i = 0; i < 1000; ++i) ASSERT_TRUE(mount.Write(file, 1, std::string(30'000, static_cast<char>(i))));
  EXPECT_LT(mount.JournalBytes(), 4u << 20);
  Restart();
  EXPECT_TRUE(RivalReads("file") == "o" + std::string(30'000, static_cast<char>(999)));
}

class LateEngine : public NextEngine {
 protected:
  LateEngine() : NextEngine({.session_timeout = 2s}) {}
};

TEST_F(LateEngine, FailsOnlyFilesThatChangedOrLostALock) {
  const uint64_t changed = mount.Create("changed"), untouched = mount.Create("untouched");
  const InodeId changed_inode = mount[changed].inode();
  ASSERT_TRUE(Lock(0));
  for (const uint64_t id : {file, changed, untouched}) ASSERT_TRUE(mount.Write(id, 0, "gathered"));
  mount.Crash();
  RivalWrites(changed_inode, "rival");
  mount.SucceedAndCrash(1h);
  ASSERT_TRUE(mount.Succeed());
  for (const uint64_t id : {file, changed}) {
    EXPECT_EQ(mount.Read(id), io_error);
    EXPECT_FALSE(mount.Write(id, 0, "more"));
    EXPECT_FALSE(Sync(id));
  }
  EXPECT_TRUE(Sync(untouched));
  EXPECT_EQ(RivalReads("untouched"), "gathered");
  EXPECT_EQ(RivalReads("file"), "old");
  EXPECT_TRUE(RivalLocks(0));
  EXPECT_TRUE(mount.HasDropped(changed_inode));
  EXPECT_EQ(mount.Read(mount.Open(changed_inode)), "rival");
}

TEST_F(LateEngine, ReportsANameThatARivalHasTaken) {
  const InodeId directory = OwnDirectory();
  relay.LoseRequests();
  ASSERT_TRUE(mount.Run(mount->Mkdir(root, directory, "taken", 0755)));
  mount.Crash();
  relay.Heal();
  rival.Close(rival.Create("taken", directory));
  ASSERT_TRUE(mount.Succeed());
  Restart();
  for (const bool heard : {false, true}) {
    EXPECT_EQ(mount.Run(mount->FsyncDir(root, directory)).has_value(), heard);
    EXPECT_EQ(mount.Run(mount->SyncAll(root)).has_value(), heard);
  }
}

TEST_F(LateEngine, ReportsErrorsThatNobodyHasHeard) {
  const uint64_t closed = mount.Create("closed");
  const InodeId closed_inode = mount[closed].inode();
  for (const uint64_t id : {file, closed}) ASSERT_TRUE(mount.Write(id, 0, "gathered"));
  relay.LoseRequests();
  relay.LoseAnswers();
  RivalWrites(inode, "rival");
  RivalWrites(closed_inode, "rival");
  relay.Heal();
  EXPECT_FALSE(mount.Close(closed, false));
  mount.Freeze();
  ASSERT_TRUE(mount.Succeed());
  EXPECT_FALSE(Sync(mount.Open(closed_inode)));
  EXPECT_FALSE(Sync(file));
  Restart();
  EXPECT_TRUE(Sync(file));
  mount[file].RepeatErrors();
  EXPECT_FALSE(Sync(file));
}

}  // namespace
}  // namespace shoal::client
