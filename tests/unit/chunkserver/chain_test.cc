// Writes and reads through a chain of three servers in this process.
#include <thread>

#include "chunkserver/replica/layout.h"
#include "tests/support/eventually.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

using test::Eventually;
using test::RandomBytes;

class ChainTest : public test::ClusterTest {
 protected:
  ChainTest() : ClusterTest(4) {}
  const std::vector<size_t> all_{0, 1, 2};
};

TEST_F(ChainTest, AWriteIsOnEveryMember) {
  std::string bytes = RandomBytes(10000, 1);
  Status written = Write(all_, 7, 5000, bytes);
  ASSERT_TRUE(written.has_value()) << written.error().message;
  for (size_t i : all_) {
    auto read = Read(i, 7, 5000, 10000);
    ASSERT_TRUE(read.has_value()) << read.error().message;
    EXPECT_EQ(*read, bytes);
    EXPECT_EQ(*Read(i, 7, 0, 5000), std::string(5000, '\0'));
    EXPECT_EQ(Metric(i, "shoal_chunkserver_forwarded_writes_total"), i < 2 ? 1u : 0u);
  }
}

TEST_F(ChainTest, OnlyCreateMakesAReplica) {
  auto read = Read(0, 7, 0, 100);
  ASSERT_FALSE(read.has_value());
  EXPECT_EQ(read.error().code, ErrorCode::kNoReplica);
  Status refused = Write(all_, 7, 0, "abc", false);
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, ErrorCode::kNoReplica);
  EXPECT_FALSE(Read(0, 7, 0, 100).has_value());
  ASSERT_TRUE(Write(all_, 7, 0, "abc", true).has_value());
  ASSERT_TRUE(Write(all_, 7, 3, "def", false).has_value());
  EXPECT_EQ(*Read(2, 7, 0, 6), "abcdef");
}

TEST_F(ChainTest, ARetryIsAnsweredNotApplied) {
  pb::WriteChunkRequest first = WriteRequest(all_, 7, 0, "old old");
  first.set_create(true);
  ASSERT_TRUE(Send(0, first, "old old").has_value());
  ASSERT_TRUE(Write(all_, 7, 0, "new new").has_value());
  ASSERT_TRUE(Send(0, first, "old old").has_value());
  for (size_t i : all_) EXPECT_EQ(*Read(i, 7, 0, 7), "new new");
}

TEST_F(ChainTest, BytesFromAnotherChunk) {
  const std::string bytes = RandomBytes(3 * kBlockSize, 1), part = bytes.substr(kBlockSize);
  ASSERT_TRUE(Write(all_, 7, 0, bytes).has_value());
  ASSERT_TRUE(Write({3}, 6, 0, bytes).has_value());
  uint64_t chunk = 8;
  for (size_t from : {0u, 2u, 3u}) {  // the head itself, a member, one outside
    SCOPED_TRACE(from);
    pb::WriteChunkRequest copy = WriteRequest(all_, ++chunk, 0, part);
    copy.set_create(true);
    pb::WriteSource& source = *copy.mutable_source();
    source.set_chunk(from == 3 ? 6 : 7);
    source.set_version(version_);
    source.set_instance(100 + from);
    source.set_address("127.0.0.1:" + std::to_string(members_[from].port));
    source.set_offset(kBlockSize);
    ASSERT_TRUE(Send(0, copy, "").has_value());
    for (size_t i : all_) EXPECT_EQ(*Read(i, chunk, 0, 2 * kBlockSize), part);
    // Other bytes than were asked for: nothing is written.
    pb::WriteChunkRequest stale = copy;
    stale.set_chunk(++chunk);
    stale.set_write_id(copy.write_id() + 1000);
    stale.set_checksums(1, 99);
    auto refused = Call<pb::WriteChunkResponse>(0, pb::WRITE_CHUNK, stale);
    ASSERT_TRUE(refused.has_value()) << refused.error().message;
    EXPECT_TRUE(refused->message.no_source());
    EXPECT_EQ(Read(0, chunk, 0, kBlockSize).error().code, ErrorCode::kNoReplica);
    stale.mutable_source()->set_offset(5);
    EXPECT_EQ(Send(0, stale, "").error().code, ErrorCode::kInvalidArgument);
  }
}

TEST_F(ChainTest, AnAddressThatIsNoneIsAnErrorEachTime) {
  pb::WriteChunkRequest message = WriteRequest(all_, 7, 0, "abc");
  message.set_create(true);
  message.mutable_chain(0)->set_address("host:99999");
  for (int i = 0; i < 2; ++i) {
    Status refused = Send(0, message, "abc");
    ASSERT_FALSE(refused.has_value());
    EXPECT_NE(refused.error().code, ErrorCode::kUnavailable) << "the server lives";
  }
}

TEST_F(ChainTest, DamagedPayloadsAreNotStored) {
  ASSERT_TRUE(Write(all_, 7, 0, "good").has_value());
  pb::WriteChunkRequest message = WriteRequest(all_, 7, 0, "evil");
  message.set_checksums(0, message.checksums(0) ^ 4);
  Status refused = Send(0, message, "evil");
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, ErrorCode::kChecksumMismatch);
  EXPECT_EQ(*Read(0, 7, 0, 4), "good");
}

TEST_F(ChainTest, WrongVersionInstanceOrSizeIsRefused) {
  ASSERT_TRUE(Write(all_, 7, 0, "good").has_value());
  pb::WriteChunkRequest message = WriteRequest(all_, 7, 0, "evil");
  message.set_version(2);
  EXPECT_EQ(Send(0, message, "evil").error().code, ErrorCode::kVersionMismatch);
  message.set_version(1);
  message.set_instance(55);
  EXPECT_EQ(Send(0, message, "evil").error().code, ErrorCode::kNoReplica);
  message.set_instance(100);
  message.mutable_segments(0)->set_offset(kChunkSize - 1);
  EXPECT_EQ(Send(0, message, "evil").error().code, ErrorCode::kInvalidArgument);
  version_ = 2;
  EXPECT_EQ(Read(0, 7, 0, 4).error().code, ErrorCode::kVersionMismatch);
}

TEST_F(ChainTest, MembersApplyInOrderWhateverTheOrderOfArrival) {
  std::vector<pb::WriteChunkRequest> writes;
  for (uint64_t n = 1; n <= 4; ++n) {
    writes.push_back(WriteRequest({2}, 7, 0, std::string(8, static_cast<char>('0' + n))));
    writes.back().set_number(n);
    writes.back().set_numbering(5);
    writes.back().set_create(true);
  }
  std::vector<std::thread> senders;
  for (size_t i : {3, 1, 2, 0}) {
    senders.emplace_back([&, i] {
      Status sent = Send(2, writes[i], std::string(8, static_cast<char>('1' + i)));
      EXPECT_TRUE(sent.has_value()) << sent.error().message;
    });
    std::this_thread::yield();
  }
  for (auto& s : senders) s.join();
  EXPECT_EQ(*Read(2, 7, 0, 8), "44444444");
}

// A write is given up when the first who waits for it has no more time; its retry hears of it then too.
TEST_F(ChainTest, AWriteWhosePredecessorsDoNotComeIsGivenUpForAll) {
  pb::WriteChunkRequest second = WriteRequest({2}, 7, 0, "x");
  second.set_create(true);
  second.set_number(2);
  second.set_numbering(5);
  auto send = [&](Duration timeout) {
    Payload payload;
    payload.push_back(Buffer::CopyOf("x"));
    auto reply = Call<pb::WriteChunkResponse>(2, pb::WRITE_CHUNK, second, std::move(payload), timeout);
    return reply ? ErrorCode::kOk : reply.error().code;
  };
  auto begin = std::chrono::steady_clock::now();
  std::thread retry([&] { EXPECT_EQ(send(30s), ErrorCode::kChainFailed); });
  EXPECT_TRUE(Eventually([&] {
    return members_[2].server->metrics().Text().find("replicas{directory=\"/data\"} 1\n") != std::string::npos;
  }));
  EXPECT_NE(send(300ms), ErrorCode::kOk);
  retry.join();
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - begin, 4s));
}

TEST_F(ChainTest, AMemberThatIsDownFailsTheChain) {
  ASSERT_TRUE(Write(all_, 7, 0, "first").has_value());
  StopMember(1);
  Status failed = Write(all_, 7, 0, "other");
  ASSERT_FALSE(failed.has_value());
  EXPECT_EQ(failed.error().code, ErrorCode::kChainFailed);
  // It comes back, and no longer knows the numbers: only a recovery helps.
  StartMember(1);
  WaitRegistered(1);
  EXPECT_EQ(*Read(1, 7, 0, 5), "first");
  EXPECT_EQ(Write(all_, 7, 0, "again").error().code, ErrorCode::kChainFailed);
}

// As after a restart of the metaserver.
TEST_F(ChainTest, AMemberThatWaitsForItsLeaseTakesTheSameWriteLater) {
  ASSERT_TRUE(Write(all_, 7, 0, "first").has_value());
  meta_->Hold(members_[1].name);
  EXPECT_TRUE(Eventually([&] { return !members_[1].server->serving(); }));
  pb::WriteChunkRequest write = WriteRequest(all_, 7, 0, "other");
  Status refused = Send(0, write, "other");
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, ErrorCode::kLeaseLapsed);
  meta_->Hold("");
  WaitRegistered(1);
  Status sent = Send(0, write, "other");
  EXPECT_TRUE(sent.has_value()) << sent.error().message;
  for (size_t i : all_) EXPECT_EQ(*Read(i, 7, 0, 5), "other");
}

TEST_F(ChainTest, ZerosAndTruncation) {
  std::string bytes = RandomBytes(5 * kBlockSize, 2);
  ASSERT_TRUE(Write(all_, 7, 0, bytes).has_value());
  pb::WriteChunkRequest zero = WriteRequest(all_, 7, 100, "");
  zero.set_kind(pb::WRITE_ZERO);
  zero.mutable_segments(0)->set_length(2 * kBlockSize);
  ASSERT_TRUE(Send(0, zero, "").has_value());
  bytes.replace(100, 2 * kBlockSize, 2 * kBlockSize, '\0');
  pb::WriteChunkRequest cut = WriteRequest(all_, 7, 4 * kBlockSize + 10, "");
  cut.set_kind(pb::WRITE_TRUNCATE);
  cut.set_session(0);
  cut.set_lease(0);
  auto ordered = Order<pb::WriteChunkResponse>(0, pb::WRITE_CHUNK, cut);  // as the metaserver does
  ASSERT_TRUE(ordered.has_value()) << ordered.error().message;
  bytes.replace(4 * kBlockSize + 10, kBlockSize - 10, kBlockSize - 10, '\0');
  for (size_t i : all_) EXPECT_EQ(*Read(i, 7, 0, 5 * kBlockSize), bytes);
}

TEST_F(ChainTest, SyncedWritesSurviveAPowerCutEverywhere) {
  std::string bytes = RandomBytes(3 * kBlockSize, 3);
  ASSERT_TRUE(Write(all_, 7, 0, bytes, true, true).has_value());
  ASSERT_TRUE(Write(all_, 8, 0, bytes, true, false).has_value());
  for (size_t i : all_) {
    Status synced = Sync(i, 8);
    ASSERT_TRUE(synced.has_value()) << synced.error().message;
  }
  for (size_t i : all_) {
    CutPower(i);
    EXPECT_EQ(Stored(i, 7, 3 * kBlockSize), bytes);
    EXPECT_EQ(Stored(i, 8, 3 * kBlockSize), bytes);
  }
}

// Its data has replaced what was there when there is no room for the rest.
TEST_F(ChainTest, ACleanStopSyncsWhatAFailedWriteHasLeft) {
  ASSERT_TRUE(Write({0}, 7, 0, RandomBytes(2 * kBlockSize, 1), true, true).has_value());
  test::FakeFiles& files = *members_[0].files;
  std::atomic<int> writes = 0;
  files.fails = [&writes, path = PathOf(0, 7)](const std::string& call, const std::string& at) {
    return call == "write" && at == path && ++writes == 2 ? ENOSPC : 0;  // the checksums, after the data
  };
  const std::string bytes = RandomBytes(2 * kBlockSize, 2);
  EXPECT_EQ(Write({0}, 7, 0, bytes, false).error().code, ErrorCode::kNoSpace);
  StopMember(0);
  EXPECT_EQ(Stored(0, 7, bytes.size()), bytes);
  files.PowerCut();
  EXPECT_EQ(Stored(0, 7, bytes.size()), bytes);
  Restart(0);
  auto read = Read(0, 7, 0, bytes.size());
  ASSERT_TRUE(read.has_value()) << read.error().message;
  EXPECT_EQ(*read, bytes);
}

TEST_F(ChainTest, SyncReplicasSyncsEverything) {
  for (uint64_t c = 1; c <= 5; ++c) ASSERT_TRUE(Write(all_, c, 0, "abc").has_value());
  auto synced = Order<pb::SyncReplicasResponse>(0, pb::SYNC_REPLICAS, pb::SyncReplicasRequest());
  ASSERT_TRUE(synced.has_value()) << synced.error().message;
  EXPECT_EQ(synced->message.in_doubt_size(), 0);
  CutPower(0);
  for (uint64_t c = 1; c <= 5; ++c) EXPECT_EQ(Stored(0, c, 3), "abc");
}

// Nobody can tell whether a process was killed or its disk lost what was not synced: nothing is read from such a
// replica, nor called synced, before a recovery.
TEST_F(ChainTest, AServerThatWasKilledDoubtsWhatItHadNotSynced) {
  for (uint64_t c = 1; c <= 5; ++c) ASSERT_TRUE(Write(all_, c, 0, "abc").has_value());
  KillMember(0);
  Restart(0);
  EXPECT_EQ(Read(0, 3, 0, 3).error().code, ErrorCode::kNotReady) << "it may be old, although it matches";
  EXPECT_EQ(Sync(0, 3).error().code, ErrorCode::kNotReady);
  Result<Typed<pb::SyncReplicasResponse>> all = Fail(ErrorCode::kNotReady);
  EXPECT_TRUE(Eventually([&] {  // the headers of all replicas were read
    all = Order<pb::SyncReplicasResponse>(0, pb::SYNC_REPLICAS, pb::SyncReplicasRequest());
    return all.has_value();
  }));
  EXPECT_EQ(all->message.in_doubt_size(), 5);
  for (const auto& replica : all->message.in_doubt()) EXPECT_TRUE(replica.in_doubt() && replica.version() == 1);
  EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() >= 5; }));  // without anybody having asked for them
  for (const auto& report : meta_->bad_reports()) EXPECT_FALSE(report.replica().bad());
  pb::ReadTableRequest table;
  table.set_chunk(3);
  EXPECT_EQ(Call<pb::ReadTableResponse>(0, pb::READ_TABLE, table).error().code, ErrorCode::kNotReady)
      << "no copy is made of it";
}

TEST_F(ChainTest, ACleanStopSyncsEverythingAndLeavesNoDoubt) {
  for (uint64_t c = 1; c <= 5; ++c) ASSERT_TRUE(Write(all_, c, 0, "abc").has_value());
  for (int i = 0; i < 2; ++i) {
    StopMember(0);
    members_[0].files->PowerCut();
    Restart(0);
    for (uint64_t c = 1; c <= 5; ++c) EXPECT_EQ(*Read(0, c, 0, 3), "abc");
  }
  EXPECT_TRUE(meta_->bad_reports().empty());
  KillMember(0);
  Restart(0);
  EXPECT_EQ(Read(0, 1, 0, 3).error().code, ErrorCode::kNotReady) << "the clean stop was one before";
}

TEST_F(ChainTest, AStopThatCouldNotSyncIsNoCleanOne) {
  ASSERT_TRUE(Write(all_, 1, 0, "abc").has_value());
  members_[0].files->fails = [](const std::string& call, const std::string& path) {
    return call == "sync" && path.find("/chunks/") != path.npos ? EIO : 0;
  };
  StopMember(0);
  members_[0].files->fails = nullptr;
  Restart(0);
  EXPECT_EQ(Read(0, 1, 0, 3).error().code, ErrorCode::kNotReady);
}

// What nobody has written for a while is synced without being asked, and not in doubt after a kill.
TEST_F(ChainTest, WhatLiesIdleIsWrittenBack) {
  KillMember(0);
  write_back_after_ = 0ms;
  Restart(0);
  for (uint64_t c = 1; c <= 100; ++c) ASSERT_TRUE(Write(all_, c, 0, "abc").has_value());
  AwaitUpkeep(0);
  members_[0].files->SyncAll();  // the state pages that are clean, for which nobody waits
  CutPower(0);
  Restart(0);
  for (uint64_t c = 1; c <= 100; ++c) EXPECT_EQ(*Read(0, c, 0, 3), "abc");
  EXPECT_TRUE(meta_->bad_reports().empty());
}

// A power cut may leave the name of a new replica and nothing in it, part of its header pages, or less than its length.
TEST_F(ChainTest, AReplicaThatWasMadeAndNeverSyncedIsBadOrRecovered) {
  std::mt19937_64 random(1);
  lease_ = 60;  // newer than that of the recoveries
  for (int i = 0; i < 40; ++i) {
    uint64_t chunk = 100 + static_cast<uint64_t>(i);
    auto written = Write({0, 1}, chunk, 0, RandomBytes(9000, chunk));
    ASSERT_TRUE(written.has_value()) << i << ": " << written.error().message;
    CutPower(0, &random);
    Restart(0);
    pb::FreezeReplicaRequest freeze;
    freeze.set_chunk(chunk);
    freeze.set_version(1);
    freeze.set_instance(100);
    freeze.set_lease(50);
    auto frozen = Order<pb::FreezeReplicaResponse>(0, pb::FREEZE_REPLICA, freeze);
    if (!frozen) {
      EXPECT_EQ(frozen.error().code, ErrorCode::kCorrupt) << frozen.error().message;
      continue;
    }
    if (!frozen->message.exists()) continue;
    EXPECT_TRUE(frozen->message.in_doubt());
    if (frozen->message.damaged()) continue;
    pb::SetVersionRequest raise;
    raise.set_chunk(chunk);
    raise.set_old_version(1);
    raise.set_new_version(2);
    raise.set_instance(100);
    auto raised = Order<pb::SetVersionResponse>(0, pb::SET_VERSION, raise);
    ASSERT_TRUE(raised.has_value()) << i << ": " << raised.error().message;
    version_ = 2;
    auto read = Read(0, chunk, 0, 9000);
    EXPECT_TRUE(read.has_value()) << i << ": " << read.error().message;
    version_ = 1;
  }
}

TEST_F(ChainTest, ReadsThatAreNotCachedGoToTheDisk) {
  std::string bytes = RandomBytes(1 << 20, 4);
  ASSERT_TRUE(Write(all_, 7, 0, bytes).has_value());
  EXPECT_EQ(*Read(0, 7, 0, 1 << 20), bytes);
  EXPECT_EQ(Metric(0, "shoal_chunkserver_reads_cached_total"), 2u);
  members_[0].files->cached = false;
  EXPECT_EQ(*Read(0, 7, 0, 1 << 20), bytes);
  EXPECT_EQ(Metric(0, "shoal_chunkserver_reads_cached_total"), 2u);
}

TEST_F(ChainTest, ManyWritersOnAllRotationsOfTheChain) {
  std::vector<std::vector<size_t>> chains{{0, 1, 2}, {1, 2, 0}, {2, 0, 1}};
  std::vector<std::thread> writers;
  std::string bytes = RandomBytes(1 << 20, 5);
  std::vector<std::vector<pb::WriteChunkRequest>> requests(6);
  for (size_t w = 0; w < requests.size(); ++w) {
    for (uint32_t n = 0; n < 12; ++n) {
      requests[w].push_back(WriteRequest(chains[w % 3], 50 + w, n << 20, bytes));
      requests[w].back().set_create(true);
    }
  }
  for (size_t w = 0; w < requests.size(); ++w) {
    writers.emplace_back([&, w] {
      for (auto& request : requests[w]) {
        Status sent = Send(chains[w % 3][0], request, bytes);
        ASSERT_TRUE(sent.has_value()) << sent.error().message;
      }
    });
  }
  for (auto& w : writers) w.join();
  for (size_t w = 0; w < requests.size(); ++w) {
    for (size_t i : all_) EXPECT_EQ(*Read(i, 50 + w, 11 << 20, 1 << 20), bytes);
  }
}

// Random operations through the chain, compared with an array of bytes on every member.
TEST_F(ChainTest, LikeAnArrayOfBytes) {
  constexpr uint32_t kSpan = 512 << 10;
  std::string model(kSpan, '\0');
  std::mt19937_64 random(6);
  ASSERT_TRUE(Write(all_, 7, 0, "x").has_value());
  model[0] = 'x';
  for (int step = 0; step < 300; ++step) {
    uint32_t offset = static_cast<uint32_t>(random() % kSpan);
    uint32_t length = 1 + static_cast<uint32_t>(random() % std::min<uint32_t>(30000, kSpan - offset));
    if (random() % 5 == 0) {
      pb::WriteChunkRequest zero = WriteRequest(all_, 7, offset, "");
      bool cut = random() % 4 == 0;
      zero.set_kind(cut ? pb::WRITE_TRUNCATE : pb::WRITE_ZERO);
      zero.mutable_segments(0)->set_length(cut ? 0 : length);
      ASSERT_TRUE(Send(0, zero, "").has_value());
      if (cut) length = kSpan - offset;
      model.replace(offset, length, length, '\0');
    } else {
      std::string bytes = RandomBytes(length, random());
      Status written = Write(all_, 7, offset, bytes, false, step % 20 == 0);
      ASSERT_TRUE(written.has_value()) << written.error().message;
      model.replace(offset, length, bytes);
    }
    size_t member = step % 3;
    if (step % 10 == 0) {
      ASSERT_EQ(*Read(member, 7, 0, kSpan), model) << step;
    }
  }
  for (size_t i : all_) EXPECT_EQ(*Read(i, 7, 0, kSpan), model);
}

}  // namespace
}  // namespace shoal
