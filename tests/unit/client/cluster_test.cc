// The engine against real servers in this process.
#include <fcntl.h>
#include <gtest/gtest.h>

#include <atomic>
#include <random>
#include <thread>

#include "common/proto/meta.pb.h"
#include "common/proto/mode.pb.h"
#include "tests/support/client.h"
#include "tests/support/eventually.h"

namespace shoal::client {
namespace {

using test::Client;
using test::InProcessCluster;

std::string RandomBytes(size_t size, unsigned seed) {
  std::mt19937_64 random(seed);
  std::string bytes(size, 0);
  for (size_t i = 0; i + 8 <= size; i += 8) {
    uint64_t n = random();
    std::memcpy(bytes.data() + i, &n, 8);
  }
  return bytes;
}

TEST(ClientCluster, NamesAndAttributes) {
  InProcessCluster cluster;
  Client client(cluster);
  Engine& e = client.engine();
  Result<Attr> dir = client.Run(e.Mkdir(client.cred(), kRootInode, "d", 0755));
  ASSERT_TRUE(dir) << ToString(dir.error());
  HandlePtr file = client.Create("f", dir->inode);
  InodeId inode = file->inode();
  client.Write(*file, 0, "hello");
  Result<Attr> attr = client.Run(e.GetAttr(client.cred(), inode));
  ASSERT_TRUE(attr);
  EXPECT_EQ(attr->size, 5u);  // not written out yet
  client.Close(std::move(file));
  Result<Attr> found = client.Run(e.Lookup(client.cred(), dir->inode, "f"));
  ASSERT_TRUE(found);
  EXPECT_EQ(found->inode, inode);
  EXPECT_EQ(found->size, 5u);
  ASSERT_TRUE(client.Run(e.Symlink(client.cred(), dir->inode, "l", "f")));
  ASSERT_TRUE(client.Run(e.Link(client.cred(), inode, kRootInode, "g")));
  Result<DirPage> page = client.Run(e.ReadDir(client.cred(), dir->inode, 0, 100, 1 << 20, true));
  ASSERT_TRUE(page);
  EXPECT_EQ(page->entries.size(), 2u);
  EXPECT_TRUE(page->end);
  Result<Attr> again = client.Run(e.Mkdir(client.cred(), kRootInode, "d", 0755));
  ASSERT_FALSE(again);
  EXPECT_EQ(again.error().code, ErrorCode::kExists);
  ASSERT_TRUE(client.Run(e.Rename(client.cred(), dir->inode, "f", kRootInode, "h", 0)));
  EXPECT_FALSE(client.Run(e.Lookup(client.cred(), dir->inode, "f")));
  ASSERT_TRUE(client.Run(e.SetXattr(client.cred(), inode, "user.a", "b", 0)));
  EXPECT_EQ(*client.Run(e.GetXattr(client.cred(), inode, "user.a")), "b");
  Result<FsStat> fs = client.Run(e.StatFs(client.cred()));
  ASSERT_TRUE(fs);
  EXPECT_GT(fs->free_bytes, 0u);
}

// Keeps a client's loop from hearing anything for a while.
Task<void> Stall(std::atomic<bool>* begun, std::atomic<bool>* ended) {
  *begun = true;
  std::this_thread::sleep_for(300ms);
  *ended = true;
  co_return;
}

TEST(ClientCluster, BrowseOnlyLosesNothing) {
  InProcessCluster cluster;
  Client writer(cluster), other(cluster);
  Engine& e = writer.engine();
  std::string data = RandomBytes(3 << 20, 5);
  HandlePtr file = writer.Create("f");
  InodeId inode = file->inode();
  writer.Write(*file, 0, data);  // gathered, and partly on its way
  pb::SetModeRequest request;
  request.set_mode(pb::MODE_READ_ONLY);
  request.set_reason("a test");
  request.set_wait_ms(15000);
  Result<pb::SetModeResponse> mode = other.Run(other.engine().SetMode(request));
  ASSERT_TRUE(mode) << ToString(mode.error());
  EXPECT_EQ(mode->writing_out_size(), 0);
  EXPECT_EQ(e.dirty_bytes(), 0u);

  Result<uint64_t> refused = writer.Run(e.Write(*file, 0, Buffer::CopyOf("x")));
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kReadOnly);
  EXPECT_NE(refused.error().message.find("a test"), std::string::npos);
  WriteHow mapped{.mapped = true, .append = false};
  const std::string stored = "stored before";
  EXPECT_TRUE(writer.Run(e.Write(*file, 100, Buffer::CopyOf(stored), mapped)));
  data.replace(100, stored.size(), stored);
  EXPECT_TRUE(writer.Run(e.Fsync(*file, false)));
  EXPECT_EQ(writer.Run(e.Fallocate(*file, 0, 0, 1)).error().code, ErrorCode::kReadOnly);
  EXPECT_EQ(writer.Run(e.Mkdir(writer.cred(), kRootInode, "d", 0755)).error().code, ErrorCode::kReadOnly);

  Client late(cluster);  // hears of it, too
  HandlePtr seen = late.Open(inode, O_RDONLY);
  EXPECT_TRUE(late.Read(*seen, 0, data.size()) == data);
  late.Close(std::move(seen));

  request.set_mode(pb::MODE_NORMAL);
  std::atomic<bool> begun = false, ended = false;
  const std::jthread stall([&] { writer.Run(Stall(&begun, &ended)); });
  ASSERT_TRUE(test::Eventually([&] { return begun.load(); }));
  EXPECT_TRUE(other.Run(other.engine().SetMode(request)));
  EXPECT_TRUE(ended.load()) << "the writer can't have heard of it";
  EXPECT_TRUE(writer.Run(e.Write(*file, 0, Buffer::CopyOf("x"))));
  EXPECT_TRUE(writer.Run(e.Mkdir(writer.cred(), kRootInode, "d", 0755)));
  writer.Close(std::move(file));
}

TEST(ClientCluster, DataIsFoundBehindTheLongestHole) {
  InProcessCluster cluster;
  Client client(cluster);
  Engine& e = client.engine();
  HandlePtr file = client.Create("sparse");
  constexpr uint64_t kMiddle = kMaxFileSize / 2, kLast = kMaxFileSize - 2 * kChunkSize;
  for (uint64_t place : {uint64_t{0}, kMiddle, kLast}) client.Write(*file, place, "x");
  AttrChange longer;
  longer.size = kMaxFileSize;
  ASSERT_TRUE(client.Run(e.SetAttr(client.cred(), file->inode(), longer, file.get())));
  EXPECT_EQ(client.Run(e.SeekData(*file, kBlockSize)).value_or(0), kMiddle);
  EXPECT_EQ(client.Run(e.SeekData(*file, kMiddle + kBlockSize)).value_or(0), kLast);
  const Result<uint64_t> none = client.Run(e.SeekData(*file, kLast + kBlockSize));
  ASSERT_FALSE(none);
  EXPECT_EQ(none.error().code, ErrorCode::kNoDevice);
  client.Close(std::move(file));
}

TEST(ClientCluster, WriteReadTruncateHoles) {
  InProcessCluster cluster;
  Client client(cluster);
  Engine& e = client.engine();
  std::string data = RandomBytes(150 << 20, 1);  // three chunks
  HandlePtr file = client.Create("big");
  InodeId inode = file->inode();
  client.Write(*file, 0, data);
  EXPECT_EQ(client.Read(*file, 70 << 20, 5 << 20), data.substr(70 << 20, 5 << 20));
  ASSERT_TRUE(client.Run(e.Fsync(*file, false)));
  client.Close(std::move(file));

  Client other(cluster);
  HandlePtr seen = other.Open(inode, O_RDONLY);
  EXPECT_TRUE(other.Read(*seen, 0, data.size() + 100) == data);
  other.Close(std::move(seen));

  file = client.Open(inode);
  AttrChange cut;
  cut.size = (64 << 20) + 1000;
  ASSERT_TRUE(client.Run(e.SetAttr(client.cred(), inode, cut, file.get())));
  cut.size = 80 << 20;
  ASSERT_TRUE(client.Run(e.SetAttr(client.cred(), inode, cut, file.get())));
  std::string want = data.substr(0, (64 << 20) + 1000);
  want.resize(80 << 20, 0);
  EXPECT_TRUE(client.Read(*file, 0, 100 << 20) == want);
  Result<uint64_t> hole = client.Run(e.SeekHole(*file, 0));
  ASSERT_TRUE(hole);
  EXPECT_EQ(*hole, (64u << 20) + 4096);
  EXPECT_FALSE(client.Run(e.SeekData(*file, *hole)));
  ASSERT_TRUE(client.Run(e.Fallocate(*file, 3, 1 << 20, 1 << 20)));
  std::fill(want.begin() + (1 << 20), want.begin() + (2 << 20), 0);
  EXPECT_TRUE(client.Read(*file, 0, 100 << 20) == want);
  Result<uint64_t> first_hole = client.Run(e.SeekHole(*file, 0));
  ASSERT_TRUE(first_hole);
  EXPECT_EQ(*first_hole, 1u << 20);

  HandlePtr copy = client.Create("copy");
  Result<uint64_t> copied = client.Run(e.CopyRange(*file, 0, *copy, 0, 1 << 30));
  ASSERT_TRUE(copied) << ToString(copied.error());
  EXPECT_EQ(*copied, want.size());
  EXPECT_TRUE(client.Read(*copy, 0, 100 << 20) == want);
  client.Close(std::move(copy));
  client.Close(std::move(file));
}

TEST(ClientCluster, ACopyGoesFromServerToServer) {
  InProcessCluster cluster;
  Client client(cluster);
  Engine& e = client.engine();
  constexpr size_t kSize = (66 << 20) + 777;  // two chunks, and less than a block
  std::string data = RandomBytes(kSize, 5);
  HandlePtr file = client.Create("from"), copy = client.Create("to"), shifted = client.Create("shifted");
  client.Write(*file, 0, data);
  client.Write(*copy, 2 << 20, "overwritten");
  Counter& read = client.metrics().counter("shoal_client_read_bytes_total", "");
  const uint64_t before = read.value();
  Result<uint64_t> copied = client.Run(e.CopyRange(*file, 0, *copy, 0, 1 << 30));
  ASSERT_TRUE(copied) << ToString(copied.error());
  EXPECT_EQ(*copied, kSize);
  EXPECT_LT(read.value() - before, 2u << 20) << "it went through the client";
  EXPECT_TRUE(client.Read(*copy, 0, kSize + 1) == data);
  ASSERT_TRUE(client.Run(e.Fsync(*copy, false)));
  // Blocks begin elsewhere there: nothing that the servers could do.
  copied = client.Run(e.CopyRange(*file, 0, *shifted, 100, 3 << 20));
  ASSERT_TRUE(copied) << ToString(copied.error());
  EXPECT_TRUE(client.Read(*shifted, 100, 4 << 20) == data.substr(0, 3 << 20));
  // Within one file.
  copied = client.Run(e.CopyRange(*copy, 1 << 20, *copy, 8 << 20, 4 << 20));
  ASSERT_TRUE(copied) << ToString(copied.error());
  data.replace(8 << 20, 4 << 20, data.substr(1 << 20, 4 << 20));
  EXPECT_TRUE(client.Read(*copy, 0, kSize + 1) == data);
  HandlePtr reading = client.Open(copy->inode(), O_RDONLY);
  EXPECT_EQ(client.Run(e.CopyRange(*file, 0, *reading, 0, 1 << 20)).error().code, ErrorCode::kBadHandle);
  for (HandlePtr* handle : {&file, &copy, &shifted, &reading}) client.Close(std::move(*handle));
}

TEST(ClientCluster, ACopyThatEndsInAHoleIsAsLong) {
  InProcessCluster cluster;
  Client client(cluster);
  Engine& e = client.engine();
  HandlePtr file = client.Create("sparse");
  client.Write(*file, 0, "data");
  AttrChange longer;
  longer.size = 200 << 20;
  ASSERT_TRUE(client.Run(e.SetAttr(client.cred(), file->inode(), longer, file.get())));
  HandlePtr copy = client.Create("copy");
  InodeId inode = copy->inode();
  Result<uint64_t> copied = client.Run(e.CopyRange(*file, 0, *copy, 0, 1 << 30));
  ASSERT_TRUE(copied) << ToString(copied.error());
  client.Close(std::move(copy));
  client.Close(std::move(file));
  Result<Attr> attr = client.Run(e.GetAttr(client.cred(), inode));
  ASSERT_TRUE(attr);
  EXPECT_EQ(attr->size, 200u << 20);
}

TEST(ClientCluster, OnlyBlocksWithDataCount) {
  InProcessCluster cluster;
  Client client(cluster), other(cluster);
  Engine& e = client.engine();
  auto blocks = [](Client& who, InodeId inode) {
    Result<Attr> attr = who.Run(who.engine().GetAttr(who.cred(), inode));
    EXPECT_TRUE(attr) << ToString(attr.error());
    return attr ? attr->allocated_bytes / kBlockSize : 0;
  };
  auto resize = [&](Handle& file, uint64_t size) {
    AttrChange change;
    change.size = size;
    EXPECT_TRUE(client.Run(e.SetAttr(client.cred(), file.inode(), change, &file)));
  };
  HandlePtr file = client.Create("sparse");
  const InodeId inode = file->inode();
  resize(*file, 60 << 20);
  EXPECT_EQ(blocks(client, inode), 0u);
  client.Write(*file, 60 << 20, "x");
  EXPECT_EQ(blocks(client, inode), 1u) << "gathered";
  EXPECT_EQ(blocks(other, inode), 1u);
  client.Write(*file, 10 << 20, std::string(2 * kBlockSize, 'a'));
  EXPECT_EQ(blocks(client, inode), 3u);
  client.Write(*file, 10 << 20, std::string(2 * kBlockSize, 'b'));
  ASSERT_TRUE(client.Run(e.Fsync(*file, false)));
  EXPECT_EQ(blocks(client, inode), 3u) << "overwritten";
  ASSERT_TRUE(client.Run(e.Fallocate(*file, 3, 10 << 20, kBlockSize)));
  EXPECT_EQ(blocks(client, inode), 2u);
  HandlePtr theirs = other.Open(inode);
  other.Write(*theirs, 20 << 20, "x");
  other.Close(std::move(theirs));
  EXPECT_EQ(blocks(client, inode), 3u);

  HandlePtr copy = client.Create("copy");
  ASSERT_TRUE(client.Run(e.CopyRange(*file, 0, *copy, 0, 1 << 30)));
  ASSERT_TRUE(client.Run(e.Fsync(*copy, false)));
  EXPECT_EQ(blocks(other, copy->inode()), 3u);
  client.Close(std::move(copy));

  ASSERT_TRUE(client.Run(e.Fallocate(*file, 0, 0, 200 << 20)));  // takes no space
  EXPECT_EQ(blocks(client, inode), 3u);
  resize(*file, 15 << 20);
  EXPECT_EQ(blocks(client, inode), 1u);
  cluster.StopChunk(0);
  client.Write(*file, 0, "x");  // the chunk is recovered
  ASSERT_TRUE(client.Run(e.Fsync(*file, false)));
  EXPECT_EQ(blocks(other, inode), 2u);
  client.Close(std::move(file));
}

TEST(ClientCluster, AgainstAByteModel) {
  InProcessCluster cluster;
  Client client(cluster);
  Engine& e = client.engine();
  std::mt19937 random(7);
  HandlePtr file = client.Create("model");
  std::string model;
  constexpr size_t kBase = (64 << 20) - 500'000;  // around a chunk's end
  for (int step = 0; step < 400; ++step) {
    uint32_t kind = random() % 100;
    if (kind < 60) {
      size_t offset = kBase + random() % 1'000'000;
      std::string bytes = RandomBytes(1 + random() % (kind < 10 ? 300'000 : 9000), random());
      if (model.size() < offset + bytes.size()) model.resize(offset + bytes.size(), 0);
      model.replace(offset, bytes.size(), bytes);
      client.Write(*file, offset, bytes);
    } else if (kind < 90) {
      size_t offset = kBase + random() % 1'200'000;
      size_t length = random() % 100'000;
      std::string want = offset < model.size() ? model.substr(offset, length) : "";
      ASSERT_TRUE(client.Read(*file, offset, length) == want) << "step " << step;
    } else if (kind < 94) {
      AttrChange change;
      change.size = kBase + random() % 1'000'000;
      ASSERT_TRUE(client.Run(e.SetAttr(client.cred(), file->inode(), change, file.get())));
      model.resize(*change.size, 0);
    } else if (kind < 97) {
      ASSERT_TRUE(client.Run(e.Fsync(*file, kind == 94)));
    } else {
      ASSERT_TRUE(client.Run(e.Flush(*file)));
    }
    Result<Attr> attr = client.Run(e.GetAttr(client.cred(), file->inode()));
    ASSERT_TRUE(attr);
    ASSERT_EQ(attr->size, model.size()) << "step " << step;
  }
  InodeId inode = file->inode();
  client.Close(std::move(file));
  Client other(cluster);
  HandlePtr seen = other.Open(inode, O_RDONLY);
  EXPECT_TRUE(other.Read(*seen, 0, model.size() + 1) == model);
  other.Close(std::move(seen));
}

TEST(ClientCluster, ManySmallFiles) {
  InProcessCluster cluster;
  Client client(cluster);
  for (int i = 0; i < 200; ++i) {
    HandlePtr file = client.Create("f" + std::to_string(i));
    client.Write(*file, 0, RandomBytes(1000 + i, i));
    client.Close(std::move(file));
  }
  for (int i = 0; i < 200; ++i) {
    Result<Attr> attr = client.Run(client.engine().Lookup(client.cred(), kRootInode, "f" + std::to_string(i)));
    ASSERT_TRUE(attr);
    HandlePtr file = client.Open(attr->inode, O_RDONLY);
    ASSERT_EQ(client.Read(*file, 0, 4096), RandomBytes(1000 + i, i));
    client.Close(std::move(file));
  }
  ASSERT_TRUE(client.Run(client.engine().SyncAll(client.cred())));
  EXPECT_EQ(client.engine().dirty_bytes(), 0u);
}

TEST(ClientCluster, AChunkserverEndsWhileWritingAndReading) {
  InProcessCluster cluster;
  Client client(cluster);
  std::string data = RandomBytes(40 << 20, 3);
  HandlePtr file = client.Create("f");
  client.Write(*file, 0, data.substr(0, 20 << 20));
  cluster.StopChunk(1);
  client.Write(*file, 20 << 20, data.substr(20 << 20));
  Status synced = client.Run(client.engine().Fsync(*file, false));
  ASSERT_TRUE(synced) << ToString(synced.error());
  EXPECT_TRUE(client.Read(*file, 0, data.size()) == data);
  cluster.StartChunk(1);
  EXPECT_TRUE(client.Read(*file, 0, data.size()) == data);
  client.Write(*file, 0, "changed");
  data.replace(0, 7, "changed");
  InodeId inode = file->inode();
  client.Close(std::move(file));
  Client other(cluster);
  HandlePtr seen = other.Open(inode, O_RDONLY);
  EXPECT_TRUE(other.Read(*seen, 0, data.size()) == data);
  other.Close(std::move(seen));
}

TEST(ClientCluster, TheMetaserverStartsAgain) {
  InProcessCluster cluster;
  Client client(cluster);
  Engine& e = client.engine();
  HandlePtr file = client.Create("f");
  client.Write(*file, 0, "before");
  ASSERT_TRUE(client.Run(e.Flush(*file)));
  LockRange range;
  range.exclusive = true;
  ASSERT_TRUE(client.Run(e.SetLock(client.cred(), file->inode(), 1, false, range, 0)));
  ASSERT_TRUE(client.Run(e.Unlink(client.cred(), kRootInode, "f")));  // an open file without a name
  cluster.StopMeta();
  client.Write(*file, 6, " after");
  cluster.StartMeta();
  Result<Attr> dir = client.Run(e.Mkdir(client.cred(), kRootInode, "d", 0755));
  ASSERT_TRUE(dir) << ToString(dir.error());
  Status flushed = client.Run(e.Flush(*file));
  ASSERT_TRUE(flushed) << ToString(flushed.error());
  EXPECT_EQ(client.Read(*file, 0, 100), "before after");
  Result<std::optional<LockRange>> lock = client.Run(e.GetLock(client.cred(), file->inode(), 2, range));
  ASSERT_TRUE(lock);
  EXPECT_TRUE(lock->has_value());
  client.Close(std::move(file));
}

// Two clients, with grants, commits and data of both, all of it after the last sync.
TEST(ClientCluster, TheMetaserverLosesPower) {
  InProcessCluster::Options options;
  options.sync_interval = 1h;
  InProcessCluster cluster(options);
  Client one(cluster), two(cluster);
  HandlePtr old = one.Create("old");
  one.Write(*old, 0, "old");
  ASSERT_TRUE(one.Run(one.engine().Flush(*old)));
  cluster.BeginLosing();

  Result<Attr> dir = one.Run(one.engine().Mkdir(one.cred(), kRootInode, "dir", 0755));
  ASSERT_TRUE(dir);
  std::string large = RandomBytes(3 << 20, 1);
  HandlePtr file = two.Create("file", dir->inode);
  two.Write(*file, 0, large);
  ASSERT_TRUE(two.Run(two.engine().Flush(*file)));
  one.Write(*old, 3, " and new");
  ASSERT_TRUE(one.Run(one.engine().Flush(*old)));
  ASSERT_TRUE(one.Run(one.engine().Rename(one.cred(), dir->inode, "file", kRootInode, "moved", 0)));
  HandlePtr nameless = one.Create("nameless");
  one.Write(*nameless, 0, "still here");
  ASSERT_TRUE(one.Run(one.engine().Flush(*nameless)));
  ASSERT_TRUE(one.Run(one.engine().Unlink(one.cred(), kRootInode, "nameless")));
  Result<Attr> before = two.Run(two.engine().GetAttr(two.cred(), file->inode()));
  ASSERT_TRUE(before);
  cluster.CutPowerOfMeta();

  Result<Attr> after = one.Run(one.engine().Lookup(one.cred(), kRootInode, "moved"));
  ASSERT_TRUE(after) << ToString(after.error());
  EXPECT_EQ(after->inode, file->inode());
  EXPECT_EQ(after->size, large.size());
  EXPECT_EQ(after->change, before->change);
  two.Write(*file, large.size(), "more");  // under its grant of before
  ASSERT_TRUE(two.Run(two.engine().Fsync(*file, false)));
  HandlePtr read = one.Open(file->inode(), O_RDONLY);
  EXPECT_TRUE(one.Read(*read, 0, large.size() + 4) == large + "more");
  one.Close(std::move(read));
  EXPECT_EQ(one.Read(*old, 0, 100), "old and new");
  EXPECT_EQ(one.Read(*nameless, 0, 100), "still here");
  Metrics& metrics = cluster.meta().metrics();
  EXPECT_GT(metrics.counter("shoal_metaserver_handed_in_total", "").value(), 5u);
  EXPECT_EQ(metrics.counter("shoal_metaserver_handed_in_failed_total", "").value(), 0u);
  one.Close(std::move(old));
  one.Close(std::move(nameless));
  two.Close(std::move(file));
}

}  // namespace
}  // namespace shoal::client
