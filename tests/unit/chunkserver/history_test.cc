// Tests the records by which a chunkserver notices that its data directory, or a replica file, was replaced by an older
// copy. They must survive kills and power cuts, and raise no false alarms.
#include <gtest/gtest.h>

#include "chunkserver/store/store.h"
#include "common/base/checksum.h"
#include "tests/support/eventually.h"
#include "tests/support/fake_files.h"

namespace shoal {
namespace {

class HistoryTest : public testing::Test {
 protected:
  static constexpr ChunkId kChunk{7};
  static constexpr InstanceId kInstance{1};

  void SetUp() override {
    ASSERT_TRUE(files_->CreateDirectory("/d").has_value());
    files_->SyncAll();
    Start(std::move(files_));
    auto made = store_->FindOrCreate(kChunk, kInstance, ChunkVersion{1}, disk());
    ASSERT_TRUE(store_->CreateFile(*made).has_value());
    Write("one", 1);
  }
  // Simulates a restart of the chunkserver: replaces the store with a new one that runs on `files`.
  void Start(std::unique_ptr<test::FakeFiles> files) {
    store_.reset();
    files_ = std::move(files);
    auto opened = OpenDisks(*files_, {{"/d", 0}}, 0);
    ASSERT_TRUE(opened.has_value()) << opened.error().message;
    store_ = std::make_unique<ReplicaStore>(std::move(opened->disks), 8, metrics_, nullptr);
    store_->Start();
    ASSERT_TRUE(test::Eventually([&] { return store_->inventory_ready(); }));
  }
  Disk& disk() { return *store_->disks()[0]; }
  History& history() { return disk().history(); }
  std::shared_ptr<Replica> replica() {
    std::shared_ptr<Replica> found = store_->Find(kChunk, kInstance);
    EXPECT_TRUE(store_->Load(found).has_value());
    return found;
  }
  // Writes `bytes` at offset 0 of the replica as write number `number`, records the write in the history file as a
  // chunkserver would, and syncs the replica.
  void Write(const std::string& bytes, uint64_t number) {
    const std::shared_ptr<Replica> target = replica();
    WriteOperation write;
    write.ranges = {{0, static_cast<uint32_t>(bytes.size())}};
    write.payload = Buffer::CopyOf(bytes);
    write.checksums = {BlockChecksum(bytes.data(), bytes.size())};
    ASSERT_TRUE(target->file()->Apply(write, disk().intent()).has_value());
    history().Wrote(target->name(), ChunkVersion{1}, target->file()->Trace(write, number));
    target->Edited();
    ASSERT_TRUE(store_->syncer().Sync(target).has_value());
  }
  void MakeClean() {
    store_->syncer().CleanIdle(disk(), Duration{0});
    ASSERT_TRUE(replica()->file()->dirty_regions().none());
    files_->SyncAll();
  }

  std::unique_ptr<test::FakeFiles> files_ = std::make_unique<test::FakeFiles>();
  Metrics registry_;
  ChunkMetrics metrics_{registry_};
  std::unique_ptr<ReplicaStore> store_;
};

TEST_F(HistoryTest, AWriteCostsNoFurtherSync) {
  const uint64_t before = files_->syncs();
  for (uint64_t number = 2; number < 12; ++number) Write(std::to_string(number), number);
  EXPECT_EQ(files_->syncs() - before, 10U);
}

TEST_F(HistoryTest, NoPowerCutLeavesItBehindTheMarkThatIsTold) {
  ASSERT_TRUE(history().BeginAdvance(1h)) << "the first write after a pause";
  history().Touch(kChunk);
  EXPECT_EQ(history().position().touched, std::set<uint64_t>{kChunk.value});
  ASSERT_TRUE(history().Advance().has_value());
  const History::Position told = history().position();
  EXPECT_EQ(told.mark, 1U);
  EXPECT_TRUE(told.touched.empty());
  EXPECT_FALSE(history().BeginAdvance(Duration{0})) << "nothing was written since";
  Start(files_->AfterPowerCut());
  const History::Position found = history().position();
  EXPECT_EQ(std::tie(found.disk, found.mark, found.touched), std::tie(told.disk, told.mark, told.touched));
}

TEST_F(HistoryTest, WrittenChunksAreReportedUntilAnAdvanceSucceeds) {
  history().Touch(kChunk);
  files_->fails = [](auto, const auto&) { return EIO; };
  EXPECT_FALSE(history().Advance().has_value());
  EXPECT_FALSE(history().Advance().has_value());
  EXPECT_EQ(history().position().touched, std::set<uint64_t>{kChunk.value});
}

TEST_F(HistoryTest, SuspectsAreDurableBeforeTheMarkHidesThem) {
  EXPECT_EQ(store_->SuspectAll(disk()), 1U);
  ASSERT_TRUE(history().Advance(5).has_value());
  Start(files_->AfterPowerCut());
  EXPECT_EQ(history().position().mark, 6U);
  EXPECT_TRUE(replica()->suspect());
  files_->FlipBit("/d/suspects", 0);
  Start(files_->Copy());
  EXPECT_TRUE(replica()->suspect());
  EXPECT_EQ(store_->syncer().Sync(replica()).error().code, ErrorCode::kNotReady);
}

TEST_F(HistoryTest, AReplicaThatWasTouchedAfterASnapshotIsNotTrusted) {
  std::unique_ptr<test::FakeFiles> dirty = files_->Copy();
  MakeClean();
  Start(files_->Copy());
  EXPECT_FALSE(replica()->suspect());
  store_->DoubtTouched(disk(), kChunk);
  EXPECT_TRUE(replica()->suspect());
  Start(std::move(dirty));  // This copy still has regions flagged as being written, as after any kill of the server.
  store_->DoubtTouched(disk(), kChunk);
  EXPECT_FALSE(replica()->suspect());
  EXPECT_TRUE(replica()->all_in_doubt());
}

TEST_F(HistoryTest, OfTwoReplicasInDoubtTheSnapshotHasTheLowerNumber) {
  std::unique_ptr<test::FakeFiles> snapshot = files_->Copy();
  Write("two", 2);
  Start(files_->Copy());
  EXPECT_EQ(store_->trust().LastNoted(*replica(), *replica()->file()), 2U);
  Start(std::move(snapshot));
  EXPECT_EQ(store_->trust().LastNoted(*replica(), *replica()->file()), 1U);
}

TEST_F(HistoryTest, AClosedFileThatIsWrittenOverIsSuspectWithoutANote) {
  MakeClean();
  const std::string path = disk().ReplicaPath(kChunk, kInstance);
  const std::string old = files_->Content(path, 0, replica()->file()->file().Size().value_or(0));
  Write("two", 2);
  MakeClean();
  // Overwrite the history file's record of the replica's last write, by recording a write to another chunk that maps to
  // the same entry.
  history().Wrote({ChunkId{kChunk.value + LastWrite::kPlaces}, kInstance}, ChunkVersion{1}, {});
  std::unique_ptr<test::FakeFiles> newer = files_->Copy();
  auto put_back = [&] {
    auto file = files_->Open(path, Files::Mode::kReadWrite);
    ASSERT_TRUE(file && (*file)->Write(0, {reinterpret_cast<const uint8_t*>(old.data()), old.size()}));
  };
  // Create other replicas until this one's file is evicted from the cache of open files.
  for (uint64_t other = 100; store_->Find(kChunk, kInstance)->file(); ++other) {
    ASSERT_TRUE(store_->CreateFile(*store_->FindOrCreate(ChunkId{other}, kInstance, ChunkVersion{1}, disk())));
  }
  put_back();
  EXPECT_TRUE(replica()->suspect());
  // The old copy must also be noticed by a restarted server that had read only the replica's header.
  Start(std::move(newer));
  put_back();
  EXPECT_TRUE(replica()->suspect());
}

TEST_F(HistoryTest, BytesThatARecoveryClearsStayGoneAlthoughNoSpaceWasFreed) {
  const std::string path = disk().ReplicaPath(kChunk, kInstance);
  ASSERT_TRUE(replica()->file()->file().Write(kDataOffset + kBlockSize, std::vector<uint8_t>(kBlockSize, 'x')));
  files_->SyncAll();
  Start(files_->AfterPowerCut());
  files_->block_bytes = 64 << 10;
  ASSERT_TRUE(replica()->file()->FindDoubtful());
  EXPECT_EQ(files_->AfterPowerCut()->Content(path, kDataOffset + kBlockSize, 1), std::string(1, '\0'));
}

TEST_F(HistoryTest, ANoteThatAPowerCutHasTakenRaisesNoAlarm) {
  files_->SyncAll();
  Write("two", 2);
  store_->syncer().CleanIdle(disk(), Duration{0});
  ASSERT_TRUE(replica()->file()->file().SyncData().has_value());
  Start(files_->AfterPowerCut());
  ASSERT_EQ(history().LastWriteOf(replica()->name(), ChunkVersion{1}).value_or(LastWrite()).number, 1U);
  EXPECT_FALSE(replica()->file()->in_doubt());
  EXPECT_FALSE(replica()->suspect());
}

}  // namespace
}  // namespace shoal
