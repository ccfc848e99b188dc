// The first step of a recovery: stops writes on the chunk's replicas, and collects their servers' answers.
#include <algorithm>

#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kFreezeTimeout = 1s;  // per request to stop writes, which is retried after a timeout
constexpr Duration kVerdictWithin = 5s;  // time for two network probes of an unreachable server to fail

// How much later than ChunkRecord.changed_ns the last write may have been: that time is updated only once a minute, a
// client that is cut off writes on until its grants end, and the machines' clocks may differ.
constexpr Duration kUnrecordedWrites = 5min;

// Returns whether the chunk's record proves that nobody has written it since `time_ns`.
bool IsUnchangedSince(const Life& life, const pb::ChunkRecord& record, int64_t time_ns) {
  // Metadata from a backup does not know of later writes.
  if (record.version() <= VersionFloor(life) || record.changed_ns() == kDeclaredCold) return false;
  return std::chrono::nanoseconds(time_ns - std::max(record.changed_ns(), record.created_ns())) > kUnrecordedWrites;
}

// Returns what a replica holds in its own server's opinion.
Holds HoldsIn(const pb::FreezeReplicaResponse& frozen) {
  if (frozen.suspect() && !frozen.torn()) return frozen.rebooted() ? Holds::kUnknown : Holds::kUnproven;
  if (!frozen.in_doubt()) return Holds::kAll;
  return frozen.rebooted() ? Holds::kSynced : Holds::kCached;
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
  const pb::FreezeReplicaResponse& frozen = member->frozen;
  member->holds = HoldsIn(frozen);
  if (member->holds == Holds::kUnknown && !Lags(member->replica) &&
      IsUnchangedSince(life_, record, frozen.snapshot_ns()))
    member->holds = Holds::kUnchanged;
  member->newer =
      member->replica.digest() && !member->verified() && IsNewerThanRestored(life_, member->replica, frozen.version());
  if (member->newer) return;
  const bool unsure = member->retired && (!member->replica.digest() || frozen.in_doubt());
  const bool outdated = frozen.exists() && (unsure || frozen.version() < ExpectedVersion(record, member->replica));
  if (member->verified()) member->holds = Holds::kAll;
  else if (outdated) member->holds = Holds::kUnknown;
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

}  // namespace shoal::meta
