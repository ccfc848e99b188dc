// Tests changes that the metaserver loses in a power cut: the client must either replay them, or report the loss at its
// next sync.
#include "tests/support/client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"

namespace shoal::client {
namespace {

class LostChanges : public testing::Test {
 protected:
  void TearDown() override { (void)writer.Run(engine.Release(std::move(file))); }

  static void Store(test::Client& client, Handle& handle, uint64_t offset, std::string_view bytes) {
    client.Write(handle, offset, bytes);
    ASSERT_TRUE(client.Run(client.engine().Flush(handle)));
  }
  void BeginLosing() {
    ASSERT_TRUE(writer.Run(engine.SyncAll(cred)));
    cluster.BeginLosing();
  }
  void Restart() {
    cluster.StopMeta();
    cluster.StartMeta();
  }
  // Waits until the restarted metaserver serves requests again, which it does once it stops waiting for the
  // disconnected writer to return.
  void AwaitService() {
    test::Client other(cluster);
    ASSERT_TRUE(other.Run(other.engine().FsyncDir(cred, kRootInode)));
  }
  void ReturnWithoutSession() {
    Operator(cluster.meta_address()).Evict(0);
    relay.Heal();
    ASSERT_TRUE(writer.Run(engine.StatFs(cred)));
  }
  Status Fsync() { return writer.Run(engine.Fsync(*file, false)); }
  std::string Content() {
    test::Client other(cluster);
    HandlePtr handle = other.Open(file->inode(), O_RDONLY);
    std::string all = other.Read(*handle, 0, 100);
    other.Close(std::move(handle));
    return all;
  }

  test::InProcessCluster cluster{{.sync_interval = 1h}};
  test::Relay relay{cluster.meta_address().port};
  test::Client writer{relay.address()};
  Engine& engine = writer.engine();
  const Cred cred;
  HandlePtr file = writer.Create("file");
};

TEST_F(LostChanges, AreReportedOnceIfTheSessionHasEnded) {
  HandlePtr closed = writer.Create("closed"), untouched = writer.Create("untouched");
  const InodeId closed_inode = closed->inode();
  BeginLosing();
  Store(writer, *closed, 0, "lost");
  writer.Close(std::move(closed));
  Store(writer, *file, 0, "lost");
  Store(writer, *file, 4, ", too");
  relay.LoseRequests();
  cluster.CutPowerOfMeta();
  ReturnWithoutSession();
  closed = writer.Open(closed_inode);
  for (const bool again : {false, true}) {
    EXPECT_EQ(Fsync().has_value(), again);
    EXPECT_EQ(writer.Run(engine.Fsync(*closed, false)).has_value(), again);
    EXPECT_EQ(writer.Run(engine.FsyncDir(cred, kRootInode)).has_value(), again);
    EXPECT_EQ(writer.Run(engine.SyncAll(cred)).has_value(), again);
    EXPECT_TRUE(writer.Run(engine.Fsync(*untouched, false)));
  }
  EXPECT_EQ(writer.Read(*file, 0, 100), "");
  Store(writer, *file, 0, "new");
  EXPECT_TRUE(Fsync());
  EXPECT_EQ(Content(), "new");
  writer.Close(std::move(closed));
  writer.Close(std::move(untouched));
}

TEST_F(LostChanges, DoNotIncludeTheTimesOfASyncedOverwrite) {
  Store(writer, *file, 0, "old");
  ASSERT_TRUE(Fsync());
  writer.Write(*file, 0, "new");
  ASSERT_TRUE(Fsync());
  const Attr synced = writer.Run(engine.GetAttr(cred, file->inode())).value();
  relay.LoseRequests();
  cluster.BeginLosing();
  cluster.CutPowerOfMeta();
  test::Client other(cluster);
  const Attr now = other.Run(other.engine().GetAttr(cred, file->inode())).value();
  // The commit must have survived. The counter is one higher, because the metaserver assumes that the disconnected
  // writer wrote again.
  EXPECT_EQ(now.change, synced.change + 1);
  EXPECT_GE(now.mtime_ns, synced.mtime_ns);
  relay.Heal();
  EXPECT_EQ(Content(), "new");
}

TEST_F(LostChanges, AreNotReportedAfterMereRestarts) {
  Store(writer, *file, 0, "kept");
  relay.LoseRequests();
  Restart();
  AwaitService();
  Restart();
  ReturnWithoutSession();
  EXPECT_TRUE(Fsync());
  EXPECT_TRUE(writer.Run(engine.SyncAll(cred)));
  EXPECT_EQ(Content(), "kept");
}

TEST_F(LostChanges, AreReplayedByAClientThatHasMissedAWholeRun) {
  BeginLosing();
  Store(writer, *file, 0, "replayed");
  relay.LoseRequests();
  cluster.CutPowerOfMeta();
  AwaitService();
  Restart();
  relay.Heal();
  EXPECT_TRUE(Fsync());
  EXPECT_EQ(Content(), "replayed");
}

TEST_F(LostChanges, AreReportedIfTheyDependOnAClientThatHasDied) {
  test::Relay link(cluster.meta_address().port);
  test::Client dying(link.address());
  BeginLosing();
  HandlePtr first = dying.Open(file->inode());
  Store(dying, *first, 0, "first");
  dying.Close(std::move(first));
  Store(writer, *file, 5, "second");
  link.LoseRequests();
  relay.LoseRequests();
  dying.Kill();
  cluster.CutPowerOfMeta();
  relay.Heal();
  EXPECT_FALSE(Fsync());
  EXPECT_FALSE(Content().ends_with("second"));
}

}  // namespace
}  // namespace shoal::client
