// The RPC layer over real sockets on loopback: plain, and encrypted where SHOAL_TEST_ENCRYPTED is set (as ctest runs it
// a second time).
#include "common/rpc/rpc.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <future>
#include <random>

#include "common/proto/meta.pb.h"
#include "common/rpc/frame.h"
#include "tests/support/eventually.h"
#include "tests/support/held_port.h"
#include "tests/unit/common/rpc_fixture.h"

namespace shoal {
namespace {

using test::Connect;

Task<Result<Typed<pb::GetXattrResponse>>> Echo(std::shared_ptr<Connection> c, std::string text, size_t payload,
                                               Duration timeout) {
  pb::GetXattrRequest request;
  request.set_name(text);
  Payload parts;
  if (payload) {
    Buffer b = Buffer::Allocate(payload);
    memset(b.mutable_data(), 'x', payload);
    parts.push_back(b.Slice(0, payload / 2));
    parts.push_back(b.Slice(payload / 2, payload - payload / 2));
  }
  co_return co_await CallTyped<pb::GetXattrResponse>(c, pb::GET_XATTR, request, std::move(parts), timeout);
}

bool WantEncrypted() { return getenv("SHOAL_TEST_ENCRYPTED") != nullptr; }

// A server whose GET_XATTR echoes name and payload, and whose LOOKUP never answers while `held` keeps the request.
class RpcTest : public test::RpcFixture {
 protected:
  RpcTest() {
    server_context_.key.plain.nowhere = client_context_.key.plain.nowhere = WantEncrypted();
    server_context_.role = pb::ROLE_METASERVER;
    client_context_.name = "tester";
    dispatcher_.On(pb::GET_XATTR, [](Request request) {
      pb::GetXattrRequest in;
      ASSERT_TRUE(request.Parse(in));
      pb::GetXattrResponse out;
      out.set_value(in.name());
      Payload back;
      if (!request.payload().empty()) back.push_back(request.payload());
      request.Answer(out, std::move(back), TxnId(42));
    });
    dispatcher_.On(pb::LOOKUP, [this](Request request) {
      held_.push_back(std::move(request));
      if (on_held_) on_held_();
    });
    dispatcher_.On(pb::RMDIR, [](Request request) {
      request.AnswerError(Error{ErrorCode::kNotEmpty, "full of things", ErrorReason::kSetByOperator});
    });
    Serve();
  }
  std::shared_ptr<Connection> Connected() {
    auto c = RunOn(client_loop_, Connect(channel_.get()));
    EXPECT_TRUE(c) << (c ? "" : ToString(c.error()));
    return c ? *c : nullptr;
  }
  std::function<void()> on_held_;
};

TEST_F(RpcTest, EchoesMessagesAndPayloadsOfEverySize) {
  auto c = Connected();
  for (size_t message : {0u, 1u, 100u, 8100u, 8192u, 40000u, 1000000u}) {
    for (size_t payload : {0u, 1u, 4096u, 16384u, 16385u, 1u << 20, 4u << 20}) {
      auto reply = RunOn(client_loop_, Echo(c, std::string(message, 'm'), payload, 10s));
      ASSERT_TRUE(reply) << ToString(reply.error()) << " " << message << " " << payload;
      EXPECT_EQ(reply->message.value().size(), message);
      ASSERT_EQ(reply->payload.size(), payload);
      EXPECT_EQ(reply->payload.view().find_first_not_of('x'), std::string_view::npos);
      EXPECT_EQ(reply->txn.value, 42u);
    }
  }
  EXPECT_EQ(client_context_.txn.load(), 42u);
  EXPECT_EQ(c->encrypted(), WantEncrypted());
}

TEST_F(RpcTest, TooLargeARequestFailsByItselfAndTheConnectionLives) {
  auto c = Connected();
  auto reply = RunOn(client_loop_, Echo(c, "x", kMaxPayload + 1, 5s));
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kTooLarge);
  EXPECT_TRUE(RunOn(client_loop_, Echo(c, "x", 0, 5s)));
}

Task<Result<Typed<pb::AttrResponse>>> Lookup(std::shared_ptr<Connection> c, Duration timeout) {
  pb::LookupRequest request;
  co_return co_await CallTyped<pb::AttrResponse>(c, pb::LOOKUP, request, {}, timeout);
}

Task<Result<Typed<pb::UnlinkResponse>>> Rmdir(std::shared_ptr<Connection> c) {
  pb::UnlinkRequest request;
  co_return co_await CallTyped<pb::UnlinkResponse>(c, pb::RMDIR, request, {}, 5s);
}

Task<Result<Typed<pb::PingResponse>>> Unknown(std::shared_ptr<Connection> c) {
  pb::PingRequest request;
  co_return co_await CallTyped<pb::PingResponse>(c, static_cast<pb::Method>(999), request, {}, 5s);
}

TEST_F(RpcTest, ErrorsTravelWithTheirTextAndUnknownMethodsAreAnswered) {
  auto c = Connected();
  auto full = RunOn(client_loop_, Rmdir(c));
  ASSERT_FALSE(full);
  EXPECT_EQ(full.error().code, ErrorCode::kNotEmpty);
  EXPECT_EQ(full.error().message, "full of things");
  EXPECT_EQ(full.error().reason, ErrorReason::kSetByOperator);
  auto unknown = RunOn(client_loop_, Unknown(c));
  ASSERT_FALSE(unknown);
  EXPECT_EQ(unknown.error().code, ErrorCode::kUnknownMethod);
}

TEST_F(RpcTest, AFailureToConnectHasItsReason) {
  const test::HeldPort nobody;
  Channel channel(client_loop_, client_context_, Address{"127.0.0.1", nobody.number()});
  for (const bool wait : {false, true}) {
    const auto made = RunOn(client_loop_, channel.Get(wait ? 50ms : 5000ms, wait));
    ASSERT_FALSE(made);
    EXPECT_EQ(made.error().reason, ErrorReason::kConnectionRefused) << made.error().message;
  }
  RunOn(client_loop_, channel.Stop());
}

TEST_F(RpcTest, ACallEndsAtItsDeadline) {
  auto c = Connected();
  auto start = std::chrono::steady_clock::now();
  auto reply = RunOn(client_loop_, Lookup(c, 200ms));
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kTimeout);
  EXPECT_GE(std::chrono::steady_clock::now() - start, 200ms);
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - start, 3s));
}

TEST_F(RpcTest, ALostConnectionFailsItsCallsAndTheChannelMakesANewOne) {
  auto c = Connected();
  std::promise<void> arrived;
  on_held_ = [&] { arrived.set_value(); };
  auto waiting = std::async(std::launch::async, [&] { return RunOn(client_loop_, Lookup(c, 30s)); });
  arrived.get_future().wait();
  server_loop_.Sync([&] {
    auto connection = held_.back().connection();
    connection->Close(Error{ErrorCode::kCancelled, "test"});
  });
  auto reply = waiting.get();
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kUnavailable);
  auto again = Connected();
  ASSERT_NE(again, c);
  EXPECT_TRUE(RunOn(client_loop_, Echo(again, "back", 0, 5s)));
}

TEST_F(RpcTest, CloseSoonLetsNoAnswerPassAndTearsDownInALaterHandler) {
  auto c = Connected();
  std::promise<void> arrived, told;
  on_held_ = [&] { arrived.set_value(); };
  auto waiting = std::async(std::launch::async, [&] { return RunOn(client_loop_, Lookup(c, 30s)); });
  arrived.get_future().wait();
  const std::future<void> ended = told.get_future();
  server_loop_.Sync([&] {
    auto connection = held_.back().connection();
    connection->OnClose([&](const Error&, bool) { told.set_value(); });
    connection->CloseSoon(Error{ErrorCode::kCancelled, "test"});
    held_.back().AnswerError(Error{ErrorCode::kNotEmpty, "too late"});
    EXPECT_TRUE(connection->closed());
    EXPECT_EQ(ended.wait_for(0s), std::future_status::timeout);
  });
  ended.wait();
  auto reply = waiting.get();
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kUnavailable);
}

TEST_F(RpcTest, AnotherKeyIsRefusedOnBothSides) {
  client_context_.key.bytes[3] ^= 1;
  auto c = RunOn(client_loop_, Connect(channel_.get()));
  ASSERT_FALSE(c);
  EXPECT_EQ(c.error().code, ErrorCode::kAuthFailed);
  EXPECT_EQ(c.error().message, "the server at 127.0.0.1:" + std::to_string(server_->port()) +
                                   " has a different cluster key, so it belongs to another cluster");
}

TEST_F(RpcTest, AnotherClusterIsRefusedByName) {
  server_context_.cluster_uuid = "uuid-one";
  client_context_.cluster_uuid = "uuid-two";
  auto c = RunOn(client_loop_, Connect(channel_.get()));
  ASSERT_FALSE(c);
  EXPECT_EQ(c.error().code, ErrorCode::kWrongCluster);
  EXPECT_NE(c.error().message.find("uuid-two"), std::string::npos);
}

// As a chunkserver with a blank disk, at the address of one that a client knows.
TEST_F(RpcTest, AServerThatJoinsAnotherClusterEndsTheConnectionsOfBefore) {
  client_context_.BelongTo("uuid-two");
  const auto c = Connected();
  ASSERT_TRUE(RunOn(client_loop_, Echo(c, "x", 0, 5s)));
  server_context_.BelongTo("uuid-one");
  EXPECT_FALSE(RunOn(client_loop_, Echo(c, "x", 0, 5s)));
}

TEST_F(RpcTest, AServerHearsOfAnotherClusterWhichLearnsNothingOfIt) {
  std::string heard;
  server_context_.admit = [&heard](const Visitor& visitor) {
    heard = visitor.cluster;
    return Status();
  };
  server_context_.cluster_uuid = "uuid-one";
  server_context_.incarnation = 7;
  client_context_.BelongTo("uuid-two");
  const auto c = RunOn(client_loop_, Connect(channel_.get()));
  ASSERT_FALSE(c);
  EXPECT_EQ(c.error().code, ErrorCode::kWrongCluster);
  EXPECT_EQ(heard, "uuid-two");
  EXPECT_EQ(client_context_.incarnation, 0u);
}

TEST_F(RpcTest, AServerRefusesAnOlderWireVersionAndHearsOfIt) {
  std::string heard;
  server_context_.admit = [&heard](const Visitor& visitor) {
    if (!visitor.wire) heard = visitor.wire.error().message;
    return Status();
  };
  server_context_.name = "meta";
  client_context_.wire_version = 1;
  const auto c = RunOn(client_loop_, Connect(channel_.get()));
  ASSERT_FALSE(c);
  EXPECT_EQ(c.error().code, ErrorCode::kNotSupported);
  EXPECT_EQ(c.error().reason, ErrorReason::kOtherWireVersion);
  EXPECT_EQ(c.error().message,
            "client 'tester' on 127.0.0.1 runs Shoal unversioned (wire version 1), and can't work with metaserver "
            "'meta', which runs unversioned (wire version " +
                std::to_string(kWireVersion) + "): unmount or stop that client, upgrade it, and start it again");
  EXPECT_EQ(heard, c.error().message);
}

TEST_F(RpcTest, ANewerWireVersionIsToldToUpgradeTheServer) {
  client_context_.wire_version = kWireVersion + 1;
  const auto c = RunOn(client_loop_, Connect(channel_.get()));
  ASSERT_FALSE(c);
  EXPECT_EQ(c.error().code, ErrorCode::kNotSupported);
  EXPECT_TRUE(c.error().message.starts_with("metaserver ")) << c.error().message;
  EXPECT_TRUE(c.error().message.contains("stop that server")) << c.error().message;
}

TEST_F(RpcTest, ARunningClientOfAnotherWireVersionIsRefusedForGood) {
  server_context_.cluster_uuid = "uuid-one";
  client_context_.BelongTo("uuid-one");
  client_context_.wire_version = 1;
  const auto c = RunOn(client_loop_, Connect(channel_.get()));
  ASSERT_FALSE(c);
  EXPECT_EQ(c.error().code, ErrorCode::kAccessDenied);
  EXPECT_EQ(c.error().reason, ErrorReason::kOtherWireVersion);
}

TEST_F(RpcTest, AMetaserverOfAnEarlierLifeIsRefused) {
  server_context_.incarnation = 3;
  ASSERT_TRUE(RunOn(client_loop_, Echo(Connected(), "x", 0, 5s)));
  EXPECT_EQ(client_context_.incarnation.load(), 3u);
  client_context_.incarnation = 4;
  auto reply = RunOn(client_loop_, Echo(Connected(), "x", 0, 5s));
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kOldIncarnation);
}

TEST_F(RpcTest, TheServerCallsItsClientOnTheSameConnection) {
  Dispatcher mine;
  mine.On(pb::PING, [](Request request) { request.Answer(pb::PingResponse()); });
  mine.On(pb::RMDIR, [](Request request) { request.AnswerError(Error{ErrorCode::kBusy, "client side"}); });
  MakeChannel(&mine);
  auto c = Connected();
  std::promise<std::shared_ptr<Connection>> seen;
  on_held_ = [&] { seen.set_value(held_.back().connection()); };
  auto waiting = std::async(std::launch::async, [&] { return RunOn(client_loop_, Lookup(c, 30s)); });
  auto from_server = seen.get_future().get();
  auto reply = RunOn(server_loop_, Rmdir(from_server));
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().message, "client side");
  server_loop_.Sync([&] { held_.clear(); });  // dropped unanswered: kInternal
  auto dropped = waiting.get();
  ASSERT_FALSE(dropped);
  EXPECT_EQ(dropped.error().code, ErrorCode::kInternal);
  client_loop_.Sync([&] { channel_.reset(); });  // before `mine` goes
}

TEST_F(RpcTest, GarbageEndsTheConnectionNotTheServer) {
  std::mt19937 random(7);
  for (int i = 0; i < 50; ++i) {
    int fd = RawSocket();
    std::string bytes(1 + random() % 5000, '\0');
    for (char& b : bytes) b = static_cast<char>(random());
    if (i % 2) memcpy(bytes.data(), "SHL1", std::min<size_t>(4, bytes.size()));  // gets past the magic
    if (bytes.size() >= 48 && i % 4 == 1) bytes[4] = 1;
    (void)!write(fd, bytes.data(), bytes.size());
    shutdown(fd, SHUT_WR);
    char sink[4096];
    while (read(fd, sink, sizeof sink) > 0) {
    }
    close(fd);
  }
  EXPECT_TRUE(RunOn(client_loop_, Echo(Connected(), "alive", 0, 5s)));
}

TEST_F(RpcTest, ADamagedMessageIsNoticed) {
  // A HELLO whose message was changed after its checksum was made.
  int fd = RawSocket();
  unsigned char frame[49] = {'S', 'H', 'L', '1', 1, 0, 1, 0};
  frame[32] = 1;
  ASSERT_EQ(write(fd, frame, sizeof frame), static_cast<ssize_t>(sizeof frame));
  char sink[64];
  EXPECT_LE(read(fd, sink, sizeof sink), 0);  // closed without an answer
  close(fd);
}

TEST_F(RpcTest, OneWhoOnlyClaimsToBeAMetaserverIsNotBelieved) {
  using namespace rpc_internal;
  server_context_.role = pb::ROLE_CHUNKSERVER;
  server_context_.incarnation = 3;
  int fd = RawSocket();
  auto send = [&](pb::Method method, const google::protobuf::MessageLite& message) {
    std::string body = message.SerializeAsString(), bytes(kHeaderSize, '\0');
    FrameHeader header{
        .kind = kRequestKind, .method = static_cast<uint16_t>(method), .id = 1, .txn = 99, .incarnation = 99};
    header.message_size = static_cast<uint32_t>(body.size());
    EncodeHeader(header, body, reinterpret_cast<uint8_t*>(bytes.data()));
    bytes += body;
    ASSERT_EQ(write(fd, bytes.data(), bytes.size()), static_cast<ssize_t>(bytes.size()));
  };
  pb::HelloRequest hello;
  hello.set_role(pb::ROLE_METASERVER);
  hello.set_nonce(std::string(32, 'n'));
  send(pb::HELLO, hello);
  pb::ProveRequest prove;
  prove.set_proof("none");
  send(pb::PROVE, prove);
  char sink[4096];
  while (read(fd, sink, sizeof sink) > 0) {
  }
  close(fd);
  EXPECT_EQ(server_context_.incarnation.load(), 3u);
  EXPECT_EQ(server_context_.txn.load(), 0u);
}

TEST_F(RpcTest, ListensOnAnyAddressOfThisMachineAndOnNoTakenPort) {
  RpcServer other({&server_loop_}, server_context_, dispatcher_);
  auto taken = other.Listen({"127.0.0.1", server_->port()});
  ASSERT_FALSE(taken);
  EXPECT_EQ(taken.error().code, ErrorCode::kBusy);
  RpcServer by_name({&server_loop_}, server_context_, dispatcher_), all({&server_loop_}, server_context_, dispatcher_);
  auto name = by_name.Listen({"somewhere", 0});
  ASSERT_FALSE(name);
  EXPECT_NE(name.error().message.find("give an IP address"), std::string::npos) << name.error().message;
  ASSERT_TRUE(all.Listen({"::", 0}));
  client_loop_.Sync([&] {
    channel_ = std::make_unique<Channel>(client_loop_, client_context_, Address{"127.0.0.1", all.port()});
  });
  auto c = Connected();  // by IPv4, which is shown as such
  ASSERT_NE(c, nullptr);
  EXPECT_EQ(c->peer_host(), "127.0.0.1");
  EXPECT_EQ(c->local_host(), "127.0.0.1");
  EXPECT_TRUE(RunOn(client_loop_, Echo(c, "x", 0, 5s)));
}

Task<void> Flood(std::shared_ptr<Connection> c, int* done) {
  auto reply = co_await Echo(c, "flood", 1 << 20, 60s);
  if (reply) ++*done;
}

Task<int> FloodAll(EventLoop* loop, std::shared_ptr<Connection> c, int count) {
  TaskGroup group(*loop);
  int done = 0;
  for (int i = 0; i < count; ++i) group.Spawn(Flood(c, &done));
  co_await group.Join();
  co_return done;
}

TEST_F(RpcTest, ManyLargeCallsAtOnceAllComeBack) {
  EXPECT_EQ(RunOn(client_loop_, FloodAll(&client_loop_, Connected(), 300)), 300);
}

TEST_F(RpcTest, ChannelWaitsForAServerThatComesLater) {
  const test::HeldPort port;
  client_loop_.Sync([&] {
    channel_ = std::make_unique<Channel>(client_loop_, client_context_, Address{"127.0.0.1", port.number()});
  });
  auto now = RunOn(client_loop_, Connect(channel_.get()));
  EXPECT_FALSE(now);
  auto later = std::async(std::launch::async, [&] { return RunOn(client_loop_, Connect(channel_.get(), true)); });
  RpcServer server({&server_loop_}, server_context_, dispatcher_);
  EXPECT_TRUE(server.Listen({"127.0.0.1", port.number()}));
  auto c = later.get();
  ASSERT_TRUE(c) << ToString(c.error());
  EXPECT_TRUE(RunOn(client_loop_, Echo(*c, "x", 0, 5s)));
}

// Has no room for a connection: whoever makes one hears nothing, as of a machine that is gone (listen(2)).
class SilentAddress {
 public:
  SilentAddress() {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof at;
    EXPECT_EQ(bind(listener_, reinterpret_cast<sockaddr*>(&at), size), 0);
    EXPECT_EQ(listen(listener_, 0), 0);
    EXPECT_EQ(getsockname(listener_, reinterpret_cast<sockaddr*>(&at), &size), 0);
    EXPECT_EQ(connect(first_, reinterpret_cast<sockaddr*>(&at), size), 0);
    port_ = ntohs(at.sin_port);
  }
  ~SilentAddress() {
    close(first_);
    close(listener_);
  }
  Address address() const { return {"127.0.0.1", port_}; }

 private:
  int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0),
      first_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  uint16_t port_ = 0;
};

TEST_F(RpcTest, EveryAddressOfAServerGetsItsTry) {
  const SilentAddress silent;
  RpcContext stranger;  // with another key
  RpcServer other({&server_loop_}, stranger, dispatcher_);
  ASSERT_TRUE(other.Listen({"127.0.0.1", 0}));
  const Address ours{"127.0.0.1", server_->port()}, theirs{"127.0.0.1", other.port()};
  auto connect = [&](std::vector<Address> addresses) {
    client_loop_.Sync([&] { channel_ = std::make_unique<Channel>(client_loop_, client_context_, addresses); });
    return RunOn(client_loop_, Connect(channel_.get()));
  };
  const auto begin = std::chrono::steady_clock::now();
  auto c = connect({silent.address(), theirs, ours});
  ASSERT_TRUE(c) << ToString(c.error());
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - begin, 2s));  // before the first is given up
  EXPECT_TRUE(RunOn(client_loop_, Echo(*c, "x", 0, 5s)));

  c = connect({{"127.0.0.1", 1}, theirs, {"127.0.0.1", 1}});  // who answers says more than who does not
  ASSERT_FALSE(c);
  EXPECT_EQ(c.error().code, ErrorCode::kAuthFailed);
  other.Stop();
}

TEST_F(RpcTest, AConnectionTellsHowFarItsBytesHaveCome) {
  auto c = Connected();
  ASSERT_TRUE(RunOn(client_loop_, Echo(c, "x", 1 << 20, 5s)));
  Connection::Sent sent;
  uint64_t received = 0;
  client_loop_.Sync([&] { sent = c->sent(), received = c->received_bytes(); });
  EXPECT_GT(sent.queued, 1u << 20);
  EXPECT_EQ(sent.acknowledged, sent.queued);  // it was answered
  EXPECT_GT(received, 1u << 20);
  EXPECT_EQ(c->peer_port(), server_->port());
  EXPECT_NE(c->local_port(), 0);
}

Task<Result<Reply>> GivenUp(EventLoop* loop, std::shared_ptr<Connection> c) {
  pb::LookupRequest request;
  PendingReply pending = c->Call(pb::LOOKUP, request, {}, 60s);
  auto timer = loop->RunAfter(10ms, [pending]() mutable { pending.GiveUp({ErrorCode::kBusy, "given up"}); });
  co_return co_await pending;
}

TEST_F(RpcTest, AnAnswerNeedNotBeAwaited) {
  auto reply = RunOn(client_loop_, GivenUp(&client_loop_, Connected()));
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kBusy);
}

TEST_F(RpcTest, ANameMustLeadToTheServerThatAdvertisesIt) {
  struct Case {
    pb::Role role;
    const char *advertised, *asked;
    bool expects_advertised, connects;
  };
  for (const Case& one : {Case{pb::ROLE_CHUNKSERVER, "localhost", "localhost", false, true},
                          Case{pb::ROLE_CHUNKSERVER, "another", "localhost", false, false},
                          Case{pb::ROLE_CHUNKSERVER, "another", "127.0.0.1", false, true},
                          Case{pb::ROLE_METASERVER, "another", "localhost", false, true},
                          Case{pb::ROLE_METASERVER, "another", "localhost", true, false}}) {
    server_loop_.Sync([&] {
      server_context_.role = one.role;
      server_context_.advertised = {one.advertised};
    });
    client_loop_.Sync([&] {
      channel_ = std::make_unique<Channel>(client_loop_, client_context_, Address{one.asked, server_->port()});
      if (one.expects_advertised) channel_->ExpectAdvertised();
    });
    const auto made = RunOn(client_loop_, test::Connect(channel_.get()));
    ASSERT_EQ(made.has_value(), one.connects) << one.role << " " << one.advertised << " " << one.asked;
    EXPECT_TRUE(made || made.error().code == ErrorCode::kUnavailable);
  }
}

TEST(AddressTest, Parses) {
  EXPECT_EQ(Address::Parse("h", 7)->ToString(), "h:7");
  EXPECT_EQ(Address::Parse("h:9", 7)->ToString(), "h:9");
  EXPECT_EQ(Address::Parse("[::1]:9", 7)->ToString(), "[::1]:9");
  EXPECT_EQ(Address::Parse("[::1]", 7)->ToString(), "[::1]:7");
  for (const char* bad :
       {"", ":5", "h:", "h:x", "h:70000", "::1", "[::1", "[::1]5", "[[::1]:5", "h]", "h[:5", "999", "7600:1"})
    EXPECT_FALSE(Address::Parse(bad, 7)) << bad;
  const std::vector<Address> two{{"10.0.0.1", 9}, {"fd00::1", 7}};
  EXPECT_EQ(*Address::ParseAll("10.0.0.1:9,[fd00::1]", 7), two);
  for (const char* bad : {"", "h,", ",h", "h,,h"}) EXPECT_FALSE(Address::ParseAll(bad, 7)) << bad;
}

}  // namespace
}  // namespace shoal
