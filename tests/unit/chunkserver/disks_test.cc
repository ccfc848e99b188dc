// Data directories: whose they are, and what happens when they fill up or fail.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>

#include "chunkserver/disk/overwrites.h"
#include "chunkserver/disk/run_mark.h"
#include "chunkserver/store/store.h"
#include "common/base/checksum.h"
#include "tests/support/eventually.h"
#include "tests/support/fake_files.h"
#include "tests/support/temp_dir.h"

namespace shoal {
namespace {

class DirectoriesTest : public testing::Test {
 protected:
  std::string Make(const std::string& name) {
    std::filesystem::create_directory(root_.path() + "/" + name);
    return root_.path() + "/" + name;
  }
  Result<OpenedDisks> Open(std::vector<std::string> paths) {
    std::vector<DataDirectory> directories;
    for (auto& path : paths) directories.push_back({path, 0});
    return OpenDisks(RealFiles(), directories, 0);
  }
  void Mark(const std::string& path, const std::string& server, const std::string& cluster) {
    ASSERT_TRUE(WriteIdentity(RealFiles(), path, {server, cluster}).has_value());
  }
  static std::string Why(const Result<OpenedDisks>& result) { return result ? "opened" : result.error().message; }

  test::TempDir root_;
};

TEST_F(DirectoriesTest, NewOnesBecomeOneServer) {
  std::string a = Make("a"), b = Make("b");
  std::string uuid;
  {
    auto opened = Open({a, b});
    ASSERT_TRUE(opened.has_value()) << Why(opened);
    uuid = opened->identity.server_uuid;
    EXPECT_EQ(uuid.size(), 36u);
    EXPECT_TRUE(opened->identity.cluster_uuid.empty());
    EXPECT_TRUE(std::filesystem::is_directory(a + "/chunks/ff"));
  }
  std::string c = Make("c");
  auto again = Open({a, b, c});
  ASSERT_TRUE(again.has_value()) << Why(again);
  EXPECT_EQ(again->identity.server_uuid, uuid);
}

TEST_F(DirectoriesTest, OfAnotherServerOrClusterAreRefusedByName) {
  std::string a = Make("a"), b = Make("b");
  Mark(a, "server-1", "cluster-1");
  Mark(b, "server-2", "cluster-1");
  auto refused = Open({a, b});
  ASSERT_FALSE(refused.has_value());
  for (const char* word : {"server-1", "server-2"})
    EXPECT_NE(Why(refused).find(word), std::string::npos) << Why(refused);
  EXPECT_NE(Why(refused).find(b), std::string::npos);
  Mark(b, "server-1", "cluster-2");
  refused = Open({a, b});
  ASSERT_FALSE(refused.has_value());
  for (const char* word : {"cluster-1", "cluster-2"})
    EXPECT_NE(Why(refused).find(word), std::string::npos) << Why(refused);
}

TEST_F(DirectoriesTest, ThisRunOfTheSystemHasANumber) {
  EXPECT_NE(RealFiles().BootId(), 0u);
  EXPECT_EQ(RealFiles().BootId(), RealFiles().BootId());
}

TEST_F(DirectoriesTest, MissingUnreadableForeignOrInUse) {
  EXPECT_EQ(Open({root_.path() + "/none"}).error().code, ErrorCode::kNotFound);
  std::string a = Make("a");
  std::ofstream(a + "/thesis.txt") << "all of it";
  auto refused = Open({a});
  ASSERT_FALSE(refused.has_value());
  EXPECT_NE(Why(refused).find("thesis.txt"), std::string::npos) << Why(refused);
  std::ofstream(root_.path() + "/file") << "x";
  EXPECT_FALSE(Open({root_.path() + "/file"}).has_value());

  std::string b = Make("b");
  auto first = Open({b});
  ASSERT_TRUE(first.has_value());
  auto second = Open({b});
  ASSERT_FALSE(second.has_value());
  EXPECT_EQ(second.error().code, ErrorCode::kBusy);
  EXPECT_NE(Why(second).find("another chunkserver"), std::string::npos);

  std::string c = Make("c");
  std::ofstream(c + "/identity") << "rubbish";
  EXPECT_EQ(Open({c}).error().code, ErrorCode::kCorrupt);
  std::ofstream(c + "/identity") << "shoal data directory\nformat 9\nserver x\ncluster y\n";
  EXPECT_EQ(Open({c}).error().code, ErrorCode::kNotSupported);

  if (geteuid() != 0) {
    std::string d = Make("d");
    chmod(d.c_str(), 0);
    auto unreadable = Open({d});
    ASSERT_FALSE(unreadable.has_value());
    EXPECT_NE(Why(unreadable).find(d), std::string::npos);
    chmod(d.c_str(), 0755);
  }
}

TEST_F(DirectoriesTest, ReplicasWithoutAnIdentityAreNotANewServers) {
  std::string a = Make("a");
  ASSERT_TRUE(Open({a}).has_value());
  std::filesystem::remove(a + "/identity");
  EXPECT_TRUE(Open({a}).has_value()) << "nothing in it yet";
  std::ofstream(a + "/chunks/07/0000000000000107.0000000000000003") << "x";
  std::filesystem::copy(a + "/identity", root_.path() + "/kept");
  std::filesystem::remove(a + "/identity");
  auto refused = Open({a});
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, ErrorCode::kNotEmpty);
  EXPECT_NE(Why(refused).find("0000000000000107"), std::string::npos) << Why(refused);
  std::filesystem::copy(root_.path() + "/kept", a + "/identity");
  EXPECT_TRUE(Open({a}).has_value());
}

TEST_F(DirectoriesTest, UnfinishedCopiesGoReplicasAreFound) {
  std::string a = Make("a");
  ASSERT_TRUE(Open({a}).has_value());
  std::ofstream(a + "/tmp/0000000000000001.0000000000000002") << "half";
  std::ofstream(a + "/chunks/07/0000000000000107.0000000000000003") << "x";
  std::ofstream(a + "/chunks/07/0000000000000108.0000000000000003") << "in the wrong place";
  std::ofstream(a + "/chunks/07/notes") << "x";
  auto opened = Open({a});
  ASSERT_TRUE(opened.has_value());
  EXPECT_TRUE(std::filesystem::is_empty(a + "/tmp"));
  auto found = opened->disks[0]->Scan();
  ASSERT_TRUE(found.has_value());
  ASSERT_EQ(found->size(), 1u);
  EXPECT_EQ((*found)[0].first, ChunkId{0x107});
  EXPECT_TRUE(std::filesystem::exists(a + "/chunks/07/notes")) << "nothing is deleted because it is unknown";
}

TEST(OverwritesTest, AFailedSyncIsRepeated) {
  test::FakeFiles files;
  Overwrites overwrites;
  ASSERT_TRUE(overwrites.Open(files, "", false).has_value());
  pb::OverwriteTimes times;
  times.set_overwritten_ns(5);
  overwrites.Note({ChunkId(1), InstanceId(1)}, times);
  files.fails = [](const std::string& call, const std::string&) { return call == "sync" ? ENOSPC : 0; };
  EXPECT_FALSE(overwrites.Sync().has_value());
  EXPECT_FALSE(overwrites.Sync().has_value());
  files.fails = nullptr;
  EXPECT_TRUE(overwrites.Sync().has_value());
}

TEST(RunMarkTest, ARunEndsWhereNoCleanStopWas) {
  test::FakeFiles files;
  ASSERT_TRUE(files.CreateDirectory("/d").has_value());
  ASSERT_TRUE(files.SyncDirectory("/").has_value());
  RunMark first = *BeginRun(files, "/d");
  EXPECT_FALSE(first.clean) << "nothing is known of a directory without a mark";
  RunMark second = *BeginRun(files, "/d");
  EXPECT_FALSE(second.clean);
  EXPECT_NE(second.run, first.run);
  ASSERT_TRUE(EndRunCleanly(files, "/d", second.run).has_value());
  files.PowerCut();
  RunMark third = *BeginRun(files, "/d");
  EXPECT_TRUE(third.clean);
  EXPECT_EQ(third.run, second.run);
  files.PowerCut();
  RunMark fourth = *BeginRun(files, "/d");
  EXPECT_FALSE(fourth.clean) << "the mark is gone before anything is written";
  EXPECT_NE(fourth.run, third.run);
  for (const char* text : {"", "shoal run\n", "shoal run\nformat 2\nrun 5\nclean\n",
                           "shoal run\nformat 1\nrun 0\nclean\n", "shoal run\nformat 1\nrun 5\nmaybe\n"}) {
    ASSERT_TRUE(ReplaceFile(files, "/d", "run", text).has_value());
    EXPECT_FALSE(BeginRun(files, "/d")->clean) << text;
  }
}

TEST(RunMarkTest, AFullDiskIsStartedWithoutAMark) {
  test::FakeFiles files;
  ASSERT_TRUE(files.CreateDirectory("/d").has_value());
  ASSERT_TRUE(files.SyncDirectory("/").has_value());
  const uint64_t run = BeginRun(files, "/d")->run;
  ASSERT_TRUE(EndRunCleanly(files, "/d", run).has_value());
  files.capacity = 0;
  auto full = BeginRun(files, "/d");
  ASSERT_TRUE(full.has_value()) << full.error().message;
  EXPECT_EQ(full->run, run);
  files.PowerCut();
  files.capacity = 1 << 20;
  EXPECT_FALSE(BeginRun(files, "/d")->clean) << "the clean stop was one before";
}

class StoreTest : public testing::Test {
 protected:
  void SetUp() override { Start({{"/d", 0}}); }
  void Start(std::vector<DataDirectory> directories) {
    for (auto& d : directories) (void)files_.CreateDirectory(d.path);
    auto opened = OpenDisks(files_, directories, 1 << 20);
    ASSERT_TRUE(opened.has_value()) << opened.error().message;
    store_ =
        std::make_unique<ReplicaStore>(std::move(opened->disks), 8, metrics_,
                                       [this](const pb::ReplicaReport& r, const Error&) { bad_.push_back(r.chunk()); });
    store_->SetCluster("c");
    store_->Start();
    while (!store_->inventory_ready()) std::this_thread::yield();
  }
  // A replica with a file.
  std::shared_ptr<Replica> Make(uint64_t chunk) {
    auto replica = store_->FindOrCreate(ChunkId{chunk}, InstanceId{1}, ChunkVersion{1}, *store_->disks()[0]);
    EXPECT_TRUE(replica.has_value());
    std::unique_lock io((*replica)->io);
    EXPECT_TRUE(store_->CreateFile(*replica).has_value());
    return *replica;
  }
  // The same after its first write.
  std::shared_ptr<Replica> MakeAndWrite(uint64_t chunk) {
    auto replica = *store_->FindOrCreate(ChunkId{chunk}, InstanceId{1}, ChunkVersion{1}, *store_->disks()[0]);
    std::unique_lock io(replica->io);
    EXPECT_TRUE(store_->CreateFile(replica).has_value());
    WriteOperation write;
    write.ranges = {{0, 3}};
    write.payload = Buffer::CopyOf("abc");
    write.checksums = {BlockChecksum("abc", 3)};
    EXPECT_TRUE(replica->file()->Apply(write, replica->disk.intent()).has_value());
    replica->Edited();
    return replica;
  }

  // Occupies all of the disk's sync threads, until the promise is kept or dropped.
  static std::promise<void> HoldSyncs(Disk& disk) {
    std::promise<void> gate;
    const std::shared_future<void> opened = gate.get_future().share();
    for (size_t i = 0; i < std::max<size_t>(2, disk.work().depth()); ++i)
      disk.syncs().Push([opened] { opened.wait(); });
    return gate;
  }

  Status Drop(const std::shared_ptr<Replica>& replica) {
    std::promise<Status> done;
    store_->Drop(replica, [&done](const Status& status) { done.set_value(status); });
    return done.get_future().get();
  }

  test::FakeFiles files_;
  Metrics registry_;
  ChunkMetrics metrics_{registry_};
  std::vector<uint64_t> bad_;
  std::unique_ptr<ReplicaStore> store_;
};

TEST_F(StoreTest, OpenFilesAreBounded) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 40; ++c) replicas.push_back(Make(c));
  int open = 0;
  for (auto& r : replicas) open += r->file() != nullptr;
  EXPECT_LE(open, 9);
  for (auto& r : replicas) EXPECT_TRUE(store_->Load(r).has_value());
}

TEST(StoragePool, OfZfsIsWhatTheDatasetsNameBeginsWith) {
  const std::vector<MountEntry> mounts = ParseMountInfo(
      "40 1 0:41 / /tank rw shared:1 - zfs tank rw,xattr\n"
      "41 40 0:42 / /a rw shared:2 - zfs tank/shoal/a rw,xattr\n"
      "42 1 0:43 / /b rw shared:3 - zfs tank2/a rw,xattr\n");
  const auto pool = [&](unsigned minor) { return ZfsPoolOf(mounts, makedev(0, minor)); };
  EXPECT_EQ(pool(41).id, pool(42).id);
  EXPECT_NE(pool(41).dataset, pool(42).dataset);
  EXPECT_NE(pool(41).id, pool(43).id);
  EXPECT_EQ(pool(44).id, makedev(0, 44));
}

TEST_F(StoreTest, AFileStaysOpenUntilItsWritesAreSynced) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 40; ++c) {
    replicas.push_back(MakeAndWrite(c));
    for (auto& r : replicas) {
      const Replica::Unsynced due = r->unsynced();
      EXPECT_TRUE(due.file || !due.data);
    }
  }
  auto open = [&] {
    return std::count_if(replicas.begin(), replicas.end(), [](auto& r) { return r->file() != nullptr; });
  };
  uint64_t next = 100;
  auto few = [&] {
    Make(next++);
    return open() <= 8;
  };
  EXPECT_TRUE(test::Eventually(few)) << "they are synced when there are too many";
}

TEST_F(StoreTest, WhatIsSyncedAndIdleIsCleaned) {
  auto replica = Make(1), reopened = Make(2);
  for (auto& r : {replica, reopened}) {
    r->Edited();
    ASSERT_TRUE(store_->syncer().Sync(r).has_value());
  }
  reopened->TakeFile();
  Disk& disk = replica->disk;
  store_->syncer().CleanIdle(disk, std::chrono::hours(1));
  EXPECT_TRUE(replica->file()->dirty_regions().all()) << "not idle for long enough";
  uint64_t before = files_.syncs();
  store_->syncer().CleanIdle(disk, {});
  EXPECT_TRUE(replica->file()->dirty_regions().none());
  EXPECT_TRUE(reopened->file()->dirty_regions().none());
  EXPECT_EQ(files_.syncs(), before) << "nor is there anything to sync in the one that was opened again";
  replica->Edited();
  store_->syncer().CleanIdle(disk, {});
  ASSERT_TRUE(store_->syncer().Sync(replica).has_value()) << "and so it is the next time";
  EXPECT_TRUE(replica->disk.RemoveCleanable(*replica));
}

TEST_F(StoreTest, AFileIsCleanedBeforeItIsClosed) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 40; ++c) {
    replicas.push_back(Make(c));
    replicas.back()->Edited();
    ASSERT_TRUE(store_->syncer().Sync(replicas.back()).has_value());
  }
  EXPECT_GT(std::ranges::count_if(replicas, [](auto& r) { return r->file() == nullptr; }), 20);
  int opened = 0;
  files_.fails = [&](const std::string& call, const std::string&) {
    opened += call == "open";
    return 0;
  };
  const uint64_t before = files_.syncs();
  store_->syncer().CleanIdle(replicas[0]->disk, {});
  EXPECT_EQ(opened, 0);
  EXPECT_EQ(files_.syncs(), before);
  files_.fails = nullptr;
  for (auto& replica : replicas) {
    ASSERT_TRUE(store_->Load(replica).has_value());
    EXPECT_TRUE(replica->file()->dirty_regions().none()) << replica->chunk.value;
  }
}

// A disk that syncs more slowly than new files come: some are closed before.
TEST_F(StoreTest, WhatWasSyncedWhileItWasClosedIsNotSyncedAgain) {
  Disk& disk = *store_->disks()[0];
  std::promise<void> gate = HoldSyncs(disk);
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 700; ++c) {
    replicas.push_back(MakeAndWrite(c));
  }
  EXPECT_GT(std::ranges::count_if(replicas, [](auto& r) { return r->file() == nullptr; }), 100);
  ASSERT_EQ(disk.DirtyReplicas().size(), replicas.size());
  gate.set_value();
  ASSERT_TRUE(test::Eventually([&] { return disk.BeginTidying(); })) << "the store's own sync has ended";
  ASSERT_TRUE(disk.DirtyReplicas().empty());
  const uint64_t before = files_.syncs();
  store_->syncer().CleanIdle(disk, {});
  EXPECT_EQ(files_.syncs(), before);
  for (auto& replica : replicas) {
    ASSERT_TRUE(store_->Load(replica).has_value());
    EXPECT_TRUE(replica->file()->dirty_regions().none()) << replica->chunk.value;
  }
}

TEST_F(StoreTest, WhatIsWrittenAllTheTimeIsNotSyncedAllTheTime) {
  auto busy = Make(1), other = Make(2);
  busy->Edited();
  other->Edited();
  const auto then = std::chrono::steady_clock::now();
  files_.fails = [&](const std::string& call, const std::string&) {
    if (call == "sync") busy->Edited();  // the next write comes before the end of the sync
    return 0;
  };
  ASSERT_TRUE(store_->syncer().Sync(busy).has_value());
  files_.fails = nullptr;
  std::vector<std::shared_ptr<Replica>> waiting;
  for (int i = 0; i < 1000 && waiting.size() != 1; ++i) {  // time goes on between the two looks at the clock
    waiting = busy->disk.DirtySince(std::chrono::steady_clock::now() - then);
  }
  EXPECT_EQ(waiting, std::vector{other}) << "what is not synced of the busy one is younger";
  EXPECT_EQ(busy->disk.DirtyReplicas().size(), 2u);
}

TEST_F(StoreTest, AFailedSyncMakesABadReplicaForEver) {
  auto good = Make(1), broken = Make(2);
  ASSERT_TRUE(store_->SyncAll(good->disk).has_value());
  good->Edited();
  broken->Edited();
  files_.fails = [&](const std::string& call, const std::string& path) {
    return call == "sync" && path.find("0000000000000002.") != std::string::npos ? EIO : 0;
  };
  EXPECT_TRUE(store_->syncer().Sync(good).has_value());
  EXPECT_FALSE(store_->syncer().Sync(broken).has_value());
  EXPECT_EQ(bad_, (std::vector<uint64_t>{2}));
  EXPECT_TRUE(broken->disk.failed());
  EXPECT_TRUE(broken->disk.Report().failed());
  EXPECT_EQ(broken->disk.Available(), 0u) << "nothing new is placed there";
  files_.fails = nullptr;
  EXPECT_FALSE(store_->syncer().Sync(broken).has_value()) << "never called again and hoped";
  auto all = store_->SyncAll(broken->disk);
  ASSERT_FALSE(all.has_value()) << "the kernel says it once, and whoever syncs all has not heard of it";
  EXPECT_NE(all.error().message.find("0000000000000002."), std::string::npos) << all.error().message;
  EXPECT_TRUE(store_->SyncAll(broken->disk).has_value()) << "told, and reported";
  EXPECT_TRUE(store_->Load(good).has_value()) << "what can be read is read";
}

// Whatever name the kernel has for it.
class DiskErrorTest : public StoreTest, public testing::WithParamInterface<int> {};

TEST_P(DiskErrorTest, OfASyncIsTheDisks) {
  auto replica = Make(1);
  ASSERT_TRUE(store_->SyncAll(replica->disk).has_value());
  replica->Edited();
  files_.fails = [](const std::string& call, const std::string&) { return call == "sync" ? GetParam() : 0; };
  EXPECT_EQ(store_->syncer().Sync(replica).error().code, ErrorCode::kIo);
  EXPECT_EQ(bad_, (std::vector<uint64_t>{1}));
  EXPECT_TRUE(replica->disk.failed());
  files_.fails = nullptr;
  EXPECT_FALSE(store_->SyncAll(replica->disk).has_value()) << "`shoal sync` must not say that all is safe";
  store_->Stop(true);
  EXPECT_FALSE(BeginRun(files_, "/d")->clean) << "what is there is not trusted after the next start either";
}

TEST_P(DiskErrorTest, OfOneFileIsThatReplicas) {
  auto replica = Make(1);
  ASSERT_TRUE(store_->syncer().Sync(replica).has_value());
  for (const char* failing : {"open", "read"}) {
    replica->TakeFile();
    files_.fails = [&](const std::string& call, const std::string&) { return call == failing ? GetParam() : 0; };
    EXPECT_EQ(store_->Load(replica).error().code, ErrorCode::kCorrupt) << "others have it: no answer to a client";
  }
  EXPECT_EQ(bad_, (std::vector<uint64_t>{1}));
  EXPECT_FALSE(replica->disk.failed());
}

TEST_P(DiskErrorTest, OfANewFileIsTheDisks) {
  files_.fails = [](const std::string& call, const std::string&) { return call == "open to write" ? GetParam() : 0; };
  Disk& disk = *store_->disks()[0];
  auto replica = store_->FindOrCreate(ChunkId{1}, InstanceId{1}, ChunkVersion{1}, disk);
  std::unique_lock io((*replica)->io);
  EXPECT_EQ(store_->CreateFile(*replica).error().code, ErrorCode::kIo);
  EXPECT_TRUE(disk.failed());
}

INSTANTIATE_TEST_SUITE_P(All, DiskErrorTest,
                         testing::Values(EIO, EBADMSG, EUCLEAN, ENODATA, ETIMEDOUT, EREMOTEIO, ENOLINK, EILSEQ, EBADE,
                                         ENODEV, ETIME, EINVAL, EBUSY, EACCES, ELOOP));

TEST_F(StoreTest, WhatLiesOnAFailedDiskIsHandedInAsBad) {
  Make(4);
  EXPECT_FALSE(store_->ListFrom(ChunkId{4}, 1).at(0).bad());
  store_->disks()[0]->Note({ErrorCode::kIo, "broken"});
  EXPECT_TRUE(store_->ListFrom(ChunkId{4}, 1).at(0).bad());
}

TEST_F(StoreTest, ABadSectorInAHeaderIsOneReplicas) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 6; ++c) {
    replicas.push_back(Make(c));
    ASSERT_TRUE(store_->syncer().Sync(replicas.back()).has_value());
    replicas.back()->TakeFile();
    if (c != 2) files_.MakeUnreadable(fmt::format("/d/chunks/{0:02x}/{0:016x}.{1:016x}", c, 1), 0);
  }
  Disk& disk = replicas[0]->disk;
  for (int i = 0; i < 5; ++i) EXPECT_FALSE(store_->Load(replicas[0]).has_value());
  EXPECT_EQ(bad_, (std::vector<uint64_t>{1}));
  EXPECT_TRUE(store_->Load(replicas[1]).has_value());
  for (size_t i : {2, 3, 4}) EXPECT_FALSE(store_->Load(replicas[i]).has_value());
  EXPECT_FALSE(disk.failed());
  EXPECT_FALSE(store_->Load(replicas[5]).has_value());
  EXPECT_TRUE(disk.failed()) << "several in a row are no bad sectors";
}

TEST_F(StoreTest, BadReplicasAreToldAFewAtATime) {
  for (uint64_t c = 1; c <= 7; ++c) store_->trust().MarkBad(Make(c), {ErrorCode::kCorrupt, "damaged"});
  std::set<uint64_t> told;
  for (int i = 0; i < 3; ++i) {
    auto some =
        store_->trust().NextBadReports(2, [](const pb::ReplicaReport& replica) { return replica.chunk() != 3; });
    EXPECT_EQ(some.size(), 2u);
    for (const auto& [replica, why] : some) told.insert(replica.chunk());
  }
  EXPECT_EQ(told, (std::set<uint64_t>{1, 2, 4, 5, 6, 7})) << "each has its turn";
}

TEST_F(StoreTest, TooManyOpenFilesSaysNothingOfAReplica) {
  auto replica = Make(1);
  replica->Edited();
  files_.fails = [](const std::string& call, const std::string&) { return call == "sync directory" ? EMFILE : 0; };
  auto refused = store_->syncer().Sync(replica);
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded);
  EXPECT_TRUE(bad_.empty());
  EXPECT_FALSE(replica->disk.failed());
  files_.fails = nullptr;
  EXPECT_TRUE(store_->syncer().Sync(replica).has_value());
}

TEST_F(StoreTest, AHeaderThatCantBeReadForWantOfFilesIsReadLater) {
  Make(1);
  store_->Stop(true);
  store_.reset();
  files_.fails = [left = std::make_shared<std::atomic<int>>(2)](const std::string& call, const std::string& path) {
    return call == "open" && path.starts_with("/d/chunks/01/") && (*left)-- > 0 ? EMFILE : 0;
  };
  testing::internal::CaptureStderr();
  ASSERT_NO_FATAL_FAILURE(Start({{"/d", 0}}));
  const std::string log = testing::internal::GetCapturedStderr(), why = std::strerror(EMFILE);
  EXPECT_TRUE(bad_.empty());
  EXPECT_EQ(store_->ListFrom(ChunkId{1}, 1).at(0).version(), 1u);
  const size_t said = log.find(why);
  EXPECT_NE(said, log.npos) << log;
  EXPECT_EQ(log.find(why, said + 1), log.npos) << "once is enough\n" << log;
}

TEST_F(StoreTest, SyncAllSyncsAllAndTheirNames) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 100; ++c) {
    replicas.push_back(Make(c));
    replicas.back()->Edited();
  }
  uint64_t before = files_.syncs();
  Disk& disk = replicas[0]->disk;
  ASSERT_TRUE(store_->SyncAll(disk).has_value());
  EXPECT_LT(files_.syncs() - before, 10u) << "many are synced by one call";
  EXPECT_TRUE(disk.DirtyReplicas().empty());
  replicas[3]->Edited();
  before = files_.syncs();
  ASSERT_TRUE(store_->SyncAll(disk).has_value());
  EXPECT_EQ(files_.syncs() - before, 1u);
  ASSERT_TRUE(store_->syncer().Sync(replicas[3]).has_value());
  EXPECT_EQ(files_.syncs() - before, 1u) << "clean";
}

// Killed, and started again.
class DoubtTest : public StoreTest {
 protected:
  void MakeDoubtful(uint64_t chunks) {
    for (uint64_t c = 1; c <= chunks; ++c) Make(c);
    if (chunks == 1) files_.FlipBit("/d/chunks/01/0000000000000001.0000000000000001", 30);
    store_.reset();
    Start({{"/d", 0}});
  }
};

TEST_F(DoubtTest, ASyncOfAllCountsNoReplicaThatLacksSomething) {
  MakeDoubtful(100);
  Disk& disk = *store_->disks()[0];
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 100; ++c) {
    replicas.push_back(store_->Find(ChunkId{c}, InstanceId{1}));
    ASSERT_TRUE(store_->Load(replicas.back()).has_value());
    replicas.back()->Edited();
    if (c % 2 == 0) continue;
    ASSERT_TRUE(replicas.back()->file()->SetVersion(ChunkVersion{2}).has_value());
    replicas.back()->Raised(ChunkVersion{2}, 0, false);
    store_->trust().Review(*replicas.back());
  }
  EXPECT_EQ(store_->trust().InDoubt(disk, 1000).size(), 50u);
  (void)store_->SyncAll(disk);
  for (size_t i = 0; i < replicas.size(); ++i) {
    const Status synced = store_->syncer().Sync(replicas[i]);
    EXPECT_EQ(synced.has_value(), i % 2 == 0) << i;
  }
}

TEST_F(DoubtTest, WhatIsDamagedMayLackSomethingAsWell) {
  MakeDoubtful(1);
  EXPECT_EQ(bad_.size(), 1u) << "its header is damaged";
  auto in_doubt = store_->trust().InDoubt(*store_->disks()[0], 10);
  ASSERT_EQ(in_doubt.size(), 1u) << "no sync of all may count it";
  EXPECT_TRUE(in_doubt[0].in_doubt());
  store_->Find(ChunkId{1}, InstanceId{1})->Raised(ChunkVersion{2}, 0, false);
  store_->trust().Review(*store_->Find(ChunkId{1}, InstanceId{1}));
  EXPECT_TRUE(store_->trust().InDoubt(*store_->disks()[0], 10).empty());
}

// A recovery makes durable what it has found, and that need not be what was written at the version before.
TEST_F(StoreTest, ASyncOfAVersionThatWasRaisedIsNone) {
  auto replica = Make(1);
  replica->Edited();
  EXPECT_TRUE(store_->syncer().Sync(replica, ChunkVersion{1}).has_value());
  replica->Raised(ChunkVersion{2}, 0, false);
  EXPECT_TRUE(store_->syncer().Sync(replica).has_value());
  const Status old = store_->syncer().Sync(replica, ChunkVersion{1});
  ASSERT_FALSE(old.has_value());
  EXPECT_EQ(old.error().code, ErrorCode::kVersionMismatch);
}

TEST_F(StoreTest, DropRemovesExactlyThatInstance) {
  auto replica = Make(5);
  EXPECT_EQ(store_->Find(ChunkId{5}, InstanceId{2}), nullptr);
  EXPECT_EQ(store_->Find(ChunkId{5}, InstanceId{}), replica);
  ASSERT_TRUE(Drop(replica).has_value());
  EXPECT_EQ(store_->Find(ChunkId{5}, InstanceId{1}), nullptr);
  EXPECT_FALSE(store_->Load(replica).has_value());
  for (auto& path : files_.Paths()) EXPECT_EQ(path.find("/d/chunks/05/"), std::string::npos) << path;
}

TEST_F(StoreTest, ADropIsDurable) {
  auto replica = Make(5);
  replica->Edited();
  ASSERT_TRUE(store_->syncer().Sync(replica).has_value());
  ASSERT_TRUE(Drop(replica).has_value());
  files_.PowerCut();
  for (auto& path : files_.Paths()) EXPECT_EQ(path.find("/d/chunks/05/"), std::string::npos) << path;
}

TEST_F(StoreTest, ASyncWaitsForNoRead) {
  const auto replica = MakeAndWrite(1);
  std::shared_lock reading(replica->io);
  auto synced = std::async(std::launch::async, [&] { return store_->syncer().Sync(replica); });
  EXPECT_EQ(synced.wait_for(30s), std::future_status::ready);
  reading.unlock();
  EXPECT_TRUE(synced.get().has_value());
}

TEST_F(StoreTest, AFailedSyncOfAllCoversWhatWasWrittenWhileItWaited) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 100; ++c) replicas.push_back(Make(c));
  for (size_t i = 1; i < replicas.size(); ++i) replicas[i]->Edited();
  files_.fails = [&](const std::string& call, const std::string&) {
    if (call != "sync") return 0;
    replicas[0]->Edited();
    return EIO;
  };
  EXPECT_FALSE(store_->SyncAll(replicas[0]->disk).has_value());
  files_.fails = nullptr;
  EXPECT_TRUE(replicas[0]->Is(Standing::kBad));
}

TEST_F(StoreTest, ManyDropsShareASync) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (uint64_t c = 1; c <= 100; ++c) {
    replicas.push_back(Make(c));
    replicas.back()->Edited();
  }
  ASSERT_TRUE(store_->SyncAll(replicas[0]->disk).has_value());
  const uint64_t before = files_.syncs();
  std::promise<void> gate, all;
  replicas[0]->disk.removals().Push([&] { gate.get_future().wait(); });
  std::atomic<int> dropped{0};
  for (const auto& replica : replicas) {
    store_->Drop(replica, [&](const Status& status) {
      EXPECT_TRUE(status.has_value());
      if (++dropped == 100) all.set_value();
    });
  }
  gate.set_value();
  all.get_future().wait();
  EXPECT_LT(files_.syncs() - before, 5u);
  files_.PowerCut();
  const size_t directory = std::string("/d/chunks/00/").size();
  for (auto& path : files_.Paths()) EXPECT_FALSE(path.starts_with("/d/chunks/") && path.size() > directory) << path;
}

TEST_F(StoreTest, ADropThatIsRepeatedCountsOnce) {
  auto replica = Make(5);
  ASSERT_TRUE(Drop(replica).has_value());
  ASSERT_TRUE(Drop(replica).has_value());
  Make(6);
  EXPECT_EQ(store_->disks()[0]->Report().replicas(), 1u);
}

TEST_F(StoreTest, ADropBeforeItsHeaderWasReadGivesNothingBack) {
  for (uint64_t c : {1, 2}) Make(c);
  store_.reset();
  auto opened = OpenDisks(files_, {{"/d", 0}}, 1 << 20);
  ASSERT_TRUE(opened.has_value()) << opened.error().message;
  store_ = std::make_unique<ReplicaStore>(std::move(opened->disks), 8, metrics_, nullptr);
  Disk& disk = *store_->disks()[0];
  std::promise<void> gate = HoldSyncs(disk);
  store_->Start();
  EXPECT_TRUE(Drop(store_->Find(ChunkId{1}, InstanceId{1})).has_value());
  EXPECT_FALSE(store_->inventory_ready());
  gate.set_value();
  while (!store_->inventory_ready()) std::this_thread::yield();
  EXPECT_EQ(disk.Report().used_bytes(), ReplicaFile::kFormatBytes);
}

TEST_F(StoreTest, ADiskThatIsFullTakesNothingNew) {
  files_.capacity = 0;
  store_->disks()[0]->RefreshSpace();
  auto refused = store_->ChooseDisk(0, UseReserve::kNone);
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, ErrorCode::kNoSpace);
  EXPECT_EQ(store_->disks()[0]->Report().free_bytes(), 0u);
}

TEST_F(StoreTest, ADiskThatHangsKeepsNoOtherWaiting) {
  store_.reset();
  ASSERT_NO_FATAL_FAILURE(Start({{"/a", 0}, {"/b", 0}}));
  std::promise<void> gate = HoldSyncs(*store_->disks()[0]);
  const Disk& works = *store_->disks()[1];
  for (uint64_t capacity : {1ull << 30, 1ull << 31}) {
    files_.capacity = capacity;
    EXPECT_TRUE(test::Eventually([&] {
      store_->Upkeep(std::chrono::hours(1), std::chrono::hours(1));
      return works.Report().capacity_bytes() == capacity;
    }));
  }
  gate.set_value();
}

TEST_F(StoreTest, FoundAgainAfterARestart) {
  for (uint64_t c = 1; c <= 10; ++c) {
    auto replica = Make(c);
    replica->Edited();
    ASSERT_TRUE(store_->syncer().Sync(replica).has_value());
  }
  for (uint64_t offset : {30, 504}) files_.FlipBit("/d/chunks/03/0000000000000003.0000000000000001", offset);
  store_->Stop(true);
  store_.reset();
  ASSERT_NO_FATAL_FAILURE(Start({{"/d", 0}}));
  while (!store_->inventory_ready()) std::this_thread::yield();
  const std::vector<pb::ReplicaReport> listed = store_->ListFrom(ChunkId{0}, 100);
  ASSERT_EQ(listed.size(), 10u);
  for (const pb::ReplicaReport& one : listed)
    EXPECT_EQ(one.version() == 1 && !one.bad(), one.chunk() != 3) << one.chunk();
  EXPECT_EQ(bad_, (std::vector<uint64_t>{3})) << "its header is bad";
  auto replica = store_->Find(ChunkId{4}, InstanceId{1});
  ASSERT_TRUE(store_->Load(replica).has_value());
  EXPECT_FALSE(replica->position().known);
}

// The next start finds all directories made, but nobody has made their names durable.
TEST(PrepareTest, KilledBeforeTheFirstSyncOfTheDirectories) {
  test::FakeFiles files;
  ASSERT_TRUE(files.CreateDirectory("/d").has_value());
  files.SyncAll();
  std::unique_ptr<test::FakeFiles> killed;
  files.before = [&](const std::string& call, const std::string& path) {
    if (call == "sync directory" && path == "/d/chunks" && !killed) killed = files.Copy();
  };
  ASSERT_TRUE(OpenDisks(files, {{"/d", 0}}, 0).has_value());
  ASSERT_NE(killed, nullptr);
  ASSERT_TRUE(OpenDisks(*killed, {{"/d", 0}}, 0).has_value());
  killed->PowerCut();
  auto left = killed->List("/d/chunks");
  ASSERT_TRUE(left.has_value()) << left.error().message;
  EXPECT_EQ(left->size(), 256u);
}

}  // namespace
}  // namespace shoal
