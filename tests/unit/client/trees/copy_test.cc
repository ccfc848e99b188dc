// Tests the library's CopyTree, and the rules by which a copy gets the original's attributes.
#include "client/trees/copied.h"
#include "tests/unit/client/trees/tree_fixture.h"

namespace shoal {
namespace {

class ApiCopy : public TreeTest {};

TEST_F(ApiCopy, ResumesWhereItHasStopped) {
  Grow("/t/from");
  ASSERT_TRUE(Ok(fs_->Mkdirs("/t/from/e/e/e/e/e")));  // ensures that the random tree exceeds the quota of 5 files
  ASSERT_TRUE(fs_->Mkdir("/t/limited") && fs_->SetQuota("/t/limited", std::nullopt, 5));
  ASSERT_EQ(Errno(fs_->CopyTree("/t/from", "/t/limited/copy")), EDQUOT);
  ASSERT_TRUE(Ok(fs_->RemoveQuota("/t/limited")));
  ASSERT_TRUE(Ok(fs_->CopyTree("/t/from", "/t/limited/copy")));
  EXPECT_TRUE(Is("/t/limited/copy", Look("/t/from")));
  EXPECT_EQ(fs_->List("/t/limited")->size(), 1u);
  EXPECT_EQ(Errno(fs_->CopyTree("/t/from", "/t/limited/copy")), EEXIST);
}

TEST(CopiedAttributes, TheGroupComesBeforeWhatLetsItIn) {
  using enum client::AttributeStep::Kind;
  const client::Attributes original{{.mode = S_IFREG | 02640, .uid = 7, .gid = 9},
                                    {{"system.posix_acl_access", "acl"}}};
  const client::Attributes copy{{.mode = S_IFREG | 0600, .uid = 7, .gid = 7}, {}};
  const client::Cred caller{.uid = 7, .gid = 7, .groups = {9}};
  const auto steps = StepsToCopy(original, copy, caller, client::Keep::kPermitted);
  ASSERT_EQ(steps.size(), 3u);
  EXPECT_TRUE(steps[0].change.gid == 9u && !steps[0].change.mode);
  EXPECT_EQ(steps[1].kind, kSetXattr);
  EXPECT_EQ(steps[2].change.mode, 02640u);
  EXPECT_EQ(AfterFailed(steps[0], ErrorCode::kNotPermitted, client::Keep::kAll), client::AfterStep::kFail);
  EXPECT_EQ(AfterFailed(steps[0], ErrorCode::kNotPermitted, client::Keep::kPermitted),
            client::AfterStep::kAgainWithoutOwner);
  EXPECT_EQ(StepsToCopy(original, copy, caller, client::Keep::kWithoutOwner).back().change.mode, 0640u);
}

TEST(CopiedAttributes, TheNewGroupNeverHasTheRightsOfTheOld) {
  const client::Attributes original{{.mode = S_IFREG | 0600, .uid = 7, .gid = 9}, {{"user.note", "text"}}};
  const client::Attributes changed{{.mode = S_IFREG | 0660, .uid = 7, .gid = 7}, {}};
  const auto steps = StepsToCopy(original, changed, {.uid = 7, .gid = 7, .groups = {9}}, client::Keep::kAll);
  EXPECT_EQ(steps.at(0).change.gid, 9U);
  EXPECT_EQ(steps.at(0).change.mode, 0600U);
}

}  // namespace
}  // namespace shoal
