// A server and a client of the RPC layer over real sockets on loopback.
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <memory>
#include <vector>

#include "common/base/loop_pool.h"
#include "common/rpc/rpc.h"

namespace shoal::test {

inline Task<Result<std::shared_ptr<Connection>>> Connect(Channel* channel, bool wait = false, Duration timeout = 5s) {
  co_return co_await channel->Get(timeout, wait);
}

// Each with a loop of its own and the same key. A test sets the roles and the answers, then calls Serve. Owner: the
// test.
class RpcFixture : public ::testing::Test {
 protected:
  RpcFixture() : server_loop_("server"), client_loop_("client") {
    server_context_.key = client_context_.key = ClusterKey::ForTest();
    client_context_.role = pb::ROLE_CLIENT;
  }
  // Before what callbacks of the test's own use is gone.
  void TearDown() override {
    client_loop_.Sync([&] { channel_.reset(); });
    server_loop_.Sync([&] { held_.clear(); });
    server_->Stop();
    client_loop_.Stop();
    server_loop_.Stop();
  }
  void Serve(std::function<void(const std::shared_ptr<Connection>&)> on_connection = nullptr) {
    server_loop_.Start();
    client_loop_.Start();
    server_ = std::make_unique<RpcServer>(std::vector<EventLoop*>{&server_loop_}, server_context_, dispatcher_);
    server_->UseWireLoops(server_wires_);
    if (on_connection) server_->OnConnection(std::move(on_connection));
    EXPECT_TRUE(server_->Listen({"127.0.0.1", 0}));
    MakeChannel();
  }
  void MakeChannel(const Dispatcher* dispatcher = nullptr) {
    client_loop_.Sync([&] {
      channel_ =
          std::make_unique<Channel>(client_loop_, client_context_, Address{"127.0.0.1", server_->port()}, dispatcher);
      channel_->UseWireLoop(client_wires_.Next());
    });
  }
  // A connection that says nothing by itself. `from`: another of this machine's addresses.
  int RawSocket(const char* from = "127.0.0.1") {
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in own{};
    own.sin_family = AF_INET;
    own.sin_addr.s_addr = inet_addr(from);
    EXPECT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&own), sizeof own), 0);
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_port = htons(server_->port());
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(connect(fd, reinterpret_cast<sockaddr*>(&to), sizeof to), 0);
    return fd;
  }

  EventLoop server_loop_, client_loop_;
  const size_t wires_ = getenv("SHOAL_TEST_THREADS") ? 2 : 0;
  LoopPool server_wires_{server_loop_, "server-wire", wires_}, client_wires_{client_loop_, "client-wire", wires_};
  RpcContext server_context_, client_context_;
  Dispatcher dispatcher_;
  std::vector<Request> held_;
  std::unique_ptr<RpcServer> server_;
  std::unique_ptr<Channel> channel_;
};

}  // namespace shoal::test
