#include "metaserver/recovery/replica_copy.h"

#include <algorithm>
#include <span>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"

namespace shoal::meta {
namespace {

pb::ReplicaRecord TargetOf(const ReplicaCopy& copy) {
  pb::ReplicaRecord replica;
  replica.set_server(copy.target);
  replica.set_instance(copy.instance.value);
  return replica;
}

}  // namespace

bool Copier::ChooseSource(uint32_t preferred, ReplicaCopy* copy) {
  if (IsCoded(copy->record)) return copy->into && servers_.RedundancyOf(copy->record, damage_).readable();
  std::vector<const pb::ReplicaRecord*> live;
  for (const pb::ReplicaRecord& r : copy->record.replicas()) {
    if (servers_.IsLive(r.server()) && !Lags(r)) live.push_back(&r);
  }
  copy->others.clear();
  if (live.empty()) return false;
  for (size_t i = live.size() - 1; i > 0; i--) std::swap(live[i], live[servers_.rng()() % (i + 1)]);
  std::ranges::stable_partition(live, [&](const auto* r) { return r->server() == preferred; });
  std::ranges::stable_partition(live, [&](const auto* r) { return !servers_.IsImpaired(r->server()); });
  std::ranges::stable_partition(live, [&](const auto* r) { return !damage_.IsBad(InstanceId(r->instance())); });
  if (copy->target && !servers_.reach().all_well()) {
    std::ranges::stable_partition(live, [&](const auto* r) {
      return !servers_.reach().ArePartitioned(ServerId(r->server()), ServerId(copy->target));
    });
  }
  copy->source_server = live[0]->server();
  copy->source = InstanceId(live[0]->instance());
  for (const auto* other : std::span(live).subspan(1)) copy->others.push_back(*other);
  return true;
}

// Returns whether to batch this copy's requests with others: only for a small chunk in the background that nobody may
// be writing. A writer would have to wait for the batches of the recovery that adds the copy.
bool Copier::IsBatched(const ReplicaCopy& copy) const {
  return copy.background && IsWorthBatching(copy.record) && writers_.IsQuiet(copy.record);
}

Task<Status> Copier::BuildFromParts(ReplicaCopy* copy) {
  const BlockLoss lost = damage_.lost_blocks.contains(copy->chunk) ? BlockLoss::kAccept : BlockLoss::kRefuse;
  BuildOrder order = builder_.OrderFor(copy->chunk, copy->record, TargetOf(*copy), lost);
  order.request.set_chunk(copy->into.value);
  order.request.set_version(copy->into_version);
  CO_TRY_ASSIGN(const pb::BuildResponse built, co_await builder_.Build(&order));
  copy->bytes = built.bytes();
  counters_.unshared_bytes.Add(built.bytes());
  co_return Status();
}

Task<Status> Copier::MakeCopy(ReplicaCopy* copy) {
  if (copy->into && IsCoded(copy->record)) co_return co_await BuildFromParts(copy);
  const ServerEntry* source = servers_.registry().Find(ServerId(copy->source_server));
  if (!source) co_return Fail(ErrorCode::kUnavailable, "the source no longer exists");
  pb::ReplicateRequest request;
  request.set_chunk(copy->chunk.value);
  request.set_version(copy->record.version());
  request.set_instance(copy->instance.value);
  request.set_source(source->address);
  request.set_source_instance(copy->source.value);
  request.set_max_bytes_per_second(copy->max_bytes_per_second);
  request.set_take_behind(!copy->into);
  request.set_take_in_doubt(copy->rescues);
  if (copy->into) {
    request.set_source_chunk(request.chunk());
    request.set_source_version(request.version());
    request.set_chunk(copy->into.value);
    request.set_version(copy->into_version);
  }
  if (auto lost = damage_.lost_blocks.find(copy->chunk); lost != damage_.lost_blocks.end()) {
    for (auto [first, last] : lost->second.ranges) {
      for (uint32_t block = first; block <= last; ++block) request.add_lost_blocks(block);
    }
  }
  for (const pb::ReplicaRecord& r : copy->others) {
    const ServerEntry* entry = servers_.registry().Find(ServerId(r.server()));
    if (!entry) continue;
    pb::Replica* other = request.add_others();
    other->set_server(r.server());
    other->set_instance(r.instance());
    other->set_address(entry->address);
  }
  const Duration timeout = TransferTimeout(copy->max_bytes_per_second);
  Result<pb::ReplicateResponse> answer =
      co_await servers_.Order<pb::ReplicateResponse>(copy->target, pb::REPLICATE, request, timeout, IsBatched(*copy));
  if (!answer) {
    servers_.NoteLate(ServerId(copy->source_server));
    servers_.NoteLate(ServerId(copy->target));
  }
  CO_TRY_ASSIGN(const pb::ReplicateResponse copied, std::move(answer));
  copy->behind = copied.behind();
  copy->bytes = copied.bytes();
  (copy->into ? counters_.unshared_bytes : counters_.replicated_bytes).Add(copied.bytes());
  co_return Status();
}

Task<Status> Copier::DiscardCopy(const ReplicaCopy* copy) {
  bool retired = false;
  auto retire = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(copy->chunk));
    retired = record && IsLastInReach(*copy, *record);
    if (!retired) return {};
    pb::ReplicaRecord piece = TargetOf(*copy);
    piece.set_lagging_version(copy->record.version());
    records_.PutDrop(view, copy->chunk, piece, copy->record.version(), true);
    AddRetired(view.MutableChunk(copy->chunk), std::move(piece));
    return {};
  };
  if (copy->bytes > 0) {
    CO_TRY(co_await driver_.Execute(retire, CommitLevel::kDurable));
  }
  if (retired) co_return Status();
  co_return co_await builder_.Discard(copy->chunk, TargetOf(*copy), copy->record.version());
}

// Returns whether a discarded copy should be kept, because the chunk has no readable replica left. Keeps at most one
// copy per version, since an attempt to save the chunk may fail repeatedly.
bool Copier::IsLastInReach(const ReplicaCopy& copy, const pb::ChunkRecord& record) const {
  const auto is_such = [&](const auto& r) { return !r.digest() && r.lagging_version() == copy.record.version(); };
  return !IsCoded(record) && !servers_.RedundancyOf(record, damage_).readable() &&
         !FindReplica(record, copy.instance) && servers_.registry().Find(ServerId(copy.target)) &&
         std::ranges::none_of(record.retired(), is_such);
}

Task<Status> Copier::TakeInByRecovery(const ReplicaCopy* copy, InstanceId surplus, bool no_space) {
  RecoveryRequest request;
  request.chunk = copy->chunk;
  request.version = copy->record.version();
  request.extra_server = copy->target;
  request.extra = copy->instance;
  request.surplus = surplus;
  if (copy->rescues && !FindReplica(copy->record, copy->source)) request.recall = copy->source;
  request.no_space = no_space;
  request.for_write = false;
  request.batched = IsBatched(*copy);
  CO_TRY(co_await recovery_.Recover(request));
  auto check = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(copy->chunk));
    if (record && FindReplica(*record, copy->instance)) return {};
    return Fail(ErrorCode::kNotReady, "the copy could not be brought up to date");
  };
  CO_TRY(co_await driver_.Execute(check));
  co_return Status();
}

}  // namespace shoal::meta
