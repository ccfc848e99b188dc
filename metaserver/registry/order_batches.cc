#include "metaserver/registry/order_batches.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {
namespace {

const size_t kOrdersInBatch = TestCap<size_t>(256);
constexpr Duration kBatchTimeout = 10s;
// How long a request waits for others to batch with. The wait grows with the number of servers that have requests, to
// keep the total at about 5000 batches per second, up to kMostLinger.
constexpr Duration kLeastLinger = 10ms, kMostLinger = 200ms, kLingerPerServer = 200us;

}  // namespace

bool IsWorthBatching(const pb::ChunkRecord& record) {
  return record.written() && record.has_blocks() && uint64_t{record.blocks()} * kBlockSize <= kSmallFileBytes;
}

Task<Result<std::string>> OrderBatches::Send(uint32_t server, pb::Method method, std::string request,
                                             Duration timeout) {
  std::shared_ptr<Connection> connection = servers_.ConnectionOf(server);
  if (!connection) co_return Fail(ErrorCode::kUnavailable, fmt::format("chunkserver {} is not connected", server));
  Order order(background_.loop(), method, std::move(request), timeout);
  std::shared_ptr<Line>& line = lines_[server];
  const bool begins = !line || line->connection != connection;
  if (begins) line = std::make_shared<Line>(background_.loop(), std::move(connection));
  line->waiting.push_back(&order);
  if (line->waiting.size() == kOrdersInBatch) line->woken.WakeAll();
  if (begins) background_.Spawn(Serve(server, line));
  OneShot<Result<std::string>>& answer = order.answer;
  Result<std::string> result = co_await answer;
  co_return result;
}

void OrderBatches::Hurry(uint32_t server) {
  const auto found = lines_.find(server);
  if (found == lines_.end() || found->second->waiting.empty()) return;
  found->second->hurried = true;
  found->second->woken.WakeAll();
}

Task<void> OrderBatches::Linger(Line* line) {
  if (line->waiting.empty() || line->waiting.size() >= kOrdersInBatch || line->hurried) co_return;
  const Duration time = std::clamp(kLingerPerServer * static_cast<int>(lines_.size()), kLeastLinger, kMostLinger);
  const auto timer = background_.loop().RunAfter(time, [line] { line->woken.WakeAll(); });
  co_await line->woken.Wait();
}

pb::OrdersRequest OrderBatches::TakeBatch(Line& line) {
  pb::OrdersRequest batch;
  const SteadyTime now = std::chrono::steady_clock::now();
  for (size_t n = std::min(line.waiting.size(), kOrdersInBatch); n > 0; --n) {
    Order* order = line.waiting.front();
    line.waiting.pop_front();
    order->deadline = now + order->timeout;
    line.sent.emplace_hint(line.sent.end(), ++last_id_, order);
    pb::OrdersRequest::Order* out = batch.add_orders();
    out->set_id(last_id_);
    out->set_method(order->method);
    out->set_request(std::move(order->request));
  }
  line.hurried &= !line.waiting.empty();
  return batch;
}

void OrderBatches::Deliver(uint32_t server, pb::OrdersResponse& response, Line& line) {
  for (pb::OrdersResponse::Answer& answer : *response.mutable_answers()) {
    const auto order = line.sent.extract(answer.id());
    if (!order) continue;
    if (answer.status() == 0) {
      order.mapped()->answer.Set(std::move(*answer.mutable_response()));
      continue;
    }
    pb::ErrorDetail detail;
    (void)detail.ParseFromString(answer.response());
    order.mapped()->answer.Set(
        Fail(ErrorFromWire(answer.status()), detail.message(), static_cast<ErrorReason>(detail.reason())));
  }
  std::erase_if(line.sent, [server, now = std::chrono::steady_clock::now()](const auto& sent) {
    if (now < sent.second->deadline) return false;
    sent.second->answer.Set(Fail(ErrorCode::kTimeout, fmt::format("chunkserver {} did not answer in time", server)));
    return true;
  });
}

Task<void> OrderBatches::Serve(uint32_t server, std::shared_ptr<Line> line) {
  Status open;
  while (open && !(line->waiting.empty() && line->sent.empty())) {
    co_await Linger(line.get());
    if (background_.stopping()) {
      open = Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    } else if (servers_.ConnectionOf(server) != line->connection) {
      open = Fail(ErrorCode::kUnavailable, fmt::format("the connection to chunkserver {} has ended", server));
    } else {
      const pb::OrdersRequest batch = TakeBatch(*line);
      Result<pb::OrdersResponse> response =
          co_await servers_.Call<pb::OrdersResponse>(server, pb::ORDERS, batch, kBatchTimeout);
      if (response) Deliver(server, *response, *line);
      else open = Fail(std::move(response).error());
    }
  }
  for (Order* order : line->waiting) order->answer.Set(Fail(open.error()));
  for (const auto& [id, order] : line->sent) order->answer.Set(Fail(open.error()));
  if (const auto found = lines_.find(server); found != lines_.end() && found->second == line) lines_.erase(found);
}

}  // namespace shoal::meta
