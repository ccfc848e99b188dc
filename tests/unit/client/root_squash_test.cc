// Tests a client whose key maps root to an unprivileged user. The client's background work, such as syncing closed
// files, must succeed in a user's private directory, without giving root access to it.
#include <sys/stat.h>

#include <future>

#include "client/ops/access_times.h"
#include "common/cluster/acl.h"
#include "common/proto/admin.pb.h"
#include "common/proto/keys.pb.h"
#include "common/rpc/client_key.h"
#include "tests/support/client.h"
#include "tests/unit/client/operator.h"
#include "tests/unit/client/successors.h"

namespace shoal::client {
namespace {

const Cred kRoot, kAnn{.uid = 1000, .gid = 1000};
constexpr uint64_t kChunks = 5;  // a client caches a closed file's chunk locations only if it has at most 4 chunks

class RootSquash : public testing::Test {
 protected:
  ClientOptions Squashing() {
    pb::AddClientKeyRequest request;
    request.mutable_rights()->set_name("key" + std::to_string(++keys));
    request.mutable_rights()->set_root_squash(true);
    request.set_cluster_key(KeyId(ClusterKey::ForTest().bytes));
    const auto added = admin.Ask<pb::AddClientKeyResponse>(pb::ADD_CLIENT_KEY, request);
    return test::Client::Options(60s, MakeClientKey(ClusterKey::ForTest(), added.rights()));
  }
  void SetUp() override {
    home = other.Run(other.engine().Mkdir(kRoot, kRootInode, "ann", 0700)).value().inode;
    GiveHomeTo(kAnn.uid);
  }
  void GiveHomeTo(uint32_t user) {
    AttrChange change;
    change.uid = change.gid = user;
    ASSERT_TRUE(other.Run(other.engine().SetAttr(kRoot, home, change)));
  }

  // Creates a file with mode 0666 in Ann's home directory, so that only the directory's permissions keep others out.
  template <typename Mount>
  HandlePtr Create(Mount& on) {
    HandlePtr file = on.Run(on.engine().Create(kAnn, home, "file", 0666, O_RDWR)).value().handle;
    inode = file->inode();
    return file;
  }
  template <typename Mount>
  void SaveChunks(Mount& on) {
    HandlePtr file = Create(on);
    for (uint64_t index = 0; index < kChunks; ++index)
      ASSERT_TRUE(on.Run(on.engine().Write(*file, index * kChunkSize, Buffer::CopyOf("bytes"))));
    ASSERT_TRUE(on.Run(on.engine().Flush(*file)));
    ASSERT_TRUE(on.Run(on.engine().Release(std::move(file))));
    AwaitClose();
    ASSERT_TRUE(on.engine().HasUnsynced());
  }
  void AwaitClose() {
    pb::StatPathRequest request;
    request.set_inode(inode.value);
    ASSERT_TRUE(
        test::Eventually([&] { return admin.Ask<pb::StatPathResponse>(pb::STAT_PATH, request).opener_count() == 0; }));
  }
  template <typename Mount>
  void ExpectSynced(Mount& on, uint64_t cluster_syncs = 0) {
    const Status synced = on.Run(on.engine().SyncOwn(60s));
    EXPECT_TRUE(synced) << ToString(synced.error());
    EXPECT_EQ(cluster.meta().metrics().counter("shoal_metaserver_calls_total", "", Label("method", "SYNC_ALL")).value(),
              cluster_syncs);
    EXPECT_TRUE(test::Eventually([&] { return !on.engine().HasUnsynced(); }));
  }
  void ExpectRootKeptOut() {
    AttrChange cut, touch;
    cut.size = 0;
    touch.atime_now = touch.mtime_now = true;
    EXPECT_FALSE(mount.Run(engine.SetAttr(kRoot, inode, touch)));
    EXPECT_FALSE(mount.Run(engine.Open(kRoot, inode, O_RDONLY)));
    EXPECT_FALSE(mount.Run(engine.Open(kRoot, inode, O_WRONLY)));
    EXPECT_FALSE(mount.Run(engine.SetAttr(kRoot, inode, cut)));
    EXPECT_FALSE(mount.Run(engine.SetXattr(kRoot, inode, "user.a", "1", 0)));
    EXPECT_FALSE(mount.Run(engine.Link(kRoot, inode, kRootInode, "link")));
    EXPECT_FALSE(mount.Run(engine.Unlink(kRoot, home, "file")));
  }

  test::InProcessCluster cluster;
  Operator admin{cluster.meta_address()};
  int keys = 0;
  test::Client other{cluster}, mount{cluster.meta_address(), Squashing()};
  Engine& engine = mount.engine();
  InodeId home, inode;
};

TEST_F(RootSquash, SyncsAClosedFile) {
  SaveChunks(mount);
  ExpectRootKeptOut();
  ExpectSynced(mount);
  ExpectRootKeptOut();
  EXPECT_TRUE(mount.Stop());
}

// After the eviction, the metaserver no longer knows which session wrote the file. The client must still be able to
// sync it, by acting as the user who wrote it.
TEST_F(RootSquash, SyncsAsTheWriterInALaterSession) {
  SaveChunks(mount);
  admin.Evict(1);
  ASSERT_TRUE(mount.Run(engine.StatFs(kAnn)));
  ExpectSynced(mount);
  ExpectRootKeptOut();
}

TEST_F(RootSquash, SyncsWhatTheWriterCanNoLongerReach) {
  SaveChunks(mount);
  GiveHomeTo(0);
  ExpectSynced(mount, 1);
  ExpectRootKeptOut();
}

TEST_F(RootSquash, ASuccessorSyncsAClosedFile) {
  test::Successors workers(cluster.meta_address(), Squashing());
  SaveChunks(workers);
  workers.Crash();
  ASSERT_TRUE(workers.Succeed());
  ExpectSynced(workers);
}

// After the metaserver restarts, the client reads its unsynced writes back to check them. That must work for a client
// that took over from a crashed one, does not know who wrote the file, and finds the directory guarded by an ACL.
TEST_F(RootSquash, ASuccessorChecksAFileBehindAnAcl) {
  GiveHomeTo(0);
  const std::string acl = AclValue({{AclEntry::kOwner, 7},
                                    {AclEntry::kUser, 7, kAnn.uid},
                                    {AclEntry::kOwningGroup, 0},
                                    {AclEntry::kMask, 7},
                                    {AclEntry::kOther, 0}});
  ASSERT_TRUE(other.Run(other.engine().SetXattr(kRoot, home, kAccessAcl, acl, 0)));
  test::Successors workers(cluster.meta_address(), Squashing());
  SaveChunks(workers);
  workers.Crash();
  ASSERT_TRUE(workers.Succeed());
  cluster.StopMeta();
  cluster.StartMeta();
  ExpectSynced(workers);
}

TEST_F(RootSquash, AStopTellsOfAFailedSync) {
  SaveChunks(mount);
  for (size_t i = 0; i < cluster.chunkservers(); ++i) cluster.StopChunk(i);
  EXPECT_FALSE(mount.Run(engine.SyncOwn(1s)));
  const Status stopped = mount.Stop(1s);
  ASSERT_FALSE(stopped);
  EXPECT_EQ(stopped.error().code, ErrorCode::kUnavailable);
}

TEST_F(RootSquash, AStopIgnoresTheSyncsThatItCutsOff) {
  SaveChunks(mount);
  ExpectSynced(mount);
  std::future<Status> stopped = std::async(std::launch::async, [this] { return mount.Stop(); });
  while (mount.Run(engine.SyncOwn(60s))) {
  }
  EXPECT_TRUE(stopped.get());
}

// The kernel releases a closed file's locks without credentials, so as root, and possibly after the close. That unlock
// must succeed, although root may not lock the file.
TEST_F(RootSquash, ReleasesALockAfterTheClose) {
  const LockRange all{.start = 0, .end = 100, .exclusive = true};
  HandlePtr file = Create(mount);
  ASSERT_TRUE(mount.Run(engine.SetLock(kAnn, *file, 1, false, all, 0)));
  mount.Close(std::move(file));
  AwaitClose();
  EXPECT_TRUE(mount.Run(engine.Unlock(kRoot, inode, 1, false, all)));
  EXPECT_FALSE(mount.Run(engine.SetLock(kRoot, inode, 2, false, all, 0)));
  EXPECT_TRUE(other.Run(other.engine().SetLock(kRoot, inode, 3, false, all, 0)));
  ExpectRootKeptOut();
}

TEST_F(RootSquash, AnOpenFileOutlastsARestartAndTheLossOfItsPath) {
  HandlePtr file = Create(mount);
  mount.Write(*file, 0, "before");
  ASSERT_TRUE(mount.Run(engine.Fsync(*file, false)));
  GiveHomeTo(kAnn.uid + 1);
  cluster.StopMeta();
  cluster.StartMeta();
  mount.Write(*file, 6, " after");
  EXPECT_TRUE(mount.Run(engine.Fsync(*file, false)));
  EXPECT_EQ(mount.Read(*file, 0, 12), "before after");
  ExpectRootKeptOut();
  mount.Close(std::move(file));
}

TEST_F(RootSquash, StoresTheAccessTimeOfAClosedFile) {
  mount.Close(Create(mount));
  AwaitClose();
  const int64_t later = engine.Clock() + Duration(24h).count();
  mount.Run(engine.atimes().Touch(inode, later));
  EXPECT_EQ(other.Run(other.engine().GetAttr(kRoot, inode)).value().atime_ns, later);
}

TEST_F(RootSquash, WhatWasConfirmedIsCarriedOutAlthoughADirectoryAboveIsClosed) {
  const InodeId job = mount.Run(mount.engine().Mkdir(kAnn, home, "job", 0755)).value().inode;
  const InodeId out = mount.Run(mount.engine().Mkdir(kAnn, job, "out", 0755)).value().inode;
  ASSERT_TRUE(mount.Run(mount.engine().Mkdir(kAnn, out, "first", 0755)));
  ASSERT_TRUE(mount.Run(mount.engine().SyncOwn(60s)));
  GiveHomeTo(2000);
  const bool confirmed = mount.Run(mount.engine().Mkdir(kAnn, out, "results", 0755)).has_value();
  EXPECT_TRUE(mount.Run(mount.engine().SyncOwn(60s)));
  EXPECT_EQ(other.Run(other.engine().Lookup(kRoot, out, "results")).has_value(), confirmed);
}

}  // namespace
}  // namespace shoal::client
