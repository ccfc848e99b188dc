// Programs that work together through two mounts, as they would on one machine.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <thread>

#include "tests/cluster/support/database.h"
#include "tests/cluster/support/two_mounts.h"

namespace shoal::test {
namespace {

// One cluster for all.
class Together : public testing::Test {
 protected:
  static void SetUpTestSuite() { mounts_ = new TwoMounts; }
  static void TearDownTestSuite() { delete mounts_; }
  static std::string a(const std::string& name) { return mounts_->a(name); }
  static std::string b(const std::string& name) { return mounts_->b(name); }
  static void Do(const std::string& command) {
    Outcome done = Shell(command);
    ASSERT_EQ(done.exit, 0) << command << "\n" << done.Text();
  }
  static TwoMounts* mounts_;
};
TwoMounts* Together::mounts_ = nullptr;

TEST_F(Together, OneDatabaseWrittenFromBoth) {
  constexpr int kEach = 60;
  Database(a("both.db"), "delete").Do("CREATE TABLE t(id INTEGER PRIMARY KEY, who TEXT, n INTEGER, data BLOB)");
  auto write = [&](const std::string& path, const std::string& who) {
    Database db(path, "delete");
    for (int i = 0; i < kEach; ++i) {
      db.Do("BEGIN IMMEDIATE; INSERT INTO t(who, n, data) SELECT '" + who +
            "', count(*), randomblob(2000) FROM t; COMMIT");
    }
  };
  std::thread one(write, a("both.db"), "a"), two(write, b("both.db"), "b");
  one.join();
  two.join();
  for (const std::string& path : {a("both.db"), b("both.db")}) {
    Database db(path, "delete");
    EXPECT_EQ(db.Value("PRAGMA integrity_check"), "ok");
    EXPECT_EQ(db.Value("SELECT count(*) FROM t WHERE n = id - 1"), std::to_string(2 * kEach))
        << "each saw all before it";
  }
}

TEST_F(Together, OneRepositoryUsedFromBoth) {
  const std::string git = "git -c safe.directory='*' -c user.name=t -c user.email=t@example.org ";
  Do("mkdir " + a("repo") + " && cd " + a("repo") + " && " + git +
     "init -q . && for i in $(seq 50); do echo $i > f$i; done && " + git + "add -A && " + git + "commit -q -m first");
  for (int i = 0; i < 10; ++i) {
    const std::string &here = i % 2 ? a("repo") : b("repo"), &there = i % 2 ? b("repo") : a("repo");
    const std::string from = "f" + std::to_string(i + 20), to = "g" + std::to_string(i);
    Do("cd " + here + " && echo change >> f" + std::to_string(i + 1) + " && " + git + "mv " + from + " " + to + " && " +
       git + "commit -q -a -m change");
    Outcome status = Shell("cd " + there + " && " + git + "status --porcelain && " + git + "rev-list --count HEAD");
    EXPECT_EQ(status.out, std::to_string(i + 2) + "\n") << status.Text();
  }
  Do("cd " + b("repo") + " && " + git + "gc -q && " + git + "fsck --full --strict");
  Do("cd " + a("repo") + " && " + git + "fsck --full --strict && " + git + "log -p > /dev/null");
}

TEST_F(Together, BuiltOnOneAndEditedOnTheOther) {
  constexpr int kSources = 12;
  std::filesystem::create_directory(a("src"));
  auto edit = [&](const std::string& name, const std::string& text) { std::ofstream(b("src/") + name) << text; };
  std::string objects, calls, declarations;
  for (int i = 0; i < kSources; ++i) {
    const std::string n = std::to_string(i);
    edit("f" + n + ".c", "#include \"value.h\"\nint f" + n + "(void) { return VALUE + " + n + "; }\n");
    objects += " f" + n + ".o";
    calls += " + f" + n + "()";
    declarations += "int f" + n + "(void);\n";
  }
  edit("main.c",
       "#include <stdio.h>\n" + declarations + "int main(void) { printf(\"%d\\n\", 0" + calls + "); return 0; }\n");
  edit("Makefile", "all: sum\nsum: main.o" + objects + "\n\t$(CC) -o $@ $^\n%.o: %.c value.h\n\t$(CC) -c -o $@ $<\n");
  for (int round = 1; round <= 4; ++round) {
    edit("value.h", "#define VALUE " + std::to_string(round) + "\n");
    Do("make -s -j4 -C " + a("src"));
    EXPECT_EQ(RunProgram({b("src/sum")}).out, std::to_string(round * kSources + kSources * (kSources - 1) / 2) + "\n");
    EXPECT_EQ(Shell("make -q -C " + b("src")).exit, 0) << "up to date there, too";
  }
}

TEST_F(Together, ALogFollowedFromTheOther) {
  std::ofstream(b("log")) << "first\n" << std::flush;
  const std::string seen = mounts_->cluster().dir() + "/seen";
  auto tail = Process::Start({"bash", "-c", "exec tail -n +1 -f " + a("log") + " > " + seen});
  std::ofstream log(b("log"), std::ios::app);
  std::string all = "first\n";
  for (int i = 0; i < 5; ++i) {
    std::string line = "line " + std::to_string(i) + "\n";
    log << line << std::flush;
    all += line;
    EXPECT_TRUE(Eventually([&] { return ReadFile(seen) == all; })) << ReadFile(seen);
  }
}

TEST_F(Together, LocksOutliveTheMetaserver) {
  std::ofstream(a("locked")) << "0123456789";
  int mine = open(a("locked").c_str(), O_RDWR), whole = open(a("locked").c_str(), O_RDWR),
      other = open(b("locked").c_str(), O_RDWR);
  struct flock lock {};
  lock.l_type = F_WRLCK;
  lock.l_start = 2;
  lock.l_len = 3;
  ASSERT_EQ(fcntl(mine, F_OFD_SETLK, &lock), 0);
  ASSERT_EQ(flock(whole, LOCK_EX), 0);
  mounts_->cluster().Kill("metaserver");
  mounts_->cluster().StartMissing();
  struct flock wanted = lock;
  EXPECT_EQ(fcntl(other, F_OFD_SETLK, &wanted), -1);
  EXPECT_EQ(flock(other, LOCK_EX | LOCK_NB), -1);
  wanted.l_start = 5;
  EXPECT_EQ(fcntl(other, F_OFD_SETLK, &wanted), 0) << "beside it there is room: " << strerror(errno);
  // Who waits gets it at the end of the other, and not before.
  std::atomic<bool> given = false;
  std::thread waits([&] {
    EXPECT_EQ(flock(other, LOCK_EX), 0);
    given = true;
  });
  EXPECT_FALSE(Eventually([&] { return given.load(); }, Milliseconds(300)));
  close(whole);
  waits.join();
  close(mine);
  // The kernel tells of the end of an open file after close(2) has returned.
  EXPECT_TRUE(Eventually([&] { return fcntl(other, F_OFD_SETLK, &lock) == 0; })) << strerror(errno);
  close(other);
}

}  // namespace
}  // namespace shoal::test
