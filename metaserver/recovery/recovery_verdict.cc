// The second step of a recovery: describes the chunk's copies to JudgeCopies, and turns its verdict into a plan or an
// error.
#include <algorithm>

#include "common/base/log.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/room.h"

namespace shoal::meta {
namespace {

// The time for a server to return after a kill or a cluster-wide power cut. Until then a recovery waits for it, rather
// than continue with only replicas that may have lost unsynced writes.
constexpr Duration kComeBack = 30s;
// A chunkserver that runs on for this long after a write has synced it, even on a busy disk.
constexpr Duration kSyncedWithin = 60s;

// Returns the reason to log for a replica that is excluded although its server has answered without an error.
Error WhyLeftOut(CopyVerdict::Role role) {
  using enum CopyVerdict::Role;
  switch (role) {
    case kFailed: return {ErrorCode::kIo, "its disk has failed"};
    case kStarved: return {ErrorCode::kOverloaded, "its server can't open files"};
    case kImpaired: return {ErrorCode::kUnavailable, "its server does not get its work done"};
    case kPartitioned: return {ErrorCode::kUnavailable, "it and another member can't connect to each other"};
    default: return {ErrorCode::kNoReplica, "it is missing"};
  }
}

std::string_view TextOf(CopyVerdict::Lack lack) {
  using enum CopyVerdict::Lack;
  switch (lack) {
    case kAnswer: return "writes to it can't be stopped";
    case kFirstWrites: return "the live servers may have lost its first writes";
    case kUnsyncedWrites: return "the live replicas may lack writes";
    case kSeenWrites: return "the live replicas have missed a recovery";
    case kSyncedWrites: return "the live replicas are from older copies of their data directories";
    case kWitness: return "blocks of the live replicas are either torn or damaged";
  }
  return {};
}

}  // namespace

// Returns ChunkTerms::fresh.
Result<bool> Recovery::IsFresh(View& view, ChunkId chunk, const pb::ChunkRecord& record) const {
  if (!record.has_first_write_after_s() || !record.retired().empty() || IsOfBefore(life_, chunk.value)) return false;
  const auto first_write = std::chrono::nanoseconds(record.created_ns()) + record.first_write_after_s() * 1s;
  size_t crashed = 0;
  for (const pb::ReplicaRecord& replica : record.replicas()) {
    const ServerEntry* entry = servers_.registry().Find(ServerId(replica.server()));
    if (!entry) continue;
    if (std::chrono::abs(std::chrono::nanoseconds(entry->crashed_ns) - first_write) > kSyncedWithin) return false;
    if (entry->restarted_ns != 0 && first_write.count() > entry->restarted_ns) return false;  // written after the crash
    ++crashed;
  }
  // A snapshot or clone has synced the chunk.
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(InodeId(record.inode()), record.index()));
  if (crashed == 0 || !extent || extent->chunk() != chunk.value) return false;
  TRY_ASSIGN(const bool sealed, IsSealed(view, InodeId(record.inode()), *extent, record));
  return !sealed;
}

Copy::Presence Recovery::PresenceOf(const Plan& plan, const Member& member) const {
  using enum Copy::Presence;
  const ServerEntry* entry = servers_.registry().Find(ServerId(member.replica.server()));
  if (member.outcome == Outcome::kStuck) return kStuck;
  if (member.outcome == Outcome::kFrozen && (member.frozen.exists() || !plan.record.written())) return kAnswers;
  if (!entry) return kRemoved;
  if (member.outcome == Outcome::kDead) {
    if (servers_.registry().DeadFor(*entry, BootNow()) < std::min(kComeBack, options_.rereplication_grace))
      return kJustDied;
    return servers_.IsGone(entry->id.value) ? kGone : kAway;
  }
  if (entry->HasFailedDisk()) return kDiskMissing;
  return plan.record.unsynced() && entry->marks.disks_changed_ns < plan.record.created_ns() ? kPerished : kUnusable;
}

Copy Recovery::Describe(const Plan& plan, const Member& member) const {
  const ServerId server(member.replica.server());
  const ServerEntry* entry = servers_.registry().Find(server);
  const pb::FreezeReplicaResponse& frozen = member.frozen;
  Copy copy{
      .presence = PresenceOf(plan, member),
      .holds = member.holds,
      .blocks = {.torn = frozen.torn() && !member.verified(), .damaged = frozen.damaged()},
      .fitness = {.failed = frozen.failed(),
                  .full = frozen.full(),
                  .starved = IsStarved(entry),
                  .impaired = servers_.IsImpaired(server.value)},
      .progress = {
          .newer = member.newer, .version = frozen.version(), .applied = frozen.applied(), .exact = frozen.known()}};
  if (frozen.has_table_digest()) copy.progress.digest = frozen.table_digest();
  if (!frozen.exists()) {
    const bool restarted = entry && entry->restarted_ns > plan.record.created_ns();
    copy.holds = restarted ? Holds::kNothingSinceRestart : Holds::kNothing;
  }
  if (member.verified()) copy.lag = Copy::Lag::kVerified;
  else if (Lags(member.replica) && !member.newer)
    copy.lag = plan.record.fenced() || member.retired ? Copy::Lag::kFenced : Copy::Lag::kUnverified;
  for (size_t i = 0; !servers_.reach().all_well() && i < std::min<size_t>(plan.members.size(), 64); ++i) {
    if (servers_.reach().ArePartitioned(server, ServerId(plan.members[i].replica.server())))
      copy.fitness.partitioned |= uint64_t{1} << i;
  }
  return copy;
}

Result<CopyVerdict> Recovery::ChooseMembers(ChunkId chunk, Plan* plan) const {
  std::vector<Copy> copies;
  copies.reserve(plan->members.size());
  for (const Member& m : plan->members) copies.push_back(Describe(*plan, m));
  const ServerEntry* retired = FindAbsentRetired(servers_, plan->record);
  if (retired) copies.push_back({.presence = Copy::Presence::kAway, .lag = Copy::Lag::kRetired});
  ChunkTerms terms{.written = plan->record.written(),
                   .min_copies = servers_.MinCopies(plan->record.copies()),
                   .fresh = plan->fresh,
                   .accept_old = plan->accept_old};
  // Replicas that can't connect to each other can't be written together, so some must be excluded. Repair can then
  // replace them, so lower `min_copies` by the number of other servers that could take a new copy.
  if (std::ranges::any_of(copies, [](const Copy& copy) { return copy.fitness.partitioned != 0; })) {
    const size_t spare = PlaceNeeded(servers_, HoldersOf(plan->record), terms.min_copies - 1).size();
    terms.min_copies -= static_cast<uint32_t>(spare);
  }
  CopyVerdict verdict = JudgeCopies(copies, terms);
  if (verdict.outcome == CopyVerdict::Outcome::kNeedsConsent) {
    const uint32_t server = plan->members[verdict.source].replica.server();
    if (damage_.outdated.insert_or_assign(chunk, ServerId(server)).second) ++damage_.reports;
    return Fail(
        ErrorCode::kUnavailable,
        fmt::format("chunk {:016x}: its copy on chunkserver {} may lack the latest writes, and no better one is "
                    "left; to use it all the same: shoal scrub --accept-old",
                    chunk.value, servers_.NameOf(server)));
  }
  if (verdict.outcome == CopyVerdict::Outcome::kNoCopy)
    return Fail(ErrorCode::kUnavailable, fmt::format("no replica of chunk {:016x} is live", chunk.value));
  if (verdict.outcome == CopyVerdict::Outcome::kWait) {
    const auto wait_for = [&](const std::string& whom) {
      return Fail(ErrorCode::kUnavailable,
                  fmt::format("chunk {:016x}: {}; waiting for {}", chunk.value, TextOf(verdict.lack), whom));
    };
    if (verdict.awaited == plan->members.size())
      return wait_for("the former copy on chunkserver " + servers_.NameOf(retired->id.value));
    const Member& awaited = plan->members[verdict.awaited];
    if (verdict.lack != CopyVerdict::Lack::kAnswer) {
      return wait_for(
          fmt::format("chunkserver {}, {}", servers_.NameOf(awaited.replica.server()),
                      awaited.outcome == Outcome::kDead ? "which is down" : "whose copy is missing or unreadable"));
    }
    // Other replicas may have stopped accepting writes, and only a new version lets them resume. So this failed
    // recovery has left the chunk changed.
    plan->untouched = false;
    return Fail(ErrorCode::kNotReady, fmt::format("chunkserver {} does not answer for chunk {:016x}: {}",
                                                  awaited.replica.server(), chunk.value, ToString(awaited.error)));
  }
  for (size_t i = 0; i < plan->members.size(); ++i) {
    Member& m = plan->members[i];
    m.left_out = verdict.roles[i] != CopyVerdict::Role::kStays;
    if (!m.left_out || m.outcome == Outcome::kDead) continue;
    if (m.outcome != Outcome::kBad) m.error = WhyLeftOut(verdict.roles[i]);
    // Log at debug level only: the recovery may still fail and be repeated, and if it succeeds, it logs an event that
    // names the excluded replicas.
    LogDebug("chunk {:016x}: leaving out the replica on server {}: {}", chunk.value, m.replica.server(),
             ToString(m.error));
  }
  return verdict;
}

}  // namespace shoal::meta
