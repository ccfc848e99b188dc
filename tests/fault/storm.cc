// storm: several writers, readers, renamers, fsyncers and appenders at work, over a mount and over the API, while
// servers are killed, frozen, stopped, cut off and filled, bits flip on their disks, and disks fail or come back blank
// or older. No operation may fail, everything read must be what was acknowledged last, and in the end all of it must be
// there.
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <thread>

#include "tests/cluster/support/standbys.h"
#include "tests/fault/actors.h"
#include "tests/fault/cold_actor.h"
#include "tests/fault/disk_faults.h"
#include "tests/fault/faults.h"
#include "tests/fault/historian.h"
#include "tests/fault/standby_faults.h"
#include "tests/support/seed.h"

namespace shoal::test {
namespace {

constexpr size_t kReaderFile = 80 << 20;
constexpr int kServers = 5;
constexpr int kServersWithCode = 7;  // one to spare for 4+2
constexpr int kLongStorm = 600;      // seconds
constexpr int kAttempts = 20;        // to hit work in flight with one kind of fault
constexpr Milliseconds kLong(5000);  // a call that is worth a line

// What the command line says. A plain value.
struct StormOptions {
  int seconds = 90;
  uint64_t seed = 0;                // 0: TestSeed
  std::vector<std::string> faults;  // empty: all
  bool standbys = false;            // three metaservers, and StandbyFaults
  bool snapshots = false;           // with a Historian
  bool code = false;                // chunks are erasure coded as soon as their files are closed
  // Not empty: a cluster runs already and is mounted there, and this command does the faults (CommandFaults).
  std::string mount, command;
} options;

std::vector<std::string> AllKinds() {
  if (options.standbys) return StandbyFaults::Kinds();
  return options.command.empty() ? ServerFaults::Kinds() : CommandFaults::Kinds(options.command);
}

// A call, and whose it was. A plain value.
struct LongCall {
  Milliseconds took{0};
  std::string actor;
};

// What one kind of fault has done. A plain value.
struct Tally {
  int attempts = 0, strikes = 0, hits = 0;
  LongCall longest;  // of those that ended before the next fault
};

void Say(const std::string& line) {
  printf("%s\n", line.c_str());
  fflush(stdout);
}

class Storm : public testing::Test {
 protected:
  void SetUp() override;
  void MakeActors();
  void UseCode();
  void StrikeOnce(const std::string& kind);
  LongCall TakeLongestCall();  // since the last time
  void Rage();
  void Calm();
  bool AnyFailed() const {
    return reader_->failed() || (historian_ && historian_->failed()) ||
           std::ranges::any_of(actors_, [](const auto& actor) { return actor->failed(); });
  }

  std::mt19937_64 random_;
  std::unique_ptr<Cluster> cluster_;
  std::vector<std::unique_ptr<Actor>> actors_;
  std::unique_ptr<Reader> reader_;
  std::unique_ptr<Historian> historian_;
  std::unique_ptr<Faults> faults_;
  std::map<std::string, Tally> tally_;
};

void Storm::SetUp() {
  if (options.seed == 0) options.seed = TestSeed();
  random_.seed(options.seed);
  Say("storm: --seconds " + std::to_string(options.seconds) + " --seed " + std::to_string(options.seed));
  if (!options.mount.empty()) {
    cluster_ = Cluster::Join(options.mount, "/etc/shoal/client.conf");
    faults_ = std::make_unique<CommandFaults>(options.command);
    return MakeActors();
  }
  if (options.standbys) {
    if (!HasEtcd()) GTEST_SKIP() << "needs the package etcd-server";
    cluster_ = Cluster::Start({.chunkservers = options.code ? kServersWithCode : 3, .metaservers = 3});
    ASSERT_NE(cluster_, nullptr);
    faults_ = std::make_unique<StandbyFaults>(*cluster_, options.seed + 1, options.seconds >= kLongStorm);
    return MakeActors();
  }
  ClusterOptions shape;
  shape.chunkservers = options.code ? kServersWithCode : kServers;
  struct Disks {
    explicit Disks(const std::string& dir)
        : small(dir + "/chunkserver-1", "400m"), failing(dir + "/" + ServerFaults::kOnFailingDisk) {}
    SmallDisk small;
    FailingDisk failing;
  };
  bool small_disk = false, failing_disk = false;
  shape.prepare = [&](const std::string& dir) {
    auto disks = std::make_shared<Disks>(dir);
    small_disk = disks->small.mounted();
    failing_disk = disks->failing.mounted();
    return disks;
  };
  cluster_ = Cluster::Start(shape);
  ASSERT_NE(cluster_, nullptr);
  if (!small_disk) {
    Say("no small disk could be mounted (not root?): nothing is filled");
    std::erase(options.faults, "fill-chunkserver");
  }
  if (geteuid() == 0) {
    ASSERT_TRUE(failing_disk) << "no ext4 could be mounted on a loop device";
  } else {
    Say("only root can mount a disk: none fails");
    std::erase(options.faults, "fail-disk");
  }
  faults_ = std::make_unique<ServerFaults>(*cluster_, options.seed + 1);
  MakeActors();
}

void Storm::MakeActors() {
  const Cluster& c = *cluster_;
  uint64_t seed = options.seed * 100;
  for (int i = 1; i <= 2; ++i) {
    std::string number = std::to_string(i);
    actors_.push_back(std::make_unique<FileActor>(c, "mount-file-" + number, ++seed, MountFile));
    actors_.push_back(std::make_unique<FileActor>(c, "api-file-" + number, ++seed, ApiFile));
    actors_.push_back(std::make_unique<NamesActor>(c, "names-" + number, ++seed));
  }
  actors_.push_back(std::make_unique<AppendActor>(c, "mount-append", ++seed, MountFile));
  actors_.push_back(std::make_unique<AppendActor>(c, "api-append", ++seed, ApiFile));
  ASSERT_EQ(MakeStormKey(c, false), "");
  actors_.push_back(std::make_unique<FileActor>(
      c, "client-key-file", ++seed,
      [](const Cluster& cluster, const std::string& path) { return KeyFile(cluster, path, StormKey(cluster)); }));
  reader_ = std::make_unique<Reader>(c.Path("read"), kReaderFile);
}

void Storm::UseCode() {
  for (const char* name : {"metaserver", "metaserver-2", "metaserver-3"}) {
    if (cluster_->Pid(name) <= 0) continue;
    std::ofstream(cluster_->dir() + "/etc/" + name + ".conf", std::ios::app) << "policy-every = 500ms\n";
    cluster_->Kill(name);
    cluster_->StartMissing();
  }
  actors_.push_back(std::make_unique<ColdActor>(*cluster_, "mount-cold", random_(), MountFile));
  actors_.push_back(std::make_unique<ColdActor>(*cluster_, "api-cold", random_(), ApiFile));
  const Outcome set = cluster_->Shoal({"policy", "set", "shoal:/", "--code=4+2", "--after=0", "--recursive", "--wait"},
                                      Milliseconds(120000));
  ASSERT_EQ(set.exit, 0) << set.Text();
}

void Storm::StrikeOnce(const std::string& kind) {
  Tally& tally = tally_[kind];
  ++tally.attempts;
  std::string failed = faults_->Strike(kind);
  if (!failed.empty()) return Say(kind + ": not possible: " + failed);
  ++tally.strikes;
  bool hit = std::ranges::any_of(actors_, [](const auto& actor) { return actor->call() != 0; });
  tally.hits += hit ? 1 : 0;
  Say(kind + " " + faults_->victim() + (hit ? "" : " (nothing was under way)"));
  auto until = Clock::now() + faults_->Duration(kind);
  while (Clock::now() < until && !AnyFailed()) std::this_thread::sleep_for(Milliseconds(50));
  faults_->Heal();
}

LongCall Storm::TakeLongestCall() {
  LongCall longest;
  for (const auto& actor : actors_) {
    if (actor->worst() > longest.took) longest = {actor->worst(), actor->name()};
    actor->ResetWorst();
  }
  return longest;
}

// Every kind in turn in an order of chance, again and again.
void Storm::Rage() {
  auto end = Clock::now() + std::chrono::seconds(options.seconds);
  std::vector<std::string> next;
  while (!AnyFailed() && !HasFailure()) {
    if (next.empty()) {
      if (Clock::now() >= end) break;
      next = options.faults;
      std::ranges::shuffle(next, random_);
    }
    StrikeOnce(next.back());
    std::this_thread::sleep_for(Milliseconds(200 + random_() % 1500));
    Tally& tally = tally_[next.back()];
    LongCall longest = TakeLongestCall();
    if (longest.took > kLong)
      Say("  a call of " + longest.actor + " took " + std::to_string(longest.took.count()) + " ms");
    if (longest.took > tally.longest.took) tally.longest = longest;
    // What did not hit anything is tried again, within reason.
    bool again = tally.hits == 0 && tally.attempts < kAttempts;
    if (!again) next.pop_back();
    if (Clock::now() >= end)
      std::erase_if(
          next, [&](const std::string& kind) { return tally_[kind].hits > 0 || tally_[kind].attempts >= kAttempts; });
  }
}

void Storm::Calm() {
  for (const auto& actor : actors_) {
    EXPECT_EQ(actor->Stop(), "");
    Say(actor->name() + ": " + std::to_string(actor->calls()) + " calls");
  }
  EXPECT_EQ(reader_->Stop(), "");
  if (historian_) {
    EXPECT_EQ(historian_->Stop(), "");
    Say("historian: " + std::to_string(historian_->progress()) + " rounds");
  }
  for (const std::string& kind : options.faults) {
    Say(kind + ": " + std::to_string(tally_[kind].strikes) + " times, " + std::to_string(tally_[kind].hits) +
        " with calls under way; the longest call, of " + tally_[kind].longest.actor + ", took " +
        std::to_string(tally_[kind].longest.took.count()) + " ms");
    // Not every kernel can cut connections (and only for root).
    if (HasFailure() || (kind.starts_with("cut") && tally_[kind].strikes == 0)) continue;
    EXPECT_GT(tally_[kind].hits, 0) << kind << " never hit work in flight";
  }
}

TEST_F(Storm, NothingAcknowledgedIsLost) {
  if (options.code) {
    ASSERT_NO_FATAL_FAILURE(UseCode());
  }
  for (const auto& actor : actors_) actor->Start();
  reader_->Start();
  if (options.snapshots) {
    historian_ = std::make_unique<Historian>(*cluster_, cluster_->mount(), options.seed);
    ASSERT_EQ(historian_->OneRound(), "");
    historian_->Start();
  }
  Rage();
  Calm();
  if (options.mount.empty()) cluster_->StartMissing();
  for (const auto& actor : actors_) {
    if (actor->failed()) continue;
    EXPECT_EQ(actor->Close(), "");
  }
  cluster_->Remount();
  for (const auto& actor : actors_) {
    if (actor->failed()) continue;
    EXPECT_EQ(actor->Verify(), "");
  }
  if (historian_ && !historian_->failed()) {
    EXPECT_EQ(historian_->Verify(), "");
  }
  std::string short_of;
  EXPECT_TRUE(Eventually([&] { return (short_of = cluster_->Shortage()).empty(); }, Milliseconds(120000))) << short_of;
  // Flipped bits that nobody has read yet.
  Say(cluster_->Shoal({"scrub"}, Milliseconds(300000)).Text());
  EXPECT_TRUE(Eventually([&] { return cluster_->Shoal({"fsck"}).exit == 0; }, Milliseconds(120000)))
      << cluster_->Shoal({"fsck"}).Text();
  Outcome check = cluster_->Shoal({"meta", "check"});
  EXPECT_EQ(check.exit, 0) << check.Text();
  if (options.standbys) ExpectEqualMetaservers(*cluster_);
}

}  // namespace
}  // namespace shoal::test

int main(int argc, char** argv) {
  using shoal::test::options;
  testing::InitGoogleTest(&argc, argv);
  for (int i = 1; i < argc; ++i) {
    std::string flag = argv[i];
    if (flag == "--snapshots" || flag == "--code") {
      (flag == "--code" ? options.code : options.snapshots) = true;
      continue;
    }
    std::string value = i + 1 < argc ? argv[++i] : "";
    if (flag == "--seconds" && atoi(value.c_str()) > 0) {
      options.seconds = atoi(value.c_str());
    } else if (flag == "--seed" && !value.empty()) {
      options.seed = strtoull(value.c_str(), nullptr, 10);
    } else if (flag == "--metaservers" && value == "3") {
      options.standbys = true;
    } else if (flag == "--mount" && !value.empty()) {
      options.mount = value;
    } else if (flag == "--by" && !value.empty()) {
      options.command = value;
    } else if (flag == "--faults" && !value.empty()) {
      options.faults.clear();
      for (size_t at = 0; at < value.size();) {
        size_t comma = std::min(value.find(',', at), value.size());
        options.faults.push_back(value.substr(at, comma - at));
        at = comma + 1;
      }
    } else {
      fprintf(stderr,
              "storm [--seconds N] [--seed N] [--faults KIND,KIND...] [--snapshots] [--code] "
              "[--metaservers 3 | --mount DIR --by COMMAND]\nkinds:");
      for (const std::string& kind : shoal::test::AllKinds()) fprintf(stderr, " %s", kind.c_str());
      fprintf(stderr, "\n");
      return 2;
    }
  }
  if (options.mount.empty() != options.command.empty())
    return fprintf(stderr, "storm: --mount and --by belong together\n"), 2;
  if (options.code && !options.mount.empty())
    return fprintf(stderr, "storm: --code needs a cluster of its own: leave out --mount\n"), 2;
  const std::vector<std::string> known = shoal::test::AllKinds();
  if (options.faults.empty()) options.faults = known;
  for (const std::string& kind : options.faults) {
    if (std::ranges::find(known, kind) == known.end())
      return fprintf(stderr, "storm: no such fault: %s\n", kind.c_str()), 2;
  }
  return RUN_ALL_TESTS();
}
