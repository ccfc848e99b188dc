// Tests the metaserver's automatic backups: they can be restored, and their expiry deletes no other files.
#include "metaserver/backup/backups.h"

#include <fstream>

#include "common/base/clock.h"
#include "common/proto/events.pb.h"
#include "metaserver/backup/restore.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

constexpr int64_t kSecond = 1'000'000'000;

class BackupsTest : public ::testing::Test {
 protected:
  BackupsTest() {
    std::filesystem::create_directory(out_);
    h.options.cluster_uuid = kCluster;
    h.options.backup_dir = out_;
  }
  pb::BackupState State() {
    pb::BackupState state;
    h.parts().backups.Fill(&state);
    return state;
  }
  bool IsMade() {
    return test::Eventually([&] { return State().newest_ns() > started_; });
  }
  // Writes an empty automatic backup of the given age, as an earlier run of the metaserver would have left it. `change`
  // may edit its header first. Returns the file's name.
  std::string Leave(int64_t age_seconds, const std::function<void(BackupHeader&)>& change = {}, std::string name = {}) {
    BackupHeader header{kCluster, 1, 1, 1, started_ - age_seconds * kSecond, 0, true};
    if (change) change(header);
    if (name.empty()) name = AutomaticName(header);
    auto writer = BackupWriter::Create(RealFiles(), out_ + "/" + name);
    EXPECT_TRUE(writer && (*writer)->Begin(header) && (*writer)->Finish());
    return name;
  }
  std::set<std::string> Left() const {
    std::set<std::string> names;
    for (const auto& entry : std::filesystem::directory_iterator(out_)) names.insert(entry.path().filename());
    return names;
  }

  static constexpr const char* kCluster = "0123abcd-0000-4000-8000-000000000001";
  const int64_t started_ = WallClock();
  test::TempDir dir_;
  const std::string out_ = dir_.path() + "/out";
  Harness h;
  Names fs{h};
};

TEST_F(BackupsTest, TheOldestOfItsOwnGoAndNothingElse) {
  h.options.backup_keep = 2;
  std::set<std::string> stay{Leave(7200),
                             // A manual backup, though named like an automatic one.
                             Leave(9000, [](auto& header) { header.automatic = false; }),
                             Leave(9001, [](auto& header) { header.cluster_uuid = "0123abcd-another"; }),
                             Leave(9002, {}, "before-the-upgrade"),  // an automatic backup that somebody has renamed
                             "notes.txt"};
  dir_.File("out/notes.txt", "do not delete");
  Leave(10800), Leave(14400);
  Leave(7201, {}, "shoal-0123abcd-20261221T000000Z.77.partial");
  h.Start();
  ASSERT_TRUE(IsMade());
  ASSERT_TRUE(test::Eventually([&] { return State().backups() == 2; }));
  const pb::BackupState state = State();
  stay.insert(std::filesystem::path(state.newest()).filename());
  EXPECT_EQ(Left(), stay);
  EXPECT_EQ(state.failed_ns(), 0);
  EXPECT_FALSE(state.late());
}

TEST_F(BackupsTest, OneCanBeRestored) {
  h.options.backup_dir.clear();
  h.Start();
  EXPECT_EQ(State().directory(), "");
  ASSERT_TRUE(fs.Mkdir(kRoot, "made before"));
  h.options.backup_dir = out_;
  h.Restart();
  ASSERT_TRUE(IsMade());
  const std::string backup = State().newest();
  // The next backup is due an hour after the last one, so a restart must not make another.
  h.Restart();
  ASSERT_TRUE(test::Eventually([&] { return State().backups() == 1; }));
  EXPECT_EQ(State().newest(), backup);
  h.Stop();
  RestoreOptions options;
  options.backup = backup;
  options.dir = dir_.path() + "/restored";
  auto restored = Restore(options);
  ASSERT_TRUE(restored) << ToString(restored.error());
  EXPECT_TRUE(restored->header.automatic);
  EXPECT_GT(restored->header.newest_file, 0u);
  h.options.data_dir = options.dir;
  ASSERT_TRUE(h.TryStart());
  h.UseSession(h.OpenSession("client-2"));
  EXPECT_TRUE(fs.Lookup(kRoot, "made before"));
}

TEST_F(BackupsTest, ThoseOfALargeDatabaseAreDirectoriesThatExpireAndRestoreAlike) {
  h.options.backup_incremental = true;
  h.options.backup_every = 1s;
  h.options.backup_keep = 1;
  const std::string partial = PartialDirectory(out_ + "/shoal-0123abcd-20261221T000000Z");
  std::filesystem::create_directory(partial);
  h.Start();
  ASSERT_TRUE(fs.Mkdir(kRoot, "in a table"));
  h.Restart();
  ASSERT_TRUE(IsMade());
  const std::string first = State().newest();
  ASSERT_TRUE(fs.Mkdir(kRoot, "in the log"));
  const int64_t made = WallClock();
  ASSERT_TRUE(test::Eventually([&] { return State().newest_ns() > made; }));
  h.Stop();
  EXPECT_FALSE(std::filesystem::exists(first) || std::filesystem::exists(partial));
  RestoreOptions options;
  options.backup = ChooseBackup(RealFiles(), out_).value_or("");
  options.dir = dir_.path() + "/restored";
  EXPECT_TRUE(std::filesystem::is_directory(options.backup));
  const auto restored = Restore(options);
  ASSERT_TRUE(restored) << ToString(restored.error());
  h.options.data_dir = options.dir;
  ASSERT_TRUE(h.TryStart());
  h.UseSession(h.OpenSession("client-2"));
  EXPECT_TRUE(fs.Lookup(kRoot, "in a table"));
  EXPECT_TRUE(fs.Lookup(kRoot, "in the log"));
}

TEST_F(BackupsTest, AFailureIsToldAndItTriesAgain) {
  std::filesystem::remove(out_);
  h.options.backup_every = 12s;  // a failed backup is retried after a twelfth of this
  h.Start();
  ASSERT_TRUE(test::Eventually([&] { return State().failed_ns() != 0; }));
  EXPECT_NE(State().failure().find(out_ + " does not exist: create it"), std::string::npos) << State().failure();
  std::filesystem::create_directory(out_);
  ASSERT_TRUE(IsMade());
  ASSERT_TRUE(test::Eventually([&] { return State().failed_ns() == 0; }));
}

// If the metadata is damaged, the startup error must suggest a repair command that names an existing backup.
TEST_F(BackupsTest, DamagedMetadataNamesTheNewestBackup) {
  h.Start();
  ASSERT_TRUE(IsMade());
  const std::string backup = State().newest();
  h.Restart();  // makes LevelDB turn its log into a table
  h.Stop();
  for (const auto& entry : std::filesystem::directory_iterator(h.options.data_dir + "/db")) {
    if (entry.path().extension() == ".ldb") std::filesystem::remove(entry.path());
  }
  Status started = h.TryStart();
  ASSERT_FALSE(started);
  EXPECT_NE(started.error().message.find("shoal meta repair " + backup + " --dir " + h.options.data_dir),
            std::string::npos)
      << started.error().message;
}

// Some blocks of the database are read when it is opened, others only when the metaserver's components start. Damage in
// either kind must produce an error that names the data directory and the backup directory.
TEST_F(BackupsTest, WhereverAStartMeetsDamageItNamesTheDirectoryAndTheBackup) {
  h.Start();
  Names root{h, 0};
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(root.Create(kRoot, std::to_string(i)));
  ASSERT_TRUE(IsMade());
  h.Restart();
  h.Stop();
  const std::string data = h.options.data_dir, whole = dir_.path() + "/whole";
  std::filesystem::copy(data, whole, std::filesystem::copy_options::recursive);
  int refused = 0;
  for (const auto& table : std::filesystem::directory_iterator(whole + "/db")) {
    for (uintmax_t at = 0; table.path().extension() == ".ldb" && at < table.file_size(); at += 700) {
      std::filesystem::remove_all(data);
      std::filesystem::copy(whole, data, std::filesystem::copy_options::recursive);
      std::fstream(data + "/db/" + table.path().filename().string()).seekp(static_cast<std::streamoff>(at)) << "damage";
      const Status started = h.TryStart();
      h.Stop();
      if (started) continue;
      ++refused;
      EXPECT_TRUE(started.error().message.contains(data) && started.error().message.contains(out_))
          << started.error().message;
    }
  }
  EXPECT_GT(refused, 0);
}

}  // namespace
}  // namespace shoal::meta
