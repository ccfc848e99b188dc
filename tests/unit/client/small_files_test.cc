// Tests the prefetching of small files: which files the client fetches before a program opens them, and that the
// program never reads outdated data.
#include <leveldb/db.h>

#include "client/state/leases.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/slice.h"
#include "tests/support/client.h"
#include "tests/support/eventually.h"

namespace shoal::client {
namespace {

using test::Client;
using test::Eventually;

constexpr size_t kFiles = 200;

// Stands in for a kernel that has cached pages of all files if `has` is set, and otherwise of none.
class Pages : public Caches {
 public:
  Task<void> Drop(InodeId, bool) override { co_return; }
  void Exposed(const Attr&) override {}
  bool HasPages(InodeId) const override { return has; }
  std::atomic<bool> has = false;
};

ClientOptions ReadingAhead() {
  ClientOptions options = Client::Options();
  options.read_ahead = ClientOptions().read_ahead;
  return options;
}

class SmallFilesTest : public testing::Test {
 protected:
  void SetUp() override {
    Client maker(cluster);
    for (size_t i = 0; i < kFiles; ++i) {
      HandlePtr file = maker.Create(std::to_string(i));
      maker.Write(*file, 0, BytesOf(i));
      files.push_back(file->inode());
      maker.Close(std::move(file));
    }
  }
  static std::string BytesOf(size_t number) { return "file " + std::to_string(number); }
  void List() { ASSERT_TRUE(reader.Run(reader.engine().ReadDir(reader.cred(), kRootInode, 0, 1000, 1 << 20, true))); }
  std::string Read(size_t number) {
    HandlePtr file = reader.Open(files[number], O_RDONLY);
    std::string bytes = reader.Read(*file, 0, 1000);
    reader.Close(std::move(file));
    return bytes;
  }
  uint64_t Count(const std::string& what) { return reader.metrics().counter("shoal_client_" + what, "").value(); }
  uint64_t Calls(const std::string& method) {
    return cluster.meta().metrics().counter("shoal_metaserver_calls_total", "", "method=\"" + method + "\"").value();
  }
  // Reads files 100 and 101, and waits until the client has prefetched the neighbouring files.
  void FetchNeighbours() {
    List();
    ASSERT_EQ(Read(100) + Read(101), BytesOf(100) + BytesOf(101));
    ASSERT_GE(Count("prefetched_files_total"), 10u);
    const uint64_t least = (2 + Count("prefetched_files_total")) * BytesOf(99).size();
    ASSERT_TRUE(Eventually([&] { return Count("read_bytes_total") >= least; }));
  }
  void Overwrite(Client& client, size_t number, const std::string& bytes) {
    HandlePtr file = client.Open(files[number]);
    client.Write(*file, 0, bytes);
    client.Close(std::move(file));
  }

  test::InProcessCluster cluster;
  Pages pages;
  Client reader{cluster.meta_address(), ReadingAhead(), &pages};
  std::vector<InodeId> files;
};

TEST_F(SmallFilesTest, MostOfADirectoryIsFetchedBeforeItIsOpened) {
  List();
  for (size_t i = 0; i < kFiles; ++i) ASSERT_EQ(Read(i), BytesOf(i));
  EXPECT_GE(Count("prefetched_files_used_total"), kFiles / 2);
}

TEST_F(SmallFilesTest, OneFileBringsNoOthers) {
  List();
  for (size_t i : {100u, 100u, 10u, 190u}) ASSERT_EQ(Read(i), BytesOf(i));
  EXPECT_EQ(Count("prefetched_files_total"), 0u);
}

TEST_F(SmallFilesTest, WrongGuessesEndIt) {
  List();
  for (size_t i : {0u, 30u, 60u, 90u, 120u, 150u, 180u}) ASSERT_EQ(Read(i), BytesOf(i));
  EXPECT_LE(Count("prefetched_files_total"), 20u);
}

TEST_F(SmallFilesTest, NothingIsFetchedOfWhichTheKernelHasPages) {
  List();
  pages.has = true;
  for (size_t i = 0; i < 20; ++i) reader.Close(reader.Open(files[i], O_RDONLY));
  ASSERT_EQ(Read(50), BytesOf(50));
  EXPECT_EQ(Count("read_bytes_total"), BytesOf(50).size());
}

TEST_F(SmallFilesTest, NothingIsFetchedThatTheProgramMayNotRead) {
  for (size_t i = 2; i < 40; ++i) {
    AttrChange change;
    change.mode = 0600;
    ASSERT_TRUE(reader.Run(reader.engine().SetAttr(reader.cred(), files[i], change)));
  }
  List();
  Cred user;
  user.uid = user.gid = 1000;
  for (size_t i : {0u, 1u}) {
    Result<Opened> opened = reader.Run(reader.engine().Open(user, files[i], O_RDONLY));
    ASSERT_TRUE(opened);
    reader.Close(std::move(opened->handle));
  }
  EXPECT_EQ(Count("prefetched_files_total"), 0u);
}

TEST_F(SmallFilesTest, WhatIsWrittenMeanwhileIsRead) {
  Client writer(cluster);
  FetchNeighbours();
  Overwrite(writer, 102, "by another client");
  Overwrite(reader, 103, "by this one");
  AttrChange longer;
  longer.size = 20;
  ASSERT_TRUE(reader.Run(reader.engine().SetAttr(reader.cred(), files[104], longer)));
  List();
  EXPECT_EQ(Read(102), "by another client");
  EXPECT_EQ(Read(103), "by this one");
  EXPECT_EQ(Read(104), BytesOf(104) + std::string(12, '\0'));
}

TEST_F(SmallFilesTest, AHoleThatIsCopiedToItsEndIsRead) {
  HandlePtr hole = reader.Create("hole"), to = reader.Open(files[0]), read = reader.Open(files[0], O_RDONLY);
  AttrChange longer;
  longer.size = 2 << 20;
  ASSERT_TRUE(reader.Run(reader.engine().SetAttr(reader.cred(), hole->inode(), longer)));
  ASSERT_EQ(reader.Read(*read, 0, 4), "file");
  ASSERT_TRUE(reader.Run(reader.engine().CopyRange(*hole, 0, *to, BytesOf(0).size(), 2 << 20)));
  ASSERT_TRUE(reader.Run(reader.engine().Flush(*to)));
  reader.Close(std::move(to));
  const Result<Payload> rest = reader.Run(reader.engine().Read(*read, 4, 4));
  EXPECT_EQ(rest ? PayloadSize(*rest) : 0, 4u) << "fewer bytes would mean the end of the file";
  reader.Close(std::move(read));
  reader.Close(std::move(hole));
}

TEST_F(SmallFilesTest, AReadWaitsOnlyOnceForServersThatAreGone) {
  ClientOptions options = ReadingAhead();
  options.timeout = 5s;
  Client impatient(cluster.meta_address(), options);
  ASSERT_TRUE(impatient.Run(impatient.engine().Lookup(impatient.cred(), kRootInode, "0")));
  for (size_t i = 0; i < 3; ++i) cluster.StopChunk(i);
  const auto begin = std::chrono::steady_clock::now();
  HandlePtr file = impatient.Open(files[0], O_RDONLY);
  EXPECT_FALSE(impatient.Run(impatient.engine().Read(*file, 0, 100)));
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - begin, 2 * options.timeout));
  impatient.Close(std::move(file));
}

TEST_F(SmallFilesTest, WhatIsRemovedMeanwhileIsGone) {
  Client remover(cluster);
  FetchNeighbours();
  ASSERT_TRUE(remover.Run(remover.engine().Unlink(remover.cred(), kRootInode, "102")));
  ASSERT_TRUE(reader.Run(reader.engine().Unlink(reader.cred(), kRootInode, "103")));
  for (size_t i : {102u, 103u}) EXPECT_FALSE(reader.Run(reader.engine().Open(reader.cred(), files[i], O_RDONLY))) << i;
}

TEST_F(SmallFilesTest, ALookUpTellsWhereTheNextOneIs) {
  const uint64_t before = Calls("OPEN") + Calls("GET_EXTENTS");
  for (size_t i = 0; i < kFiles; ++i) {
    ASSERT_TRUE(reader.Run(reader.engine().Lookup(reader.cred(), kRootInode, std::to_string(i))));
    ASSERT_EQ(Read(i), BytesOf(i));
  }
  EXPECT_LE(Calls("OPEN") + Calls("GET_EXTENTS") - before, kFiles / 4);
}

TEST_F(SmallFilesTest, ALookUpDoesNotDependOnWhereTheFileIs) {
  cluster.StopMeta();
  leveldb::DB* opened = nullptr;
  ASSERT_TRUE(leveldb::DB::Open({}, cluster.MetaDir() + "/db", &opened).ok());
  ASSERT_TRUE(std::unique_ptr<leveldb::DB>(opened)->Put({}, meta::SliceOf(meta::ExtentKey(files[1], 0)), "\xff").ok());
  cluster.StartMeta();
  // Read two files, so that the client's lookups ask for chunk locations too. The first read may be slow, since it
  // waits for the chunkservers to register again.
  for (size_t i : {50u, 100u}) {
    ASSERT_TRUE(reader.Run(reader.engine().Lookup(reader.cred(), kRootInode, std::to_string(i))));
    ASSERT_EQ(Read(i), BytesOf(i));
  }
  const Result<Attr> found = reader.Run(reader.engine().Lookup(reader.cred(), kRootInode, "1"));
  EXPECT_TRUE(found.has_value()) << found.error().message;
}

}  // namespace
}  // namespace shoal::client
