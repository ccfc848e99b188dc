// Each fault point of the servers: the process is killed there while programs work, comes back, and nothing that was
// acknowledged is missing, no program saw an error, fsck and meta check find nothing. tests/house compares this list
// with the sources. The points of erasure coding need six machines, and are in erasure/erasure_kills_test.py.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <fstream>
#include <regex>
#include <thread>

#include "tests/cluster/standbys.h"
#include "tests/fault/actors.h"
#include "tests/fault/historian.h"

namespace shoal::test {
namespace {

constexpr Milliseconds kToTheDeath{60000};

// A place, and the how manyth time it is passed. A plain value.
struct KillPoint {
  std::string name;
  int nth = 1;
};

// The points of one process that the same goings-on pass: it is killed at one after the other. A plain value.
struct KillGroup {
  std::string name;
  std::string process;
  void (*provoke)();  // beside the actors, until done_
  std::vector<KillPoint> points;
};

class KillPoints : public testing::TestWithParam<KillGroup> {
 public:
  // What must happen so that the points are passed. Each on a thread of its own: calls wait until the dead process is
  // back.
  static void Work();
  static void LoseServers();
  static void KillWriter();
  static void ChangeCopies();
  static void KeepHistory();

 protected:
  static void SetUpTestSuite();
  static void TearDownTestSuite();
  void SetUp() override { ASSERT_NE(cluster_, nullptr); }

  static std::string Run(const std::string& process, const std::string& kill_at);
  void DieAt(const KillPoint& point);
  static void MakeHole(int number);
  static void GrowSmallFile();
  static void RemoveLargeFile();
  static std::string Failed();

  static std::atomic<bool> done_;
  static Cluster* cluster_;
  static Historian* historian_;  // from the first group on that needs it
  static std::vector<std::unique_ptr<Actor>>* actors_;
};
std::atomic<bool> KillPoints::done_{false};
Cluster* KillPoints::cluster_ = nullptr;
Historian* KillPoints::historian_ = nullptr;
std::vector<std::unique_ptr<Actor>>* KillPoints::actors_ = nullptr;

const std::vector<KillGroup>& Groups() {
  static const std::string meta = "metaserver", chunk = "chunkserver-1";
  static const std::vector<KillGroup> groups{
      {"MetaserverAtWork",
       meta,
       KillPoints::Work,
       {{"allocate:placed"},
        {"allocate:submitted"},
        {"allocate:written"},
        {"commit:logged", 200},
        {"commit:synced", 5},
        {"rename:planned"},
        {"rename:submitted"},
        {"delete:planned"},
        {"delete:submitted"},
        {"delete:reaped"},
        {"delete:reaped-some"},
        {"delete:orders-carried-out"},
        {"truncate:intended"},
        {"truncate:cut"},
        {"truncate:committed"},
        {"fsync:unmarked"},
        {"fsync:durable"}}},
      {"ChunkserverAtWork",
       chunk,
       KillPoints::Work,
       {{"delete:dropping"},
        {"delete:dropped"},
        {"truncate:applied"},
        {"trim:applied"},
        {"fsync:syncing"},
        {"fsync:synced"},
        {"fsync:data-without-state"},
        {"create:named"},
        {"create:formatted"},
        {"unpack:copied"},
        {"unpack:named"},
        {"pack:cleaning"},
        {"chain-write:admitted", 20},
        {"chain-write:forwarded", 20},
        {"chain-write:data-without-table", 20},
        {"chain-write:applied", 20},
        {"chain-write:acknowledging", 20}}},
      {"MetaserverBesideALoss",
       meta,
       KillPoints::LoseServers,
       {{"version-raise:intended"},
        {"version-raise:all-frozen"},
        {"version-raise:all-set"},
        {"version-raise:committed"},
        {"copy:planned"},
        {"copy:made"},
        {"copy:taken-in"}}},
      {"ChunkserverBesideALoss",
       chunk,
       KillPoints::LoseServers,
       {{"version-raise:frozen"},
        {"version-raise:levelled"},
        {"version-raise:set-one"},
        {"copy:filled"},
        {"copy:published"}}},
      {"MetaserverBesideADeadWriter",
       meta,
       KillPoints::KillWriter,
       {{"lease-recovery:lapsed"}, {"lease-recovery:beginning"}, {"lease-recovery:ended"}}},
      {"MetaserverChangingCopies",
       meta,
       KillPoints::ChangeCopies,
       {{"copies:marked-some", 2}, {"copies:changed-one", 3}}},
      // These come last, so that the others run without the features.
      {"MetaserverWithSnapshots",
       meta,
       KillPoints::KeepHistory,
       {{"quota:counted"},
        {"snapshot:recorded"},
        {"snapshot:listed"},
        {"copy-on-write:copied"},
        {"copy-on-write:switched"},
        {"clone:shared-some"},
        {"truncate:intended"},
        {"snapshot:reaped-some"},
        {"delete:reaped"}}},
      {"ChunkserverWithSnapshots", chunk, KillPoints::KeepHistory, {{"copy:filled"}, {"copy:published"}}},
  };
  return groups;
}

void KillPoints::SetUpTestSuite() {
  ClusterOptions shape;
  shape.chunkservers = 4;
  cluster_ = Cluster::Start(shape).release();
  actors_ = new std::vector<std::unique_ptr<Actor>>;
  if (!cluster_) return;
  // Copies are made again soon; from the next start on.
  std::string file = cluster_->dir() + "/etc/metaserver.conf";
  std::string settings = std::regex_replace(ReadFile(file), std::regex("grace = .*"), "grace = 1s");
  std::ofstream(file) << settings;
  actors_->push_back(std::make_unique<FileActor>(*cluster_, "mount-file", 1, MountFile));
  actors_->push_back(std::make_unique<FileActor>(*cluster_, "api-file", 2, ApiFile));
  actors_->push_back(std::make_unique<NamesActor>(*cluster_, "names-1", 3));
  actors_->push_back(std::make_unique<NamesActor>(*cluster_, "names-2", 4));
  actors_->push_back(std::make_unique<AppendActor>(*cluster_, "mount-append", 5, MountFile));
  for (auto& actor : *actors_) actor->Start();
}

void KillPoints::TearDownTestSuite() {
  for (auto& actor : *actors_) EXPECT_EQ(actor->Stop(), "");
  if (cluster_) {
    cluster_->StartMissing();
    for (auto& actor : *actors_) EXPECT_EQ(actor->Close(), "");
    cluster_->Remount();
    for (auto& actor : *actors_) EXPECT_EQ(actor->Verify(), "");
    if (historian_) {
      EXPECT_EQ(historian_->Verify(), "");
    }
    Outcome scrub = cluster_->Shoal({"scrub"}, Milliseconds(300000));
    EXPECT_EQ(scrub.exit, 0) << scrub.Text();
  }
  delete historian_;
  delete actors_;
  delete cluster_;
}

std::string KillPoints::Failed() {
  for (auto& actor : *actors_) {
    if (actor->failed()) return actor->Stop();
  }
  return {};
}

// As `shoal dev start` would, but that takes the test's setting away. The process may be dead before this returns. What
// it said before it had a log.
std::string KillPoints::Run(const std::string& process, const std::string& kill_at) {
  std::string program = process == "metaserver" ? "shoal-metaserver" : "shoal-chunkserver";
  std::vector<std::string> command{"/usr/bin/env",   "SHOAL_TEST_KILL_AT=" + kill_at,
                                   Program(program), "--daemon",
                                   "--config",       cluster_->dir() + "/etc/" + process + ".conf"};
  if (kill_at.empty()) command.erase(command.begin() + 1);
  Outcome outcome = RunProgram(command);
  EXPECT_TRUE(outcome.exit == 0 || !kill_at.empty()) << outcome.Text();
  return outcome.Text();
}

// The process, which does not run, is started with the point armed, and awaited to die there.
void KillPoints::DieAt(const KillPoint& point) {
  SCOPED_TRACE(point.name);
  const std::string& process = GetParam().process;
  auto begin = Clock::now();
  std::string said = Run(process, point.name + "*" + std::to_string(point.nth));
  EXPECT_TRUE(Eventually([&] { return cluster_->Pid(process) == 0 || !Failed().empty(); }, kToTheDeath * kSlowness))
      << "it was never passed";
  EXPECT_NE((cluster_->Log(process) + said).find("killed at the fault point " + point.name + "\n"), std::string::npos)
      << process << " did not die there: " << said;
  EXPECT_EQ(Failed(), "");
  auto took = std::chrono::duration_cast<Milliseconds>(Clock::now() - begin).count();
  printf("%s: died after %lld ms\n", point.name.c_str(), static_cast<long long>(took));
}

void KillPoints::Work() {
  for (int i = 0; !done_ && !HasFailure(); ++i) {
    MakeHole(i % 50);
    GrowSmallFile();
    RemoveLargeFile();
  }
}

// One at a time, and none before all copies of the one before have been made again.
void KillPoints::LoseServers() {
  while (!done_ && !HasFailure()) {
    cluster_->Kill("chunkserver-3");
    Eventually([] { return done_.load(); }, Milliseconds(15000));
    Run("chunkserver-3", "");
    Eventually([] { return done_ || cluster_->Shortage().empty(); });
  }
}

// Of all files, down and up again. A command that was cut off is given again.
void KillPoints::ChangeCopies() {
  auto set = [](const char* copies) {
    return Eventually([&] {
      return cluster_->Shoal({"replicas", "set", copies, "shoal:/", "--recursive", "--wait"}).exit == 0;
    });
  };
  do {
    EXPECT_TRUE(set("2"));
    EXPECT_TRUE(set("3"));
  } while (!done_ && !HasFailure());
}

void KillPoints::KeepHistory() {
  if (!historian_) historian_ = new Historian(*cluster_, cluster_->mount(), 6);
  while (!done_ && !HasFailure()) ASSERT_EQ(historian_->OneRound(), "");
}

// In many files: not every chunk has a copy on every server.
void KillPoints::MakeHole(int number) {
  std::string bytes(64 << 10, 'x'), expected = bytes, seen(bytes.size(), '\0');
  expected.replace(5000, 20000, 20000, '\0');
  std::string path = cluster_->Path("holes-" + std::to_string(number));
  int fd = open(path.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  ASSERT_GE(fd, 0) << strerror(errno);
  EXPECT_EQ(pwrite(fd, bytes.data(), bytes.size(), 0), static_cast<ssize_t>(bytes.size())) << strerror(errno);
  EXPECT_EQ(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 5000, 20000), 0) << strerror(errno);
  EXPECT_EQ(pread(fd, seen.data(), seen.size(), 0), static_cast<ssize_t>(seen.size())) << strerror(errno);
  EXPECT_TRUE(seen == expected) << path;
  close(fd);
}

// Its replicas are packed, and then leave their packs.
void KillPoints::GrowSmallFile() {
  const std::string path = cluster_->Path("growing"), small(3000, 's'), more(9000, 'm');
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_SYNC | O_CLOEXEC, 0644);
  ASSERT_GE(fd, 0) << strerror(errno);
  for (const std::string& bytes : {small, more})
    EXPECT_EQ(write(fd, bytes.data(), bytes.size()), static_cast<ssize_t>(bytes.size())) << strerror(errno);
  EXPECT_EQ(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
  EXPECT_EQ(close(fd), 0);
  EXPECT_TRUE(ReadFile(path) == small + more);
}

void KillPoints::RemoveLargeFile() {
  std::string path = cluster_->Path("large");
  int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  ASSERT_GE(fd, 0) << strerror(errno);
  for (off_t at : {off_t{0}, off_t{100} << 20, off_t{200} << 20}) EXPECT_EQ(pwrite(fd, "data", 4, at), 4);
  EXPECT_EQ(close(fd), 0);
  EXPECT_EQ(unlink(path.c_str()), 0) << strerror(errno);
}

// Another mount writes a file and dies; its session lapses, and whoever reads the file has it recovered.
void KillPoints::KillWriter() {
  std::string directory = cluster_->dir() + "/mnt2", name = "dead-writer", text(100000, 'w');
  mkdir(directory.c_str(), 0755);
  auto mount = Process::Start({Program("shoal"), "mount", directory, "-f", "--config", cluster_->config()});
  struct stat st;
  auto mounted = [&] {
    struct stat above;
    return stat(directory.c_str(), &st) == 0 && stat(cluster_->dir().c_str(), &above) == 0 && st.st_dev != above.st_dev;
  };
  ASSERT_TRUE(Eventually(mounted));
  int fd = open((directory + "/" + name).c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  ASSERT_GE(fd, 0) << strerror(errno);
  EXPECT_EQ(write(fd, text.data(), text.size()), static_cast<ssize_t>(text.size()));
  EXPECT_EQ(fsync(fd), 0);
  (void)!write(fd, "more", 4);
  mount->Signal(SIGKILL);
  mount->Wait(Milliseconds(10000));
  close(fd);
  Shell("umount -l " + directory);
  do {
    EXPECT_TRUE(ReadFile(cluster_->Path(name)).starts_with(text));
    Eventually([] { return done_.load(); }, Milliseconds(500));
  } while (!done_ && !HasFailure());
  EXPECT_TRUE(ReadFile(cluster_->Path(name)).starts_with(text));
}

TEST_P(KillPoints, NothingIsLost) {
  ASSERT_EQ(Failed(), "");
  done_ = false;
  std::thread provoking(GetParam().provoke);
  cluster_->Kill(GetParam().process);
  for (const KillPoint& point : GetParam().points) {
    DieAt(point);
    if (HasFailure()) break;
  }
  done_ = true;
  if (cluster_->Pid(GetParam().process) == 0) Run(GetParam().process, "");
  provoking.join();
  cluster_->StartMissing();
  for (auto& actor : *actors_) EXPECT_TRUE(actor->Advance(20)) << actor->name() << ": " << Failed();
  ASSERT_EQ(Failed(), "");
  Outcome fsck, check;
  EXPECT_TRUE(Eventually([&] { return (fsck = cluster_->Shoal({"fsck"})).exit == 0; }, Milliseconds(120000)))
      << fsck.Text();
  check = cluster_->Shoal({"meta", "check"});
  EXPECT_EQ(check.exit, 0) << check.Text();
}

INSTANTIATE_TEST_SUITE_P(At, KillPoints, testing::ValuesIn(Groups()), [](const auto& info) { return info.param.name; });

// One of three metaservers dies at each point: as a standby, while it takes over, as the primary, and while it joins.
TEST(StandbyKillPoints, NothingAcknowledgedIsLost) {
  if (!HasEtcd()) GTEST_SKIP() << "needs the package etcd-server";
  enum class Role { kStandby, kLeads, kJoins };
  const std::vector<std::pair<KillPoint, Role>> points{
      {{"standby:written", 300}, Role::kStandby},  {{"standby:committed", 300}, Role::kStandby},
      {{"standby:before-swap"}, Role::kLeads},     {{"standby:record-changed", 3}, Role::kLeads},
      {{"standby:term-kept"}, Role::kLeads},       {{"standby:written", 3000}, Role::kLeads},
      {{"standby:committed", 3000}, Role::kLeads}, {{"standby:copying"}, Role::kJoins},
      {{"standby:switched"}, Role::kJoins}};
  const auto cluster = Cluster::Start({.chunkservers = 1, .replicas = 1, .metaservers = 3});
  ASSERT_NE(cluster, nullptr);
  NamesActor names(*cluster, "names", 1);
  AppendActor appends(*cluster, "appends", 2, ApiFile);
  names.Start();
  appends.Start();
  for (const auto& [point, role] : points) {
    SCOPED_TRACE(point.name);
    const std::string victim = StandbysOf(*cluster)[0];
    const auto has_died = [&] { return cluster->Pid(victim) == 0; };
    StopServer(*cluster, victim);
    const size_t logged = cluster->Log(victim).size();
    const std::string armed = "SHOAL_TEST_KILL_AT=" + point.name + "*" + std::to_string(point.nth);
    const Outcome started =
        StartMetaserver(*cluster, victim, role == Role::kJoins, {"/usr/bin/env", armed, Program("shoal-metaserver")});
    if (role == Role::kLeads)
      Eventually([&] { return has_died() || cluster->Shoal({"meta", "switch-to", victim}).exit == 0; });
    ASSERT_TRUE(Eventually(has_died, kToTheDeath)) << "it was never passed";
    EXPECT_TRUE(
        (cluster->Log(victim).substr(logged) + started.Text()).contains("killed at the fault point " + point.name));
    ASSERT_TRUE(names.Advance(20));
    cluster->StartMissing();
  }
  for (Actor* actor : std::initializer_list<Actor*>{&names, &appends}) {
    EXPECT_EQ(actor->Stop(), "");
    EXPECT_EQ(actor->Close(), "");
  }
  cluster->Remount();
  EXPECT_EQ(names.Verify(), "");
  EXPECT_EQ(appends.Verify(), "");
  ExpectEqualMetaservers(*cluster);
}

}  // namespace
}  // namespace shoal::test
