// Tests a client with a long round trip to the metaserver: few of its calls may wait for the metaserver, and it must
// still see other clients' changes.
#include <sys/stat.h>

#include <chrono>
#include <future>
#include <string>
#include <vector>

#include "client/session/round_trip.h"
#include "client/state/leases.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"

namespace shoal::client {
namespace {

using std::chrono::steady_clock;
using test::InProcessCluster;

constexpr std::chrono::milliseconds kOneWay{50}, kRoundTrip = 2 * kOneWay;

// Stands in for the kernel's caches, so that the client behaves as in a mount. Caches nothing.
class NoCaches : public Caches {
 public:
  Task<void> Drop(InodeId, bool) override { co_return; }
  void Exposed(const Attr&) override {}
};

TEST(RoundTrip, IsThatOfTheFastestAnswerLately) {
  RoundTrip trip;
  trip.Hear(50ms, 1s);
  EXPECT_EQ(trip.shortest(), 0ms) << "one answer may be late for any reason";
  for (BootTime at = 2s; at < 10s; at += 1s) trip.Hear(80ms, at);
  EXPECT_EQ(trip.shortest(), 50ms);
  for (BootTime at = 10s; at < 50s; at += 1s) trip.Hear(80ms, at);
  EXPECT_EQ(trip.shortest(), 80ms) << "it has moved away";
  trip.Hear(1ms, 50s);
  EXPECT_EQ(trip.shortest(), 1ms);
}

class ClientFar : public ::testing::Test {
 protected:
  void SetUp() override {
    relay.Delay(kOneWay);
    // Make a few requests, so that the client measures the long round trip.
    for (int i = 0; i < 4; ++i) ASSERT_TRUE(far.Run(far.engine().StatFs(far.cred())));
  }
  void TearDown() override {
    EXPECT_EQ(far.metrics().counter("shoal_client_early_surprises_total", "").value(), 0u);
    EXPECT_EQ(far.metrics().counter("shoal_client_write_errors_total", "").value(), 0u);
  }
  // Runs a call of the distant client, and counts it in `waits` if it took at least one round trip. A busy machine can
  // only slow calls down, so no call that waited for the metaserver is missed.
  template <typename T>
  T Ask(Task<T> task) {
    const auto begin = steady_clock::now();
    T result = far.Run(std::move(task));
    waits += steady_clock::now() - begin >= kRoundTrip ? 1 : 0;
    return result;
  }
  Result<Attr> Find(InodeId parent, const std::string& name) {
    return Ask(far.engine().Lookup(far.cred(), parent, name));
  }
  Result<DirPage> List(InodeId directory) {
    return Ask(far.engine().ReadDir(far.cred(), directory, 0, 1000, 1 << 20, true));
  }
  // Creates a directory through `client`, which should be one without network delay. Returns its inode.
  static InodeId Mkdir(test::Client& client, InodeId parent, const std::string& name) {
    Result<Attr> made = client.Run(client.engine().Mkdir(client.cred(), parent, name, 0755));
    EXPECT_TRUE(made) << ToString(made.error());
    return made ? made->inode : InodeId();
  }
  static void Fill(test::Client& client, InodeId directory, int files) {
    for (int i = 0; i < files; ++i) client.Close(client.Create("f" + std::to_string(i), directory));
  }
  // Creates /top with `directories` subdirectories of `files` files each, and returns its inode. Uses a temporary
  // client, so that nobody holds leases on the tree afterwards.
  InodeId MakeTree(int directories, int files) {
    test::Client maker(cluster);
    const InodeId top = Mkdir(maker, kRootInode, "top");
    for (int i = 0; i < directories; ++i) {
      below.push_back(Mkdir(maker, top, "d" + std::to_string(i)));
      Fill(maker, below.back(), files);
    }
    return top;
  }
  uint64_t CountOf(const std::string& what, const std::string& labels = "") {
    return cluster.meta().metrics().counter("shoal_metaserver_" + what, "", labels).value();
  }

  InProcessCluster cluster;
  test::Relay relay{cluster.meta_address().port};
  NoCaches caches;
  test::Client near{cluster}, far{relay.address(), test::Client::Options(), &caches};
  std::vector<InodeId> below;
  int waits = 0;
};

TEST_F(ClientFar, ChangesWaitForLittle) {
  Engine& e = far.engine();
  Result<Attr> made = Ask(e.Mkdir(far.cred(), kRootInode, "d", 0755));
  ASSERT_TRUE(made) << ToString(made.error());
  // Create a few files first, so that the client gets a range of inode numbers with which to create files without
  // waiting.
  for (int i = 0; i < 4; ++i) far.Close(far.Create("first" + std::to_string(i), made->inode));
  waits = 0;
  std::vector<HandlePtr> files;
  for (int i = 0; i < 300; ++i) {
    const std::string name = "f" + std::to_string(i), temporary = "t" + std::to_string(i);
    Result<Opened> opened = Ask(e.Create(far.cred(), made->inode, temporary, 0644, O_RDWR | O_EXCL));
    ASSERT_TRUE(opened) << ToString(opened.error());
    far.Write(*opened->handle, 0, "bytes");
    AttrChange change;
    change.mode = 0600;
    ASSERT_TRUE(Ask(e.SetAttr(far.cred(), opened->attr.inode, change)));
    // As git names its objects, while the bytes are on their way.
    Result<Attr> linked = Ask(e.Link(far.cred(), opened->attr.inode, made->inode, name));
    ASSERT_TRUE(linked) << ToString(linked.error());
    EXPECT_EQ(linked->nlink, 2u);
    ASSERT_TRUE(Ask(e.Unlink(far.cred(), made->inode, temporary)));
    files.push_back(std::move(opened->handle));
  }
  EXPECT_LE(waits, 30) << "for 1200 changes";
  const Result<DirPage> listed = near.Run(near.engine().ReadDir(near.cred(), made->inode, 0, 1000, 1 << 20, true));
  ASSERT_TRUE(listed);
  EXPECT_EQ(listed->entries.size(), 304u);
  ASSERT_TRUE(far.Run(e.SyncAll(far.cred())));
  for (HandlePtr& file : files) far.Close(std::move(file));
}

TEST_F(ClientFar, TheSecondNameBringsAll) {
  const InodeId directory = Mkdir(near, kRootInode, "d");
  Fill(near, directory, 200);  // `near` keeps its exclusive leases on these files
  ASSERT_TRUE(Find(kRootInode, "d"));
  waits = 0;
  const uint64_t before = CountOf("calls_total", "method=\"LOOKUP\"");
  for (int i = 0; i < 200; ++i) {
    const Result<Attr> found = Find(directory, "f" + std::to_string(i));
    ASSERT_TRUE(found) << i;
    EXPECT_TRUE(found->leased);
    const Result<Attr> none = Find(directory, "g" + std::to_string(i));
    ASSERT_FALSE(none) << i;
    EXPECT_EQ(none.error().code, ErrorCode::kNotFound);
  }
  EXPECT_LE(CountOf("calls_total", "method=\"LOOKUP\"") - before, 6u);
  EXPECT_LE(waits, 8);
  near.Close(near.Create("g0", directory));
  EXPECT_TRUE(Find(directory, "g0"));
  ASSERT_TRUE(near.Run(near.engine().Unlink(near.cred(), directory, "f0")));
  EXPECT_FALSE(Find(directory, "f0"));
}

// Lists a directory and then each subdirectory, as `ls -lR` does. Prefetching must save most of the round trips.
TEST_F(ClientFar, ATreeIsListedInAFewRoundTrips) {
  const InodeId top = MakeTree(20, 5);
  ASSERT_TRUE(Find(kRootInode, "top"));
  waits = 0;
  ASSERT_EQ(List(top)->entries.size(), 20u);
  for (int i = 0; i < 20; ++i) {
    // Change a directory whose listing the distant client has probably prefetched by now.
    if (i == 10) near.Close(near.Create("new", below[15]));
    const Result<DirPage> page = List(below[i]);
    ASSERT_TRUE(page);
    EXPECT_EQ(page->entries.size(), i == 15 ? 6u : 5u) << i;
    for (const DirEntry& entry : page->entries) {
      if (entry.name == "new") continue;  // may be listed without attributes, since `near` may be writing it
      EXPECT_EQ(entry.attr.inode, entry.inode);
    }
  }
  EXPECT_LE(waits, 10) << "to read 21 directories";
}

// Lists and removes each subdirectory in turn, as `rm -r` does. Most of these calls must not wait for the metaserver.
TEST_F(ClientFar, ATreeIsRemovedInAFewRoundTrips) {
  const InodeId top = MakeTree(20, 5);
  ASSERT_TRUE(Find(kRootInode, "top"));
  waits = 0;
  ASSERT_TRUE(List(top));
  for (int i = 0; i < 20; ++i) {
    ASSERT_EQ(List(below[i])->entries.size(), 5u) << i;
    for (int file = 0; file < 5; ++file) {
      ASSERT_TRUE(Ask(far.engine().Unlink(far.cred(), below[i], "f" + std::to_string(file)))) << i;
    }
    ASSERT_TRUE(Ask(far.engine().Rmdir(far.cred(), top, "d" + std::to_string(i)))) << i;
  }
  EXPECT_LE(waits, 20) << "to read 21 directories, and to remove 20 with 100 files";
  const Result<DirPage> left = near.Run(near.engine().ReadDir(near.cred(), top, 0, 1000, 1 << 20, true));
  ASSERT_TRUE(left);
  EXPECT_TRUE(left->entries.empty());
}

// Removing a few files must not make a client take exclusive leases on their neighbours. If it then went offline, like
// a laptop that is closed, other clients would have to wait for those files.
TEST_F(ClientFar, WhoRemovesAFewFilesTakesNoMoreLeases) {
  MakeTree(1, 20);
  const Result<DirPage> page = List(below[0]);
  ASSERT_TRUE(page);
  for (const char* name : {"f0", "f1", "f2"}) ASSERT_TRUE(Ask(far.engine().Unlink(far.cred(), below[0], name)));
  const uint64_t recalls = CountOf("lease_recalls_total");
  for (const DirEntry& entry : page->entries) {
    if (entry.name <= "f2") continue;
    EXPECT_TRUE(near.Run(near.engine().GetAttr(near.cred(), entry.inode)));
  }
  EXPECT_EQ(CountOf("lease_recalls_total"), recalls);
}

}  // namespace
}  // namespace shoal::client
