// Runs real applications on a mount (PostgreSQL, an NFS server and tail), also across crashes and remounts.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <fstream>

#include "tests/cluster/support/two_mounts.h"
#include "tests/support/held_port.h"

namespace shoal::test {
namespace {

#define ASSERT_SHELL(command)                                          \
  do {                                                                 \
    Outcome outcome_ = Shell(command, Milliseconds(120000));           \
    ASSERT_EQ(outcome_.exit, 0) << command << "\n" << outcome_.Text(); \
  } while (false)

// Lets users other than root pass through the cluster's directory, so that they can reach the mount.
void Open(const Cluster& cluster) {
  for (const std::string& closed : {cluster.dir() + "/..", cluster.dir()}) EXPECT_EQ(chmod(closed.c_str(), 0711), 0);
}

// ---- PostgreSQL ----

// A PostgreSQL server whose data directory is in the cluster's mount.
class Postgres {
 public:
  explicit Postgres(const Cluster& cluster, const std::string& name = "pg") : data_(cluster.Path(name)) {
    EXPECT_TRUE(mkdir(data_.c_str(), 0700) == 0 || errno == EEXIST);
    EXPECT_EQ(chown(data_.c_str(), user_->pw_uid, user_->pw_gid), 0);
    EXPECT_EQ(chmod(sockets_.path().c_str(), 0777), 0);
  }
  ~Postgres() {
    if (!server_) return;
    server_->Signal(SIGQUIT);  // immediate shutdown, including its child processes
    server_->Wait(Milliseconds(20'000));
  }

  static bool IsThere() { return getpwnam("postgres") && access((Programs() + "/initdb").c_str(), X_OK) == 0; }
  // Runs a shell command as the user postgres, with PostgreSQL's programs on the PATH.
  Outcome Do(const std::string& command) const { return Run(command, 120'000); }
  std::unique_ptr<Process> Begin(const std::string& command) const {
    return Process::Start({"/bin/bash", "-c", Environment() + command}, "/", user_->pw_uid);
  }
  // Starts the server and waits until it is ready. It runs as a child of the test, so that Kill can reap it: a later
  // server would mistake a zombie for a running server.
  void Start(const std::string& flags = {}) {
    server_ = Begin("exec postgres -D " + data_ + " -k " + sockets_.path() + " -c listen_addresses= " + flags);
    if (!Eventually([&] { return Do("pg_isready -q").exit == 0; })) FAIL() << server_->Wait(Milliseconds(0)).Text();
  }
  std::string Value(const std::string& query) const {
    Outcome outcome = Do("psql -X -A -t -c '" + query + "' postgres");
    EXPECT_EQ(outcome.exit, 0) << query << "\n" << outcome.Text();
    return outcome.out;
  }
  void ExpectBalanced() const {
    EXPECT_EQ(Value("SELECT count(*) FROM (SELECT sum(abalance) FROM pgbench_accounts UNION SELECT sum(bbalance) "
                    "FROM pgbench_branches UNION SELECT sum(tbalance) FROM pgbench_tellers UNION SELECT "
                    "sum(delta) FROM pgbench_history) AS sums"),
              "1\n")
        << "a transaction was done in part";
  }
  int Transactions() const { return std::stoi(Value("SELECT count(*) FROM pgbench_history")); }
  void Kill() {
    const std::string pid = std::to_string(server_->pid());
    // Wait for the server's children too. They hold its shared memory, which would keep a new server from starting.
    ASSERT_SHELL("children=$(pgrep -P " + pid + "); kill -9 " + pid +
                 " $children; for child in $children; do tail --pid=$child -f /dev/null; done");
    server_->Wait(Milliseconds(10'000));
  }
  const std::string& data() const { return data_; }

 private:
  static std::string Programs() { return Shell("ls -dv /usr/lib/postgresql/*/bin | tail -n 1 | tr -d '\\n'").out; }
  std::string Environment() const { return "export PATH=" + Programs() + ":$PATH PGHOST=" + sockets_.path() + "; "; }
  Outcome Run(const std::string& command, int limit) const {
    return RunProgram({"/bin/bash", "-c", Environment() + command}, Milliseconds(limit), "/", user_->pw_uid);
  }
  const passwd* user_ = getpwnam("postgres");
  const TempDir sockets_;
  const std::string data_;
  std::unique_ptr<Process> server_;
};

TEST(Applications, PostgresqlLosesNothingThatWasCommitted) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  ASSERT_TRUE(Postgres::IsThere()) << "tools/need full";
  std::unique_ptr<Cluster> cluster = Cluster::Start();
  ASSERT_NE(cluster, nullptr);
  Open(*cluster);
  Postgres database(*cluster);
  Outcome outcome = database.Do("initdb -D " + database.data() + " -A trust -E UTF8 --locale=C --wal-segsize=1");
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
  ASSERT_NO_FATAL_FAILURE(database.Start());
  outcome = database.Do("pgbench -q -i postgres");
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
  for (const bool mount_too : {false, true}) {
    const std::string before = database.Value("SELECT count(*) FROM pgbench_history");
    auto load = database.Begin("pgbench -n -c 4 -T 60 postgres");
    EXPECT_TRUE(Eventually(
        [&] { return std::stoi(database.Value("SELECT count(*) FROM pgbench_history")) > std::stoi(before) + 100; }));
    database.Kill();
    const Outcome aborted = load->Wait(Milliseconds(30'000));
    if (mount_too) {
      cluster->Kill("mount");
      cluster->StartMissing();
    }
    ASSERT_NO_FATAL_FAILURE(database.Start());
    // pgbench prints how many commits the server acknowledged. All of those must have survived.
    const std::string told = "number of transactions actually processed: ";
    const size_t at = aborted.out.find(told);
    ASSERT_NE(at, std::string::npos) << aborted.Text();
    EXPECT_GE(std::stoi(database.Value("SELECT count(*) FROM pgbench_history")),
              std::stoi(before) + std::stoi(aborted.out.substr(at + told.size())));
    database.ExpectBalanced();
  }
}

TEST(Applications, PostgresqlStartsFromACloneOfEachSnapshot) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  ASSERT_TRUE(Postgres::IsThere()) << "tools/need full";
  std::unique_ptr<Cluster> cluster = Cluster::Start();
  ASSERT_NE(cluster, nullptr);
  Open(*cluster);
  std::vector<int> committed;  // number of committed transactions before each snapshot
  {
    Postgres database(*cluster);
    Outcome outcome =
        database.Do("initdb -N -k -D " + database.data() + " -A trust -E UTF8 --locale=C --wal-segsize=1");
    ASSERT_EQ(outcome.exit, 0) << outcome.Text();
    // Small buffers and a small log, so that table writes and checkpoints happen all the time.
    ASSERT_NO_FATAL_FAILURE(database.Start("-c shared_buffers=1MB -c min_wal_size=2MB -c max_wal_size=4MB"));
    outcome = database.Do("pgbench -q -i postgres");
    ASSERT_EQ(outcome.exit, 0) << outcome.Text();
    const auto load = database.Begin("exec pgbench -n -c 4 -T 600 postgres");
    for (int i = 0; i < (std::getenv("SHOAL_LONG") ? 10 : 3); ++i) {
      const int before = database.Transactions();
      int& now = committed.emplace_back();
      ASSERT_TRUE(Eventually([&] { return (now = database.Transactions()) > before + 30; }));
      outcome = cluster->Shoal({"snapshot", "create", "shoal:/pg", std::to_string(i)});
      ASSERT_EQ(outcome.exit, 0) << outcome.Text();
    }
    ASSERT_TRUE(load->running()) << load->Wait(Milliseconds(0)).Text();
    database.ExpectBalanced();
  }
  for (size_t i = 0; i < committed.size(); ++i) {
    const std::string name = std::to_string(i);
    SCOPED_TRACE("snapshot " + name);
    Outcome outcome = cluster->Shoal({"clone", "shoal:/pg/.snapshots/" + name, "shoal:/" + name});
    ASSERT_EQ(outcome.exit, 0) << outcome.Text();
    Postgres clone(*cluster, name);
    ASSERT_EQ(unlink((clone.data() + "/postmaster.pid").c_str()), 0);
    ASSERT_NO_FATAL_FAILURE(clone.Start("-c fsync=off"));
    EXPECT_GE(clone.Transactions(), committed[i]);
    clone.ExpectBalanced();
    outcome = clone.Do("pg_amcheck --install-missing --heapallindexed --schema public postgres");
    EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  }
  const Outcome check = cluster->Shoal({"meta", "check"});
  EXPECT_EQ(check.exit, 0) << check.Text();
}

// ---- NFS ----

// An nfs-ganesha server that exports a mount as docs/use/mount.md describes, on a free port of 127.0.0.1. Ganesha 6
// needs Allow_Set_Io_Flusher_Fail if root lacks CAP_SYS_RESOURCE.
class NfsServer {
 public:
  explicit NfsServer(const std::string& mount)
      : config_(
            place_.File("conf", fmt::format("NFS_CORE_PARAM {{ Protocols = 4; NFS_Port = {}; Bind_addr = 127.0.0.1; "
                                            "Enable_NLM = false; Enable_RQUOTA = false; "
                                            "Allow_Set_Io_Flusher_Fail = true; }}\n"
                                            "NFSv4 {{ RecoveryRoot = {}; Graceless = true; }}\n"
                                            "EXPORT {{ Export_Id = 1; Path = {}; Pseudo = /shoal; Access_Type = RW; "
                                            "Squash = No_Root_Squash; SecType = sys; FSAL {{ Name = VFS; }} }}\n",
                                            port_.number(), place_.path(), mount))) {
    Start();
  }
  void Start() {
    server_ = Process::Start(
        {"ganesha.nfsd", "-F", "-L", place_.path() + "/log", "-f", config_, "-p", place_.path() + "/pid"});
    EXPECT_TRUE(Eventually([&] { return Shell("nfs-ls " + Url("")).exit == 0; })) << ReadFile(place_.path() + "/log");
  }
  void Stop() {
    server_->Signal(SIGKILL);
    server_->Wait(Milliseconds(10'000));
  }
  std::string Url(const std::string& name) const {
    return fmt::format("'nfs://127.0.0.1/shoal{}?version=4&nfsport={}'", name, port_.number());
  }

 private:
  const TempDir place_;
  const HeldPort port_;
  const std::string config_;
  std::unique_ptr<Process> server_;
};

TEST(Applications, AnNfsExportGoesOnAfterANewMount) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  std::unique_ptr<Cluster> cluster = Cluster::Start();
  ASSERT_NE(cluster, nullptr);
  ASSERT_EQ(mkdir(cluster->Path("d").c_str(), 0755), 0);
  const std::string sum = WritePattern(cluster->Path("d/big"), 5 << 20, 1);
  const TempDir local;
  NfsServer nfs(cluster->mount());
  for (const char* name : {"/d/first", "/d/second"}) {
    EXPECT_EQ(Shell("nfs-cat " + nfs.Url("/d/big") + " | sha256sum").out, sum + "  -\n");
    ASSERT_SHELL("nfs-cp " + local.File("new", name) + " " + nfs.Url(name));
    EXPECT_EQ(ReadFile(cluster->mount() + name), name);
    nfs.Stop();  // or the mount would be busy
    cluster->Remount();
    nfs.Start();
  }
  EXPECT_EQ(Shell("nfs-cat " + nfs.Url("/d/first")).out, "/d/first");
  nfs.Stop();
}

// ---- tail ----

TEST(Applications, TailFollowsALogThatTwoMountsWrite) {
  TwoMounts mounts;
  const TempDir local;
  const std::string log = mounts.a("log"), seen = local.path() + "/seen";
  std::ofstream(log).flush();
  // `-n +1` prints from the first line. By default, a tail that starts late would show only the last ten lines.
  auto tail = Process::Start({"/bin/bash", "-c", "exec tail -n +1 -s 0.05 -F " + log + " > " + seen});
  std::string expected;
  for (const char* part : {"before", "after"}) {
    // Both mounts append at once. Their lines may interleave in any order, but each must stay whole.
    ASSERT_SHELL("for m in '" + log + "' '" + mounts.b("log") + "'; do (for n in $(seq 300); do echo \"" + part +
                 " $m $n\"; done >> $m) & done; wait");
    for (const std::string& path : {log, mounts.b("log")}) {
      for (int n = 1; n <= 300; ++n) expected += std::string(part) + " " + path + " " + std::to_string(n) + "\n";
    }
    EXPECT_TRUE(Eventually([&] { return ReadFile(seen).size() >= expected.size(); })) << ReadFile(seen).size();
    // Rotate the log through the other mount, as logrotate would.
    ASSERT_SHELL("mv " + mounts.b("log") + " " + mounts.b("log.1") + " && touch " + mounts.b("log"));
  }
  std::ofstream(local.path() + "/expected") << expected;
  ASSERT_SHELL("diff <(sort " + seen + ") <(sort " + local.path() + "/expected)");
  tail->Signal(SIGTERM);
  EXPECT_EQ(tail->Wait(Milliseconds(10'000)).exit, 128 + SIGTERM);
}

}  // namespace
}  // namespace shoal::test
