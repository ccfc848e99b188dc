// Tests the library's Move of a tree into a directory with another quota, where it must copy instead of renaming.
#include "tests/unit/client/late_writer.h"
#include "tests/unit/client/trees/tree_fixture.h"

namespace shoal {
namespace {

class ApiMove : public TreeTest {
 protected:
  void SetUp() override {
    TreeTest::SetUp();
    ASSERT_TRUE(fs_->Mkdir("/q", 0777) && fs_->SetQuota("/q", std::nullopt, 1000) && fs_->Mkdir("/t/d", 0777));
  }
};

TEST_F(ApiMove, KeepsWhatARenameWould) {
  Grow("/t/d");
  const std::string capability("\1\0\0\2\0\x20\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 20);
  ASSERT_TRUE(Put("/t/d/f", "f") && fs_->Chown("/t/d/f", 7, 8) && fs_->Link("/t/d/f", "/t/d/g"));
  for (const char* name : {"security.capability", "security.label", "trusted.k"})
    ASSERT_TRUE(Ok(fs_->SetXattr("/t/d/f", name, capability)));
  ASSERT_TRUE(fs_->SetCopies("/t/d/f", 2) && fs_->SetXattr("/t/d", "trusted.overlay.opaque", "y"));
  ASSERT_TRUE(Ok(fs_->SetAcl("/q", "user::rwx,user:9:rwx,group::r--,mask::rwx,other::---", true)));
  const Tree before = Look("/t/d");
  ASSERT_TRUE(Ok(fs_->Move("/t/d", "/q/d")));
  EXPECT_TRUE(Is("/q/d", before));
  EXPECT_EQ(fs_->Stat("/q/d/f")->copies, 2u);
  EXPECT_EQ(Names("/t"), Lines{});
}

TEST_F(ApiMove, KeepsGroupsOrMovesNothing) {
  ASSERT_TRUE(Put("/t/d/f", "f") && fs_->Chown("/t/d", 1000, 1000) && fs_->Chown("/t/d/f", 1000, 50));
  ASSERT_TRUE(fs_->Chmod("/t/d/f", 02750));
  const Tree before = Look("/t/d");
  EXPECT_EQ(Errno(As(1000)->Move("/t/d", "/q/d")), EPERM);
  EXPECT_EQ(Names("/q"), Lines{});
  const auto member = Connect({.root = root_, .uid = 1000, .gid = 1000, .groups = std::vector<uint32_t>{50}});
  ASSERT_TRUE(Ok(member->Move("/t/d", "/q/d")));
  EXPECT_TRUE(Is("/q/d", before));
}

TEST_F(ApiMove, TakesItsOwnUnflushedWritesAlong) {
  fs_->SetFlushOnClose(false);
  ASSERT_TRUE(Put("/t/d/f", "f"));
  ASSERT_TRUE(Ok(fs_->Move("/t/d", "/q/d")));
  EXPECT_EQ(Get("/q/d/f"), "f");
}

TEST_F(ApiMove, CleansUpAfterItsCallerHasLeft) {
  for (int i = 0; i < 200; ++i) {
    const std::string directory = "/t/d/" + std::to_string(i);
    ASSERT_TRUE(fs_->Mkdir(directory) && Put(directory + "/f", "f"));
  }
  const Tree before = Look("/t/d");
  const auto connection = Distant();
  const auto mover = std::move(*connection->Share({}));
  WatchCalls([&](const Progress& done) { return done.files < 2 || fs_->List("/q")->empty() ? true : throw 1; });
  EXPECT_THROW((void)mover->Move("/t/d", "/q/d"), int);
  WatchCalls(nullptr);
  (void)mover->Disconnect();
  EXPECT_TRUE(test::Eventually([&] { return fs_->List("/q")->empty(); }));
  EXPECT_TRUE(Is("/t/d", before));
}

TEST_F(ApiMove, KeepsWhatIsAddedDuringTheCopy) {
  ASSERT_TRUE(Put("/t/d/f", "f"));
  const auto mover = Distant();
  FsStatus moved;
  std::jthread moving([&] { moved = mover->Move("/t/d", "/q/d"); });
  ASSERT_TRUE(test::Eventually([&] { return !fs_->List("/q")->empty(); }));
  const bool added = Put("/t/d/late", "late");
  moving.join();
  if (!added) return;  // the move finished before the file could be added, so there is nothing to check
  EXPECT_FALSE(moved);
  EXPECT_EQ(Get("/t/d/late"), "late");
  EXPECT_EQ(Names("/q"), Errno(moved) == EBUSY ? Lines{} : (Lines{"d", "d/f"}));
}

TEST_F(ApiMove, KeepsWhatIsWrittenAfterTheCopy) {
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(Put("/t/d/" + std::to_string(i), ""));
  test::LateWriter writer(*fs_, "/t/d");
  const FsStatus moved = Distant()->Move("/t/d", "/q/d");
  EXPECT_EQ(Errno(moved), writer.ExpectNothingLost() ? EBUSY : 0);
  EXPECT_EQ(Names("/q/d").size(), 100u);
}

}  // namespace
}  // namespace shoal
