// Rechecks erasure-coded parts on their servers, since the list of bad parts is only in memory and may be out of date.
// Also verifies and restores parts that were replaced but not yet deleted.
#include "common/proto/check.pb.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/transfers/part_repair.h"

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
    // An error about the part itself (rather than the connection) counts as an answer, since the server reports damaged
    // parts to the metaserver anyway.
    all_answered &= right || IsReplicaError(right.error().code);
  }
  co_return all_answered;
}

Task<void> PartRepairer::FindRecovered(ChunkId chunk, const pb::ChunkRecord* record) {
  for (const pb::ReplicaRecord& part : record->parts()) {
    if (damage_.IntegrityOf(InstanceId(part.instance())) != Integrity::kBad) continue;
    const Result<bool> right = co_await HasItsDigest(chunk, record->version(), &part, false);
    const auto bad = damage_.bad.find(InstanceId(part.instance()));
    if (!right || !*right || bad == damage_.bad.end()) continue;
    // The part verifies again. But if it may be on a failed disk, only upgrade it from unusable to "damaged", which
    // means that it may be read but must still be replaced.
    const ServerEntry* holder = servers_.registry().Find(bad->second.absent_on);
    if (holder && holder->sums.strands) bad->second.damaged = true;
    else bad_.Clear(bad->first);
  }
}

std::vector<pb::ReplicaRecord> PartRepairer::PartsWith(const View& view, const pb::ChunkRecord* record,
                                                       InstanceId instance, Integrity integrity) const {
  const pb::ReplicaRecord* retired = record ? FindRetired(*record, instance) : nullptr;
  if (!retired || !IsCurrent(view.file_system().life, *record, *retired)) return {};
  std::vector<pb::ReplicaRecord> parts{*retired};
  parts[0].clear_lagging_version();
  parts[0].clear_absent();
  for (const pb::ReplicaRecord& part : record->parts()) {
    if (part.part() != retired->part() && part.server() != retired->server()) {
      parts.push_back(part);
    } else if (!servers_.IsDead(part.server()) && damage_.IntegrityOf(InstanceId(part.instance())) <= integrity) {
      return {};
    }
  }
  return parts;
}

Task<Status> PartRepairer::Recall(ChunkId chunk, InstanceId instance) {
  std::vector<pb::ReplicaRecord> parts;
  uint32_t version = 0;
  bool verified = false;
  Integrity integrity = Integrity::kGood;
  auto put_back = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    parts = PartsWith(view, record, instance, integrity);
    if (parts.empty()) return {};
    version = record->version();
    if (!verified) return {};
    const pb::Coding coding = record->coding();
    records_.SetParts(view, chunk, view.MutableChunk(chunk), coding, parts);
    records_.PutWork(view, chunk);
    view.OnApplied([this, instance](TxnId) { bad_.Clear(instance); });
    return {};
  };
  CO_TRY(co_await driver_.Execute(put_back));
  if (parts.empty()) co_return Status();
  Result<bool> right = co_await HasItsDigest(chunk, version, parts.data(), false);
  // If some blocks are corrupt, the part is still useful. Verify it again, this time by its checksum table alone.
  if (!right && right.error().code == ErrorCode::kCorrupt) {
    integrity = Integrity::kDamaged;
    right = co_await HasItsDigest(chunk, version, parts.data(), true);
  }
  if (!right && !IsReplicaError(right.error().code)) co_return Fail(right.error());
  verified = right && *right;
  CO_TRY(co_await driver_.Execute(put_back, CommitLevel::kDurable));
  if (verified && !parts.empty() && integrity == Integrity::kDamaged) bad_.Add(chunk, instance, UINT32_MAX, true);
  ServerEntry* holder = verified && !parts.empty() ? servers_.registry().Find(ServerId(parts[0].server())) : nullptr;
  // The part's server has a failed disk that may hold the part, so request a list of the server's replicas and parts.
  if (holder && holder->sums.strands) holder->want_inventory = true;
  co_return Status();
}

}  // namespace shoal::meta
