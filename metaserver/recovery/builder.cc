#include "metaserver/recovery/builder.h"

#include <algorithm>

#include "common/base/fault_point.h"
#include "metaserver/chunks/records.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"

namespace shoal::meta {

Duration TransferTimeout(uint64_t bytes_per_second) {
  return 120s + std::chrono::seconds(bytes_per_second ? kChunkSize / bytes_per_second : 0);
}

pb::ReplicaRecord BuildOrder::piece(uint64_t digest) const {
  pb::ReplicaRecord record;
  record.set_server(server);
  record.set_instance(request.instance());
  record.set_part(request.part());
  if (request.part()) record.set_digest(digest);
  return record;
}

BuildOrder Builder::OrderFor(ChunkId chunk, const pb::ChunkRecord& record, const pb::ReplicaRecord& piece,
                             BlockLoss lost) const {
  BuildOrder order{.server = piece.server()};
  pb::BuildRequest& request = order.request;
  request.set_chunk(chunk.value);
  request.set_version(record.version());
  request.set_instance(piece.instance());
  request.set_part(piece.part());
  request.set_digest(piece.digest());
  if (piece.part()) *request.mutable_coding() = record.coding();
  servers_.FillExtent(chunk, 0, record, 0, request.mutable_source());
  if (lost == BlockLoss::kRefuse || !IsCoded(record)) return order;
  auto may_be_on_failed_disk = [this](const pb::ReplicaRecord& part) {
    const ServerEntry* server = servers_.registry().Find(ServerId(part.server()));
    return server && damage_.IntegrityOf(InstanceId(part.instance())) == Integrity::kBad && server->HasFailedDisk();
  };
  if (std::ranges::any_of(record.parts(), may_be_on_failed_disk) && !MUTATED("build:failed-disk")) return order;
  const Redundancy redundancy = servers_.RedundancyOf(record);
  // After a restore of the metadata, any server may have an erasure-coded part that the record doesn't list. So if the
  // record lacks parts, let the build declare blocks lost only while all servers are live.
  const bool all_known = redundancy.recorded() == redundancy.wanted() ||
                         servers_.registry().live_count(BootNow()) == servers_.registry().all().size();
  request.set_accept_lost(all_known && redundancy.readable() && redundancy.good() == redundancy.remaining());
  return order;
}

Task<Result<pb::BuildResponse>> Builder::Build(const BuildOrder* order) {
  const Duration timeout = TransferTimeout(order->request.max_bytes_per_second());
  Result<pb::BuildResponse> built =
      co_await servers_.Call<pb::BuildResponse>(order->server, pb::BUILD, order->request, timeout);
  if (built) counters_.built_bytes.Add(built->bytes());
  co_return built;
}

Builder::Disks Builder::DisksOf(ServerId server) const {
  const ServerEntry* entry = servers_.registry().Find(server);
  if (!entry) return {};
  return {entry->start_id, entry->marks.disks_changed_ns, std::ranges::count_if(entry->disks, &DiskState::failed)};
}

Status Builder::CheckStillThere(InstanceId instance) const {
  const auto& [server, disks] = in_flight_.at(instance);
  if (servers_.registry().Find(server) && DisksOf(server) == disks) return {};
  return Fail(ErrorCode::kNotReady, fmt::format("chunkserver {} has restarted, changed its disks or been removed",
                                                servers_.NameOf(server.value)));
}

Task<Status> Builder::Discard(const BuildOrder* order) {
  return Discard(ChunkId(order->request.chunk()), order->piece(), order->request.version());
}

Task<Status> Builder::Discard(ChunkId chunk, pb::ReplicaRecord piece, uint32_t version) {
  auto drop = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    if (record && FindPiece(*record, InstanceId(piece.instance()))) return {};
    records_.PutDrop(view, chunk, piece, version);
    return {};
  };
  CO_TRY(co_await driver_.Execute(drop));
  co_return Status();
}

}  // namespace shoal::meta
