// Tests the library's change feeds, which report the changes below a directory as a stream of events.
#include "tests/unit/client/trees/tree_fixture.h"

namespace shoal {
namespace {

class ApiFollow : public TreeTest {
 protected:
  static std::string NextOf(ChangeFeed& feed) {
    const auto next = feed.Next(30s);
    if (!next || !*next) return next ? "nothing" : next.error().message;
    const ChangeEvent& event = **next;
    EXPECT_EQ(event.uid, 7u);
    EXPECT_NE(event.host, "");
    return ChangeKindName(event.kind) + (" " + event.path.value_or("?")) + " " + event.old_path;
  }
};

TEST_F(ApiFollow, GivesEveryChangeOrTheGap) {
  EXPECT_EQ(Errno(ChangeFeed().Next()), EBADF);
  EXPECT_EQ(Errno(fs_->FollowChanges("/t")), ENODATA);
  ASSERT_TRUE(Ok(fs_->SetChangeFeed("/t", true, 1h)));
  EXPECT_EQ(fs_->GetChangeFeed("/t/absent").value().keep, 1h);
  EXPECT_EQ(Errno(fs_->FollowChanges("/t", {.cursor = "1-2-3"})), EINVAL);
  ChangeFeed feed = fs_->FollowChanges("/t").value();
  EXPECT_FALSE(feed.Next(10ms).value());
  WatchCalls([](const Progress&) { return false; });
  EXPECT_EQ(Errno(feed.Next(1h)), ECANCELED);
  WatchCalls({});

  const auto user = As(7);
  ASSERT_TRUE(Put(*user, "/t/a", "abc"));
  for (const char* wanted : {"created a ", "modified a ", "closed a "}) EXPECT_EQ(NextOf(feed), wanted);
  const std::string cursor = feed.cursor();
  ASSERT_TRUE(user->Rename("/t/a", "/t/\xff\n") && user->Remove("/t/\xff\n"));
  feed = fs_->FollowChanges("/t", {.cursor = cursor}).value();
  for (const char* wanted : {"renamed \xff\n a", "removed \xff\n "}) EXPECT_EQ(NextOf(feed), wanted);
  EXPECT_FALSE(feed.Next().value());

  ASSERT_TRUE(fs_->SetChangeFeed("/t", false) && fs_->SetChangeFeed("/t", true));
  EXPECT_EQ(Errno(feed.Next()), ESTALE);
  EXPECT_EQ(Errno(fs_->FollowChanges("/t", {.cursor = cursor})), ESTALE);
  // The feed must keep working after its FileSystem, a temporary here, is destroyed.
  feed = user->Share({.uid = 0}).value()->FollowChanges("/t").value();
  EXPECT_FALSE(feed.Next().value());
}

}  // namespace
}  // namespace shoal
