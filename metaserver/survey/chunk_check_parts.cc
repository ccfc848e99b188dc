// The part of ChunkChecker that checks erasure-coded chunks. Unlike replicas, a chunk's parts all differ and can't be
// compared with each other, so each is compared with the digest in its record.
#include <algorithm>

#include "metaserver/events/journal.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/recovery/builder.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/survey/chunk_check.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kLeaseTimeout = 1s;

}  // namespace

Task<void> ChunkChecker::CompareParts(ChunkId chunk, const std::vector<Copy>* parts, CheckOutcome* outcome) {
  bool differs = false;
  for (const Copy& copy : *parts) {
    if (!copy.answer) continue;
    outcome->bytes += copy.answer->bytes();
    const pb::ReplicaRecord& part = copy.replica;
    CheckFinding finding{.server = part.server(), .instance = InstanceId(part.instance()), .part = part.part()};
    Result<uint64_t> digest = part.digest();
    if (part.digest() == 0 && copy.answer->digest() != 0) digest = co_await LearnDigest(chunk, finding.instance);
    if (digest && *digest == copy.answer->digest()) {
      outcome->parts++;
      continue;
    }
    finding.what = digest ? ScrubVerdict::kDifferent : ScrubVerdict::kNotCompared;
    finding.why = digest ? "it matches its own checksums, but those are not the recorded ones"
                         : "no digest is recorded, and none can be computed now: " + ToString(digest.error());
    if (digest) {
      differs = true;
      journal_.Note({.kind = EventKind::kReplicaBad,
                     .text = fmt::format("chunk {:016x}: part {} on {} is wrong: {}", chunk.value, part.part(),
                                         servers_.NameOf(part.server()), finding.why),
                     .chunk = chunk,
                     .server = ServerId(part.server())});
      bad_.Add(chunk, finding.instance, ~0u);
    }
    outcome->findings.push_back(std::move(finding));
  }
  if (differs || outcome->parts > 0) (differs ? differing_ : compared_).Add();
}

Status ChunkChecker::OrderTwin(View& view, ChunkId chunk, InstanceId instance, BuildOrder* order) const {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  const pb::ReplicaRecord* part = record ? FindPiece(*record, instance) : nullptr;
  if (!part) return Fail(ErrorCode::kNotFound, "the part was replaced meanwhile");
  if (damage_.lost_blocks.contains(chunk) || servers_.RedundancyOf(*record, damage_).tolerance() < 1)
    return Fail(ErrorCode::kUnavailable, "too few other parts are good");
  TRY_ASSIGN(const InstanceId fresh, view.NewInstanceId());
  pb::ReplicaRecord twin = *part;
  twin.set_instance(fresh.value);
  pb::ChunkRecord others = *record;
  others.mutable_parts()->erase(std::ranges::find(others.parts(), instance.value, &pb::ReplicaRecord::instance));
  *order = builder_.OrderFor(chunk, others, twin);
  order->request.set_background(true);
  return {};
}

// Computes and records the digest of an erasure-coded part that has none on record, by building a temporary copy from
// the chunk's other parts. Don't record the digest that the part itself reports: if the part is corrupt, no correctly
// rebuilt part would ever match it.
Task<Result<uint64_t>> ChunkChecker::LearnDigest(ChunkId chunk, InstanceId instance) {
  BuildOrder order;
  auto plan = [&](View& view) { return OrderTwin(view, chunk, instance, &order); };
  CO_TRY(co_await driver_.Execute(plan, CommitLevel::kDurable));
  const InstanceId twin(order.request.instance());
  builder_.Begin(ServerId(order.server), twin);
  // A chunkserver that has just become live refuses reads until its next heartbeat brings it a lease, so retry for up
  // to kLeaseTimeout if a source fails.
  const SteadyTime patient_until = std::chrono::steady_clock::now() + kLeaseTimeout;
  Result<pb::BuildResponse> built = co_await builder_.Build(&order);
  while (!built && built.error().code == ErrorCode::kChainFailed && !background_.stopping() &&
         std::chrono::steady_clock::now() < patient_until) {
    co_await background_.WaitForChange();
    built = co_await builder_.Build(&order);
  }
  // Delete the temporary copy. If that fails, it is deleted when its chunkserver's files are next compared with the
  // records.
  (void)co_await builder_.Discard(&order);
  builder_.End(twin);
  if (!built) co_return Fail(built.error());
  auto note = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    if (!record || !FindPiece(*record, instance)) return Fail(ErrorCode::kNotFound, "the part was replaced meanwhile");
    for (pb::ReplicaRecord& part : *view.MutableChunk(chunk)->mutable_parts()) {
      if (part.instance() == instance.value) part.set_digest(built->digest());
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(note));
  co_return built->digest();
}

}  // namespace shoal::meta
