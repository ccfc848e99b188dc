// Tests the requests with which a client reads and writes an erasure-coded chunk. Fake servers store it as two data
// parts and one parity part.
#include <fcntl.h>
#include <gtest/gtest.h>

#include "client/read/hedge_budget.h"
#include "client/read/table_cache.h"
#include "common/proto/mode.pb.h"
#include "tests/unit/client/fakes.h"
#include "tests/unit/common/erasure/memory_parts.h"

namespace shoal::client {
namespace {

class CodedFile : public testing::Test {
 protected:
  static constexpr uint64_t kInode = 50;
  static constexpr uint32_t kBlocks = 300, kSize = kBlocks * kBlockSize, kHalf = kSize / 2;

  CodedFile() {
    c.options.hedge_after = c.options.read_try = c.options.avoid_server = 1h;
    attr.set_inode(kInode);
    attr.set_mode(0100644);
    attr.set_nlink(1);
    attr.set_change(1);
    attr.set_size(kSize);
    attr.set_lease(2);
    c.meta.GrantOf(kInode, 0);
    extent.set_written(true);
    replicated = extent;
    extent.mutable_parts()->Swap(extent.mutable_replicas());
    pb::Coding& coding = *extent.mutable_coding();
    coding.set_matrix(kCauchyMatrix);
    coding.set_k(2);
    coding.set_m(1);
    coding.set_blocks(kBlocks);
    coding.set_table_digest(TableDigest(stored->chunk.sums));
    for (int i = 0; i < 3; ++i) {
      extent.mutable_parts(i)->set_part(i + 1);
      c.chunk[i]->SetHook(pb::READ_CHUNK, ServeParts());
    }
  }

  FakeServer::Hook ServeParts() const {
    return [stored = stored](Request& request) {
      pb::ReadChunkRequest read;
      EXPECT_TRUE(request.Parse(read));
      if (read.part() == 0) return false;
      const MemoryParts::Part& part = stored->parts.at(read.part());
      pb::ReadChunkResponse response;
      for (uint32_t at = 0; at < read.length(); at += kBlockSize)
        response.add_checksums(part.sums.at((read.offset() + at) / kBlockSize));
      request.Answer(response, {Buffer::CopyOf(part.bytes.substr(read.offset(), read.length()))});
      return true;
    };
  }
  void Open() {
    c.Start();
    file = std::move(c.Run(c.engine->Open(c.cred, InodeId(kInode), O_RDWR)).value().handle);
  }
  // Turns the erasure-coded chunk back into replicas that hold `bytes`. The servers still serve the old parts, so a
  // client with an outdated location would read the old content.
  void ThawInto(const std::string& bytes) {
    c.server_loop.Sync([&] {
      extent = replicated;
      extent.set_version(2);
      c.store[extent.chunk()] = bytes;
    });
  }
  Task<bool> TellOfCodes() {
    pb::ModeNotice notice;
    notice.set_has_codes(true);
    PendingReply pending = c.meta.client.lock()->Call(pb::SET_MODE, notice, Payload(), 10s);
    const Result<Reply> reply = co_await pending;
    co_return reply.has_value();
  }
  bool ReadsRight(size_t at, size_t size) { return c.Read(*file, at, size) == stored->chunk.bytes.substr(at, size); }
  int Requests(size_t part) { return c.chunk[part - 1]->Count(pb::READ_CHUNK); }

  FakeCluster c;
  std::shared_ptr<MemoryParts> stored = std::make_shared<MemoryParts>(c.server_loop, Shape{2, 1}, kBlocks, 0, 1);
  pb::Attr& attr = c.meta.attrs[kInode];
  pb::Extent& extent = c.meta.extents[{kInode, 0}];
  pb::Extent replicated;
  HandlePtr file;
};

TEST_F(CodedFile, AHealthyReadIsOneRequestForEachPart) {
  attr.set_size(kSize + 50'000);
  Open();
  EXPECT_TRUE(ReadsRight(5, kSize / 4 * 3));
  EXPECT_TRUE(ReadsRight(kSize - 7, 9000));
  EXPECT_TRUE(ReadsRight(kSize + 1, 9000));
  EXPECT_EQ(std::tuple(Requests(1), Requests(2), Requests(3)), std::tuple(1, 2, 0));
  EXPECT_EQ(c.meta.Count(pb::GET_EXTENTS), 0);
}

TEST_F(CodedFile, DegradedReadsFetchTheTableOnce) {
  extent.mutable_parts()->DeleteSubrange(0, 1);
  Open();
  for (size_t i = 0; i < 5; ++i) EXPECT_TRUE(ReadsRight(i * 9999, 5000));
  EXPECT_EQ(std::tuple(Requests(1), Requests(2), Requests(3)), std::tuple(0, 5, 6));
  EXPECT_EQ(c.Metric("shoal_client_degraded_reads_total"), 5u);
}

TEST_F(CodedFile, ADegradedReaderLearnsThatThePartIsBack) {
  extent.mutable_parts(0)->clear_address();
  Open();
  c.server_loop.Sync([&] { extent.mutable_parts(0)->set_address(c.meta.chunk_addresses[0]); });
  for (int i = 0; i < 10'000 && Requests(1) == 0; ++i) ASSERT_TRUE(ReadsRight(0, 10));
  EXPECT_EQ(Requests(1), 1);
}

TEST_F(CodedFile, ASilentPartIsHedgedOnce) {
  c.options.hedge_after = 20ms;
  c.chunk[0]->SetHook(pb::READ_CHUNK, c.Hold());
  Open();
  for (int i = 0; i < 5; ++i) EXPECT_TRUE(ReadsRight(0, 10));
  EXPECT_EQ(c.Metric("shoal_client_hedged_reads_total"), 1u);
}

TEST_F(CodedFile, AnOverloadedServerCostsTheOthersATenth) {
  c.chunk[0]->SetHook(pb::READ_CHUNK, [serve = ServeParts(), n = 0](Request& request) mutable {
    return ++n % 2 ? AnswerError(ErrorCode::kOverloaded)(request) : serve(request);
  });
  Open();
  for (int i = 0; i < 100; ++i) EXPECT_TRUE(ReadsRight(0, 10));
  EXPECT_GT(Requests(2), HedgeBudget::kSavedHedges);
  EXPECT_LE(Requests(2), HedgeBudget::kSavedHedges + Requests(1) / 10);
}

TEST_F(CodedFile, WrongParityGivesAnError) {
  extent.mutable_parts()->DeleteSubrange(0, 1);
  stored->parts[3].Flip(0);
  stored->parts[3].Bless();
  Open();
  const Result<Payload> read = c.Run(c.engine->Read(*file, 0, 10));
  ASSERT_FALSE(read);
  EXPECT_EQ(read.error().code, ErrorCode::kCorrupt);
  EXPECT_TRUE(ReadsRight(kBlockSize, kHalf));
}

TEST_F(CodedFile, AKnownTableAlsoChecksHealthyReads) {
  stored->parts[1].Flip(0);
  stored->parts[1].Bless();
  Open();
  EXPECT_EQ(c.Run(c.engine->SeekHole(*file, 0)).value(), kSize);
  EXPECT_TRUE(ReadsRight(0, 10));
}

TEST_F(CodedFile, TheLastPartStaysReadableAfterAFailure) {
  extent.mutable_parts()->DeleteSubrange(1, 2);
  c.chunk[0]->SetHook(pb::READ_CHUNK, [fail = AnswerError(ErrorCode::kIo, 1), serve = ServeParts()](Request& request) {
    return fail(request) || serve(request);
  });
  Open();
  EXPECT_TRUE(ReadsRight(0, kHalf));
}

TEST_F(CodedFile, AnUnknownCodeIsAnError) {
  extent.mutable_coding()->set_matrix(2);
  Open();
  const Result<Payload> read = c.Run(c.engine->Read(*file, 0, 10));
  ASSERT_FALSE(read);
  EXPECT_EQ(read.error().code, ErrorCode::kNotSupported);
}

TEST_F(CodedFile, ALocationThatCameWithoutALeaseIsNotTrusted) {
  attr.set_lease(0);
  Open();
  ThawInto("synced, never committed");
  EXPECT_EQ(c.Read(*file, 0, 6), "synced");
}

TEST_F(CodedFile, GrowingForgetsTheOldFormOfTheLastChunk) {
  attr.set_size(kSize - 10);
  Open();
  ThawInto("");
  c.server_loop.Sync([&] {
    attr.set_size(kSize);
    attr.set_change(2);
  });
  ASSERT_TRUE(c.Run(c.engine->Fallocate(*file, 0, 0, kSize)));
  EXPECT_EQ(c.Read(*file, kSize - 10, 10), std::string(10, '\0'));
}

TEST_F(CodedFile, AWriteHearsThatThereIsNoRoomToThaw) {
  Open();
  ASSERT_TRUE(RunOn(c.server_loop, TellOfCodes()));
  c.meta.SetHook(pb::GRANT_WRITE, AnswerError(ErrorCode::kNoSpace));
  const Result<uint64_t> written = c.Write(*file, 0, "new");
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().code, ErrorCode::kNoSpace);
  EXPECT_TRUE(ReadsRight(0, 10));
}

TEST_F(CodedFile, TheFirstCodeFlushesWhatWasGathered) {
  c.options.gather_age = 1h;
  ThawInto("old");
  Open();
  ASSERT_TRUE(c.Write(*file, 0, "new"));
  EXPECT_EQ(c.meta.Count(pb::GRANT_WRITE), 0);
  ASSERT_TRUE(RunOn(c.server_loop, TellOfCodes()));
  ASSERT_TRUE(c.Write(*file, 0, "gathered under the grant"));
  EXPECT_EQ(c.chunk[0]->Count(pb::WRITE_CHUNK), 1);
}

TEST_F(CodedFile, TheCacheKeepsTheTablesThatWereUsedLast) {
  TableCache cache(c.client_loop);
  const Stripe& stripe = stored->stripe;
  const auto used = cache.SlotFor(ChunkId(1), stripe), unused = cache.SlotFor(ChunkId(2), stripe);
  for (uint64_t i = 0; i < TableCache::kMaxTables; ++i) {
    cache.SlotFor(ChunkId(3 + i), stripe);
    EXPECT_EQ(cache.SlotFor(ChunkId(1), stripe), used);
  }
  EXPECT_EQ(unused.use_count(), 1);
  extent.mutable_coding()->set_table_digest(1);
  EXPECT_NE(cache.SlotFor(ChunkId(1), *Stripe::Of(extent.coding())), used);
}

}  // namespace
}  // namespace shoal::client
