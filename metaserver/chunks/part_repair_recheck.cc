// Asks parts again where the list of bad ones, which is only in memory, may be out of date.
#include "common/proto/check.pb.h"
#include "metaserver/chunks/bad_replicas.h"
#include "metaserver/chunks/chunkservers.h"
#include "metaserver/chunks/damage.h"
#include "metaserver/chunks/part_repair.h"

namespace shoal::meta {
namespace {

constexpr Duration kRecheckTimeout = 60s;

}  // namespace

Task<Result<bool>> PartRepairer::HasItsDigest(ChunkId chunk, uint32_t version, const pb::ReplicaRecord* part,
                                              bool table_only) {
  if (!servers_.IsLive(part->server())) co_return Fail(ErrorCode::kUnavailable, "its server is down");
  pb::ScrubReplicaRequest request;
  request.set_chunk(chunk.value);
  request.set_version(version);
  request.set_instance(part->instance());
  request.set_table_only(table_only);
  CO_TRY_ASSIGN(
      const pb::ScrubReplicaResponse answer,
      co_await servers_.Call<pb::ScrubReplicaResponse>(part->server(), pb::SCRUB_REPLICA, request, kRecheckTimeout));
  co_return part->digest() == 0 || part->digest() == answer.digest();
}

Task<bool> PartRepairer::FindWrong(ChunkId chunk, const pb::ChunkRecord* record) {
  bool all_answered = true;
  for (const pb::ReplicaRecord& part : record->parts()) {
    if (part.digest() == 0 || damage_.IsBad(InstanceId(part.instance()))) continue;
    const Result<bool> right = co_await HasItsDigest(chunk, record->version(), &part, true);
    if (right && !*right) bad_.Add(chunk, InstanceId(part.instance()), UINT32_MAX);
    all_answered &= right || IsReplicaError(right.error().code);  // its server reports that
  }
  co_return all_answered;
}

Task<void> PartRepairer::FindRecovered(ChunkId chunk, const pb::ChunkRecord* record) {
  for (const pb::ReplicaRecord& part : record->parts()) {
    if (damage_.IntegrityOf(InstanceId(part.instance())) != Integrity::kBad) continue;
    const Result<bool> right = co_await HasItsDigest(chunk, record->version(), &part, false);
    if (right && *right) bad_.Clear(InstanceId(part.instance()));
  }
}

}  // namespace shoal::meta
