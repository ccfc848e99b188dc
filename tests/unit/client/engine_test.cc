// The engine against scripted servers.
#include <fcntl.h>
#include <gtest/gtest.h>

#include "tests/support/eventually.h"
#include "tests/unit/client/fakes.h"

namespace shoal::client {
namespace {

using std::chrono::steady_clock;

std::string Pattern(size_t size, int seed) {
  std::string bytes(size, 0);
  for (size_t i = 0; i < size; ++i)
    bytes[i] = static_cast<char>((i * 131 + i / 4096 + static_cast<size_t>(seed)) % 251);
  return bytes;
}

// The closed file has one chunk: who opens it and calls fsync has all replicas sync that.
void ExpectToldToSync(FakeCluster& c, InodeId inode) {
  Result<Opened> again = c.Run(c.engine->Open(c.cred, inode, O_RDONLY));
  ASSERT_TRUE(again);
  ASSERT_TRUE(c.Run(c.engine->Fsync(*again->handle, false)));
  for (auto& chunk : c.chunk) EXPECT_EQ(chunk->Count(pb::SYNC_CHUNK), 1);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(again->handle))));
}

TEST(ClientData, ASmallFileTakesFewMessages) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_WRONLY);
  ASSERT_TRUE(c.Write(*file, 0, "hello"));
  InodeId inode = file->inode();
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  EXPECT_EQ(c.meta.Count(pb::CREATE), 1);
  EXPECT_EQ(c.meta.Count(pb::GRANT_WRITE), 0);
  EXPECT_EQ(c.meta.Count(pb::COMMIT_WRITE), 1);
  EXPECT_EQ(c.meta.Count(pb::GET_EXTENTS) + c.meta.Count(pb::GET_ATTR) + c.meta.Count(pb::FSYNC), 0);
  int writes = 0;
  for (auto& chunk : c.chunk) writes += chunk->Count(pb::WRITE_CHUNK);
  EXPECT_EQ(writes, 1);
  EXPECT_EQ(c.store[inode.value * 1000 + 1], "hello");
}

TEST(ClientData, AReadIsHedged) {
  FakeCluster c;
  c.Start();
  std::string data = Pattern(100'000, 1);
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, data));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  for (size_t frozen = 0; frozen < 2; ++frozen) c.chunk[frozen]->SetHook(pb::READ_CHUNK, c.Hold());
  auto start = steady_clock::now();
  EXPECT_EQ(c.Read(*file, 5000, 50'000), data.substr(5000, 50'000));
  TIMED(EXPECT_LT(steady_clock::now() - start, 2s));
  // They are avoided now.
  start = steady_clock::now();
  EXPECT_EQ(c.Read(*file, 0, data.size()), data);
  TIMED(EXPECT_LT(steady_clock::now() - start, 350ms));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, ASmallFileIsReadFromWhomLeastIsAwaited) {
  FakeCluster c;
  c.options.hedge_after = 60s;
  c.Start();
  const std::string data = Pattern(24'000, 1);
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, data));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  for (const auto& chunk : c.chunk) chunk->SetHook(pb::READ_CHUNK, c.Hold());
  std::vector<std::future<Result<Payload>>> reads;
  const auto asked = [&] {
    size_t all = 0;
    c.server_loop.Sync([&] { all = c.held.size(); });
    return all;
  };
  for (size_t i = 0; i < 6; ++i) {
    reads.push_back(c.Begin(c.engine->Read(*file, 4000 * i, 4000)));
    ASSERT_TRUE(test::Eventually([&] { return asked() == i + 1; }));
  }
  for (const auto& chunk : c.chunk) {
    EXPECT_EQ(chunk->Count(pb::READ_CHUNK), 2);
    chunk->SetHook(pb::READ_CHUNK, nullptr);
  }
  c.server_loop.Sync([&] {
    for (auto& request : c.held) request->AnswerError({ErrorCode::kLeaseLapsed, "once more"});
  });
  for (size_t i = 0; i < 6; ++i) {
    const Result<Payload> bytes = reads[i].get();
    ASSERT_TRUE(bytes) << ToString(bytes.error());
    EXPECT_EQ(Flatten(*bytes).view(), data.substr(4000 * i, 4000));
  }
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, WrongBytesAreReadElsewhereAndVerified) {
  FakeCluster c;
  c.Start();
  std::string data = Pattern(10'000, 2);
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, data));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  c.server_loop.Sync([&] { c.chunk[0]->corrupt = c.chunk[1]->corrupt = true; });
  for (int i = 0; i < 3; ++i) EXPECT_EQ(c.Read(*file, 0, data.size()), data);
  int verified = c.chunk[0]->Count(pb::VERIFY_CHUNK) + c.chunk[1]->Count(pb::VERIFY_CHUNK);
  EXPECT_EQ(static_cast<uint64_t>(verified), c.Metric("shoal_client_checksum_mismatches_total"));
  // With no good replica there are no bytes, and never wrong ones.
  c.server_loop.Sync([&] { c.chunk[2]->corrupt = true; });
  Result<Payload> none = c.Run(c.engine->Read(*file, 0, data.size()));
  ASSERT_FALSE(none);
  EXPECT_EQ(ErrorErrno(none.error().code), EIO);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// Each replica has another block damaged, all in what one request reads.
TEST(ClientData, EveryBlockIsReadFromWhereItIsGood) {
  FakeCluster c;
  c.Start();
  std::string data = Pattern(100'000, 2);
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, data));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  c.server_loop.Sync([&] {
    for (uint32_t i = 0; i < 3; ++i) c.chunk[i]->bad_blocks = {i, i + 10, 24 - i};
  });
  EXPECT_EQ(c.Read(*file, 0, data.size()), data);
  EXPECT_EQ(c.Read(*file, 5000, 90'000), data.substr(5000, 90'000));
  for (uint32_t i = 0; i < 3; ++i) EXPECT_GT(c.chunk[i]->Count(pb::VERIFY_CHUNK), 0) << "each is told";
  c.server_loop.Sync([&] { c.chunk[1]->bad_blocks = c.chunk[2]->bad_blocks = {0}; });
  Result<Payload> none = c.Run(c.engine->Read(*file, 0, data.size()));
  ASSERT_FALSE(none);
  EXPECT_EQ(none.error().code, ErrorCode::kCorrupt);
  EXPECT_EQ(c.Read(*file, 4096, data.size() - 4096), data.substr(4096));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, NoGoodReplicaIsAnErrorSoonAnAbsentOneIsWaitedFor) {
  FakeCluster c;
  c.Start();
  std::string data = Pattern(10'000, 2);
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, data));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  ErrorCode bad[] = {ErrorCode::kNoReplica, ErrorCode::kCorrupt, ErrorCode::kIo};
  for (size_t i = 0; i < 3; ++i) c.chunk[i]->SetHook(pb::READ_CHUNK, AnswerError(bad[i]));
  auto start = steady_clock::now();
  Result<Payload> none = c.Run(c.engine->Read(*file, 0, data.size()));
  ASSERT_FALSE(none);
  EXPECT_EQ(none.error().code, ErrorCode::kCorrupt);
  TIMED(EXPECT_LT(steady_clock::now() - start, 5s));
  // One that is away may have the right bytes.
  c.chunk[1]->SetHook(pb::READ_CHUNK, AnswerError(ErrorCode::kLeaseLapsed, 6));
  EXPECT_EQ(c.Read(*file, 0, data.size()), data);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, AFullServerIsAnAnswerAndNoFailure) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kNoSpace, 3));
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  EXPECT_TRUE(c.Run(c.engine->Flush(*file)));  // space was given back
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kNoSpace));
  c.meta.SetHook(pb::REPORT_REPLICA, AnswerError(ErrorCode::kNoSpace));  // no other has room either
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  auto start = steady_clock::now();
  Status full = c.Run(c.engine->Flush(*file));
  ASSERT_FALSE(full);
  EXPECT_EQ(full.error().code, ErrorCode::kNoSpace);
  TIMED(EXPECT_LT(steady_clock::now() - start, 10s));
  EXPECT_TRUE(c.meta.reports.empty());
  // Another has: the full one is left out.
  c.meta.SetHook(pb::REPORT_REPLICA, nullptr);
  (void)c.Run(c.engine->Fsync(*file, false));  // the error was told
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  Status written = c.Run(c.engine->Flush(*file));
  EXPECT_TRUE(written) << ToString(written.error());
  ASSERT_EQ(c.meta.reports.size(), 1u);
  EXPECT_EQ(static_cast<ErrorCode>(c.meta.reports[0].reason()), ErrorCode::kNoSpace);
  EXPECT_EQ(c.Read(*file, 0, 3), "abc");
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, WhatWasGatheredWaitsForAServerWithRoomThatIsDown) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kNoSpace));
  // More often than Writer::kNoSpaceRounds; then it is back, and the full one is left out.
  c.meta.SetHook(pb::REPORT_REPLICA, AnswerError(ErrorCode::kNotEnoughServers, 16));
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  Status written = c.Run(c.engine->Flush(*file));
  EXPECT_TRUE(written) << ToString(written.error());
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// A metaserver that does not say that there is plenty of space.
TEST(ClientData, WithoutPlentyOfSpaceAWriteHasTheAnswerOfTheChain) {
  FakeCluster c;
  c.meta.spacious = false;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  EXPECT_EQ(c.engine->dirty_bytes(), 0u);
  EXPECT_EQ(c.chunk[0]->Count(pb::WRITE_CHUNK), 1);
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kNoSpace));
  c.meta.SetHook(pb::REPORT_REPLICA, AnswerError(ErrorCode::kNoSpace));
  for (uint64_t offset : {3u, 100u}) {
    Result<uint64_t> full = c.Write(*file, offset, "def");
    ASSERT_FALSE(full);
    EXPECT_EQ(full.error().code, ErrorCode::kNoSpace);
  }
  c.meta.SetHook(pb::GRANT_WRITE, AnswerError(ErrorCode::kNoSpace));
  EXPECT_FALSE(c.Write(*file, 64 << 20, "new chunk"));
  Result<Attr> attr = c.Run(c.engine->GetAttr(c.cred, file->inode()));
  ASSERT_TRUE(attr);
  EXPECT_EQ(attr->size, 3u);
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false))) << "who wrote has heard of it, and nothing else was lost";
  EXPECT_EQ(c.Metric("shoal_client_write_errors_total"), 0u);
  c.meta.SetHook(pb::GRANT_WRITE, nullptr);
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, nullptr);
  ASSERT_TRUE(c.Write(*file, 3, "def")) << "space that comes back ends it";
  EXPECT_EQ(c.Read(*file, 0, 10), "abcdef");
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, AGrantWithoutReplicasIsAskedForAgain) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.meta.SetHook(pb::GRANT_WRITE, [&, first = std::make_shared<bool>(true)](Request& request) {
    if (!std::exchange(*first, false)) return false;
    pb::GrantWriteResponse response;
    *response.add_extents() = c.meta.GrantOf(file->inode().value, 1);
    response.mutable_extents(0)->clear_replicas();
    request.Answer(response);
    return true;
  });
  ASSERT_TRUE(c.Write(*file, kChunkSize, "abc"));
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  EXPECT_EQ(c.Read(*file, kChunkSize, 10), "abc");
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, ARenameFailsWhenTheBytesCouldNotBeWritten) {
  FakeCluster c;
  c.Start();
  auto rename = [&] { return c.Run(c.engine->Rename(c.cred, kRootInode, "f", kRootInode, "g", 0)); };
  c.meta.SetHook(pb::GRANT_WRITE, AnswerError(ErrorCode::kIo));
  for (bool closed : {false, true}) {
    HandlePtr file = c.Create(O_RDWR);
    ASSERT_TRUE(c.Write(*file, 64 << 20, "lost"));  // gathered
    // As the mount does after close(2): nobody hears of the error.
    if (closed) {
      EXPECT_FALSE(c.Run(c.engine->Release(std::move(file), false)));
    }
    auto renamed = rename();
    ASSERT_FALSE(renamed);
    EXPECT_EQ(renamed.error().code, ErrorCode::kIo);
    EXPECT_EQ(c.meta.Count(pb::RENAME), 0);
    if (!closed) {
      EXPECT_FALSE(c.Run(c.engine->Release(std::move(file))));
    }
  }
  EXPECT_TRUE(rename()) << "it was told";
}

TEST(ClientData, NoRoomForANewChunkIsAskedForAgain) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.meta.SetHook(pb::GRANT_WRITE, AnswerError(ErrorCode::kNoSpace, 3));
  ASSERT_TRUE(c.Write(*file, 64 << 20, "abc"));
  EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, ARecoveryThatNobodyEndsIsReported) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kNotReady));
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  auto start = steady_clock::now();
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  TIMED(EXPECT_LT(steady_clock::now() - start, 5s));
  ASSERT_EQ(c.meta.reports.size(), 1u);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// What a dead server has left is recovered, some of it at a time. Who waits for a file does not wait for all others.
TEST(ClientData, ARecoveryThatSomebodyWaitsForComesFirst) {
  FakeCluster c;
  c.meta.slots = 64;
  c.Start();
  // On the fakes' loop: reports without an answer, by inode, and the file whose report gets one.
  std::map<uint64_t, std::unique_ptr<Request>> held;
  std::optional<uint64_t> served = 0;
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kChainFailed));
  c.meta.SetHook(pb::REPORT_REPLICA, [&](Request& request) {
    pb::ReportReplicaRequest message;
    EXPECT_TRUE(request.Parse(message));
    if (!served || *served == message.inode()) return false;
    held[message.inode()] = std::make_unique<Request>(std::move(request));
    return true;
  });
  auto serve = [&](std::optional<uint64_t> inode) { c.server_loop.Sync([&] { served = inode; }); };
  auto is_held = [&](InodeId inode) {
    bool found = false;
    c.server_loop.Sync([&] { found = held.contains(inode.value); });
    return found;
  };
  std::vector<InodeId> files;
  std::vector<std::future<Status>> closed;
  for (int i = 0; i < 100; ++i) {
    HandlePtr file = c.Create(O_RDWR);
    ASSERT_TRUE(c.Write(*file, 0, "abc"));
    files.push_back(file->inode());
    closed.push_back(c.Begin(c.engine->Release(std::move(file), false)));  // as a mount does
  }
  ASSERT_TRUE(test::Eventually([&] { return std::ranges::count_if(files, is_held) >= 32; }));
  const auto waiting = std::ranges::find_if_not(files, is_held);
  ASSERT_NE(waiting, files.end());
  serve(waiting->value);
  Result<Opened> again = c.Run(c.engine->Open(c.cred, *waiting, O_RDWR));
  ASSERT_TRUE(again);
  EXPECT_TRUE(c.Run(c.engine->Fsync(*again->handle, false)));
  HandlePtr other = c.Create(O_RDWR);
  ASSERT_NE(other, nullptr);
  serve(other->inode().value);
  ASSERT_TRUE(c.Write(*other, 0, "abc"));
  EXPECT_TRUE(c.Run(c.engine->Fsync(*other, false)));

  serve(std::nullopt);
  c.server_loop.Sync([&] {
    for (auto& [inode, report] : held) report->AnswerError({ErrorCode::kNotReady, "once more"});
    held.clear();
  });
  for (std::future<Status>& one : closed) EXPECT_TRUE(one.get());
  for (HandlePtr* file : {&again->handle, &other}) EXPECT_TRUE(c.Run(c.engine->Release(std::move(*file))));
}

TEST(ClientData, OnlyASlowChainGetsMoreTimeNotADeadOne) {
  FakeCluster c;
  c.options.write_try = 200ms;
  c.Start();
  auto write = [&] {
    HandlePtr file = c.Create(O_RDWR);
    EXPECT_TRUE(c.Write(*file, 0, "abc"));
    const auto start = steady_clock::now();
    EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
    const auto took = steady_clock::now() - start;
    EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
    return took;
  };
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, c.Hold());
  steady_clock::duration dead{};
  for (int i = 0; i < 6; ++i) dead += write();
  TIMED(EXPECT_LT(dead, 8s)) << "six times 200 ms, and not twice as long each time, which is 12.6 s";

  c.server_loop.Sync([&] { c.meta.drops_head = false; });
  c.chunk[0]->SetHook(pb::WRITE_CHUNK,
                      [hold = c.Hold(), left = 2](Request& request) mutable { return left-- > 0 && hold(request); });
  EXPECT_GE(write(), 900ms) << "200 ms, then 800";
}

// Acknowledges the nth write, counted from 1, after `delay(n)`.
FakeServer::Hook AnswerWritesAfter(EventLoop& loop, std::function<Duration(int)> delay) {
  auto timers = std::make_shared<std::vector<std::unique_ptr<EventLoop::Timer>>>();
  return [&loop, delay, timers](Request& request) {
    auto held = std::make_shared<Request>(std::move(request));
    timers->push_back(loop.RunAfter(delay(static_cast<int>(timers->size()) + 1), [held] {
      pb::WriteChunkResponse response;
      response.set_number(1);
      held->Answer(response);
    }));
    return true;
  };
}

TEST(ClientData, WritesInAQueueThatMovesCauseNoRecovery) {
  FakeCluster c;
  c.options.write_try = 1s;
  c.options.gather_age = 10ms;
  c.Start();
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerWritesAfter(c.server_loop, [](int n) { return n * 300ms; }));
  std::vector<HandlePtr> files;
  for (int i = 0; i < 6; ++i) {
    files.push_back(c.Create(O_RDWR));
    ASSERT_TRUE(c.Write(*files.back(), 0, "abc"));
  }
  for (HandlePtr& file : files) {
    EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
    EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  }
  TIMED(EXPECT_EQ(c.meta.Count(pb::REPORT_REPLICA), 0));
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, nullptr);
}

TEST(ClientData, AStuckWriteIsReportedThoughItsServerAnswersOthersLate) {
  FakeCluster c;
  c.options.write_try = 200ms;
  c.options.gather_age = 10ms;
  c.Start();
  c.chunk[0]->SetHook(pb::WRITE_CHUNK,
                      AnswerWritesAfter(c.server_loop, [](int n) { return n == 1 ? 3600'000ms : 100ms; }));
  HandlePtr stuck = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*stuck, 0, "abc"));
  ASSERT_TRUE(test::Eventually([&] { return c.chunk[0]->Count(pb::WRITE_CHUNK) > 0; }));
  EXPECT_TRUE(test::Eventually([&] {
    HandlePtr other = c.Create(O_RDWR);
    EXPECT_TRUE(c.Write(*other, 0, "abc"));
    EXPECT_TRUE(c.Run(c.engine->Flush(*other)));
    EXPECT_TRUE(c.Run(c.engine->Release(std::move(other))));
    return c.meta.Count(pb::REPORT_REPLICA) > 0;
  }));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(stuck))));
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, nullptr);
}

// A server that waits for its lease after a restart, or a grant that a recovery has outlived: no reason to raise
// anything.
TEST(ClientData, ALapsedLeaseIsMetWithANewGrant) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kLeaseLapsed, 3));
  ASSERT_TRUE(c.Write(*file, 0, "xyz"));
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  EXPECT_TRUE(c.meta.reports.empty());
  EXPECT_EQ(c.meta.Count(pb::GRANT_WRITE), 3);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, AGrantIsAskedForAgain) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.meta.SetHook(pb::GRANT_WRITE, AnswerError(ErrorCode::kChainFailed, 2));
  ASSERT_TRUE(c.Write(*file, 64 << 20, "abc"));
  Status flushed = c.Run(c.engine->Flush(*file));
  EXPECT_TRUE(flushed) << ToString(flushed.error());
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, ARefusedTruncationLosesNothing) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  c.meta.SetHook(pb::OPEN, AnswerError(ErrorCode::kAccessDenied));
  EXPECT_FALSE(c.Run(c.engine->Open(c.cred, file->inode(), O_WRONLY | O_TRUNC)));
  c.meta.SetHook(pb::SET_ATTR, AnswerError(ErrorCode::kReadOnly));
  ASSERT_TRUE(c.Write(*file, 3, "def"));
  AttrChange change;
  change.size = 0;
  EXPECT_FALSE(c.Run(c.engine->SetAttr(c.cred, file->inode(), change, file.get())));
  EXPECT_EQ(c.Read(*file, 0, 10), "abcdef");
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// The first request is refused while a later one, which syncs, is applied: its second try gets a higher number, and is
// on no disk.
TEST(ClientData, ASyncCoversLowerNumbersOnly) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  std::unique_ptr<Request> first;
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [&, seen = 0](Request& request) mutable {
    if (++seen == 1) {
      first = std::make_unique<Request>(std::move(request));
      return true;
    }
    if (auto held = std::move(first)) held->AnswerError(Error{ErrorCode::kOverloaded, "the test says so"});
    return false;
  });
  ASSERT_TRUE(c.Write(*file, 0, Pattern(1 << 20, 1)));  // sent at once
  ASSERT_TRUE(c.Write(*file, 2 << 20, "x"));
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  ASSERT_EQ(c.chunk[0]->writes.size(), 2u);
  EXPECT_TRUE(c.chunk[0]->writes[0].sync);
  EXPECT_FALSE(c.chunk[0]->writes[1].sync);
  for (auto& chunk : c.chunk) EXPECT_EQ(chunk->Count(pb::SYNC_CHUNK), 1);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, UnansweredWritesAreSentAgainInOrder) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  std::string data = Pattern(6 << 20, 3);
  int seen = 0;
  std::vector<uint64_t> ids;
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [&](Request& request) {
    pb::WriteChunkRequest message;
    EXPECT_TRUE(request.Parse(message));
    ids.push_back(message.write_id());
    if (++seen == 1) return false;  // the first is applied
    request.AnswerError(Error{ErrorCode::kChainFailed, "the test says so"});
    return true;
  });
  ASSERT_TRUE(c.Write(*file, 0, data));
  Status flushed = c.Run(c.engine->Flush(*file));
  ASSERT_TRUE(flushed) << ToString(flushed.error());
  ASSERT_EQ(c.meta.reports.size(), 1u);
  EXPECT_TRUE(c.meta.reports[0].for_write());
  EXPECT_EQ(c.meta.reports[0].version(), 1u);
  const auto& again = c.chunk[1]->writes;
  ASSERT_FALSE(again.empty());
  for (size_t i = 0; i < again.size(); ++i) {
    EXPECT_EQ(again[i].version, 2u);
    if (i > 0) {
      EXPECT_LT(again[i - 1].write_id, again[i].write_id);
    }
  }
  EXPECT_EQ(again.front().write_id, ids[1]);  // the first without an answer
  EXPECT_EQ(c.store.begin()->second, data);
  EXPECT_EQ(c.Read(*file, 0, data.size()), data);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, GatheredBytesAreBounded) {
  FakeCluster c;
  c.options.write_memory = 4 << 20;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  std::vector<std::unique_ptr<Request>> waiting;
  bool hold = true;
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [&](Request& request) {
    if (!hold) return false;
    request.AnswerError(Error{ErrorCode::kOverloaded, "busy"});
    return true;
  });
  std::string data = Pattern(1 << 20, 4);
  for (int i = 0; i < 4; ++i) ASSERT_TRUE(c.Write(*file, static_cast<uint64_t>(i) << 20, data));
  size_t dirty = 0;
  c.client_loop.Sync([&] {
    EXPECT_FALSE(c.engine->TryWrite(*file, 4 << 20, Buffer::CopyOf("x")));
    dirty = c.engine->dirty_bytes();
  });
  EXPECT_EQ(dirty, size_t{4} << 20);
  Buffer more = Buffer::CopyOf(data);
  auto blocked = c.Begin(c.engine->Write(*file, 4 << 20, more));
  EXPECT_EQ(blocked.wait_for(300ms), std::future_status::timeout);
  c.server_loop.Sync([&] { hold = false; });
  ASSERT_TRUE(blocked.get());
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  EXPECT_EQ(c.store.begin()->second.size(), size_t{5} << 20);
  EXPECT_TRUE(c.meta.reports.empty());  // BUSY is no failure
  EXPECT_EQ(c.engine->dirty_bytes(), 0u);
}

TEST(ClientData, ChunksShareTheWriteMemory) {
  FakeCluster c;
  c.options.write_memory = 8 << 20;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  bool hold = true;
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [&](Request& request) {
    if (hold) request.AnswerError(Error{ErrorCode::kOverloaded, "busy"});
    return hold;
  });
  const std::string data = Pattern(1 << 20, 4);
  for (const uint64_t mib : {64, 0, 1, 2, 3}) ASSERT_TRUE(c.Write(*file, mib << 20, data));
  c.client_loop.Sync([&] {
    EXPECT_FALSE(c.engine->TryWrite(*file, 4 << 20, Buffer::CopyOf(data)));
    EXPECT_TRUE(c.engine->TryWrite(*file, 65 << 20, Buffer::CopyOf(data)));
  });
  auto blocked = c.Begin(c.engine->Write(*file, 4 << 20, Buffer::CopyOf(data)));
  c.server_loop.Sync([&] { hold = false; });
  ASSERT_TRUE(blocked.get());
  EXPECT_TRUE(c.Read(*file, 4 << 20, data.size()) == data);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, EveryHandleReportsAnErrorOnce) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  Result<Opened> second = c.Run(c.engine->Open(c.cred, file->inode(), O_RDWR));
  ASSERT_TRUE(second);
  c.meta.SetHook(pb::GRANT_WRITE, [](Request& request) {
    request.AnswerError(Error{ErrorCode::kNoSpace, "full"});
    return true;
  });
  ASSERT_TRUE(c.Write(*file, 64 << 20, "lost"));
  Status first = c.Run(c.engine->Flush(*file));
  ASSERT_FALSE(first);
  EXPECT_EQ(first.error().code, ErrorCode::kNoSpace);
  EXPECT_TRUE(c.Run(c.engine->Flush(*file)));
  EXPECT_FALSE(c.Run(c.engine->Fsync(*second->handle, false)));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(second->handle))));
  Result<Attr> attr = c.Run(c.engine->GetAttr(c.cred, file->inode()));
  ASSERT_TRUE(attr);
  EXPECT_EQ(attr->size, 0u);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  EXPECT_EQ(c.engine->dirty_bytes(), 0u);
}

TEST(ClientData, FsyncSyncsWithTheLastWrite) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, Pattern(3 << 20, 5)));
  ASSERT_TRUE(c.Write(*file, 100, "x"));
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  bool last_synced = false;
  c.server_loop.Sync([&] { last_synced = c.chunk[0]->writes.back().sync; });
  EXPECT_TRUE(last_synced);
  EXPECT_EQ(c.meta.Count(pb::FSYNC), 1);
  int syncs = 0;
  for (auto& chunk : c.chunk) syncs += chunk->Count(pb::SYNC_CHUNK);
  EXPECT_EQ(syncs, 0);
  // Written, closed, opened again, synced: the replicas are told.
  ASSERT_TRUE(c.Write(*file, 0, "y"));
  InodeId inode = file->inode();
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  ExpectToldToSync(c, inode);
}

// Of a large file that others have written an answer names a part of the chunks.
TEST(ClientData, FsyncAsksAsLongAsThereAreMoreChunks) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  constexpr int kChunks = 20;
  c.meta.SetHook(pb::FSYNC, [&](Request& request) {
    pb::FsyncRequest message;
    EXPECT_TRUE(request.Parse(message));
    pb::FsyncResponse response;
    const int done = message.synced_chunks_size();
    if (done < kChunks) *response.add_remaining() = c.meta.GrantOf(message.inode(), static_cast<uint64_t>(done));
    request.Answer(response);
    return true;
  });
  EXPECT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  EXPECT_EQ(c.chunk[0]->Count(pb::SYNC_CHUNK), kChunks);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// Others look at the file, and a later fsync must still tell its replicas.
TEST(ClientData, AClosedFileIsSyncedThoughItsLeaseWasGivenUp) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  const InodeId inode = file->inode();
  c.UseCaches(*file);
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  c.Recall(inode);
  ExpectToldToSync(c, inode);
}

TEST(ClientData, AClosedFileIsSyncedWhileEverythingIsBeingSynced) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  const InodeId inode = file->inode();
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  std::promise<void> asked;
  c.meta.SetHook(pb::SYNC_ALL, [&](Request& request) {
    asked.set_value();
    return c.Hold()(request);
  });
  auto all = c.Begin(c.engine->SyncAll(c.cred));
  asked.get_future().wait();
  ExpectToldToSync(c, inode);
  c.server_loop.Sync([&] { c.held.back()->Answer(pb::SyncAllResponse()); });
  EXPECT_TRUE(all.get());
}

// Others may have written there since: what this client had synced says nothing of that.
TEST(ClientData, WhatWasSyncedUnderALeaseIsNotToldAfterIt) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, Pattern(100'000, 5)));
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  ASSERT_TRUE(c.Write(*file, 4096, "abc"));
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, true)));  // asks beside the write, and tells nothing
  c.Recall(file->inode());
  int told = -1;
  c.meta.SetHook(pb::FSYNC, [&](Request& request) {
    pb::FsyncRequest message;
    EXPECT_TRUE(request.Parse(message));
    told = message.synced_chunks_size();
    return false;
  });
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  EXPECT_EQ(told, 0);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, StoresOfBeforeALossDoNotReplaceWhatOthersHaveWrittenSince) {
  for (bool changed : {false, true}) {
    FakeCluster c;
    c.Start();
    HandlePtr file = c.Create(O_RDWR);
    ASSERT_TRUE(c.Write(*file, 0, "aaaa"));
    ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
    c.UseCaches(*file);
    c.client_loop.Sync([&] { c.caches.page = Buffer::CopyOf("bbbb"); });
    c.server_loop.Sync([&] {
      c.meta.forget_sessions = true;
      pb::Attr& attr = c.meta.attrs[file->inode().value];
      attr.set_change(attr.change() + (changed ? 1 : 0));
    });
    c.meta.SetHook(pb::GET_ATTR, AnswerError(ErrorCode::kSessionEnded, 1));
    ASSERT_TRUE(c.Run(c.engine->GetAttr(c.cred, kRootInode)));
    const Result<uint64_t> written = c.caches.written.get_future().get();
    ASSERT_EQ(written.has_value(), !changed);
    if (changed) {
      EXPECT_EQ(written.error().code, ErrorCode::kStale);
    }
    EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
    EXPECT_EQ(c.store.begin()->second, changed ? "aaaa" : "bbbb");
  }
}

// Databases and virtual machines punch thousands.
TEST(ClientData, AHoleInAChunkIsAWriteLikeAnyOther) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, std::string(10000, 'x')));
  ASSERT_TRUE(c.Run(c.engine->Fallocate(*file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 5, 9000)));
  EXPECT_EQ(c.Read(*file, 0, 10000), "xxxxx" + std::string(9000, '\0') + std::string(995, 'x'));
  EXPECT_EQ(c.meta.Count(pb::FALLOCATE), 0);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, AfterATruncationThatFailedNothingGoesToTheChunkOfBefore) {
  for (const pb::Method method : {pb::FALLOCATE, pb::OPEN}) {
    constexpr uint64_t kOther = 777;
    FakeCluster c;
    c.Start();
    HandlePtr file = c.Create(O_RDWR);
    const InodeId inode = file->inode();
    ASSERT_TRUE(c.Write(*file, 0, "old"));
    ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
    c.meta.SetHook(method, [&](Request& request) {  // it was done, and then something went wrong
      c.meta.extents[{inode.value, 0}].set_chunk(kOther);
      request.AnswerError({ErrorCode::kIo, ""});
      return true;
    });
    if (method == pb::OPEN) {
      EXPECT_FALSE(c.Run(c.engine->Open(c.cred, inode, O_WRONLY | O_TRUNC)));
    } else {
      EXPECT_FALSE(c.Run(c.engine->Fallocate(*file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, kChunkSize)));
    }
    ASSERT_TRUE(c.Write(*file, 0, "new"));
    ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
    EXPECT_EQ(c.store[kOther], "new") << pb::Method_Name(method);
    EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  }
}

TEST(ClientData, AWriteThatNobodyWaitsForAnyMoreIsNotDone) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.Recall(file->inode());
  std::atomic<bool> waiting = true;
  c.meta.SetHook(pb::ACQUIRE_LEASE, [&](Request&) {
    waiting = false;  // killed before it gets the lease
    return false;
  });
  WriteHow how;
  how.asker = {&waiting, [](const void* who) { return static_cast<const std::atomic<bool>*>(who)->load(); }};
  const Result<uint64_t> written = c.Run(c.engine->Write(*file, 0, Buffer::CopyOf("abc"), how));
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().code, ErrorCode::kInterrupted);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  EXPECT_TRUE(c.store.empty());
}

TEST(ClientData, OfAFileThatBecomesShorterOnlyWhatWasThereCountsAsCopied) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR), copy = c.Create(O_RDWR);
  const std::string data = Pattern(3 << 20, 6);
  ASSERT_TRUE(c.Write(*file, 0, data));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  c.Recall(file->inode());
  c.meta.SetHook(pb::GET_EXTENTS, [&](Request&) {
    pb::Attr& attr = c.meta.attrs[file->inode().value];
    attr.set_size(2 << 20);
    attr.set_change(100);
    return false;
  });
  const Result<uint64_t> copied = c.Run(c.engine->CopyRange(*file, 0, *copy, 0, data.size()));
  ASSERT_TRUE(copied) << ToString(copied.error());
  EXPECT_EQ(*copied, size_t{2} << 20);
  EXPECT_TRUE(c.Read(*copy, 0, data.size()) == data.substr(0, 2 << 20));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(copy))));
}

TEST(ClientData, AMappingMakesNoFileLongerAndNoneComeBack) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "aaaa"));
  WriteHow how;
  how.mapped = true;
  ASSERT_TRUE(c.Run(c.engine->Write(*file, 2, Buffer::CopyOf("bbbb"), how)));
  ASSERT_TRUE(c.Run(c.engine->Write(*file, 8, Buffer::CopyOf("bbbb"), how)));
  ASSERT_TRUE(c.Run(c.engine->Flush(*file)));
  EXPECT_EQ(c.store.begin()->second, "aabb");
  c.Recall(file->inode());
  c.meta.SetHook(pb::ACQUIRE_LEASE, AnswerError(ErrorCode::kStale));
  const Result<uint64_t> gone = c.Run(c.engine->Write(*file, 0, Buffer::CopyOf("bbbb"), how));
  ASSERT_FALSE(gone);
  EXPECT_EQ(gone.error().code, ErrorCode::kStale);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// The fake metaserver reports each change as durable at once.
TEST(ClientKeepAlive, IsNotPostponedByChangesThatAreDurable) {
  FakeCluster c;
  c.meta.timeout_ms = 3000;
  c.Start();
  const int before = c.meta.Count(pb::KEEP_ALIVE);
  EXPECT_TRUE(test::Eventually([&] {
    (void)c.Run(c.engine->Rename(c.cred, kRootInode, "f", kRootInode, "g", 0));
    return c.meta.Count(pb::KEEP_ALIVE) > before + 1;
  }));
}

TEST(ClientFlags, NoHoleIsPunchedIfTheFlagsCannotBeRead) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  c.Recall(file->inode());
  c.meta.SetHook(pb::GET_XATTR, AnswerError(ErrorCode::kIo));
  const Status punched = c.Run(c.engine->Fallocate(*file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 4096));
  ASSERT_FALSE(punched);
  EXPECT_EQ(punched.error().code, ErrorCode::kIo);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

// Overwritten blocks change nothing at the metaserver: it is asked while the chain is at work, and what others have
// written and not synced is synced all the same.
TEST(ClientData, FdatasyncOfOverwrittenBlocksAsksBesideTheWrite) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, Pattern(100'000, 5)));
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, false)));
  // The write is answered once the metaserver has been asked.
  std::unique_ptr<Request> write;
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [&](Request& request) {
    write = std::make_unique<Request>(std::move(request));
    return true;
  });
  bool asked = false;
  c.meta.SetHook(pb::FSYNC, [&](Request&) {
    asked = true;
    if (auto held = std::move(write)) held->AnswerError(Error{ErrorCode::kOverloaded, "the test says so"});
    c.chunk[0]->SetHook(pb::WRITE_CHUNK, nullptr);
    return false;
  });
  ASSERT_TRUE(c.Write(*file, 4096, "abc"));
  ASSERT_TRUE(c.Run(c.engine->Fsync(*file, true)));
  EXPECT_TRUE(asked);
  bool synced = false;
  c.server_loop.Sync([&] { synced = c.chunk[0]->writes.back().sync; });
  EXPECT_TRUE(synced);
  EXPECT_EQ(c.meta.Count(pb::FSYNC), 2);
  EXPECT_EQ(c.chunk[0]->Count(pb::SYNC_CHUNK), 0);
  EXPECT_TRUE(c.Run(c.engine->Release(std::move(file))));
}

TEST(ClientData, EachCommitTellsWhenItWasWritten) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  std::promise<void> sent, more;
  std::vector<int64_t> times;
  c.chunk[0]->SetHook(pb::WRITE_CHUNK, [&, first = true](Request&) mutable {
    if (std::exchange(first, false)) {
      sent.set_value();
      more.get_future().wait();
    }
    return false;
  });
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    pb::CommitWriteRequest message;
    EXPECT_TRUE(request.Parse(message));
    times.push_back(message.mtime_ns());
    return false;
  });
  auto flushed = std::async(std::launch::async, [&] { return c.Run(c.engine->Flush(*file)); });
  sent.get_future().wait();
  ASSERT_TRUE(c.Write(*file, 3, "def"));  // after what is under way, and before it is committed
  more.set_value();
  ASSERT_TRUE(flushed.get());
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  c.server_loop.Sync([&] {
    EXPECT_EQ(times.size(), 2u);
    for (int64_t time : times) EXPECT_NE(time, 0);
  });
}

TEST(ClientData, StopTellsOfWhatWasLostBeforeAndNobodyHasHeardOf) {
  for (bool heard : {false, true}) {
    FakeCluster c;
    c.Start();
    HandlePtr file = c.Create(O_RDWR);
    c.chunk[0]->SetHook(pb::WRITE_CHUNK, AnswerError(ErrorCode::kInvalidArgument));
    ASSERT_TRUE(c.Write(*file, 0, "lost"));
    EXPECT_FALSE(c.Run(c.engine->Release(std::move(file), heard)));
    EXPECT_EQ(c.Run(c.engine->Stop(1s)).has_value(), heard);
  }
}

TEST(ClientData, ALostSessionIsReplaced) {
  FakeCluster c;
  c.Start();
  HandlePtr file = c.Create(O_RDWR);
  ASSERT_TRUE(c.Write(*file, 0, "abc"));
  bool once = true;
  c.server_loop.Sync([&] { c.meta.forget_sessions = true; });
  c.meta.SetHook(pb::COMMIT_WRITE, [&](Request& request) {
    if (!std::exchange(once, false)) return false;
    request.AnswerError(Error{ErrorCode::kSessionEnded, "gone"});
    return true;
  });
  Status flushed = c.Run(c.engine->Flush(*file));
  ASSERT_TRUE(flushed) << ToString(flushed.error());
  ASSERT_EQ(c.meta.sessions.size(), 2u);
  EXPECT_EQ(c.meta.sessions[1].open_inodes_size(), 1);
  ASSERT_TRUE(c.Write(*file, 3, "def"));
  ASSERT_TRUE(c.Run(c.engine->Release(std::move(file))));
  EXPECT_EQ(c.store.begin()->second, "abcdef");
}

}  // namespace
}  // namespace shoal::client
