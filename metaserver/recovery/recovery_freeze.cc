// The first step of a recovery: stops writes on the chunk's replicas, and decides from their answers which ones stay.
#include <algorithm>

#include "common/base/log.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kFreezeTimeout = 1s;  // per request to stop writes, which is retried after a timeout
constexpr Duration kVerdictWithin = 5s;  // time for two network probes of an unreachable server to fail

// The time for a server to return after a kill or a cluster-wide power cut. Until then a recovery waits for it, rather
// than continue with only replicas that may have lost unsynced writes.
constexpr Duration kComeBack = 30s;

// Returns the reason to log for a replica that is excluded although its server returned no error.
std::optional<Error> WhyLeftOut(RollCall::Role role) {
  switch (role) {
    case RollCall::Role::kMissing: return Error{ErrorCode::kNoReplica, "it is missing"};
    case RollCall::Role::kFailed: return Error{ErrorCode::kIo, "its disk has failed"};
    case RollCall::Role::kStarved: return Error{ErrorCode::kOverloaded, "its server can't open files"};
    case RollCall::Role::kImpaired: return Error{ErrorCode::kUnavailable, "its server does not get its work done"};
    case RollCall::Role::kPartitioned:
      return Error{ErrorCode::kUnavailable, "it and another member can't connect to each other"};
    default: return std::nullopt;
  }
}

}  // namespace

Task<void> Recovery::FreezeAll(Plan* plan, const RecoveryRequest* request) {
  TaskGroup group(background_.loop());
  for (Member& member : plan->members) {
    if (member.replica.instance() == plan->bad.value) {
      member.outcome = Outcome::kBad;
      member.error = Error{ErrorCode::kCorrupt, "reported by its server"};
      continue;
    }
    group.Spawn(FreezeOne(plan, request->chunk, &member));
  }
  co_await group.Join();
}

// Records the addresses that `server` reports as unreachable in its freeze response, which is newer than its last
// heartbeat.
void Recovery::HearFrozen(uint32_t server, const pb::FreezeReplicaResponse& frozen) const {
  if (frozen.unreachable().empty()) return;
  google::protobuf::RepeatedPtrField<pb::Unreachable> told;
  for (const std::string& address : frozen.unreachable()) told.Add()->set_address(address);
  servers_.reach().Say(ServerId(server), servers_.ServersAt(told, nullptr), BootNow());
}

// Corrects the server's own opinion of whether its replica is an old copy, by comparing the replica's checksum digest
// and version with the chunk's record.
void Recovery::JudgeAge(const pb::ChunkRecord& record, Member* member) const {
  pb::FreezeReplicaResponse& frozen = member->frozen;
  if (frozen.torn()) frozen.set_suspect(false);
  member->newer =
      member->replica.digest() && !member->verified() && IsNewerThanRestored(life_, member->replica, frozen.version());
  if (member->newer) return;
  const bool unsure = member->retired && (!member->replica.digest() || frozen.in_doubt());
  const bool outdated = frozen.exists() && (unsure || frozen.version() < ExpectedVersion(record, member->replica));
  if (!member->verified() && !outdated) return;
  frozen.set_suspect(!member->verified());
  frozen.set_in_doubt(frozen.suspect());
  frozen.set_rebooted(frozen.suspect());
}

Task<void> Recovery::FreezeOne(const Plan* plan, ChunkId chunk, Member* member) {
  pb::FreezeReplicaRequest request;
  request.set_chunk(chunk.value);
  const uint32_t least = member->retired || plan->accept_old ? 1 : ExpectedVersion(plan->record, member->replica);
  const uint64_t digest = KeptDigest(life_, plan->record);
  request.set_version(digest ? 1 : least);
  request.set_want_digest(Lags(member->replica) || digest);
  request.set_instance(member->replica.instance());
  request.set_lease(plan->lease);
  request.set_order(plan->order);
  uint32_t server = member->replica.server();
  for (;;) {
    if (member->retired ? !servers_.IsLive(server) : servers_.IsDead(server)) {
      member->outcome = Outcome::kDead;
      co_return;
    }
    if (background_.stopping() || std::chrono::steady_clock::now() > plan->deadline) {
      member->outcome = Outcome::kStuck;
      co_return;
    }
    if (servers_.IsLive(server)) {
      Result<pb::FreezeReplicaResponse> answer = co_await servers_.Order<pb::FreezeReplicaResponse>(
          server, pb::FREEZE_REPLICA, request, kFreezeTimeout, plan->run->batched);
      if (answer && digest && answer->exists() && answer->version() < least) {
        if (answer->digest() == digest) {  // older version but the same bytes: it missed only version changes
          member->replica.set_lagging_version(answer->version());
          member->replica.set_digest(digest);
        } else {
          answer = Fail(ErrorCode::kVersionMismatch, "the replica has an older version, and other bytes");
        }
      }
      if (answer) {
        member->outcome = Outcome::kFrozen;
        member->frozen = std::move(*answer);
        HearFrozen(server, member->frozen);
        JudgeAge(plan->record, member);
        co_return;
      }
      member->error = answer.error();
      if (IsReplicaError(answer.error().code) || member->retired) {
        member->outcome = Outcome::kBad;
        co_return;
      }
      if (answer.error().code == ErrorCode::kOverloaded && IsStarved(servers_.registry().Find(ServerId(server)))) {
        member->outcome = Outcome::kStuck;
        co_return;
      }
    }
    co_await background_.WaitForChange();
  }
}

// Waits a few seconds if other servers have just reported a replica's server as unreachable, and too few replicas for a
// write can connect to it. That replica could otherwise become the recovery's source and exclude the working ones. The
// wait lets the network probes between the chunkservers determine whether its server is at fault.
Task<void> Recovery::AwaitVerdicts(const Plan* plan) {
  const Reach& reach = servers_.reach();
  BootTime end{0};
  for (const Member& m : plan->members) {
    uint32_t staying = 0;
    BootTime reported{0};
    for (const Member& other : plan->members) {
      const ServerId to(m.replica.server()), from(other.replica.server());
      staying += other.outcome == Outcome::kFrozen && (from == to || !reach.ArePartitioned(from, to));
      reported = std::max(reported, reach.ReportedSince(from, to));
    }
    const bool crowds_out = m.outcome == Outcome::kFrozen && staying < servers_.MinCopies(plan->record.copies());
    if (crowds_out && reported != BootTime{0}) end = std::max(end, reported + kVerdictWithin);
  }
  auto is_impaired = [this](const Member& m) { return servers_.IsImpaired(m.replica.server()); };
  while (BootNow() < end && std::ranges::none_of(plan->members, is_impaired) && !background_.stopping())
    co_await background_.WaitForChange();
}

MemberFacts Recovery::FactsOf(const Plan& plan, const Member& member) const {
  using Answer = MemberFacts::Answer;
  const ServerId server(member.replica.server());
  const ServerEntry* entry = servers_.registry().Find(server);
  const pb::FreezeReplicaResponse& frozen = member.frozen;
  MemberFacts facts{
      .starved = IsStarved(entry),
      .restarted = entry && entry->restarted_ns > plan.record.created_ns(),
      .lagging = Lags(member.replica) && !member.newer,
      .verified = member.verified(),
      .newer = member.newer,
      .fenced = plan.record.fenced() || member.retired,
      .impaired = servers_.IsImpaired(server.value),
      .disk_down = entry && entry->HasFailedDisk(),
      .perishable = plan.record.unsynced() && entry && entry->marks.disks_changed_ns < plan.record.created_ns(),
      .exists = frozen.exists(),
      .suspect = frozen.suspect(),
      .torn = frozen.torn() && !member.verified(),
      .in_doubt = frozen.in_doubt(),
      .rebooted = frozen.rebooted(),
      .damaged = frozen.damaged(),
      .known = frozen.known(),
      .failed = frozen.failed(),
      .full = frozen.full(),
      .version = frozen.version(),
      .applied = frozen.applied()};
  if (frozen.has_table_digest()) facts.digest = frozen.table_digest();
  for (size_t i = 0; !servers_.reach().all_well() && i < std::min<size_t>(plan.members.size(), 64); ++i) {
    if (servers_.reach().ArePartitioned(server, ServerId(plan.members[i].replica.server())))
      facts.partitioned |= uint64_t{1} << i;
  }
  if (member.outcome == Outcome::kBad) facts.answer = Answer::kBad;
  if (member.outcome == Outcome::kStuck) facts.answer = Answer::kStuck;
  if (member.outcome != Outcome::kDead) return facts;
  const Duration back = std::min(kComeBack, options_.rereplication_grace);
  if (!entry) {
    facts.answer = Answer::kRemoved;
  } else if (servers_.registry().DeadFor(*entry, BootNow()) < back) {
    facts.answer = Answer::kJustDied;
  } else {
    facts.answer = servers_.IsGone(server.value) ? Answer::kGone : Answer::kAway;
  }
  return facts;
}

Result<RollCall> Recovery::ChooseMembers(ChunkId chunk, Plan* plan) const {
  using Verdict = RollCall::Verdict;
  std::vector<MemberFacts> facts;
  facts.reserve(plan->members.size());
  for (const Member& m : plan->members) facts.push_back(FactsOf(*plan, m));
  uint32_t must_stay = servers_.MinCopies(plan->record.copies());
  // Replicas that can't connect to each other can't be written together, so some must be excluded. Repair can then
  // replace them, so lower `must_stay` by the number of other servers that could take a new copy.
  if (std::ranges::any_of(facts, &MemberFacts::partitioned))
    must_stay -= static_cast<uint32_t>(PlaceNeeded(servers_, HoldersOf(plan->record), must_stay - 1).size());
  const ServerEntry* absent = FindAbsentRetired(servers_, plan->record);
  RollCall call = CallRoll(facts, plan->record.written(), must_stay, plan->accept_old, absent != nullptr);
  auto wait = [&](std::string_view why) {
    const Member& awaited = plan->members[call.awaited];
    return Fail(
        ErrorCode::kUnavailable,
        fmt::format("chunk {:016x}: {}; waiting for chunkserver {}, {}", chunk.value, why,
                    servers_.NameOf(awaited.replica.server()),
                    awaited.outcome == Outcome::kDead ? "which is down" : "whose copy is missing or unreadable"));
  };
  switch (call.verdict) {
    case Verdict::kStuck: {
      const Member& stuck = plan->members[call.awaited];
      // Other replicas may have stopped accepting writes, and only a new version lets them resume. So this failed
      // recovery has left the chunk changed.
      plan->untouched = false;
      return Fail(ErrorCode::kNotReady, fmt::format("chunkserver {} does not answer for chunk {:016x}: {}",
                                                    stuck.replica.server(), chunk.value, ToString(stuck.error)));
    }
    case Verdict::kNoReplica:
      return Fail(ErrorCode::kUnavailable, fmt::format("no replica of chunk {:016x} is live", chunk.value));
    case Verdict::kAwaitFirstWrites: return wait("the live servers may have lost its first writes");
    case Verdict::kAwaitUnsynced: return wait("the live replicas may lack writes");
    case Verdict::kAwaitSynced: return wait("the live replicas are from older copies of their data directories");
    case Verdict::kAwaitCurrent: return wait("the live replicas have missed a recovery");
    case Verdict::kAwaitWitness: return wait("blocks of the live replicas are either torn or damaged");
    case Verdict::kAwaitRetired:
      return Fail(
          ErrorCode::kUnavailable,
          fmt::format(
              "chunk {:016x}: blocks of its only replica are either torn or damaged; waiting for the former copy on chunkserver {}",
              chunk.value, servers_.NameOf(absent->id.value)));
    case Verdict::kRaise:
    case Verdict::kPlaceAnew: break;
  }
  for (size_t i = 0; i < plan->members.size(); ++i) {
    Member& m = plan->members[i];
    m.left_out = call.roles[i] != RollCall::Role::kStays;
    if (std::optional<Error> why = WhyLeftOut(call.roles[i])) m.error = std::move(*why);
    if (m.left_out && m.outcome != Outcome::kDead) {
      // Log at debug level only: the recovery may still fail and be repeated, and if it succeeds, it logs an event that
      // names the excluded replicas.
      LogDebug("chunk {:016x}: leaving out the replica on server {}: {}", chunk.value, m.replica.server(),
               ToString(m.error));
    }
  }
  return call;
}

}  // namespace shoal::meta
