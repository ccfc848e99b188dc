// Tests the repair of damaged LevelDB tables from a backup: it must either recover every record, or fail and change
// nothing.
#include "metaserver/backup/repair.h"

#include <fmt/format.h>
#include <leveldb/db.h>

#include <map>
#include <random>

#include "common/base/clock.h"
#include "metaserver/backup/write.h"
#include "metaserver/check/check.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/state_db.h"
#include "metaserver/db/table_reader.h"
#include "tests/support/eventually.h"
#include "tests/support/flip_bit.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

namespace stdfs = std::filesystem;
using Records = std::map<std::string, std::string>;

class RepairTest : public ::testing::Test {
 protected:
  // Creates files, some recorded in LevelDB's tables and some only in its log. Then makes a backup, renames a file
  // after it, and stops the metaserver.
  void SetUp() override {
    h.options.scrub_rate = 1 << 30;
    h.Start();
    dir = fs.Mkdir(kRoot, "dir")->inode();
    Make("old", 800);
    h.Restart();  // makes LevelDB turn its log into a table
    ASSERT_TRUE(test::Eventually([&] { return stdfs::exists(h.options.data_dir + "/check.scrub"); }));
    Make("log", 50);
    for (int i = 0; i < 800; i += 7) ASSERT_TRUE(fs.Unlink(dir, "old" + std::to_string(i)));
    // A repair needs a backup that is newer than the damaged table, but LevelDB may write a new table at any time. So
    // repeat until the backup is newer than all tables.
    for (int i = 0; i < 50; ++i) {
      backup = out.path() + "/backup" + std::to_string(i);
      ASSERT_TRUE(Backup(backup));
      ASSERT_TRUE(fs.Rename(dir, "log" + std::to_string(i), kRoot, "moved" + std::to_string(i)));
      names = fs.List(dir);
      h.Stop();
      const uint64_t newest = std::stoull(stdfs::path(Tables().back()).filename());
      if (newest <= (*BackupReader::Open(RealFiles(), backup))->header().newest_file) return;
      h.Start();
    }
    FAIL() << "there is always another table";
  }
  void Make(const std::string& prefix, int count) {
    for (int i = 0; i < count; ++i) ASSERT_TRUE(fs.Create(dir, prefix + std::to_string(i)));
  }
  // Writes a backup to `path` with the same requests as `shoal meta backup`.
  Status Backup(const std::string& path) {
    TRY_ASSIGN(auto copy, h.Call<pb::MetaBackupOpenResponse>(pb::META_BACKUP_OPEN, pb::MetaBackupOpenRequest()));
    BackupSource source{.time_ns = WallClock(), .newest_file = copy.newest_file()};
    source.read = [&](const std::string& after) {
      pb::MetaBackupReadRequest request;
      request.set_id(copy.id());
      request.set_after(after);
      return h.Call<pb::MetaBackupReadResponse>(pb::META_BACKUP_READ, request);
    };
    source.written = [](uint64_t) { return Status(); };
    TRY(WriteBackup(RealFiles(), path, source));
    return {};
  }
  std::string Db() const { return h.options.data_dir + "/db"; }
  Records Read() {
    test::TempDir scratch;
    Records records;
    auto state = StateDb::OpenCopy(Db(), scratch.path());
    EXPECT_TRUE(state) << ToString(state.error());
    if (!state) return records;
    std::unique_ptr<leveldb::Iterator> it((*state)->db()->NewIterator(leveldb::ReadOptions()));
    for (it->SeekToFirst(); it->Valid(); it->Next()) records[it->key().ToString()] = it->value().ToString();
    return records;
  }
  std::vector<std::string> Tables() const {
    std::vector<std::string> tables;
    for (const auto& entry : stdfs::directory_iterator(Db())) {
      if (entry.path().extension() == ".ldb") tables.push_back(entry.path());
    }
    std::ranges::sort(tables);
    return tables;
  }
  Result<RepairResult> RunRepair() { return Repair({.backup = backup, .dir = h.options.data_dir}); }

  test::TempDir out;
  std::string backup;
  std::vector<std::string> names;  // the entries of `dir` when SetUp stopped the metaserver
  Harness h;
  Names fs{h};
  uint64_t dir = 0;
};

TEST_F(RepairTest, OfDamagedAndMissingTablesNothingIsLost) {
  const Records before = Read();
  auto whole = RunRepair();
  ASSERT_TRUE(whole) << ToString(whole.error());
  EXPECT_EQ(whole->damaged, 0u);
  EXPECT_EQ(whole->moved_to, "");
  // Save the undamaged database and the scrubber's progress file, so that each round can start from them. All rounds
  // use the same backup.
  const std::string good = out.path() + "/good";
  stdfs::copy(Db(), good, stdfs::copy_options::recursive);
  const std::string scrub = h.options.data_dir + "/check.scrub";
  stdfs::copy(scrub, out.path() + "/scrub");
  std::mt19937_64 random(7);
  uint64_t taken = 0;
  for (int round = 0; round < 12; ++round) {
    stdfs::remove_all(Db());
    stdfs::copy(good, Db(), stdfs::copy_options::recursive);
    stdfs::copy_file(out.path() + "/scrub", scrub, stdfs::copy_options::overwrite_existing);
    const std::vector<std::string> tables = Tables();
    ASSERT_FALSE(tables.empty());
    for (const std::string& table : tables) {
      for (int i = 0; i < 3; ++i) test::FlipBit(table, random() % stdfs::file_size(table));
    }
    if (round % 3 == 0) stdfs::remove(tables[random() % tables.size()]);
    auto result = RunRepair();
    ASSERT_TRUE(result) << "round " << round << ": " << ToString(result.error());
    taken += result->from_backup;
    EXPECT_GT(result->damaged, 0u);
    EXPECT_EQ(Read(), before) << "round " << round;
  }
  EXPECT_GT(taken, 0u);
}

TEST_F(RepairTest, ClientsGoOnWithIt) {
  const uint64_t session = h.session();
  const std::string table = Tables().back();
  test::FlipBit(table, stdfs::file_size(table) / 2);
  auto repaired = RunRepair();
  ASSERT_TRUE(repaired) << ToString(repaired.error());
  EXPECT_TRUE(stdfs::exists(repaired->moved_to));
  h.Start();
  EXPECT_EQ(h.parts().env.rpc.incarnation.load(), 1u);
  EXPECT_TRUE(h.Resume("client-1", session).resumed());
  EXPECT_EQ(fs.List(dir), names);
  EXPECT_TRUE(fs.Lookup(kRoot, "moved0"));
  EXPECT_TRUE(fs.Create(dir, "new"));
}

TEST_F(RepairTest, ABackupThatIsTooOldChangesNothing) {
  h.Start();  // makes LevelDB put the changes since the backup into a new table
  h.Stop();
  const std::string table = Tables().back();
  test::FlipBit(table, 100);
  auto refused = RunRepair();
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kStale) << ToString(refused.error());
  EXPECT_NE(refused.error().message.find(stdfs::path(table).filename()), std::string::npos) << refused.error().message;
  for (const auto& entry : stdfs::directory_iterator(h.options.data_dir)) {
    const std::string name = entry.path().filename();
    EXPECT_TRUE(name == "db" || name == "lock" || name.starts_with("check.") || name.starts_with("events")) << name;
  }
}

// A repaired database contains changes made after the backup. Its tables must therefore count as newer than that
// backup, so that a second repair from it is refused.
TEST_F(RepairTest, ABackupOfBeforeARepairIsTooOldForTheNext) {
  std::string table = Tables().back();
  test::FlipBit(table, stdfs::file_size(table) / 2);
  ASSERT_TRUE(RunRepair());
  h.Start();  // makes LevelDB turn its log into a table
  h.Stop();
  ASSERT_FALSE(Tables().empty());
  table = Tables().front();
  test::FlipBit(table, stdfs::file_size(table) / 2);
  auto refused = RunRepair();
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kStale) << ToString(refused.error());
}

TEST(NewestFileTest, WhatIsWrittenLaterIsInFilesWithHigherNumbersAlsoAfterACrash) {
  test::TempDir dir;
  const std::string db = dir.path() + "/db";
  auto write = [&](StateDb::Mode mode, const std::string& key) {
    auto state = StateDb::Open(db, mode);
    ASSERT_TRUE(state) << ToString(state.error());
    ASSERT_TRUE((*state)->db()->Put(leveldb::WriteOptions(), key, "value").ok());
  };
  write(StateDb::Mode::kNew, "a");
  const uint64_t newest = NewestFile(RealFiles(), db);
  EXPECT_GT(newest, 0u);
  // Simulate a crash just after LevelDB's memtable filled up: a new log file exists, but the manifest has not recorded
  // its number.
  for (const auto& entry : stdfs::directory_iterator(db)) {
    if (entry.path().extension() != ".log") continue;
    stdfs::copy(entry.path(), fmt::format("{}/{:06}.log", db, newest + 1));
    break;
  }
  EXPECT_EQ(NewestFile(RealFiles(), db), newest);
  write(StateDb::Mode::kExisting, "b");
  size_t tables = 0;
  for (const auto& entry : stdfs::directory_iterator(db)) {
    if (entry.path().extension() != ".ldb") continue;
    ++tables;
    EXPECT_GT(std::stoull(entry.path().filename()), newest);
  }
  EXPECT_GT(tables, 0u);
}

TEST_F(RepairTest, ATableTellsWhichKeysADamagedBlockHad) {
  for (const std::string& path : Tables()) {
    auto table = TableReader::Open(RealFiles(), path);
    ASSERT_TRUE(table) << ToString(table.error());
    std::string before;
    for (const TableReader::Block& block : (*table)->blocks()) {
      EXPECT_TRUE((*table)->Check(block));
      EXPECT_EQ(block.keys.first, before);
      EXPECT_LE(block.keys.first, block.keys.last);
      before = block.keys.last;
    }
    const TableReader::Block damaged = (*table)->blocks().front();
    test::FlipBit(path, damaged.offset + damaged.size / 2);
    table = TableReader::Open(RealFiles(), path);
    ASSERT_TRUE(table);
    EXPECT_FALSE((*table)->Check(damaged));
    stdfs::resize_file(path, stdfs::file_size(path) - 1);
    EXPECT_EQ(TableReader::Open(RealFiles(), path).error().code, ErrorCode::kCorrupt);
  }
  EXPECT_EQ(TableReader::Open(RealFiles(), Db() + "/999999.ldb").error().code, ErrorCode::kNotFound);
}

}  // namespace
}  // namespace shoal::meta
