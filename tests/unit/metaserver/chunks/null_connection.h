// NullConnection: stands in for a chunkserver's connection in tests of the server registry.
#pragma once

#include <cstdlib>

#include "common/rpc/rpc.h"

namespace shoal {

// A connection that can't send anything. That suffices for the server registry, which only stores it, compares it, and
// checks whether it is closed.
class NullConnection : public Connection {
 public:
  PendingReply Call(pb::Method, const google::protobuf::MessageLite&, Payload, Duration) override { std::abort(); }
  void Flush() override {}
  void Close(const Error&) override { closed_ = true; }
  bool closed() const override {
    ++looks;
    return closed_;
  }
  void OnClose(std::move_only_function<void(const Error&, bool)>) override {}
  EventLoop& loop() override { std::abort(); }
  RpcContext& context() override { std::abort(); }
  const std::string& peer() const override { return name_; }
  const std::string& peer_host() const override { return name_; }
  pb::Role peer_role() const override { return pb::ROLE_CHUNKSERVER; }
  const std::string& peer_name() const override { return name_; }
  size_t queued_bytes() const override { return 0; }
  SteadyTime last_received() const override { return {}; }

  // Number of calls of closed(), which the registry makes each time it evaluates a server's state.
  mutable size_t looks = 0;

 protected:
  void SendResponse(uint64_t, pb::Method, ErrorCode, const google::protobuf::MessageLite*, std::string_view, Payload,
                    TxnId, size_t) override {}

 private:
  std::string name_ = "fake";
  bool closed_ = false;
};

}  // namespace shoal
