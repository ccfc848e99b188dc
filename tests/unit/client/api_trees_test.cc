// Tests the library's public API: copying, removing and listing directory trees, finding the servers that store a file,
// and setting its number of copies and its ACLs.
#include <sys/xattr.h>

#include <cerrno>
#include <map>
#include <set>

#include "common/base/limits.h"
#include "tests/unit/client/api_fixture.h"

namespace shoal {
namespace {

class ApiTrees : public ApiTest {
 protected:
  static void Put(FileSystem& fs, const std::string& path, const std::string& text) {
    auto file = fs.Open(path, OpenOptions::Write());
    ASSERT_TRUE(file) << file.error().message;
    ASSERT_TRUE(file->Append(text));
    ASSERT_TRUE(file->Close());
  }
  static std::string Get(FileSystem& fs, const std::string& path) {
    auto file = fs.Open(path);
    EXPECT_TRUE(file) << path;
    std::string text(1 << 20, 0);
    if (file) text.resize(*file->Pread(text.data(), text.size(), 0));
    return text;
  }
  // Returns, by relative path, what a copy must preserve of each entry in the tree: type, mode, owner, mtime, and a
  // file's link count and content or a symlink's target.
  static std::map<std::string, std::string> Look(FileSystem& fs, const std::string& top,
                                                 const std::string& below = "") {
    std::map<std::string, std::string> all;
    const auto entries = fs.List(top + below);
    for (const ListEntry& entry : *entries) {
      const std::string path = below + "/" + entry.name;
      const FileInfo& info = entry.info;
      all[path] = std::to_string(static_cast<int>(info.type)) + " " + std::to_string(info.mode) + " " +
                  std::to_string(info.uid) + " " + std::to_string(info.modified.time_since_epoch().count());
      if (info.type == FileType::kRegular) all[path] += " " + std::to_string(info.links) + Get(fs, top + path);
      if (info.type == FileType::kSymlink) all[path] += " " + *fs.Readlink(top + path);
      if (info.type == FileType::kDirectory) all.merge(Look(fs, top, path));
    }
    return all;
  }
};

TEST_F(ApiTrees, NothingTakesThePlaceOfWhatItLeadsTo) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdirs("/same/d") && fs->Symlink("f", "/same/l") && fs->Symlink("d", "/same/ld"));
  Put(*fs, "/same/f", "bytes");
  EXPECT_FALSE(fs->CopyTree("/same/l", "/same/f"));
  EXPECT_FALSE(fs->CopyTree("/same/f", "/same/new/"));
  for (const char* path : {"/same/f/", "/same/ld/", "/same/d/.", "/same/d/.."})
    EXPECT_FALSE(fs->RemoveTree(path)) << path;
  EXPECT_EQ(Get(*fs, "/same/f"), "bytes");
  EXPECT_EQ(fs->List("/same")->size(), 4u);
}

TEST_F(ApiTrees, HolesOfAnyLengthAreCopiedAtOnce) {
  constexpr uint64_t kPiB = 1ull << 50;
  auto fs = Connect();
  OpenOptions both = OpenOptions::Write();
  both.read = true;
  auto file = fs->Open("/holes", both), range = fs->Open("/holes-range", both);
  ASSERT_TRUE(file && range && file->Pwrite("x", 1, kPiB) && file->Truncate(2 * kPiB));
  ASSERT_TRUE(fs->CopyTree("/holes", "/holes-tree"));
  EXPECT_EQ(file->CopyRange(0, *range, 0, 3 * kPiB).value_or(0), 2 * kPiB);
  for (const char* path : {"/holes-tree", "/holes-range"}) {
    auto copy = fs->Open(path);
    char byte = 0;
    ASSERT_TRUE(copy && copy->Pread(&byte, 1, kPiB));
    EXPECT_EQ(byte, 'x');
    EXPECT_EQ(copy->Size().value_or(0), 2 * kPiB);
  }
  EXPECT_FALSE(file->CopyRange(0, *file, 100 << 20, 200 << 20)) << "they overlap, though no 64 MiB of them do";
}

TEST_F(ApiTrees, AreCopiedWithAllAndRemoved) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdirs("/tree/a/b/c") && fs->Mkdirs("/tree/closed", 0700));
  for (int i = 0; i < 100; ++i) Put(*fs, "/tree/a/file" + std::to_string(i), "text " + std::to_string(i));
  Put(*fs, "/tree/a/b/private", "x");
  const FileTime then{std::chrono::nanoseconds(1234567890123456789)};
  ASSERT_TRUE(fs->Chmod("/tree/a/b/private", 0600) && fs->Chown("/tree/a/b/private", 1000, 1000));
  ASSERT_TRUE(fs->SetXattr("/tree/a/b/private", "user.k", "v"));
  ASSERT_TRUE(fs->Link("/tree/a/file1", "/tree/a/b/c/again") && fs->Symlink("../file2", "/tree/a/b/link"));
  for (const char* path : {"/tree/a/b/private", "/tree/a/b", "/tree/a", "/tree"})
    ASSERT_TRUE(fs->Utimens(path, std::nullopt, then));
  ASSERT_TRUE(fs->CopyTree("/tree", "/copy"));
  EXPECT_EQ(Look(*fs, "/copy"), Look(*fs, "/tree"));
  EXPECT_EQ(fs->Stat("/copy")->modified, then);
  EXPECT_EQ(*fs->GetXattr("/copy/a/b/private", "user.k"), "v");
  EXPECT_NE(fs->Stat("/copy/a/file1")->inode, fs->Stat("/tree/a/file1")->inode);
  EXPECT_EQ(fs->CopyTree("/tree", "/copy").error().number, EEXIST);
  EXPECT_EQ(fs->CopyTree("/tree", "/tree/a/b/tree").error().number, EINVAL);
  // CopyTree of a single file may replace an existing file, which stays readable until it is replaced.
  ASSERT_TRUE(fs->CopyTree("/tree/a/file3", "/copy/a/file4"));
  EXPECT_EQ(Get(*fs, "/copy/a/file4"), "text 3");
  EXPECT_EQ(fs->CopyTree("/tree/a/file3", "/tree/a/file3").error().number, EINVAL);

  ASSERT_TRUE(fs->RemoveTree("/copy"));
  EXPECT_EQ(fs->RemoveTree("/copy").error().number, ENOENT);
  EXPECT_EQ(*fs->Exists("/copy"), false);
  ASSERT_TRUE(fs->RemoveTree("/tree/a/b/private")) << "a file is a tree, too";
  ASSERT_TRUE(fs->RemoveTree("/tree"));
  EXPECT_EQ(fs->RemoveTree("/").error().number, EBUSY);
}

TEST_F(ApiTrees, OneWhosePathsFitInNoMessageIsRemoved) {
  auto fs = Connect();
  const std::string name = "/" + std::string(255, 'n');
  std::string levels;
  for (int i = 0; i < 10; ++i) levels += name;
  ASSERT_TRUE(fs->Mkdir("/deep"));
  // Deepen the tree from the top, by moving it below new directories, because the path to its bottom gets too long to
  // use.
  for (size_t length = 0; length < kMaxMessage * 9 / 8; length += levels.size() + name.size()) {
    ASSERT_TRUE(fs->Mkdirs("/above" + levels));
    ASSERT_TRUE(fs->Rename("/deep", "/above" + levels + name) && fs->Rename("/above", "/deep"));
  }
  const auto removed = fs->RemoveTree("/deep");
  ASSERT_TRUE(removed) << removed.error().message;
  EXPECT_EQ(*fs->Exists("/deep"), false);
}

TEST_F(ApiTrees, WhatMayNotBeRemovedOrCopiedIsTold) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdir("/shared", 0777) && fs->Chmod("/shared", 0777) && fs->Mkdirs("/shared/closed/x", 0700));
  Put(*fs, "/shared/secret", "x");
  ASSERT_TRUE(fs->Chmod("/shared/secret", 0600));
  Put(*fs, "/shared/open", "open");
  auto user = fs->Share({.uid = 12345, .gid = 12345});
  ASSERT_TRUE(user) << user.error().message;
  ASSERT_TRUE(fs->Mkdir("/target", 0777) && fs->Chmod("/target", 0777));
  const FsStatus copied = (*user)->CopyTree("/shared", "/target/copy");
  ASSERT_FALSE(copied);
  EXPECT_EQ(copied.error().number, EACCES);
  EXPECT_NE(copied.error().message.find("and 1 more"), std::string::npos) << copied.error().message;
  EXPECT_EQ(Get(**user, "/target/copy/open"), "open");
  const FsStatus removed = (*user)->RemoveTree("/shared");
  ASSERT_FALSE(removed);
  EXPECT_EQ(removed.error().number, EACCES);
  EXPECT_NE(removed.error().message.find("/shared/closed"), std::string::npos) << removed.error().message;
  EXPECT_EQ(fs->List("/shared")->size(), 1u) << "the rest is gone";
  ASSERT_TRUE(fs->RemoveTree("/shared") && fs->RemoveTree("/target"));
}

TEST_F(ApiTrees, ALargeDirectoryIsListedPartByPart) {
  constexpr size_t kFiles = 2500;
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdir("/large"));
  for (size_t i = 0; i < kFiles; ++i) ASSERT_TRUE(fs->Symlink("x", "/large/" + std::to_string(i)));
  auto directory = fs->OpenDirectory("/large");
  ASSERT_TRUE(directory);
  std::set<std::string> names;
  for (;;) {
    auto entry = directory->Next();
    ASSERT_TRUE(entry) << entry.error().message;
    if (!*entry) break;
    EXPECT_TRUE(names.insert((*entry)->name).second);
    if (names.size() == 1) {
      ASSERT_TRUE(fs->RemoveTree("/large"));  // so a later page of the listing is empty, which ends it
    }
  }
  EXPECT_GE(names.size(), 1000u);
  EXPECT_LT(names.size(), kFiles);
  EXPECT_EQ(directory->Next()->has_value(), false);
  EXPECT_EQ(fs->OpenDirectory("/large").error().number, ENOENT);
  EXPECT_EQ(Directory().Next().error().number, EBADF);
}

TEST_F(ApiTrees, TellWhereTheBytesAre) {
  constexpr uint64_t kChunk = 64 << 20;
  auto fs = Connect();
  auto file = fs->Open("/places", OpenOptions::ReadWrite());
  ASSERT_TRUE(file && file->Pwrite("begin", 0) && file->Pwrite("end", 2 * kChunk + 5));
  const auto found = fs->Locate("/places", 10);  // must also cover data that is not flushed yet
  ASSERT_TRUE(found) << found.error().message;
  ASSERT_EQ(found->size(), 3u);
  uint64_t at = 10;
  for (const FileLocation& location : *found) {
    EXPECT_EQ(location.offset, at);
    at += location.size;
    std::set<std::string> hosts;
    for (const FileServer& server : location.servers) {
      EXPECT_TRUE(hosts.insert(server.host).second);
      EXPECT_TRUE(server.host.starts_with("chunkserver-")) << server.host;
      EXPECT_TRUE(server.address.starts_with("127.0.0.1:")) << server.address;
    }
    EXPECT_EQ(hosts.size(), location.offset == kChunk ? 0u : 3u) << "a hole is nowhere";
  }
  EXPECT_EQ(at, 2 * kChunk + 8);
  EXPECT_EQ(fs->Locate("/places", kChunk - 1, 2)->size(), 2u);
  EXPECT_TRUE(fs->Locate("/places", 1ull << 40)->empty());
  EXPECT_EQ(fs->Locate("/").error().number, EISDIR);
  ASSERT_TRUE(file->Truncate(1ull << 40));
  const auto sparse = fs->Locate("/places");
  ASSERT_TRUE(sparse);
  EXPECT_LT(sparse->size(), 100u) << "a long hole is one range";
  EXPECT_EQ(sparse->back().offset + sparse->back().size, 1ull << 40);
}

TEST_F(ApiTrees, EachFileHasItsNumberOfCopies) {
  auto fs = Connect();
  Put(*fs, "/twice", "x");
  ASSERT_TRUE(fs->SetCopies("/twice", 2));
  EXPECT_EQ(fs->Stat("/twice")->copies, 2u);
  EXPECT_EQ(fs->SetCopies("/twice", 0).error().number, EINVAL);
  auto user = fs->Share({.uid = 12345, .gid = 12345});
  EXPECT_EQ((*user)->SetCopies("/twice", 1).error().number, EPERM);
  EXPECT_EQ(fs->Stat("/twice")->copies, 2u);
}

TEST_F(ApiTrees, AclsAreText) {
  auto fs = Connect();
  Put(*fs, "/acl", "for some");
  ASSERT_TRUE(fs->Chmod("/acl", 0640));
  EXPECT_EQ(*fs->GetAcl("/acl"), "user::rw-\ngroup::r--\nother::---\n");
  auto user = fs->Share({.uid = 12345, .gid = 12345});
  EXPECT_EQ((*user)->Open("/acl").error().number, EACCES);
  ASSERT_TRUE(fs->SetAcl("/acl", "other::---, mask::r,user:12345:rw-\ngroup::r--,user::rw"));
  EXPECT_EQ(*fs->GetAcl("/acl"), "user::rw-\nuser:12345:rw-\ngroup::r--\nmask::r--\nother::---\n");
  EXPECT_EQ(Get(**user, "/acl"), "for some");
  for (const char* wrong : {"user", "user:x:r", "user::r8x", "all::r", "mask:1:r"}) {
    const FsStatus refused = fs->SetAcl("/acl", wrong);
    ASSERT_FALSE(refused) << wrong;
    EXPECT_EQ(refused.error().number, EINVAL);
    EXPECT_NE(refused.error().message.find(wrong), std::string::npos) << refused.error().message;
  }
  EXPECT_EQ(fs->SetAcl("/acl", "user::rw").error().number, EINVAL) << "not all of it";
  ASSERT_TRUE(fs->SetAcl("/acl", ""));
  EXPECT_EQ((*user)->Open("/acl").error().number, EACCES);
  ASSERT_TRUE(fs->Mkdir("/acls"));
  EXPECT_EQ(*fs->GetAcl("/acls", true), "");
  ASSERT_TRUE(fs->SetAcl("/acls", "user::rwx,group::r-x,group:7:rwx,mask::rwx,other::---", true));
  Put(*fs, "/acls/new", "x");
  EXPECT_NE(fs->GetAcl("/acls/new")->find("group:7:rwx"), std::string::npos);
  EXPECT_TRUE(fs->SetXattr("/acl", "user.a", "1", XATTR_CREATE));
  EXPECT_EQ(fs->SetXattr("/acl", "user.a", "1", XATTR_CREATE).error().number, EEXIST);
  EXPECT_EQ(fs->SetXattr("/acl", "user.b", "1", XATTR_REPLACE).error().number, ENODATA);
}

}  // namespace
}  // namespace shoal
