// Operator: sends requests straight to the metaserver, without the client library's retries or caches.
#pragma once

#include <gtest/gtest.h>

#include "client/session/open_parts.h"
#include "common/proto/clients.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// A connection to the metaserver on which a test sends raw requests, such as listing or evicting clients. Use it on the
// test's thread. A failed request fails the test.
class Operator {
 public:
  explicit Operator(const Address& meta) : loop_("operator") {
    context_.key = ClusterKey::ForTest();
    loop_.Start();
    loop_.Sync([&] { channel_ = std::make_unique<Channel>(loop_, context_, meta); });
  }
  ~Operator() {
    RunOn(loop_, channel_->Stop());
    loop_.Sync([&] { channel_.reset(); });
  }
  template <typename Response>
  Response Ask(pb::Method method, const google::protobuf::MessageLite& request) {
    auto answer = RunOn(loop_, CallTyped<Response>(Connected(), method, request, Payload(), 60s));
    EXPECT_TRUE(answer) << ToString(answer.error());
    return answer ? answer->message : Response();
  }
  pb::OpenSessionResponse Open(pb::OpenSessionRequest request) {
    request.set_client_uuid("operator");
    EXPECT_TRUE(RunOn(loop_, SendListsAhead(Connected(), &request)));
    return Ask<pb::OpenSessionResponse>(pb::OPEN_SESSION, request);
  }
  // Returns the metaserver's entry for the n-th oldest client session, counting from 0.
  pb::ListClientsResponse::Client Listed(int n) {
    return Ask<pb::ListClientsResponse>(pb::LIST_CLIENTS, pb::ListClientsRequest()).clients().at(n);
  }
  void Evict(int n) {
    pb::EvictRequest request;
    request.set_target(Listed(n).session());
    Ask<pb::EvictResponse>(pb::EVICT, request);
  }
  std::shared_ptr<Connection> Connected() { return RunOn(loop_, channel_->Get(60s, true)).value(); }
  EventLoop& loop() { return loop_; }

 private:
  EventLoop loop_;
  RpcContext context_;
  std::unique_ptr<Channel> channel_;
};

}  // namespace shoal::client
