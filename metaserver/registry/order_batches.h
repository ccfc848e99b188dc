// OrderBatches: gathers the orders for each chunkserver into few messages (ORDERS, control.proto).
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>

#include "common/proto/control.pb.h"
#include "common/proto/record.pb.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

class Chunkservers;

// Whether a chunk is so small that messages and syncs are most of what a copy or a recovery costs.
bool IsWorthBatching(const pb::ChunkRecord& record);

// An order waits a moment for others, and for the response to the batch before. So it takes longer than a call of its
// own, and only many at once are faster. Namespace thread; owner: Chunkservers.
class OrderBatches {
 public:
  OrderBatches(Background& background, Chunkservers& servers) : background_(background), servers_(servers) {}

  // The serialized response. Errors as of Chunkservers::Call; `timeout` counts from when the order leaves. It leaves
  // on the server's present connection, or not at all.
  Task<Result<std::string>> Send(uint32_t server, pb::Method method, std::string request, Duration timeout);
  // Somebody has come to wait for an order to this server: it waits for no others.
  void Hurry(uint32_t server);

 private:
  // Lives in the frame of Send.
  struct Order {
    Order(EventLoop& loop, pb::Method m, std::string r, Duration t)
        : method(m), request(std::move(r)), timeout(t), answer(loop) {}
    pb::Method method;
    std::string request;
    Duration timeout;
    SteadyTime deadline;
    OneShot<Result<std::string>> answer;
  };
  // The orders for one connection, while there are any.
  struct Line {
    Line(EventLoop& loop, std::shared_ptr<Connection> to) : connection(std::move(to)), woken(loop) {}
    std::shared_ptr<Connection> connection;
    std::deque<Order*> waiting;
    std::map<uint64_t, Order*> sent;  // by id
    bool hurried = false;
    WaitList woken;
  };

  Task<void> Serve(uint32_t server, std::shared_ptr<Line> line);
  Task<void> Linger(Line* line);
  pb::OrdersRequest TakeBatch(Line& line);
  static void Deliver(uint32_t server, pb::OrdersResponse& response, Line& line);

  Background& background_;
  Chunkservers& servers_;
  std::unordered_map<uint32_t, std::shared_ptr<Line>> lines_;
  uint64_t last_id_ = 0;
};

}  // namespace shoal::meta
