// Early requests: executed in their order, with what their client has chosen.
#include <future>

#include "common/base/clock.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

class TurnsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    h.Start();
    Reserve();
  }
  void Reserve() {
    pb::KeepAliveRequest request;
    request.set_session(h.session());
    request.set_inodes(true);
    auto answer = h.Call<pb::KeepAliveResponse>(pb::KEEP_ALIVE, request);
    ASSERT_TRUE(answer);
    ASSERT_GT(answer->inodes(), 100u);
    next_inode = answer->first_inode();
  }
  // The client's n-th early request, in a slot of its own.
  void FillEarly(pb::Caller* caller, uint64_t n) {
    caller->set_session(h.session());
    caller->set_slot(static_cast<uint32_t>(n));
    caller->set_sequence(1);
    caller->set_early(n);
    caller->set_after(n - 1);
    caller->set_now_ns(static_cast<int64_t>(1000 + n));
  }
  pb::MkdirRequest Mkdir(uint64_t n, uint64_t parent, const std::string& name, uint64_t inode) {
    auto request = fs.Named<pb::MkdirRequest>(parent, name);
    FillEarly(request.mutable_caller(), n);
    request.set_mode(0755);
    request.set_inode(inode);
    return request;
  }
  std::future<ErrorCode> Send(const pb::MkdirRequest& request) {
    return std::async(std::launch::async,
                      [this, request] { return CodeOf(h.Call<pb::AttrResponse>(pb::MKDIR, request)); });
  }
  static bool IsDone(const std::future<ErrorCode>& answer) {
    return answer.wait_for(50ms) == std::future_status::ready;
  }

  Harness h;
  Names fs{h};
  uint64_t next_inode = 0;
};

TEST_F(TurnsTest, TheyComeInTheirOrderAndLaterRequestsAfterThem) {
  auto third = Send(Mkdir(3, next_inode + 1, "c", next_inode + 2));
  auto second = Send(Mkdir(2, next_inode, "b", next_inode + 1));
  pb::MkdirRequest later = fs.Named<pb::MkdirRequest>(next_inode + 2, "later");
  later.mutable_caller()->set_session(h.session());
  later.mutable_caller()->set_after(3);
  auto last = Send(later);
  EXPECT_FALSE(IsDone(third));
  EXPECT_FALSE(IsDone(last));
  EXPECT_EQ(Send(Mkdir(1, kRoot, "a", next_inode)).get(), ErrorCode::kOk);
  EXPECT_EQ(second.get(), ErrorCode::kOk);
  EXPECT_EQ(third.get(), ErrorCode::kOk);
  EXPECT_EQ(last.get(), ErrorCode::kOk);
  auto made = fs.Lookup(next_inode, "b");
  ASSERT_TRUE(made);
  EXPECT_EQ(made->inode(), next_inode + 1);
  EXPECT_EQ(made->btime_ns(), 1002);
}

TEST_F(TurnsTest, OneThatIsRefusedHoldsUpNobody) {
  EXPECT_EQ(Send(Mkdir(1, 4711, "a", next_inode)).get(), ErrorCode::kNotFound);
  EXPECT_EQ(Send(Mkdir(2, kRoot, "b", next_inode)).get(), ErrorCode::kOk);
}

// The answer was lost, and then the session: nobody knows whether it was done.
TEST_F(TurnsTest, ALateLinkIsMadeOnce) {
  const auto file = fs.Create(kRoot, "file");
  ASSERT_TRUE(file);
  uint64_t number = 0;
  const auto link = [&](const std::string& name, uint64_t change) {
    pb::LinkRequest request;
    FillEarly(request.mutable_caller(), ++number);
    request.mutable_caller()->set_late(true);
    request.mutable_caller()->set_now_ns(WallClock());
    request.set_inode(file->inode());
    request.set_new_parent(kRoot);
    request.set_new_name(name);
    request.set_change(change);
    return CodeOf(h.Call<pb::AttrResponse>(pb::LINK, request));
  };
  EXPECT_EQ(link("other", file->change()), ErrorCode::kOk);
  EXPECT_EQ(link("other", file->change()), ErrorCode::kOk);
  EXPECT_EQ(fs.Stat(file->inode())->nlink(), 2u);
  ASSERT_TRUE(fs.Unlink(kRoot, "other"));
  EXPECT_EQ(link("other", file->change()), ErrorCode::kStale) << "somebody has removed it since";
  EXPECT_EQ(CodeOf(fs.Lookup(kRoot, "other")), ErrorCode::kNotFound);
}

TEST_F(TurnsTest, AfterARestartTheyWaitForThoseWithoutAnAnswer) {
  ASSERT_EQ(Send(Mkdir(1, kRoot, "a", next_inode)).get(), ErrorCode::kOk);
  ASSERT_EQ(Send(Mkdir(2, kRoot, "b", next_inode + 1)).get(), ErrorCode::kOk);
  h.CrashAndRestart();
  h.Resume("client-1", h.session());
  auto third = Send(Mkdir(3, kRoot, "c", next_inode + 2));
  EXPECT_FALSE(IsDone(third));
  pb::MkdirRequest second = Mkdir(2, kRoot, "b", next_inode + 1);
  second.mutable_caller()->set_after(0);  // the first answer had arrived
  EXPECT_EQ(Send(second).get(), ErrorCode::kOk) << "the remembered answer";
  EXPECT_EQ(third.get(), ErrorCode::kOk) << "a number that was reserved before the restart";
}

TEST_F(TurnsTest, WhatWaitsForItsTurnEndsWithItsSession) {
  pb::GetAttrRequest request;
  request.set_inode(kRoot);
  request.mutable_caller()->set_session(h.session());
  request.mutable_caller()->set_after(1);
  auto answer = std::async(std::launch::async, [&] { return CodeOf(h.Call<pb::AttrResponse>(pb::GET_ATTR, request)); });
  EXPECT_FALSE(IsDone(answer));
  pb::CloseSessionRequest close;
  close.set_session(h.session());
  ASSERT_TRUE(h.Call<pb::CloseSessionResponse>(pb::CLOSE_SESSION, close));
  EXPECT_EQ(answer.get(), ErrorCode::kSessionEnded);
}

// Open and without a name: it stays over a restart, until it is closed.
TEST_F(TurnsTest, AnOpenThatWasToldMeanwhileIsCountedOnce) {
  auto create = fs.Named<pb::CreateRequest>(kRoot, "file");
  FillEarly(create.mutable_caller(), 1);
  create.set_open(true);
  create.set_exclusive(true);
  create.set_inode(next_inode);
  ASSERT_TRUE(h.Call<pb::OpenResponse>(pb::CREATE, create));
  auto unlink = fs.Named<pb::UnlinkRequest>(kRoot, "file");
  FillEarly(unlink.mutable_caller(), 2);
  ASSERT_TRUE(h.Call<pb::UnlinkResponse>(pb::UNLINK, unlink));
  h.CrashAndRestart();  // before the client had an answer
  h.Resume("client-1", h.session(), {next_inode});
  create.mutable_caller()->set_open_reported(true);
  ASSERT_TRUE(h.Call<pb::OpenResponse>(pb::CREATE, create));
  EXPECT_TRUE(fs.Stat(next_inode));
  fs.Release(next_inode);
  EXPECT_TRUE(test::Eventually([&] { return !fs.Stat(next_inode); }));
}

TEST_F(TurnsTest, WhatWasMadeInASessionThatHasEndedIsFoundAgain) {
  pb::MkdirRequest mkdir = Mkdir(1, kRoot, "d", next_inode);
  auto create = fs.Named<pb::CreateRequest>(kRoot, "f");
  FillEarly(create.mutable_caller(), 2);
  create.set_exclusive(true);
  create.set_inode(next_inode + 1);
  ASSERT_EQ(Send(mkdir).get(), ErrorCode::kOk);
  ASSERT_TRUE(h.Call<pb::OpenResponse>(pb::CREATE, create));
  ASSERT_TRUE(fs.Rename(kRoot, "f", kRoot, "renamed"));
  h.UseSession(h.OpenSession("client-2"));
  for (pb::Caller* caller : {mkdir.mutable_caller(), create.mutable_caller()}) {
    caller->set_session(h.session());
    caller->set_late(true);
  }
  EXPECT_EQ(Send(mkdir).get(), ErrorCode::kOk);
  Result<pb::OpenResponse> made = h.Call<pb::OpenResponse>(pb::CREATE, create);
  ASSERT_TRUE(made) << ToString(made.error());
  EXPECT_TRUE(made->created());
  EXPECT_EQ(made->attr().inode(), next_inode + 1);
  EXPECT_FALSE(fs.Lookup(kRoot, "f"));
}

TEST_F(TurnsTest, ALateMkdirIsToldOfNothingThatItHasNotMade) {
  const uint64_t file = fs.Create(kRoot, "file")->inode(), directory = fs.Mkdir(kRoot, "directory")->inode();
  uint64_t number = 0;
  for (uint64_t other : {file, directory}) {
    pb::MkdirRequest mkdir = Mkdir(++number, kRoot, "d", other);
    mkdir.mutable_caller()->set_late(true);
    EXPECT_EQ(Send(mkdir).get(), ErrorCode::kExists);
  }
}

TEST_F(TurnsTest, ALateOneTakesNothingAwayThatOthersHaveChanged) {
  const pb::Attr seen = *fs.Create(kRoot, "file");
  ASSERT_TRUE(fs.Chmod(seen.inode(), 0600));
  auto unlink = fs.Named<pb::UnlinkRequest>(kRoot, "file");
  auto chmod = pb::SetAttrRequest();
  auto rename = fs.Named<pb::RenameRequest>(kRoot, "other");
  rename.set_new_parent(kRoot);
  rename.set_new_name("file");
  rename.set_inode(fs.Create(kRoot, "other")->inode());
  rename.set_replaced(seen.inode());
  chmod.set_inode(seen.inode());
  chmod.set_mode(0777);
  for (pb::Caller* caller : {unlink.mutable_caller(), chmod.mutable_caller(), rename.mutable_caller()}) {
    caller->set_late(true);
    caller->set_now_ns(WallClock());
  }
  unlink.set_change(seen.change());
  chmod.set_change(seen.change());
  rename.set_replaced_change(seen.change());
  EXPECT_EQ(CodeOf(fs.Do<pb::UnlinkResponse>(pb::UNLINK, unlink)), ErrorCode::kStale);
  EXPECT_EQ(CodeOf(fs.Do<pb::AttrResponse>(pb::SET_ATTR, chmod)), ErrorCode::kStale);
  EXPECT_EQ(CodeOf(fs.Do<pb::RenameResponse>(pb::RENAME, rename)), ErrorCode::kStale);
  unlink.set_change(fs.Stat(seen.inode())->change());
  EXPECT_EQ(CodeOf(fs.Do<pb::UnlinkResponse>(pb::UNLINK, unlink)), ErrorCode::kOk);
}

// link(2) and unlink(2) give a file another name. Others have changed it once since: that must not count as the link.
TEST_F(TurnsTest, ALateUnlinkDoesNotCountWhatOthersHaveDoneAsItsOwn) {
  const pb::Attr file = *fs.Create(kRoot, "a");
  const int64_t then = WallClock();
  ASSERT_TRUE(fs.Chmod(file.inode(), 0600));
  pb::LinkRequest link;
  link.set_inode(file.inode());
  link.set_new_parent(kRoot);
  link.set_new_name("b");
  link.set_change(file.change());
  auto unlink = fs.Named<pb::UnlinkRequest>(kRoot, "a");
  unlink.set_inode(file.inode());
  unlink.set_change(file.change() + 1);
  for (pb::Caller* caller : {link.mutable_caller(), unlink.mutable_caller()}) {
    caller->set_late(true);
    caller->set_now_ns(then);
  }
  EXPECT_EQ(CodeOf(fs.Do<pb::AttrResponse>(pb::LINK, link)), ErrorCode::kStale);
  EXPECT_EQ(CodeOf(fs.Do<pb::UnlinkResponse>(pb::UNLINK, unlink)), ErrorCode::kStale);
  EXPECT_EQ(fs.Lookup(kRoot, "a")->inode(), file.inode());
}

TEST_F(TurnsTest, ANumberIsUsedOnce) {
  ASSERT_EQ(Send(Mkdir(1, kRoot, "a", next_inode)).get(), ErrorCode::kOk);
  EXPECT_EQ(Send(Mkdir(2, kRoot, "b", next_inode)).get(), ErrorCode::kExists);
  EXPECT_EQ(Send(Mkdir(3, kRoot, "c", next_inode + (1ull << 30))).get(), ErrorCode::kInvalidArgument)
      << "never reserved";
  EXPECT_EQ(Send(Mkdir(4, kRoot, "d", 12)).get(), ErrorCode::kInvalidArgument);
}

TEST_F(TurnsTest, OnlyWhatWasMeantIsRemovedOrMoved) {
  uint64_t file = fs.Create(kRoot, "file")->inode(), other = fs.Create(kRoot, "other")->inode();
  auto unlink = fs.Named<pb::UnlinkRequest>(kRoot, "file");
  unlink.set_inode(other);
  EXPECT_EQ(CodeOf(fs.Do<pb::UnlinkResponse>(pb::UNLINK, unlink)), ErrorCode::kStale);
  auto rename = fs.Named<pb::RenameRequest>(kRoot, "file");
  rename.set_new_parent(kRoot);
  rename.set_new_name("other");
  rename.set_inode(file);
  EXPECT_EQ(CodeOf(fs.Do<pb::RenameResponse>(pb::RENAME, rename)), ErrorCode::kStale) << "something is there";
  rename.set_replaced(other);
  EXPECT_EQ(CodeOf(fs.Do<pb::RenameResponse>(pb::RENAME, rename)), ErrorCode::kOk);
}

}  // namespace
}  // namespace shoal::meta
