// MirrorTest: a fixture that runs two clusters in this process, for tests that mirror a directory from one to the
// other.
#pragma once

#include <fmt/format.h>

#include <map>
#include <source_location>
#include <thread>

#include "client/mirror/mirror.h"
#include "common/base/checksum.h"
#include "tests/unit/client/api_fixture.h"

namespace shoal::test {

// Returns the value of `result`. If it is an error, throws an exception with the caller's location, which fails the
// test.
template <typename T, typename E>
T Surely(std::expected<T, E> result, std::source_location at = std::source_location::current()) {
  if (!result) throw std::runtime_error(fmt::format("{}:{}: {}", at.file_name(), at.line(), result.error().message));
  if constexpr (!std::is_void_v<T>) return std::move(*result);
}

// The source or target directory of a mirror. Tests access it through `fs`, whose root it is. The mirror uses a
// separate client, `place`.
struct MirroredTree {
  using Content = std::map<std::string, std::string>;

  void Put(const std::string& path, const std::string& bytes, uint64_t offset = 0) const {
    File file = Surely(fs->Open(path, OpenOptions::ReadWrite()));
    Surely(file.Pwrite(bytes, offset));
    Surely(file.Close());
  }
  std::vector<std::string> Snapshots() const {
    std::vector<std::string> names;
    for (const SnapshotInfo& one : Surely(fs->ListSnapshots("/"))) names.push_back(one.name);
    return names;
  }
  // Returns a text with the offsets and the checksum of each range of the file that is not a hole.
  std::string Data(const std::string& path) const {
    std::string text;
    const File file = Surely(fs->Open(path));
    for (uint64_t end = 0; const auto begin = file.SeekData(end);) {
      end = Surely(file.SeekHole(*begin));
      std::string bytes(end - *begin, '\0');
      Surely(file.Pread(bytes.data(), bytes.size(), *begin));
      text += fmt::format(" {}-{}:{:x}", *begin, end, Checksum(bytes));
    }
    return text;
  }
  // Returns, by path, a text with the attributes and content that a mirror must preserve. Describes the live tree, or
  // `snapshot` if given.
  Content Read(const std::string& snapshot = "") const {
    const std::string top = snapshot.empty() ? "" : ".snapshots/" + snapshot + "/";
    Content all{{".", ""}};
    std::map<uint64_t, std::string> first_names;
    for (auto& [name, text] : all) {  // the loop adds each directory's entries to `all`, and visits them later
      const std::string path = top + name;
      const FileInfo info = Surely(fs->Lstat(path));
      text =
          fmt::format("{} {:o} {}:{} {} {} {}", static_cast<int>(info.type), info.mode, info.uid, info.gid, info.size,
                      info.modified.time_since_epoch().count(), first_names.emplace(info.inode, name).first->second);
      if (info.type == FileType::kSymlink) {
        text += Surely(fs->Readlink(path));
        continue;
      }
      std::vector<std::string> xattrs = Surely(fs->ListXattr(path));
      std::ranges::sort(xattrs);
      for (const std::string& xattr : xattrs) text += " " + xattr + "=" + Surely(fs->GetXattr(path, xattr));
      if (info.type == FileType::kRegular) text += Data(path);
      if (info.type != FileType::kDirectory) continue;
      for (const ListEntry& entry : Surely(fs->List(path))) all[name + "/" + entry.name];
    }
    return all;
  }

  std::unique_ptr<FileSystem> fs;
  api_internal::MirrorPlace place;
};

// Gives each test two new directories: the source `from_` in one cluster, and the target `to_` in another.
class MirrorTest : public ApiTest {
 protected:
  static void SetUpTestSuite() {
    ApiTest::SetUpTestSuite();
    other_ = new InProcessCluster({.chunkservers = 2, .replicas = 2});
  }
  static void TearDownTestSuite() {
    delete other_;
    ApiTest::TearDownTestSuite();
  }
  static MirroredTree NewTree(const Address& meta, uint32_t uid = 0) {
    static int count = 0;
    const std::string path = fmt::format("/tree{}", ++count);
    ConnectOptions options{.config_file = config_, .meta = {meta.ToString()}, .uid = 0, .gid = 0};
    const auto root = Connect(options);
    Surely(root->Mkdir(path));
    Surely(root->Chown(path, uid, uid));
    const auto link = api_internal::Link::Make();
    Surely(link->Start(Surely(api_internal::MakeOptions(options))));
    return {Surely(root->Share({.root = path, .uid = uid, .gid = uid})),
            {api_internal::Shared::Make(link, {.uid = uid, .gid = uid}, kRootInode), path, path}};
  }

  // Runs one mirror round from from_ to to_. If `stop` is given, another thread polls it, and cancels the round once it
  // returns true.
  Result<MirrorResult> Try(bool overwrite = false, const std::function<bool()>& stop = {}) {
    work_ = std::make_shared<api_internal::MirrorWork>();
    const std::jthread watcher([&](const std::stop_token& over) {
      while (stop && !over.stop_requested() && !work_->given_up) {
        work_->given_up = stop();
        std::this_thread::yield();
      }
    });
    return api_internal::MirrorOnce(from_.place, to_.place, {.overwrite = overwrite, .timeout = 0s, .keep = keep_},
                                    work_);
  }
  static void ExpectSame(MirroredTree::Content wanted, const MirroredTree::Content& found) {
    EXPECT_EQ(wanted.size(), found.size());
    for (const auto& [path, text] : found) EXPECT_EQ(wanted[path], text) << path;
  }
  MirrorResult Mirror(bool overwrite = false, std::source_location at = std::source_location::current()) {
    const MirrorResult result = Surely(Try(overwrite), at);
    const MirroredTree::Content wanted = from_.Read();
    ExpectSame(wanted, to_.Read());
    ExpectSame(wanted, to_.Read(result.snapshot));
    return result;
  }
  // Checks that a mirror round fails with `code` and a message that contains `words`, and that it changes neither the
  // target nor either side's snapshots.
  void ExpectRefused(ErrorCode code, const std::string& words) {
    const auto state = [&] { return std::tuple(to_.Read(), to_.Snapshots(), from_.Snapshots()); };
    const auto before = state();
    const Result<MirrorResult> result = Try();
    ASSERT_FALSE(result) << words;
    EXPECT_EQ(result.error().code, code) << result.error().message;
    EXPECT_TRUE(result.error().message.contains(words)) << result.error().message;
    EXPECT_EQ(state(), before);
  }
  MirrorResult ExpectKeptByOverwrite() {
    const MirroredTree::Content before = to_.Read();
    const MirrorResult result = Mirror(true);
    const std::string kept = work_->kept.at(work_->kept.size() - 1);
    EXPECT_EQ(Mirror().files, 0u);
    ExpectSame(before, to_.Read(kept));
    return result;
  }

  inline static InProcessCluster* other_ = nullptr;
  MirroredTree from_ = NewTree(cluster_->meta_address()), to_ = NewTree(other_->meta_address());
  std::shared_ptr<api_internal::MirrorWork> work_;
  Duration keep_ = 0s;
};

}  // namespace shoal::test
