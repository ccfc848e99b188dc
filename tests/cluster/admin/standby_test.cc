// Tests a primary metaserver with two standbys, as an operator uses them: failover, status reports, joining, forced
// promotion and upgrades. tests/fault/storm.cc and tests/fault/linear test failover under load and with random faults.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <regex>

#include "common/cluster/metaservers.h"
#include "common/os/descriptor.h"
#include "common/proto/meta.pb.h"
#include "tests/cluster/support/load.h"
#include "tests/cluster/support/standbys.h"
#include "tests/fault/faults.h"
#include "tests/support/eventually.h"

namespace shoal::test {
namespace {

namespace fs = std::filesystem;
using nlohmann::json;

// The longest that a failover may take: the 5 s that the manual promises, plus 3 s for a busy test machine.
constexpr Milliseconds kTakeOver{(5000 + 3000) * kSlowness};

testing::AssertionResult Says(const Outcome& outcome, int exit, const std::string& words) {
  if (outcome.exit == exit && (outcome.out + outcome.err).contains(words)) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "not exit " << exit << " with '" << words << "', but " << outcome.Text();
}

class Standbys : public testing::Test {
 protected:
  void SetUp() override {
    if (!HasEtcd()) GTEST_SKIP() << "needs the package etcd-server";
  }
  void Start(ClusterOptions shape = {}) {
    shape.chunkservers = shape.replicas = 1;
    shape.metaservers = 3;
    cluster_ = Cluster::Start(shape);
    ASSERT_NE(cluster_, nullptr);
  }
  Outcome Shoal(std::vector<std::string> arguments) const { return cluster_->Shoal(std::move(arguments)); }
  bool HasCheck(const std::string& code) const { return Shoal({"health", "--json"}).out.contains("\"" + code + "\""); }
  void Write(const std::string& name) const {
    const Outcome written =
        Shell("echo " + name + " >" + name + " && sync " + name, Milliseconds(60000), cluster_->mount());
    EXPECT_EQ(written.exit, 0) << written.Text();
  }
  // Waits until the metrics of metaserver `name` show that it has applied every transaction committed so far.
  bool AppliesAll(const std::string& name) {
    const double txn = cluster_->Json({"status"})["transaction"];
    return Eventually([&] { return cluster_->Metric(name, "shoal_metaserver_applied_transaction") >= txn; });
  }
  // Expects the file that Write(name) made. Reads it with `shoal cat`, since the mount might answer from its cache.
  void ExpectThere(const std::string& name) const { EXPECT_TRUE(Says(Shoal({"cat", "shoal:/" + name}), 0, name)); }
  void AddSetting(const std::string& line) const {
    for (const std::string& name : cluster_->Metaservers()) cluster_->Configure(name, line);
  }
  Outcome MountAgain(const std::string& at, const std::string& meta) const {
    fs::create_directory(at);
    return RunProgram({Program("shoal"), "mount", "-onosharecache", "--key", cluster_->dir() + "/cluster.key",
                       "--pid-file", at + ".pid", meta, at});
  }
  std::string AddressOf(const std::string& name) const {
    const json status = cluster_->Json({"meta", "standby", "status"});
    for (const json& member : status["members"]) {
      if (member["name"] == name) return member["address"];
    }
    return {};
  }

  std::unique_ptr<Cluster> cluster_;
};

TEST_F(Standbys, ProgramsGoOnWhenThePrimaryDiesOrFreezes) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Writer writer(cluster_->Path("written"));
  writer.Start();
  const Descriptor locked(open(cluster_->Path("locked").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  ASSERT_EQ(flock(locked.get(), LOCK_EX), 0);
  // Give a second mount only one standby's address. It must find the primary by itself, also after each failover.
  const std::string other = cluster_->dir() + "/run/other";
  ASSERT_EQ(MountAgain(other, AddressOf(StandbysOf(*cluster_)[0])).exit, 0);
  for (const bool kill : {true, false, true}) {
    const std::string before = PrimaryOf(*cluster_);
    ASSERT_TRUE(writer.Advance(20));
    writer.ResetWorst();
    kill ? cluster_->Kill(before) : cluster_->Freeze(before);
    ASSERT_TRUE(writer.Advance(20));
    printf("%s %s: the longest call took %ld ms\n", before.c_str(), kill ? "killed" : "frozen", writer.worst().count());
    TIMED(EXPECT_LT(writer.worst(), kTakeOver));
    EXPECT_NE(PrimaryOf(*cluster_), before);
    EXPECT_EQ(Shell("flock --nonblock " + other + "/locked true").exit, 1) << "the lock was lost";
    cluster_->Thaw(before);
    cluster_->StartMissing();
  }
  EXPECT_EQ(writer.Stop(), "");
  EXPECT_EQ(writer.Verify(), "");
  EXPECT_EQ(flock(locked.get(), LOCK_UN), 0);
  EXPECT_EQ(Shell("flock --nonblock " + other + "/locked true").exit, 0);
  EXPECT_EQ(Shoal({"umount", other}).exit, 0);
}

TEST_F(Standbys, OperatorsAreToldWhoLeadsAndWhatAFailureWouldMean) {
  ASSERT_NO_FATAL_FAILURE(Start());
  EXPECT_TRUE(Says(Shoal({"status"}), 0, "metaservers: any one may fail"));
  EXPECT_TRUE(Says(Shoal({"safe-to-stop", "metaserver"}), 0, "Yes"));
  EXPECT_TRUE(Says(Shoal({"safe-to-stop", "metaserver", "metaserver-2"}), 1, "etcd would have no majority"));
  EXPECT_TRUE(Says(Shoal({"meta", "switch-to", "nobody"}), 1, "there is no metaserver 'nobody'"));
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "force", "metaserver"}), 1, "etcd has a majority"));
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "remove", "metaserver"}), 1, "is the primary"));
  const json switched = cluster_->Json({"meta", "switch-to", "metaserver-3"});
  EXPECT_EQ(switched["primary"], "metaserver-3") << switched;
  TIMED(EXPECT_LT(switched.value("took_seconds", 9.0), 1.4 * kSlowness)) << "as long as if it had not handed over";
  EXPECT_EQ(cluster_->Metric("metaserver-3", "shoal_metaserver_primary"), 1);
  EXPECT_TRUE(Says(Shoal({"events"}), 0, "metaserver-3 has taken over"));
  cluster_->StartMissing();
  EXPECT_TRUE(Eventually([&] { return cluster_->Metric("metaserver-3", "shoal_metaserver_members_in_sync") == 3; }));
  EXPECT_TRUE(Eventually([&] { return cluster_->Metric("metaserver", "shoal_metaserver_primary") == 0; }));
  EXPECT_EQ(cluster_->Metric("metaserver", "shoal_metaserver_sessions"), 0);
  EXPECT_TRUE(cluster_->Http("metaserver", "/healthz").contains(" 200 "));
  EXPECT_TRUE(cluster_->Http("metaserver", "/api/status").contains("the primary is metaserver-3"));
  EXPECT_TRUE(cluster_->Http("metaserver-3", "/api/status").contains("\"survives_one_failure\":true"));

  cluster_->Kill("metaserver-2");
  EXPECT_TRUE(Eventually([&] { return HasCheck("METASERVER_AWAY") && HasCheck("NO_TAKE_OVER"); }));
  EXPECT_TRUE(Says(Shoal({"meta", "switch-to", "metaserver-2"}), 1, "is not in sync"));
  EXPECT_TRUE(Says(Shoal({"safe-to-stop", "metaserver"}), 1, "No"));
  EXPECT_TRUE(Says(Shoal({"safe-to-stop", "metaserver-2"}), 0, "Yes"));
  cluster_->StartMissing();
  cluster_->Kill("etcd-2");
  EXPECT_TRUE(Eventually([&] { return HasCheck("ETCD_NO_VOTE") && HasCheck("NO_TAKE_OVER"); }));
  EXPECT_TRUE(Says(Shoal({"health"}), 1, "shoal-etcd is not running"));
}

// A client whose session is from before standbys were enabled may miss a failover and keep answering from its cache. So
// the new primary must allow no changes until that client has stopped trusting its cache.
TEST_F(Standbys, ATakeOverWaitsForTheCachesOfAClientThatKnowsNoStandbys) {
  ASSERT_NO_FATAL_FAILURE(Start());
  AddSetting("session-timeout = 24s");  // a client then trusts its cache for 20 s (5/6 of the timeout)
  const std::string primary = PrimaryOf(*cluster_);
  const std::vector<std::string> standbys = StandbysOf(*cluster_);
  const Result<Address> address = Address::Parse(AddressOf(primary), 0);
  ASSERT_TRUE(address);
  ASSERT_TRUE(Says(Shoal({"meta", "standby", "disable"}), 0, "is the only metaserver now"));
  EventLoop loop("client");
  loop.Start();
  RpcContext context;
  context.key = *ClusterKey::Load(cluster_->dir() + "/cluster.key");
  auto channel = std::make_unique<Channel>(loop, context, *address);
  pb::OpenSessionRequest request;
  request.set_client_uuid("old");
  request.set_name("an old mount");
  const auto asked = Clock::now();
  const auto open = [&] {
    const auto connection = RunOn(loop, channel->Get(10s));
    return connection &&
           RunOn(loop, CallTyped<pb::OpenSessionResponse>(*connection, pb::OPEN_SESSION, request, {}, 10s));
  };
  EXPECT_TRUE(Eventually(open));
  ASSERT_EQ(Shoal({"meta", "standby", "enable"}).exit, 0);
  for (const std::string& name : standbys) {
    ASSERT_TRUE(Eventually([&] { return cluster_->Pid(name) <= 0; }));
    ASSERT_EQ(StartMetaserver(*cluster_, name, true).exit, 0);
  }
  cluster_->StartMissing();
  cluster_->Kill(primary);
  RunOn(loop, channel->Stop());
  loop.Sync([&] { channel.reset(); });
  EXPECT_TRUE(Eventually([&] { return Shoal({"status"}).out.contains("s more, for an old mount"); }));
  Write("after");
  EXPECT_GT(Clock::now() - asked, 10s);
}

TEST_F(Standbys, AMountThatReachesNoPrimaryStopsTrustingItsCache) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Write("cached");
  EXPECT_EQ(ReadFile(cluster_->Path("cached")), "cached\n");
  for (const std::string& name : cluster_->Metaservers()) cluster_->Freeze(name);
  const auto frozen = Clock::now();
  std::unique_ptr<Process> reader;
  const auto waits = [&] {
    reader = Process::Start({"/bin/cat", cluster_->Path("cached")});
    return !Eventually([&] { return !reader->running(); }, Milliseconds(1000));
  };
  EXPECT_TRUE(Eventually(waits));
  TIMED(EXPECT_LT(Clock::now() - frozen, Milliseconds(4700 + 1000) * kSlowness));
  for (const std::string& name : cluster_->Metaservers()) cluster_->Thaw(name);
  EXPECT_EQ(reader->Wait(Milliseconds(30000)).out, "cached\n");
}

TEST_F(Standbys, OneThatWasAwayCatchesUpFromTheLogOrCopiesTheMetadata) {
  ASSERT_NO_FATAL_FAILURE(Start());
  AddSetting("standby-log = 6MiB");
  const std::string away = StandbysOf(*cluster_)[0], value(60'000, 'x');
  const auto copies = [&] {
    const std::string log = cluster_->Log(away);
    const std::regex copied("the metadata is copied");
    return std::distance(std::sregex_iterator(log.begin(), log.end(), copied), std::sregex_iterator());
  };
  Write("big");
  // 80 changes of 60 kB exceed one 4 MiB message but fit in the 6 MiB log, so the standby must catch up from the log.
  // 400 changes exceed the log, so it must copy the whole metadata.
  for (const int changes : {80, 400}) {
    const auto before = copies();
    StopServer(*cluster_, away);
    for (int i = 0; i < changes; ++i) {
      ASSERT_EQ(setxattr(cluster_->Path("big").c_str(), "user.big", value.data(), value.size() - i, 0), 0);
    }
    const std::string primary = PrimaryOf(*cluster_);
    // The primary updates all its gauges together, once a second. Wait for an update, or log_bytes below could still be
    // from before the changes.
    ASSERT_TRUE(AppliesAll(primary));
    ASSERT_TRUE(Eventually([&] { return cluster_->Metric(primary, "shoal_metaserver_log_bytes") < 7 << 20; }));
    cluster_->StartMissing();
    const int expected = changes == 80 ? 0 : 1;
    EXPECT_TRUE(Eventually([&] { return copies() - before >= expected; }, Milliseconds(60000)));
    EXPECT_EQ(copies() - before, expected);
  }
  ExpectEqualMetaservers(*cluster_);
}

TEST_F(Standbys, ACopySucceedsThoughMoreIsChangedMeanwhileThanTheLogKeeps) {
  ASSERT_NO_FATAL_FAILURE(Start());
  AddSetting("standby-log = 256KiB");  // the primary keeps up to eight times this for a lagging standby
  AddSetting("copy-rate = 1MiB/s");
  for (const std::string& name : cluster_->Metaservers()) cluster_->Kill(name);
  cluster_->StartMissing();
  constexpr int kFiles = 200;
  const auto change = [&](int number) {
    const std::string path = cluster_->Path(std::to_string(number * 37 % kFiles));
    const std::string value(20000, static_cast<char>(number));
    unlink(path.c_str());
    const Descriptor file(open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
    EXPECT_EQ(fsetxattr(file.get(), "user.large", value.data(), value.size(), 0), 0);
  };
  int changes = 0;
  while (changes < kFiles) change(changes++);
  const std::string primary = PrimaryOf(*cluster_), joiner = StandbysOf(*cluster_)[0];
  const auto in_sync = [&] { return cluster_->Metric(primary, "shoal_metaserver_members_in_sync"); };
  ASSERT_TRUE(Eventually([&] { return in_sync() == 3; }));
  cluster_->Kill(joiner);
  ASSERT_TRUE(Eventually([&] { return in_sync() == 2; }));
  fs::remove_all(cluster_->dir() + "/" + joiner + "/db");
  const auto starting = cluster_->BeginStartMissing();
  EXPECT_TRUE(Eventually(
      [&] {
        change(changes++);
        return in_sync() == 3;
      },
      Milliseconds(60000)));
  ExpectEqualMetaservers(*cluster_);
}

TEST_F(Standbys, TheLastSurvivorGoesOnWhenItIsForcedTo) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Write("before");
  const std::string primary = PrimaryOf(*cluster_);
  const std::vector<std::string> standbys = StandbysOf(*cluster_);
  cluster_->Freeze(primary);
  cluster_->Kill(standbys[0]);
  cluster_->Kill(primary);
  const auto waiting = Process::Start({"/bin/mkdir", cluster_->Path("meanwhile")});
  EXPECT_TRUE(Eventually([&] { return Says(Shoal({"meta", "standby", "status"}), 1, "etcd has no majority"); }));
  EXPECT_TRUE(Says(Shoal({"status"}), 3, "shoal meta standby status"));
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "force", standbys[1]}), 1, "there would be two primaries"));
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "force", standbys[1], "--others-are-gone"}), 0, "is the primary"));
  EXPECT_EQ(waiting->Wait(Milliseconds(30000)).exit, 0);
  EXPECT_TRUE(Says(Shoal({"events"}), 0, "an operator has forced this metaserver"));
  Write("after");
  cluster_->StartMissing();  // restart the two killed metaservers, whose etcd data is now outdated
  EXPECT_EQ(PrimaryOf(*cluster_), standbys[1]);
  cluster_->Kill(standbys[1]);
  Write("later");
  for (const char* name : {"before", "after", "later"}) ExpectThere(name);
  cluster_->StartMissing();
  ExpectEqualMetaservers(*cluster_);
}

TEST_F(Standbys, ASurvivorThatLacksSomethingIsRestoredAndNotForced) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Write("before");
  const std::string primary = PrimaryOf(*cluster_);
  const std::vector<std::string> standbys = StandbysOf(*cluster_);
  const std::string &stale = standbys[0], data = cluster_->dir() + "/" + stale, file = cluster_->dir() + "/log/backup";
  ASSERT_TRUE(AppliesAll(stale));
  cluster_->Kill(stale);  // its own state still says that it is in sync
  Write("lost");
  // Wait 2 s. Clients and chunkservers ask the primary for its progress every second, so they will then know of
  // transactions that the killed standby lacks.
  const auto asked = Clock::now();
  Eventually([&] { return Clock::now() - asked > 2s; });
  cluster_->Kill(standbys[1]);
  cluster_->Kill(primary);
  ASSERT_EQ(StartMetaserver(*cluster_, stale).exit, 0);
  const std::vector<std::string> force{"meta", "standby", "force", stale, "--others-are-gone"};
  EXPECT_TRUE(Eventually([&] { return Says(Shoal(force), 1, "but clients or chunkservers know of"); }))
      << Shoal(force).Text();
  StopServer(*cluster_, stale);
  EXPECT_TRUE(Says(Shoal({"meta", "backup", file, "--dir", data}), 0, "Wrote"));
  EXPECT_TRUE(
      Says(RunProgram({Program("shoal"), "meta", "repair", file, "--dir", data}), 1, "one of several metaservers"));
  const Outcome restored = RunProgram({Program("shoal"), "meta", "restore", file, "--to", data, "--move-aside"});
  ASSERT_EQ(restored.exit, 0) << restored.Text();
  ASSERT_EQ(StartMetaserver(*cluster_, stale).exit, 0);
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "status"}), 0, "has no standbys"));
  EXPECT_TRUE(Eventually([&] { return Says(Shoal({"cat", "shoal:/before"}), 0, "before"); }));
  EXPECT_EQ(Shoal({"umount", "--force", cluster_->mount()}).exit, 0);
}

TEST_F(Standbys, AWipedEtcdIsNotTakenForANewCluster) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Write("before");
  ASSERT_EQ(Shoal({"dev", "stop", "--dir", cluster_->dir()}).exit, 0);
  for (const std::string& name : cluster_->Metaservers()) fs::remove_all(cluster_->dir() + "/" + EtcdOf(name));
  const auto starting = cluster_->BeginStartMissing();
  const auto all_wait = [&] {
    const json status = cluster_->Json({"meta", "standby", "status"});
    return status.contains("members") && status["primary"].is_null() &&
           std::ranges::all_of(status["members"], [](const json& one) {
             return one["etcd_problem"].get<std::string>().contains("etcd has no data");
           });
  };
  ASSERT_TRUE(Eventually(all_wait));
  // `force` either succeeds, or refuses and names a metaserver that has more of the log. In that case, force that one.
  Outcome forced = Shoal({"meta", "standby", "force", "metaserver-3"});
  if (std::smatch better; std::regex_search(forced.err, better, std::regex("standby force (metaserver\\S*)")))
    forced = Shoal({"meta", "standby", "force", better[1]});
  EXPECT_EQ(forced.exit, 0) << forced.Text();
  EXPECT_EQ(starting->Wait(Milliseconds(150'000)).exit, 0);
  ExpectThere("before");
}

TEST_F(Standbys, APrimaryWhoseDiskIsNearlyFullHandsOver) {
  bool small = false;
  ASSERT_NO_FATAL_FAILURE(Start({.prepare = [&small](const std::string& dir) {
    auto disk = std::make_shared<SmallDisk>(dir + "/metaserver", "64m");
    small = disk->mounted();
    return disk;
  }}));
  if (!small) GTEST_SKIP() << "no small disk could be mounted (not root?)";
  ASSERT_EQ(PrimaryOf(*cluster_), "metaserver");
  ASSERT_EQ(Shell("fallocate -l 58M " + cluster_->dir() + "/metaserver/ballast").exit, 0);
  EXPECT_TRUE(Eventually([&] { return PrimaryOf(*cluster_) != "metaserver"; }));
  Write("after");
  EXPECT_TRUE(Eventually([&] { return Shoal({"status"}).out.contains("STANDBY_SHORT_OF_SPACE the disk of"); }));
  EXPECT_TRUE(Eventually([&] { return Says(Shoal({"meta", "switch-to", "metaserver"}), 1, "is nearly full"); }));
  EXPECT_TRUE(Says(Shoal({"health", "--help"}), 0, "STANDBY_SHORT_OF_SPACE  The disk"));
}

TEST_F(Standbys, AreRestartedOneAtATimeAsInAnUpgrade) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Writer writer(cluster_->Path("written"));
  writer.Start();
  std::vector<std::string> order = StandbysOf(*cluster_);
  order.push_back(PrimaryOf(*cluster_));
  for (const std::string& name : order) {
    StopServer(*cluster_, name);
    ASSERT_EQ(StartMetaserver(*cluster_, name, false).exit, 0);
    cluster_->StartMissing();
    ASSERT_TRUE(writer.Advance(10));
  }
  EXPECT_EQ(writer.Stop(), "");
  EXPECT_EQ(writer.Verify(), "");
  printf("the longest call took %ld ms\n", writer.worst().count());
  const json status = cluster_->Json({"meta", "standby", "status"});
  for (const json& member : status["members"]) EXPECT_EQ(member["protocol"], kWireVersion) << member;
  ExpectEqualMetaservers(*cluster_);
}

TEST_F(Standbys, NoneServesAloneUntilStandbysAreDisabled) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Write("before");
  const std::vector<std::string> standbys = StandbysOf(*cluster_);
  const std::string primary = PrimaryOf(*cluster_), data = cluster_->dir() + "/" + standbys[0];
  StopServer(*cluster_, standbys[0]);
  fs::rename(data + "/standby", data + "/.standby");
  EXPECT_TRUE(Says(StartMetaserver(*cluster_, standbys[0]), 1, "one of several metaservers, which may have gone on"));
  const std::vector<std::string> joining{Program("shoal-metaserver"), "--join", AddressOf(primary)};
  EXPECT_TRUE(Says(StartMetaserver(*cluster_, standbys[0], false, joining), 1, "--join needs an empty data directory"));
  fs::rename(data + "/.standby", data + "/standby");
  cluster_->StartMissing();

  EXPECT_TRUE(Says(Shoal({"meta", "standby", "remove", standbys[0]}), 0, "Removed"));
  EXPECT_TRUE(Eventually([&] { return cluster_->Pid(standbys[0]) <= 0; }));
  EXPECT_TRUE(Says(StartMetaserver(*cluster_, standbys[0]), 1, "was removed from its cluster"));
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "remove", standbys[1]}), 1, "is the last standby"));
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "disable"}), 0, "is the only metaserver now"));
  Write("alone");
  EXPECT_TRUE(Eventually([&] { return cluster_->Pid(standbys[1]) <= 0; }));
  cluster_->StartMissing();  // does not start the metaservers that were removed
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "status"}), 0, "has no standbys"));
  cluster_->Kill(EtcdOf(primary));
  cluster_->Kill(primary);
  ASSERT_EQ(StartMetaserver(*cluster_, primary).exit, 0);
  ExpectThere("before");
  ExpectThere("alone");
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "enable"}), 1, "shoal-etcd is not running"));
  EXPECT_TRUE(Says(StartMetaserver(*cluster_, standbys[0], true), 1, "run 'shoal meta standby enable' first"));
  Write("still");
}

TEST_F(Standbys, OneThatMissedTheDisablingCannotBeForced) {
  ASSERT_NO_FATAL_FAILURE(Start());
  const std::vector<std::string> standbys = StandbysOf(*cluster_);
  cluster_->Kill(standbys[0]);
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "disable"}), 0, "is the only metaserver now"));
  EXPECT_TRUE(Eventually([&] { return cluster_->Pid(standbys[1]) <= 0; }));
  // Kill the standby's etcd too. It may hold the final membership record, which would tell the standby that it was
  // removed.
  cluster_->Kill(EtcdOf(standbys[0]));
  ASSERT_EQ(StartMetaserver(*cluster_, standbys[0]).exit, 0);
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "status"}), 0, "is still running as one"));
  EXPECT_TRUE(Says(Shoal({"meta", "standby", "force", standbys[0], "--others-are-gone"}), 1, "two primaries"));
  Write("alone");
}

}  // namespace
}  // namespace shoal::test
