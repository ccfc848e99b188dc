// Tests that a mirror makes its target equal to the source, and sends only what has changed.
#include <linux/falloc.h>

#include "tests/support/relay.h"
#include "tests/support/seed.h"
#include "tests/unit/client/mirror_fixture.h"

namespace shoal::test {
namespace {

// Attempts one random change to the tree. Uses only five names per directory, so that changes often hit the same files.
// Many attempts fail, which is ignored.
void ChangeMirroredTree(FileSystem& fs, std::mt19937_64& random) {
  const auto pick = [&] {
    std::string path;
    for (;;) {
      path += fmt::format("/{}", random() % 5);
      const auto info = fs.Lstat(path);
      if (!info || info->type != FileType::kDirectory || random() % 4 == 0) return path;
    }
  };
  const std::string path = pick(), other = pick();
  const uint64_t offset = (random() % 8 == 0 ? kChunkSize - 9000 : 0) + random() % 3 * (random() % 100'000);
  const uint64_t length = 1 + random() % 20'000;
  const auto id = static_cast<uint32_t>(random() % 3);
  switch (const uint64_t kind = random() % 22) {
    case 0:
    case 1:
    case 2: return void((void(fs.Unlink(path)), fs.Mkdir(path)));
    case 3:
    case 4: return void(fs.Rename(path, other));
    case 5: return void(fs.Rename(path, "/swap") && fs.Rename(other, path) && fs.Rename("/swap", other));
    case 6:
    case 7:
    case 8: return void(fs.Link(path, other));
    case 9: return void(fs.RemoveTree(id == 0 ? "/swap" : path));
    case 10: return void(fs.Symlink(fmt::format("nowhere/{}", id), path));
    case 11: return void(fs.Chown(path, id, id) && fs.Chmod(path, length & 07777));
    case 12:
      return void(id ? fs.SetXattr(path, id == 1 ? "user.a" : "trusted.b", other) : fs.RemoveXattr(path, "user.a"));
    case 13: return void(fs.SetAcl(path, id ? "user::rwx,user:7:r--,group::r--,mask::r--,other::---" : "", length % 2));
    case 14: return void(fs.Truncate(path, offset));
    case 15: return void(fs.Exists(other) == false && fs.CopyTree(path, other));
    default:
      auto file = fs.Open(path, OpenOptions::ReadWrite());
      if (!file) return;
      if (kind == 16) Surely(file->Fallocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length));
      else Surely(file->Pwrite(std::string(length, static_cast<char>(random() % 8)), offset));
  }
}

TEST_F(MirrorTest, RandomTreesArriveThoughRoundsAreInterrupted) {
  std::mt19937_64 random(TestSeed());
  for (int round = 0; round < 10 && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    for (uint64_t left = random() % 3;; --left) {
      for (uint64_t n = random() % 2 ? 3 : 40; n > 0; --n) ChangeMirroredTree(*from_.fs, random);
      if (left == 0) break;
      const uint64_t tenths = random() % 11;
      const auto result =
          Try(false, [&] { return work_->planned > 0 && work_->files * 10 >= work_->planned * tenths; });
      ASSERT_TRUE(result || result.error().code == ErrorCode::kCancelled) << result.error().message;
      ASSERT_TRUE(round == 0 || !to_.Snapshots().empty());
      for (const std::string& name : to_.Snapshots()) ExpectSame(from_.Read(name), to_.Read(name));
    }
    const std::vector<std::string> only{Mirror().snapshot};
    EXPECT_EQ(from_.Snapshots(), only);
    EXPECT_EQ(to_.Snapshots(), only);
  }
}

TEST_F(MirrorTest, SendsOnlyWhatHasChanged) {
  FileSystem& fs = *from_.fs;
  Surely(fs.Mkdirs("a/b"));
  from_.Put("a/b/file", std::string(2 << 20, 'x'), kChunkSize - (1 << 20));
  from_.Put("a/sparse", "end", 1ull << 50);
  EXPECT_EQ(Mirror().bytes, (2u << 20) + 3);
  EXPECT_EQ(Mirror().files, 0u);
  EXPECT_LE(work_->compared, 1u);

  const FileTime time = Surely(fs.Stat("a/b/file")).modified;
  from_.Put("a/b/file", "y", kChunkSize + 5000);
  Surely(fs.Utimens("a/b/file", time, time));
  EXPECT_EQ(Mirror().bytes, kBlockSize);
  Surely(fs.Rename("a", "c"));
  EXPECT_EQ(Mirror().bytes, 0u);
  Surely(fs.Chmod("c/b/file", 04711));
  Surely(fs.Link("c/b/file", "link"));
  EXPECT_EQ(Mirror().bytes, 0u);
  Surely(fs.Rename("c/sparse", "moved"));
  from_.Put("moved", "z");
  EXPECT_EQ(Mirror().bytes, kBlockSize);
}

TEST_F(MirrorTest, KeepsALinkBetweenARenamedAndAnUnchangedDirectory) {
  Surely(from_.fs->Mkdir("stays"));
  Surely(from_.fs->Mkdir("moves"));
  from_.Put("stays/file", "one");
  Surely(from_.fs->Link("stays/file", "moves/file"));
  Mirror();
  Surely(from_.fs->Rename("moves", "moved"));
  EXPECT_EQ(Mirror().bytes, 0u);
}

TEST_F(MirrorTest, KeepsDevicesAndOddNames) {
  api_internal::Shared& source = *from_.place.shared;
  const InodeId top(Surely(from_.fs->Stat("/")).inode);
  Surely(source.Run(source.engine->Mknod(source.cred, top, "device", S_IFCHR | 0640, 259)));
  Surely(source.Run(source.engine->Mknod(source.cred, top, "pipe", S_IFIFO | 0600, 0)));
  from_.Put(std::string(254, '\xff') + "\n", "odd");
  Mirror();
  api_internal::Shared& target = *to_.place.shared;
  EXPECT_EQ(Surely(target.Run(target.Walk(to_.place.path + "/device", false))).rdev, 259u);
}

TEST_F(MirrorTest, AnOwnerNeedsNoRootForReadOnlyDirectories) {
  from_ = NewTree(cluster_->meta_address(), 1000);
  to_ = NewTree(other_->meta_address(), 1000);
  Surely(from_.fs->Mkdir("d"));
  for (const std::string name : {"d/one", "d/two"}) {
    Surely(from_.fs->Chmod("d", 0755));
    from_.Put(name, name);
    for (const std::string& path : {name, std::string("d")}) {
      Surely(from_.fs->SetXattr(path, "user.a", name));
      Surely(from_.fs->Chmod(path, 0555));
    }
    Mirror();
  }
}

TEST_F(MirrorTest, ResumesInsideAFile) {
  constexpr uint64_t kSize = 40 << 20;
  from_.Put("file", std::string(kSize, 'x'));
  (void)Try(false, [&] { return work_->bytes > 0; });
  const uint64_t first = work_->bytes;
  EXPECT_EQ(first + Mirror().bytes, kSize);
}

TEST_F(MirrorTest, FindsWrongBytesBehindTheRightSizeAndTime) {
  for (const size_t size : {100, 300'001}) {
    from_.Put("file", std::string(size, 'x'));
    // Delete the target's snapshot, as if the mirror round had not finished.
    Surely(to_.fs->DeleteSnapshot("/", Mirror().snapshot));
    const FileTime time = Surely(to_.fs->Stat("file")).modified;
    to_.Put("file", "y", size / 2);
    Surely(to_.fs->Utimens("file", time, time));
    EXPECT_LE(ExpectKeptByOverwrite().bytes, kBlockSize);
  }
}

TEST_F(MirrorTest, HasManyFilesInFlight) {
  Relay far(other_->meta_address().port);
  MirroredTree to = NewTree(far.address());
  for (int i = 0; i < 400; ++i) from_.Put(std::to_string(i), "small");
  far.Delay(25ms);
  const SteadyTime began = Now();
  EXPECT_EQ(Surely(from_.fs->Mirror("/", *to.fs, "new")).bytes, 2000u);
  TIMED(EXPECT_LT(Now() - began, 400 * 50ms * kSlowness));
}

}  // namespace
}  // namespace shoal::test
