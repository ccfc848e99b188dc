// The part of the simulated chunkserver that answers the metaserver's requests.
#include "common/cluster/compare_replicas.h"
#include "common/rpc/ping.h"
#include "tests/bench/played/server.h"

namespace shoal::played {
namespace {

constexpr Duration kBatchTime = 10ms;  // the delay of each batch of orders: about one sync of a spinning disk

// Returns a fake digest of a replica's checksums. It depends only on the chunk, so all its replicas compare equal.
uint64_t TableDigestOf(uint64_t chunk) { return chunk; }

template <typename Order, typename Response>
Result<std::string> ParseAndRun(PlayedServer* server, Result<Response> (PlayedServer::*run)(const Order&),
                                const std::string& bytes) {
  Order order;
  if (!order.ParseFromString(bytes)) return Fail(ErrorCode::kBadMessage, "the order can't be parsed");
  TRY_ASSIGN(const Response response, (server->*run)(order));
  return response.SerializeAsString();
}

template <typename Order, typename Response>
Dispatcher::Handler HandlerOf(PlayedServer* server, Result<Response> (PlayedServer::*run)(const Order&)) {
  return [server, run](Request request) {
    Order order;
    CHECK(request.Parse(order).has_value());
    const Result<Response> response = (server->*run)(order);
    response ? request.Answer(*response) : request.AnswerError(response.error());
  };
}

}  // namespace

void PlayedServer::TakeOrders() {
  dispatcher_.On(pb::PING, [this](Request request) { AnswerPing(std::move(request)); });
  dispatcher_.On(pb::COMPARE_REPLICAS, [this](Request request) { AnswerComparison(std::move(request)); });
  dispatcher_.On(pb::ORDERS, [this](Request request) { tasks_.Spawn(AnswerBatch(std::move(request))); });
  dispatcher_.On(pb::SYNC_REPLICAS, [](Request request) { request.Answer(pb::SyncReplicasResponse()); });
  dispatcher_.On(pb::FREEZE_REPLICA, HandlerOf(this, &PlayedServer::Freeze));
  dispatcher_.On(pb::SET_VERSION, HandlerOf(this, &PlayedServer::SetVersion));
  dispatcher_.On(pb::REPLICATE, HandlerOf(this, &PlayedServer::Replicate));
  dispatcher_.On(pb::DROP_REPLICA, HandlerOf(this, &PlayedServer::Drop));
}

void PlayedServer::AnswerPing(Request request) const {
  pb::PingResponse response;
  response.set_server_uuid(name_);
  Payload echo;
  if (!request.payload().empty()) echo.push_back(request.payload());
  request.Answer(response, std::move(echo));
}

void PlayedServer::AnswerComparison(Request request) {
  pb::CompareReplicasRequest ranges;
  CHECK(request.Parse(ranges).has_value());
  auto list = [this](ChunkId from, size_t max) { return replicas_.ListFrom(from, max); };
  const Result<pb::CompareReplicasResponse> response = CompareReplicas(ranges, list);
  if (!response) return request.AnswerError(response.error());
  compared_ |= response->last() == UINT64_MAX;
  request.Answer(*response);
}

Task<void> PlayedServer::AnswerBatch(Request request) {
  pb::OrdersRequest batch;
  CHECK(request.Parse(batch).has_value());
  co_await loop_.Sleep(kBatchTime);
  if (killed_) co_return;
  pb::OrdersResponse response;
  for (const pb::OrdersRequest::Order& order : batch.orders()) {
    const Result<std::string> done = CarryOut(order.method(), order.request());
    pb::OrdersResponse::Answer* answer = response.add_answers();
    answer->set_id(order.id());
    if (done) {
      answer->set_response(*done);
      continue;
    }
    pb::ErrorDetail detail;
    detail.set_message(done.error().message);
    answer->set_status(static_cast<uint32_t>(done.error().code));
    answer->set_response(detail.SerializeAsString());
  }
  request.Answer(response);
}

Result<std::string> PlayedServer::CarryOut(uint32_t method, const std::string& order) {
  switch (method) {
    case pb::FREEZE_REPLICA: return ParseAndRun(this, &PlayedServer::Freeze, order);
    case pb::SET_VERSION: return ParseAndRun(this, &PlayedServer::SetVersion, order);
    case pb::REPLICATE: return ParseAndRun(this, &PlayedServer::Replicate, order);
    case pb::DROP_REPLICA: return ParseAndRun(this, &PlayedServer::Drop, order);
    default: return Fail(ErrorCode::kUnknownMethod, "that is no order");
  }
}

Result<pb::FreezeReplicaResponse> PlayedServer::Freeze(const pb::FreezeReplicaRequest& order) {
  const ChunkId chunk(order.chunk());
  const InstanceId instance(order.instance());
  if (replicas_.IsOnFailedDisk(chunk, instance)) return Fail(ErrorCode::kIo, "its disk has failed");
  pb::FreezeReplicaResponse response;
  const uint32_t version = replicas_.VersionOf(chunk, instance);
  if (version == 0) return response;
  if (version < order.version()) return Fail(ErrorCode::kVersionMismatch, "the replica has an older version");
  response.set_exists(true);
  response.set_version(version);
  response.set_known(true);
  if (order.want_digest()) response.set_digest(TableDigestOf(order.chunk()));
  return response;
}

Result<pb::SetVersionResponse> PlayedServer::SetVersion(const pb::SetVersionRequest& order) {
  const ChunkId chunk(order.chunk());
  const InstanceId instance(order.instance());
  if (replicas_.IsOnFailedDisk(chunk, instance)) return Fail(ErrorCode::kIo, "its disk has failed");
  if (replicas_.VersionOf(chunk, instance) == 0 && order.source().empty())
    return Fail(ErrorCode::kNoReplica, "there is no such replica");
  Write(chunk, instance, order.new_version());
  pb::SetVersionResponse response;
  response.set_blocks(1);
  if (order.want_digest()) response.set_digest(TableDigestOf(order.chunk()));
  return response;
}

Result<pb::ReplicateResponse> PlayedServer::Replicate(const pb::ReplicateRequest& order) {
  const ChunkId chunk(order.chunk());
  const InstanceId from(order.source_instance());
  const PlayedServer* source = find_peer_(order.source());
  if (!source || source->killed()) return Fail(ErrorCode::kUnavailable, "the source does not answer");
  if (source->replicas_.IsOnFailedDisk(chunk, from)) return Fail(ErrorCode::kIo, "the source's disk has failed");
  if (source->replicas_.VersionOf(chunk, from) < order.version())
    return Fail(ErrorCode::kNoReplica, "the source lacks the replica");
  Write(chunk, InstanceId(order.instance()), order.version());
  pb::ReplicateResponse response;
  response.set_bytes(MadeUpLayout::kFileBytes);
  return response;
}

Result<pb::DropReplicaResponse> PlayedServer::Drop(const pb::DropReplicaRequest& order) {
  const ChunkId chunk(order.chunk());
  const InstanceId instance(order.instance());
  pb::DropReplicaResponse response;
  response.set_absent(replicas_.VersionOf(chunk, instance) == 0);
  response.set_failed(replicas_.IsOnFailedDisk(chunk, instance));
  response.set_usable(order.keep_file() && !response.absent() && !response.failed());
  if (!order.keep_file()) replicas_.SetVersion(chunk, instance, 0);
  return response;
}

}  // namespace shoal::played
