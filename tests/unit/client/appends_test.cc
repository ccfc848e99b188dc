// Tests that an appended record becomes part of the file either completely and exactly once, or not at all, whatever
// fails meanwhile. These tests use fake servers; tests/cluster/failures/appends_test.cc uses real ones and kills
// processes.
#include <fcntl.h>

#include <future>

#include "tests/support/eventually.h"
#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

constexpr uint64_t kMiB = 1 << 20;

// Runs a client against fake servers, with an open file of 1000 bytes.
class ClientAppends : public ::testing::Test {
 protected:
  void SetUp() override {
    c.options.gather_age = 50ms;
    c.options.write_try = 60s;
    c.Start();
    file = c.Create(O_RDWR);
    ASSERT_EQ(Append(1000), 0u);
  }
  void TearDown() override { EXPECT_TRUE(c.Run(c.engine->Release(std::move(file)))); }

  Task<Result<uint64_t>> Appending(size_t size) {
    return c.engine->Append(*file, Buffer::CopyOf(std::string(size, 'x')));
  }
  Result<uint64_t> Append(size_t size) { return c.Run(Appending(size)); }
  uint64_t SizeHere() { return c.Run(c.engine->GetAttr(c.cred, file->inode()))->size; }
  uint64_t SizeAtMeta() {
    uint64_t size = 0;
    c.server_loop.Sync([&] { size = c.meta.attrs[file->inode().value].size(); });
    return size;
  }

  // Makes the first chunkserver answer the next `answered` writes, and leave all later ones unanswered until Answer is
  // called.
  void HoldWritesAfter(int answered) {
    c.chunk[0]->SetHook(pb::WRITE_CHUNK, [hold = c.Hold(), answered](Request& request) mutable {
      return answered-- > 0 ? false : hold(request);
    });
  }
  void AwaitHeld() {
    const bool held = test::Eventually([&] {
      size_t count = 0;
      c.server_loop.Sync([&] { count = c.held.size(); });
      return count > 0;
    });
    ASSERT_TRUE(held);
  }
  void Answer(FakeServer::Hook then = nullptr) {
    c.chunk[0]->SetHook(pb::WRITE_CHUNK, std::move(then));
    c.server_loop.Sync([&] {
      for (auto& request : c.held) request->AnswerError({ErrorCode::kOverloaded, "send it again"});
      c.held.clear();
    });
  }
  static Task<void> AppendInto(Task<Result<uint64_t>> appending, Result<uint64_t>* begin) {
    *begin = co_await appending;
  }
  // Appends a record of each size concurrently, so that the first is in flight when the others start. Returns their
  // offsets. The hook `then`, if given, handles the chunkserver's writes once all have started.
  std::vector<Result<uint64_t>> AppendAtOnce(std::vector<size_t> sizes, FakeServer::Hook then = nullptr) {
    HoldWritesAfter(0);
    std::vector<Result<uint64_t>> begins(sizes.size(), uint64_t{0});
    TaskGroup group(c.client_loop);
    c.client_loop.Sync([&] {
      for (size_t i = 0; i < sizes.size(); ++i) group.Spawn(AppendInto(Appending(sizes[i]), &begins[i]));
    });
    AwaitHeld();
    Answer(std::move(then));
    c.Run(group.Join());
    return begins;
  }
  // Makes the fake metaserver end the client's session, so that the client loses its lease on the file and opens a new
  // session.
  void LoseSession() {
    c.server_loop.Sync([&] { c.meta.forget_sessions = true; });
    c.meta.SetHook(pb::GET_ATTR, [ended = false](Request& request) mutable {
      if (std::exchange(ended, true)) return false;
      request.AnswerError({ErrorCode::kSessionEnded, "the test says so"});
      return true;
    });
    ASSERT_TRUE(c.Run(c.engine->GetAttr(c.cred, kRootInode)));
    c.server_loop.Sync([&] { c.meta.forget_sessions = false; });
  }

  FakeCluster c;
  HandlePtr file;
};

TEST_F(ClientAppends, NobodySeesAPartOfOne) {
  const uint64_t whole = 1000 + 4 * kMiB;
  std::atomic<int> parts = 0;
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    pb::CommitWriteRequest commit;
    if (request.Parse(commit) && commit.end() > 1000 && commit.end() < whole) ++parts;
    return false;
  });
  HoldWritesAfter(1);
  std::future<Result<uint64_t>> appended = c.Begin(Appending(4 * kMiB));
  AwaitHeld();
  EXPECT_EQ(SizeHere(), 1000u);
  EXPECT_EQ(c.Read(*file, 0, 5000).size(), 1000u);
  std::future<Status> synced = c.Begin(c.engine->Fsync(*file, false));
  // The client for which the lease is recalled may append next. So the recall must not complete until this append is
  // committed.
  std::future<uint64_t> recalled = std::async(std::launch::async, [&] {
    c.Recall(file->inode());
    return SizeAtMeta();
  });
  Answer();
  EXPECT_EQ(appended.get(), 1000u);
  EXPECT_EQ(recalled.get(), whole);
  EXPECT_TRUE(synced.get());
  EXPECT_EQ(SizeHere(), whole);
  EXPECT_EQ(Append(1), whole);
  EXPECT_EQ(parts, 0);
}

TEST_F(ClientAppends, OneThatFindsNoRoomTakesNothingAlong) {
  ASSERT_TRUE(c.Write(*file, 500, std::string(1500, 'b')));  // stays in the client's write buffer
  c.meta.SetHook(pb::REPORT_REPLICA, [](Request& request) {
    request.AnswerError({ErrorCode::kNoSpace, "full"});
    return true;
  });
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [answered = 3](Request& request) mutable {
    if (answered-- > 0) return false;
    request.AnswerError({ErrorCode::kNoSpace, "full"});
    return true;
  });
  // The failed append leaves some of its bytes beyond the end of the file. The client must report that to the
  // metaserver (the commit's `torn` flag) before anybody writes there.
  bool torn = false;
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    pb::CommitWriteRequest commit;
    if (request.Parse(commit)) {
      for (const pb::WrittenChunk& chunk : commit.chunks()) torn |= chunk.torn() && chunk.chunk() != 0;
    }
    return false;
  });
  const Result<uint64_t> full = Append(6 * kMiB);
  ASSERT_FALSE(full);
  EXPECT_EQ(full.error().code, ErrorCode::kNoSpace);
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, nullptr);
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false))) << "who appended was told";
  EXPECT_EQ(SizeHere(), 2000u);
  EXPECT_EQ(SizeAtMeta(), 2000u);
  EXPECT_EQ(c.Read(*file, 0, 5000), std::string(500, 'x') + std::string(1500, 'b'));
  c.server_loop.Sync([&] { EXPECT_TRUE(torn); });
  EXPECT_EQ(Append(7), 2000u);
  EXPECT_EQ(SizeAtMeta(), 2007u);
  c.meta.SetHook(pb::COMMIT_WRITE, nullptr);
}

TEST_F(ClientAppends, OneBehindAWriteThatIsLostIsNotMade) {
  ASSERT_TRUE(c.Write(*file, 500, std::string(1500, 'b')));
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [answered = false](Request& request) mutable {
    if (std::exchange(answered, true)) return false;
    request.AnswerError({ErrorCode::kInvalidArgument, "the test says so"});
    return true;
  });
  EXPECT_FALSE(Append(7)) << "where the file ends depends on it";
  EXPECT_EQ(SizeAtMeta(), 1000u);
  EXPECT_FALSE(c.Run(c.engine->Fsync(*file, false)));
  EXPECT_EQ(Append(7), 1000u);
}

TEST_F(ClientAppends, WithoutItsLeaseItIsWrittenAnew) {
  for (const bool changed : {false, true}) {
    SCOPED_TRACE(changed);
    const uint64_t before = SizeAtMeta();
    HoldWritesAfter(0);
    std::future<Result<uint64_t>> appended = c.Begin(Appending(100));
    AwaitHeld();
    c.server_loop.Sync([&] {  // if `changed`, simulate an append by another client
      pb::Attr& attr = c.meta.attrs[file->inode().value];
      if (changed) attr.set_size(before + 500);
      if (changed) attr.set_change(attr.change() + 1);
    });
    LoseSession();
    Answer();
    const uint64_t begin = before + (changed ? 500 : 0);
    EXPECT_EQ(appended.get(), begin);
    EXPECT_EQ(SizeAtMeta(), begin + 100);
    EXPECT_EQ(c.Read(*file, begin, 200), std::string(100, 'x'));
  }
}

// The session ends before the append's commit is answered. The client must work out whether the commit was executed,
// and repeat it only if not. If the file has changed further, it can't tell, and must return kTimeout.
TEST_F(ClientAppends, WhetherOneWasMadeIsFoundOut) {
  enum Made { kNot, kYes, kYesAndMore };
  for (const Made made : {kNot, kYes, kYesAndMore}) {
    SCOPED_TRACE(made);
    const uint64_t before = SizeAtMeta();
    int commits = 0;
    c.meta.SetHook(pb::COMMIT_WRITE, [&, ended = false](Request& request) mutable {
      pb::CommitWriteRequest commit;
      if (!request.Parse(commit) || commit.end() == 0) return false;
      ++commits;
      if (std::exchange(ended, true)) return false;
      pb::Attr& attr = c.meta.attrs[commit.inode()];
      if (made != kNot) FakeMeta::Commit(attr, commit);
      if (made == kYesAndMore) attr.set_change(attr.change() + 1);
      c.meta.forget_sessions = true;
      request.AnswerError({ErrorCode::kSessionEnded, "the test says so"});
      return true;
    });
    const Result<uint64_t> appended = Append(100);
    if (made == kYesAndMore) {
      ASSERT_FALSE(appended);
      EXPECT_EQ(appended.error().code, ErrorCode::kTimeout);
    } else {
      EXPECT_EQ(appended, before);
    }
    c.server_loop.Sync([&] {
      c.meta.forget_sessions = false;
      EXPECT_EQ(commits, made == kNot ? 2 : 1);
    });
    c.meta.SetHook(pb::COMMIT_WRITE, nullptr);
    EXPECT_EQ(SizeAtMeta(), before + 100);
    EXPECT_EQ(Append(10), before + 100);
  }
}

TEST_F(ClientAppends, AfterAnotherAnswerItMayBeThere) {
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    pb::CommitWriteRequest commit;
    if (!request.Parse(commit) || commit.end() == 0) return false;
    FakeMeta::Commit(c.meta.attrs[commit.inode()], commit);
    // As a retry might get after the first try succeeded.
    request.AnswerError({ErrorCode::kReadOnly, "the test says so"});
    return true;
  });
  const Result<uint64_t> appended = Append(100);
  ASSERT_FALSE(appended);
  EXPECT_EQ(appended.error().code, ErrorCode::kTimeout);
  EXPECT_NE(appended.error().message.find("the test says so"), std::string::npos);
  c.meta.SetHook(pb::COMMIT_WRITE, nullptr);
  EXPECT_EQ(SizeHere(), 1100u);
  EXPECT_EQ(Append(10), 1100u);
}

TEST_F(ClientAppends, WhatIsLeftOfOneIsToldUntilItIsHeard) {
  std::atomic<int> told = 0;
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    pb::CommitWriteRequest commit;
    if (!request.Parse(commit) || commit.chunks_size() == 0 || !commit.chunks(0).torn()) return false;
    if (++told > 1) return false;
    request.AnswerError({ErrorCode::kChainFailed, "the test says so"});
    return true;
  });
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [](Request& request) {
    request.AnswerError({ErrorCode::kInvalidArgument, "the test says so"});
    return true;
  });
  EXPECT_FALSE(Append(100));
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, nullptr);
  EXPECT_TRUE(test::Eventually([&] { return told > 1; }));
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false))) << "the append itself has reported its failure";
  EXPECT_EQ(Append(10), 1000u);
  c.meta.SetHook(pb::COMMIT_WRITE, nullptr);
}

// The file's change counter rises during the append, as if another thread of the same client had called chmod. The
// append must succeed without being written again.
TEST_F(ClientAppends, AnotherChangeOfThisClientDoesNotMatter) {
  c.meta.SetHook(pb::COMMIT_WRITE, [&, changed = false](Request& request) mutable {
    pb::CommitWriteRequest commit;
    if (!request.Parse(commit) || std::exchange(changed, true)) return false;
    pb::Attr& attr = c.meta.attrs[commit.inode()];
    attr.set_change(attr.change() + 1);
    return false;
  });
  const int writes = c.chunk[0]->Count(pb::WRITE_CHUNK);
  EXPECT_EQ(Append(100), 1000u);
  EXPECT_EQ(SizeAtMeta(), 1100u);
  EXPECT_EQ(c.chunk[0]->Count(pb::WRITE_CHUNK), writes + 1);
  c.meta.SetHook(pb::COMMIT_WRITE, nullptr);
}

// Appends that start while another is in flight are sent together, so 21 concurrent appends need only two commits.
TEST_F(ClientAppends, ThreadsAppendTogether) {
  const int commits = c.meta.Count(pb::COMMIT_WRITE);
  const std::vector<Result<uint64_t>> begins = AppendAtOnce(std::vector<size_t>(21, 100));
  for (uint64_t i = 0; i < begins.size(); ++i) EXPECT_EQ(begins[i], 1000 + 100 * i);
  EXPECT_EQ(SizeAtMeta(), 3100u);
  EXPECT_EQ(c.meta.Count(pb::COMMIT_WRITE) - commits, 2);
  EXPECT_EQ(c.Read(*file, 0, 5000), std::string(3100, 'x'));
}

TEST_F(ClientAppends, OneThatIsTooLargeFailsAlone) {
  c.meta.SetHook(pb::REPORT_REPLICA, [](Request& request) {
    request.AnswerError({ErrorCode::kNoSpace, "full"});
    return true;
  });
  const std::vector<Result<uint64_t>> begins = AppendAtOnce({100, 200, 2 * kMiB, 300}, [](Request& request) {
    if (request.payload().size() < 1000) return false;
    request.AnswerError({ErrorCode::kNoSpace, "full"});
    return true;
  });
  EXPECT_EQ(begins[0], 1000u);
  EXPECT_EQ(begins[1], 1100u);
  EXPECT_FALSE(begins[2]);
  EXPECT_EQ(begins[3], 1300u);
  EXPECT_EQ(SizeAtMeta(), 1600u);
}

}  // namespace
}  // namespace shoal::client
