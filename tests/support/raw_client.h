// Raw: a test client that sends arbitrary requests, including ones that the real client never would.
#pragma once

#include <future>

#include "common/base/run_on.h"
#include "common/proto/lease.pb.h"
#include "common/rpc/rpc.h"
#include "tests/support/eventually.h"
#include "tests/support/idle_client.h"

namespace shoal::test {

// A connection to a server, on which a test sends hand-made requests. Ask fills in `session`, which OpenSession sets,
// for requests that name no session. Lease recalls are acknowledged at once.
class Raw {
 public:
  Raw(const Address& to, const ClusterKey& key) : loop_("raw") {
    context_.key = key;
    context_.name = "raw";
    dispatcher_.On(pb::RECALL_LEASES, [this](Request request) {
      if (at_recall_) std::exchange(at_recall_, nullptr)();
      request.Answer(pb::RecallLeasesResponse());
    });
    AnswerAsIdleClient(dispatcher_);
    loop_.Start();
    loop_.Sync([&] { channel_ = std::make_unique<Channel>(loop_, context_, to, &dispatcher_); });
  }
  ~Raw() {
    loop_.Sync([&] { channel_.reset(); });
    loop_.Stop();
  }
  template <typename Response, typename Request>
  Result<Typed<Response>> Ask(pb::Method method, Request request, Payload payload = {}) {
    if constexpr (requires { request.mutable_caller(); }) {
      if (request.caller().session() == 0) request.mutable_caller()->set_session(session);
    }
    auto connection = Connect();
    if (!connection) return Fail(connection.error());
    // Like a real client, ask again while a server is not ready, as a metaserver is until a chunkserver has registered.
    std::optional<Result<Typed<Response>>> answer;
    Eventually([&] {
      answer.emplace(RunOn(loop_, CallTyped<Response>(*connection, method, request, payload, 10s)));
      return *answer || answer->error().code != ErrorCode::kNotReady;
    });
    return std::move(*answer);
  }
  // Sends a request of any message type, and parses the answer into `response`. Unlike Ask, it doesn't fill in the
  // session, so the request must name one itself.
  Status AskAny(pb::Method method, const google::protobuf::MessageLite& request,
                google::protobuf::MessageLite* response) {
    TRY_ASSIGN(const auto connection, Connect());
    TRY_ASSIGN(const auto answer,
               RunOn(loop_, CallTyped<pb::ReleaseResponse>(connection, method, request, Payload(), 10s)));
    // The placeholder type has kept the answer as unknown fields.
    CHECK(response->ParseFromString(answer.message.SerializeAsString()));
    return {};
  }
  // Sends `first` and then `second`, without waiting for an answer in between. Returns the error codes of both.
  std::pair<ErrorCode, ErrorCode> AskBoth(pb::Method method, const google::protobuf::MessageLite& first,
                                          pb::Method next, const google::protobuf::MessageLite& second) {
    auto connection = Connect();
    if (!connection) return {connection.error().code, connection.error().code};
    return RunOn(loop_, SendBoth(*connection, method, &first, next, &second));
  }
  // Sends `request` when the next lease recall arrives, just before acknowledging the recall. Call get() on the result
  // only after that recall has arrived.
  template <typename Response>
  std::future<Response> AskAtNextRecall(pb::Method method, const google::protobuf::MessageLite& request) {
    const auto connection = Connect().value();
    loop_.Sync([&] {
      at_recall_ = [=, this, &request] { crossing_.emplace(connection->Call(method, request, Payload(), 10s)); };
    });
    return std::async(std::launch::deferred, [this] { return RunOn(loop_, AwaitCrossing<Response>()); });
  }
  // Returns the request that opens this client's session, or resumes it if there is one. For each inode in `locked`, it
  // reclaims an exclusive lock of owner 1 on the first byte.
  pb::OpenSessionRequest Resumption(const std::vector<InodeId>& locked = {}) const {
    pb::OpenSessionRequest request;
    request.set_client_uuid(std::to_string(reinterpret_cast<uintptr_t>(this)));
    request.set_session(session);
    for (InodeId inode : locked) {
      pb::LockOwnerState* lock = request.add_locks();
      lock->set_inode(inode.value);
      lock->set_owner(1);
      lock->mutable_range()->set_exclusive(true);
    }
    return request;
  }
  // Opens a session, or resumes the current one if there is one, and stores its id in `session`.
  void OpenSession() {
    const pb::OpenSessionRequest request = Resumption();
    auto opened = Ask<pb::OpenSessionResponse>(pb::OPEN_SESSION, request);
    if (opened) session = opened->message.session();
  }
  uint64_t session = 0;

 private:
  Result<std::shared_ptr<Connection>> Connect() {
    // Let the event loop poll its socket first, so that it notices if the server was restarted while the loop slept.
    loop_.Sync([] {});
    return RunOn(loop_, channel_->Get(5s));
  }
  template <typename Response>
  Task<Response> AwaitCrossing() {
    PendingReply& pending = *crossing_;
    Result<Reply> reply = co_await pending;
    crossing_.reset();
    Response response;
    CHECK(reply && ParseReply(*reply, response));
    co_return response;
  }
  static Task<std::pair<ErrorCode, ErrorCode>> SendBoth(std::shared_ptr<Connection> connection, pb::Method method,
                                                        const google::protobuf::MessageLite* first, pb::Method next,
                                                        const google::protobuf::MessageLite* second) {
    PendingReply one = connection->Call(method, *first, Payload(), 10s);
    PendingReply other = connection->Call(next, *second, Payload(), 10s);
    Result<Reply> answer = co_await one;
    Result<Reply> later = co_await other;
    co_return std::pair(answer ? ErrorCode::kOk : answer.error().code, later ? ErrorCode::kOk : later.error().code);
  }

  EventLoop loop_;
  RpcContext context_;
  Dispatcher dispatcher_;
  std::unique_ptr<Channel> channel_;
  std::function<void()> at_recall_;
  std::optional<PendingReply> crossing_;
};

}  // namespace shoal::test
