// Tests a chunkserver's index of replicas, in memory and in the file DIR/index: the memory used per replica, the reads
// needed at startup, and the choice of a disk for a new replica.
#include <gtest/gtest.h>
#include <malloc.h>

#include <future>

#include "chunkserver/disk/run_mark.h"
#include "chunkserver/store/store.h"
#include "common/base/checksum.h"
#include "tests/support/eventually.h"
#include "tests/support/fake_files.h"
#include "tests/support/seed.h"

namespace shoal {
namespace {

TEST(ReplicaIndexTest, IsLikeASortedMap) {
  std::mt19937_64 random(test::TestSeed());
  ReplicaIndex index;
  std::map<ReplicaIndex::Name, ChunkVersion> model;
  for (uint32_t step = 1; step <= 30000; ++step) {
    const ReplicaIndex::Name name{ChunkId{random() % 1500}, InstanceId{random() % 2}};
    // The index grows for the first 10,000 steps, is emptied during the next 10,000, and then grows again.
    const bool stays = random() % 10 < (step / 10000 == 1 ? 0 : 8);
    ASSERT_EQ(index.Has(name), model.contains(name));
    index.Change(name, [&](IndexEntry& entry) {
      entry.listed = stays;
      entry.version = ChunkVersion{step};
    });
    if (stays) model[name] = ChunkVersion{step};
    else model.erase(name);
    if (step % 2500 != 0) continue;
    auto expected = model.lower_bound(name);
    for (ReplicaIndex::Cursor cursor(index, name); cursor.entry(); cursor.Next(), ++expected)
      ASSERT_TRUE(expected != model.end() && expected->first == cursor.entry()->name());
    ASSERT_TRUE(expected == model.end());
  }
}

class IndexTest : public testing::Test {
 protected:
  static constexpr InstanceId kOne{1};
  static constexpr uint64_t kGiB = 1 << 30;

  void SetUp() override {
    // Give the files timestamps in 1970, because a recently changed file is left out of the saved index.
    files_->clock_ns = 1000;
    Start();
  }
  // Simulates a restart of the chunkserver, on `files` if given. From then on, reads_ counts the reads of replica files
  // and of packs (files that hold many small replicas).
  void Start(std::unique_ptr<test::FakeFiles> files = nullptr) {
    store_.reset();
    if (files) files_ = std::move(files);
    for (const DataDirectory& directory : directories_) (void)files_->CreateDirectory(directory.path);
    ASSERT_TRUE(files_->SyncDirectory("/"));
    reads_ = reports_ = 0;
    files_->fails = [this](const std::string& call, const std::string& path) {
      reads_ += call == "read" && (path.contains("/chunks/") || path.contains("/packs/"));
      if (heaps_ && call == "read" && path.contains("/packs/")) heaps_->push_back(Heap());
      return 0;
    };
    auto opened = OpenDisks(*files_, directories_, 0);
    ASSERT_TRUE(opened) << opened.error().message;
    store_ = std::make_unique<ReplicaStore>(std::move(opened->disks), 8, metrics_,
                                            [this](const pb::ReplicaReport&, const Error&) { ++reports_; });
    store_->SetCluster(cluster_);
    store_->Start();
    ASSERT_TRUE(test::Eventually([&] { return store_->inventory_ready(); }));
  }
  void Restart() {
    store_->Stop(true);
    Start();
  }
  static int64_t Heap() { return static_cast<int64_t>(mallinfo2().uordblks + mallinfo2().hblkhd); }
  Disk& disk(size_t i = 0) { return *store_->disks()[i]; }
  std::string PathOf(uint64_t chunk) { return disk().ReplicaPath(ChunkId{chunk}, kOne); }
  std::shared_ptr<Replica> Loaded(uint64_t chunk) {
    std::shared_ptr<Replica> replica = store_->Find(ChunkId{chunk}, kOne);
    EXPECT_TRUE(replica && store_->Load(replica));
    return replica;
  }
  static WriteTicket Ticket(uint64_t lease, uint64_t write_id) {
    return {ChunkVersion{1}, lease, SessionId{5}, write_id};
  }
  static Result<Replica::Admitted> Admit(Replica& replica, const WriteTicket& ticket, WriteOperation write = {}) {
    return replica.Admit(
        ticket, write, {}, [](bool) { return Status(); }, [](const Status&) {});
  }
  // Writes 8 bytes at offset 0 of the replica, as the first server of a write chain would, and syncs the replica.
  void Write(const std::shared_ptr<Replica>& replica, uint64_t write_id) {
    WriteOperation write;
    write.ranges = {{0, sizeof write_id}};
    write.payload = Buffer::CopyOf(std::string(sizeof write_id, static_cast<char>(write_id)));
    write.checksums = {BlockChecksum(write.payload.data(), sizeof write_id)};
    const Result<WriteEffect> effect = replica->file()->Apply(write, replica->disk.intent());
    ASSERT_TRUE(effect);
    replica->disk.AddUsed(effect->allocated_bytes);
    if (replica->position().known) {
      ASSERT_TRUE(Admit(*replica, Ticket(20, write_id), write));
      while (const auto job = replica->NextWrite()) replica->Applied(job, {});
    }
    replica->Edited();
    ASSERT_TRUE(store_->syncer().Sync(replica));
  }
  // Creates replicas of chunks [first, end) on disk number `on`. Each is written and synced, and has no regions left
  // flagged as being written.
  void Make(uint64_t first, uint64_t end, bool packed = false, size_t on = 0) {
    for (uint64_t chunk = first; chunk < end; ++chunk) {
      const std::shared_ptr<Replica> replica = *store_->FindOrCreate(ChunkId{chunk}, kOne, ChunkVersion{1}, disk(on));
      ASSERT_TRUE(store_->CreateFile(replica, packed ? 1 : 0));
      Write(replica, 1);
      store_->syncer().CleanIdle(disk(on), {});
    }
    files_->SyncAll();
  }
  void Raise(uint64_t chunk) {
    const std::shared_ptr<Replica> replica = Loaded(chunk);
    ASSERT_TRUE(replica->file()->SetVersion(ChunkVersion{2}));
    replica->Opened(replica->file());
  }
  void SaveIndex() {
    while (disk().index_file().Step(cluster_)) continue;
  }
  void Overwrite(const std::string& path, const std::string& bytes) {
    const auto file = files_->Open(path, Files::Mode::kReadWrite);
    ASSERT_TRUE(file && (*file)->Write(0, {reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()}));
  }
  // Returns a summary of what the metaserver is told: the first disk's used bytes, and a checksum of the list of
  // replicas.
  std::pair<uint64_t, uint64_t> Inventory() {
    std::string all;
    for (const pb::ReplicaReport& report : store_->ListFrom(ChunkId(), SIZE_MAX)) all += report.SerializeAsString();
    return {disk().Report().used_bytes(), Checksum(all)};
  }
  // Returns whether the chunk's Replica object is freed once 40 new replicas have pushed it out of the cache of open
  // files.
  bool IsReleased(uint64_t chunk) {
    const std::weak_ptr<Replica> watched = store_->Find(ChunkId{chunk}, kOne);
    Make(filler_, filler_ + 40);
    filler_ += 40;
    store_->ReleaseIdle();
    return watched.expired();
  }
  std::vector<int> Spread(ChunkId chunk = {}) {
    std::vector<int> counts(directories_.size());
    for (int i = 0; i < 3000; ++i) {
      const Disk* chosen = *store_->ChooseDisk(0, UseReserve::kNone, chunk);
      for (size_t d = 0; d < counts.size(); ++d) counts[d] += chosen == &disk(d);
    }
    return counts;
  }

  std::unique_ptr<test::FakeFiles> files_ = std::make_unique<test::FakeFiles>();
  std::vector<DataDirectory> directories_{{"/d", 0}};
  std::string cluster_ = "c";
  uint64_t filler_ = 1000;
  Metrics registry_;
  ChunkMetrics metrics_{registry_};
  std::atomic<int> reads_{0}, reports_{0};
  std::optional<std::vector<int64_t>> heaps_;  // if set, gets the heap size in bytes at each read of a pack file
  std::unique_ptr<ReplicaStore> store_;
};

// ---- memory ----

TEST_F(IndexTest, AWrittenReplicaTakesAHundredBytesAtMost) {
  const auto held = [&](uint64_t count, bool packed) {
    Start(std::make_unique<test::FakeFiles>());
    Make(1, count + 1, packed);
    store_->ReleaseIdle();
    const int64_t with = Heap();
    // Destroy the store on a temporary thread. malloc caches freed memory per thread and counts it as in use until that
    // thread ends.
    std::thread([this] { store_.reset(); }).join();
    return with - Heap();
  };
  for (const bool packed : {false, true}) {
    const int64_t few = held(300, packed), each = (held(3000, packed) - few) / 2700;
    std::cout << each << " bytes for each replica" << (packed ? " in a pack" : "") << std::endl;
    EXPECT_LE(each, 100);
  }
}

// While startup scans a pack (a file of many small replicas), the heap may grow by at most 100 bytes per replica. Even
// a temporary peak matters, since malloc may never return the memory to the system.
TEST_F(IndexTest, AStartDoesNotCollectTheSlotsOfAPack) {
  Make(1, 1001, true);
  heaps_.emplace();
  Start(files_->AfterPowerCut());
  ASSERT_GT(heaps_->size(), 1u);
  EXPECT_LE((heaps_->back() - heaps_->front()) / 1000, 100);
}

TEST_F(IndexTest, AReleasedReplicaKeepsItsPlaceInTheOrderAndItsFence) {
  Make(1, 2);
  const uint64_t numbering = Loaded(1)->position().numbering;
  ASSERT_TRUE(IsReleased(1));
  const std::shared_ptr<Replica> replica = store_->Find(ChunkId{1}, kOne);
  EXPECT_EQ(replica->version(), ChunkVersion{1});
  const uint64_t syncs = files_->syncs();
  EXPECT_TRUE(store_->syncer().Sync(replica));
  EXPECT_EQ(files_->syncs(), syncs) << "it is known to be durable";
  ASSERT_TRUE(store_->Load(replica));
  const auto late = Admit(*replica, Ticket(19, 7), {});
  EXPECT_TRUE(!late && late.error().code == ErrorCode::kLeaseLapsed);
  const auto next = Admit(*replica, Ticket(20, 2), {});
  ASSERT_TRUE(next);
  EXPECT_EQ(next->number, 2u);
  EXPECT_EQ(next->numbering, numbering);
}

TEST_F(IndexTest, AReplicaWithMoreToRememberIsNotReleased) {
  using Held = const std::shared_ptr<Replica>&;
  const Error why{ErrorCode::kCorrupt, "damaged"};
  const std::vector<std::function<void(Held)>> states = {
      [](Held replica) { (void)replica->Freeze({}, 0); },
      [](Held replica) {
        (void)Admit(*replica, {.version = ChunkVersion{1}, .number = 9, .numbering = replica->position().numbering},
                    {});
      },
      [](Held replica) { replica->SetAside(); },
      [&](Held replica) { store_->trust().MarkBad(replica, why); },
      [&](Held replica) { store_->trust().MarkDamaged(replica, why); },
      [&](Held replica) { disk().history().suspects().Add({replica->name()}); },
      [&](Held replica) {
        disk().history().suspects().Add({replica->name()});
        replica->NeedRecovery();
        disk().history().suspects().Remove(replica->name());
      },
      [](Held replica) { replica->DoubtAll(); }};
  Make(1, states.size() + 1);
  for (uint64_t chunk = 1; chunk <= states.size(); ++chunk) {
    states[chunk - 1](Loaded(chunk));
    EXPECT_FALSE(IsReleased(chunk)) << chunk;
    const std::weak_ptr<Replica> watched = Loaded(chunk);
    store_->LetGo(watched.lock());
    EXPECT_FALSE(watched.expired()) << chunk;
  }
}

// ---- startup ----

TEST_F(IndexTest, AStartReadsNothingForEachReplica) {
  uint64_t made = 1;
  for (const uint64_t count : {60, 600}) {
    Make(made, count + 1);
    made = count + 1;
    const auto before = Inventory();
    SaveIndex();
    Start(files_->AfterPowerCut());
    EXPECT_EQ(reads_, 0) << count;
    EXPECT_EQ(Inventory(), before);
    Restart();
    EXPECT_EQ(reads_, 0) << count;
  }
}

TEST_F(IndexTest, AStartReadsAPackInAFewPieces) {
  for (const uint64_t count : {60, 600}) {
    Start(std::make_unique<test::FakeFiles>());
    Make(1, count + 1, true);
    const auto before = Inventory();
    Start(files_->AfterPowerCut());
    EXPECT_EQ(reads_, 16) << count;
    EXPECT_EQ(Inventory(), before);
  }
}

TEST_F(IndexTest, WhatHappenedSinceTheIndexWasSavedIsFound) {
  Make(1, 21);
  Restart();
  Make(21, 22);
  ASSERT_TRUE(files_->Unlink(PathOf(3)));
  files_->SyncAll();
  Raise(1);
  Write(Loaded(2), 2);
  for (const bool power : {false, true}) {
    std::unique_ptr<test::FakeFiles> kept = files_->Copy();
    Start(power ? files_->AfterPowerCut() : files_->Copy());
    EXPECT_LE(reads_, 8) << "three headers, and the last write";
    EXPECT_EQ(store_->VersionOf(ChunkId{1}, kOne), ChunkVersion{2});
    const std::vector<pb::ReplicaReport> in_doubt = store_->trust().InDoubt(disk(), 10);
    EXPECT_TRUE(in_doubt.size() == 1 && in_doubt[0].chunk() == 2);
    EXPECT_FALSE(store_->Has(disk(), ChunkId{3}, kOne));
    EXPECT_EQ(store_->VersionOf(ChunkId{21}, kOne), ChunkVersion{1});
    store_.reset();
    files_ = std::move(kept);
  }
}

TEST_F(IndexTest, AnEarlierVersionVoidsTheIndex) {
  Make(1, 2);
  Restart();
  // Simulate an older release of the server. It writes DIR/run without the number that validates the index, and a power
  // cut loses the new timestamps of a replica that it changed (clock_ns = 0 freezes them).
  ASSERT_TRUE(ReplaceFile(*files_, "/d", "run", RunMark{.run = 5}.Encode()));
  files_->clock_ns = 0;
  Raise(1);
  for (int start = 0; start < 2; ++start) {
    Start(files_->AfterPowerCut());
    EXPECT_EQ(store_->VersionOf(ChunkId{1}, kOne), ChunkVersion{2});
  }
}

TEST_F(IndexTest, DirtyRegionsOfAnotherRunAreInDoubtWhateverTheIndexSays) {
  Make(1, 2);
  Write(Loaded(1), 2);
  Restart();
  Start(files_->Copy());
  EXPECT_TRUE(store_->trust().InDoubt(disk(), 10).empty()) << "a clean stop leaves no dirty regions";
  Write(Loaded(1), 3);
  SaveIndex();
  Start(files_->Copy());
  EXPECT_EQ(store_->trust().InDoubt(disk(), 10).size(), 1u);
}

TEST_F(IndexTest, AnIndexThatIsStaleDamagedOrMissingOnlyCostsReads) {
  Make(1, 11);
  Restart();
  const std::string stale = files_->Content("/d/index", 0, 1 << 20);
  Raise(4);
  const auto expected = Inventory();
  const std::vector<std::pair<int, std::function<void()>>> faults = {
      {1, [&] { Overwrite("/d/index", stale); }},
      {10, [&] { files_->FlipBit("/d/index", 56); }},
      {10, [&] { files_->MakeUnreadable("/d/index", 0); }},
      {10,
       [&] { ASSERT_TRUE(ReplaceFile(*files_, "/d", "index", stale.substr(0, stale.size() - sizeof(IndexRecord)))); }},
      {10, [&] { ASSERT_TRUE(ReplaceFile(*files_, "/d", "index", "")); }},
      {10, [&] { ASSERT_TRUE(files_->Unlink("/d/index")); }}};
  for (const auto& [reads, fault] : faults) {
    store_->Stop(true);
    fault();
    Start();
    EXPECT_EQ(Inventory(), expected);
    EXPECT_EQ(reports_, 0);
    SaveIndex();
    EXPECT_EQ(reads_, reads) << "and none is read again for the new index";
  }
  cluster_ = "another";
  Start(files_->Copy());
  EXPECT_EQ(reports_, 10);
}

TEST_F(IndexTest, AnOldCopyIsCaughtAtItsFirstUse) {
  Make(1, 2);
  const std::string old = files_->Content(PathOf(1), 0, kDataOffset + kBlockSize);
  Write(Loaded(1), 2);
  store_->syncer().CleanIdle(disk(), {});
  Restart();
  Overwrite(PathOf(1), old);
  EXPECT_TRUE(Loaded(1)->suspect());
}

TEST_F(IndexTest, ACleaningThatAPowerCutHasUndoneRaisesNoAlarm) {
  Make(1, 2);
  Write(Loaded(1), 2);
  std::unique_ptr<test::FakeFiles> cut = files_->AfterPowerCut();
  const std::string dirty = cut->Content(PathOf(1), 0, kTableOffset);
  store_->syncer().CleanIdle(disk(), {});
  SaveIndex();
  // Simulate a power cut that kept the file's new timestamps, but lost the write that cleared its dirty flags.
  files_->clock_ns = 0;
  Overwrite(PathOf(1), dirty);
  files_->SyncAll();
  Start(files_->AfterPowerCut());
  EXPECT_TRUE(Loaded(1)->file()->in_doubt());
  EXPECT_FALSE(Loaded(1)->suspect());
}

TEST_F(IndexTest, KnownDamageIsReportedByTheNextStart) {
  Make(1, 3);
  Make(3, 5, true);
  for (const uint64_t chunk : {1, 3}) store_->trust().MarkDamaged(Loaded(chunk), {ErrorCode::kCorrupt, "damaged"});
  Restart();
  EXPECT_EQ(reports_, 2);
}

TEST_F(IndexTest, AFileThatWasJustWrittenWaitsForTheNextSaving) {
  files_->clock_ns = WallClock();
  Make(1, 2);
  SaveIndex();
  EXPECT_FALSE(*files_->Exists("/d/index"));
}

// ---- several disks ----

class ThreeDisksTest : public IndexTest {
 protected:
  ThreeDisksTest() { directories_ = {{"/a", 10 * kGiB, 2}, {"/b", 10 * kGiB, 2}, {"/c", 10 * kGiB, 2}}; }
};

TEST_F(ThreeDisksTest, NewReplicasGoToAllByTheirFreeSpace) {
  for (const int count : Spread()) EXPECT_NEAR(count, 1000, 250);
  for (const size_t old : {0, 1}) disk(old).AddUsed(5 * kGiB);
  const std::vector<int> counts = Spread();
  EXPECT_NEAR(counts[0], 750, 250);
  EXPECT_NEAR(counts[2], 1500, 250);
  disk(2).SetDraining(true);
  EXPECT_EQ(Spread()[2], 0);
}

TEST_F(ThreeDisksTest, ALongQueueGetsFewNewReplicas) {
  std::promise<void> gate;
  const std::shared_future<void> open = gate.get_future().share();
  for (uint64_t i = 0; i < 20; ++i) disk(1).work().For(ChunkId{i}).Push([open] { open.wait(); });
  EXPECT_LT(Spread()[1], 150);
  gate.set_value();
}

TEST_F(ThreeDisksTest, ADiskThatHangsGetsFewNewReplicasBeforeItHasAQueue) {
  std::promise<void> gate;
  disk(1).work().For(ChunkId{1}).Push([open = gate.get_future().share()] { open.wait(); });
  EXPECT_TRUE(test::Eventually([&] { return Spread()[1] < 300; }));
  gate.set_value();
}

TEST_F(ThreeDisksTest, WhatLeavesTheFullestGoesToTheEmptiest) {
  Make(1, 4);
  disk(0).AddUsed(5 * kGiB);
  disk(2).AddUsed(kGiB);
  const auto leaving = store_->Leaving(8, test::TestSeed());
  ASSERT_FALSE(leaving.empty());
  EXPECT_EQ(Spread(leaving[0].first)[1], 3000);
}

TEST_F(ThreeDisksTest, ADrainingDiskGetsPastItsBadReplicas) {
  Make(1, 301);
  for (uint64_t chunk = 1; chunk < 300; ++chunk)
    disk().index().Update({ChunkId{chunk}, kOne}, [](IndexEntry& e) { e.bad = true; });
  disk().SetDraining(true);
  size_t found = 0;
  for (uint64_t random = 0; random < 600; ++random) found += store_->Leaving(1, random).at(0).first == ChunkId{300};
  EXPECT_GT(found, 0u);
}

TEST_F(ThreeDisksTest, TheListGoesOverAllInOrderAndSplitsNoChunk) {
  for (uint64_t chunk = 1; chunk <= 2000; ++chunk)
    ASSERT_TRUE(store_->FindOrCreate(ChunkId{chunk}, kOne, ChunkVersion{1}, disk(chunk % 7 % 3)));
  ASSERT_TRUE(store_->FindOrCreate(ChunkId{1900}, InstanceId{2}, ChunkVersion{1}, disk(2)));
  const std::vector<pb::ReplicaReport> page = store_->ListFrom(ChunkId{101}, 1800);
  ASSERT_EQ(page.size(), 1801u);
  for (size_t i = 0; i < 1800; ++i) ASSERT_EQ(page[i].chunk(), 101 + i);
  EXPECT_EQ(page.back().instance(), 2u);
  EXPECT_EQ(store_->ListFrom(ChunkId{1901}, 1800).size(), 100u);
}

}  // namespace
}  // namespace shoal
