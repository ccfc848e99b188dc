// Tests incremental backups, which share unchanged LevelDB tables through hard links: which tables are copied, and what
// happens after damage or a power cut.
#include "metaserver/backup/table_backup.h"

#include <gtest/gtest.h>
#include <leveldb/db.h>
#include <leveldb/env.h>

#include <random>

#include "common/base/log.h"
#include "metaserver/db/cursor.h"
#include "metaserver/db/database.h"
#include "tests/support/fake_files.h"
#include "tests/unit/metaserver/files_env.h"

namespace shoal::meta {
namespace {

class TableBackupTest : public ::testing::Test {
 protected:
  using Records = std::map<std::string, std::string>;
  static constexpr size_t kTables = 30;

  void SetUp() override {
    SilenceLog();
    ASSERT_TRUE(files_.CreateDirectory("/out"));
    Open("/data");
    files_.SyncAll();
  }
  void Open(const std::string& dir) {
    backups_.reset();
    database_.reset();
    options_.data_dir = dir;
    options_.cluster_uuid = "0123abcd-0000-4000-8000-000000000001";
    options_.files = {&files_, env_.get()};
    database_ = *Database::Open(options_);
    backups_.emplace(files_, *database_);
  }
  void Put(uint64_t id, const std::string& value) {
    ASSERT_TRUE(database_->db()->Put({}, SliceOf(Key(KeyKind::kXattrs, id)), value).ok());
  }
  void Flush() {
    const leveldb::Slice nowhere("\xff");
    database_->db()->CompactRange(&nowhere, &nowhere);
  }
  // Adds `count` tables to the database. Their key ranges don't overlap, so LevelDB does not merge them.
  void AddTables(size_t count, char fill = 'x') {
    for (Flush(); count-- > 0; Flush()) {
      for (int i = 0; i < 50; ++i) Put(++last_id_, std::string(200, fill));
    }
  }
  Records Live() {
    Records records;
    for (Cursor at({database_->db()}, ScanRange()); at.valid(); at.Next()) records.emplace(at.key_bytes(), at.value());
    return records;
  }
  TableBackups::Job NextJob() {
    const BackupHeader name{.cluster_uuid = options_.cluster_uuid, .time_ns = ++seconds_ * 1'000'000'000};
    newest_ = "/out/" + AutomaticName(name);
    return {newest_, name.time_ns, *FindBackups(files_, "/out", "")};
  }
  TableBackups::Made BackUp() {
    const auto made = backups_->Write(NextJob());
    EXPECT_TRUE(made) << ToString(made.error());
    return made.value_or(TableBackups::Made());
  }
  static Result<Records> Read(Files& files, const std::string& path) {
    TRY_ASSIGN(const auto reader, BackupReader::Open(files, path));
    Records records;
    for (std::string key, value;; records[key] = value) {
      TRY_ASSIGN(const bool more, reader->Next(&key, &value));
      if (!more) return records;
    }
  }
  bool Has(const std::string& path, const Records& records) {
    return Read(files_, path).value_or(Records()) == records;
  }
  // Returns the path of a table in `dir` that AddTables has made, recognized by its size, or "" if there is none.
  std::string TableIn(const std::string& dir) {
    for (const std::string& path : files_.Paths()) {
      if (!path.starts_with(dir + "/") || !path.ends_with(".ldb")) continue;
      if (*(*files_.Open(path, Files::Mode::kRead))->Size() > 10000) return path;
    }
    return "";
  }

  test::FakeFiles files_;
  const std::unique_ptr<leveldb::Env> env_ = test::MakeFilesEnv(files_);
  MetaServerOptions options_;
  std::unique_ptr<Database> database_;
  std::optional<TableBackups> backups_;
  uint64_t last_id_ = 0;
  int64_t seconds_ = 0;
  std::string newest_;
};

TEST_F(TableBackupTest, OnlyNewTablesAreCopiedAndEachBackupStandsAlone) {
  AddTables(kTables);
  EXPECT_EQ(BackUp().copied, kTables + 1);
  const std::string first = newest_;
  const Records before = Live();
  AddTables(2);
  Put(1, "only in the log");
  const TableBackups::Made second = BackUp();
  EXPECT_EQ(second.copied, 2u);
  EXPECT_EQ(second.shared, kTables + 1);
  EXPECT_EQ(second.verified, 2u);
  EXPECT_TRUE(Has(first, before));
  ASSERT_TRUE(DeleteBackup(files_, first));
  EXPECT_TRUE(Has(newest_, Live()));
  EXPECT_EQ(files_.List("/out")->size(), 1u);
  EXPECT_EQ(ChooseBackup(files_, "/out").value_or(""), newest_);
  EXPECT_EQ(ChooseBackup(files_, newest_).value_or(""), newest_);
  Open("/data");
  EXPECT_EQ(BackUp().copied, 1u) << "the log has become a table";
}

TEST_F(TableBackupTest, ItHasTheStateOfOneInstantWhileTablesAreMerged) {
  std::mt19937_64 random(1);
  const auto change = [&] {
    for (int i = 0; i < 100; ++i) {
      Put(random() % 500, std::to_string(random()));
      ASSERT_TRUE(database_->db()->Delete({}, SliceOf(Key(KeyKind::kXattrs, random() % 500))).ok());
      if (random() % 60 == 0) Flush();
    }
  };
  for (int round = 0; round < 10; ++round) {
    change();
    const Records before = Live();
    TableBackups::Job job = NextJob();
    job.fixed = [&] {
      change();
      if (round % 2) database_->db()->CompactRange(nullptr, nullptr);
    };
    ASSERT_TRUE(backups_->Write(job));
    ASSERT_TRUE(Has(newest_, before)) << round;
  }
  database_->db()->CompactRange(nullptr, nullptr);
  EXPECT_LT(files_.List("/data/db")->size(), 10u) << "LevelDB may delete its files again";
}

TEST_F(TableBackupTest, ATableWithTheSameNumberAndSizeIsNotTakenForAnother) {
  AddTables(3, 'a');
  BackUp();
  Open("/other");
  last_id_ = 0;
  AddTables(3, 'b');
  EXPECT_EQ(BackUp().shared, 0u);
  EXPECT_TRUE(Has(newest_, Live()));
}

TEST_F(TableBackupTest, WithoutHardLinksAllIsCopied) {
  AddTables(3);
  files_.fails = [](const std::string& call, const std::string&) { return call == "link" ? EPERM : 0; };
  BackUp();
  EXPECT_EQ(BackUp().copied, 4u);
  EXPECT_TRUE(Has(newest_, Live()));
}

TEST_F(TableBackupTest, ADamagedSharedTableIsFoundAndReplacedInAllBackups) {
  AddTables(kTables);
  BackUp();
  const std::string first = newest_;
  files_.FlipBit(TableIn(first), 5000);
  const Result<Records> refused = Read(files_, first);
  EXPECT_TRUE(!refused && refused.error().code == ErrorCode::kCorrupt);
  size_t damaged = 0;
  for (size_t i = 0; i < TableBackups::kVerifyWithin; ++i) damaged += BackUp().damaged;
  EXPECT_EQ(damaged, 1u);
  EXPECT_TRUE(Has(first, Live()));
  ASSERT_TRUE(files_.Unlink(TableIn(newest_)));
  EXPECT_EQ(BackUp().damaged, 1u) << "a missing one is found at once";
  EXPECT_TRUE(Has(newest_, Live()));
}

TEST_F(TableBackupTest, ADamagedTableOfTheDatabaseIsNotCopied) {
  AddTables(3);
  files_.FlipBit(TableIn("/data/db"), 5000);
  EXPECT_FALSE(backups_->Write(NextJob()));
  EXPECT_NE(database_->damage().found(), "");
  EXPECT_TRUE(files_.List("/out")->empty());
}

// Simulates power cuts while a second backup is made and the first is deleted. One kind of sync can be skipped, to show
// that it is needed.
class TableBackupCutTest : public TableBackupTest {
 protected:
  static std::string RuleOf(const std::string& call, const std::string& path) {
    if (call == "sync directory") return path == "/out" ? "name-of-backup" : "backup-names";
    return path.ends_with(".ldb") ? "backup-table" : "backup-file";
  }
  // Simulates a power cut at each step of making one backup and deleting another, skipping the syncs of kind
  // `leave_out`. Returns the first problem found, or "".
  std::string Cut(const std::string& leave_out) {
    AddTables(2);
    BackUp();
    const std::string first = newest_;
    AddTables(2);
    files_.SyncAll();
    std::vector<std::unique_ptr<test::FakeFiles>> images;
    const auto cut = [&] { images.push_back(files_.AfterPowerCut(&random_)); };
    files_.fails = [&](const std::string& call, const std::string& path) {
      if (!path.starts_with("/out")) return 0;
      if (!call.starts_with("read")) cut();
      return call.starts_with("sync") && RuleOf(call, path) == leave_out ? int{test::FakeFiles::kLeaveOut} : 0;
    };
    BackUp();
    const size_t finished = images.size();
    EXPECT_TRUE(DeleteBackup(files_, first));
    files_.fails = nullptr;
    images.push_back(files_.AfterPowerCut());
    for (size_t i = 0; i < images.size(); ++i) {
      if (i >= finished && !*images[i]->Exists(newest_)) return "a finished backup is gone";
      for (const std::string& path : {first, newest_}) {
        const Result<Records> read = *images[i]->Exists(path) ? Read(*images[i], path) : Records();
        if (!read) return read.error().message;
      }
    }
    return "";
  }
  std::mt19937_64 random_{1};
};

TEST_F(TableBackupCutTest, ABackupIsWholeOrNotThereAndEverySyncIsNeeded) {
  for (int round = 0; round < 2; ++round) EXPECT_EQ(Cut(""), "");
  for (const char* rule : {"backup-table", "backup-file", "backup-names", "name-of-backup"})
    EXPECT_NE(Cut(rule), "") << rule;
}

}  // namespace
}  // namespace shoal::meta
