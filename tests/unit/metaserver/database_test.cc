// Tests the metaserver's LevelDB database: missing, damaged and unreadable files, and the timing of compactions.
#include "metaserver/db/database.h"

#include <gtest/gtest.h>
#include <leveldb/db.h>
#include <leveldb/env.h>
#include <leveldb/write_batch.h>
#include <sys/resource.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>

#include "metaserver/db/meta_env.h"
#include "metaserver/db/verified.h"
#include "tests/support/eventually.h"
#include "tests/support/fake_files.h"
#include "tests/support/flip_bit.h"
#include "tests/support/temp_dir.h"
#include "tests/unit/metaserver/files_env.h"

namespace shoal::meta {
namespace {

namespace fs = std::filesystem;

constexpr int kRecords = 2000;

std::string KeyOf(int i) { return "record" + std::to_string(100000 + i); }

// Writes kRecords records and compacts them into tables. Then writes the record "last", which stays in LevelDB's log.
void Fill(Database& database) {
  for (int i = 0; i < kRecords; ++i) {
    ASSERT_TRUE(database.db()->Put({}, KeyOf(i), std::string(200, static_cast<char>('a' + i % 26))).ok());
  }
  database.db()->CompactRange(nullptr, nullptr);
  ASSERT_TRUE(database.db()->Put({}, "last", "in the log").ok());
}

class DatabaseTest : public ::testing::Test {
 protected:
  void SetUp() override {
    options_.data_dir = top_.path() + "/data";
    options_.write_buffer_bytes = 64 << 10;
    auto database = Database::Open(options_);
    ASSERT_TRUE(database) << ToString(database.error());
    cluster_ = (*database)->cluster().uuid();
    Fill(**database);
  }

  std::string Db(const std::string& name = "") const { return options_.data_dir + "/db/" + name; }
  std::string Find(const std::string& part) const {
    for (const auto& entry : fs::directory_iterator(Db())) {
      if (entry.path().filename().string().find(part) != std::string::npos) return entry.path();
    }
    ADD_FAILURE() << "no " << part;
    return "";
  }
  size_t Files() const {
    return static_cast<size_t>(std::distance(fs::directory_iterator(Db()), fs::directory_iterator()));
  }
  // Opens the database. Returns "" if that works and it belongs to the same cluster as in SetUp, or else a message
  // about the problem.
  std::string Open() {
    auto database = Database::Open(options_);
    if (!database) return database.error().message;
    std::string value;
    EXPECT_TRUE((*database)->db()->Get(Verified(), "last", &value).ok());
    return (*database)->cluster().uuid() == cluster_ ? "" : "it is another file system";
  }
  // Moves the file `path` away, and expects opening to fail without adding or deleting files. The error must contain
  // `named` and suggest the command `next`. Once the file is back, opening must work.
  void ExpectNamed(const std::string& path, const std::string& named, const std::string& next) {
    fs::rename(path, top_.path() + "/away");
    const size_t left = Files();
    std::string said = Open();
    EXPECT_NE(said.find(named), std::string::npos) << said;
    EXPECT_NE(said.find(next + options_.data_dir), std::string::npos) << said;
    EXPECT_EQ(Files(), left);
    fs::rename(top_.path() + "/away", path);
    EXPECT_EQ(Open(), "");
  }

  test::TempDir top_;
  std::string cluster_;
  MetaServerOptions options_;
};

TEST_F(DatabaseTest, WithoutCurrentNothingIsMadeAndThePrintedCommandMendsIt) {
  for (bool empty : {false, true}) {
    fs::remove(Db("CURRENT"));
    if (empty) std::ofstream(Db("CURRENT")).flush();
    const size_t left = Files();
    std::string said = Open();
    EXPECT_NE(said.find(empty ? "CURRENT is empty" : "CURRENT is missing"), std::string::npos) << said;
    EXPECT_EQ(Files(), left);
    const size_t command = said.find("echo MANIFEST-");
    ASSERT_NE(command, std::string::npos) << said;
    ASSERT_EQ(system(said.substr(command).c_str()), 0);
    EXPECT_EQ(Open(), "");
  }
}

TEST_F(DatabaseTest, AMissingFileIsNamed) {
  const std::string restore = "shoal meta restore BACKUP --to ", repair = "shoal meta repair BACKUP --dir ";
  ExpectNamed(Find("MANIFEST-"), Find("MANIFEST-") + ", which CURRENT names, is missing", restore);
  ExpectNamed(Find(".ldb"), fs::path(Find(".ldb")).filename(), repair);
  ExpectNamed(Find(".log"), fs::path(Find(".log")).filename(), restore);
}

TEST_F(DatabaseTest, WithoutItsDbADirectoryGetsNoNewFileSystem) {
  std::ofstream(options_.data_dir + "/events") << "something happened";
  fs::rename(Db(), top_.path() + "/away");
  for (bool empty : {false, true}) {
    if (empty) fs::create_directory(Db());
    std::string said = Open();
    EXPECT_NE(said.find("db is missing or empty"), std::string::npos) << said;
  }
  fs::remove(Db());
  fs::rename(top_.path() + "/away", Db());
  EXPECT_EQ(Open(), "");
}

// LevelDB must not mmap its tables, because an unreadable sector of a mapped file would kill the process with SIGBUS.
TEST_F(DatabaseTest, TablesAreNotMapped) {
  auto database = Database::Open(options_);
  ASSERT_TRUE(database);
  std::string value;
  ASSERT_TRUE((*database)->db()->Get(Verified(), KeyOf(7), &value).ok());
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) EXPECT_EQ(line.find(".ldb"), std::string::npos) << line;
}

TEST_F(DatabaseTest, AFlippedBitIsNoRecord) {
  const std::string table = Find(".ldb");
  test::FlipBit(table, fs::file_size(table) / 2);
  auto database = Database::Open(options_);
  ASSERT_TRUE(database) << ToString(database.error());
  int damaged = 0;
  for (int i = 0; i < kRecords; ++i) {
    std::string value;
    leveldb::Status read = (*database)->db()->Get(Verified(), KeyOf(i), &value);
    damaged += read.IsCorruption();
    if (!read.ok()) continue;
    ASSERT_EQ(value, std::string(200, static_cast<char>('a' + i % 26)));
  }
  EXPECT_GT(damaged, 0);
  EXPECT_LT(damaged, 40);
}

// Reopening a table costs about as much as ten reads, so a quarter of the process's descriptor limit is used to keep
// tables open.
TEST(DatabaseDiskTest, AsManyTablesStayOpenAsDescriptorsAllow) {
  auto count = [] {
    const rlimit few{400, 400};
    _exit(setrlimit(RLIMIT_NOFILE, &few) == 0 ? TablesToKeepOpen() : 255);
  };
  EXPECT_EXIT(count(), testing::ExitedWithCode(100), "");
}

// Returns LevelDB's list of its tables by level, which changes with each compaction.
std::string TablesOf(Database& database) {
  std::string tables;
  EXPECT_TRUE(database.db()->GetProperty("leveldb.sstables", &tables));
  return tables;
}

class CompactionGateTest : public DatabaseTest {
 protected:
  // Provokes a read-triggered compaction, which the metaserver delays by `pause`. To do so, adds a table whose key
  // range spans all records but which contains none of them, and reads each record, so that each read searches that
  // table in vain.
  void ReadPastATable(std::chrono::milliseconds pause) {
    database_ = *Database::Open(options_);
    for (const char* key : {"recor", "records"}) ASSERT_TRUE(database_->db()->Put({}, key, "").ok());
    database_.reset();
    database_ = *Database::Open(options_);
    database_->log()->compactions().Guard(database_->db(), pause);
    before_ = TablesOf(*database_);
    std::string value;
    for (int i = 0; i < kRecords; ++i) ASSERT_TRUE(database_->db()->Get(Verified(), KeyOf(i), &value).ok());
  }
  std::unique_ptr<Database> database_;
  std::string before_;
};

TEST_F(CompactionGateTest, WhatReadsAskForIsDoneAfterThePause) {
  ReadPastATable(1ms);
  EXPECT_TRUE(test::Eventually([&] { return TablesOf(*database_) != before_; }));
}

TEST_F(CompactionGateTest, ItWaitsUntilThenAndKeepsNoDatabaseFromClosing) {
  ReadPastATable(1h);
  EXPECT_FALSE(test::Eventually([&] { return TablesOf(*database_) != before_; }, 300ms));
  database_.reset();
  EXPECT_EQ(Open(), "");
}

// LevelDB blocks writers while a full memtable waits to be flushed, and when level 0 has twelve tables. So the hour's
// delay of read-triggered compactions must not hold up the work that writes need.
TEST_F(CompactionGateTest, WritesNeverWaitForIt) {
  ReadPastATable(1h);
  std::string value;
  for (int i = 0; i < 5 * kRecords; ++i) {
    ASSERT_TRUE(database_->db()->Put({}, KeyOf(i * 37 % kRecords), std::string(200, 'x')).ok());
    ASSERT_TRUE(database_->db()->Get(Verified(), KeyOf(i % kRecords), &value).ok());
  }
}

TEST_F(DatabaseTest, AWriteThatWaitsForACompactionIsCounted) {
  Metrics metrics;
  const auto database = *Database::Open(options_);
  database->log()->Wrote();  // discards any stall that was noted before this test's writes
  database->log()->ReportTo(metrics);
  const Histogram& stalls = metrics.histogram("shoal_metaserver_db_stall_seconds", "");
  const std::string memory_table(options_.write_buffer_bytes, 'x');
  for (int i = 0; i < 1000 && stalls.count() == 0; ++i) {
    ASSERT_TRUE(database->db()->Put({}, KeyOf(i), memory_table).ok());
    database->log()->Wrote();
    ASSERT_TRUE(i > 0 || stalls.count() == 0);
  }
  EXPECT_GT(stalls.sum_ns(), 0u);
  const Counter& tables = metrics.counter("shoal_metaserver_db_compaction_bytes_total", "");
  EXPECT_TRUE(test::Eventually([&] { return tables.value() > 0; }));
}

TEST(CompactionGate, KnowsAnOverfullLevel) {
  const std::string head = "Compactions\nLevel  Files Size(MB) Time(sec) Read(MB) Write(MB)\n------\n";
  EXPECT_FALSE(CompactionGate::IsOverfull(head));
  EXPECT_FALSE(
      CompactionGate::IsOverfull(head + "  0  3  48  1  0  48\n  1  2  10  1  9  9\n  2  12  99  4  70  70\n"));
  EXPECT_TRUE(CompactionGate::IsOverfull(head + "  0  4  1  1  0  1\n"));
  EXPECT_TRUE(CompactionGate::IsOverfull(head + "  0  0  0  1  0  48\n  2  13  101  4  70  70\n"));
  EXPECT_TRUE(CompactionGate::IsOverfull("another format"));
}

TEST(DatabaseDiskTest, AnUnreadableSectorIsAnErrorOfItsRecords) {
  test::FakeFiles files;
  auto env = test::MakeFilesEnv(files);
  MetaServerOptions options;
  options.data_dir = "/data";
  options.files = {&files, env.get()};
  options.write_buffer_bytes = 64 << 10;
  {
    auto database = Database::Open(options);
    ASSERT_TRUE(database);
    Fill(**database);
  }
  for (const std::string& path : files.Paths()) {
    if (path.ends_with(".ldb")) files.MakeUnreadable(path, 40000);
  }
  auto database = Database::Open(options);
  ASSERT_TRUE(database) << ToString(database.error());
  int damaged = 0;
  for (int i = 0; i < kRecords; ++i) {
    std::string value;
    damaged += (*database)->db()->Get(Verified(), KeyOf(i), &value).IsCorruption();
  }
  EXPECT_GT(damaged, 0);
  EXPECT_LT(damaged, kRecords / 2);
}

TEST(DatabaseDiskTest, AReadThatMustNotWaitFailsAndHarmsNoOther) {
  test::FakeFiles files;
  auto env = test::MakeFilesEnv(files);
  MetaServerOptions options;
  options.data_dir = "/data";
  options.files = {&files, env.get()};
  auto database = Database::Open(options);
  ASSERT_TRUE(database);
  Fill(**database);
  auto read = [&](int record, bool may_wait) {
    std::optional<CachedReadsOnly> no_waiting;
    if (!may_wait) no_waiting.emplace();
    std::string value;
    const leveldb::Status status = (*database)->db()->Get(Verified(), KeyOf(record), &value);
    EXPECT_FALSE(status.IsNotFound());
    return status.ok();
  };
  EXPECT_TRUE(read(100, false));
  files.cached = false;
  EXPECT_FALSE(read(1000, false));
  EXPECT_TRUE(read(1000, true));
  EXPECT_TRUE(read(1000, false)) << "LevelDB has the block now";
  EXPECT_TRUE((*database)->db()->Put({}, "more", "is written").ok());
}

}  // namespace
}  // namespace shoal::meta
