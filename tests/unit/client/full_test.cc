// Tests a cluster that runs out of space: writes must fail with kNoSpace, and no acknowledged write may be lost.
#include <linux/falloc.h>

#include <cstring>
#include <random>

#include "common/proto/areas.pb.h"
#include "tests/support/client.h"
#include "tests/support/eventually.h"

namespace shoal::client {
namespace {

using std::chrono::steady_clock;
using test::Client;
using test::InProcessCluster;

constexpr uint64_t kCapacity = 160 << 20;  // bytes per chunkserver

std::string Piece(uint64_t offset) {
  std::mt19937_64 random(offset);
  std::string bytes(1 << 20, 0);
  for (size_t i = 0; i < bytes.size(); i += 8) {
    const uint64_t n = random();
    std::memcpy(bytes.data() + i, &n, 8);
  }
  return bytes;
}

class ClientFull : public ::testing::Test {
 protected:
  static InProcessCluster::Options Small() {
    InProcessCluster::Options options;
    options.capacity = kCapacity;
    return options;
  }
  Result<uint64_t> Write(Handle& file, uint64_t offset, const std::string& bytes) {
    return client.Run(client.engine().Write(file, offset, Buffer::CopyOf(bytes)));
  }
  // Writes 1 MiB at a time until a write fails for lack of space. Returns the number of bytes accepted.
  uint64_t Fill(Handle& file) {
    for (uint64_t size = 0;; size += 1 << 20) {
      CHECK(size < 4 * kCapacity);
      const auto start = steady_clock::now();
      Result<uint64_t> written = Write(file, size, Piece(size));
      if (written) continue;
      EXPECT_EQ(written.error().code, ErrorCode::kNoSpace) << ToString(written.error());
      TIMED(EXPECT_LT(steady_clock::now() - start, 2s * test::kSlowness));
      return size;
    }
  }
  InProcessCluster cluster{Small()};
  Client client{cluster};
};

TEST_F(ClientFull, EveryWriteThatWasAnsweredIsThere) {
  Engine& e = client.engine();
  HandlePtr big = client.Create("big");
  const InodeId inode = big->inode();
  const uint64_t size = Fill(*big);
  EXPECT_GT(size, kCapacity / 2);
  EXPECT_LT(size, kCapacity);
  Result<Attr> attr = client.Run(e.GetAttr(client.cred(), inode));
  ASSERT_TRUE(attr);
  EXPECT_EQ(attr->size, size);
  EXPECT_TRUE(client.Run(e.Fsync(*big, false)));
  client.Close(std::move(big));

  Client other(cluster);
  HandlePtr seen = other.Open(inode, O_RDONLY);
  for (uint64_t at = 0; at < size; at += 1 << 20) ASSERT_TRUE(other.Read(*seen, at, 1 << 20) == Piece(at)) << at;
  EXPECT_EQ(other.Read(*seen, size, 100), "");
  other.Close(std::move(seen));
}

TEST_F(ClientFull, SmallFilesAreRefusedAtOnceAndDeletingEndsIt) {
  Engine& e = client.engine();
  HandlePtr big = client.Create("big");
  (void)Fill(*big);
  client.Close(std::move(big));
  // The chunkservers report their free space only once a second, so some small files may still be accepted. Each of
  // those must be stored, which Close checks.
  const auto start = steady_clock::now();
  int refused = 0;
  for (int i = 0; refused < 20; ++i) {
    ASSERT_LT(i, 20'000);
    HandlePtr small = client.Create("small" + std::to_string(i));
    Result<uint64_t> written = Write(*small, 0, "some bytes");
    if (!written) {
      EXPECT_EQ(written.error().code, ErrorCode::kNoSpace) << ToString(written.error());
    }
    refused += !written;
    client.Close(std::move(small));
  }
  TIMED(EXPECT_LT(steady_clock::now() - start, 20s * test::kSlowness));

  ASSERT_TRUE(client.Run(e.Unlink(client.cred(), kRootInode, "big")));
  HandlePtr after = client.Create("after");
  Result<uint64_t> written = Write(*after, 0, "some bytes");
  EXPECT_TRUE(written) << ToString(written.error());
  client.Close(std::move(after));
}

TEST_F(ClientFull, DeletingMakesRoomForAnAllocation) {
  Engine& e = client.engine();
  HandlePtr big = client.Create("big"), file = client.Create("file");
  (void)Fill(*big);
  client.Close(std::move(big));
  const auto allocate = [&] { return client.Run(e.Fallocate(*file, FALLOC_FL_KEEP_SIZE, 0, kCapacity / 2)); };
  // The chunkservers report their free space only once a second, so retry until the metaserver refuses the allocation.
  ASSERT_TRUE(test::Eventually([&] {
    const Status refused = allocate();
    return !refused && refused.error().code == ErrorCode::kNoSpace;
  }));
  ASSERT_TRUE(client.Run(e.Unlink(client.cred(), kRootInode, "big")));
  const Status allocated = allocate();
  EXPECT_TRUE(allocated) << ToString(allocated.error());
  client.Close(std::move(file));
}

// Two chunkservers fill up while the third has room, so the third may store a write that the others refuse. Those bytes
// must not appear in the file.
TEST_F(ClientFull, WhereOnlySomeServersAreFull) {
  Engine& e = client.engine();
  cluster.StopChunk(2);
  HandlePtr first = client.Create("first");
  for (uint64_t at = 0; at < kCapacity / 8 * 5; at += 1 << 20) ASSERT_TRUE(Write(*first, at, Piece(at)));
  client.Close(std::move(first));
  cluster.StartChunk(2);
  cluster.WaitServing(2);

  HandlePtr file = client.Create("file");
  uint64_t size = Fill(*file);
  EXPECT_GT(size, 0u);
  EXPECT_FALSE(Write(*file, size, Piece(size)));
  ASSERT_TRUE(client.Run(e.Unlink(client.cred(), kRootInode, "first")));
  const auto start = steady_clock::now();
  AttrChange longer;
  longer.size = size + (1 << 20);
  ASSERT_TRUE(client.Run(e.SetAttr(client.cred(), file->inode(), longer, file.get())));
  EXPECT_TRUE(client.Read(*file, size, 1 << 20) == std::string(1 << 20, '\0')) << "what was refused is not in the file";
  for (int i = 0; i < 10; ++i, size += 1 << 20) {
    Result<uint64_t> written = Write(*file, size, Piece(size));
    ASSERT_TRUE(written) << ToString(written.error());
  }
  TIMED(EXPECT_LT(steady_clock::now() - start, 10s * test::kSlowness));
  for (uint64_t at = 0; at < size; at += 1 << 20) ASSERT_TRUE(client.Read(*file, at, 1 << 20) == Piece(at)) << at;
  client.Close(std::move(file));
}

// The client reports a close to the metaserver with a short delay. Even so, a closed O_TMPFILE file must not count
// against the quota when the next file is created.
TEST(ClientSpace, AClosedFileWithoutANameLeavesItsQuotaAtOnce) {
  InProcessCluster cluster;
  Client client(cluster);
  const InodeId limited = client.Run(client.engine().Mkdir(client.cred(), kRootInode, "limited", 0755)).value().inode;
  pb::SetAreaRequest quota;
  quota.set_inode(limited.value);
  quota.set_max_files(1);
  ASSERT_TRUE(client.Run(client.engine().SetArea(client.cred(), quota)));
  for (int i = 0; i < 20; ++i) {
    HandlePtr unnamed = client.Create("", limited, O_RDWR | O_TMPFILE);
    ASSERT_TRUE(unnamed) << i;
    const Result<Attr> beside = client.Run(client.engine().Mkdir(client.cred(), limited, "more", 0755));
    EXPECT_TRUE(!beside && beside.error().code == ErrorCode::kQuota) << i;
    client.Close(std::move(unnamed));
  }
}

TEST(ClientSpace, WritesAreGatheredWhileThereIsPlenty) {
  InProcessCluster cluster;
  Client client(cluster);
  HandlePtr file = client.Create("file");
  // Retry, because the client buffers writes only once the metaserver has reported enough free space.
  EXPECT_TRUE(test::Eventually([&] {
    client.Write(*file, 0, "some bytes");
    return client.engine().dirty_bytes() > 0;
  }));
  client.Close(std::move(file));
}

}  // namespace
}  // namespace shoal::client
