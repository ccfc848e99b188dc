// Tests the library's calls for the trash: undeleting files and trees, and listing and emptying it.
#include "client/restore/undelete_plan.h"
#include "tests/unit/client/trees/tree_fixture.h"

namespace shoal {
namespace {

class ApiUndelete : public TreeTest {};

TEST_F(ApiUndelete, RandomTreesReturnIdentical) {
  ASSERT_TRUE(Ok(fs_->SetTrash("/t", true)));
  for (int round = 0; round < 4; ++round) {
    const std::string top = "/t/" + std::to_string(round);
    Grow(top);
    ASSERT_TRUE(Put(top + "/file", "x") && fs_->EmptyTrash("/t"));
    const Tree before = Look(top);
    if (round % 2) {
      const auto entries = fs_->List(top);
      for (const ListEntry& entry : *entries) ASSERT_TRUE(Ok(fs_->RemoveTree(top + "/" + entry.name)));
    } else {
      ASSERT_TRUE(Ok(fs_->RemoveTree(top)));
    }
    const auto back = fs_->Undelete(top);
    ASSERT_TRUE(Ok(back));
    EXPECT_EQ(back->names, before.size() - round % 2);
    EXPECT_TRUE(Is(top, before));
    EXPECT_EQ(fs_->GetTrash(top).value().names, 0u);
  }
}

TEST_F(ApiUndelete, TheLastOfAPathReturnsUnlessATimeIsGiven) {
  ASSERT_TRUE(Ok(fs_->SetTrash("/t", true)));
  ASSERT_TRUE(fs_->Mkdir("/t/d") && Put("/t/d/f", "first") && Put("/t/d/old", "") && fs_->RemoveTree("/t/d"));
  const FileTime between = Time();
  ASSERT_TRUE(fs_->Mkdir("/t/d") && Put("/t/d/g", "replaced") && Put("/t/d/f", "second"));
  ASSERT_TRUE(fs_->Rename("/t/d/f", "/t/d/g") && fs_->Rename("/t/d/g", "/t/d/f") && fs_->RemoveTree("/t/d"));
  ASSERT_TRUE(Ok(fs_->Undelete("/t/d", {.to = "/t/e", .before = between})));
  ASSERT_TRUE(Ok(fs_->Undelete("/t/d/")));
  EXPECT_EQ(Names("/t"), (Lines{"d", "d/f", "e", "e/f", "e/old"}));
  EXPECT_EQ(Get("/t/d/f") + Get("/t/e/f"), "secondfirst");
  ASSERT_TRUE(Ok(fs_->Undelete("/t/d/g")));
  EXPECT_EQ(Get("/t/d/g"), "replaced");
}

TEST_F(ApiUndelete, BringsDirectoriesAboveAndFillsThoseMadeAgain) {
  ASSERT_TRUE(Ok(fs_->SetTrash("/t", true)));
  ASSERT_TRUE(fs_->Mkdirs("/t/a/b") && Put("/t/a/b/f", "f") && Put("/t/a/b/g", "g") && Put("/t/a/h", "h"));
  ASSERT_TRUE(fs_->RemoveTree("/t/a") && fs_->Mkdir("/t/a"));
  ASSERT_TRUE(Ok(fs_->Undelete("/t/a/b/f")));
  EXPECT_EQ(Names("/t/a"), (Lines{"b", "b/f"}));
  ASSERT_TRUE(fs_->Undelete("/t/a/b") && fs_->Undelete("/t/a"));
  EXPECT_EQ(Names("/t/a"), (Lines{"b", "b/f", "b/g", "h"}));
}

TEST_F(ApiUndelete, IsFinishedByRepeatingIt) {
  ASSERT_TRUE(Ok(fs_->SetTrash("/t", true)));
  for (int i = 0; i < 60; ++i) ASSERT_TRUE(fs_->Mkdirs("/t/d/" + std::to_string(i % 6) + "/" + std::to_string(i)));
  const Lines before = Names("/t");
  ASSERT_TRUE(fs_->RemoveTree("/t/d") && fs_->SetQuota("/t", std::nullopt, 20));
  EXPECT_EQ(Errno(fs_->Undelete("/t/d")), EDQUOT);
  ASSERT_TRUE(Ok(fs_->RemoveQuota("/t")));
  ASSERT_TRUE(Ok(fs_->Undelete("/t/d")));
  EXPECT_EQ(Names("/t"), before);
}

TEST_F(ApiUndelete, ReplacesNothing) {
  EXPECT_EQ(Errno(fs_->SetTrash("/t", true, 0s)), EINVAL);
  ASSERT_TRUE(Ok(fs_->SetTrash("/t", true, 1h)));
  EXPECT_EQ(Errno(fs_->Undelete("/t/f")), ENOENT);
  ASSERT_TRUE(Put("/t/f", "old") && Put("/t/g", "g") && fs_->Remove("/t/f") && fs_->Remove("/t/g") &&
              Put("/t/f", "new"));
  EXPECT_EQ(Errno(fs_->Undelete("/t/f")), EEXIST);
  EXPECT_EQ(Errno(fs_->Undelete("/t/g", {.to = "/t/f"})), EEXIST);
  EXPECT_EQ(Errno(fs_->Undelete("/t/g", {.to = "/t/no/g"})), ENOENT);
  EXPECT_EQ(Errno(fs_->Undelete("/t/g", {.since = Time() + 1h})), ENOENT);
  EXPECT_EQ(fs_->Undelete("/t").value().taken, 1u);
  EXPECT_EQ(Get("/t/f") + Get("/t/g"), "newg");
  std::vector<TrashEntry> left;
  ASSERT_TRUE(Ok(fs_->ListTrash("/t", [&](const TrashEntry& entry) { return left.push_back(entry), true; })));
  ASSERT_EQ(left.size(), 1u);
  EXPECT_EQ(left[0].path, "f");
  EXPECT_EQ(left[0].expires - left[0].removed, 1h);
  EXPECT_EQ(fs_->EmptyTrash("/t").value(), 1u);
}

TEST_F(ApiUndelete, MovesOnlyWhatRenameWould) {
  ASSERT_TRUE(Ok(fs_->SetTrash("/t", true)));
  const auto ann = As(1000), bob = As(1001);
  ASSERT_TRUE(bob->Mkdir("/t/bob", 0700) && ann->Mkdir("/t/ann", 0700));
  ASSERT_TRUE(ann->Mkdir("/t/private", 0700) && Put(*ann, "/t/private/diary", "secret"));
  ASSERT_EQ(Errno(bob->Rename("/t/private", "/t/bob/taken")), EACCES);
  ASSERT_TRUE(Ok(ann->RemoveTree("/t/private")));
  EXPECT_EQ(Errno(bob->Undelete("/t/private", {.to = "/t/bob/taken"})), EACCES);
  EXPECT_EQ(Names("/t/bob"), Lines{});
  ASSERT_TRUE(Ok(ann->Undelete("/t/private", {.to = "/t/ann/back"})));
  EXPECT_EQ(Get("/t/ann/back/diary"), "secret");
}

TEST(UndeletePlan, TakesTheLastRunBackwards) {
  std::vector<api_internal::TrashedName> trash;
  for (int second : {100, 110, 114, 118, 200}) {
    auto& one = trash.emplace_back();
    one.id.set_removed_ns(Duration(1s * second).count());
    one.was.set_name(std::to_string(second));
    one.below_path = true;
  }
  api_internal::UndeletePlan plan(trash, {});
  plan.AddNamesOfLiveDirectories();
  plan.steps[4].taken = true;
  UndeleteResult left;
  EXPECT_EQ(plan.Choose(left), (std::vector<size_t>{3, 2, 1}));
  EXPECT_EQ(left.earlier, 1u);
  EXPECT_EQ(left.taken, 1u);
}

}  // namespace
}  // namespace shoal
