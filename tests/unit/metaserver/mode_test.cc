#include "metaserver/sessions/mode.h"

#include "tests/support/eventually.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kMiB = 1 << 20;

class ModeTest : public ::testing::Test {
 protected:
  pb::SetModeResponse Set(pb::FileSystemMode mode, const std::string& reason = "") {
    pb::SetModeRequest request;
    request.set_mode(mode);
    request.set_reason(reason);
    auto answer = h.Call<pb::SetModeResponse>(pb::SET_MODE, request);
    CHECK(answer.has_value());
    return *answer;
  }
  pb::SetModeResponse Ask() { return Set(pb::MODE_UNSPECIFIED); }
  // Of a disk of 8 GiB, which has a reserve of 512 MiB.
  void Free(uint64_t bytes) {
    h.loop().Sync([&] { h.parts().mode.SpaceIs({8192 * kMiB, bytes, 1}); });
  }
  Harness h;
  Names fs{h};
};

TEST_F(ModeTest, ReadOnlyRefusesWhatChangesAndServesTheRest) {
  h.Start();
  uint64_t file = fs.Create(kRoot, "file")->inode();
  uint64_t dir = fs.Mkdir(kRoot, "dir")->inode();
  EXPECT_EQ(Ask().mode(), pb::MODE_NORMAL);
  pb::SetModeResponse now = Set(pb::MODE_READ_ONLY, "the disks are moved");
  EXPECT_EQ(now.mode(), pb::MODE_READ_ONLY);
  EXPECT_TRUE(now.by_operator());
  EXPECT_FALSE(now.disk_full());

  EXPECT_EQ(CodeOf(fs.Create(kRoot, "new")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Mkdir(kRoot, "new")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Symlink(kRoot, "new", "file")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Link(file, kRoot, "new")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Unlink(kRoot, "file")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Rmdir(kRoot, "dir")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Rename(kRoot, "file", dir, "new")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Chmod(file, 0600)), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Truncate(file, 0)), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.SetXattr(file, "user.a", "b")), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Open(file, O_WRONLY)), ErrorCode::kReadOnly);
  EXPECT_EQ(CodeOf(fs.Open(file, O_RDONLY | O_TRUNC)), ErrorCode::kReadOnly);
  Result<pb::Attr> refused = fs.Chmod(file, 0600);
  EXPECT_NE(refused.error().message.find("the disks are moved"), std::string::npos) << refused.error().message;
  EXPECT_EQ(refused.error().reason, ErrorReason::kSetByOperator);

  // As on any read-only file system, the nearer reason comes first, and what would change nothing is done.
  EXPECT_EQ(CodeOf(fs.Mkdir(kRoot, "dir")), ErrorCode::kExists);
  EXPECT_EQ(CodeOf(fs.Unlink(kRoot, "nothing")), ErrorCode::kNotFound);
  EXPECT_TRUE(fs.CreateFile(kRoot, "dir").error().code == ErrorCode::kIsDirectory);

  EXPECT_TRUE(fs.Open(file, O_RDONLY));
  EXPECT_TRUE(fs.Lookup(kRoot, "file"));
  EXPECT_EQ(fs.List(kRoot).size(), 2u);
  EXPECT_NE(h.OpenSession("another"), 0u);

  h.CrashAndRestart();
  EXPECT_EQ(Ask().mode(), pb::MODE_READ_ONLY) << "it is kept";
  EXPECT_EQ(CodeOf(fs.Create(kRoot, "new")), ErrorCode::kReadOnly);
  EXPECT_EQ(Set(pb::MODE_NORMAL).mode(), pb::MODE_NORMAL);
  EXPECT_TRUE(fs.Create(kRoot, "new"));
}

TEST_F(ModeTest, ADiskNearlyFull) {
  h.Start();
  // Its own looks at the disk would undo what is told here: no more begin, and the first is awaited.
  h.loop().Sync([&] { h.parts().mode.Interrupt(); });
  ASSERT_TRUE(test::Eventually([&] { return h.metrics().gauge("shoal_metaserver_disk_free_bytes", "").value() > 0; }));
  uint64_t file = fs.Create(kRoot, "a")->inode();
  for (const char* name : {"b", "c"}) ASSERT_TRUE(fs.Create(kRoot, name));
  Free(513 * kMiB);
  EXPECT_EQ(Ask().mode(), pb::MODE_NORMAL);
  Free(511 * kMiB);
  pb::SetModeResponse now = Ask();
  EXPECT_EQ(now.mode(), pb::MODE_READ_ONLY);
  EXPECT_TRUE(now.disk_full());
  EXPECT_FALSE(now.by_operator());
  h.loop().Sync([&] { EXPECT_FALSE(h.parts().mode.Health()); });
  EXPECT_EQ(CodeOf(fs.Create(kRoot, "new")), ErrorCode::kReadOnly);
  EXPECT_TRUE(fs.Unlink(kRoot, "a")) << "deleting gives space back";
  Free(255 * kMiB);
  EXPECT_EQ(CodeOf(fs.Unlink(kRoot, "b")), ErrorCode::kReadOnly) << "half of the reserve is for what must be written";
  std::function<Status(View&)> own = [](View& view) -> Status {
    view.Put<pb::OrphanRecord>(OrphanKey(InodeId(99)));
    return {};
  };
  EXPECT_TRUE(h.Execute(own));
  Free(100 * kMiB);
  EXPECT_EQ(CodeOf(h.Execute(own)), ErrorCode::kReadOnly) << "LevelDB must not meet a full disk";
  EXPECT_TRUE(fs.Lookup(kRoot, "b"));
  EXPECT_EQ(CodeOf(fs.Stat(file)), ErrorCode::kStale);
  Free(600 * kMiB);
  EXPECT_EQ(Ask().mode(), pb::MODE_READ_ONLY) << "it does not flap";
  Free(641 * kMiB);
  EXPECT_EQ(Ask().mode(), pb::MODE_NORMAL);
  EXPECT_TRUE(fs.Create(kRoot, "new"));
}

}  // namespace
}  // namespace shoal::meta
