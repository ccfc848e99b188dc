// Tests encrypted connections: that they work with a plain OpenSSL client, what an attacker on the network can see and
// do, and which peers are refused with which messages.
#include <gtest/gtest.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <mutex>
#include <set>

#include "common/proto/meta.pb.h"
#include "common/rpc/auth.h"
#include "common/rpc/tls_handshake.h"
#include "tests/fuzz/wire.h"
#include "tests/support/eventually.h"
#include "tests/support/relay.h"
#include "tests/unit/common/rpc_fixture.h"

namespace shoal {
namespace {

using namespace rpc_internal;
using fuzz::RequestFrame;
using test::Relay;

Task<Result<Typed<pb::GetXattrResponse>>> Echo(std::shared_ptr<Connection> c, std::string text, size_t payload,
                                               Duration timeout) {
  pb::GetXattrRequest request;
  request.set_name(text);
  Buffer bytes = Buffer::Allocate(payload);
  if (payload > 0) memset(bytes.mutable_data(), 'x', payload);
  Payload parts;
  if (payload > 0) parts.push_back(bytes);
  co_return co_await CallTyped<pb::GetXattrResponse>(c, pb::GET_XATTR, request, std::move(parts), timeout);
}

// Runs a server that answers GET_XATTR by echoing the request's name and payload. Encryption is required even on
// loopback.
class Encrypted : public test::RpcFixture {
 protected:
  Encrypted() {
    server_context_.key.plain.nowhere = client_context_.key.plain.nowhere = true;
    server_context_.role = pb::ROLE_CHUNKSERVER;
    server_context_.name = "server-with-a-name";
    client_context_.name = "mount:/mnt/quarterly-results";
    dispatcher_.On(pb::GET_XATTR, [this](Request request) {
      ++asked_;
      pb::GetXattrRequest in;
      ASSERT_TRUE(request.Parse(in));
      pb::GetXattrResponse out;
      out.set_value(in.name());
      Payload back;
      if (!request.payload().empty()) back.push_back(request.payload());
      request.Answer(out, std::move(back));
    });
    Serve([this](const std::shared_ptr<Connection>& c) {
      std::lock_guard lock(mutex_);
      seen_ = pb::Role_Name(c->peer_role()) + " " + c->peer_name();
      c->OnClose([this](const Error&, bool clean) { clean ? ++clean_ends_ : ++other_ends_; });
    });
  }
  std::string Seen() {
    std::lock_guard lock(mutex_);
    return seen_;
  }
  // Connects to the server through `relay`, so that the test can inspect or change all traffic.
  Result<std::shared_ptr<Connection>> ConnectBy(const Relay& relay, RpcContext& context) {
    client_loop_.Sync([&] { channel_ = std::make_unique<Channel>(client_loop_, context, relay.address()); });
    return RunOn(client_loop_, test::Connect(channel_.get()));
  }
  void ExpectService() {
    MakeChannel();
    auto c = RunOn(client_loop_, test::Connect(channel_.get(), true, 10s));
    ASSERT_TRUE(c) << ToString(c.error());
    EXPECT_TRUE(RunOn(client_loop_, Echo(*c, "x", 0, 5s)));
  }

  std::atomic<int> asked_{0}, clean_ends_{0}, other_ends_{0};
  std::mutex mutex_;
  std::string seen_;
};

// Records the bytes that a Relay forwards in each direction. The callback from Tap runs on the relay's thread.
struct Recording {
  std::mutex mutex;
  std::string from_client, from_server;
  Relay::Tap Tap() {
    return [this](bool client, char* bytes, size_t size) {
      std::lock_guard lock(mutex);
      (client ? from_client : from_server).append(bytes, size);
      return size;
    };
  }
  std::string All() {
    std::lock_guard lock(mutex);
    return from_client + from_server;
  }
  std::string FromClient() {
    std::lock_guard lock(mutex);
    return from_client;
  }
};

// A connection must encrypt a long send queue in portions, and return to the event loop in between. If encryption is
// slower than the network, the socket never fills up, and the loop would otherwise not get to read.
TEST_F(Encrypted, ALongQueueIsEncryptedInTurns) {
  MakeChannel();
  const auto c = RunOn(client_loop_, test::Connect(channel_.get()));
  ASSERT_TRUE(c) << ToString(c.error());
  // Three of these exceed what is encrypted in one go, but fit in a loopback socket's buffer.
  const Buffer bytes = Buffer::CopyOf(std::string(730'000, 'x'));
  client_loop_.Sync([&] {
    std::vector<PendingReply> calls;
    for (int i = 0; i < 3; ++i) calls.push_back((*c)->Call(pb::GET_XATTR, pb::GetXattrRequest(), {bytes}, 60s));
    (*c)->Flush();
    // Some bytes must still be queued, unless a separate I/O thread (wires_ > 0) has sent them meanwhile.
    EXPECT_TRUE(wires_ > 0 || (*c)->queued_bytes() > 0);
  });
}

TEST_F(Encrypted, AServerThatRefusesTls13IsNotSaidToHaveAnotherKey) {
  Relay relay(server_->port(), [](bool client, char* bytes, size_t size) {
    constexpr char kAlert[] = {21, 3, 3, 0, 2, 2, SSL_AD_PROTOCOL_VERSION};
    if (client || size < sizeof kAlert) return size;
    memcpy(bytes, kAlert, sizeof kAlert);
    return sizeof kAlert;
  });
  const auto refused = ConnectBy(relay, client_context_);
  ASSERT_FALSE(refused);
  EXPECT_TRUE(refused.error().message.contains("crypto policy")) << refused.error().message;
}

// ---- interoperability with OpenSSL ----

// A client that uses OpenSSL's own TLS implementation instead of Shoal's connection code.
class OpenSslClient {
 public:
  OpenSslClient(int fd, const ClusterKey& key, const std::string& identity)
      : fd_(fd), identity_(SealIdentity(key, identity)), psk_(KeyedHash(key.bytes, "shoal peer " + identity)) {
    context_ = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_min_proto_version(context_, TLS1_3_VERSION);
    SSL_CTX_set_ciphersuites(context_, "TLS_AES_128_GCM_SHA256");
    SSL_CTX_set_block_padding(context_, 500);
    SSL_CTX_set_psk_use_session_callback(
        context_, [](SSL* ssl, const EVP_MD*, const unsigned char** id, size_t* size, SSL_SESSION** session) {
          auto* self = static_cast<OpenSslClient*>(SSL_get_app_data(ssl));
          const unsigned char suite[] = {0x13, 0x01};
          *id = reinterpret_cast<const unsigned char*>(self->identity_.data());
          *size = self->identity_.size();
          *session = SSL_SESSION_new();
          SSL_SESSION_set1_master_key(*session, self->psk_.data(), self->psk_.size());
          SSL_SESSION_set_cipher(*session, SSL_CIPHER_find(ssl, suite));
          SSL_SESSION_set_protocol_version(*session, TLS1_3_VERSION);
          return 1;
        });
    ssl_ = SSL_new(context_);
    SSL_set_app_data(ssl_, this);
    SSL_set_fd(ssl_, fd);
  }
  ~OpenSslClient() {
    SSL_free(ssl_);
    SSL_CTX_free(context_);
    close(fd_);
  }
  bool Connect() { return SSL_connect(ssl_) == 1; }
  SSL* ssl() { return ssl_; }
  bool Send(std::string_view bytes) { return SSL_write(ssl_, bytes.data(), static_cast<int>(bytes.size())) > 0; }
  // Reads the next frame. Returns its status, and its message followed by its payload, or nothing if no valid header
  // arrives.
  std::optional<std::pair<uint32_t, std::string>> Receive() {
    std::string head = Read(kHeaderSize);
    if (head.size() < kHeaderSize) return std::nullopt;
    auto header = DecodeHeader(reinterpret_cast<const uint8_t*>(head.data()), {kMaxMessage, kMaxPayload});
    if (!header) return std::nullopt;
    return std::pair(header->status, Read(header->message_size + header->payload_size));
  }
  std::optional<std::pair<uint32_t, std::string>> Hello(pb::Role role) {
    pb::HelloRequest hello;
    hello.set_role(role);
    hello.set_protocol(kWireVersion);
    hello.set_nonce(std::string(kNonceSize, 'n'));
    Send(RequestFrame(1, pb::HELLO, 1000, hello.SerializeAsString()));
    return Receive();
  }

 private:
  std::string Read(size_t size) {
    std::string bytes(size, '\0');
    size_t have = 0;
    while (have < size) {
      const int n = SSL_read(ssl_, bytes.data() + have, static_cast<int>(size - have));
      if (n <= 0) break;
      have += static_cast<size_t>(n);
    }
    bytes.resize(have);
    return bytes;
  }
  const int fd_;
  const std::string identity_;
  const ClusterKey::Secret psk_;
  SSL_CTX* context_;
  SSL* ssl_;
};

std::string IdentityOf(pb::Role role, const std::string& name) {
  pb::PeerIdentity identity;
  identity.set_role(role);
  identity.set_name(name);
  return identity.SerializeAsString();
}

TEST_F(Encrypted, IsTls13ToOpenSsl) {
  OpenSslClient client(RawSocket(), server_context_.key, IdentityOf(pb::ROLE_CLIENT, "openssl"));
  ASSERT_TRUE(client.Connect());
  EXPECT_TRUE(SSL_session_reused(client.ssl()));
  auto greeted = client.Hello(pb::ROLE_CLIENT);
  ASSERT_TRUE(greeted);
  EXPECT_EQ(greeted->first, 0u);
  EXPECT_EQ(Seen(), "ROLE_CLIENT openssl");
  pb::GetXattrRequest request;
  request.set_name("name");
  const std::string payload(1'000'000, 'p');
  for (uint64_t i = 0; i < 20; ++i) {
    // Every fourth request, update the TLS keys, and ask the server to update its keys too.
    if (i % 4 == 1) {
      ASSERT_EQ(SSL_key_update(client.ssl(), SSL_KEY_UPDATE_REQUESTED), 1);
    }
    const std::string frame = RequestFrame(10 + i, pb::GET_XATTR, 5000, request.SerializeAsString(), payload);
    for (size_t at = 0; at < frame.size(); at += 100'001)
      ASSERT_TRUE(client.Send(std::string_view(frame).substr(at, 100'001)));
    auto answer = client.Receive();
    ASSERT_TRUE(answer) << i;
    EXPECT_EQ(answer->first, 0u);
    EXPECT_TRUE(answer->second.ends_with(payload));
  }
  EXPECT_EQ(SSL_shutdown(client.ssl()), 0);  // 0: the client has sent close_notify
  EXPECT_EQ(SSL_shutdown(client.ssl()), 1);  // 1: the server's close_notify has arrived
  EXPECT_TRUE(test::Eventually([&] { return clean_ends_ == 1; }));
}

TEST_F(Encrypted, AClientMayHaveOnlyTheGroupsOfFipsMode) {
  // With the second list, the server must ask the client for a new hello that uses P-256.
  for (const char* groups : {"P-256", "P-384:P-256"}) {
    OpenSslClient client(RawSocket(), server_context_.key, IdentityOf(pb::ROLE_CLIENT, "fips"));
    ASSERT_EQ(SSL_set1_groups_list(client.ssl(), groups), 1);
    ASSERT_TRUE(client.Connect()) << groups;
    EXPECT_TRUE(client.Hello(pb::ROLE_CLIENT));
  }
}

TEST_F(Encrypted, AChangedRecordIsNoCleanEndToItsSender) {
  std::atomic<bool> change{false};
  Relay relay(server_->port(), [&change](bool client, char* bytes, size_t size) {
    if (!client && change.exchange(false)) bytes[size - 1] ^= 4;
    return size;
  });
  auto c = ConnectBy(relay, client_context_);
  ASSERT_TRUE(c);
  change = true;
  EXPECT_FALSE(RunOn(client_loop_, Echo(*c, "x", 0, 5s)));
  EXPECT_TRUE(test::Eventually([&] { return clean_ends_ + other_ends_ == 1; }));
  EXPECT_EQ(clean_ends_, 0);
}

// ---- who is refused ----

TEST_F(Encrypted, NobodyIsMoreThanHisKeySays) {
  OpenSslClient client(RawSocket(), server_context_.key, IdentityOf(pb::ROLE_CLIENT, "laptop"));
  ASSERT_TRUE(client.Connect());
  auto greeted = client.Hello(pb::ROLE_METASERVER);
  ASSERT_TRUE(greeted);
  EXPECT_EQ(greeted->first, static_cast<uint32_t>(ErrorCode::kAuthFailed));
  EXPECT_FALSE(client.Receive());
  // An identity with an unknown field must be refused, because the field may be a restriction that this version can't
  // enforce.
  OpenSslClient limited(RawSocket(), server_context_.key, IdentityOf(pb::ROLE_CLIENT, "laptop") + "\x38\x01");
  EXPECT_FALSE(limited.Connect());
  ClusterKey other = ClusterKey::Random();
  OpenSslClient stranger(RawSocket(), other, IdentityOf(pb::ROLE_CLIENT, "laptop"));
  EXPECT_FALSE(stranger.Connect());
  ExpectService();
}

TEST_F(Encrypted, WhoeverAnswersMustHaveTheKey) {
  client_context_.key.bytes[0] ^= 1;
  auto other_key = RunOn(client_loop_, test::Connect(channel_.get()));
  ASSERT_FALSE(other_key);
  const std::string at = "127.0.0.1:" + std::to_string(server_->port());
  EXPECT_EQ(other_key.error().code, ErrorCode::kAuthFailed);
  EXPECT_EQ(other_key.error().message,
            "the server at " + at + " has a different cluster key, so it belongs to another cluster");
  // Simulate a web server that listens on the port instead of Shoal.
  Relay web(server_->port(), [](bool client, char* bytes, size_t size) {
    if (!client) memcpy(bytes, "HTTP/1.1 400 Bad Request\r\n\r\n", std::min<size_t>(size, 28));
    return size;
  });
  for (const bool encrypted : {true, false}) {
    client_context_.key.plain.nowhere = encrypted;
    auto no_shoal = ConnectBy(web, client_context_);
    ASSERT_FALSE(no_shoal);
    EXPECT_EQ(no_shoal.error().code, ErrorCode::kBadMessage);
    EXPECT_TRUE(no_shoal.error().message.starts_with("what answers at " + web.address().ToString() +
                                                     " is no server of Shoal: check the address and the port"))
        << no_shoal.error().message;
  }
}

TEST_F(Encrypted, OldClientsHearWhatToDo) {
  fuzz::Wire old(server_->port());
  pb::HelloRequest hello;
  hello.set_role(pb::ROLE_CLIENT);
  hello.set_nonce(std::string(kNonceSize, 'n'));
  old.Send(RequestFrame(1, pb::HELLO, 1000, hello.SerializeAsString()));
  auto answer = old.Receive();
  ASSERT_TRUE(answer);
  pb::ErrorDetail detail;
  ASSERT_TRUE(detail.ParseFromString(answer->message));
  EXPECT_EQ(
      detail.message(),
      "connections from 127.0.0.1 must be encrypted: upgrade Shoal there, or name the network in the key files of "
      "both machines (plain = SUBNET) if it is private already");
  EXPECT_FALSE(old.Receive());
}

// The client sees no need to encrypt, but the server requires it, as when a forwarded port makes a remote server look
// local. The client must switch to encryption.
TEST_F(Encrypted, ClientsEncryptWhereTheServerWantsIt) {
  client_context_.key.plain.nowhere = false;
  auto c = RunOn(client_loop_, test::Connect(channel_.get()));
  ASSERT_TRUE(c) << ToString(c.error());
  EXPECT_TRUE((*c)->encrypted());
  EXPECT_TRUE(RunOn(client_loop_, Echo(*c, "x", 0, 5s)));
}

TEST_F(Encrypted, AServerKnowsItsOwnConnections) {
  client_loop_.Sync([&] {
    channel_ = std::make_unique<Channel>(client_loop_, server_context_, Address{"127.0.0.1", server_->port()});
  });
  auto itself = RunOn(client_loop_, test::Connect(channel_.get()));
  ASSERT_FALSE(itself);
  EXPECT_EQ(itself.error().message, "somebody has sent this server its own connection back");
}

// ---- eavesdropping ----

std::set<std::string> Windows(const std::string& bytes) {
  std::set<std::string> windows;
  for (size_t i = 0; i + 8 <= bytes.size(); ++i) windows.insert(bytes.substr(i, 8));
  return windows;
}

TEST_F(Encrypted, NothingReadableIsOnTheWire) {
  server_context_.cluster_uuid = "7b1c2a52-cluster";
  const std::string key(server_context_.key.bytes.begin(), server_context_.key.bytes.end());
  const std::vector<std::string> secrets = {"quarterly-results", "server-with-a-name", "7b1c2a52-cluster",
                                            "salaries.xls",      std::string(8, 'x'),  key.substr(0, 8)};
  for (const bool plain : {true, false}) {
    Recording recording;
    Relay relay(server_->port(), recording.Tap());
    server_context_.key.plain.nowhere = client_context_.key.plain.nowhere = !plain;
    auto c = ConnectBy(relay, client_context_);
    ASSERT_TRUE(c) << ToString(c.error());
    ASSERT_TRUE(RunOn(client_loop_, Echo(*c, "salaries.xls", 100'000, 5s)));
    const std::string wire = recording.All();
    EXPECT_GT(wire.size(), 200'000u);
    size_t found = 0;
    for (const std::string& secret : secrets) found += wire.find(secret) != wire.npos;
    EXPECT_EQ(found, plain ? secrets.size() - 1 : 0);  // The key is never sent, even on an unencrypted connection.
  }
}

TEST_F(Encrypted, ConnectionsOfOneClientLookLikeThoseOfTwo) {
  RpcContext other;
  other.key = client_context_.key;
  other.name = "someone else with a longer name than the first one has";
  std::vector<std::string> hellos;
  RpcContext* const same = &client_context_;
  for (RpcContext* context : {same, same, same, same, &other}) {
    Recording recording;
    Relay relay(server_->port(), recording.Tap());
    ASSERT_TRUE(ConnectBy(relay, *context));
    hellos.push_back(recording.FromClient());
    const size_t length = static_cast<uint8_t>(hellos.back()[3]) << 8 | static_cast<uint8_t>(hellos.back()[4]);
    hellos.back().resize(5 + length);  // keep only the first TLS record, the client's hello
    client_loop_.Sync([&] { channel_.reset(); });
  }
  EXPECT_EQ(hellos.front().size(), hellos.back().size());
  // Find the 8-byte sequences that all four hellos of the same client share. Each must also be in the other client's
  // hello, or it would identify the client. Two hellos would not do: a sequence that ends in one random byte matches by
  // chance once in 256 times.
  std::set<std::string> common = Windows(hellos[0]);
  for (int i : {1, 2, 3}) {
    const std::set<std::string> also = Windows(hellos[i]);
    std::erase_if(common, [&](const std::string& window) { return !also.contains(window); });
  }
  EXPECT_FALSE(common.empty());
  const std::set<std::string> others = Windows(hellos.back());
  for (const std::string& window : common) EXPECT_TRUE(others.contains(window));
}

// ---- replayed, truncated and altered traffic ----

TEST_F(Encrypted, ARepeatedConnectionDoesNothing) {
  Recording recording;
  Relay relay(server_->port(), recording.Tap());
  auto c = ConnectBy(relay, client_context_);
  ASSERT_TRUE(c);
  ASSERT_TRUE(RunOn(client_loop_, Echo(*c, "once", 100, 5s)));
  ASSERT_EQ(asked_, 1);
  const std::string sent = recording.FromClient();
  fuzz::Wire again(server_->port());
  again.Send(sent);
  again.ShutDown();
  int fd = RawSocket();
  ASSERT_EQ(write(fd, sent.data(), sent.size()), static_cast<ssize_t>(sent.size()));
  char sink[4096];
  while (read(fd, sink, sizeof sink) > 0) {
  }
  close(fd);
  ExpectService();
  EXPECT_EQ(asked_, 2);  // only ExpectService added a request; the replays were not executed
}

TEST_F(Encrypted, SeveralConnectionsEncryptOnSeveralThreads) {
  EventLoop one("one"), two("two");
  one.Start();
  two.Start();
  RpcServer server(std::vector<EventLoop*>{&one, &two}, server_context_, dispatcher_);
  ASSERT_TRUE(server.Listen({"127.0.0.1", 0}));
  auto worked = [](EventLoop& loop) {  // returns the CPU time of the loop's thread, in seconds
    timespec time{};
    loop.Sync([&] { clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time); });
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
  };
  const double one_before = worked(one), two_before = worked(two);
  for (int i = 0; i < 2; ++i) {
    client_loop_.Sync([&] {
      channel_ = std::make_unique<Channel>(client_loop_, client_context_, Address{"127.0.0.1", server.port()});
    });
    auto connection = RunOn(client_loop_, test::Connect(channel_.get()));
    ASSERT_TRUE(connection) << ToString(connection.error());
    ASSERT_TRUE((*connection)->encrypted());
    for (int mib = 0; mib < 10; ++mib) ASSERT_TRUE(RunOn(client_loop_, Echo(*connection, "x", 1 << 20, 10s)));
  }
  const double by_one = worked(one) - one_before, by_two = worked(two) - two_before;
  EXPECT_GT(by_one, 0.2 * (by_one + by_two));
  EXPECT_GT(by_two, 0.2 * (by_one + by_two));
  server.Stop();
  one.Stop();
  two.Stop();
}

TEST_F(Encrypted, EndsInEveryStateHarmNobody) {
  Recording recording;
  {
    Relay relay(server_->port(), recording.Tap());
    auto c = ConnectBy(relay, client_context_);
    ASSERT_TRUE(c);
    ASSERT_TRUE(RunOn(client_loop_, Echo(*c, "x", 100, 5s)));
  }
  const std::string sent = recording.FromClient();
  for (size_t size = 1; size < sent.size(); size += 13) {  // Simulate clients that disconnect after `size` bytes.
    int fd = RawSocket();
    ASSERT_EQ(write(fd, sent.data(), size), static_cast<ssize_t>(size));
    close(fd);
  }
  const size_t answered = recording.All().size() - sent.size();
  // Simulate servers whose replies break off after `limit` bytes.
  for (size_t limit = 0; limit < answered; limit += 29) {
    auto passed = std::make_shared<size_t>(0);
    Relay relay(server_->port(), [passed, limit](bool client, char*, size_t size) {
      if (client) return size;
      const size_t now = std::min(size, limit - *passed);
      *passed += now;
      return now;
    });
    auto c = ConnectBy(relay, client_context_);
    if (c) {
      EXPECT_FALSE(RunOn(client_loop_, Echo(*c, "x", 100, 5s)));
    }
  }
  ExpectService();
}

TEST_F(Encrypted, ChangedBytesNeverArrive) {
  // Flip a bit at each of these offsets of the stream, which lie in the handshake and in the payload.
  for (size_t at : {20u, 600u, 5'000u, 40'000u, 99'000u}) {
    for (const bool of_client : {true, false}) {
      auto passed = std::make_shared<size_t>(0);
      Relay relay(server_->port(), [passed, at, of_client](bool client, char* bytes, size_t size) {
        if (client != of_client) return size;
        if (*passed <= at && at < *passed + size) bytes[at - *passed] ^= 4;
        *passed += size;
        return size;
      });
      auto c = ConnectBy(relay, client_context_);
      if (!c) continue;
      auto reply = RunOn(client_loop_, Echo(*c, "x", 100'000, 5s));
      ASSERT_FALSE(reply);
      EXPECT_EQ(reply.error().code, ErrorCode::kUnavailable) << reply.error().message;
    }
  }
  ExpectService();
}

TEST_F(Encrypted, HalfOpenHandshakesAreBounded) {
  Recording recording;
  {
    Relay relay(server_->port(), recording.Tap());
    ASSERT_TRUE(ConnectBy(relay, client_context_));
  }
  const std::string hello = recording.FromClient().substr(0, 400);
  std::vector<int> strangers;
  for (int i = 0; i < 600; ++i) {
    strangers.push_back(RawSocket());
    ASSERT_EQ(write(strangers.back(), hello.data(), hello.size()), static_cast<ssize_t>(hello.size()));
  }
  ExpectService();
  char byte;
  EXPECT_LE(recv(strangers.front(), &byte, 1, 0), 0);  // the server has closed the oldest half-open connection
  for (int fd : strangers) close(fd);
}

}  // namespace
}  // namespace shoal
