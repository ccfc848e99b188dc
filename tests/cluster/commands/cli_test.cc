// Tests what scripts rely on in the `shoal` command: dev clusters, JSON output, exit codes and path arguments.
#include <arpa/inet.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <regex>

#include "tests/cluster/support/cluster.h"
#include "tests/support/paths.h"

namespace shoal::test {
namespace {

namespace fs = std::filesystem;

// A fixture whose tests all share one cluster.
class Cli : public testing::Test {
 protected:
  static void SetUpTestSuite() { cluster_ = Cluster::Start().release(); }
  static void TearDownTestSuite() { delete cluster_; }
  void SetUp() override { ASSERT_NE(cluster_, nullptr); }
  static Cluster* cluster_;
};
Cluster* Cli::cluster_ = nullptr;

TEST_F(Cli, LayoutIsAsPromised) {
  const std::string& dir = cluster_->dir();
  for (const char* name : {"metaserver", "chunkserver-1", "chunkserver-2", "chunkserver-3", "mount"}) {
    EXPECT_GT(cluster_->Pid(name), 0) << name;
    EXPECT_TRUE(fs::exists(dir + "/log/" + name + ".log")) << name;
    EXPECT_NE(getsid(cluster_->Pid(name)), getsid(0)) << name;
  }
  for (const char* folder : {"metaserver", "chunkserver-1", "chunkserver-2", "chunkserver-3", "mnt"}) {
    EXPECT_TRUE(fs::is_directory(dir + "/" + folder)) << folder;
  }
  struct stat st;
  ASSERT_EQ(stat((dir + "/cluster.key").c_str(), &st), 0);
  EXPECT_EQ(st.st_mode & 0777, 0600u);
}

TEST_F(Cli, EvictHasItsSchema) {
  const Outcome outcome = cluster_->Shoal({"evict", "nobody", "--json"});
  EXPECT_EQ(outcome.exit, 1);
  auto object = nlohmann::json::parse(outcome.out, nullptr, false);
  EXPECT_EQ(object["schema"], "shoal.evict/1");
  EXPECT_EQ(object["error"]["next"], "shoal clients");
}

// Simulates a machine whose OpenSSL is set to FIPS mode but lacks the FIPS provider.
TEST_F(Cli, AnOpenSslWithoutAlgorithmsIsAnError) {
  const std::string config = cluster_->dir() + "/openssl.cnf", key = cluster_->dir() + "/cluster.key";
  std::ofstream(config)
      << "openssl_conf = all\n[all]\nalg_section = which\n[which]\ndefault_properties = provider=none\n";
  for (const std::string& command :
       {Program("shoal") + " status --config " + cluster_->config(), Program("shoal") + " key create " + key + ".new",
        Program("shoal-chunkserver") + " --data " + key + ".data --key " + key}) {
    const Outcome refused = Shell("OPENSSL_CONF=" + config + " " + command);
    EXPECT_TRUE(refused.exit > 0 && refused.exit < 128 && refused.err.contains("openssl.cnf")) << refused.Text();
  }
}

TEST_F(Cli, AnEtcdWithoutLearnersIsRefused) {
  const std::string etcd = cluster_->dir() + "/old etcd";
  std::ofstream(etcd) << "#!/bin/sh\necho etcd Version: 3.3.25\n";
  std::filesystem::permissions(etcd, std::filesystem::perms::owner_all);
  const Outcome refused = RunProgram({Program("shoal-etcd"), "--etcd", etcd, "--data", etcd + ".data"});
  EXPECT_EQ(refused.exit, 2);
  EXPECT_TRUE(refused.err.contains("is etcd 3.3, which is too old")) << refused.Text();
}

TEST_F(Cli, EveryProgramTellsItsVersion) {
  const std::string version = cluster_->Json({"version"})["version"];
  EXPECT_TRUE(std::regex_match(version, std::regex(R"(\d+\.\d+\.\d+(\+g[0-9a-f]{7})?)"))) << version;
  for (const char* name : {"shoal", "shoal-metaserver", "shoal-chunkserver", "shoal-etcd", "mount.fuse.shoal"}) {
    const Outcome told = RunProgram({Program(name), "--version"});
    EXPECT_EQ(told.exit, 0) << told.Text();
    EXPECT_TRUE(told.out.starts_with(name + (" " + version) + "\n")) << told.Text();
  }
}

TEST_F(Cli, EveryAnswerHasItsSchema) {
  ASSERT_NE(WritePattern(cluster_->Path("f"), 10000, 1), "");
  struct Case {
    std::vector<std::string> arguments;
    const char* schema;
    const char* member;
  };
  for (const Case& c :
       {Case{{"status"}, "shoal.status/1", "healthy"}, Case{{"servers"}, "shoal.servers/1", "servers"},
        Case{{"df"}, "shoal.df/1", "free_bytes"}, Case{{"df", cluster_->mount()}, "shoal.df/1", "capacity_bytes"},
        Case{{"stat", cluster_->Path("f")}, "shoal.stat/1", "chunks"},
        Case{{"stat", cluster_->Path("f")}, "shoal.stat/1", "open_by"}, Case{{"health"}, "shoal.health/1", "notes"},
        Case{{"clients"}, "shoal.clients/1", "clients"}, Case{{"locks"}, "shoal.locks/1", "locks"},
        Case{{"policy", "show"}, "shoal.policy_show/1", "policies"},
        Case{{"locks", cluster_->Path("f")}, "shoal.locks/1", "waiting"},
        Case{{"sync", cluster_->mount()}, "shoal.sync/1", "took_seconds"},
        Case{{"sync"}, "shoal.sync/1", "took_seconds"}, Case{{"version"}, "shoal.version/1", "version"},
        Case{{"version", cluster_->mount()}, "shoal.version/1", "fuse_protocol"},
        Case{{"dev", "status", "--dir", cluster_->dir()}, "shoal.dev_status/1", "all_running"}}) {
    std::vector<std::string> arguments = c.arguments;
    arguments.push_back("--json");
    Outcome outcome = cluster_->Shoal(arguments);
    auto object = nlohmann::json::parse(outcome.out, nullptr, false);
    EXPECT_EQ(outcome.exit, 0) << c.schema << outcome.Text();
    ASSERT_FALSE(object.is_discarded()) << c.schema << outcome.Text();
    EXPECT_EQ(object["schema"], c.schema);
    EXPECT_TRUE(object.contains(c.member)) << object.dump();
    Outcome text = cluster_->Shoal(c.arguments);
    EXPECT_EQ(text.exit, 0) << text.Text();
    EXPECT_NE(text.out, "");
  }
}

TEST_F(Cli, TrashQuotasAndSnapshotsHaveTheirSchemas) {
  // Use a separate cluster, so that the shared one stays free of trash, quotas and snapshots.
  const auto own = Cluster::Start({.chunkservers = 1, .replicas = 1, .mount = false});
  ASSERT_NE(own, nullptr);
  const auto expect = [&](const std::vector<std::string>& arguments, const std::string& verb, const char* member) {
    auto object = own->Json(arguments);
    EXPECT_EQ(object["schema"], "shoal." + verb + "/1");
    EXPECT_TRUE(object.contains(member)) << object.dump();
  };
  const std::string dir = "shoal:/d", sub = dir + "/sub";
  ASSERT_EQ(own->Shoal({"mkdir", "-p", sub}).exit, 0);
  expect({"trash", "on", dir}, "trash_on", "keep_seconds");
  ASSERT_EQ(own->Shoal({"rm", "-r", sub}).exit, 0);
  expect({"trash", "list", dir}, "trash_list", "entries");
  expect({"undelete", sub}, "undelete", "names");
  expect({"trash", "empty", dir}, "trash_empty", "names");
  expect({"trash", "off", dir}, "trash_off", "on");
  expect({"changes", "on", dir}, "changes_on", "keep_seconds");
  expect({"changes", "show", dir}, "changes_show", "complete_since");
  expect({"changes", "off", dir}, "changes_off", "on");
  expect({"quota", "set", dir, "--size", "1G"}, "quota_set", "quotas");
  expect({"quota", "show"}, "quota_show", "quotas");
  expect({"df", dir}, "df", "quotas");
  expect({"quota", "remove", dir}, "quota_remove", "removed");
  expect({"snapshot", "create", dir, "a"}, "snapshot_create", "name");
  expect({"snapshot", "rename", dir, "a", "b"}, "snapshot_rename", "name");
  expect({"snapshot", "list", dir}, "snapshot_list", "snapshots");
  expect({"clone", sub, sub + "2"}, "clone", "source");
  expect({"snapshot", "diff", dir}, "snapshot_diff", "changes");
  expect({"undo", dir, "--user", "0", "--since", "now"}, "undo", "conflicts");
  expect({"restore", dir, "--from", "b"}, "restore", "backup");
  expect({"snapshot", "schedule", dir}, "snapshot_schedule", "every_seconds");
  expect({"snapshot", "delete", dir, "b"}, "snapshot_delete", "deleted");
}

TEST_F(Cli, PathsBothWays) {
  fs::create_directories(cluster_->Path("a/b"));
  std::string sum = WritePattern(cluster_->Path("a/b/file"), 70 << 20, 3);
  ASSERT_NE(sum, "");
  for (const std::string& path :
       {std::string("shoal:/a/b/file"), std::string("shoal:/a//b/./file"), cluster_->Path("a/b/file")}) {
    auto stat = cluster_->Json({"stat", path});
    EXPECT_EQ(stat["size_bytes"], 70 << 20) << path;
    ASSERT_EQ(stat["chunks"].size(), 2u) << path;
    EXPECT_EQ(stat["chunks"][0]["replicas"].size(), 3u) << path;
    EXPECT_EQ(stat["path"], path);
  }
  EXPECT_EQ(cluster_->Json({"stat", "shoal:/"})["type"], "directory");
  EXPECT_EQ(cluster_->Json({"stat", cluster_->Path("a")})["type"], "directory");
  ASSERT_EQ(symlink("nowhere", cluster_->Path("link").c_str()), 0);
  EXPECT_EQ(cluster_->Json({"stat", cluster_->Path("link")})["type"], "symlink");
  // Given a path in a mount, the command finds the cluster without --config.
  Outcome alone = RunProgram({Program("shoal"), "stat", cluster_->Path("a/b/file")});
  EXPECT_EQ(alone.exit, 0) << alone.Text();
  EXPECT_EQ(cluster_->Shoal({"stat", "/etc/passwd"}).exit, 1);
  EXPECT_EQ(cluster_->Shoal({"stat", "shoal:/not/there"}).exit, 1);
  EXPECT_EQ(cluster_->Shoal({"stat", cluster_->Path("nothere")}).exit, 1);
  Outcome error = cluster_->Shoal({"stat", "shoal:/not/there", "--json"});
  EXPECT_EQ(nlohmann::json::parse(error.out, nullptr, false)["error"]["code"], "NOT_FOUND") << error.Text();
}

TEST_F(Cli, NamesThatAreNotUtf8) {
  std::string path = cluster_->Path("caf\xe9");
  ASSERT_NE(WritePattern(path, 100, 1), "");
  auto stat = cluster_->Json({"stat", path});
  EXPECT_FALSE(stat.contains("path"));
  EXPECT_TRUE(stat.contains("path_b64")) << stat.dump();
  EXPECT_EQ(stat["size_bytes"], 100);
}

TEST_F(Cli, StartIsIdempotentAndNamesContradictions) {
  pid_t meta = cluster_->Pid("metaserver");
  cluster_->StartMissing();
  EXPECT_EQ(cluster_->Pid("metaserver"), meta);
  std::string dir = cluster_->dir();
  for (const std::vector<std::string>& flags : {std::vector<std::string>{"--chunkservers", "5"},
                                                {"--replicas", "2"},
                                                {"--capacity", "1GiB"},
                                                {"--mount", "/elsewhere"}}) {
    std::vector<std::string> command{Program("shoal"), "dev", "start", "--dir", dir};
    command.insert(command.end(), flags.begin(), flags.end());
    Outcome outcome = RunProgram(command);
    EXPECT_EQ(outcome.exit, 2) << outcome.Text();
    EXPECT_NE(outcome.err.find(flags[0] + " "), std::string::npos) << outcome.Text();
  }
  cluster_->Kill("chunkserver-3");
  EXPECT_EQ(cluster_->Shoal({"dev", "status", "--dir", dir}).exit, 1);
  TempDir place;
  const std::string lock = place.path() + "/lock";
  Outcome restart = Shell("flock " + lock + " " + Program("shoal") + " dev start --dir " + dir);
  EXPECT_EQ(restart.exit, 0) << restart.Text();
  EXPECT_EQ(Shell("flock --nonblock " + lock + " true").exit, 0) << "the server keeps its caller's lock";
  EXPECT_EQ(restart.err.find("Z "), std::string::npos) << "lines of a log: " << restart.err;
  EXPECT_GT(cluster_->Pid("chunkserver-3"), 0);
  EXPECT_EQ(cluster_->Shoal({"dev", "status", "--dir", dir}).exit, 0);
  TempDir strange;
  strange.File("thesis.txt", "years of work");
  Outcome outcome = RunProgram({Program("shoal"), "dev", "start", "--dir", strange.path()});
  EXPECT_EQ(outcome.exit, 2) << outcome.Text();
  EXPECT_NE(outcome.err.find("thesis.txt"), std::string::npos);
}

TEST_F(Cli, StopWithABusyMountNamesTheProcess) {
  auto user = Process::Start({"sleep", "1000"}, cluster_->mount());
  ASSERT_TRUE(Eventually([&] {
    std::error_code error;
    return fs::read_symlink("/proc/" + std::to_string(user->pid()) + "/cwd", error) == cluster_->mount();
  }));
  Outcome outcome = cluster_->Shoal({"dev", "stop", "--dir", cluster_->dir()});
  EXPECT_EQ(outcome.exit, 1) << outcome.Text();
  EXPECT_NE(outcome.err.find(std::to_string(user->pid())), std::string::npos) << outcome.Text();
  EXPECT_EQ(cluster_->Shoal({"dev", "status", "--dir", cluster_->dir()}).exit, 0);
  Outcome forced = cluster_->Shoal({"dev", "stop", "--force", "--dir", cluster_->dir()});
  EXPECT_EQ(forced.exit, 0) << forced.Text();
  EXPECT_EQ(cluster_->Pid("metaserver"), 0);
  user.reset();
  cluster_->StartMissing();
}

TEST_F(Cli, FsckEndsWithItsSummaryOnTheSameScreen) {
  constexpr int kFiles = 30;
  ASSERT_EQ(fs::create_directory(cluster_->Path("many")), true);
  for (int i = 0; i < kFiles; ++i)
    ASSERT_NE(WritePattern(cluster_->Path("many/" + std::to_string(i)), 100, static_cast<uint64_t>(i)), "");
  ASSERT_EQ(cluster_->Shoal({"sync", cluster_->mount()}).exit, 0);
  cluster_->Kill("chunkserver-1");
  Outcome fsck;
  ASSERT_TRUE(Eventually([&] { return (fsck = cluster_->Shoal({"fsck", "shoal:/many"})).exit == 4; })) << fsck.Text();
  EXPECT_LT(std::ranges::count(fsck.out, '\n'), 30) << fsck.out;
  EXPECT_NE(fsck.out.find("and 10 more; list all with --list 0"), std::string::npos) << fsck.out;
  EXPECT_EQ(cluster_->Json({"fsck", "shoal:/many"})["not_safe"].size(), kFiles);
  cluster_->StartMissing();
}

// Starts a process whose mount namespace keeps a copy of `mount`, as happens with `ip netns exec` or a service with
// private directories. It unmounts its copies of other Shoal mounts, which belong to tests running in parallel, because
// it would keep their mount processes from exiting.
std::unique_ptr<Process> CopyMount(const std::string& mount) {
  const std::string keep =
      "findmnt -nr -o TARGET -t fuse.shoal,fuseblk.shoal | grep -vxF " + mount + " | xargs -r umount -l";
  auto other =
      Process::Start({"unshare", "--mount", "--propagation", "private", "/bin/bash", "-c", keep + "; exec sleep 1000"});
  const std::string process = "/proc/" + std::to_string(other->pid());
  EXPECT_TRUE(Eventually([&] { return ReadFile(process + "/comm") == "sleep\n"; }));
  EXPECT_NE(ReadFile(process + "/mountinfo").find(" " + mount + " "), std::string::npos);
  return other;
}

TEST_F(Cli, StartMountsAgainWhileAnotherMountNamespaceKeepsTheMount) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can make a mount namespace";
  ASSERT_NE(WritePattern(cluster_->Path("kept"), 1000, 1), "");
  const pid_t first = cluster_->Pid("mount");
  auto other = CopyMount(cluster_->mount());
  Outcome unmounted = cluster_->Shoal({"umount", cluster_->mount()});
  ASSERT_EQ(unmounted.exit, 0) << unmounted.Text();
  cluster_->StartMissing();
  EXPECT_EQ(fs::file_size(cluster_->Path("kept")), 1000u);
  const pid_t second = cluster_->Pid("mount");
  EXPECT_NE(second, first);
  const std::string command = "/proc/" + std::to_string(first) + "/cmdline";
  EXPECT_NE(ReadFile(command), "") << "the other namespace's mount needs it";
  other.reset();
  EXPECT_TRUE(Eventually([&] { return ReadFile(command).empty(); }));
  EXPECT_EQ(cluster_->Pid("mount"), second);
}

// `shoal dev stop` must wait until a server has exited, not just released its pid file. Until then the server has its
// log open, so the file system that holds the cluster's directory can't be unmounted.
TEST_F(Cli, StopAwaitsTheExitOfAServerThatHasReleasedItsPidFile) {
  cluster_->Kill("chunkserver-3");
  const char* lingering = R"(
import fcntl, os, signal, sys, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
with open(sys.argv[1], "w") as file:
    print(os.getpid(), file=file, flush=True)
    fcntl.flock(file, fcntl.LOCK_EX)
    open(sys.argv[2], "w").close()
    signal.sigwait([signal.SIGTERM])
time.sleep(2)
)";
  TempDir own;
  const std::string locked = own.path() + "/locked";
  auto server =
      Process::Start({"/usr/bin/python3", "-c", lingering, cluster_->dir() + "/run/chunkserver-3.pid", locked});
  ASSERT_TRUE(Eventually([&] { return fs::exists(locked); }));
  const Outcome stopped = cluster_->Shoal({"dev", "stop", "--dir", cluster_->dir()});
  EXPECT_EQ(stopped.exit, 0) << stopped.Text();
  EXPECT_FALSE(server->running());
  EXPECT_EQ(server->Wait(Milliseconds(10000)).exit, 0);
  cluster_->StartMissing();
}

// `shoal dev stop` must also end the process of a mount that survives only in another mount namespace. Once the servers
// have stopped, that process could not flush its writes.
TEST_F(Cli, StopEndsTheProcessOfAMountThatOnlyAnotherNamespaceKeeps) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can make a mount namespace";
  const std::string command = "/proc/" + std::to_string(cluster_->Pid("mount")) + "/cmdline";
  auto other = CopyMount(cluster_->mount());
  Outcome unmounted = cluster_->Shoal({"umount", cluster_->mount()});
  ASSERT_EQ(unmounted.exit, 0) << unmounted.Text();
  cluster_->StartMissing();
  EXPECT_NE(ReadFile(command), "");
  Outcome stopped = cluster_->Shoal({"dev", "stop", "--dir", cluster_->dir()});
  EXPECT_EQ(stopped.exit, 0) << stopped.Text();
  EXPECT_TRUE(Eventually([&] { return ReadFile(command).empty(); }));
  other.reset();
  cluster_->StartMissing();
}

TEST_F(Cli, StopWhileAnotherMountNamespaceHasACopyOfTheMount) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can make a mount namespace";
  auto other = CopyMount(cluster_->mount());
  Outcome outcome = cluster_->Shoal({"dev", "stop", "--dir", cluster_->dir()});
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  EXPECT_EQ(cluster_->Pid("mount"), 0);
  other.reset();
  cluster_->StartMissing();
}

TEST_F(Cli, StartSaysWhatItWaitsForAndSeesAServerEnd) {
  TempDir own;
  std::string says = own.path() + "/says", dir = cluster_->dir();
  cluster_->Freeze("chunkserver-2");
  auto start =
      Process::Start({"/bin/bash", "-c", "exec " + Program("shoal") + " dev start --dir " + dir + " 2> " + says});
  ASSERT_TRUE(Eventually([&] {
    return ReadFile(says).find("waiting for chunkserver-2, which is suspended") != std::string::npos;
  })) << ReadFile(says);
  cluster_->Kill("chunkserver-2");
  Outcome outcome = start->Wait(Milliseconds(60000 * kSlowness));
  EXPECT_EQ(outcome.exit, 1) << ReadFile(says);
  EXPECT_NE(ReadFile(says).find("chunkserver-2 has exited"), std::string::npos) << ReadFile(says);
  cluster_->StartMissing();
}

TEST_F(Cli, AddedServerTakesData) {
  // Restart the metaserver twice, to check below that restarts leave no gaps in the servers' ids.
  for (int i = 0; i < 2; ++i) {
    cluster_->Kill("metaserver");
    cluster_->StartMissing();
  }
  Outcome outcome =
      cluster_->Shoal({"dev", "add-chunkserver", "--dir", cluster_->dir(), "--disks", "2", "--rack", "r2"});
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
  auto servers = cluster_->Json({"servers"})["servers"];
  ASSERT_EQ(servers.size(), 4u);
  EXPECT_EQ(servers[3]["rack"], "r2");
  for (unsigned i = 0; i < 4; ++i) {
    EXPECT_EQ(servers[i]["id"], i + 1);
    EXPECT_EQ(servers[i]["version"], cluster_->Json({"version"})["version"]);
  }
  // All the servers store their data on one file system, whose capacity must be counted only once.
  auto status = cluster_->Json({"status"});
  EXPECT_EQ(status["capacity_bytes"], servers[0]["capacity_bytes"]);
  EXPECT_EQ(servers[3]["capacity_bytes"], servers[0]["capacity_bytes"]);
  EXPECT_EQ(servers[3]["disks"].size(), 2u);
  EXPECT_TRUE(fs::is_directory(cluster_->dir() + "/chunkserver-4/disk-2"));
  bool used = false;
  for (int i = 0; i < 40 && !used; ++i) {
    ASSERT_NE(WritePattern(cluster_->Path("n" + std::to_string(i)), 4096, i), "");
    auto stat = cluster_->Json({"stat", cluster_->Path("n" + std::to_string(i))});
    for (const auto& replica : stat["chunks"][0]["replicas"]) {
      used = used || replica["name"] == "chunkserver-4";
    }
  }
  EXPECT_TRUE(used) << "40 new files, and none has a copy on the new server";
}

// Fills a cluster until `shoal df` shows no free space. `dev start` must then say that the cluster can't be written to,
// and deleting files must allow the next write at once.
TEST(CliAlone, AFullCluster) {
  ClusterOptions options;
  options.chunkservers = 2;
  options.replicas = 2;
  options.capacity = "96MiB";
  auto cluster = Cluster::Start(options);
  ASSERT_NE(cluster, nullptr);
  EXPECT_GT(cluster->Json({"df"})["free_bytes"], 64 << 20);
  int files = 0;
  while (files < 100 && WritePattern(cluster->Path("f" + std::to_string(files)), 4 << 20, files) != "") ++files;
  EXPECT_GT(files, 10);
  EXPECT_LT(files, 24);
  EXPECT_TRUE(Eventually([&] { return cluster->Json({"df"})["free_bytes"] == 0; })) << cluster->Json({"df"}).dump();
  Outcome start = RunProgram({Program("shoal"), "dev", "start", "--dir", cluster->dir()});
  EXPECT_EQ(start.exit, 1) << start.Text();
  EXPECT_NE(start.err.find("can't be written to"), std::string::npos) << start.Text();
  EXPECT_NE(start.err.find("add-chunkserver"), std::string::npos) << start.Text();
  for (int i = 0; i < files; ++i) EXPECT_EQ(unlink(cluster->Path("f" + std::to_string(i)).c_str()), 0);
  EXPECT_NE(WritePattern(cluster->Path("again"), 4 << 20, 7), "") << cluster->Log("mount");
}

TEST(CliAlone, AMountThatFailsIsSaid) {
  TempDir own;
  std::string dir = own.path() + "/c", file = own.File("file", "x");
  Outcome outcome =
      RunProgram({Program("shoal"), "dev", "start", "--dir", dir, "--chunkservers", "1", "--mount", file});
  EXPECT_EQ(outcome.exit, 1) << outcome.Text();
  for (const char* words : {"the servers are running", "nothing is mounted at", "shoal dev stop"}) {
    EXPECT_NE(outcome.err.find(words), std::string::npos) << words << outcome.Text();
  }
  Outcome wiped = RunProgram({Program("shoal"), "dev", "wipe", "--dir", dir});
  EXPECT_EQ(wiped.exit, 0) << wiped.Text();
}

TEST(CliAlone, LostMetadataIsNotReplacedByNew) {
  ClusterOptions options;
  options.chunkservers = options.replicas = 1;
  auto cluster = Cluster::Start(options);
  ASSERT_NE(cluster, nullptr);
  const std::string dir = cluster->dir();
  ASSERT_NE(WritePattern(cluster->Path("f"), 1000, 1), "");
  ASSERT_EQ(RunProgram({Program("shoal"), "dev", "stop", "--dir", dir}).exit, 0);
  fs::rename(dir + "/metaserver", dir + "/run/away");
  Outcome start = RunProgram({Program("shoal"), "dev", "start", "--dir", dir});
  EXPECT_EQ(start.exit, 1) << start.Text();
  EXPECT_NE(start.err.find("shoal meta restore BACKUP --to " + dir + "/metaserver"), std::string::npos) << start.Text();
  fs::rename(dir + "/run/away", dir + "/metaserver");
  start = RunProgram({Program("shoal"), "dev", "start", "--dir", dir});
  EXPECT_EQ(start.exit, 0) << start.Text();
  EXPECT_TRUE(fs::exists(cluster->Path("f")));
}

// Simulates other programs that occupy a dev cluster's ports. Listens, until it is destroyed, on the ports of the
// settings whose names match the regex `which`.
class Squatters {
 public:
  Squatters(const std::string& dir, const std::string& which) {
    const std::regex setting("(" + which + ") = 127.0.0.1:([0-9]+)");
    for (const auto& entry : fs::directory_iterator(dir + "/etc")) {
      const std::string text = ReadFile(entry.path());
      for (std::sregex_iterator it(text.begin(), text.end(), setting), end; it != end; ++it) Listen((*it)[2]);
    }
  }
  ~Squatters() {
    for (int fd : listening_) close(fd);
  }
  size_t count() const { return listening_.size(); }

 private:
  void Listen(const std::string& port) {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_port = htons(static_cast<uint16_t>(std::stoi(port)));
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    EXPECT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&at), sizeof at), 0) << port;
    EXPECT_EQ(listen(fd, 1), 0);
    listening_.push_back(fd);
  }
  std::vector<int> listening_;
};

// Another program, such as a second cluster that is starting, may take a port after `shoal dev start` has chosen it but
// before the server binds it.
TEST(CliAlone, ClustersWhosePortsAreTakenChooseOthers) {
  TempDir own;
  const std::string bin = own.path() + "/bin", dir = own.path() + "/c", wait = own.path() + "/wait";
  fs::create_directory(bin);
  fs::copy_file(Program("shoal"), bin + "/shoal");
  fs::create_symlink(Program("shoal-chunkserver"), bin + "/shoal-chunkserver");
  const std::string metaserver =
      own.File("bin/shoal-metaserver", "#!/bin/sh\n[ ! -p " + wait + " ] || cat " + wait + "\nexec " +
                                           Program("shoal-metaserver") + " \"$@\"\n");
  fs::permissions(metaserver, fs::perms::owner_all);
  ASSERT_EQ(mkfifo(wait.c_str(), 0600), 0);
  const std::vector<std::string> start{bin + "/shoal", "dev", "start", "--no-mount", "--dir", dir};
  auto starting = Process::Start(start);
  int waits = -1;
  ASSERT_TRUE(Eventually([&] { return (waits = open(wait.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC)) >= 0; }));
  const Squatters all(dir, "listen|http");
  EXPECT_EQ(all.count(), 8u);
  unlink(wait.c_str());
  close(waits);
  Outcome outcome = starting->Wait(Milliseconds(60000) * kSlowness);
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();

  // Other programs may also take ports while the cluster is stopped. It then chooses new HTTP ports. But it fails to
  // start rather than change the metaserver's address, since mounts may be waiting to reconnect there.
  ASSERT_EQ(RunProgram({Program("shoal"), "dev", "stop", "--dir", dir}).exit, 0);
  {
    const Squatters http(dir, "http");
    outcome = RunProgram(start);
    EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  }
  ASSERT_EQ(RunProgram({Program("shoal"), "dev", "stop", "--dir", dir}).exit, 0);
  const Squatters listen(dir, "listen");
  outcome = RunProgram(start);
  EXPECT_EQ(outcome.exit, 1) << outcome.Text();
  EXPECT_NE(outcome.err.find("metaserver does not start"), std::string::npos) << outcome.Text();
  outcome = RunProgram({Program("shoal"), "dev", "wipe", "--dir", dir});
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
}

TEST(CliAlone, WipeLeavesNothing) {
  ClusterOptions options;
  options.chunkservers = 1;
  options.replicas = 1;
  auto cluster = Cluster::Start(options);
  ASSERT_NE(cluster, nullptr);
  std::string dir = cluster->dir();
  ASSERT_NE(WritePattern(cluster->Path("f"), 1000, 1), "");
  Outcome wiped = cluster->Shoal({"dev", "wipe", "--dir", dir});
  EXPECT_EQ(wiped.exit, 0) << wiped.Text();
  EXPECT_FALSE(fs::exists(dir));
  // A new, empty cluster can be started in the wiped directory.
  Outcome again = RunProgram({Program("shoal"), "dev", "start", "--dir", dir, "--chunkservers", "1", "--no-mount"});
  EXPECT_EQ(again.exit, 0) << again.Text();
  EXPECT_FALSE(fs::exists(dir + "/mnt/f"));
  // Simulate an interrupted wipe. `dev start` must refuse the remains, and a second `dev wipe` must finish the job.
  ASSERT_EQ(RunProgram({Program("shoal"), "dev", "stop", "--dir", dir}).exit, 0);
  fs::rename(dir + "/dev.json", dir + "/dev.json.wiped");
  fs::remove_all(dir + "/metaserver");
  again = RunProgram({Program("shoal"), "dev", "start", "--dir", dir});
  EXPECT_EQ(again.exit, 1) << again.Text();
  EXPECT_NE(again.err.find("shoal dev wipe --dir " + dir), std::string::npos) << again.Text();
  wiped = RunProgram({Program("shoal"), "dev", "wipe", "--dir", dir});
  EXPECT_EQ(wiped.exit, 0) << wiped.Text();
  EXPECT_FALSE(fs::exists(dir));
  again = RunProgram({Program("shoal"), "dev", "start", "--dir", dir, "--chunkservers", "1", "--no-mount"});
  EXPECT_EQ(again.exit, 0) << again.Text();
}

// The commands that `shoal` suggests must work when pasted, from any working directory, and even if the cluster's
// directory has a name that needs quoting.
TEST(CliAlone, PrintedCommandsWorkAsTheyStand) {
  ClusterOptions options;
  options.chunkservers = options.replicas = 1;
  options.mount = false;
  options.name = "it's here";
  auto cluster = Cluster::Start(options);
  ASSERT_NE(cluster, nullptr);
  auto run = [](const Outcome& outcome, const std::string& verb) {
    const std::string text = outcome.out + outcome.err;
    const size_t at = text.find(verb), end = text.find_first_of("\n;)", at);
    EXPECT_NE(at, text.npos) << outcome.Text();
    if (at == text.npos) return std::string();
    return RunProgram({"bash", "-c", "cd /; '" + Program("shoal") + "'" + text.substr(at + 5, end - at - 5)}).Text();
  };
  const Outcome refused =
      RunProgram({Program("shoal"), "dev", "start", "--dir", cluster->dir(), "--chunkservers", "2"});
  EXPECT_EQ(refused.exit, 2) << refused.Text();
  EXPECT_NE(run(refused, "shoal dev add-chunkserver").find("Added chunkserver-2"), std::string::npos);
  cluster->Kill("metaserver");
  const Outcome status = cluster->Shoal({"status"});
  EXPECT_EQ(status.exit, 3);
  EXPECT_NE(run(status, "shoal dev start").find("metaserver"), std::string::npos);
  EXPECT_EQ(cluster->Shoal({"status"}).exit, 0);
}

// The cluster's directory is reached through a symlink, as when a home directory is on another disk.
TEST(CliAlone, ADirectoryBehindALink) {
  TempDir own;
  fs::create_directory(own.path() + "/there");
  fs::create_directory_symlink(own.path() + "/there", own.path() + "/link");
  const std::string dir = own.path() + "/link/c";
  for (const char* time : {"first", "second"}) {
    Outcome start = RunProgram({Program("shoal"), "dev", "start", "--dir", dir, "--chunkservers", "1"});
    EXPECT_EQ(start.exit, 0) << time << start.Text();
    Outcome status = RunProgram({Program("shoal"), "dev", "status", "--dir", dir});
    EXPECT_EQ(status.exit, 0) << time << status.Text();
  }
  Outcome wiped = RunProgram({Program("shoal"), "dev", "wipe", "--dir", dir});
  EXPECT_EQ(wiped.exit, 0) << wiped.Text();
  EXPECT_FALSE(fs::exists(dir));
}

TEST(CliAlone, QuickstartShowsAFileAndItsChunks) {
  TempDir own;
  std::string dir = own.path() + "/quick";
  Outcome outcome =
      RunProgram({"env", "SHOAL_BIN=" + Program(""), SourceDir() + "/tools/quickstart", dir}, Milliseconds(300000));
  EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  EXPECT_NE(outcome.out.find("Hello from a shoal of 3 servers."), std::string::npos) << outcome.out;
  EXPECT_NE(outcome.out.find("chunkserver-2"), std::string::npos) << outcome.out;
  Outcome wiped = RunProgram({Program("shoal"), "dev", "wipe", "--dir", dir});
  EXPECT_EQ(wiped.exit, 0) << wiped.Text();
}

}  // namespace
}  // namespace shoal::test
