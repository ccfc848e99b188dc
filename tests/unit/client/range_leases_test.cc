// Tests clients that write one file at once, each its own byte ranges.
#include <fcntl.h>

#include "common/proto/lease.pb.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"

namespace shoal::client {
namespace {

constexpr uint64_t kPart = 1000;

// Sets up two clients that have range leases on one file. They send nothing until they must.
class RangeLeases : public testing::Test {
 protected:
  struct Member {
    explicit Member(const test::InProcessCluster& cluster)
        : relay(cluster.meta_address().port), client(relay.address(), Options()) {}
    static ClientOptions Options() {
      ClientOptions options = test::Client::Options();
      options.gather_age = 1h;
      return options;
    }
    void Write(uint64_t part, char byte) { client.Write(*file, part * kPart, std::string(kPart, byte)); }
    Status Fsync() { return client.Run(client.engine().Fsync(*file, false)); }
    void Kill() {
      relay.LoseRequests();
      client.Kill();
      relay.Heal();
    }
    test::Relay relay;
    test::Client client;
    HandlePtr file;
  };

  void SetUp() override {
    ann.file = ann.client.Create("file");
    inode = ann.file->inode();
    bob.file = bob.client.Open(inode);
    // A client buffers writes only once the metaserver has reported enough free space.
    ASSERT_TRUE(test::Eventually([&] {
      ann.Write(0, 'a');
      bob.Write(1, 'b');
      return ann.client.engine().dirty_bytes() > 0 && bob.client.engine().dirty_bytes() > 0;
    }));
  }

  // Returns the first byte of each part of the file, with '.' for zero.
  static std::string Parts(test::Client& client, Handle& file) {
    const std::string bytes = client.Read(file, 0, 1 << 20);
    std::string parts;
    for (size_t at = 0; at < bytes.size(); at += kPart) {
      EXPECT_EQ(bytes.substr(at, kPart), std::string(kPart, bytes[at]));
      parts += bytes[at] ? bytes[at] : '.';
    }
    return parts;
  }
  std::string Content() {
    HandlePtr file = reader.Open(inode, O_RDONLY);
    const std::string parts = Parts(reader, *file);
    reader.Close(std::move(file));
    return parts;
  }
  Attr Stat() { return reader.Run(reader.engine().GetAttr(reader.cred(), inode)).value(); }
  uint64_t Recalls() {
    return admin.Ask<pb::ListLeasesResponse>(pb::LIST_LEASES, pb::ListLeasesRequest()).recalls_total();
  }

  test::InProcessCluster cluster;
  Member ann{cluster}, bob{cluster};
  test::Client reader{cluster};
  Operator admin{cluster.meta_address()};
  InodeId inode;
};

TEST_F(RangeLeases, WritersRecallNothingUntilSomebodyLooks) {
  const uint64_t before = Recalls();
  std::string expected = "ab";
  for (uint64_t part = 2; part < 200; part += 2, expected += "ab") {
    ann.Write(part, 'a');
    bob.Write(part + 1, 'b');
  }
  EXPECT_EQ(Recalls(), before);
  EXPECT_EQ(Content(), expected);
}

TEST_F(RangeLeases, AWriterSeesTheOthersBytesAndSize) {
  bob.Write(3, 'b');
  EXPECT_EQ(ann.client.Run(ann.client.engine().GetAttr(ann.client.cred(), inode))->size, 4 * kPart);
  bob.Write(5, 'b');
  ann.Write(2, 'a');
  EXPECT_EQ(Parts(ann.client, *ann.file), "abab.b");
}

TEST_F(RangeLeases, TheLaterOfTwoWritesToOneRangeWins) {
  bob.Write(0, 'B');
  ann.Write(1, 'A');
  EXPECT_EQ(Content(), "BA");
}

TEST_F(RangeLeases, AnAppendAndATruncationFollowAllWrites) {
  EXPECT_EQ(ann.client.Run(ann.client.engine().Append(*ann.file, Buffer::CopyOf(std::string(kPart, 'x')))), 2 * kPart);
  ann.Write(4, 'a');
  bob.Write(5, 'b');
  ann.Write(6, 'a');
  AttrChange change;
  change.size = 5 * kPart;
  ASSERT_TRUE(ann.client.Run(ann.client.engine().SetAttr(ann.client.cred(), inode, change, ann.file.get())));
  EXPECT_EQ(Content(), "abx.a");
}

TEST_F(RangeLeases, ASyncCoversTheOthersEarlierWrites) {
  ASSERT_TRUE(ann.Fsync());
  bob.Kill();
  EXPECT_EQ(Content(), "ab");
}

TEST_F(RangeLeases, ALaterCommitOfAnEarlierWriteKeepsTheTime) {
  ASSERT_TRUE(bob.client.Run(bob.client.engine().Flush(*bob.file)));
  pb::StatPathRequest request;
  request.set_inode(inode.value);
  const int64_t latest = admin.Ask<pb::StatPathResponse>(pb::STAT_PATH, request).attr().mtime_ns();
  EXPECT_EQ(Stat().mtime_ns, latest);
}

TEST_F(RangeLeases, BufferedWritesOutlastARestartAndANeighboursCommit) {
  cluster.StopMeta();
  cluster.StartMeta();
  ASSERT_TRUE(bob.client.Run(bob.client.engine().Flush(*bob.file)));
  // Ann still buffers her write, unless she has reconnected before the chunkservers reported their free space.
  bob.Write(0, 'B');
  EXPECT_TRUE(ann.Fsync());
  EXPECT_EQ(Content(), "Bb");
}

TEST_F(RangeLeases, AnEvictedWriterDoesNotUndoAnOverwrite) {
  ann.relay.LoseRequests();
  ann.relay.LoseAnswers();
  admin.Evict(0);
  bob.Write(0, 'B');
  ASSERT_TRUE(bob.Fsync());
  ann.relay.Heal();
  EXPECT_FALSE(ann.Fsync());
  EXPECT_EQ(Content(), "Bb");
}

TEST_F(RangeLeases, WhatADeadWriterHasLeftBehindTheEndStaysHidden) {
  ASSERT_TRUE(ann.Fsync());
  Member cyd(cluster);
  cyd.file = cyd.client.Open(inode);
  cyd.Write(2, 'c');
  ASSERT_TRUE(cyd.Fsync());
  cyd.Write(3, 'c');
  ASSERT_TRUE(cyd.client.Run(cyd.client.engine().Flush(*cyd.file)));
  const uint64_t before = cyd.client.metrics().counter("shoal_client_written_bytes_total", "").value();
  cyd.client.Write(*cyd.file, 4 * kPart, std::string(1 << 20, 'c'));
  ASSERT_TRUE(test::Eventually(
      [&] { return cyd.client.metrics().counter("shoal_client_written_bytes_total", "").value() > before; }));
  cyd.Kill();
  ASSERT_EQ(Stat().size, 4 * kPart);
  ann.Write(0, 'A');
  bob.Write(6, 'B');
  ann.Write(5, 'A');
  EXPECT_EQ(Content(), "Abcc.AB");
}

}  // namespace
}  // namespace shoal::client
