// Tests a client that loses its leases while it still has writes to send. It must not overwrite what other clients have
// changed since.
#include <fcntl.h>
#include <gtest/gtest.h>

#include "tests/support/eventually.h"
#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

TEST(LostLease, AfterALossOnlyWhatWasWrittenBeforeItIsGivenUp) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  ASSERT_TRUE(c.Write(*file, 0, "old"));
  c.meta.SetHook(pb::GRANT_WRITE, [](Request& request) {
    pb::GrantWriteRequest message;
    EXPECT_TRUE(request.Parse(message));
    if (message.expected_change() == 0) return false;
    request.AnswerError(Error{ErrorCode::kStale, "others have changed it"});
    return true;
  });
  c.server_loop.Sync([&] { c.meta.forget_sessions = true; });
  c.meta.SetHook(pb::GET_ATTR, AnswerError(ErrorCode::kSessionEnded, 1));
  ASSERT_TRUE(c.Run(c.engine->GetAttr(c.cred, kRootInode)));
  EXPECT_FALSE(c.Run(c.engine->Flush(*file)));
  ASSERT_TRUE(c.Write(*file, 0, "new"));
  EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  EXPECT_EQ(c.store.begin()->second, "new");
}

// A client stops trusting its lease when the metaserver is silent, but must still list it as held when it reconnects.
// Otherwise a new primary would let other clients change the file, and the writes buffered under the lease would be
// discarded.
TEST(LostLease, OneThatWasGivenUpForSilenceIsClaimedFromTheNextPrimary) {
  FakeCluster c;
  c.meta.SetHook(pb::OPEN_SESSION, [&c](Request& request) {
    pb::OpenSessionRequest& message = c.meta.sessions.emplace_back();
    EXPECT_TRUE(request.Parse(message));
    c.meta.client = request.connection();
    pb::OpenSessionResponse response;
    response.set_session(7);
    response.set_resumed(message.session() != 0);
    response.set_slots(8);
    response.set_standbys(true);
    request.Answer(response);
    return true;
  });
  c.meta.SetHook(pb::KEEP_ALIVE, c.Hold());
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  const InodeId inode(c.meta.names.at("f"));
  const auto claimed_next = [&] {
    const int before = c.meta.Count(pb::OPEN_SESSION);
    c.server_loop.Sync([&] { c.meta.client.lock()->Close({ErrorCode::kUnavailable, "as the test says"}); });
    EXPECT_TRUE(test::Eventually([&] { return c.meta.Count(pb::OPEN_SESSION) > before; }));
    return std::ranges::count(c.meta.sessions.back().exclusive(), inode.value) > 0;
  };
  // Detect when the client stops trusting its lease: GetAttr succeeds from the cache until then, and afterwards gets
  // this error.
  c.meta.SetHook(pb::GET_ATTR, AnswerError(ErrorCode::kAccessDenied));
  const auto created = std::chrono::steady_clock::now();
  ASSERT_TRUE(test::Eventually([&] { return !c.Run(c.engine->GetAttr(c.cred, inode)); }));
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - created, 10s * test::kSlowness));
  EXPECT_TRUE(claimed_next());
  c.Recall(inode);
  EXPECT_FALSE(claimed_next());
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// Answers OPEN_SESSION by resuming the session, but reporting that its leases are lost.
bool ResumeWithoutLeases(Request& request) {
  pb::OpenSessionRequest message;
  EXPECT_TRUE(request.Parse(message));
  pb::OpenSessionResponse response;
  response.set_session(message.session());
  response.set_resumed(true);
  response.set_leases_lost(true);
  response.set_timeout_ms(30000);
  response.set_slots(8);
  response.set_cluster_uuid("test");
  request.Answer(response);
  return true;
}

// Makes the fake metaserver close the connection instead of answering the first `method` request. When the client
// reconnects, its leases are lost and all files appear changed by another client.
void LoseLeasesDuring(FakeCluster& c, pb::Method method) {
  c.meta.SetHook(pb::OPEN_SESSION, ResumeWithoutLeases);
  c.meta.SetHook(method, [&c, first = true](Request& request) mutable {
    if (!std::exchange(first, false)) return false;
    for (auto& [inode, attr] : c.meta.attrs) attr.set_change(attr.change() + 10);
    request.connection()->Close(Error{ErrorCode::kUnavailable, "as the test says"});
    return true;
  });
}

TEST(LostLease, AGrantThatALossOvertookIsNotUsed) {
  for (pb::Method method : {pb::GRANT_WRITE, pb::REPORT_REPLICA}) {
    FakeCluster c;
    c.Start();
    HandlePtr file = c.Create(O_RDWR);
    LoseLeasesDuring(c, method);
    const bool reports = method == pb::REPORT_REPLICA;
    if (reports) c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kChainFailed, 1));
    ASSERT_TRUE(c.Write(*file, reports ? 0 : kChunkSize, "old"));
    EXPECT_FALSE(c.Run(c.engine->Flush(*file)));
    EXPECT_TRUE(c.store.empty()) << pb::Method_Name(method);
    EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  }
}

// Reporting a failed replica while syncing a closed file also gives the client permission to write the chunk (a grant).
// The next write must ask for a new grant, because a snapshot taken meanwhile would not have paused this client's
// writes.
TEST(LostLease, AGrantFromTheSyncOfAClosedFileIsNotUsed) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  const InodeId inode = file->inode();
  ASSERT_TRUE(c.Write(*file, 0, "old"));
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  c.chunk[0]->SetHook(pb::SYNC_CHUNK, AnswerError(ErrorCode::kIo, 1));
  c.meta.SetHook(pb::REPORT_REPLICA, c.Hold());
  auto synced = c.Begin(c.engine->SyncOwn(20s));
  ASSERT_TRUE(test::Eventually([&] { return c.meta.Count(pb::REPORT_REPLICA) == 1; }));
  Result<Opened> again = c.Run(c.engine->Open(c.cred, inode, O_RDWR));
  ASSERT_TRUE(again);
  c.server_loop.Sync([&] {
    pb::ReportReplicaResponse response;
    *response.mutable_extent() = c.meta.GrantOf(inode.value, 0);
    c.held.front()->Answer(response);
    c.held.clear();
  });
  EXPECT_TRUE(synced.get());
  const int grants = c.meta.Count(pb::GRANT_WRITE);
  ASSERT_TRUE(c.Write(*again->handle, 0, "new"));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(again->handle))));
  EXPECT_EQ(c.meta.Count(pb::GRANT_WRITE), grants + 1);
}

TEST(LostLease, ACommitThatALossOvertookIsComparedWithWhatOthersHaveChanged) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  LoseLeasesDuring(c, pb::COMMIT_WRITE);
  ASSERT_TRUE(c.Write(*file, 0, "old"));
  EXPECT_FALSE(c.Run(c.engine->Flush(*file)));
  c.server_loop.Sync([&] { EXPECT_EQ(c.meta.attrs[file->inode().value].size(), 0u); });
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(LostLease, ACommitThatWaitsForASlotDuringTheLossIsCompared) {
  FakeCluster c;
  c.options.gather_age = 10ms;
  c.Start();
  std::vector<HandlePtr> files;
  for (int i = 0; i < 9; ++i) {  // one more than the session's 8 request slots, so one commit must wait
    files.push_back(c.Create(O_RDWR));
    ASSERT_TRUE(c.Write(*files.back(), 0, "a"));
    ASSERT_TRUE(c.Run(c.engine->Flush(*files.back())));
  }
  c.meta.SetHook(pb::OPEN_SESSION, ResumeWithoutLeases);
  c.meta.SetHook(pb::COMMIT_WRITE, c.Hold());
  for (const HandlePtr& file : files) ASSERT_TRUE(c.Write(*file, 0, "longer"));
  ASSERT_TRUE(test::Eventually([&] {
    size_t held = 0;
    c.server_loop.Sync([&] { held = c.held.size(); });
    return held == 8 && c.engine->dirty_bytes() == 0;
  }));
  c.meta.SetHook(pb::COMMIT_WRITE, nullptr);
  c.server_loop.Sync([&] {
    // Simulate changes to all files by another client.
    for (auto& [inode, attr] : c.meta.attrs) attr.set_change(attr.change() + 10);
    c.meta.client.lock()->Close(Error{ErrorCode::kUnavailable, "as the test says"});
  });
  for (HandlePtr& file : files) {
    EXPECT_FALSE(c.Run(c.engine->Flush(*file)));
    c.server_loop.Sync([&] { EXPECT_EQ(c.meta.attrs[file->inode().value].size(), 1u); });
    EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  }
}

// After the leases are lost, a commit and a GRANT_WRITE request are both in flight, and both expect the same change
// counter. The commit raises the counter, so GRANT_WRITE is refused. The client must recognise its own change and ask
// again.
TEST(LostLease, ACommitOfItsOwnIsNotTakenForAnothersChange) {
  FakeCluster c;
  c.options.gather_age = 10ms;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  std::unique_ptr<Request> grant, commit;
  bool lost = false, done = false;
  auto finish = [&] {
    if (!grant || !commit) return;
    pb::CommitWriteRequest message;
    EXPECT_TRUE(commit->Parse(message));
    pb::CommitWriteResponse response;
    FakeMeta::Commit(c.meta.attrs[message.inode()], message);
    *response.mutable_attr() = c.meta.attrs[message.inode()];
    commit->Answer(response);
    grant->AnswerError({ErrorCode::kStale, "the file has changed"});
    done = true;
  };
  c.meta.SetHook(pb::OPEN_SESSION, ResumeWithoutLeases);
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    if (done) return false;
    commit = std::make_unique<Request>(std::move(request));
    finish();
    return true;
  });
  c.meta.SetHook(pb::GRANT_WRITE, [&](Request& request) {
    pb::GrantWriteRequest message;
    EXPECT_TRUE(request.Parse(message));
    if (!std::exchange(lost, true)) {
      request.connection()->Close(Error{ErrorCode::kUnavailable, "as the test says"});
      commit.reset();  // the client resends the commit after it reconnects
      return true;
    }
    if (done || message.expected_change() == 0) return false;
    grant = std::make_unique<Request>(std::move(request));
    finish();
    return true;
  });
  ASSERT_TRUE(c.Write(*file, 0, "a"));
  ASSERT_TRUE(test::Eventually([&] { return c.meta.Count(pb::COMMIT_WRITE) > 0; }));
  ASSERT_TRUE(c.Write(*file, kChunkSize, "b"));
  EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
  EXPECT_TRUE(done);
  EXPECT_EQ(c.store.size(), 2u);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  c.server_loop.Sync([&] {
    grant.reset();
    commit.reset();
  });
}

}  // namespace
}  // namespace shoal::client
