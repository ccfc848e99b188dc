#include "metaserver/sessions/sessions.h"

#include "common/proto/clients.pb.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/sessions/lock_table.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

class SessionsTest : public ::testing::Test {
 protected:
  // Whether the session exists.
  bool Alive(uint64_t id) {
    bool alive = false;
    h.loop().Sync([&] { alive = h.parts().sessions.Find(SessionId(id)) != nullptr; });
    return alive;
  }
  void AwaitEnd(uint64_t id) {
    EXPECT_TRUE(test::Eventually([&] { return !Alive(id); }));
  }
  ErrorCode Close(uint64_t id) {
    pb::CloseSessionRequest request;
    request.set_session(id);
    return CodeOf(h.Call<pb::CloseSessionResponse>(pb::CLOSE_SESSION, request));
  }
  ErrorCode KeepAlive(uint64_t id) {
    pb::KeepAliveRequest request;
    request.set_session(id);
    return CodeOf(h.Call<pb::KeepAliveResponse>(pb::KEEP_ALIVE, request));
  }
  // An orphan goes in the background, after its last close was answered. Asks without a session.
  void AwaitGone(uint64_t inode) {
    pb::GetAttrRequest request;
    request.set_inode(inode);
    ErrorCode code = ErrorCode::kOk;
    test::Eventually([&] {
      code = CodeOf(h.Call<pb::AttrResponse>(pb::GET_ATTR, request));
      return code != ErrorCode::kOk;
    });
    EXPECT_EQ(code, ErrorCode::kStale);
  }
  // A file that is open and has no name.
  uint64_t MakeOrphan() {
    uint64_t inode = fs.CreateFile(kRoot, "orphan", 0644, true)->attr().inode();
    CHECK(fs.Unlink(kRoot, "orphan").has_value());
    return inode;
  }
  Harness h;
  Names fs{h};
};

TEST_F(SessionsTest, OpenResumeClose) {
  h.Start();
  EXPECT_TRUE(h.Resume("client-1", h.session()).resumed());
  EXPECT_FALSE(h.Resume("client-2", h.session()).resumed()) << "another client's";
  EXPECT_EQ(KeepAlive(h.session()), ErrorCode::kOk);
  uint64_t second = h.OpenSession("client-3");
  EXPECT_NE(second, h.session());
  EXPECT_EQ(h.OpenSession("client-3"), second) << "a lost answer makes no second session";
  EXPECT_EQ(Close(second), ErrorCode::kOk);
  EXPECT_FALSE(Alive(second));
  EXPECT_EQ(KeepAlive(second), ErrorCode::kSessionEnded);
  EXPECT_EQ(Close(second), ErrorCode::kOk);
  h.loop().Sync([&] { EXPECT_EQ(h.fake->ended, std::vector<SessionId>{SessionId(second)}); });
}

TEST_F(SessionsTest, OneThatCouldNotBeClosedGoesOn) {
  h.Start();
  h.loop().Sync([&] { h.parts().commit.Refuse(Error{ErrorCode::kReadOnly, "the disk is gone"}); });
  EXPECT_EQ(Close(h.session()), ErrorCode::kReadOnly);
  EXPECT_EQ(KeepAlive(h.session()), ErrorCode::kOk);
}

TEST_F(SessionsTest, TheEndClosesItsFiles) {
  h.Start();
  uint64_t inode = MakeOrphan();
  EXPECT_TRUE(fs.Stat(inode));
  EXPECT_EQ(Close(h.session()), ErrorCode::kOk);
  AwaitGone(inode);
}

TEST_F(SessionsTest, AFileWithoutANameGoesUnlessItGetsOne) {
  h.Start();
  pb::CreateRequest request;
  request.set_parent(kRoot);
  request.set_unnamed(true);
  request.set_open(true);
  request.set_mode(0600);
  request.set_open_flags(O_RDWR);
  const uint64_t kept = fs.Do<pb::OpenResponse>(pb::CREATE, request)->attr().inode();
  const uint64_t gone = fs.Do<pb::OpenResponse>(pb::CREATE, request)->attr().inode();
  request.set_exclusive(true);
  const uint64_t never = fs.Do<pb::OpenResponse>(pb::CREATE, request)->attr().inode();
  EXPECT_EQ(fs.Stat(kept)->nlink(), 0u);
  EXPECT_EQ(CodeOf(fs.Link(never, kRoot, "never")), ErrorCode::kNotFound);
  EXPECT_EQ(fs.Link(kept, kRoot, "kept")->nlink(), 1u);
  for (uint64_t inode : {kept, gone, never}) fs.Release(inode);
  AwaitGone(gone);
  AwaitGone(never);
  EXPECT_EQ(fs.Lookup(kRoot, "kept")->inode(), kept);
  ASSERT_TRUE(fs.Unlink(kRoot, "kept"));
  EXPECT_EQ(CodeOf(fs.Link(kept, kRoot, "again")), ErrorCode::kStale);
}

TEST_F(SessionsTest, SilentSessionsEnd) {
  h.Start();
  uint64_t inode = MakeOrphan();
  uint64_t live = h.OpenSession("live");
  h.SetSessionTimeout(400ms);  // only now: opening a session waits for a sync
  EXPECT_TRUE(test::Eventually([&] {
    EXPECT_EQ(KeepAlive(live), ErrorCode::kOk);
    return !Alive(h.session());
  }));
  EXPECT_TRUE(Alive(live));
  pb::GetAttrRequest stat;
  stat.set_inode(inode);
  EXPECT_EQ(CodeOf(h.Call<pb::AttrResponse>(pb::GET_ATTR, stat)), ErrorCode::kOk) << "its client may come back";
  pb::EvictRequest evict;
  evict.set_target(h.session());
  EXPECT_EQ(CodeOf(h.Call<pb::EvictResponse>(pb::EVICT, evict)), ErrorCode::kOk);
  AwaitGone(inode);
}

TEST_F(SessionsTest, OpenFilesSurviveARestart) {
  h.Start();
  uint64_t inode = MakeOrphan();
  h.CrashAndRestart();
  EXPECT_TRUE(fs.Stat(inode)) << "its session may come back";
  EXPECT_TRUE(h.Resume("client-1", h.session(), {inode}).resumed());
  EXPECT_TRUE(fs.Stat(inode));
  fs.Release(inode);
  AwaitGone(inode);
}

TEST_F(SessionsTest, AFileWhoseCreationWasNotAnsweredIsOpenAfterARestart) {
  h.Start();
  const uint64_t inode = fs.CreateFile(kRoot, "new", 0644, true, true)->attr().inode();
  const uint64_t creator = h.session(), sequence = h.sequence();
  h.CrashAndRestart();
  pb::OpenSessionRequest resume;
  resume.set_session(creator);
  resume.set_client_uuid("client-1");
  resume.add_opening()->set_sequence(sequence);
  resume.add_opening()->set_slot(UINT32_MAX);
  for (int time = 0; time < 2; ++time) ASSERT_TRUE(h.Call<pb::OpenSessionResponse>(pb::OPEN_SESSION, resume));
  h.UseSession(h.OpenSession("other"));
  ASSERT_TRUE(fs.Unlink(kRoot, "new"));
  h.UseSession(creator, sequence - 1);
  EXPECT_EQ(fs.CreateFile(kRoot, "new", 0644, true, true)->attr().inode(), inode);
  EXPECT_TRUE(fs.Stat(inode));
  fs.Release(inode);
  AwaitGone(inode);
}

TEST_F(SessionsTest, LostLeasesStayLostUntilTheClientKnows) {
  h.Start();
  auto lost = [&] { return h.Resume("client-1", h.session()).leases_lost(); };
  EXPECT_FALSE(lost());
  h.Restart();  // which waits for nobody
  EXPECT_TRUE(lost());
  EXPECT_TRUE(lost()) << "the first answer may not have arrived";
  h.options.hand_in_wait = 60s;
  ASSERT_TRUE(fs.Create(kRoot, "changed"));  // it is served, so the loss is on the disk
  h.CrashAndRestart();
  EXPECT_TRUE(lost()) << "it is back in time, but not with what it had before the first restart";
  EXPECT_EQ(KeepAlive(h.session()), ErrorCode::kOk);
  EXPECT_FALSE(lost());
}

TEST_F(SessionsTest, OrphansOfSessionsThatCloseThemGoAfterARestart) {
  h.Start();
  uint64_t inode = MakeOrphan();
  h.CrashAndRestart();
  EXPECT_TRUE(h.Resume("client-1", h.session()).resumed());  // has it open no more
  AwaitGone(inode);
}

TEST_F(SessionsTest, OrphansOfSessionsThatNeverComeBackGo) {
  h.Start();
  uint64_t inode = MakeOrphan();
  h.options.session_timeout = 300ms;
  h.CrashAndRestart();
  AwaitEnd(h.session());
  AwaitGone(inode);
}

TEST_F(SessionsTest, OthersAreServedBetweenOrphans) {
  h.Start();
  auto made = h.Execute([](View& view) -> Status {
    for (uint64_t id = 100; id < 103; ++id) {
      TRY(view.GetInode(InodeId(id)));
      BecomeOrphan(view, InodeId(id));
    }
    return {};
  });
  ASSERT_TRUE(made);
  size_t left = 0;
  h.loop().Sync([&] {
    h.parts().sessions.CheckOrphans();
    left = h.parts().sessions.orphans();
  });
  EXPECT_EQ(left, 2u) << "one at a time";
  while (left > 0) h.loop().Sync([&] { left = h.parts().sessions.orphans(); });
}

TEST_F(SessionsTest, FilesUnlinkedWhileASessionMayComeBackWait) {
  h.Start();
  uint64_t inode = fs.CreateFile(kRoot, "file", 0644, true)->attr().inode();
  uint64_t other = h.OpenSession("client-2");
  h.CrashAndRestart();
  // client-1, which has it open, has not come back yet; client-2 removes it.
  EXPECT_TRUE(h.Resume("client-2", other).resumed());
  pb::UnlinkRequest request;
  request.mutable_caller()->set_session(other);
  request.set_parent(kRoot);
  request.set_name("file");
  ASSERT_TRUE(h.Call<pb::UnlinkResponse>(pb::UNLINK, request));
  EXPECT_TRUE(h.Resume("client-1", h.session(), {inode}).resumed());
  EXPECT_TRUE(fs.Stat(inode));
  fs.Release(inode);
  AwaitGone(inode);
}

TEST(LockWaits, ACancelEndsAllThatWereSentForIt) {
  LockTable table;
  const LockOwner holder{SessionId(1), 1}, waiter{SessionId(2), 1};
  const LockRange span{.exclusive = true};
  ASSERT_TRUE(table.Lock(InodeId(5), false, holder, span));
  int interrupted = 0;
  for (int i = 0; i < 2; ++i) {
    table.LockOrWait(InodeId(5), false, waiter, span, 7, [&](Status status) {
      interrupted += !status && status.error().code == ErrorCode::kInterrupted;
      return true;
    });
  }
  EXPECT_TRUE(table.Cancel(waiter.session, 7));
  EXPECT_EQ(interrupted, 2);
  EXPECT_FALSE(table.Cancel(waiter.session, 7));
}

}  // namespace
}  // namespace shoal::meta
