// Tests the library's Undo, which reverts one user's changes. Here Ann's changes must be reverted, and Bob's must stay.
#include "tests/unit/client/trees/tree_fixture.h"

namespace shoal {
namespace {

class ApiUndo : public TreeTest {
 protected:
  static constexpr uint32_t kAnn = 1000, kBob = 1001;

  // Creates the directory /t/d and the given files below /t, each with its own name as content. Then takes a snapshot,
  // and sets since_ to the current time.
  void Begin(const Lines& files) {
    ann_ = As(kAnn);
    bob_ = As(kBob);
    ASSERT_TRUE(fs_->Mkdir("/t/d", 0777));
    for (const std::string& name : files) ASSERT_TRUE(Put("/t/" + name, name));
    ASSERT_TRUE(Ok(fs_->CreateSnapshot("/t", "s")));
    since_ = Time();
  }
  FsResult<RevertResult> Undo(bool dry_run = false) { return fs_->Undo("/t", kAnn, since_, dry_run, Tell()); }

  std::unique_ptr<FileSystem> ann_, bob_;
  FileTime since_;
};

TEST_F(ApiUndo, RevertsOneUser) {
  Begin({"ann", "bob", "both", "gone", "bobs-gone", "d/f"});
  ASSERT_TRUE(Put(*ann_, "/t/ann", "A") && Put(*ann_, "/t/both", "A") && ann_->Remove("/t/gone") &&
              ann_->RemoveTree("/t/d"));
  ASSERT_TRUE(ann_->Mkdirs("/t/own/x") && ann_->Mkdir("/t/new", 0777) && Put(*ann_, "/t/new/ann", "A"));
  ASSERT_TRUE(Put(*bob_, "/t/bob", "B") && Put(*bob_, "/t/both", "B") && Put(*bob_, "/t/new/bob", "B"));
  ASSERT_TRUE(bob_->Remove("/t/bobs-gone"));
  const Tree before = Look("/t");
  const Lines expected{"~ann", "!both", "-gone", "-d", "+own", "!new", "+new/ann"};
  ASSERT_TRUE(Ok(Undo(true)));
  EXPECT_EQ(told_, expected);
  EXPECT_TRUE(Is("/t", before));
  const auto undone = Undo();
  ASSERT_TRUE(Ok(undone));
  EXPECT_EQ(told_, expected);
  EXPECT_EQ(undone->conflicts, 2u);
  EXPECT_EQ(Names("/t"), (Lines{"ann", "bob", "both", "gone", "d", "d/f", "new", "new/bob"}));
  EXPECT_EQ(Get("/t/ann") + Get("/t/bob") + Get("/t/both"), "annBB");
  EXPECT_EQ(Undo().value().backup, "");
  EXPECT_EQ(told_, (Lines{"!both", "!new"}));
  ASSERT_TRUE(Ok(fs_->Restore("/t", undone->backup)));
  EXPECT_TRUE(Is("/t", before));
}

TEST_F(ApiUndo, RenamesLoseNothing) {
  ASSERT_TRUE(fs_->Mkdir("/outside", 0777) && Put(*As(kAnn), "/outside/f", "outside"));
  Begin({"plain", "edited", "taken", "d/f"});
  for (const std::string name : {"/t/plain", "/t/edited", "/t/taken", "/t/d"})
    ASSERT_TRUE(ann_->Rename(name, name + "2"));
  ASSERT_TRUE(ann_->Rename("/outside/f", "/t/in"));
  ASSERT_TRUE(Put(*bob_, "/t/edited2", "B") && Put(*bob_, "/t/taken", "B") && Put(*bob_, "/t/d2/f", "B"));
  ASSERT_TRUE(Ok(Undo()));
  EXPECT_EQ(told_, (Lines{"-plain", "+plain2", "-d", "+d2", "!edited", "!edited2", "!taken", "!taken2", "!in"}));
  EXPECT_EQ(Names("/t"), (Lines{"plain", "edited2", "taken", "taken2", "d", "d/f", "in"}));
  EXPECT_EQ(Get("/t/edited2") + Get("/t/taken") + Get("/t/d/f"), "BBB");
}

TEST_F(ApiUndo, ARemovalIsAConflictHoweverOftenAnotherHasReusedTheName) {
  Begin({"once", "twice"});
  ASSERT_TRUE(ann_->Remove("/t/once") && ann_->Remove("/t/twice"));
  ASSERT_TRUE(Put(*bob_, "/t/once", "B") && Put(*bob_, "/t/twice", "first"));
  ASSERT_TRUE(bob_->Remove("/t/twice") && Put(*bob_, "/t/twice", "B"));
  ASSERT_TRUE(Ok(Undo()));
  EXPECT_EQ(told_, (Lines{"!once", "!twice"}));
  EXPECT_EQ(Get("/t/once") + Get("/t/twice"), "BB");
}

TEST_F(ApiUndo, EarlierChangesStay) {
  Begin({"early", "late", "gone"});
  ASSERT_TRUE(Put(*ann_, "/t/early", "A") && Put(*ann_, "/t/new", "A") && ann_->Remove("/t/gone") && ann_->SyncAll());
  since_ = Time();
  ASSERT_TRUE(Put(*ann_, "/t/late", "A") && Put(*ann_, "/t/new", "again"));
  ASSERT_TRUE(Ok(Undo()));
  EXPECT_EQ(told_, (Lines{"~late", "!new"}));
  EXPECT_EQ(Get("/t/early") + Get("/t/late") + Get("/t/new"), "Alateagain");
  since_ -= 1h;
  const auto refused = Undo();
  ASSERT_EQ(Errno(refused), ENOENT);
  EXPECT_TRUE(refused.error().message.contains("the oldest is 's'")) << refused.error().message;
}

TEST_F(ApiUndo, RandomChangesOfOneUserAllGo) {
  Grow("/t");
  for (const std::string name : {"1", "2", "3"}) {
    ASSERT_TRUE(Ok(fs_->CreateSnapshot("/t", name)));
    since_ = Time();
    Scramble("/t", 50);
    ASSERT_TRUE(Ok(fs_->Undo("/t", 0, since_)));
    ASSERT_TRUE(Ok(fs_->Restore("/t", name, true, Tell())));
    ASSERT_EQ(told_, Lines());
  }
}

TEST_F(ApiUndo, AMoveAcrossANewQuotaIsAConflict) {
  ASSERT_TRUE(fs_->Mkdir("/t/q", 0777));
  Begin({"d/f"});
  ASSERT_TRUE(ann_->Rename("/t/d", "/t/q/d") && Put(*bob_, "/t/q/d/f", "B") && fs_->SetQuota("/t/q", 1000, 1000));
  const Tree before = Look("/t");
  EXPECT_GT(Undo().value().conflicts, 0u);
  EXPECT_TRUE(Is("/t", before));
}

}  // namespace
}  // namespace shoal
