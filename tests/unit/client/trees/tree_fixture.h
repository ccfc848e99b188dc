// TreeTest: a fixture that builds random directory trees and compares them, for the tests of clones, undelete, diff,
// restore and undo.
#pragma once

#include <map>
#include <random>
#include <set>

#include "common/base/limits.h"
#include "tests/support/relay.h"
#include "tests/support/seed.h"
#include "tests/unit/client/api_fixture.h"

namespace shoal {

// Gives each test its own root directory in the shared cluster, with a subdirectory /t that everybody may write.
class TreeTest : public ApiTest {
 protected:
  struct Seen {
    FileType type;
    std::string state;  // the attributes and content whose change a diff reports as a modification
    std::string rest;   // the inode's first path, which shows hard links; for a directory also its mtime
    bool operator==(const Seen&) const = default;
    friend void PrintTo(const Seen& seen, std::ostream* out) {
      *out << testing::PrintToString(seen.state) << seen.rest;
    }
  };
  using Tree = std::map<std::string, Seen>;  // keyed by path below the top: "" for the top itself, "/a", "/a/b"
  using Lines = std::multiset<std::string>;

  void SetUp() override {
    root_ = testing::UnitTest::GetInstance()->current_test_info()->name();
    auto all = Connect({.uid = 0, .gid = 0});
    ASSERT_TRUE(all->Mkdirs(root_ + "/t") && all->Chmod(root_ + "/t", 0777));
    fs_ = std::move(*all->Share({.root = root_}));
  }
  std::unique_ptr<FileSystem> As(uint32_t user) { return Connect({.root = root_, .uid = user, .gid = user}); }
  // Returns a client whose messages to and from the metaserver are delayed by 5 ms, so that other clients can act
  // between its requests. Call it at most once per test.
  std::unique_ptr<FileSystem> Distant() {
    relay_.emplace(cluster_->meta_address().port).Delay(5ms);
    return Connect({.meta = {relay_->address().ToString()}, .root = root_, .uid = 0, .gid = 0});
  }

  template <typename T>
  static testing::AssertionResult Ok(const FsResult<T>& result) {
    if (result) return testing::AssertionSuccess();
    return testing::AssertionFailure() << result.error().code << ": " << result.error().message;
  }
  template <typename T>
  static int Errno(const FsResult<T>& result) {
    return result ? 0 : result.error().number;
  }
  static FileTime Time() { return std::chrono::system_clock::now(); }

  static bool Put(FileSystem& fs, const std::string& path, const std::string& text, uint64_t offset = 0) {
    auto file = fs.Open(path, {.write = true, .create = true, .truncate = offset == 0, .mode = 0666});
    return file && file->Pwrite(text, offset) && file->Close();
  }
  bool Put(const std::string& path, const std::string& text, uint64_t offset = 0) {
    return Put(*fs_, path, text, offset);
  }
  std::string Get(const std::string& path, uint64_t offset = 0) {
    auto file = fs_->Open(path);
    if (!file) return file.error().code;
    std::string text(40, 0);
    const auto read = file->Pread(text.data(), text.size(), offset);
    EXPECT_TRUE(Ok(read)) << path;
    return text.substr(0, read.value_or(0));
  }
  Lines Names(const std::string& top) {
    Lines names;
    for (const auto& [path, info] : Walk(top)) {
      if (!path.empty()) names.insert(path.substr(1));
    }
    return names;
  }

  std::map<std::string, FileInfo> Walk(const std::string& top) {
    std::map<std::string, FileInfo> all{{"", fs_->Lstat(top).value()}};
    for (const auto& [path, info] : all) {  // the loop adds each directory's entries to `all`, and visits them later
      if (info.type != FileType::kDirectory) continue;
      const auto entries = fs_->List(top + path);
      for (const ListEntry& entry : entries.value()) all[path + "/" + entry.name] = entry.info;
    }
    return all;
  }
  Tree Look(const std::string& top) {
    Tree tree;
    std::map<uint64_t, std::string> first_names;
    for (const auto& [below, info] : Walk(top)) {
      const std::string path = top + below;
      Seen& seen = tree[below] = {info.type, "", first_names.try_emplace(info.inode, below).first->second};
      for (uint64_t number : std::initializer_list<uint64_t>{info.mode, info.uid, info.gid, info.size})
        seen.state += std::to_string(number) + " ";
      (info.type == FileType::kDirectory ? seen.rest : seen.state) +=
          std::to_string(info.modified.time_since_epoch().count());
      if (info.type == FileType::kSymlink) {
        seen.state += fs_->Readlink(path).value();
        continue;
      }
      if (info.type == FileType::kRegular) seen.state += Get(path) + Get(path, 2 * kChunkSize);
      const std::vector<std::string> names = fs_->ListXattr(path).value();
      for (const std::string& name : Lines(names.begin(), names.end()))
        seen.state += name + fs_->GetXattr(path, name).value();
    }
    return tree;
  }
  testing::AssertionResult Is(const std::string& top, const Tree& expected) {
    Tree found = Look(top);
    for (const auto& [path, seen] : expected) {
      const auto one = found.extract(path);
      if (!one) return testing::AssertionFailure() << top << path << " is missing";
      if (one.mapped() != seen)
        return testing::AssertionFailure() << top << path << " is " << testing::PrintToString(one.mapped()) << ", not "
                                           << testing::PrintToString(seen);
    }
    if (found.empty()) return testing::AssertionSuccess();
    return testing::AssertionFailure() << top << found.begin()->first << " should not exist";
  }

  // Attempts `changes` random changes below `top`, and ignores the many that fail. Uses only four names per directory,
  // so that a name is often reused for another inode or file type.
  void Scramble(const std::string& top, int changes) {
    for (int i = 0; i < changes; ++i) {
      const std::string path = Pick(top), other = Pick(top), text = std::to_string(random_());
      switch (random_() % 20) {
        case 0: (void)fs_->RemoveTree(path); break;
        case 1: (void)fs_->Symlink("/nowhere/" + text, path); break;
        case 2: (void)fs_->Chmod(path, random_() % 010000); break;
        case 3: (void)fs_->Chown(path, random_() % 3, random_() % 3); break;
        case 4: (void)fs_->SetXattr(path, "user." + text.substr(0, 1), text); break;
        case 5: (void)fs_->SetAcl(path, "user::rwx,user:7:r--,group::r--,mask::r--,other::---", random_() % 2); break;
        case 6: (void)fs_->Truncate(path, random_() % 30); break;
        case 7: Put(path, text, random_() % 2 ? 3 : 2 * kChunkSize); break;
        case 8 ... 10: Put(path, text); break;
        case 11 ... 13: (void)fs_->Mkdir(path); break;
        case 14 ... 15: (void)fs_->Link(path, other); break;
        default: (void)fs_->Rename(path, other); break;
      }
    }
  }
  std::string Pick(std::string path) {
    do {
      path += {'/', static_cast<char>('a' + random_() % 4)};
    } while (fs_->Lstat(path).value_or(FileInfo()).type == FileType::kDirectory && random_() % 4 != 0);
    return path;
  }
  void Grow(const std::string& top) {
    for (const char* path : {"/a/a", "/a/b/c", "/b/d", "/c"}) ASSERT_TRUE(Ok(fs_->Mkdirs(top + path)));
    Scramble(top, 80);
  }

  // A callback that fills told_ with lines like "+added", "-removed", "~modified" and "!conflict".
  std::function<bool(const Change&)> Tell() {
    told_.clear();
    return [this](const Change& change) {
      told_.insert("+-~!"[static_cast<int>(change.kind)] + change.path);
      return true;
    };
  }

  std::optional<test::Relay> relay_;
  std::string root_;
  std::unique_ptr<FileSystem> fs_;
  std::mt19937_64 random_{test::TestSeed()};
  Lines told_;
};

}  // namespace shoal
