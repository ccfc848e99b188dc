// Tests a rename that the client sends right after committing the file's size, without waiting for the commit's reply.
// The new name must end up with either its old content or all of the new bytes.
#include <future>

#include "tests/support/eventually.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"
#include "tests/unit/client/successors.h"

namespace shoal::client {
namespace {

class RenameBehindCommit : public testing::Test {
 protected:
  // Creates a directory with a closed file "old" and an open file "new". The write to "new" is still buffered, but the
  // client already has the metaserver's permission to send it to the chunkservers.
  void WriteFiles() {
    directory = mount.Run(mount->Mkdir(root, kRootInode, std::to_string(directories++), 0755)).value().inode;
    const uint64_t old = mount.Create("old", directory);
    ASSERT_TRUE(test::Eventually([&] { return mount.Write(old, 0, "old") && mount->dirty_bytes() > 0; }));
    ASSERT_TRUE(mount.Close(old));
    file = mount.Create("new", directory);
    inode = mount[file].inode();
    ASSERT_TRUE(mount.Run(mount->SyncAll(root)));
    ASSERT_TRUE(mount.Write(file, 0, "newer"));
  }
  std::future<bool> BeginRename(const char* to) {
    return std::async(std::launch::async, [this, to] {
      return mount.Run(mount->Rename(root, directory, "new", directory, to, 0)).has_value();
    });
  }
  // Creates the files, calls `before`, which may cut the link to the metaserver, and renames "new" to "final". The
  // rename must return without the metaserver's reply. A client does that only shortly after its last reply, so this
  // tries up to ten times in case the machine stalls.
  void Rename(const std::function<void()>& before) {
    for (int attempt = 0; attempt < 10; ++attempt) {
      ASSERT_NO_FATAL_FAILURE(WriteFiles());
      before();
      std::future<bool> renamed = BeginRename("final");
      if (renamed.wait_for(2s) == std::future_status::ready) {
        ASSERT_TRUE(renamed.get());
        return;
      }
      relay.Heal();
    }
    FAIL() << "the rename waits for the metaserver";
  }
  void RenameUnheard() {
    Rename([&] { relay.LoseRequests(); });
  }
  // Cuts the link to the metaserver, and starts renaming "new" over "old". Returns once the chunkservers have the
  // buffered bytes.
  std::future<bool> BeginReplaceUnheard() {
    relay.LoseRequests();
    std::future<bool> renamed = BeginRename("old");
    EXPECT_TRUE(test::Eventually([&] { return mount->dirty_bytes() == 0; }));
    return renamed;
  }
  void EndSession() {
    relay.LoseAnswers();
    Operator(cluster.meta_address()).Evict(0);
  }
  void RivalWrites() {
    test::Client rival(cluster);
    HandlePtr handle = rival.Open(inode);
    rival.Write(*handle, 0, "rival");
    rival.Close(std::move(handle));
  }
  Status Sync() { return mount.Run(mount->Fsync(mount[file], false)); }
  std::string Content(const std::string& name) {
    test::Client reader(cluster);
    const Result<Attr> found = reader.Run(reader.engine().Lookup(root, directory, name));
    if (!found) return "absent";
    HandlePtr handle = reader.Open(found->inode, O_RDONLY);
    std::string bytes = reader.Read(*handle, 0, 100);
    reader.Close(std::move(handle));
    return bytes;
  }
  void ExpectRenamed(const std::string& to = "final") {
    EXPECT_TRUE(Sync());
    EXPECT_EQ(Content(to), "newer");
    EXPECT_EQ(Content("new"), "absent");
  }

  const Cred root{};
  test::InProcessCluster cluster{{.sync_interval = 1h}};
  test::Relay relay{cluster.meta_address().port};
  test::Successors mount{relay.address()};
  InodeId directory, inode;
  uint64_t file = 0;
  int directories = 0;
};

TEST_F(RenameBehindCommit, WaitsForNoAnswerOfTheMetaserver) {
  ASSERT_NO_FATAL_FAILURE(Rename([&] { relay.LoseAnswers(); }));
  const Attr foreseen = mount.Run(mount->GetAttr(root, inode)).value();
  relay.Heal();
  ASSERT_TRUE(Sync());
  const Attr cached = mount.Run(mount->GetAttr(root, inode)).value();
  test::Client other(cluster);
  const Attr real = other.Run(other.engine().GetAttr(root, inode)).value();
  for (const Attr& attr : {foreseen, cached}) {
    EXPECT_EQ(attr.size, real.size);
    EXPECT_EQ(attr.mtime_ns, real.mtime_ns);
    EXPECT_EQ(attr.ctime_ns, real.ctime_ns);
  }
  EXPECT_EQ(cached.change, real.change);
  ExpectRenamed();
}

TEST_F(RenameBehindCommit, IsRepeatedByASuccessor) {
  ASSERT_NO_FATAL_FAILURE(RenameUnheard());
  mount.Crash();
  relay.Heal();
  ASSERT_TRUE(mount.Succeed());
  ExpectRenamed();
}

TEST_F(RenameBehindCommit, IsRepeatedInANewSession) {
  ASSERT_NO_FATAL_FAILURE(RenameUnheard());
  EndSession();
  relay.Heal();
  ExpectRenamed();
}

TEST_F(RenameBehindCommit, IsRepeatedByASuccessorInANewSession) {
  ASSERT_NO_FATAL_FAILURE(RenameUnheard());
  mount.Crash();
  EndSession();
  relay.Heal();
  ASSERT_TRUE(mount.Succeed());
  EXPECT_TRUE(mount.Run(mount->FsyncDir(root, directory)));
  ExpectRenamed();
}

TEST_F(RenameBehindCommit, IsReplayedAfterAPowerCut) {
  ASSERT_NO_FATAL_FAILURE(Rename([&] { cluster.BeginLosing(); }));
  ASSERT_TRUE(mount.Run(mount->StatFs(root)));
  cluster.CutPowerOfMeta();
  ExpectRenamed();
}

// Another client writes five bytes, the same size that the refused commit would have set. So the size alone can't show
// that the commit failed, and the rename must still be refused.
TEST_F(RenameBehindCommit, IsNotExecutedIfTheCommitIsRefused) {
  ASSERT_NO_FATAL_FAILURE(RenameUnheard());
  EndSession();
  RivalWrites();
  relay.Heal();
  EXPECT_FALSE(Sync());
  EXPECT_EQ(Content("final"), "absent");
  EXPECT_EQ(Content("new"), "rival");
}

TEST_F(RenameBehindCommit, IsNotExecutedIfTheCommitOfAPredecessorIsRefused) {
  ASSERT_NO_FATAL_FAILURE(RenameUnheard());
  mount.Crash();
  EndSession();
  RivalWrites();
  relay.Heal();
  ASSERT_TRUE(mount.Succeed());
  EXPECT_FALSE(mount.Run(mount->FsyncDir(root, directory)));
  EXPECT_EQ(Content("final"), "absent");
  EXPECT_EQ(Content("new"), "rival");
}

TEST_F(RenameBehindCommit, FailsAndLeavesTheOldFileIfTheCommitIsRefused) {
  ASSERT_NO_FATAL_FAILURE(WriteFiles());
  std::future<bool> renamed = BeginReplaceUnheard();
  EndSession();
  RivalWrites();
  relay.Heal();
  EXPECT_FALSE(renamed.get());
  EXPECT_EQ(Content("old"), "old");
  EXPECT_EQ(Content("new"), "rival");
}

TEST_F(RenameBehindCommit, ReplacesTheOldFileInANewSession) {
  ASSERT_NO_FATAL_FAILURE(WriteFiles());
  std::future<bool> renamed = BeginReplaceUnheard();
  EndSession();
  relay.Heal();
  EXPECT_TRUE(renamed.get());
  ExpectRenamed("old");
}

}  // namespace
}  // namespace shoal::client
