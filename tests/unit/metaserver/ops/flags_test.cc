// Tests that the immutable and append-only flags (chattr +i and +a) forbid the same operations as on a local file
// system.
#include <fcntl.h>

#include "common/cluster/file_flags.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

class FlagsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    h.Start();
    directory = root.Mkdir(kRoot, "d")->inode();
    file = root.Create(directory, "f")->inode();
    ASSERT_TRUE(root.Create(directory, "other"));
  }
  ErrorCode Set(uint64_t inode, uint32_t flags) {
    const ErrorCode code = CodeOf(root.SetXattr(inode, std::string(kFlagsXattr), FlagsValue(flags)));
    h.DropCache();
    return code;
  }
  ErrorCode Touch() {
    pb::SetAttrRequest now;
    now.set_inode(file);
    now.set_atime_now(true);
    now.set_mtime_now(true);
    return CodeOf(root.SetAttr(now));
  }
  Harness h;
  Names root{h, 0}, alice{h, 1000};
  uint64_t directory = 0, file = 0;
};

TEST_F(FlagsTest, AnImmutableFileStaysAsItIs) {
  ASSERT_EQ(Set(file, FS_IMMUTABLE_FL), ErrorCode::kOk);
  EXPECT_EQ(*root.GetXattr(file, std::string(kFlagsXattr)), FlagsValue(FS_IMMUTABLE_FL));
  EXPECT_FALSE(root.Stat(file)->no_xattrs()) << "clients do nothing to it without asking";
  EXPECT_TRUE(root.Open(file, O_RDONLY));
  const ErrorCode refused[] = {CodeOf(root.Open(file, O_RDWR)),
                               CodeOf(root.Open(file, O_WRONLY | O_APPEND)),
                               CodeOf(root.CreateFile(directory, "f", 0644, true)),
                               CodeOf(root.Chmod(file, 0600)),
                               CodeOf(root.Chown(file, 5, 5)),
                               CodeOf(root.Truncate(file, 0)),
                               Touch(),
                               CodeOf(root.SetXattr(file, "user.a", "1")),
                               CodeOf(root.Link(file, directory, "link")),
                               CodeOf(root.Unlink(directory, "f")),
                               CodeOf(root.Rename(directory, "f", directory, "g")),
                               CodeOf(root.Rename(directory, "other", directory, "f"))};
  for (size_t i = 0; i < std::size(refused); ++i) EXPECT_EQ(refused[i], ErrorCode::kNotPermitted) << i;
  ASSERT_EQ(Set(file, 0), ErrorCode::kOk);
  EXPECT_TRUE(root.Stat(file)->no_xattrs());
  EXPECT_TRUE(root.Unlink(directory, "f"));
}

TEST_F(FlagsTest, AnAppendOnlyFileOnlyGrows) {
  ASSERT_EQ(Set(file, FS_APPEND_FL), ErrorCode::kOk);
  EXPECT_TRUE(root.Open(file, O_WRONLY | O_APPEND));
  EXPECT_EQ(Touch(), ErrorCode::kOk);
  for (uint32_t flags : {O_WRONLY, O_RDWR, O_WRONLY | O_APPEND | O_TRUNC})
    EXPECT_EQ(CodeOf(root.Open(file, flags)), ErrorCode::kNotPermitted) << flags;
  EXPECT_EQ(CodeOf(root.Truncate(file, 0)), ErrorCode::kNotPermitted);
  EXPECT_EQ(CodeOf(root.Chmod(file, 0600)), ErrorCode::kNotPermitted);
  EXPECT_EQ(CodeOf(root.Unlink(directory, "f")), ErrorCode::kNotPermitted);
}

TEST_F(FlagsTest, OfADirectoryAreAboutItsNames) {
  ASSERT_EQ(Set(directory, FS_APPEND_FL), ErrorCode::kOk);
  EXPECT_TRUE(root.Create(directory, "new"));
  EXPECT_EQ(CodeOf(root.Unlink(directory, "f")), ErrorCode::kNotPermitted);
  EXPECT_EQ(CodeOf(root.Rename(directory, "f", kRoot, "f")), ErrorCode::kNotPermitted);
  ASSERT_EQ(Set(directory, FS_IMMUTABLE_FL), ErrorCode::kOk);
  EXPECT_EQ(CodeOf(root.Create(directory, "newer")), ErrorCode::kNotPermitted);
  EXPECT_EQ(CodeOf(root.Unlink(directory, "f")), ErrorCode::kNotPermitted);
  EXPECT_TRUE(root.Open(file, O_RDWR)) << "the files in it can be written";
}

TEST_F(FlagsTest, AreForTheSuperuser) {
  ASSERT_TRUE(root.Chown(file, 1000, 1000));
  const std::string name(kFlagsXattr);
  EXPECT_EQ(CodeOf(alice.SetXattr(file, name, FlagsValue(FS_IMMUTABLE_FL))), ErrorCode::kNotPermitted);
  EXPECT_TRUE(alice.SetXattr(file, name, FlagsValue(0)));
  EXPECT_EQ(Set(file, FS_NOCOW_FL), ErrorCode::kNotSupported);
  ASSERT_EQ(Set(file, FS_APPEND_FL), ErrorCode::kOk);
  pb::ListXattrRequest list;
  list.set_inode(file);
  EXPECT_EQ(root.Do<pb::ListXattrResponse>(pb::LIST_XATTR, list)->names_size(), 0) << "it is no attribute to programs";
}

}  // namespace
}  // namespace shoal::meta
