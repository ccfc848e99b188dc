#include "metaserver/registry/registry.h"

#include <gtest/gtest.h>

#include "metaserver/registry/disk_reports.h"
#include "tests/unit/metaserver/chunks/null_connection.h"

namespace shoal {
namespace {

constexpr BootTime kStart = 1000s;
const ServerId kOne{1};

ServerEntry Entry(uint64_t start_id = 7) {
  ServerEntry e;
  e.id = kOne;
  e.uuid = "u1";
  e.name = "one";
  e.start_id = start_id;
  DiskState disk;
  disk.capacity = 1000 << 20;
  disk.free = 600 << 20;
  disk.used = 400 << 20;
  e.disks = {disk};
  return e;
}

TEST(Registry, LeaseRunsFromTheLastHeartbeat) {
  ServerRegistry reg;
  auto conn = std::make_shared<NullConnection>();
  EXPECT_EQ(reg.State(kOne, kStart), ServerState::kDead);  // unknown
  reg.Register(Entry(), conn, kStart);
  EXPECT_EQ(reg.State(kOne, kStart + 4s), ServerState::kLive);
  EXPECT_TRUE(reg.Heartbeat(kOne, conn.get(), {}, 3, kStart + 4s));
  EXPECT_EQ(reg.State(kOne, kStart + 8s), ServerState::kLive);
  EXPECT_EQ(reg.State(kOne, kStart + 9s), ServerState::kSuspect);
  EXPECT_FALSE(reg.Tick(kStart + 9s));
  EXPECT_EQ(reg.State(kOne, kStart + 9s + kServerLeaseMargin), ServerState::kDead);
  EXPECT_TRUE(reg.Tick(kStart + 10s));
  EXPECT_FALSE(reg.Tick(kStart + 10s));  // told once
  EXPECT_EQ(reg.DeadFor(*reg.Find(kOne), kStart + 12s), 12s - 9s - kServerLeaseMargin);
  // It thaws: its next heartbeat makes it live again.
  EXPECT_TRUE(reg.Heartbeat(kOne, conn.get(), {}, 0, kStart + 20s));
  EXPECT_EQ(reg.State(kOne, kStart + 20s), ServerState::kLive);
  EXPECT_EQ(reg.DeadFor(*reg.Find(kOne), kStart + 20s), 0s);
}

TEST(Registry, AFileSystemThatDirectoriesShareCountsOnce) {
  ServerRegistry reg;
  ServerEntry one = Entry(), two = Entry();
  two.id = ServerId(2);
  one.machine = two.machine = "here";
  for (ServerEntry* entry : {&one, &two}) {
    for (DiskState& disk : entry->disks) disk.file_system = 5, disk.fs_capacity = 1000 << 20, disk.fs_free = 100 << 20;
  }
  one.disks.push_back(one.disks[0]);
  one.Sum();
  EXPECT_EQ(one.space().capacity, 1000u << 20);
  EXPECT_EQ(one.space().used, 800u << 20);
  EXPECT_EQ(one.space().free, 100u << 20);
  reg.Register(one, std::make_shared<NullConnection>(), kStart);
  reg.Register(two, std::make_shared<NullConnection>(), kStart);
  EXPECT_EQ(reg.Space(kStart).capacity, 1000u << 20);
  EXPECT_EQ(reg.Space(kStart).used, 900u << 20) << "no more than the file system holds";
  EXPECT_EQ(reg.Space(kStart).free, 100u << 20);
  two.machine = "there";  // the same number of another machine's
  reg.Register(two, std::make_shared<NullConnection>(), kStart);
  EXPECT_EQ(reg.Space(kStart).capacity, 2000u << 20);
}

TEST(Registry, AFileSystemIsSharedOnlyWhileTwoServersUseIt) {
  ServerRegistry reg;
  auto conn = std::make_shared<NullConnection>();
  ServerEntry one = Entry();
  one.disks[0].fs_capacity = 1000 << 20, one.disks[0].fs_free = 600 << 20;
  ServerEntry two = one;
  two.id = ServerId(2), two.uuid = "u2";
  auto room = [&] { return UsableSpace(reg.Shares(false, kStart), 1); };
  const uint64_t alone = (600 << 20) - kPlacementReserve;
  reg.Register(one, conn, kStart);
  EXPECT_EQ(room(), alone);
  reg.Register(two, conn, kStart);
  EXPECT_EQ(room(), 600u << 20);
  two.disks[0].file_system = 9;
  reg.Heartbeat(two.id, conn.get(), two.disks, 0, kStart);
  EXPECT_EQ(room(), 2 * alone);
  reg.Heartbeat(two.id, conn.get(), one.disks, 0, kStart);
  EXPECT_EQ(room(), 600u << 20);
  reg.Remove(two.id, two.uuid);
  EXPECT_EQ(room(), alone);
  EXPECT_TRUE(reg.Find(kOne)->sums.shared.empty());
  EXPECT_EQ(reg.FindByUuid("u2"), nullptr);
}

// What is left in a directory below the reserve belongs to the replicas that are there.
TEST(Registry, TheReserveIsNoRoomForNewFiles) {
  ServerRegistry reg;
  ServerEntry entry = Entry();
  entry.disks[0].free = kPlacementReserve;
  reg.Register(entry, std::make_shared<NullConnection>(), kStart);
  EXPECT_EQ(UsableSpace(reg.Shares(false, kStart), 1), 0u);
  EXPECT_EQ(UsableSpace(reg.Shares(true, kStart), 1), 400u << 20);
}

TEST(Registry, CleanEndIsDeathAtOnceAndALostConnectionIsNot) {
  ServerRegistry reg;
  std::vector<ServerId> changes;
  reg.OnChange([&](ServerId id) { changes.push_back(id); });
  auto conn = std::make_shared<NullConnection>();
  reg.Register(Entry(), conn, kStart);
  reg.Disconnected(kOne, conn.get(), false, kStart + 1s);
  EXPECT_EQ(reg.State(kOne, kStart + 1s), ServerState::kSuspect);
  auto again = std::make_shared<NullConnection>();
  EXPECT_FALSE(reg.Register(Entry(), again, kStart + 2s));  // the same process
  EXPECT_EQ(reg.State(kOne, kStart + 2s), ServerState::kLive);
  reg.Disconnected(kOne, conn.get(), true, kStart + 2s);  // late news of the old connection
  EXPECT_EQ(reg.State(kOne, kStart + 2s), ServerState::kLive);
  reg.Disconnected(kOne, again.get(), true, kStart + 3s);
  EXPECT_EQ(reg.State(kOne, kStart + 3s), ServerState::kDead);
  EXPECT_EQ(changes.size(), 4u);
  EXPECT_TRUE(reg.Register(Entry(8), again, kStart + 4s));  // another process
  EXPECT_EQ(reg.State(kOne, kStart + 4s), ServerState::kLive);
}

TEST(Registry, DatasetsOfOnePoolShareTheirFreeSpace) {
  const auto dataset = [](uint64_t id, uint64_t held, uint64_t free) {
    return DiskState{.capacity = held + free,
                     .used = held,
                     .free = free,
                     .file_system = 1,
                     .fs_capacity = held + free,
                     .fs_free = free,
                     .dataset = id};
  };
  const SpaceSum space = SumDisks({dataset(1, 100, 500), dataset(2, 300, 500), dataset(3, 100, 20)}, {}, {}).space;
  EXPECT_EQ(space.capacity, 1000u);
  EXPECT_EQ(space.used, 500u);
  EXPECT_EQ(space.free, 500u);
}

// Its only disk was replaced: it came as a new one.
TEST(Registry, ANameMeansTheServerThatLives) {
  ServerRegistry reg;
  reg.AddKnown(Entry(), kStart);
  ServerEntry next = Entry();
  next.id = ServerId(2);
  next.uuid = "u2";
  const BootTime later = kStart + 60s;
  reg.Register(next, std::make_shared<NullConnection>(), later);
  EXPECT_EQ(reg.FindNamed("one", later)->id, next.id);
  EXPECT_EQ(reg.FindNamed("1", later)->id, kOne);
  EXPECT_EQ(reg.FindNamed("two", later), nullptr);
  EXPECT_EQ(reg.CountSeats(3), 1u);
  EXPECT_EQ(reg.FindNamed("one", later + 60s)->id, next.id) << "both are dead";
}

TEST(Registry, HeartbeatOfAnOldConnectionDoesNotCount) {
  ServerRegistry reg;
  auto old_conn = std::make_shared<NullConnection>(), conn = std::make_shared<NullConnection>();
  reg.Register(Entry(), old_conn, kStart);
  reg.Register(Entry(), conn, kStart + 1s);
  EXPECT_FALSE(reg.Heartbeat(kOne, old_conn.get(), {}, 0, kStart + 4s));
  EXPECT_EQ(reg.State(kOne, kStart + 7s), ServerState::kDead);
  EXPECT_NE(reg.State(kOne, kStart + 6s), ServerState::kLive);
}

TEST(Registry, AHeldServerIsSuspectUntilItIsReleasedOnItsConnection) {
  ServerRegistry reg;
  auto old_conn = std::make_shared<NullConnection>(), conn = std::make_shared<NullConnection>();
  reg.Register(Entry(), conn, kStart);
  reg.Hold(kOne);
  EXPECT_EQ(reg.State(kOne, kStart + 1s), ServerState::kSuspect);
  EXPECT_TRUE(reg.Heartbeat(kOne, conn.get(), {}, 0, kStart + 2s));
  EXPECT_EQ(reg.State(kOne, kStart + 2s), ServerState::kSuspect);
  EXPECT_TRUE(reg.Candidates(kStart + 2s).empty());
  reg.Release(kOne, old_conn.get());
  EXPECT_EQ(reg.State(kOne, kStart + 2s), ServerState::kSuspect);
  reg.Release(kOne, conn.get());
  EXPECT_EQ(reg.State(kOne, kStart + 2s), ServerState::kLive);
}

TEST(Registry, KnownServersAreSuspectAfterARestart) {
  ServerRegistry reg;
  reg.AddKnown(Entry(0), kStart);
  EXPECT_EQ(reg.State(kOne, kStart), ServerState::kSuspect);
  EXPECT_EQ(reg.State(kOne, kStart + 6s), ServerState::kDead);
  EXPECT_TRUE(reg.Candidates(kStart).empty());
}

TEST(Registry, KnownServersAreAwaitedWhileOthersComeBack) {
  ServerRegistry reg;
  auto numbered = [](uint32_t number) {
    ServerEntry entry = Entry();
    entry.id = ServerId(number);
    entry.uuid = std::to_string(number);
    return entry;
  };
  for (uint32_t number = 1; number <= 12; ++number) reg.AddKnown(numbered(number), kStart);
  for (uint32_t number = 1; number <= 10; ++number) {
    EXPECT_EQ(reg.State(ServerId(number), kStart + number * 2s), ServerState::kSuspect);
    reg.Register(numbered(number), std::make_shared<NullConnection>(), kStart + number * 2s);
  }
  reg.Register(numbered(1), std::make_shared<NullConnection>(), kStart + 22s);
  EXPECT_EQ(reg.State(ServerId(12), kStart + 24s), ServerState::kDead) << "only a first registration counts";
  reg.Register(numbered(11), std::make_shared<NullConnection>(), kStart + 24s);
  EXPECT_EQ(reg.State(ServerId(12), kStart + 24s), ServerState::kDead);
}

TEST(Registry, PlacementSeesPromisesUntilTheNextReport) {
  ServerRegistry reg;
  auto conn = std::make_shared<NullConnection>();
  reg.Register(Entry(), conn, kStart);
  reg.Promise(kOne, 100 << 20);
  ASSERT_EQ(reg.Candidates(kStart).size(), 1u);
  EXPECT_EQ(reg.Candidates(kStart)[0].free, 500u << 20);
  auto disks = Entry().disks;
  disks[0].failed = true;
  reg.Heartbeat(kOne, conn.get(), disks, 0, kStart + 1s);
  EXPECT_EQ(reg.Candidates(kStart + 1s)[0].free, 0u);  // a failed directory has no room
}

TEST(DisksOf, OtherFilesFillAFileSystemButItsReserveDoesNot) {
  google::protobuf::RepeatedPtrField<pb::DiskReport> reports;
  pb::DiskReport& empty = *reports.Add();
  empty.set_capacity_bytes(100);
  empty.set_fs_capacity_bytes(100);
  empty.set_fs_free_bytes(95);
  empty.set_fs_reserved_bytes(3);
  ServerEntry server;
  server.disks = meta::DisksOf(reports, 30s);
  server.Sum();
  EXPECT_EQ(server.space().filled, 2u);
}

}  // namespace
}  // namespace shoal
