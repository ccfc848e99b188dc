// Tests reading files after listing their directory: what the client prefetches, and that prefetching never makes a
// program read outdated data.
#include <sys/stat.h>

#include <algorithm>
#include <random>

#include "client/state/leases.h"
#include "common/base/limits.h"
#include "tests/support/client.h"
#include "tests/support/eventually.h"

namespace shoal::client {
namespace {

using test::Client;
using test::Eventually;

class NoPages : public Caches {
 public:
  Task<void> Drop(InodeId, bool) override { co_return; }
  void Exposed(const Attr&) override {}
};

class ListedFiles : public testing::Test {
 protected:
  struct File {
    InodeId directory;
    std::string name;
    InodeId inode;
  };
  static constexpr size_t kLarger = 108 << 10;

  static ClientOptions AsInAMount() {
    ClientOptions options = Client::Options();
    options.read_ahead = kSmallFileBytes;
    return options;
  }
  std::string BytesOf(InodeId inode) const {
    std::string bytes = std::to_string(inode.value);
    bytes.resize(size, 'x');
    return bytes;
  }
  // Creates `directories` directories with `each` files of `bytes` bytes. The client `maker` keeps its exclusive leases
  // on them.
  void Make(int directories, int each, size_t bytes) {
    size = bytes;
    for (int d = 0; d < directories; ++d) {
      const InodeId directory =
          maker.Run(maker.engine().Mkdir(maker.cred(), kRootInode, std::to_string(d), 0755))->inode;
      for (int i = 0; i < each; ++i) {
        HandlePtr file = maker.Create(std::to_string(i), directory);
        maker.Write(*file, 0, BytesOf(file->inode()));
        maker.Close(std::move(file));
      }
    }
  }
  void MakeAndLeave(int directories, int each, size_t bytes) {
    Make(directories, each, bytes);
    ASSERT_TRUE(maker.Stop());
  }
  // Lists the tree recursively through `reader`, and appends its files to `files` in the order in which `grep -r` would
  // read them.
  void List(InodeId directory = kRootInode) {
    // A kernel calls getattr before it lists a directory. That gets the client a lease on the directory.
    ASSERT_TRUE(reader.Run(reader.engine().GetAttr(user, directory)));
    const Result<DirPage> page = reader.Run(reader.engine().ReadDir(user, directory, 0, 1024, 1 << 20, true));
    ASSERT_TRUE(page && page->end);
    for (const DirEntry& entry : page->entries) {
      if (S_ISDIR(entry.type)) List(entry.inode);
      else files.push_back({directory, entry.name, entry.inode});
    }
  }
  void Shuffle() { std::ranges::shuffle(files, std::mt19937(1)); }
  Result<std::string> Read(const File& file, size_t most = 2 << 20) {
    TRY_ASSIGN(const Attr found, reader.Run(reader.engine().Lookup(user, file.directory, file.name)));
    TRY_ASSIGN(Opened opened, reader.Run(reader.engine().Open(user, found.inode, O_RDONLY)));
    std::string bytes = reader.Read(*opened.handle, 0, most);
    reader.Close(std::move(opened.handle));
    return bytes;
  }
  void ReadFirst(size_t count) {
    for (size_t i = 0; i < count; ++i) ASSERT_TRUE(Read(files[i]) == BytesOf(files[i].inode)) << i;
  }
  uint64_t Count(const std::string& what) { return reader.metrics().counter("shoal_client_" + what, "").value(); }
  uint64_t Calls(const std::string& method) {
    return cluster.meta().metrics().counter("shoal_metaserver_calls_total", "", "method=\"" + method + "\"").value();
  }
  uint64_t Questions() { return Calls("LOOKUP") + Calls("OPEN") + Calls("GET_EXTENTS") + Calls("READ_DIR"); }
  uint64_t QuestionsToReadAll() {
    const uint64_t before = Questions();
    ReadFirst(files.size());
    return Questions() - before;
  }

  // Has `other` change the four files from index `first` on: it overwrites one, truncates one, replaces one and makes
  // one unreadable. Checks that `reader` sees each change.
  void ExpectChangesSeen(Client& other, size_t first) {
    const File &written = files[first], &cut = files[first + 1], &replaced = files[first + 2],
               &hidden = files[first + 3];
    const auto rewrite = [&](HandlePtr file, std::string_view bytes) {
      other.Write(*file, 0, bytes);
      other.Close(std::move(file));
    };
    rewrite(other.Open(written.inode), "written");
    rewrite(other.Open(cut.inode, O_RDWR | O_TRUNC), "in a new chunk");
    rewrite(other.Create("new", replaced.directory), "another file");
    ASSERT_TRUE(other.Run(
        other.engine().Rename(other.cred(), replaced.directory, "new", replaced.directory, replaced.name, 0)));
    AttrChange closed;
    closed.mode = 0600;
    ASSERT_TRUE(other.Run(other.engine().SetAttr(other.cred(), hidden.inode, closed)));

    EXPECT_TRUE(Read(written) == "written" + BytesOf(written.inode).substr(7));
    EXPECT_TRUE(Read(cut) == "in a new chunk");
    EXPECT_TRUE(Read(replaced) == "another file");
    const Result<std::string> refused = Read(hidden);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code, ErrorCode::kAccessDenied);
  }

  test::InProcessCluster cluster;
  NoPages pages;
  Client maker{cluster}, reader{cluster.meta_address(), AsInAMount(), &pages};
  const Cred user = [] {
    Cred cred;
    cred.uid = cred.gid = 1000;
    return cred;
  }();
  size_t size = 0;
  std::vector<File> files;
};

TEST_F(ListedFiles, LargerOnesAreFetchedInTheOrderOfTheWalk) {
  MakeAndLeave(20, 5, kLarger);
  List();
  ReadFirst(files.size());
  TIMED(EXPECT_GE(Count("prefetched_files_used_total"), 85u)) << "the first of a directory must be among them";
}

TEST_F(ListedFiles, LocationsComeInBatches) {
  SKIP_UNLESS_TIMED();
  MakeAndLeave(1, kLocatedAtOnce + 44, 100);
  List();
  Shuffle();
  TIMED(EXPECT_LE(QuestionsToReadAll(), files.size() / 5));
}

TEST_F(ListedFiles, ShuffledOnesOfManyDirectoriesCostLittleMoreThanTheirBytes) {
  SKIP_UNLESS_TIMED();
  MakeAndLeave(5, 40, kLarger);
  List();
  Shuffle();
  TIMED(EXPECT_LE(QuestionsToReadAll(), files.size() / 5));
  TIMED(EXPECT_LE(Count("read_bytes_total"), files.size() * size * 3 / 2));
}

TEST_F(ListedFiles, LeasesOfTheirWriterAreRecalledInBatches) {
  Make(2, 100, 4096);
  List();
  const uint64_t before = Calls("LOOKUP");
  ReadFirst(files.size());
  TIMED(EXPECT_LE(Calls("LOOKUP") - before, files.size() / 4));
  TIMED(EXPECT_GE(Count("prefetched_files_used_total"), files.size() / 2));
}

TEST_F(ListedFiles, OneFileBringsNoBatch) {
  Make(1, 20, 4096);
  List();
  const uint64_t listings = Calls("READ_DIR");
  ReadFirst(1);
  EXPECT_EQ(Calls("READ_DIR"), listings);
}

TEST_F(ListedFiles, WhoReadsOnlyHeadersSoonGetsNoMore) {
  MakeAndLeave(1, 80, kLarger);
  List();
  for (size_t i = 0; i < 40; ++i) ASSERT_TRUE(Read(files[i], 4096));
  const uint64_t fetched = Count("prefetched_files_total"), used = Count("prefetched_files_used_total");
  for (size_t i = 40; i < 60; ++i) ASSERT_TRUE(Read(files[i], 4096));
  EXPECT_EQ(Count("prefetched_files_total"), fetched);
  EXPECT_EQ(Count("prefetched_files_used_total"), used);
  for (size_t i = 60; i < 80; ++i) ASSERT_TRUE(Read(files[i]) == BytesOf(files[i].inode));
  TIMED(EXPECT_GT(Count("prefetched_files_used_total"), used)) << "whole files are read again";
}

TEST_F(ListedFiles, PrefetchedBytesEndWithAnyChange) {
  MakeAndLeave(1, 30, kLarger);
  Client other(cluster);
  List();
  ReadFirst(12);
  TIMED(ASSERT_GE(Count("prefetched_files_total") - Count("prefetched_files_used_total"), 8u));
  ASSERT_TRUE(Eventually([&] { return Count("read_bytes_total") >= 20 * size; }));
  ExpectChangesSeen(other, 12);
  ExpectChangesSeen(reader, 16);
}

TEST_F(ListedFiles, LocationsEndWithAnyChange) {
  MakeAndLeave(1, 120, 100);
  Client other(cluster);
  List();
  ReadFirst(2);
  files.clear();
  List();  // The client has been reading files, so this listing also fetches their chunk locations.
  ExpectChangesSeen(other, 100);
  ExpectChangesSeen(reader, 90);
}

}  // namespace
}  // namespace shoal::client
