// Tests which sources and targets a mirror refuses, and how it continues after an error or interference.
#include "client/mirror/mirror_history.h"
#include "common/cluster/file_flags.h"
#include "tests/unit/client/late_writer.h"
#include "tests/unit/client/mirror_fixture.h"

namespace shoal::test {
namespace {

TEST_F(MirrorTest, RefusesATargetThatIsNotEmpty) {
  to_.Put("precious", "data");
  ExpectRefused(ErrorCode::kNotEmpty, "is not empty");
  EXPECT_EQ(from_.fs->Mirror("/", *to_.fs, "/").error().number, ENOTEMPTY);
  EXPECT_EQ(from_.fs->Mirror("/", *to_.fs, "precious").error().number, ENOTDIR);
  EXPECT_EQ(from_.fs->Mirror("missing", *to_.fs, "new").error().number, ENOENT);
  EXPECT_EQ(to_.fs->Exists("new"), false);
  ExpectKeptByOverwrite();
}

TEST_F(MirrorTest, RefusesDirectoriesInsideEachOther) {
  FileSystem& fs = *from_.fs;
  Surely(fs.Mkdirs("a/b"));
  const std::string snapshot = ".snapshots/" + Mirror().snapshot;
  for (const char* target : {"a", "a/b", "a/b/new", "/"}) EXPECT_EQ(fs.Mirror("a", fs, target).error().number, EINVAL);
  for (const char* target : {"a/b", "new"}) EXPECT_EQ(fs.Mirror("a", *to_.fs, target).error().number, EINVAL);
  EXPECT_EQ(fs.Mirror(snapshot, fs, "c").error().number, EINVAL);
  EXPECT_EQ(Mirror().files, 0u);
  Surely(fs.Mirror("a", fs, "beside"));
}

TEST_F(MirrorTest, RefusesSwappedArgumentsButFailsBack) {
  from_.Put("large", std::string(1 << 20, 'x'));
  Mirror();
  from_.Put("never mirrored", "old site");
  to_.Put("new", "12345");
  std::swap(from_, to_);
  ExpectRefused(ErrorCode::kNotEmpty, "is the source of");
  EXPECT_EQ(ExpectKeptByOverwrite().bytes, 5u);
  std::swap(from_, to_);
  ExpectRefused(ErrorCode::kNotEmpty, "is the source of");
  EXPECT_EQ(Mirror(true).files, 0u);
  EXPECT_EQ(to_.Snapshots().size(), 1u);
  Mirror();
}

TEST_F(MirrorTest, RefusesASecondSource) {
  from_.Put("file", "first");
  Mirror();
  MirroredTree first = std::exchange(from_, NewTree(cluster_->meta_address()));
  ExpectRefused(ErrorCode::kNotEmpty, "copy of another directory");
  EXPECT_EQ(Surely(MirroredUntil(&from_.place, to_.place)), 0);
  ExpectKeptByOverwrite();
  from_ = std::move(first);
  ExpectRefused(ErrorCode::kNotEmpty, "copy of another directory");
}

TEST_F(MirrorTest, LeavesTheSnapshotsOfUsersAndOtherTargets) {
  MirroredTree second = NewTree(other_->meta_address());
  for (const MirroredTree* tree : {&from_, &to_}) Surely(tree->fs->CreateSnapshot("/", "mirror-mine"));
  for (int i = 0; i < 4; ++i) {
    from_.Put(std::to_string(i), "x");
    EXPECT_EQ(Mirror().bytes, i == 0 ? 1u : 2u);
    std::swap(to_, second);
  }
  EXPECT_EQ(from_.Snapshots().size(), 3u);
  EXPECT_EQ(to_.Snapshots().front(), "mirror-mine");
}

TEST_F(MirrorTest, RefusesWhileAnotherHasTheTarget) {
  api_internal::Shared& other = *to_.place.shared;
  const InodeId top(Surely(to_.fs->Stat("/")).inode);
  const LockRange all{.exclusive = true};
  Surely(other.Run(other.engine->SetLock(other.cred, top, 1000, true, all, 0)));
  ExpectRefused(ErrorCode::kBusy, "another mirror");
}

TEST_F(MirrorTest, NoticesWhatOthersDoToTheTarget) {
  Surely(from_.fs->Mkdirs("a/b"));
  from_.Put("a/b/file", "data");
  Mirror();
  FileSystem& fs = *to_.fs;
  const FileTime time = Surely(fs.Stat("a/b/file")).modified;
  const std::function<void()> changes[] = {
      [&] { to_.Put("a/b/new", "x"); },
      [&] { to_.Put("a/b/file", "x"), Surely(fs.Utimens("a/b/file", time, time)); },
      [&] { Surely(fs.SetXattr("a/b/file", "user.a", "x")); },
      [&] { Surely(fs.Mkdir("a/b/new")); },
      [&] { Surely(fs.Chmod("a/b", 0700)); },
      [&] { Surely(fs.Remove("a/b/file")); },
  };
  for (const auto& change : changes) {
    change();
    ExpectRefused(ErrorCode::kStale, "changed " + to_.place.path + "/a/b");
    ExpectKeptByOverwrite();
  }
  to_.Put("a/b/file", "x");
  Surely(fs.Restore("/", from_.Snapshots().back()));
  EXPECT_EQ(Mirror().bytes, 0u);
}

TEST_F(MirrorTest, NoticesOthersAfterAnUnfinishedRound) {
  Mirror();
  Surely(to_.fs->SetQuota("/", 1000, std::nullopt));
  from_.Put("small", "arrives");
  from_.Put("large", std::string(2000, 'x'));
  ASSERT_FALSE(Try());
  to_.Put("small", "written at the second site");
  ExpectRefused(ErrorCode::kStale, "/small");
}

TEST_F(MirrorTest, NeverOverwritesWhatIsWrittenDuringARound) {
  from_.Put("file", "old");
  Mirror();
  from_.Put("file", std::string(16 << 20, 'x'));
  std::once_flag once;
  // Write to the target while blocking the event loop of the source's client, so that the mirror round can't read any
  // more source data meanwhile.
  const auto write = [&] { from_.place.shared->link->loop.Sync([&] { to_.Put("file", "precious", 1 << 30); }); };
  (void)Try(false, [&] { return work_->planned > 0 && (std::call_once(once, write), false); });
  std::call_once(once, write);
  for (const std::string& name : to_.Snapshots()) ExpectSame(from_.Read(name), to_.Read(name));
  ExpectRefused(ErrorCode::kStale, "/file");
}

TEST_F(MirrorTest, KeepsWhatIsWrittenAtTheLastMoment) {
  for (int i = 0; i < 100; ++i) from_.Put(std::to_string(i), "old");
  Mirror();
  for (int i = 0; i < 100; ++i) from_.Put(std::to_string(i), "new");
  LateWriter writer(*to_.fs, "/");
  const bool done = Try().has_value();
  EXPECT_EQ(done, writer.ExpectNothingLost() == 0);
}

TEST_F(MirrorTest, AFileThatOutgrowsTheQuotaKeepsItsOldVersion) {
  Surely(to_.fs->SetQuota("/", 10, std::nullopt));
  from_.Put("file", "old");
  Mirror();
  const std::string old = to_.Data("file");
  from_.Put("file", "far too long");
  EXPECT_EQ(Try().error().code, ErrorCode::kQuota);
  EXPECT_EQ(to_.Data("file"), old);
}

TEST_F(MirrorTest, GoesOnWithoutTheTargetsSnapshot) {
  from_.Put("stays", "data");
  from_.Put("goes", "data");
  Surely(to_.fs->DeleteSnapshot("/", Mirror().snapshot));
  Surely(from_.fs->Remove("goes"));
  EXPECT_EQ(Mirror().bytes, 0u);
  EXPECT_EQ(from_.Snapshots().size(), 1u);
}

// A source restored from a backup also lacks the last mirrored snapshot. The target may then have the newer data, so
// the mirror must not overwrite it unasked.
TEST_F(MirrorTest, RefusesASourceThatHasLostItsSnapshot) {
  from_.Put("stays", "data");
  from_.Put("goes", "data");
  const std::string name = Mirror().snapshot;
  Surely(from_.fs->DeleteSnapshot("/", name));
  Surely(from_.fs->Remove("goes"));
  ExpectRefused(ErrorCode::kStale, "has lost the snapshot " + name);
  EXPECT_EQ(ExpectKeptByOverwrite().bytes, 0u);
  EXPECT_EQ(to_.Snapshots().front(), "kept-" + name);
}

TEST_F(MirrorTest, NeedsNoMoreQuotaThanTheSource) {
  Surely(to_.fs->SetQuota("/", 2 << 20, 2));
  for (const char* name : {"a", "b"}) from_.Put(name, std::string(1 << 20, 'x'));
  Mirror();
  for (const char* name : {"a", "b"}) from_.Put(name, "y");
  const MirrorResult last = Mirror();
  EXPECT_EQ(last.bytes, 2 * kBlockSize);

  from_.Put("c", "too much");
  for (int i = 0; i < 3; ++i) EXPECT_EQ(from_.fs->Mirror("/", *to_.fs, "/").error().number, EDQUOT);
  EXPECT_EQ(from_.Snapshots().size(), 2u);
  ExpectSame(from_.Read(last.snapshot), to_.Read(last.snapshot));
  Surely(from_.fs->Remove("a"));
  Mirror();
}

TEST_F(MirrorTest, LeavesOutWhatItMayNotRead) {
  from_ = NewTree(cluster_->meta_address(), 1000);
  to_ = NewTree(other_->meta_address(), 1000);
  Surely(from_.fs->Mkdir("closed"));
  from_.Put("closed/kept", "old");
  Mirror();
  from_.Put("secret", "x");
  from_.Put("plain", "arrives");
  for (const char* name : {"closed", "secret"}) Surely(from_.fs->Chmod(name, 0));
  const Error error = Try().error();
  EXPECT_EQ(error.code, ErrorCode::kIo);
  for (const char* name : {"/closed", "/secret"})
    EXPECT_TRUE(error.message.contains(from_.place.path + name)) << error.message;
  EXPECT_EQ(to_.Data("plain"), from_.Data("plain"));
  EXPECT_EQ(to_.fs->Exists("closed/kept"), true);
  for (const char* name : {"closed", "secret"}) Surely(from_.fs->Chmod(name, 0700));
  Mirror();
  EXPECT_EQ(to_.Snapshots().size(), 1u);
}

TEST_F(MirrorTest, RefusesAnImmutableFileBeforeItRemovesAnything) {
  for (const char* name : {"goes", "changes"}) from_.Put(name, "old");
  Mirror();
  Surely(to_.fs->SetXattr("changes", kFlagsXattr, FlagsValue(FS_IMMUTABLE_FL)));
  Surely(from_.fs->Remove("goes"));
  from_.Put("changes", "new");
  ExpectRefused(ErrorCode::kStale, "/changes has to change");
}

TEST(MirrorCopies, StayForATimeAfterTheyAreReplaced) {
  using api_internal::mirror::Snapshot;
  const auto at = [](uint64_t hour, bool incomplete = false) {
    return Snapshot{.number = hour, .created_ns = Duration(1h * hour).count(), .incomplete = incomplete};
  };
  const auto expired = [](const std::vector<Snapshot>& all, Duration keep) {
    return api_internal::mirror::ExpiredCopies(all, all.back().created_ns, keep);
  };
  using Numbers = std::vector<uint64_t>;
  EXPECT_EQ(expired({at(1), at(2), at(500)}, 24h), Numbers{1});
  EXPECT_EQ(expired({at(1), at(2, true), at(3, true), at(500, true)}, 24h), Numbers{2});
  std::vector<Snapshot> many;
  for (uint64_t i = 1; i <= 1000; ++i) many.push_back(at(10 * i));
  many.insert(many.begin() + 7, at(71));
  many[6] = at(68);
  EXPECT_EQ(expired(many, 100'000h), Numbers{68});
}

}  // namespace
}  // namespace shoal::test
