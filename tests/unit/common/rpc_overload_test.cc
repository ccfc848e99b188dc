// What the other ends of connections can make a server hold is bounded, and those that behave are served beside them.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <thread>

#include "common/proto/meta.pb.h"
#include "common/rpc/frame.h"
#include "common/rpc/rpc.h"
#include "tests/fuzz/wire.h"
#include "tests/support/eventually.h"
#include "tests/unit/common/rpc_fixture.h"

namespace shoal {
namespace {

using fuzz::RequestFrame;
using fuzz::Wire;
using test::Eventually;

constexpr size_t kAnswer = 1 << 20;
constexpr int kHeld = 4096;  // requests in progress of one connection

Task<Result<Typed<pb::PingResponse>>> Ping(std::shared_ptr<Connection> c) {
  pb::PingRequest request;
  co_return co_await CallTyped<pb::PingResponse>(c, pb::PING, request, {}, 10s);
}

// A server whose GET_XATTR answers 1 MiB (the same memory each time), and whose LOOKUP is never answered.
class RpcOverload : public test::RpcFixture {
 protected:
  RpcOverload() : megabyte_(Buffer::Allocate(kAnswer)) {
    server_context_.role = pb::ROLE_CHUNKSERVER;
    memset(megabyte_.mutable_data(), 'x', kAnswer);
    dispatcher_.On(pb::GET_XATTR, [this](Request request) {
      ++asked_;
      request.Answer(pb::GetXattrResponse(), Payload{megabyte_});
    });
    dispatcher_.On(pb::LOOKUP, [this](Request request) {
      held_.push_back(std::move(request));
      ++asked_;
    });
    Serve([this](const std::shared_ptr<Connection>& c) { c->OnClose([this](const Error&, bool) { ++closed_; }); });
  }
  // One that has the key, comes new, and asks for little.
  void ExpectService() {
    MakeChannel();
    auto connection = RunOn(client_loop_, test::Connect(channel_.get(), true, 10s));
    ASSERT_TRUE(connection) << ToString(connection.error());
    for (int i = 0; i < 10; ++i) {
      auto reply = RunOn(client_loop_, Ping(*connection));
      ASSERT_TRUE(reply) << ToString(reply.error());
    }
  }
  std::unique_ptr<Wire> Proved() {
    auto wire = std::make_unique<Wire>(server_->port());
    EXPECT_TRUE(wire->Prove(ClusterKey::ForTest(), pb::ROLE_CLIENT));
    return wire;
  }
  static std::string Requests(pb::Method method, int count) {
    std::string frames;
    for (int i = 0; i < count; ++i) frames += RequestFrame(static_cast<uint64_t>(100 + i), method, 60000, "");
    return frames;
  }

  Buffer megabyte_;
  std::atomic<int> asked_{0}, closed_{0};
};

TEST_F(RpcOverload, StrangersDoNotLockOutWhoHasTheKey) {
  std::vector<int> strangers;
  for (int i = 0; i < 600; ++i) strangers.push_back(RawSocket());
  ExpectService();
  char byte;
  EXPECT_EQ(recv(strangers.front(), &byte, 1, 0), 0);  // the oldest went first
  EXPECT_EQ(recv(strangers.back(), &byte, 1, MSG_DONTWAIT), -1);
  for (int fd : strangers) close(fd);
}

// A far client may need a while to prove the key: it does so beside a flood that would drive it out.
TEST_F(RpcOverload, AFloodDrivesOutItself) {
  int patient = RawSocket();
  std::vector<int> flood;
  for (int i = 0; i < 600; ++i) flood.push_back(RawSocket("127.0.0.2"));
  char byte;
  EXPECT_EQ(recv(flood.front(), &byte, 1, 0), 0);
  EXPECT_EQ(recv(patient, &byte, 1, MSG_DONTWAIT), -1);
  for (int fd : flood) close(fd);
  close(patient);
}

// All connect at once, and are slow to prove the key.
TEST_F(RpcOverload, ACrowdWaitsItsTurnAndNobodyIsDrivenOut) {
  constexpr int kCrowd = 400;
  std::vector<std::unique_ptr<Wire>> crowd;
  for (int i = 0; i < kCrowd; ++i) crowd.push_back(std::make_unique<Wire>(server_->port()));
  int proved = 0;
  for (auto& wire : crowd) proved += wire->Prove(ClusterKey::ForTest(), pb::ROLE_CLIENT);
  TIMED(EXPECT_EQ(proved, kCrowd));
}

TEST_F(RpcOverload, WhoSaysNothingIsClosed) {
  auto idle = Proved();
  int stranger = RawSocket();
  char byte;
  EXPECT_EQ(recv(stranger, &byte, 1, 0), 0);  // after five seconds
  close(stranger);
  idle->Send(RequestFrame(7, pb::PING, 60000, ""));  // who has proved the key may be silent
  EXPECT_TRUE(idle->Receive());
}

// Of the tool that these tests and the fuzz targets use.
TEST_F(RpcOverload, AWireOutlivesSignals) {
  struct sigaction ignore {
  }, before{};
  ignore.sa_handler = [](int) {};  // without SA_RESTART
  ASSERT_EQ(sigaction(SIGUSR1, &ignore, &before), 0);
  auto wire = Proved();
  wire->Send(Requests(pb::LOOKUP, 1));
  ASSERT_TRUE(Eventually([&] { return asked_ == 1; }));
  std::thread other([this, reader = pthread_self()] {
    for (int i = 0; i < 20; ++i) {
      pthread_kill(reader, SIGUSR1);
      std::this_thread::sleep_for(1ms);  // the next one must find the reader waiting again
    }
    server_loop_.Sync([this] { held_.front().Answer(pb::GetXattrResponse()); });
  });
  EXPECT_TRUE(wire->Receive());
  other.join();
  sigaction(SIGUSR1, &before, nullptr);
}

TEST_F(RpcOverload, WhoDoesNotReadIsNotReadFromUntilItDoes) {
  constexpr int kAsked = 1000;
  auto greedy = Proved();
  greedy->Send(Requests(pb::GET_XATTR, kAsked));
  ASSERT_TRUE(Eventually([&] { return asked_ > 64; }));
  ExpectService();
  EXPECT_LT(asked_, 80);  // 64 MiB, and what the sockets took
  for (int i = 0; i < kAsked; ++i) {
    auto answer = greedy->Receive();
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->header.id, static_cast<uint64_t>(100 + i));
    EXPECT_EQ(answer->header.status, 0u);
    EXPECT_EQ(answer->payload.size(), kAnswer);
  }
}

TEST_F(RpcOverload, ManyWhoDoNotReadHaveALimitTogetherAndAreClosed) {
  constexpr int kGreedy = 20;
  std::vector<std::unique_ptr<Wire>> greedy;
  for (int i = 0; i < kGreedy; ++i) {
    greedy.push_back(Proved());
    greedy.back()->Send(Requests(pb::GET_XATTR, 1000));
  }
  ASSERT_TRUE(Eventually([&] { return asked_ > 256; }));
  ExpectService();
  EXPECT_LT(asked_, 256 + kGreedy * 20);
  client_loop_.Sync([&] { channel_.reset(); });
  // Some of them are closed, and the others are served when they read.
  ASSERT_TRUE(Eventually([&] { return closed_ > 1; }));  // one is the channel
  ExpectService();
  int served = 0;
  for (auto& wire : greedy) {
    int answers = 0;
    while (answers < 1000 && wire->Receive()) ++answers;
    served += answers == 1000;
    wire.reset();
  }
  printf("%d of %d served to the end\n", served, kGreedy);
  ExpectService();
}

TEST_F(RpcOverload, RequestsInProgressOfOneConnectionAreBounded) {
  constexpr int kAsked = 3 * kHeld;
  auto greedy = Proved();
  std::thread sending([&] { greedy->Send(Requests(pb::LOOKUP, kAsked)); });
  ASSERT_TRUE(Eventually([&] { return asked_ > kHeld; }));
  ExpectService();
  EXPECT_EQ(asked_, kHeld + 1);
  // As they are answered, the others come.
  int answered = 0;
  while (answered < kAsked) {
    int seen = 0;
    server_loop_.Sync([&] {
      seen = asked_;
      held_.clear();
    });
    for (; answered < seen; ++answered) ASSERT_TRUE(greedy->Receive());
  }
  sending.join();
  EXPECT_EQ(asked_, kAsked);
}

TEST_F(RpcOverload, AnswersOfReadsUnderWayAreNotKeptForWhoDoesNotRead) {
  dispatcher_.On(pb::GET_ATTR, [this](Request request) {
    held_.push_back(std::move(request));
    ++asked_;
  });
  auto greedy = Proved();
  greedy->Send(Requests(pb::GET_ATTR, 1000));
  ASSERT_TRUE(Eventually([&] { return asked_ == 1000; }));
  server_loop_.Sync([&] {
    for (Request& request : held_) request.Answer(pb::GetXattrResponse(), Payload{megabyte_});
    held_.clear();
  });
  int whole = 0, refused = 0;
  for (int i = 0; i < 1000; ++i) {
    auto answer = greedy->Receive();
    ASSERT_TRUE(answer);
    whole += answer->payload.size() == kAnswer;
    refused += answer->header.status == static_cast<uint32_t>(ErrorCode::kOverloaded);
  }
  EXPECT_EQ(whole + refused, 1000);
  EXPECT_GE(whole, 64);
  EXPECT_LT(whole, 80);
}

// A metaserver with more clients than it serves in one round.
class RpcCrowd : public test::RpcFixture {
 protected:
  static constexpr size_t kClients = 100;

  RpcCrowd() {
    server_context_.role = pb::ROLE_METASERVER;
    for (const pb::Method method : {pb::LOOKUP, pb::HEARTBEAT, pb::WHO_LEADS}) {
      dispatcher_.On(method, [this](Request request) {
        EXPECT_FALSE(request.connection()->closed());
        if (request.method() != pb::LOOKUP) before_urgent_ = served_;
        if (work_) work_(request);
        ++served_;
      });
    }
    Serve();
    for (size_t i = 0; i < kClients; ++i) clients_.push_back(Proved(pb::ROLE_CLIENT));
  }
  std::unique_ptr<Wire> Proved(pb::Role role) {
    auto wire = std::make_unique<Wire>(server_->port());
    EXPECT_TRUE(wire->Prove(ClusterKey::ForTest(), role));
    return wire;
  }

  std::vector<std::unique_ptr<Wire>> clients_;
  std::atomic<size_t> served_{0};
  size_t before_urgent_ = 0;
  std::function<void(Request&)> work_;
};

TEST_F(RpcCrowd, AHeartbeatAndAQuestionWhoLeadsDoNotWaitForAllClients) {
  const auto server = Proved(pb::ROLE_CHUNKSERVER), newcomer = Proved(pb::ROLE_CLIENT);
  server_loop_.Sync([&] {
    for (const auto& client : clients_) client->Send(RequestFrame(100, pb::LOOKUP, 60000, ""));
    server->Send(RequestFrame(100, pb::HEARTBEAT, 60000, ""));
    newcomer->Send(RequestFrame(100, pb::WHO_LEADS, 60000, ""));
  });
  ASSERT_TRUE(Eventually([&] { return served_ == kClients + 2; }));
  if (wires_ > 0) return;  // other threads hand the frames over in any order
  TIMED(EXPECT_LT(before_urgent_, kClients));
}

TEST_F(RpcCrowd, AClientDoesNotWaitForAllThatAnotherHasSent) {
  constexpr size_t kMany = 60;
  clients_[0]->Send(RequestFrame(100, pb::LOOKUP, 60000, ""));
  ASSERT_TRUE(Eventually([&] { return served_ == 1; }));
  std::string order;
  server_loop_.Sync([&] {
    work_ = [&](Request& request) {
      order += request.message().empty() ? 'b' : 'l';
      if (order.size() == 1) clients_[0]->Send(RequestFrame(101, pb::LOOKUP, 60000, "lone"));
      std::this_thread::sleep_for(200us);  // the time that it takes
    };
    std::string frames;
    for (size_t i = 0; i < kMany; ++i) frames += RequestFrame(100 + i, pb::LOOKUP, 60000, "");
    clients_[1]->Send(frames);
  });
  ASSERT_TRUE(Eventually([&] { return served_ == kMany + 2; }));
  if (wires_ > 0) return;  // other threads hand the frames over at any time
  TIMED(EXPECT_LT(order.find('l'), kMany));
}

TEST_F(RpcCrowd, WhoDoesNotReadGetsNoMoreLargeAnswersForWaitingInTurn) {
  constexpr size_t kMany = 400;
  clients_[0]->Send(RequestFrame(100, pb::LOOKUP, 60000, ""));
  ASSERT_TRUE(Eventually([&] { return served_ == 1; }));
  server_loop_.Sync([&] {
    work_ = [large = std::string(512 << 10, 'x')](Request& request) { request.AnswerRaw(ErrorCode::kOk, large); };
    std::string frames;
    for (size_t i = 0; i < kMany; ++i) frames += RequestFrame(100 + i, pb::LOOKUP, 60000, "");
    clients_[1]->Send(frames);
  });
  ASSERT_TRUE(Eventually([&] { return served_ > 128; }));
  for (size_t round = 0; round < kMany; ++round) server_loop_.Sync([] {});
  EXPECT_LT(served_, kMany / 2);
}

TEST_F(RpcCrowd, WhatAClientHasSentIsServedThoughItEndsBeforeItsTurn) {
  server_loop_.Sync([&] {
    for (const auto& client : clients_) {
      client->Send(RequestFrame(100, pb::LOOKUP, 60000, ""));
      client->ShutDown();
    }
  });
  for (const auto& client : clients_) {
    while (client->Receive()) {
    }
  }
  EXPECT_EQ(served_, kClients);
}

}  // namespace
}  // namespace shoal
