// OrderBatches: combines the metaserver's requests to each chunkserver into few messages (ORDERS, control.proto).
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

// Returns whether a chunk is so small that messages and syncs are most of the cost of copying or recovering it.
bool IsWorthBatching(const pb::ChunkRecord& record);

// Batches requests ("orders") to chunkservers. An order waits briefly for others and for the response to the previous
// batch, so batching adds latency and pays off only with many orders. Namespace thread; owner: Chunkservers.
class OrderBatches {
 public:
  OrderBatches(Background& background, Chunkservers& servers) : background_(background), servers_(servers) {}

  // Sends `request` in a batch and returns the serialized response, or an error as Chunkservers::Call does. `timeout`
  // starts when the batch is sent. The request is sent on the server's current connection or not at all.
  Task<Result<std::string>> Send(uint32_t server, pb::Method method, std::string request, Duration timeout);
  // Sends the requests queued for `server` without waiting for more to batch. Call it when no more will come, or one of
  // them is urgent.
  void Hurry(uint32_t server);

 private:
  // One queued or sent request. Lives in the coroutine frame of Send.
  struct Order {
    Order(EventLoop& loop, pb::Method m, std::string r, Duration t)
        : method(m), request(std::move(r)), timeout(t), answer(loop) {}
    pb::Method method;
    std::string request;
    Duration timeout;
    SteadyTime deadline;
    OneShot<Result<std::string>> answer;
  };
  // The queued and unanswered requests of one connection. Exists only while there are any.
  struct Line {
    Line(EventLoop& loop, std::shared_ptr<Connection> to) : connection(std::move(to)), woken(loop) {}
    std::shared_ptr<Connection> connection;
    std::deque<Order*> waiting;
    std::map<uint64_t, Order*> sent;  // requests that await a response, by id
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
