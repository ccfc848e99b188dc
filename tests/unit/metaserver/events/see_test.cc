// Tests the metaserver's EVENTS request, its statistics of current activity, and its health checks.
#include <thread>

#include "common/base/busiest.h"
#include "common/base/clock.h"
#include "common/cluster/command_name.h"
#include "common/proto/control.pb.h"
#include "common/proto/events.pb.h"
#include "metaserver/events/journal.h"
#include "metaserver/events/top.h"
#include "metaserver/survey/health.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

TEST(BusiestTest, FindsTheHeavyAmongVeryMany) {
  Busiest<int, uint64_t> sketch(16);
  for (int i = 0; i < 100'000; ++i) {
    sketch.Count(1'000 + i) += 1;          // many keys, each counted once
    if (i % 8 == 0) sketch.Count(7) += 1;  // and one heavy key, counted in every eighth iteration
  }
  uint64_t seven = 0, most = 0, keys = 0;
  sketch.ForEach([&](int key, uint64_t value) {
    ++keys;
    (key == 7 ? seven : most) = std::max(key == 7 ? seven : most, value);
  });
  EXPECT_EQ(keys, 16u);
  EXPECT_GT(seven, 12'000u);
  EXPECT_LE(seven, 12'500u) << "never too much";
  EXPECT_EQ(most, 1u);
}

class SeeTest : public ::testing::Test {
 protected:
  SeeTest() { h.Start(); }
  template <typename F>
  void On(F f) {
    h.loop().Sync([&] { f(h.parts()); });
  }
  pb::EventsResponse Events(const pb::EventsRequest& request) {
    return *h.Call<pb::EventsResponse>(pb::EVENTS, request);
  }
  Harness h;
  Names fs{h};
};

TEST_F(SeeTest, EventsAreFilteredAndFollowed) {
  pb::EventsRequest request;
  const uint64_t last = Events(request).last();
  request.set_after(last);
  On([](Parts& parts) {
    parts.journal.Note({.kind = EventKind::kDiskFailed, .text = "a disk"});
    parts.journal.Note({.kind = EventKind::kCopied, .text = "a chunk", .chunk = ChunkId(7)});
    parts.journal.Note({.kind = EventKind::kReplicaBad, .text = "a bad chunk", .chunk = ChunkId(7)});
  });
  EXPECT_EQ(Events(request).events_size(), 2) << "of chunks only warnings";
  request.set_chunks(true);
  EXPECT_EQ(Events(request).events_size(), 3);
  request.set_max(1);
  EXPECT_EQ(Events(request).events(0).text(), "a bad chunk") << "the newest";
  request.add_kinds("copied");
  EXPECT_EQ(Events(request).events(0).text(), "a chunk");

  pb::EventsRequest troubles;
  troubles.set_after(last);
  troubles.set_at_least(pb::ERROR);
  ASSERT_EQ(Events(troubles).events_size(), 1);
  EXPECT_EQ(Events(troubles).events(0).text(), "a disk");
  troubles.set_until_ns(Events(troubles).events(0).time_ns() - 1);
  EXPECT_EQ(Events(troubles).events_size(), 0) << "it came later";

  pb::EventsRequest follow;
  follow.set_after(Events(request).last());
  follow.set_wait_ms(60'000);
  std::thread later(
      [this] { On([](Parts& parts) { parts.journal.Note({.kind = EventKind::kRebalance, .text = "now"}); }); });
  // Must return the new event, whether that is noted before or during this call.
  pb::EventsResponse next = Events(follow);
  later.join();
  ASSERT_EQ(next.events_size(), 1);
  EXPECT_EQ(next.events(0).text(), "now");
  EXPECT_EQ(next.last(), next.events(0).number());
}

TEST_F(SeeTest, CommandsComeAndGoWithoutAnEvent) {
  pb::EventsRequest request;
  request.set_after(Events(request).last());
  for (const std::string& name : {CommandName("df"), std::string("mount:/mnt on a")}) {
    pb::CloseSessionRequest close;
    close.set_session(h.OpenSession(name));
    ASSERT_TRUE(h.Call<pb::CloseSessionResponse>(pb::CLOSE_SESSION, close));
  }
  const pb::EventsResponse events = Events(request);
  ASSERT_EQ(events.events_size(), 2);
  for (const pb::Event& event : events.events()) EXPECT_NE(event.text().find("mount:/mnt"), std::string::npos);
}

TEST_F(SeeTest, TopKnowsWhoAndWhere) {
  const uint64_t directory = fs.Mkdir(kRoot, "busy")->inode();
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(fs.CreateFile(directory, "f" + std::to_string(i)).has_value());
  // Feed in the statistics by hand, since only requests that arrive over the network are counted automatically.
  pb::HeartbeatRequest heartbeat;
  heartbeat.set_server(3);
  heartbeat.mutable_traffic()->set_reads(10);
  heartbeat.mutable_traffic()->set_read_bytes(1000);
  *heartbeat.add_busy_clients() = heartbeat.traffic();
  heartbeat.mutable_busy_clients(0)->set_client("client-1");
  pb::Caller caller;
  caller.set_session(h.session());
  pb::TopResponse top;
  On([&](Parts& parts) {
    for (int i = 0; i < 100; ++i) {
      parts.top.Count(pb::CREATE, caller, {InodeId(directory), InodeId(1000 + i)}, 1ms);
      parts.top.Count(pb::COMMIT_WRITE, caller, {{}, InodeId(1000 + i)}, 3ms);
    }
    parts.top.Count(pb::HEARTBEAT, {}, {}, 1s);  // not a client's request, so it must not appear in the totals
    parts.top.Count(heartbeat);
  });
  Task<void> wait = h.parts().top.WaitForNext(0, SteadyTime::max());
  RunOn(h.loop(), std::move(wait));
  std::function<std::string(uint32_t)> name = [](uint32_t server) { return "server " + std::to_string(server); };
  Task<void> fill = h.parts().top.Fill(&top, name);
  RunOn(h.loop(), std::move(fill));
  EXPECT_EQ(top.all().operations(), 200u);
  EXPECT_EQ(top.all().operation_ns(), 400'000'000u);
  ASSERT_EQ(top.mounts_size(), 1) << top.ShortDebugString();
  EXPECT_EQ(top.mounts(0).name(), "client-1");
  EXPECT_EQ(top.mounts(0).activity().operations(), 200u);
  EXPECT_EQ(top.mounts(0).activity().read_bytes(), 1000u);
  ASSERT_GE(top.directories_size(), 1);
  EXPECT_EQ(top.directories(0).name(), "/busy");
  EXPECT_EQ(top.directories(0).activity().operations(), 200u) << "what concerns a file is of its directory";
  ASSERT_EQ(top.servers_size(), 1);
  EXPECT_EQ(top.servers(0).name(), "server 3");
  ASSERT_EQ(top.operations_size(), 2);
  pb::KeepAliveRequest renamed;
  renamed.set_session(h.session());
  renamed.set_name("client-2");
  ASSERT_TRUE(h.Call<pb::KeepAliveResponse>(pb::KEEP_ALIVE, renamed));
  top.Clear();
  fill = h.parts().top.Fill(&top, name);
  RunOn(h.loop(), std::move(fill));
  ASSERT_EQ(top.mounts_size(), 1) << "chunkservers know it by its former name: " << top.ShortDebugString();
  EXPECT_EQ(top.mounts(0).name(), "client-2");
  EXPECT_EQ(top.mounts(0).activity().read_bytes(), 1000u);
  pb::TopResponse past;
  On([&](Parts& parts) { parts.top.FillHistory(3600, &past); });
  ASSERT_GE(past.history_size(), 1);
  EXPECT_GT(past.history(0).operation_p99_ns(), 2'000'000u);
  EXPECT_LT(past.history(0).operation_p99_ns(), 4'200'000u);
}

TEST(HealthTest, NamesWhatIsWrongTheWorstFirst) {
  pb::Overview overview;
  pb::ClusterStatusResponse& status = *overview.mutable_status();
  status.set_default_copies(3);
  status.set_min_copies(2);
  for (const char* name : {"a", "b", "c"}) {
    auto* server = status.add_servers();
    server->set_name(name);
    server->set_state("live");
  }
  EXPECT_TRUE(CheckHealth(overview, {}, false).empty());
  status.mutable_servers(2)->set_state("dead");
  status.set_chunks_short(5);
  status.set_chunks_lost(1);
  status.set_files_lost(1);
  overview.mutable_rebalance()->set_state("stopped");
  std::vector<std::string> codes;
  for (const auto& check : CheckHealth(overview, Fail(ErrorCode::kReadOnly, "the disk is full"), false)) {
    codes.push_back(check.code());
    if (check.code() == "SERVER_AWAY") {
      EXPECT_NE(check.next().find("shoal remove c"), std::string::npos);
    }
  }
  EXPECT_EQ(codes, (std::vector<std::string>{"READ_ONLY", "CHUNKS_LOST", "SERVER_AWAY", "FEW_SERVERS", "CHUNKS_SHORT",
                                             "REBALANCE_STOPPED"}));
  for (const HealthCode& code : HealthCodes()) EXPECT_FALSE(code.meaning.empty() || code.next.empty()) << code.code;
}

// The advice for a health problem depends on the cluster's state, not only on the problem's code.
TEST(HealthTest, TheNextStepFitsTheSituation) {
  pb::Overview overview;
  pb::ClusterStatusResponse& status = *overview.mutable_status();
  status.set_default_copies(3);
  status.set_min_copies(2);
  auto next = [&](std::string_view code, const Status& writable = {}) {
    std::string all;
    for (const auto& check : CheckHealth(overview, writable, false)) {
      if (check.code() == code) all += (all.empty() ? "" : " | ") + check.next();
    }
    return all;
  };
  for (const char* name : {"a", "b"}) {
    auto* server = status.add_servers();
    server->set_name(name);
    server->set_state("live");
  }
  EXPECT_EQ(next("FEW_SERVERS"),
            "add a chunkserver, or ask for fewer copies: shoal replicas set 2 shoal:/ --recursive");
  status.set_chunks_short(5);
  EXPECT_EQ(next("CHUNKS_SHORT"), "") << "as the table says: there is no server for the copies";
  overview.mutable_recovery()->set_left(3);
  EXPECT_TRUE(next("CHUNKS_SHORT").starts_with("wait: ")) << next("CHUNKS_SHORT");
  overview.clear_recovery();

  status.mutable_servers(1)->set_state("dead");
  status.set_chunks_unavailable(1);
  overview.add_awaited("b");
  overview.set_repair_in_ms(90'000);
  EXPECT_EQ(next("WRITES_WAIT"), "start b again");
  EXPECT_EQ(next("CHUNKS_UNAVAILABLE"), "start b again");
  EXPECT_EQ(next("CHUNKS_SHORT"), "start b again; otherwise the copies are made elsewhere in 1m30s");
  EXPECT_EQ(next("SERVER_AWAY"), "start it again; if it is gone for good: shoal remove b");
  status.mutable_servers(0)->set_state("dead");
  EXPECT_EQ(next("NO_SERVERS"), "start a, b again; if the metaserver has a new address, restart those that run");
  EXPECT_EQ(next("SERVER_AWAY"), "start it again | start it again") << "nobody has their data";

  auto* drained = overview.mutable_rebalance()->add_servers();
  drained->set_name("a");
  drained->set_state("drained");
  EXPECT_EQ(next("DRAINING"), "stop it, then run: shoal remove a");
  drained->set_state("draining");
  overview.mutable_rebalance()->set_state("stuck");
  EXPECT_EQ(next("DRAIN_STUCK"), "add a chunkserver, or put a back into use: shoal undrain a");
  EXPECT_EQ(next("READ_ONLY", Fail(ErrorCode::kReadOnly, "Free some space", ErrorReason::kSetByOperator)),
            "shoal mode normal");
  EXPECT_EQ(next("READ_ONLY", Fail(ErrorCode::kReadOnly, "shoal mode normal", ErrorReason::kMetadataDiskFull)),
            "free some space on the metaserver's disk");
}

TEST(HealthTest, BackupsThatFailOrAreLateAndDamagedMetadata) {
  pb::Overview overview;
  overview.mutable_status()->add_servers()->set_state("live");
  auto checks = [&] {
    std::string all;
    for (const auto& check : CheckHealth(overview, {}, false)) all += check.code() + ": " + check.text() + "\n";
    return all;
  };
  pb::BackupState& backups = *overview.mutable_backups();
  backups.set_directory("/backup");
  backups.set_newest_ns(WallClock() - 7'200'500'000'000);
  EXPECT_EQ(checks(), "");
  backups.set_late(true);
  EXPECT_EQ(checks(), "BACKUP_LATE: the newest backup is 2h old\n");
  backups.set_failed_ns(1);
  backups.set_failure("no space left");
  EXPECT_EQ(checks(),
            "BACKUP_FAILED: the metadata could not be backed up: no space left; the newest backup is 2h old\n");
  overview.clear_backups();
  overview.mutable_metadata_scrub()->add_damage("db/000005.ldb is damaged");
  overview.mutable_metadata_scrub()->set_next("repair it");
  EXPECT_EQ(checks(), "METADATA_DAMAGED: db/000005.ldb is damaged\n");
  EXPECT_EQ(CheckHealth(overview, {}, false)[0].next(), "repair it");
}

TEST(HealthTest, QuotasAreNotesAndLostProtectionIsAWarning) {
  pb::Overview overview;
  overview.mutable_status()->add_servers()->set_state("live");
  auto codes = [&](pb::Severity severity) {
    std::string all;
    for (const auto& check : CheckHealth(overview, {}, false))
      all += check.severity() == severity ? check.code() + " " : "";
    return all;
  };
  pb::AreaInfo& area = *overview.mutable_areas()->add_listed();
  area.mutable_record()->mutable_quota()->set_max_files(100);
  area.mutable_record()->mutable_quota()->mutable_usage()->set_files(89);
  overview.mutable_areas()->set_purged_early_ns(WallClock() - Duration(2h).count());
  EXPECT_EQ(codes(pb::INFO) + codes(pb::WARNING), "");
  area.set_full_in_ns(Duration(3h).count());
  area.set_schedule_failure("a mount does not answer");
  overview.mutable_areas()->set_purged_early_ns(WallClock());
  EXPECT_EQ(codes(pb::INFO), "QUOTA_NEAR ");
  EXPECT_EQ(codes(pb::WARNING), "SNAPSHOT_FAILED TRASH_PURGED ");
}

TEST(HealthTest, NamesTheOwnersThatAreNearlyFull) {
  pb::Overview overview;
  overview.mutable_status()->add_servers()->set_state("live");
  pb::AreaInfo& area = *overview.mutable_areas()->add_listed();
  area.set_path("/scratch");
  for (const uint32_t files : {89, 90}) {
    pb::OwnerUsage& owner = *area.add_owners();
    owner.set_kind(pb::OWNER_GROUP);
    owner.set_owner(1000 + files);
    owner.set_files(files);
    owner.mutable_limits()->set_max_files(100);
  }
  const auto checks = CheckHealth(overview, {}, false);
  ASSERT_EQ(checks.size(), 1u);
  EXPECT_EQ(checks[0].code(), "OWNER_QUOTA_NEAR");
  EXPECT_EQ(checks[0].severity(), pb::INFO);
  EXPECT_EQ(checks[0].text(), "group 1090 has 0 B, 90 of 100 files in /scratch");
}

TEST(HealthTest, NamesBothEndsOfABrokenPathAndWhatOpensIt) {
  pb::Overview overview;
  for (const char* name : {"m1", "m3"}) {
    auto* server = overview.mutable_status()->add_servers();
    server->set_name(name);
    server->set_state("live");
  }
  auto add = [&](const char* from, const char* host, const char* why, ErrorReason reason) {
    pb::BrokenPath* path = overview.mutable_status()->add_broken_paths();
    path->set_from(from);
    path->set_from_host(host);
    path->set_to("m3");
    path->set_address("10.0.0.3:7610");
    path->set_why(why);
    path->set_reason(static_cast<uint32_t>(reason));
  };
  add("m1", "10.0.0.1", "no answer in time", ErrorReason::kNoAnswer);
  add("mount:/mnt", "10.0.0.9", "no answer in time", ErrorReason::kNoAnswer);
  auto checks = CheckHealth(overview, {}, false);
  ASSERT_EQ(checks.size(), 1u);
  EXPECT_EQ(checks[0].code(), "UNREACHABLE");
  EXPECT_EQ(checks[0].text(),
            "m1 (10.0.0.1), mount:/mnt (10.0.0.9) can't connect to chunkserver m3 at 10.0.0.3:7610: no answer in time");
  EXPECT_EQ(
      checks[0].next(),
      "on m3: nft insert rule inet filter input tcp dport 7610 accept && sed -i '$a insert rule inet filter input tcp dport 7610 accept' /etc/nftables.conf (with ufw: ufw allow 7610/tcp; with firewalld: firewall-cmd --permanent --add-port=7610/tcp && firewall-cmd --reload)");
  overview.mutable_status()->clear_broken_paths();
  add("m1", "10.0.0.1", "no answer from a router", ErrorReason::kConnectionRefused);
  EXPECT_NE(CheckHealth(overview, {}, false)[0].next().find("advertise"), std::string::npos);
}

// A full cluster gives the single error FULL, instead of a DISK_FULL warning for each disk.
TEST(HealthTest, AFullFileSystemIsAnError) {
  pb::Overview overview;
  pb::ClusterStatusResponse& status = *overview.mutable_status();
  status.set_default_copies(3);
  status.set_min_copies(2);
  for (int i = 0; i < 3; ++i) {
    auto* server = status.add_servers();
    server->set_state("live");
    server->add_disks()->set_state("full");
  }
  auto codes = [&] {
    std::string all;
    for (const auto& check : CheckHealth(overview, {}, false)) {
      all += check.code() + " ";
      if (check.code() == "FULL") {
        EXPECT_EQ(check.severity(), pb::ERROR);
      }
    }
    return all;
  };
  EXPECT_EQ(codes(), "FULL ");
  status.mutable_servers(0)->add_disks()->set_state("ok");
  EXPECT_EQ(codes(), "FULL ") << "one server with room is too few for a new chunk";
  status.mutable_servers(1)->add_disks()->set_state("ok");
  EXPECT_EQ(codes(), "DISK_FULL DISK_FULL DISK_FULL ");
}

}  // namespace
}  // namespace shoal::meta
