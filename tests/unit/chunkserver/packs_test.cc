// Tests packs, the files that hold many small replicas: the space that a replica uses, how it is deleted or moved to
// its own file, and the effects of damage and disk errors. power_cut_test.cc tests power cuts at every step.
#include <algorithm>
#include <thread>

#include "common/cluster/identity.h"
#include "common/proto/check.pb.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

using test::Eventually;
using test::Packed;
using test::RandomBytes;

std::string BytesOf(uint64_t chunk, size_t size = kBlockSize) { return RandomBytes(size, chunk); }

class PacksTest : public test::ClusterTest {
 protected:
  explicit PacksTest(size_t members = 1) : ClusterTest(members, {}, kMaxPackedBytes) {}
  test::FakeFiles& files() { return *members_[0].files; }
  void Make(uint64_t first, uint64_t count, size_t size = kBlockSize, bool sync = false) {
    for (uint64_t chunk = first; chunk < first + count; ++chunk)
      ASSERT_TRUE(Write({0}, chunk, 0, BytesOf(chunk, size), true, sync));
  }
  bool IsRight(uint64_t chunk, uint32_t size = kBlockSize) { return Read(0, chunk, 0, size) == BytesOf(chunk, size); }
  Status Drop(uint64_t chunk) {
    pb::DropReplicaRequest drop;
    drop.set_chunk(chunk);
    drop.set_instance(100);
    TRY(Order<pb::DropReplicaResponse>(0, pb::DROP_REPLICA, drop));
    return {};
  }
  ErrorCode Scrub(uint64_t chunk) {
    pb::ScrubReplicaRequest request;
    request.set_chunk(chunk);
    request.set_instance(100);
    auto answer = Order<pb::ScrubReplicaResponse>(0, pb::SCRUB_REPLICA, request);
    return answer ? ErrorCode::kOk : answer.error().code;
  }
  std::vector<std::string> In(const std::string& folder) {
    std::vector<std::string> paths = files().Paths();
    std::erase_if(paths, [&](const std::string& path) { return !path.starts_with("/data/" + folder + "/"); });
    return paths;
  }
  uint64_t PackBytes() {
    uint64_t bytes = 0;
    for (const std::string& path : In("packs")) {
      if (auto file = files().Open(path, Files::Mode::kRead)) bytes += *(*file)->AllocatedBytes();
    }
    return bytes;
  }
  bool ReportsUsed(uint64_t bytes) {
    return Eventually([&] {
      const pb::HeartbeatRequest last = meta_->last_heartbeat(1);
      return last.disks_size() == 1 && last.disks(0).used_bytes() == bytes;
    });
  }
  bool IsReported(uint64_t chunk) {
    return Eventually([&] {
      return std::ranges::any_of(meta_->bad_reports(), [&](const auto& r) { return r.replica().chunk() == chunk; });
    });
  }
  void StopAndStart() {
    StopMember(0);
    Restart(0);
  }
  void Fails(std::string call, std::string folder, int error) {
    files().fails = [=](const std::string& made, const std::string& path) {
      return made == call && path.starts_with("/data/" + folder) ? error : 0;
    };
  }
};

TEST_F(PacksTest, AReplicaOfOneBlockTakesThatAndASlot) {
  Make(1, 160);
  EXPECT_TRUE(In("chunks").empty());
  EXPECT_EQ(In("packs").size(), 1u);
  EXPECT_EQ(PackBytes(), 160 * (kBlockSize + kSlotBytes));
  EXPECT_TRUE(ReportsUsed(PackBytes()));
  StopAndStart();
  for (uint64_t chunk = 1; chunk <= 160; ++chunk) EXPECT_TRUE(IsRight(chunk)) << chunk;
  EXPECT_EQ(Read(0, 1, kBlockSize, 1 << 20), std::string(1 << 20, '\0')) << "its neighbours are not seen";
  EXPECT_TRUE(meta_->bad_reports().empty());
}

TEST_F(PacksTest, OnlyWhatEndsWithinTheLimitIsPacked) {
  Make(1, 1, kMaxPackedBytes);
  Make(2, 1, kMaxPackedBytes + 1);
  EXPECT_EQ(In("chunks"), std::vector{PathOf(0, 2)});
  pack_bytes_ = 0;
  StopAndStart();
  Make(3, 1);
  EXPECT_FALSE(PackedOf(0, 3));
  EXPECT_TRUE(IsRight(1, kMaxPackedBytes));
}

TEST_F(PacksTest, AnEarlierFormatIsRaisedAtTheStartIfTheDiskAllows) {
  auto identity = [&] { return *ReadSmallFile(files(), "/data/identity"); };
  StopMember(0);
  std::string earlier = identity();
  earlier.replace(earlier.find("format 3"), 8, "format 1");
  ASSERT_TRUE(ReplaceFile(files(), "/data", "identity", earlier));
  files().fails = [](const std::string& call, const std::string& path) {
    return call == "write" && path.contains("identity") ? ENOSPC : 0;
  };
  Restart(0);
  Make(1, 1);
  EXPECT_EQ(identity(), earlier);
  StopMember(0);
  files().fails = nullptr;
  Restart(0);
  EXPECT_TRUE(identity().contains("\nformat 3\n")) << identity();
}

TEST_F(PacksTest, AFullPackIsFollowedByAnotherAndDeletedWhenItIsEmpty) {
  constexpr uint64_t kPerPack = (kPackPages - kSlotPages) / kMaxPackedBlocks;
  for (uint64_t chunk = 1; chunk <= kPerPack + 1; ++chunk)
    ASSERT_TRUE(Write({0}, chunk, kMaxPackedBytes - kBlockSize, BytesOf(chunk)));
  EXPECT_EQ(In("packs").size(), 2u);
  for (uint64_t chunk = 1; chunk <= kPerPack; ++chunk) ASSERT_TRUE(Drop(chunk));
  EXPECT_TRUE(Eventually([&] { return In("packs").size() == 1; }));
  EXPECT_EQ(Read(0, kPerPack + 1, kMaxPackedBytes - kBlockSize, kBlockSize), BytesOf(kPerPack + 1));
}

TEST_F(PacksTest, ItIsOverwrittenInPlaceAndUnpackedWhenItGrows) {
  Make(1, 3, 5000, true);
  std::string expected = BytesOf(2, 5000) + "more";
  expected.replace(10, 3, "new");
  ASSERT_TRUE(Write({0}, 2, 10, "new", false));
  ASSERT_TRUE(Write({0}, 2, 5000, "more", false));
  EXPECT_TRUE(In("chunks").empty());
  ASSERT_TRUE(Write({0}, 2, 5004, BytesOf(9), false));
  expected += BytesOf(9);
  EXPECT_EQ(In("chunks"), std::vector{PathOf(0, 2)});
  EXPECT_FALSE(PackedOf(0, 2));
  EXPECT_TRUE(ReportsUsed(2 * kSlotBytes + (4 + 3 + 4) * kBlockSize));
  EXPECT_TRUE(Eventually([&] { return PackBytes() == 5 * kBlockSize; })) << PackBytes();
  for (int start = 0; start < 2; ++start, StopAndStart()) {
    EXPECT_EQ(Read(0, 2, 0, expected.size()), expected);
    EXPECT_TRUE(IsRight(1, 5000) && IsRight(3, 5000));
    EXPECT_EQ(Scrub(2), ErrorCode::kOk);
  }
}

TEST_F(PacksTest, ItStaysPackedWhereThereIsNoRoomToUnpackIt) {
  Make(1, 1, kBlockSize, true);
  Fails("write", "tmp", ENOSPC);
  EXPECT_EQ(Write({0}, 1, kBlockSize, "more", false).error().code, ErrorCode::kNoSpace);
  EXPECT_TRUE(IsRight(1));
  EXPECT_TRUE(Eventually([&] { return In("tmp").empty(); })) << "a full disk is probed with a file there";
  EXPECT_TRUE(In("chunks").empty() && meta_->bad_reports().empty());
}

TEST_F(PacksTest, TheSlotStaysUntilTheNameOfTheNewFileIsDurable) {
  Make(1, 1, kBlockSize, true);
  Fails("sync directory", "chunks", EMFILE);
  EXPECT_FALSE(Write({0}, 1, kBlockSize, "more", false));
  EXPECT_TRUE(PackedOf(0, 1));
  files().fails = nullptr;
  ASSERT_TRUE(Raise(0, 1, 2, 2));
  CutPower(0);
  Restart(0);
  version_ = 2;
  ASSERT_TRUE(Raise(0, 1, 3, 3));
  version_ = 3;
  EXPECT_TRUE(IsRight(1));
  EXPECT_FALSE(PackedOf(0, 1));
}

TEST_F(PacksTest, TheSpaceOfDroppedOnesIsGivenBack) {
  Make(1, 64);
  for (uint64_t chunk = 1; chunk <= 64; ++chunk) ASSERT_TRUE(chunk == 20 || chunk == 22 || Drop(chunk));
  EXPECT_TRUE(Eventually([&] { return PackBytes() == 3 * kBlockSize; })) << PackBytes();
  EXPECT_TRUE(ReportsUsed(2 * (kBlockSize + kSlotBytes)));
  EXPECT_TRUE(IsRight(20) && IsRight(22));
  EXPECT_EQ(Read(0, 21, 0, 1).error().code, ErrorCode::kNoReplica);
}

TEST_F(PacksTest, ALargeBlockCountsAsUsedUntilItsLastReplicaGoes) {
  constexpr uint64_t kLarge = 64 << 10, kSlot = kSlotBytes;
  files().block_bytes = kLarge;
  Make(1, 32);
  for (uint64_t chunk = 1; chunk <= 32; ++chunk) ASSERT_TRUE(chunk % 8 == 0 || Drop(chunk));
  EXPECT_TRUE(ReportsUsed(2 * kLarge + 4 * kSlot));
  const std::string zeros(kBlockSize, '\0');
  ASSERT_TRUE(Eventually(
      [&] { return files().Content(In("packs")[0], uint64_t{kSlotPages} * kBlockSize, kBlockSize) == zeros; }));
  const uint64_t before = PackBytes();
  ASSERT_TRUE(Drop(8) && Drop(16));
  EXPECT_TRUE(Eventually([&] { return PackBytes() == before - kLarge; })) << PackBytes();
  EXPECT_TRUE(ReportsUsed(kLarge + 2 * kSlot));
  EXPECT_TRUE(IsRight(24) && IsRight(32));
}

TEST_F(PacksTest, TheNextStartGivesBackWhatAKilledProcessHadNot) {
  Make(1, 8);
  Fails("punch", "packs", EMFILE);
  for (uint64_t chunk = 2; chunk <= 8; ++chunk) ASSERT_TRUE(Drop(chunk));
  KillMember(0);
  EXPECT_EQ(PackBytes(), 9 * kBlockSize);
  files().fails = nullptr;
  Restart(0);
  EXPECT_TRUE(Eventually([&] { return PackBytes() == 2 * kBlockSize; })) << PackBytes();
}

TEST_F(PacksTest, AReaderBesideDropsGetsItsBytesOrNone) {
  constexpr uint64_t kCount = 300;
  Make(1, kCount);
  std::atomic<uint64_t> next{1};
  std::jthread dropping([&] {
    for (; next <= kCount; ++next) {
      EXPECT_TRUE(Drop(next));
      Make(kCount + next, 1);
    }
  });
  for (uint64_t chunk = next; chunk <= kCount; chunk = next) {
    const Result<std::string> read = Read(0, chunk, 0, kBlockSize);
    EXPECT_TRUE(read ? *read == BytesOf(chunk) : read.error().code == ErrorCode::kNoReplica) << chunk;
  }
  dropping.join();
  EXPECT_TRUE(meta_->bad_reports().empty());
}

TEST_F(PacksTest, OneSyncCoversAllOfAPack) {
  Make(1, 20);
  const uint64_t before = files().syncs();
  for (uint64_t chunk = 1; chunk <= 20; ++chunk) ASSERT_TRUE(Sync(0, chunk));
  EXPECT_EQ(files().syncs() - before, 1u);
}

TEST_F(PacksTest, AFailedSyncFailsForAllThatItWasToCover) {
  Make(1, 1, kBlockSize, true);
  Make(2, 2);
  Fails("sync", "packs", EIO);
  EXPECT_EQ(Sync(0, 2).error().code, ErrorCode::kIo);
  files().fails = nullptr;
  EXPECT_EQ(Sync(0, 3).error().code, ErrorCode::kIo);
  EXPECT_TRUE(Sync(0, 1));
}

TEST_F(PacksTest, ScrubbingFindsDamagedBlocksAndMendsWhatIsRightInMemory) {
  Make(1, 4, kBlockSize, true);
  const Packed rotten = *PackedOf(0, 2), flipped = *PackedOf(0, 3);
  FlipData(0, 1, 77);
  files().RotOnDisk(rotten.path, rotten.data_offset());
  files().FlipBit(flipped.path, flipped.slot_offset() + 130);
  EXPECT_EQ(Scrub(1), ErrorCode::kCorrupt);
  EXPECT_TRUE(IsReported(1));
  for (uint64_t chunk : {2, 3, 4}) EXPECT_EQ(Scrub(chunk), ErrorCode::kOk) << chunk;
  EXPECT_FALSE(files().IsRotten(rotten.path, rotten.data_offset()));
  StopAndStart();
  EXPECT_TRUE(IsRight(2) && IsRight(3) && IsRight(4));
}

TEST_F(PacksTest, ADamagedSlotCostsItsReplicaAndNothingIsDeletedForIt) {
  Make(1, 3, kBlockSize, true);
  StopAndStart();
  const Packed closed = *PackedOf(0, 1), at_rest = *PackedOf(0, 2);
  ASSERT_TRUE(IsRight(3));
  files().FlipBit(closed.path, closed.slot_offset() + 33);
  EXPECT_EQ(Scrub(1), ErrorCode::kCorrupt);
  EXPECT_TRUE(IsReported(1));
  ASSERT_TRUE(Drop(1));
  StopMember(0);
  files().FlipBit(at_rest.path, at_rest.slot_offset() + 24);
  Restart(0);
  EXPECT_EQ(Read(0, 2, 0, 1).error().code, ErrorCode::kNoReplica);
  EXPECT_TRUE(IsRight(3));
  ASSERT_TRUE(Drop(3));
  EXPECT_TRUE(Eventually([&] { return PackBytes() <= 3 * kBlockSize && !PackedOf(0, 3); }));
  StopMember(0);
  EXPECT_EQ(files().Content(at_rest.path, at_rest.data_offset(), kBlockSize), BytesOf(2));
}

TEST_F(PacksTest, OfTwoSlotsOfOneReplicaTheHigherVersionCounts) {
  Make(1, 1, kBlockSize, true);
  StopMember(0);
  const Packed first = *PackedOf(0, 1);
  files().FlipBit(first.path, first.slot_offset());
  Restart(0);
  version_ = 2;
  ASSERT_TRUE(Write({0}, 1, 0, BytesOf(2), true, true));
  StopMember(0);
  files().FlipBit(first.path, first.slot_offset());
  Restart(0);
  EXPECT_EQ(Read(0, 1, 0, kBlockSize), BytesOf(2));
  EXPECT_EQ(test::PackedIn(files(), "/data").size(), 1u);
}

TEST_F(PacksTest, ADeletedPackIsFoundAndGetsNothingNew) {
  Make(1, 1, kBlockSize, true);
  ASSERT_TRUE(files().Unlink(PackedOf(0, 1)->path));
  EXPECT_EQ(Scrub(1), ErrorCode::kNoReplica);
  EXPECT_TRUE(IsReported(1));
  EXPECT_TRUE(Drop(1));
  Make(2, 1, kBlockSize, true);
  StopAndStart();
  EXPECT_TRUE(IsRight(2));
}

class PackedChainTest : public PacksTest {
 protected:
  PackedChainTest() : PacksTest(3) {}
};

// A small replica copied from another server arrives in a temporary file, and is then stored in a pack. The temporary
// file must be deleted before the replica becomes visible, because a write that moves the replica out of the pack uses
// the same path.
TEST_F(PackedChainTest, ACopyGivesUpItsTemporaryNameBeforeItIsPublished) {
  ASSERT_TRUE(Write({1}, 7, 0, BytesOf(7)));
  const auto held = std::make_shared<std::atomic<int>>(-1);
  files().fails = [this, held](const std::string& call, const std::string& path) {
    if (call == "sync" && path.starts_with("/data/packs/")) *held = std::max<int>(*held, In("tmp").empty() ? 0 : 1);
    return 0;
  };
  EXPECT_TRUE(Order<pb::ReplicateResponse>(0, pb::REPLICATE, CopyRequest(0, 1, 7)));
  files().fails = nullptr;
  EXPECT_EQ(*held, 0);
}

TEST_F(PackedChainTest, ItStaysPackedThroughCopiesAndRecoveries) {
  const std::string bytes = BytesOf(7, 9000);
  ASSERT_TRUE(Write({1, 2}, 7, 0, bytes));
  ASSERT_TRUE(Order<pb::ReplicateResponse>(0, pb::REPLICATE, CopyRequest(0, 1, 7)));
  EXPECT_TRUE(In("tmp").empty());
  KillMember(2);
  FlipData(2, 7, 5000);
  Restart(2);
  EXPECT_EQ(Read(2, 7, 0, 1).error().code, ErrorCode::kNotReady) << "in doubt";
  for (size_t member : {1, 0, 2}) ASSERT_TRUE(Raise(member, 7, 2, 2, member == 1 ? -1 : 1));
  version_ = 2;
  for (size_t member = 0; member < 3; ++member) {
    EXPECT_EQ(Read(member, 7, 0, 9000), bytes) << member;
    ASSERT_TRUE(PackedOf(member, 7)) << member;
    EXPECT_EQ(PackedOf(member, 7)->slot.version, 2u);
  }
}

}  // namespace
}  // namespace shoal
