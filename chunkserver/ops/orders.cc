// Executes the metaserver's orders, sent singly or in batches (ORDERS). Remembers recent answers, so that a resent
// order need not be executed again.
#include <algorithm>

#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/base/raise.h"

namespace shoal {
namespace {

constexpr size_t kRememberedOrders = 4096;
constexpr int kLargestBatch = 256;          // most orders in a batch; fixed by the protocol
constexpr Duration kRespondWithin = 200ms;  // after this long, answer a batch without its unfinished orders

void FillAnswer(Result<std::string> result, pb::OrdersResponse::Answer* answer) {
  if (result) return answer->set_response(std::move(*result));
  pb::ErrorDetail detail;
  detail.set_message(result.error().message);
  detail.set_reason(static_cast<uint32_t>(result.error().reason));
  answer->set_status(static_cast<uint32_t>(result.error().code));
  answer->set_response(detail.SerializeAsString());
}

}  // namespace

// The answers to finished orders of the metaserver, kept for the next ORDERS response on the same connection.
struct Service::Outbox {
  Outbox(EventLoop& loop, const std::shared_ptr<Connection>& to) : connection(to), changed(loop) {}
  std::weak_ptr<Connection> connection;
  pb::OrdersResponse answers;
  size_t running = 0;  // unfinished orders, from all batches on this connection
  uint64_t calls = 0;  // ORDERS requests received on this connection
  WaitList changed;
};

// Executes an order by calling `work`. A duplicate of a remembered order (same non-zero order number, method and
// replica, on the same connection) instead waits for the original and returns its answer.
template <typename Message, typename Response>
Task<Result<std::string>> Service::Once(pb::Method method, std::string bytes, SyncBarrier* barrier,
                                        Task<Result<Response>> (Service::*work)(const Message&, SyncBarrier*)) {
  Message message;
  if (!message.ParseFromString(bytes))
    co_return Fail(ErrorCode::kBadMessage, "not a " + std::string(message.GetTypeName()));
  const OrderKey key{method, {message.order(), message.chunk(), message.instance()}};
  if (const auto earlier = orders_.find(key); earlier != orders_.end()) {
    const std::shared_ptr<OrderState> first = earlier->second;
    while (!first->done) co_await first->waiting.Wait();
    co_return first->answer;
  }
  const auto state = std::make_shared<OrderState>(loop_);
  if (message.order() != 0) {
    if (orders_.size() > std::max(forget_orders_at_, kRememberedOrders)) {
      std::erase_if(orders_, [](const auto& order) { return order.second->done; });
      forget_orders_at_ = orders_.size() + kRememberedOrders;
    }
    orders_.emplace(key, state);
  }
  Result<Response> response = co_await (this->*work)(message, barrier);
  if (response) {
    state->answer = response->SerializeAsString();
    RaiseTo(node_.last_order, message.order());
  } else {
    state->answer = Fail(std::move(response).error());
    // Forget the failed order, so that it is executed again if the metaserver resends it.
    if (auto it = orders_.find(key); it != orders_.end() && it->second == state) orders_.erase(it);
  }
  state->done = true;
  state->waiting.WakeAll();
  co_return state->answer;
}

Task<Result<std::string>> Service::Obey(uint32_t method, std::string bytes, SyncBarrier* barrier) {
  Task<Result<std::string>> order;
  switch (method) {
    case pb::FREEZE_REPLICA:
      order = Once(pb::FREEZE_REPLICA, std::move(bytes), barrier, &Service::FreezeReplica);
      break;
    case pb::SET_VERSION: order = Once(pb::SET_VERSION, std::move(bytes), barrier, &Service::SetVersion); break;
    case pb::DROP_REPLICA: order = Once(pb::DROP_REPLICA, std::move(bytes), barrier, &Service::DropReplica); break;
    case pb::REPLICATE: order = Once(pb::REPLICATE, std::move(bytes), barrier, &Service::Replicate); break;
    default: co_return Fail(ErrorCode::kUnknownMethod, fmt::format("method {} can't be part of a batch", method));
  }
  co_return co_await order;
}

Task<void> Service::Order(Request request) {
  const Result<std::string> answer = co_await Obey(request.method(), std::string(request.message().view()), nullptr);
  if (answer) {
    request.AnswerRaw(ErrorCode::kOk, *answer);
  } else {
    request.AnswerError(answer.error());
  }
}

Task<void> Service::ObeyInBatch(pb::OrdersRequest::Order order, std::shared_ptr<SyncBarrier> barrier,
                                std::shared_ptr<Outbox> outbox) {
  ++outbox->running;
  Result<std::string> result = co_await Obey(order.method(), std::move(*order.mutable_request()), barrier.get());
  pb::OrdersResponse::Answer* answer = outbox->answers.add_answers();
  answer->set_id(order.id());
  FillAnswer(std::move(result), answer);
  --outbox->running;
  barrier->Leave();
  outbox->changed.WakeAll();
}

Task<void> Service::Orders(Request request) {
  pb::OrdersRequest message;
  Status ok = request.Parse(message);
  if (ok && message.orders_size() > kLargestBatch)
    ok = Fail(ErrorCode::kTooLarge, fmt::format("a batch may have at most {} orders", kLargestBatch));
  if (!ok) {
    request.AnswerError(ok.error());
    co_return;
  }
  node_.metrics.batches.Add();
  node_.metrics.batched_orders.Add(static_cast<uint64_t>(message.orders_size()));
  if (!outbox_ || outbox_->connection.lock() != request.connection())
    outbox_ = std::make_shared<Outbox>(loop_, request.connection());
  const std::shared_ptr<Outbox> outbox = outbox_;
  const uint64_t call = ++outbox->calls;
  const auto barrier = std::make_shared<SyncBarrier>(loop_, message.orders_size());
  for (pb::OrdersRequest::Order& order : *message.mutable_orders())
    tasks_.Spawn(ObeyInBatch(std::move(order), barrier, outbox));

  bool due = false;
  const auto timer = loop_.RunAfter(kRespondWithin, [&] {
    due = true;
    outbox->changed.WakeAll();
  });
  while (!due && (barrier->running() > 0 || (outbox->answers.answers().empty() && outbox->running > 0)))
    co_await outbox->changed.Wait();
  FAULT_POINT("batch:carried-out");
  // If a newer call has arrived, the metaserver has given up on this one. Leave the answers for the newer call.
  pb::OrdersResponse response;
  if (call == outbox->calls) response.Swap(&outbox->answers);
  request.Answer(response);
}

}  // namespace shoal
