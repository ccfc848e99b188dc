// Tests a client that writes beyond the end of a file and dies before it commits the new size. When another client
// later extends the file, it must not see those bytes.
#include <fcntl.h>

#include "tests/support/client.h"
#include "tests/support/relay.h"

namespace shoal::client {
namespace {

using test::Client;
using test::InProcessCluster;

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kCommitted = 1000;

// A function that extends the file, and returns its new size.
using Lengthen = uint64_t (*)(Client& client, Handle& file);

uint64_t Truncate(Client& client, Handle& file) {
  AttrChange change;
  change.size = 3 * kMiB;
  EXPECT_TRUE(client.Run(client.engine().SetAttr(client.cred(), file.inode(), change, &file)));
  return *change.size;
}
uint64_t Allocate(Client& client, Handle& file) {
  EXPECT_TRUE(client.Run(client.engine().Fallocate(file, 0, 0, 3 * kMiB)));
  return 3 * kMiB;
}
uint64_t WriteBehind(Client& client, Handle& file) {
  client.Write(file, 2 * kMiB, "x");
  return 2 * kMiB + 1;
}
uint64_t WriteToTheNextChunk(Client& client, Handle& file) {
  client.Write(file, kChunkSize + 5, "x");
  return kChunkSize + 6;
}
uint64_t AppendAndTruncate(Client& client, Handle& file) {
  EXPECT_TRUE(client.Run(client.engine().Append(file, Buffer::CopyOf("x"))));
  return Truncate(client, file);
}

TEST(ClientTorn, WhatADeadClientHasNotCommittedIsNeverSeen) {
  constexpr Lengthen kWays[] = {Truncate, Allocate, WriteBehind, WriteToTheNextChunk, AppendAndTruncate};
  InProcessCluster cluster;
  test::Relay relay(cluster.meta_address().port);
  std::vector<InodeId> files;
  {
    Client dying(relay.address());
    std::vector<HandlePtr> handles;
    for (size_t i = 0; i < std::size(kWays); ++i) {
      handles.push_back(dying.Create("f" + std::to_string(i)));
      files.push_back(handles.back()->inode());
      dying.Write(*handles.back(), 0, std::string(kCommitted, 'a'));
      ASSERT_TRUE(dying.Run(dying.engine().Fsync(*handles.back(), false)));
    }
    relay.LoseRequests();
    for (const HandlePtr& handle : handles) dying.Write(*handle, kCommitted, std::string(kMiB, 'b'));
    ASSERT_TRUE(test::Eventually([&] { return dying.engine().dirty_bytes() == 0; })) << "the chunkservers have it";
    dying.Kill();
  }
  Client client(cluster);
  for (size_t i = 0; i < files.size(); ++i) {
    SCOPED_TRACE(i);
    HandlePtr file = client.Open(files[i]);
    const uint64_t size = kWays[i](client, *file);
    for (bool written_out : {false, true}) {
      if (written_out) {
        ASSERT_TRUE(client.Run(client.engine().Fsync(*file, false)));
      }
      const std::string seen = client.Read(*file, 0, 3 * kMiB);
      ASSERT_EQ(seen.size(), std::min(size, 3 * kMiB));
      EXPECT_EQ(seen.substr(0, kCommitted), std::string(kCommitted, 'a'));
      EXPECT_EQ(seen.find('b'), std::string::npos) << written_out;
    }
    client.Close(std::move(file));
  }
}

}  // namespace
}  // namespace shoal::client
