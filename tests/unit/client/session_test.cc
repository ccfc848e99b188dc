// Tests a client's session against a fake metaserver: retries, resuming after a lost connection, and which requests may
// delay others.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/falloc.h>

#include "tests/support/eventually.h"
#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

using std::chrono::steady_clock;

Task<void> MakeDirectory(FakeCluster* c) {
  static constexpr std::string_view kName = "d";
  Result<Attr> made = co_await c->engine->Mkdir(c->cred, kRootInode, kName, 0755);
  EXPECT_TRUE(made);
}

TEST(ClientSession, ARetryHasTheSameSlotAndSequence) {
  FakeCluster c;
  c.Start();
  std::vector<pb::Caller> callers;
  c.meta.SetHook(pb::MKDIR, [&](Request& request) {
    pb::MkdirRequest message;
    EXPECT_TRUE(request.Parse(message));
    callers.push_back(message.caller());
    if (callers.size() > 2) return false;
    request.connection()->Close(Error{ErrorCode::kUnavailable, "the test says so"});
    return true;
  });
  Result<Attr> made = c.Run(c.engine->Mkdir(c.cred, kRootInode, "d", 0755));
  ASSERT_TRUE(made) << ToString(made.error());
  ASSERT_EQ(callers.size(), 3u);
  for (const pb::Caller& caller : callers) {
    EXPECT_EQ(caller.slot(), callers[0].slot());
    EXPECT_EQ(caller.sequence(), callers[0].sequence());
    EXPECT_EQ(caller.session(), callers[0].session());
    EXPECT_GT(caller.sequence(), 0u);
  }
  ASSERT_EQ(c.meta.sessions.size(), 3u);
  EXPECT_EQ(c.meta.sessions[0].session(), 0u);
  EXPECT_EQ(c.meta.sessions[1].session(), callers[0].session());
  EXPECT_EQ(c.meta.sessions[1].client_uuid(), c.meta.sessions[0].client_uuid());
}

TEST(ClientSession, AResumeNamesACreationWithoutAnAnswer) {
  FakeCluster c;
  c.Start();
  pb::CreateRequest first;
  c.meta.SetHook(pb::CREATE, [&](Request& request) {
    if (first.has_caller()) return false;
    EXPECT_TRUE(request.Parse(first));
    request.connection()->Close(Error{ErrorCode::kUnavailable, "the test says so"});
    return true;
  });
  EXPECT_TRUE(c.Run(c.engine->Release(c.Create(O_RDWR))));
  ASSERT_EQ(c.meta.sessions.size(), 2u);
  ASSERT_EQ(c.meta.sessions[1].opening_size(), 1);
  EXPECT_EQ(c.meta.sessions[1].opening(0).slot(), first.caller().slot());
  EXPECT_EQ(c.meta.sessions[1].opening(0).sequence(), first.caller().sequence());
}

TEST(ClientSession, AResumeTellsOpenInodesAndLocks) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  LockRange range;
  range.start = 10;
  range.end = 19;
  range.exclusive = true;
  ASSERT_TRUE(c.Run(c.engine->SetLock(c.cred, file->inode(), 5, false, range, 0)));
  bool once = true;
  c.meta.SetHook(pb::MKDIR, [&](Request& request) {
    if (!std::exchange(once, false)) return false;
    request.connection()->Close(Error{ErrorCode::kUnavailable, "the test says so"});
    return true;
  });
  ASSERT_TRUE(c.Run(c.engine->Mkdir(c.cred, kRootInode, "d", 0755)));
  ASSERT_EQ(c.meta.sessions.size(), 2u);
  const pb::OpenSessionRequest& resume = c.meta.sessions[1];
  ASSERT_EQ(resume.open_inodes_size(), 1);
  EXPECT_EQ(resume.open_inodes(0), file->inode().value);
  ASSERT_EQ(resume.locks_size(), 1);
  EXPECT_EQ(resume.locks(0).range().start(), 10u);
  EXPECT_TRUE(resume.locks(0).range().exclusive());
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// A client that reconnects during a recall must list the lease as still held, because its write is not committed yet.
// Otherwise a new metaserver would show other clients the file without that write.
TEST(ClientSession, ALeaseThatIsBeingGivenUpIsStillHeld) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "hello"));
  std::shared_ptr<Connection> connection;
  c.meta.SetHook(pb::GET_ATTR, [&](Request& request) {
    connection = request.connection();
    return false;
  });
  ASSERT_TRUE(c.Run(c.engine->GetAttr(c.cred, kRootInode)));
  c.meta.SetHook(pb::COMMIT_WRITE, [once = true](Request& request) mutable {
    if (!std::exchange(once, false)) return false;
    request.connection()->Close(Error{ErrorCode::kUnavailable, "the test says so"});
    return true;
  });
  pb::RecallLeasesRequest recall;
  recall.add_leases()->set_inode(file->inode().value);
  recall.mutable_leases(0)->set_keep_shared(true);
  c.server_loop.Sync([&] { (void)connection->Call(pb::RECALL_LEASES, recall, Payload(), 10s); });
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  ASSERT_EQ(c.meta.sessions.size(), 2u);
  const auto& exclusive = c.meta.sessions[1].exclusive();
  EXPECT_NE(std::ranges::find(exclusive, file->inode().value), exclusive.end());
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// The client's copy of a process's credentials can be outdated, for example after exec or setgroups. So a refused
// request is sent once more if the credentials have changed.
TEST(ClientSession, WhatIsRefusedIsAskedOnceMoreIfTheCallerHasChanged) {
  FakeCluster c;
  auto now = std::make_shared<Cred>();
  now->groups = {7};
  now->privileges = std::make_shared<Privileges>(Privileges{.capabilities = 2});
  int renewals = 0;
  c.client_loop.Sync([&] { c.engine = std::make_unique<Engine>(c.client_loop, c.options, c.metrics); });
  const auto answer = [](std::shared_ptr<const Cred> cred) -> Task<std::shared_ptr<const Cred>> { co_return cred; };
  c.engine->OnRefused([&](const Cred& refused) {
    ++renewals;
    return answer(refused.groups.empty() ? now : nullptr);
  });
  ASSERT_TRUE(c.Run(c.engine->Start()));
  std::vector<pb::Caller> callers;
  c.meta.SetHook(pb::MKDIR, [&](Request& request) {
    pb::MkdirRequest message;
    EXPECT_TRUE(request.Parse(message));
    callers.push_back(message.caller());
    if (message.name() == "may" && message.caller().capabilities() == 2) return false;
    request.AnswerError({ErrorCode::kAccessDenied, ""});
    return true;
  });
  EXPECT_TRUE(c.Run(c.engine->Mkdir(c.cred, kRootInode, "may", 0755)));
  ASSERT_EQ(callers.size(), 2u);
  EXPECT_EQ(callers[1].groups_size(), 1);
  EXPECT_NE(callers[1].sequence(), callers[0].sequence()) << "it is another request";
  Result<Attr> refused = c.Run(c.engine->Mkdir(*now, kRootInode, "may not", 0755));
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kAccessDenied);
  EXPECT_EQ(callers.size(), 3u);
  EXPECT_EQ(renewals, 2);
}

TEST(ClientSession, AnAbsentMetaserverIsATimeout) {
  FakeCluster c;
  c.options.timeout = 300ms;
  c.Start();
  c.meta.Stop();
  auto start = steady_clock::now();
  Result<Attr> made = c.Run(c.engine->Mkdir(c.cred, kRootInode, "d", 0755));
  ASSERT_FALSE(made);
  EXPECT_EQ(made.error().code, ErrorCode::kTimeout);
  TIMED(EXPECT_LT(steady_clock::now() - start, 5s));
}

// A request that the metaserver leaves unanswered must neither close the connection nor delay later requests.
TEST(ClientSession, ARequestWithoutAnAnswerHoldsUpNobody) {
  FakeCluster c;
  c.options.timeout = 1s;
  c.Start();
  uint32_t stuck_slot = 0, next_slot = 0;
  auto slot_of = [](Request& request) {
    pb::MkdirRequest message;
    EXPECT_TRUE(request.Parse(message));
    return message.caller().slot();
  };
  c.meta.SetHook(pb::MKDIR, [&](Request& request) {
    stuck_slot = slot_of(request);
    return c.Hold()(request);
  });
  auto stuck = c.Begin(c.engine->Mkdir(c.cred, kRootInode, "stuck", 0755));
  while (stuck.wait_for(100ms) != std::future_status::ready) EXPECT_TRUE(c.Run(c.engine->GetAttr(c.cred, kRootInode)));
  EXPECT_EQ(stuck.get().error().code, ErrorCode::kTimeout);
  c.meta.SetHook(pb::MKDIR, [&](Request& request) {
    next_slot = slot_of(request);
    return false;
  });
  EXPECT_TRUE(c.Run(c.engine->Mkdir(c.cred, kRootInode, "next", 0755)));
  EXPECT_NE(next_slot, stuck_slot);
  EXPECT_EQ(c.meta.sessions.size(), 1u);
}

// The connection is lost while the client replays changes that the metaserver lost, between two HAND_IN messages. On
// reconnecting, the client must report that it still has those changes, and replay them again.
TEST(ClientSession, AHandInThatWasCutOffIsDoneAgain) {
  FakeCluster c;
  c.Start();
  c.meta.SetHook(pb::MKDIR, [txn = uint64_t{10}](Request& request) mutable {
    pb::AttrResponse large;  // so large that each replayed MKDIR needs its own message
    large.set_recipe(std::string(1 << 20, 'r'));
    request.Answer(large, {}, TxnId(++txn));
    return true;
  });
  for (const char* name : {"a", "b"}) ASSERT_TRUE(c.Run(c.engine->Mkdir(c.cred, kRootInode, name, 0755)));
  std::vector<uint64_t> kept, handed_in;
  c.meta.SetHook(pb::OPEN_SESSION, [&](Request& request) {
    pb::OpenSessionRequest message;
    EXPECT_TRUE(request.Parse(message));
    kept.push_back(message.kept_txn());
    pb::OpenSessionResponse response;
    response.set_session(message.session());
    response.set_resumed(true);
    response.set_slots(8);
    response.set_hand_in_above(10);
    response.set_hand_in_below(100);
    request.Answer(response);
    return true;
  });
  c.meta.SetHook(pb::HAND_IN, [&](Request& request) {
    pb::HandInRequest message;
    EXPECT_TRUE(request.Parse(message));
    for (const pb::HandedIn& done : message.done()) handed_in.push_back(done.txn());
    if (handed_in.size() == 2) {
      request.connection()->Close(Error{ErrorCode::kUnavailable, "the test says so"});
    } else {
      request.Answer(pb::HandInResponse(), {}, TxnId(200 + handed_in.size()));
    }
    return true;
  });
  c.server_loop.Sync([&] { c.meta.client.lock()->Close(Error{ErrorCode::kUnavailable, "the test says so"}); });
  while (c.meta.Count(pb::HAND_IN) < 4) ASSERT_TRUE(c.Run(c.engine->GetAttr(c.cred, kRootInode)));
  c.server_loop.Sync([&] {
    EXPECT_EQ(kept, (std::vector<uint64_t>{12, 12}));
    EXPECT_EQ(handed_in, (std::vector<uint64_t>{11, 12, 11, 12}));
  });
}

// Ordinary requests must not use up all of the session's request slots. They may be waiting for a lease that is
// released only after this client has flushed its writes, and the flush needs a slot too.
TEST(ClientSession, RequestsThatWaitLeaveSlotsForWritingOut) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 64 << 20, "abc"));
  c.meta.SetHook(pb::MKDIR, c.Hold());
  TaskGroup waiting(c.client_loop);
  c.client_loop.Sync([&] {
    for (int i = 0; i < 10; ++i) waiting.Spawn(MakeDirectory(&c));
  });
  EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
  c.meta.SetHook(pb::MKDIR, nullptr);
  c.server_loop.Sync([&] {
    for (auto& request : c.held) request->Answer(pb::AttrResponse());
  });
  c.Run(waiting.Join());
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// If a truncation's outcome is unknown when the session ends, the client must not repeat it, because another client may
// have written to the file since.
TEST(ClientSession, ATruncationThatMayHaveBeenDoneIsNotRepeatedInAnotherSession) {
  for (bool unsure : {true, false}) {
    FakeCluster c;
    c.Start();
    c.server_loop.Sync([&] { c.meta.forget_sessions = true; });
    int asked = 0;
    c.meta.SetHook(pb::SET_ATTR, [&](Request& request) {
      if (++asked > 1) return false;
      if (unsure) {
        request.connection()->Close(Error{ErrorCode::kUnavailable, "the test says so"});
      } else {
        request.AnswerError(Error{ErrorCode::kSessionEnded, "gone"});
      }
      return true;
    });
    AttrChange change;
    change.size = 0;
    Result<Attr> cut = c.Run(c.engine->SetAttr(c.cred, InodeId(5), change));
    EXPECT_EQ(cut.has_value(), !unsure);
    EXPECT_EQ(asked, unsure ? 1 : 2);
  }
}

}  // namespace
}  // namespace shoal::client
