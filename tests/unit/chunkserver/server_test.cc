// One server and its metaserver: registration, leases, reports, failing disks, bad input.
#include <thread>

#include "chunkserver/replica/layout.h"
#include "chunkserver/server/advertised.h"
#include "common/cluster/inventory.h"
#include "common/os/host_name.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

using test::Eventually;
using test::FakeMeta;
using test::RandomBytes;

class ServerTest : public test::ClusterTest {
 protected:
  ServerTest() : ClusterTest(1) {}
};

TEST_F(ServerTest, RegistersAndBelongsToTheClusterFromThenOn) {
  auto registrations = meta_->registrations();
  ASSERT_EQ(registrations.size(), 1u);
  EXPECT_EQ(registrations[0].name(), "cs-0");
  EXPECT_EQ(registrations[0].host(), "host-0");
  EXPECT_TRUE(registrations[0].host_given());
  EXPECT_EQ(registrations[0].machine(), MachineId());
  const auto connection = meta_->ConnectionOf("cs-0");
  EXPECT_EQ(registrations[0].seen_from(), (Address{connection->peer_host(), connection->peer_port()}.ToString()));
  EXPECT_EQ(registrations[0].cluster_uuid(), "");
  EXPECT_EQ(registrations[0].address(), "127.0.0.1:" + std::to_string(members_[0].port));
  ASSERT_EQ(registrations[0].disks_size(), 1);
  EXPECT_GT(registrations[0].disks(0).free_bytes(), 0u);
  StopMember(0);
  StartMember(0);
  WaitRegistered(0);
  auto again = meta_->registrations();
  ASSERT_EQ(again.size(), 2u);
  EXPECT_EQ(again[1].cluster_uuid(), "cluster-1");
  EXPECT_EQ(again[1].server_uuid(), registrations[0].server_uuid());
  EXPECT_NE(again[1].start_id(), registrations[0].start_id());
  EXPECT_NE(members_[0].server->state().find("registered as server 1"), std::string::npos)
      << members_[0].server->state();
}

TEST_F(ServerTest, AnotherClustersMetaserverIsRefusedByName) {
  StopMember(0);
  meta_ = std::make_unique<FakeMeta>("cluster-2");
  StartMember(0);
  EXPECT_TRUE(Eventually([&] { return members_[0].server->state().find("cluster-2") != std::string::npos; }));
  EXPECT_NE(members_[0].server->state().find("cluster-1"), std::string::npos) << members_[0].server->state();
  EXPECT_FALSE(members_[0].server->serving());
}

// ---- restores of the metadata ----

class RestoredMetaTest : public test::ClusterTest {
 protected:
  RestoredMetaTest() : ClusterTest(1) {}
  // Another metaserver takes the place of the one before.
  void Meet(uint32_t incarnation, uint64_t life, uint64_t last_txn = 1000) {
    StopMember(0);
    Stay(incarnation, life, last_txn);
    StartMember(0);
  }
  void Stay(uint32_t incarnation, uint64_t life, uint64_t last_txn) {
    uint16_t port = meta_->address().port;
    meta_.reset();
    meta_ = std::make_unique<FakeMeta>("cluster-1", port, incarnation, life, last_txn);
  }
  void AwaitState(const std::string& what) {
    EXPECT_TRUE(Eventually([&] { return members_[0].server->state().find(what) != std::string::npos; }));
  }
  void ExpectRefused(const std::string& why) {
    AwaitState(why);
    EXPECT_FALSE(members_[0].server->serving()) << members_[0].server->state();
  }
};

TEST_F(RestoredMetaTest, AnEarlierIncarnationIsRefusedAlsoByANewProcess) {
  Meet(1, 0);
  WaitRegistered(0);
  Meet(2, 77);
  WaitRegistered(0);
  Meet(1, 0);
  ExpectRefused("it is not the current one");
  Meet(2, 77);
  WaitRegistered(0);
  EXPECT_EQ(meta_->registrations().back().incarnation(), 2u);
  EXPECT_EQ(meta_->registrations().back().life(), 77u);
}

TEST_F(RestoredMetaTest, AnotherRestoreWithTheSameIncarnationIsRefused) {
  Meet(2, 77);
  WaitRegistered(0);
  Meet(2, 78);
  ExpectRefused("--incarnation-above 2");
  Meet(3, 79);
  WaitRegistered(0);
}

TEST_F(RestoredMetaTest, AnOlderCopyOfTheStateIsRefusedUnlessItsIncarnationIsHigher) {
  Meet(2, 77, 1000);
  WaitRegistered(0);
  Stay(2, 77, 900);
  AwaitState("it is an older copy");
  Stay(3, 78, 900);
  AwaitState("registered as server");
}

TEST_F(RestoredMetaTest, GrantsOfBeforeAreRefused) {
  Meet(1, 0);
  WaitRegistered(0);
  ASSERT_TRUE(Write({0}, 7, 0, "abc"));
  Meet(2, 77);
  WaitRegistered(0);
  Status late = Write({0}, 7, 0, "xyz");
  ASSERT_FALSE(late);
  EXPECT_EQ(late.error().code, ErrorCode::kLeaseLapsed);
  EXPECT_EQ(Write({0}, 8, 0, "new").error().code, ErrorCode::kLeaseLapsed);
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
}

TEST_F(ServerTest, ALapsedLeaseRefusesReadsAndWrites) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  meta_->lease_ms = 0;
  EXPECT_TRUE(Eventually([&] { return !members_[0].server->serving(); }));
  EXPECT_EQ(Read(0, 7, 0, 3).error().code, ErrorCode::kLeaseLapsed);
  EXPECT_EQ(Write({0}, 7, 0, "xyz").error().code, ErrorCode::kLeaseLapsed);
  meta_->lease_ms = 60'000;
  WaitRegistered(0);
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
}

TEST_F(ServerTest, AServerThatIsHeldAsksForItsLeaseSoon) {
  meta_->heartbeat_ms = 600'000;
  meta_->lease_ms = 0;
  KillMember(0);
  uint64_t beats = meta_->heartbeats;
  StartMember(0);
  EXPECT_TRUE(Eventually([&] { return meta_->heartbeats > beats + 3; }));
  meta_->lease_ms = 60'000;
  WaitRegistered(0);
}

TEST_F(ServerTest, AServerThatLeavesTheMetaserverServesNoLonger) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  meta_->refuse_heartbeats = true;
  EXPECT_TRUE(Eventually([&] { return !members_[0].server->serving(); }));
  EXPECT_EQ(Read(0, 7, 0, 3).error().code, ErrorCode::kLeaseLapsed);
  meta_->refuse_heartbeats = false;
  WaitRegistered(0);
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
}

TEST_F(ServerTest, ReconnectsToARestartedMetaserver) {
  uint16_t port = meta_->address().port;
  meta_.reset();
  meta_ = std::make_unique<FakeMeta>("cluster-1", port);
  EXPECT_TRUE(Eventually([&] { return !meta_->registrations().empty() && meta_->heartbeats > 2; }));
  EXPECT_EQ(meta_->registrations()[0].cluster_uuid(), "cluster-1");
}

TEST_F(ServerTest, FlippedBitsAreReported) {
  struct {
    uint64_t chunk, offset;
    bool in_data;
  } cases[] = {{1, 40, false}, {2, kTableOffset + 1, false}, {3, kDataOffset + 100, true}};
  size_t reports = 0;
  for (auto& c : cases) {
    ASSERT_TRUE(Write({0}, c.chunk, 0, RandomBytes(kBlockSize, c.chunk)).has_value());
    members_[0].files->FlipBit(PathOf(0, c.chunk), c.offset);
    auto read = Read(0, c.chunk, 0, kBlockSize);
    EXPECT_EQ(read.has_value(), !c.in_data) << "header and table can be mended";
    if (c.in_data) {  // the client saw it, and tells
      EXPECT_EQ(read.error().code, ErrorCode::kChecksumMismatch);
      pb::VerifyChunkRequest verify;
      verify.set_chunk(c.chunk);
      verify.set_version(1);
      verify.set_length(kBlockSize);
      auto verdict = Call<pb::VerifyChunkResponse>(0, pb::VERIFY_CHUNK, verify);
      ASSERT_TRUE(verdict.has_value());
      EXPECT_FALSE(verdict->message.good());
    }
    ++reports;
    EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() == reports; }));
    auto report = meta_->bad_reports().back();
    EXPECT_EQ(report.replica().chunk(), c.chunk);
    EXPECT_EQ(report.replica().instance(), 100u);
    EXPECT_TRUE(report.replica().bad() && report.replica().damaged());
    EXPECT_EQ(report.reason(), static_cast<uint32_t>(ErrorCode::kCorrupt));
    EXPECT_GE(Metric(0, "shoal_chunkserver_corrupt_blocks_total"), reports);
  }
}

TEST_F(ServerTest, ABadReplicaIsReportedUntilTheMetaserverHasTakenItAndAtEachRegistration) {
  ASSERT_TRUE(Write({0}, 7, 0, RandomBytes(kBlockSize, 1)).has_value());
  members_[0].files->FlipBit(PathOf(0, 7), 40);
  meta_->refuse_reports = 2;
  EXPECT_TRUE(Read(0, 7, 0, kBlockSize).has_value());
  EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() == 3; }));
  uint64_t beats = meta_->heartbeats;
  EXPECT_TRUE(Eventually([&] { return meta_->heartbeats > beats + 3; }));
  EXPECT_EQ(meta_->bad_reports().size(), 3u) << "taken: once";
  uint16_t port = meta_->address().port;
  meta_.reset();
  meta_ = std::make_unique<FakeMeta>("cluster-1", port);
  EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() == 1; }));
  EXPECT_EQ(meta_->bad_reports()[0].replica().chunk(), 7u);
}

TEST_F(ServerTest, VerifyOfAGoodReplicaSaysSo) {
  ASSERT_TRUE(Write({0}, 7, 0, RandomBytes(100000, 1)).has_value());
  pb::VerifyChunkRequest verify;
  verify.set_chunk(7);
  verify.set_version(1);
  verify.set_length(100000);
  auto verdict = Call<pb::VerifyChunkResponse>(0, pb::VERIFY_CHUNK, verify);
  ASSERT_TRUE(verdict.has_value()) << verdict.error().message;
  EXPECT_TRUE(verdict->message.good());
  EXPECT_TRUE(meta_->bad_reports().empty());
}

TEST_F(ServerTest, AMissingFileIsALostReplicaNotZeros) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc", true, true).has_value());
  StopMember(0);
  StartMember(0);
  WaitRegistered(0);
  ASSERT_TRUE(members_[0].files->Unlink(PathOf(0, 7)).has_value());
  auto read = Read(0, 7, 0, 3);
  ASSERT_FALSE(read.has_value());
  EXPECT_EQ(read.error().code, ErrorCode::kNoReplica);
  EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() == 1; }));
}

TEST_F(ServerTest, AFullDiskRefusesNewDataAndGoesOn) {
  ASSERT_TRUE(Write({0}, 7, 0, RandomBytes(100000, 2)).has_value());
  members_[0].files->capacity = 0;
  EXPECT_TRUE(Eventually([&] {
    return meta_->last_heartbeat(1).disks_size() > 0 && meta_->last_heartbeat(1).disks(0).free_bytes() == 0;
  }));
  EXPECT_FALSE(meta_->last_heartbeat(1).disks(0).failed());
  EXPECT_EQ(Write({0}, 8, 0, "abc").error().code, ErrorCode::kNoSpace);
  EXPECT_EQ(Write({0}, 7, 0, "abc").error().code, ErrorCode::kNoSpace) << "refused before it was numbered";
  EXPECT_EQ(*Read(0, 7, 0, 100000), RandomBytes(100000, 2));
  members_[0].files->capacity = 1ull << 40;
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).disks(0).free_bytes() > 0; }));
  EXPECT_TRUE(Write({0}, 7, 0, "abc").has_value());
  EXPECT_TRUE(Write({0}, 8, 0, "abc").has_value());
}

TEST_F(ServerTest, ARefusedFirstWriteLeavesNoReplica) {
  StopMember(0);
  StartMember(0, 4 << 20);
  WaitRegistered(0);
  ASSERT_TRUE(Write({0}, 7, 0, RandomBytes(1 << 20, 3)).has_value());
  ASSERT_TRUE(Write({0}, 7, 1 << 20, RandomBytes(1 << 20, 3)).has_value());
  ASSERT_TRUE(Write({0}, 7, 2 << 20, RandomBytes(1 << 20, 3)).has_value());
  EXPECT_EQ(Write({0}, 8, 0, RandomBytes(1 << 20, 3)).error().code, ErrorCode::kNoSpace);
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).disks(0).used_bytes() > 3u << 20; }));
  EXPECT_EQ(meta_->last_heartbeat(1).disks(0).replicas(), 1u);
}

// Half of the reserve is for forwarded writes, and when that is gone too the write is refused before it has a number.
TEST_F(ServerTest, AForwardedWriteWithoutRoomIsRefusedBeforeItIsAdmitted) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  pb::WriteChunkRequest first = WriteRequest({0}, 8, 0, "abc");
  first.set_create(true);
  first.set_number(1);
  first.set_numbering(9);
  ASSERT_TRUE(Send(0, first, "abc").has_value());
  members_[0].files->capacity = 0;
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).disks(0).free_bytes() == 0; }));
  pb::WriteChunkRequest next = WriteRequest({0}, 8, 3, "def");
  next.set_number(2);
  next.set_numbering(9);
  EXPECT_EQ(Send(0, next, "def").error().code, ErrorCode::kNoSpace);
  members_[0].files->capacity = 1ull << 40;
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).disks(0).free_bytes() > 0; }));
  Status again = Send(0, next, "def");
  EXPECT_TRUE(again.has_value()) << again.error().message;
  EXPECT_EQ(*Read(0, 8, 0, 6), "abcdef");
}

TEST_F(ServerTest, ItsCapacityIsKept) {
  StopMember(0);
  StartMember(0, 4 << 20);
  WaitRegistered(0);
  std::string bytes = RandomBytes(1 << 20, 3);
  Status status;
  int written = 0;
  for (uint32_t i = 0; i < 8 && status; ++i) {
    status = Write({0}, 7, i << 20, bytes);
    if (status) ++written;
  }
  EXPECT_EQ(written, 3);
  EXPECT_EQ(status.error().code, ErrorCode::kNoSpace);
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).disks(0).used_bytes() > 3u << 20; }));
  EXPECT_EQ(meta_->last_heartbeat(1).disks(0).capacity_bytes(), 4u << 20);
}

TEST_F(ServerTest, AFailingDiskIsReportedAndTheServerLives) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  members_[0].files->fails = [](const std::string& call, const std::string& path) {
    return call == "write" && path.find("/chunks/") != std::string::npos ? EIO : 0;
  };
  EXPECT_EQ(Write({0}, 7, 0, "xyz").error().code, ErrorCode::kIo);
  EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() == 1; }));
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).disks(0).failed(); }));
  EXPECT_FALSE(meta_->last_heartbeat(1).disks(0).reason().empty());
  EXPECT_FALSE(Write({0}, 8, 0, "abc").has_value()) << "nothing new is placed on it";
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
  EXPECT_TRUE(members_[0].server->serving());
}

TEST_F(ServerTest, AFileSystemThatBecameReadOnlyIsStillRead) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  StopMember(0);
  StartMember(0);
  WaitRegistered(0);
  members_[0].files->fails = [](const std::string& call, const std::string& path) {
    bool writes = call == "open to write" || call == "write" || call == "truncate" || call == "unlink";
    return writes && path.find("/chunks/") != std::string::npos ? EROFS : 0;
  };
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).disks(0).failed(); }));
  pb::SetVersionRequest raise;
  raise.set_chunk(7);
  raise.set_old_version(1);
  raise.set_new_version(2);
  raise.set_instance(100);
  auto raised = Order<pb::SetVersionResponse>(0, pb::SET_VERSION, raise);
  ASSERT_FALSE(raised.has_value());
  EXPECT_EQ(raised.error().code, ErrorCode::kReadOnly);
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
  EXPECT_TRUE(meta_->bad_reports().empty()) << "it is synced, and may be the last copy";
}

TEST_F(ServerTest, NoMemoryForAWriteIsNoFailingDisk) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  members_[0].files->fails = [](const std::string& call, const std::string&) { return call == "write" ? ENOMEM : 0; };
  EXPECT_EQ(Write({0}, 7, 0, "xyz").error().code, ErrorCode::kOverloaded);
  members_[0].files->fails = nullptr;
  EXPECT_EQ(Write({0}, 7, 0, "xyz").error().code, ErrorCode::kChainFailed) << "a recovery helps";
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
  EXPECT_TRUE(meta_->bad_reports().empty());
  EXPECT_FALSE(meta_->last_heartbeat(1).disks(0).failed());
}

TEST_F(ServerTest, ASyncThatFailsIsNeverRepeatedInHope) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  members_[0].files->fails = [](const std::string& call, const std::string&) { return call == "sync" ? EIO : 0; };
  EXPECT_FALSE(Write({0}, 7, 0, "xyz", true, true).has_value());
  members_[0].files->fails = nullptr;
  EXPECT_FALSE(Write({0}, 7, 0, "xyz", true, true).has_value());
  EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() == 1; }));
}

TEST_F(ServerTest, AnInventoryListsTheRangesThatDiffer) {
  for (uint64_t c : {1, 2, 0x102, 0x103, 0x104}) ASSERT_TRUE(Write({0}, c, 0, "abc").has_value());
  meta_->want_inventory = true;
  EXPECT_TRUE(Eventually([&] { return meta_->said_ready > 0; }));
  pb::CompareReplicasRequest request;
  request.set_first(2);
  request.set_most(2);
  EXPECT_FALSE(Order<pb::CompareReplicasResponse>(0, pb::COMPARE_REPLICAS, request).has_value());
  request.add_ranges()->set_last(0x100);
  request.mutable_ranges(0)->set_digest(ReplicaDigest(ChunkId(2), ChunkVersion(1), InstanceId(100)));
  request.add_ranges()->set_last(UINT64_MAX);
  const auto answer = Order<pb::CompareReplicasResponse>(0, pb::COMPARE_REPLICAS, request).value().message;
  EXPECT_EQ(answer.last(), 0x103u);
  EXPECT_EQ(std::vector(answer.differing().begin(), answer.differing().end()), std::vector<uint32_t>{1});
  ASSERT_EQ(answer.replicas_size(), 2);
  EXPECT_EQ(answer.replicas(0).chunk(), 0x102u);
  EXPECT_FALSE(Call<pb::CompareReplicasResponse>(0, pb::COMPARE_REPLICAS, request).has_value()) << "as a client";
}

TEST(Advertised, WhereOthersReachTheServer) {
  const Address everywhere{"::", 7620}, one{"10.0.0.2", 7620};
  EXPECT_EQ(AdvertisedAddress({}, one, "10.0.0.9"), "10.0.0.2:7620");
  EXPECT_EQ(AdvertisedAddress({}, everywhere, "10.0.0.9"), "10.0.0.9:7620");
  EXPECT_EQ(AdvertisedAddress({}, {"0.0.0.0", 7610}, "fd00::9"), "[fd00::9]:7610");
  EXPECT_EQ(AdvertisedAddress({{"m2.example", 0}, {"203.0.113.5", 17610}}, everywhere, "10.0.0.9"),
            "m2.example:7620,203.0.113.5:17610");
  EXPECT_EQ(OwnHost("127.0.0.1", "m3"), "m3");
  EXPECT_EQ(OwnHost("10.0.0.9", "m3"), "10.0.0.9");
  for (const char* local : {"localhost", "ip6-loopback", "127.0.1.1"}) EXPECT_EQ(OwnHost("::1", local), "::1");
}

TEST_F(ServerTest, TellsWhichServersItCantReachUntilItCan) {
  EventLoop loop("other");
  loop.Start();
  RpcContext context;
  context.key = ClusterKey::ForTest();
  const Dispatcher none;
  const test::HeldPort port;
  const std::string address = "127.0.0.1:" + std::to_string(port.number());

  pb::WriteChunkRequest write = WriteRequest({0}, 7, 0, "abc");
  write.set_create(true);
  write.add_chain()->set_address(address);
  EXPECT_EQ(Send(0, write, "abc").error().code, ErrorCode::kChainFailed);
  ASSERT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).unreachable_size() == 1; }));
  EXPECT_EQ(meta_->last_heartbeat(1).unreachable(0).address(), address);
  EXPECT_EQ(meta_->last_heartbeat(1).unreachable(0).why(), "Connection refused");
  RpcServer other({&loop}, context, none);
  EXPECT_TRUE(other.Listen({"127.0.0.1", port.number()}));
  EXPECT_TRUE(Eventually([&] { return meta_->last_heartbeat(1).unreachable_size() == 0; }));
  StopMember(0);  // it has a connection there
}

TEST_F(ServerTest, StartErrorsNameTheCause) {
  auto start = [&](ChunkServerOptions options) {
    options.key = ClusterKey::ForTest();
    ChunkServer server(options);
    Status started = server.Start();
    return started ? std::string("started") : started.error().message;
  };
  ChunkServerOptions options;
  options.directories = {{"/tmp/shoal-is-not-there", 0}};
  options.metaservers = {meta_->address()};
  EXPECT_NE(start(options).find("/tmp/shoal-is-not-there"), std::string::npos);
  test::FakeFiles files;
  ASSERT_TRUE(files.CreateDirectory("/d").has_value());
  options.files = &files;
  options.directories = {{"/d", 0}};
  options.listen = {"127.0.0.1", members_[0].port};
  EXPECT_NE(start(options).find(std::to_string(members_[0].port)), std::string::npos) << start(options);
  options.metaservers.clear();
  EXPECT_NE(start(options).find("--meta"), std::string::npos);
}

TEST_F(ServerTest, MessagesThatMakeNoSense) {
  ASSERT_TRUE(Write({0}, 7, 0, "abc").has_value());
  pb::ReadChunkRequest read;
  read.set_chunk(7);
  read.set_version(1);
  read.set_instance(100);
  for (auto [offset, length] : std::vector<std::pair<uint32_t, uint32_t>>{
           {1, 4096}, {0, 1}, {0, 0}, {0xfffff000u, 0xfffff000u}, {64u << 20, 4096}, {0, 2 << 20}}) {
    read.set_offset(offset);
    read.set_length(length);
    EXPECT_EQ(Call<pb::ReadChunkResponse>(0, pb::READ_CHUNK, read).error().code, ErrorCode::kInvalidArgument);
  }
  pb::WriteChunkRequest write = WriteRequest({0}, 7, 0, "abc");
  write.set_create(true);
  write.set_chunk(0);
  EXPECT_FALSE(Send(0, write, "abc").has_value());
  write.set_chunk(9);
  write.set_instance(0);
  EXPECT_FALSE(Send(0, write, "abc").has_value());
  pb::VerifyChunkRequest verify;
  verify.set_chunk(7);
  verify.set_version(1);
  verify.set_offset(0xffffffff);
  verify.set_length(0xffffffff);
  EXPECT_FALSE(Call<pb::VerifyChunkResponse>(0, pb::VERIFY_CHUNK, verify).has_value());
  EXPECT_EQ(*Read(0, 7, 0, 3), "abc");
}

}  // namespace
}  // namespace shoal
