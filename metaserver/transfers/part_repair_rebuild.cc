// Chooses which part of an erasure-coded chunk to rebuild next and on which server, and runs the rebuild.
#include <algorithm>

#include "metaserver/chunks/turn.h"
#include "metaserver/events/journal.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/transfers/part_repair.h"

namespace shoal::meta {

std::vector<pb::ReplicaRecord> PartRepairer::PartsInNeed(const pb::ChunkRecord& record) const {
  std::vector<pb::ReplicaRecord> useless, damaged;
  for (uint32_t number = 1; number <= Shape::Of(record.coding()).parts(); ++number) {
    const auto part = std::ranges::find(record.parts(), number, &pb::ReplicaRecord::part);
    if (part == record.parts().end()) {
      useless.emplace_back().set_part(number);
      continue;
    }
    const Integrity integrity = damage_.IntegrityOf(InstanceId(part->instance()));
    if (integrity == Integrity::kBad || servers_.IsGone(part->server())) {
      useless.push_back(*part);
    } else if (integrity == Integrity::kDamaged) {
      damaged.push_back(*part);
    }
  }
  useless.insert(useless.end(), damaged.begin(), damaged.end());
  return useless;
}

// Chooses the server for the replacement of `old`. A partly damaged part stays on its server, which has most of its
// blocks, if there is room. An unusable part moves if another server is at least as good a placement.
std::optional<ServerId> PartRepairer::ChooseTarget(const View& view, ChunkId chunk, const pb::ChunkRecord& record,
                                                   const pb::ReplicaRecord& old) {
  const pb::PolicyRecord& policy = view.file_system().policies.Of(record.policy());
  const PartRules rules{Shape::Of(record.coding()), policy.cold(), policy.less_safe()};
  const uint64_t bytes = RoomOfPart(record);
  const ServerId own(old.server());
  const std::optional<PlacementCandidate> as_is = servers_.picker().Candidate(own, BootNow());
  const bool may_stay = as_is && std::min(as_is->free, as_is->best_disk) > bytes + kPlacementReserve;
  if (may_stay && damage_.IntegrityOf(InstanceId(old.instance())) == Integrity::kDamaged) return own;

  std::vector<ServerId> others;
  for (const pb::ReplicaRecord& part : record.parts()) {
    if (part.part() != old.part()) others.emplace_back(part.server());
  }
  const PartSites sites = servers_.Sites();
  const Placer::PartNeeds needs{policy.cold(), sites.RackLimit(rules), bytes + kPlacementReserve};
  auto is_other = [&](const ServerEntry& entry) {
    return entry.id != own && !servers_.picker().HasFailed(chunk, entry.id);
  };
  std::vector<PlacementCandidate> candidates =
      servers_.picker().NearForParts(others, 1, needs, is_other, BootNow(), servers_.rng());
  if (candidates.empty()) candidates = servers_.Candidates();
  std::erase_if(candidates, [own](const PlacementCandidate& c) { return c.server == own; });
  const std::optional<ServerId> other = sites.PlaceOne(candidates, rules, others, bytes, servers_.rng());
  if (!may_stay) return other;
  auto flaws_with = [&](ServerId server) {
    std::vector<ServerId> holders = others;
    holders.push_back(server);
    return std::pair(sites.ExcessOf(holders, rules),
                     !policy.cold().empty() && sites.Find(server)->storage_class != policy.cold());
  };
  return other && flaws_with(*other) <= flaws_with(own) ? *other : own;
}

Status PartRepairer::PlanRebuild(View& view, const std::set<uint32_t>& tried, Job* job, bool* whole) {
  job->order.server = 0;
  *whole = true;
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(job->chunk));
  if (!record || !IsCoded(*record)) return {};
  for (const pb::ReplicaRecord& part : PartsInNeed(*record)) {
    *whole = false;
    TRY(CheckReadable(job->chunk, *record));
    const bool rests = bad_.Rests(InstanceId(part.instance())) && !servers_.IsGone(part.server());
    if (rests || tried.contains(part.part())) continue;
    if (const std::optional<ServerId> target = ChooseTarget(view, job->chunk, *record, part)) {
      job->old = part;
      job->tolerance = servers_.RedundancyOf(*record, damage_).tolerance();
      return MakeOrder(view, *record, *target, job);
    }
  }
  return {};
}

Task<Result<PartRepairer::Progress>> PartRepairer::Rebuild(ChunkId chunk, uint64_t max_bytes_per_second) {
  std::set<uint32_t> tried;  // parts whose rebuild failed, skipped so that they don't block the others
  Result<Progress> progress = Progress::kStalled;
  std::optional<Undecodable> undecodable;
  while (!background_.stopping()) {
    Job job;
    job.chunk = chunk;
    bool whole = false;
    auto plan = [&](View& view) { return PlanRebuild(view, tried, &job, &whole); };
    const Result<TxnId> planned = co_await driver_.Execute(plan);
    if (!planned) progress = Fail(planned.error());
    if (planned && whole) progress = Progress::kWhole;
    if (!planned || !job.order.server) break;
    Transfer transfer{.kind = TransferKind::kRebuildPart, .chunk = chunk, .tolerance = job.tolerance};
    transfer.targets = {ServerId(job.order.server)};
    Turn turn(scheduler_, background_);
    const bool started = co_await turn.Await(transfer);
    if (!started) continue;
    if (recovery_.Running(chunk)) {
      const RecoveryRequest cancel{.chunk = chunk, .for_write = false};
      (void)co_await recovery_.Recover(cancel);  // cancels the running conversion; the next iteration plans again
      continue;
    }
    job.order.request.set_max_bytes_per_second(max_bytes_per_second);
    const Status replaced = co_await Replace(&job);
    turn.End();
    servers_.picker().NoteCopy(chunk, ServerId(job.order.server), replaced.has_value());
    if (replaced) {
      NoteRebuilt(job);
      progress = Progress::kSome;
      break;
    }
    tried.insert(job.old.part());
    progress = Fail(replaced.error());
    if (replaced.error().code == ErrorCode::kChainFailed && !undecodable) undecodable = Undecodable::kUnreachable;
    if (replaced.error().code != ErrorCode::kCorrupt) continue;
    if (undecodable < Undecodable::kCorrupt) NoteUndecodable(job, replaced.error());
    undecodable = job.order.request.accept_lost() ? Undecodable::kHopeless : Undecodable::kCorrupt;
  }
  Forget(chunk);
  if (undecodable && !progress) damage_.undecodable[chunk] = *undecodable;
  co_return progress;
}

void PartRepairer::Forget(ChunkId chunk) { damage_.undecodable.erase(chunk); }

void PartRepairer::NoteRebuilt(const Job& job) {
  counters_.rebuilt_parts.Add();
  counters_.replicated_bytes.Add(job.built.bytes());
  const ServerId before(job.old.server());
  journal_.Note(
      {.kind = EventKind::kRebuilt,
       .text =
           fmt::format("chunk {:016x} version {}: part {} rebuilt on {} ({} bytes){}", job.chunk.value,
                       job.order.request.version(), job.old.part(), servers_.NameOf(job.order.server),
                       job.built.bytes(), before ? ", in place of the one on " + servers_.NameOf(before.value) : ""),
       .chunk = job.chunk,
       .server = ServerId(job.order.server),
       .cause = before && servers_.IsGone(before.value) ? journal_.About(before) : journal_.About(job.chunk)});
}

void PartRepairer::NoteUndecodable(const Job& job, const Error& why) {
  if (WasFoundCorrupt(job.chunk)) return;
  journal_.Note({.kind = EventKind::kRecoveryFailed,
                 .text = fmt::format("chunk {:016x}: part {} could not be rebuilt yet: {}", job.chunk.value,
                                     job.old.part(), why.message),
                 .chunk = job.chunk,
                 .cause = journal_.About(job.chunk)});
}

}  // namespace shoal::meta
