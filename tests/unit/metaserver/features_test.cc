// Tests the feature flags of the metadata format with an invented feature: how its first use is recorded, that the flag
// survives crashes and restores, and that versions without the feature refuse the metadata.
#include "metaserver/txn/features.h"

#include <leveldb/db.h>
#include <leveldb/write_batch.h>

#include <fstream>

#include "common/proto/standby.pb.h"
#include "metaserver/backup/repair.h"
#include "metaserver/backup/restore.h"
#include "metaserver/backup/write.h"
#include "metaserver/check/check.h"
#include "metaserver/db/database.h"
#include "metaserver/db/put_record.h"
#include "metaserver/db/state_db.h"
#include "metaserver/standby/changes.h"
#include "metaserver/standby/member_disk.h"
#include "metaserver/standby/member_file.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/harness.h"

namespace shoal::meta {
namespace {

constexpr const char* kMadeUp = "made-up";

template <typename T>
::testing::AssertionResult RefusesFeature(const Result<T>& result) {
  if (result) return ::testing::AssertionFailure() << "it was taken";
  const Error& error = result.error();
  if (error.code == ErrorCode::kNotSupported &&
      error.message.ends_with("uses the feature 'made-up', which this version lacks: use a newer version"))
    return ::testing::AssertionSuccess();
  return ::testing::AssertionFailure() << ToString(error);
}

class FeaturesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    KnownFeatures().insert(kMadeUp);
    h.Start();
  }
  void TearDown() override { LackFeature(); }
  // Stops the metaserver, and makes this process behave like a version that lacks the invented feature.
  void LackFeature() {
    h.Stop();
    KnownFeatures().erase(kMadeUp);
  }
  Result<TxnId> Use() {
    return h.Execute([](View& view) { return UseFeature(view, kMadeUp); });
  }
  std::unique_ptr<Database> Open() {
    h.Stop();
    auto database = Database::Open(h.options);
    CHECK(database.has_value());
    return std::move(*database);
  }
  // Returns the stored format number followed by the names of the features in use, as in "3 made-up".
  std::string Stored() {
    const pb::ClusterRecord cluster = Open()->cluster();
    std::string text = std::to_string(cluster.format());
    for (const std::string& name : cluster.features()) text += " " + name;
    return text;
  }
  BackupHeader Backup() {
    const std::unique_ptr<Database> database = Open();
    BackupSource source{.newest_file = 1000};
    source.read = [&](const std::string& after) { return ReadBackupPiece(database->db(), nullptr, after); };
    source.written = [](uint64_t) { return Status(); };
    const auto written = WriteBackup(RealFiles(), backup, source);
    CHECK(written.has_value());
    return written->header;
  }
  Result<RestoreResult> RunRestore() {
    return Restore({.backup = backup, .dir = h.options.data_dir, .move_aside = true});
  }
  void BecomeMember() {
    pb::MemberFile member;
    member.set_id(1);
    member.set_cluster_uuid(Open()->cluster().uuid());
    member.set_incarnation(1);
    ASSERT_TRUE(standby::SaveMember(RealFiles(), h.options.data_dir, member));
  }
  // Acts as a standby that applies the log entry with the feature's first use.
  Status ReplayFirstUse() {
    pb::ClusterRecord cluster = Open()->cluster();
    MetadataFormat{.has_standbys = true, .features = {kMadeUp}}.WriteTo(&cluster);
    leveldb::WriteBatch batch;
    PutRecord(&batch, ClusterKeyOf(), cluster);
    pb::CommitRecord commit = Open()->last();
    commit.set_txn(commit.txn() + 1);
    PutRecord(&batch, CommitKey(), commit);
    auto changes = std::make_shared<std::string>();
    standby::AppendChanges(batch, changes.get());
    Metrics metrics;
    EventLoop loop("standby");
    TRY_ASSIGN(const auto disk, standby::MemberDisk::Open(loop, h.options, metrics));
    loop.Start();
    Status applied;
    bool done = false;
    loop.Sync([&] {
      disk->Start(
          {.applied = [&] { done = true; }, .failed = [&](const Error& why) { applied = Fail(why), done = true; }});
      disk->Apply({{.at = {commit.term(), commit.txn()}, .changes = changes}});
    });
    EXPECT_TRUE(test::Eventually([&] {
      bool seen = false;
      loop.Sync([&] { seen = done; });
      return seen;
    }));
    disk->Stop();
    loop.Stop();
    return applied;
  }

  Harness h;
  test::TempDir out;
  const std::string backup = out.path() + "/backup";
};

TEST_F(FeaturesTest, WithoutAnyTheFormatIsThatOfTheFirstRelease) {
  const std::string record = Open()->cluster().SerializeAsString();
  EXPECT_EQ(Stored(), "1");
  ASSERT_TRUE(Open()->SetHasStandbys(true));
  EXPECT_EQ(Stored(), "2");
  ASSERT_TRUE(Open()->SetHasStandbys(false));
  EXPECT_EQ(Open()->cluster().SerializeAsString(), record);
}

TEST_F(FeaturesTest, TheFirstUseIsKeptOnlyWithItsOperation) {
  EXPECT_FALSE(h.Execute([](View& view) -> Status {
    TRY(UseFeature(view, kMadeUp));
    return Fail(ErrorCode::kExists);
  }));
  EXPECT_EQ(Stored(), "1");
  h.Start();
  ASSERT_TRUE(Use());
  h.CrashAndRestart();
  ASSERT_TRUE(Use());
  EXPECT_EQ(Stored(), "3 made-up");
}

TEST_F(FeaturesTest, StandbysComeAndGoAndARestoreKeepsIt) {
  ASSERT_TRUE(Use());
  ASSERT_TRUE(Open()->SetHasStandbys(true));
  EXPECT_EQ(Stored(), "4 made-up");
  const BackupHeader header = Backup();
  EXPECT_EQ(header.state_format, 4u);
  EXPECT_EQ(header.newest_file, 0u);
  const Status alone = h.TryStart();
  ASSERT_FALSE(alone);
  EXPECT_EQ(alone.error().code, ErrorCode::kNotPermitted);
  ASSERT_TRUE(Open()->SetHasStandbys(false));
  EXPECT_EQ(Stored(), "3 made-up");
  ASSERT_TRUE(RunRestore());
  EXPECT_EQ(Stored(), "3 made-up");
}

TEST_F(FeaturesTest, AProgramWithoutItRefusesByName) {
  ASSERT_TRUE(Use());
  Backup();
  LackFeature();
  EXPECT_TRUE(RefusesFeature(Database::Open(h.options)));
  EXPECT_TRUE(RefusesFeature(RunRestore()));
  const std::string db = h.options.data_dir + "/db";
  {
    const auto state = StateDb::Open(db, StateDb::Mode::kExisting);
    ASSERT_TRUE(state);
    CheckProgress progress;
    EXPECT_TRUE(RefusesFeature(CheckState((*state)->db(), nullptr, out.path(), progress)));
    // Reopening turns this write into a table of its own. That table can be damaged below while the record that lists
    // the features stays readable.
    ASSERT_TRUE((*state)->db()->Put({}, "\xfe", "last").ok());
  }
  ASSERT_TRUE(StateDb::Open(db, StateDb::Mode::kExisting));
  std::filesystem::path newest;
  for (const auto& entry : std::filesystem::directory_iterator(db)) {
    if (entry.path().extension() == ".ldb") newest = std::max(newest, entry.path());
  }
  std::fstream(newest, std::ios::in | std::ios::out | std::ios::binary).put('\xa5');
  EXPECT_TRUE(RefusesFeature(Repair({.backup = backup, .dir = h.options.data_dir})));
}

TEST_F(FeaturesTest, AStandbyReplaysItOnlyIfItHasIt) {
  BecomeMember();
  LackFeature();
  EXPECT_TRUE(RefusesFeature(ReplayFirstUse()));
  EXPECT_EQ(Stored(), "2");
  KnownFeatures().insert(kMadeUp);
  EXPECT_TRUE(ReplayFirstUse());
  EXPECT_EQ(Stored(), "4 made-up");
}

TEST(MetadataFormatTest, ANumberThatDoesNotMatchTheFeaturesIsDamage) {
  pb::ClusterRecord record;
  record.set_format(3);
  const Result<MetadataFormat> format = MetadataFormat::Of(record, "it");
  ASSERT_FALSE(format);
  EXPECT_EQ(format.error().code, ErrorCode::kCorrupt);
}

}  // namespace
}  // namespace shoal::meta
