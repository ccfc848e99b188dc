// Tests client keys, and the rotation of the cluster key, between an RPC client and an RPC server.
#include "common/rpc/client_key.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include "common/proto/meta.pb.h"
#include "common/rpc/pass.h"
#include "tests/support/eventually.h"
#include "tests/support/temp_dir.h"
#include "tests/unit/common/rpc_fixture.h"

namespace shoal {
namespace {

pb::ClientRights Reader() {
  pb::ClientRights rights;
  rights.set_serial(7);
  rights.set_name("laptop");
  rights.set_read_only(true);
  return rights;
}

// Runs a server that answers LOOKUP, MKDIR and FSCK if the caller's key allows the method. The parameter says whether
// connections are encrypted.
class ClientKeyTest : public test::RpcFixture, public testing::WithParamInterface<bool> {
 protected:
  ClientKeyTest() {
    server_context_.key.plain.nowhere = GetParam();
    for (pb::Method method : {pb::LOOKUP, pb::MKDIR, pb::FSCK}) {
      dispatcher_.On(method, [this](Request request) {
        const pb::ClientRights* rights = request.connection()->rights();
        seen_ = rights ? rights->name() : "-";
        request.Answer(pb::AttrResponse());
      });
    }
  }
  void Use(ClusterKey key) {
    key.plain.nowhere = GetParam();
    client_context_.key = std::move(key);
  }
  ErrorCode Ask(pb::Method method) {
    auto connection = RunOn(client_loop_, test::Connect(channel_.get(), false));
    if (!connection) {
      why_ = connection.error().message;
      return connection.error().code;
    }
    const pb::LookupRequest request;
    auto answer = RunOn(client_loop_, CallTyped<pb::AttrResponse>(*connection, method, request, Payload(), 5s));
    return answer ? ErrorCode::kOk : answer.error().code;
  }
  // An additional client. Tests use its first connection directly, so it never reconnects.
  struct Other {
    RpcContext context;
    std::unique_ptr<Channel> channel;
    std::shared_ptr<Connection> connection;
  };
  Other& Connect(const ClusterKey& key) {
    Other& other = *others_.emplace_back(std::make_unique<Other>());
    other.context.key = key;
    other.context.key.plain.nowhere = GetParam();
    client_loop_.Sync([&] {
      other.channel =
          std::make_unique<Channel>(client_loop_, other.context, Address{"127.0.0.1", server_->port()}, nullptr);
    });
    auto made = RunOn(client_loop_, test::Connect(other.channel.get()));
    EXPECT_TRUE(made) << ToString(made.error());
    if (made) other.connection = *made;
    return other;
  }
  ErrorCode AskOn(const Other& other, pb::Method method) {
    const pb::LookupRequest request;
    auto answer = RunOn(client_loop_, CallTyped<pb::AttrResponse>(other.connection, method, request, Payload(), 5s));
    return answer ? ErrorCode::kOk : answer.error().code;
  }
  void TearDown() override {
    client_loop_.Sync([&] {
      for (const auto& other : others_) {
        other->connection.reset();
        other->channel.reset();
      }
    });
    test::RpcFixture::TearDown();
  }
  std::vector<std::unique_ptr<Other>> others_;  // their contexts outlive the loops
  std::string seen_, why_;
};

TEST_P(ClientKeyTest, AllowsWhatItSays) {
  Serve();
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kOk);
  EXPECT_EQ(seen_, "-");
  Use(MakeClientKey(server_context_.key, Reader()));
  MakeChannel();
  EXPECT_EQ(Ask(pb::LOOKUP), ErrorCode::kOk);
  EXPECT_EQ(seen_, "laptop");
  EXPECT_EQ(Ask(pb::MKDIR), ErrorCode::kReadOnly);
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kAccessDenied);
}

TEST_P(ClientKeyTest, CantBeChanged) {
  Serve();
  const ClusterKey reader = MakeClientKey(server_context_.key, Reader());
  pb::ClientRights more = Reader();
  more.set_read_only(false);
  ClusterKey mixed = reader, stranger = MakeClientKey(ClusterKey::Random(), Reader()), damaged = reader;
  mixed.identity = MakeClientKey(server_context_.key, more).identity;  // claims more rights, but keeps the old secret
  damaged.identity[30] ^= 1;
  for (const ClusterKey& bad : {mixed, stranger, damaged}) {
    Use(bad);
    MakeChannel();
    EXPECT_EQ(Ask(pb::LOOKUP), ErrorCode::kAuthFailed);
    EXPECT_NE(why_.find("client key"), std::string::npos) << why_;
  }
  // A client key's secret, without its identity, must not be accepted as the cluster key.
  ClusterKey bare = reader;
  bare.identity.clear();
  Use(bare);
  MakeChannel();
  EXPECT_EQ(Ask(pb::LOOKUP), ErrorCode::kAuthFailed);
}

// Goes through all steps of rotating the cluster key, while a server and a client keep running and reread the key file.
TEST_P(ClientKeyTest, OfTheClusterIsReplacedUnderWay) {
  test::TempDir dir;
  const std::string path = dir.path() + "/cluster.key";
  ClusterKey key = ClusterKey::Random();
  key.plain.nowhere = GetParam();
  ASSERT_TRUE(key.Save(path));
  server_context_.key = client_context_.key = *ClusterKey::Load(path);
  Serve();
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kOk);
  const ClusterKey old = key;
  const auto change = [&](std::optional<ClusterKey::Secret> next, std::optional<ClusterKey::Secret> last) {
    key.next = next;
    key.last = last;
    ASSERT_TRUE(key.Save(path, true));
    server_context_.RefreshKey(true);  // rereads the file, unless a connection has already caused that
    EXPECT_EQ(server_context_.current_key()->next, next);
    EXPECT_EQ(server_context_.current_key()->last, last);
  };
  change(ClusterKey::Random().bytes, std::nullopt);
  // A real client rereads the key file when it sends a keep-alive. A rotation continues only when all clients have the
  // next key.
  client_context_.RefreshKey(true);
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kOk);
  key.bytes = *key.next;
  change(std::nullopt, old.bytes);
  MakeChannel();  // the server now accepts both the old and the new key
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kOk);
  change(std::nullopt, std::nullopt);
  client_loop_.Sync([&] { channel_->Close(); });
  MakeChannel();  // if the server refuses the old key, the client rereads the key file
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kOk);
  EXPECT_EQ(client_context_.current_key()->bytes, key.bytes);
  // If the key file is overwritten with another cluster's key, the server must keep its current key.
  ASSERT_TRUE(ClusterKey::Random().Save(path, true));
  server_context_.RefreshKey(true);
  EXPECT_EQ(server_context_.current_key()->bytes, key.bytes);
}

TEST_P(ClientKeyTest, EndsConnectionsWithTheKeyThatWasDropped) {
  test::TempDir dir;
  ClusterKey old = ClusterKey::Random();
  old.plain.nowhere = GetParam();
  ASSERT_TRUE(old.Save(dir.path() + "/key"));
  server_context_.key = *ClusterKey::Load(dir.path() + "/key");
  Use(old);
  Serve();
  auto connection = RunOn(client_loop_, test::Connect(channel_.get()));
  ASSERT_TRUE(connection) << ToString(connection.error());
  ClusterKey now = ClusterKey::Random();
  now.last = old.bytes;
  ASSERT_TRUE(now.Save(dir.path() + "/key", true));
  server_context_.RefreshKey(true);
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kOk);
  now.last.reset();
  ASSERT_TRUE(now.Save(dir.path() + "/key", true));
  server_context_.RefreshKey(true);
  EXPECT_TRUE(test::Eventually([&] { return (*connection)->closed(); }));
  EXPECT_EQ(Ask(pb::FSCK), ErrorCode::kAuthFailed);
}

// A key rotation must not force clients to reconnect: a client with the new key proves that on its existing connection.
// The server must close the connections of a client that lacks the new key, and of one whose rights have changed.
TEST_P(ClientKeyTest, ConnectionsGoOnWithTheNewKey) {
  test::TempDir dir;
  const std::string path = dir.path() + "/key", laptop = dir.path() + "/laptop.key", other = dir.path() + "/other.key";
  ClusterKey key = ClusterKey::Random();
  const ClusterKey old = key;
  ASSERT_TRUE(key.Save(path));
  ASSERT_TRUE(MakeClientKey(key, Reader()).Save(laptop));
  ASSERT_TRUE(MakeClientKey(key, Reader()).Save(other));
  server_context_.key = *ClusterKey::Load(path);
  server_context_.key.plain.nowhere = GetParam();
  Serve();
  Other& cluster = Connect(*ClusterKey::Load(path));
  Other& client = Connect(*ClusterKey::Load(laptop));
  Other& changed = Connect(*ClusterKey::Load(other));
  Other& stale = Connect(old);  // has no key file, so it never learns the new key
  ASSERT_TRUE(cluster.connection && client.connection && changed.connection && stale.connection);
  key.last = key.bytes;
  key.bytes = ClusterKey::Random().bytes;
  ASSERT_TRUE(key.Save(path, true));
  ASSERT_TRUE(MakeClientKey(key, Reader()).Save(laptop, true));
  pb::ClientRights more = Reader();
  more.set_read_only(false);
  ASSERT_TRUE(MakeClientKey(key, more).Save(other, true));
  for (RpcContext* context : {&server_context_, &cluster.context, &client.context, &changed.context})
    context->RefreshKey(true);
  key.last.reset();
  ASSERT_TRUE(key.Save(path, true));
  EXPECT_TRUE(test::Eventually([&] { return stale.connection->closed() && changed.connection->closed(); }));
  EXPECT_EQ(AskOn(cluster, pb::FSCK), ErrorCode::kOk);
  EXPECT_EQ(AskOn(client, pb::LOOKUP), ErrorCode::kOk);
  EXPECT_EQ(AskOn(client, pb::MKDIR), ErrorCode::kReadOnly);
}

TEST_P(ClientKeyTest, IsMadeAnewUnderWay) {
  test::TempDir dir;
  const std::string path = dir.path() + "/client.key";
  ClusterKey cluster = server_context_.key;
  cluster.bytes = ClusterKey::Random().bytes;  // a cluster key that the server does not know
  ASSERT_TRUE(MakeClientKey(cluster, Reader()).Save(path));
  Use(*ClusterKey::Load(path));
  Serve();
  EXPECT_EQ(Ask(pb::LOOKUP), ErrorCode::kAuthFailed);
  // The renewed key file first appears with a mode that the client refuses. The client must load it once the mode is
  // corrected.
  ASSERT_TRUE(MakeClientKey(server_context_.key, Reader()).Save(path, true));
  ASSERT_EQ(chmod(path.c_str(), 0644), 0);
  client_context_.RefreshKey(true);
  EXPECT_EQ(Ask(pb::LOOKUP), ErrorCode::kAuthFailed);
  ASSERT_EQ(chmod(path.c_str(), 0600), 0);
  EXPECT_TRUE(test::Eventually([&] { return Ask(pb::LOOKUP) == ErrorCode::kOk; })) << why_;
}

INSTANTIATE_TEST_SUITE_P(Both, ClientKeyTest, testing::Bool(),
                         [](const auto& info) { return info.param ? "Encrypted" : "Plain"; });

TEST(ClientKeyFile, KeepsWhatItSays) {
  ClusterKey cluster = ClusterKey::ForTest();
  cluster.meta = {{"10.0.0.1", 7600}};
  ClusterKey key = MakeClientKey(cluster, Reader());
  auto read = ClusterKey::Parse(key.ToText(), "k");
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(read->ToText(), key.ToText());
  EXPECT_EQ(read->identity, key.identity);
  EXPECT_TRUE(HasSameOwner(*read, key));
  EXPECT_FALSE(HasSameOwner(key, cluster));
  EXPECT_EQ(key.ToText().find(cluster.ToText().substr(0, 64)), std::string::npos);
  EXPECT_FALSE(ClusterKey::Parse(std::string(64, 'a') + "\nidentity = x1\n", "k"));
}

TEST(PassTest, IsForOneKeyChunkAndChain) {
  const std::vector<ClusterKey::Secret> secrets = PassSecrets(ClusterKey::ForTest());
  const PassSubject subject{7, ChunkId(5), ChunkVersion(2)};
  pb::Extent extent;
  extent.set_lease(9);
  pb::WriteChunkRequest write;
  write.set_lease(9);
  for (uint64_t instance : {11u, 12u, 13u}) {
    pb::Replica* replica = extent.add_replicas();
    replica->set_instance(instance);
    replica->set_address("10.0.0." + std::to_string(instance));
    if (instance == 11) write.set_instance(instance);
    else *write.add_chain() = *replica;
  }
  PassTerms terms;
  const std::string pass = MakePass(secrets[0], subject, {4, true});
  ASSERT_TRUE(OpenPass(secrets, subject, pass, &terms));
  EXPECT_EQ(terms.epoch, 4u);
  EXPECT_TRUE(terms.reads);
  EXPECT_FALSE(OpenPass(secrets, {8, ChunkId(5), ChunkVersion(2)}, pass, &terms));
  EXPECT_FALSE(OpenPass(secrets, {7, ChunkId(6), ChunkVersion(2)}, pass, &terms));
  EXPECT_FALSE(OpenPass(secrets, {7, ChunkId(5), ChunkVersion(3)}, pass, &terms));
  EXPECT_FALSE(OpenPass(PassSecrets(ClusterKey::Random()), subject, pass, &terms));
  for (size_t i = 0; i < pass.size(); ++i) {
    std::string changed = pass;
    changed[i] ^= 1;
    EXPECT_FALSE(OpenPass(secrets, subject, changed, &terms)) << i;
  }
  write.set_pass(MakeWritePass(secrets[0], subject, {4, true}, extent));
  EXPECT_TRUE(OpenWritePass(secrets, subject, write, &terms));
  pb::WriteChunkRequest other = write;
  other.set_lease(10);
  EXPECT_FALSE(OpenWritePass(secrets, subject, other, &terms));
  other = write;
  // A write's access token must be invalid if a replica's address is altered. Otherwise a client could make a
  // chunkserver connect to any address with the cluster key.
  other.mutable_chain(1)->set_address("127.0.0.1:666");
  EXPECT_FALSE(OpenWritePass(secrets, subject, other, &terms));
  other = write;
  other.set_pass(pass);
  EXPECT_FALSE(OpenWritePass(secrets, subject, other, &terms));
}

TEST(PassTest, TellsWhereAChunkserverIs) {
  const std::vector<ClusterKey::Secret> secrets = PassSecrets(ClusterKey::ForTest());
  const std::string proof = MakePlaceProof(secrets[0], 4, "10.0.0.1:7610");
  uint32_t epoch = 0;
  ASSERT_TRUE(OpenPlaceProof(secrets, "10.0.0.1:7610", proof, &epoch));
  EXPECT_EQ(epoch, 4u);
  EXPECT_FALSE(OpenPlaceProof(secrets, "10.0.0.1:7611", proof, &epoch));
  EXPECT_FALSE(OpenPlaceProof(PassSecrets(ClusterKey::Random()), "10.0.0.1:7610", proof, &epoch));
  EXPECT_FALSE(OpenPlaceProof(secrets, "10.0.0.1:7610", "", &epoch));
}

}  // namespace
}  // namespace shoal
