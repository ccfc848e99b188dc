// The last step of a recovery: decides which of the replicas that got the new version stay, and writes the chunk's
// record.
#include <algorithm>

#include "metaserver/chunks/kept.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/chunks/unsynced_end.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

// After a metadata restore, a replica whose version is ahead of its chunk's record is kept, with the reason kNewer. The
// chunk has now been recovered to the data of `version`, so this changes the reason to kOlder, unless the replica is
// ahead of `version` too.
Status NoteCaughtUp(View& view, ChunkId chunk, const pb::ReplicaRecord& replica, uint32_t version) {
  const Key key = UnknownKey(ServerId(replica.server()), chunk, InstanceId(replica.instance()));
  TRY_ASSIGN(const pb::UnknownRecord* kept, view.Get<pb::UnknownRecord>(key));
  if (kept && kept->why() == static_cast<uint32_t>(KeptBecause::kNewer) && kept->version() <= version)
    view.Mutable<pb::UnknownRecord>(key)->set_why(static_cast<uint32_t>(KeptBecause::kOlder));
  return {};
}

}  // namespace

// Chooses replicas for a chunk of which no server has any data. Reuses the servers in `replicas`, and adds others, up
// to `copies`. A server that is being drained, or that has the replica `leaves`, is only the last resort. All get new
// instance numbers, so that a file left by a refused write is not mistaken for one of them.
Status Recovery::PlaceAnew(View& view, const Plan& plan, uint32_t copies, InstanceId leaves,
                           std::vector<pb::ReplicaRecord>* replicas) {
  std::vector<ServerId> servers, leaving;
  for (const auto& r : *replicas) {
    const ServerEntry* entry = servers_.registry().Find(ServerId(r.server()));
    const bool avoided = (entry && entry->marks.draining) || r.instance() == leaves.value;
    (avoided ? leaving : servers).push_back(ServerId(r.server()));
  }
  // More servers than copies wanted: choose all of them afresh.
  if (servers.size() > std::max(1u, copies)) servers.clear();
  size_t missing = copies > servers.size() ? copies - servers.size() : 0;
  // Skip servers that have just reported a failed or full disk to this recovery; the registry may not know that yet.
  auto is_fit = [&](const ServerEntry& entry) {
    if (std::ranges::count(leaving, entry.id) > 0) return false;
    return std::ranges::none_of(plan.members, [&](const Member& m) {
      return m.replica.server() == entry.id.value && (m.frozen.failed() || m.frozen.full());
    });
  };
  auto more = servers_.Place(servers, missing, view.file_system().policies.Of(plan.record.policy()).hot(), is_fit);
  servers.insert(servers.end(), more.begin(), more.end());
  for (; servers.size() < copies && !leaving.empty(); leaving.pop_back()) servers.push_back(leaving.back());
  if (servers.empty()) return Fail(WhyNoRoom(servers_, 0, servers_.MinCopies(copies)));
  replicas->clear();
  for (ServerId server : servers) {
    TRY_ASSIGN(InstanceId instance, view.NewInstanceId());
    replicas->emplace_back();
    replicas->back().set_server(server.value);
    replicas->back().set_instance(instance.value);
  }
  return {};
}

// Returns whether a writer of the chunk has an expired session, or is late to reconnect after a restart. Such a client
// may never resend its unacknowledged writes.
bool Recovery::HasSilentWriter(const pb::ChunkRecord& record) const {
  return std::ranges::any_of(record.writers(), [this](uint64_t writer) {
    return sessions_.Lapsed(SessionId(writer)) || sessions_.IsLate(SessionId(writer));
  });
}

// Removes expired sessions from the chunk's writers, and returns whether there were any. After the recovery their
// writes are on all disks, and further writes from them are refused.
bool Recovery::ForgetLapsed(pb::ChunkRecord* record) {
  std::vector<uint64_t> left;
  for (uint64_t writer : record->writers()) {
    if (!sessions_.Lapsed(SessionId(writer))) left.push_back(writer);
  }
  const bool any = left.size() < static_cast<size_t>(record->writers_size());
  record->mutable_writers()->Assign(left.begin(), left.end());
  if (left.empty()) record->set_unsynced(false);
  return any;
}

// After a write failed for lack of space, excludes the replicas on full disks, provided that the others are enough for
// a write (min_copies). If no replica has any data yet, other servers that could store the chunk count too.
void Recovery::LeaveOutFull(const RecoveryRequest& request, Plan* plan) {
  if (!request.no_space) return;
  const uint32_t min_copies = servers_.MinCopies(plan->record.copies());
  std::vector<ServerId> members;
  size_t with_room = 0, full = 0;
  for (const Member& m : plan->members) {
    members.emplace_back(m.replica.server());
    if (!m.left_out) ++(m.frozen.full() ? full : with_room);
  }
  if (std::ranges::none_of(plan->members, &Member::raised)) with_room += servers_.Place(members, min_copies).size();
  plan->run->cramped = full > 0 && with_room < min_copies;
  if (with_room < min_copies) return;
  for (Member& m : plan->members) {
    if (m.left_out || !m.frozen.full()) continue;
    m.left_out = true;
    m.error = Error{ErrorCode::kNoSpace, "its disk is full"};
  }
}

// Drops from the recovery the surplus replica that the request wants deleted, if enough others remain and no block is
// lost. That replica has received the new version too, but clients are not told its location any more, so nobody reads
// it while it awaits deletion.
void Recovery::LeaveOutSurplus(const RecoveryRequest& request, Plan* plan) const {
  if (!request.surplus) return;
  auto is_surplus = [&](const Member& m) { return m.replica.instance() == request.surplus.value; };
  pb::ChunkRecord without = plan->record;
  without.clear_replicas();
  for (const Member& m : plan->members) {
    if (m.left_out || is_surplus(m)) continue;
    (*without.add_replicas() = m.replica).clear_lagging_version();
  }
  const pb::ReplicaRecord* surplus = FindReplica(plan->record, request.surplus);
  const bool on_other_disk = surplus && ReplicaOn(without, ServerId(surplus->server()));
  if (plan->lost.empty() && (on_other_disk || Redundancy::AsRecorded(without).missing() == 0)) {
    for (Member& m : plan->members) m.left_out |= is_surplus(m);
    return;
  }
  // The surplus replica can't be dropped. If its replacement (`request.extra`) was made on another disk of the same
  // server, drop the replacement instead, because a server may have only one replica of a chunk.
  bool stays = std::ranges::any_of(plan->members, [&](const Member& m) {
    return is_surplus(m) && !m.left_out && m.replica.server() == request.extra_server;
  });
  for (Member& m : plan->members) m.left_out |= stays && m.replica.instance() == request.extra.value;
}

// Records the version and checksum digest that a replica absent from this recovery must have when it returns.
void Recovery::NoteMissed(const Plan& plan, pb::ReplicaRecord* absentee) {
  absentee->set_lagging_version(std::max(plan.restored_version, ExpectedVersion(plan.record, *absentee)));
  absentee->set_digest(plan.digest);
}

// Marks the chunk's retired replicas (removed from its replica list, not yet deleted) as outdated, by clearing their
// digests, if this recovery may have changed the chunk's content. Exception: a replica that missed all recoveries since
// a metadata restore may be newer than the restored state, so it stays usable unless the operator accepted old data.
void Recovery::ReviseRetired(const Plan& plan, pb::ChunkRecord* record) const {
  const bool first_since_restore = plan.record.version() <= VersionFloor(life_);
  if (!plan.accept_old && !first_since_restore && !plan.restored_version) return;
  for (pb::ReplicaRecord& retired : *record->mutable_retired()) {
    const bool missed = IsCurrent(life_, plan.record, retired) && retired.lagging_version() <= VersionFloor(life_);
    if (missed && !plan.accept_old) NoteMissed(plan, &retired);
    else retired.clear_digest();
  }
}

void Recovery::KeepLagging(const Plan& plan, std::vector<pb::ReplicaRecord>* replicas) const {
  if (replicas->size() >= servers_.MinCopies(plan.record.copies())) return;
  for (const Member& m : plan.members) {
    const uint32_t server = m.replica.server();
    const bool replaced = std::ranges::count(*replicas, server, &pb::ReplicaRecord::server) > 0;
    if (m.outcome != Outcome::kDead || m.retired || replaced || !servers_.registry().Find(ServerId(server))) continue;
    NoteMissed(plan, &replicas->emplace_back(m.replica));
  }
}

// Shortens the chunk's file if its end is lost. That happens in the recovery's own batch, so that every reader who
// learns the chunk's new version learns the new size with it.
Status Recovery::CommitLostEnd(View& view, ChunkId chunk, const Plan& plan) {
  if (!plan.nonzero_end) return {};
  const InodeId file(plan.record.inode());
  TRY_ASSIGN(const uint64_t cut, CutLostEnd(view, chunk, *plan.nonzero_end));
  if (cut == 0 && std::ranges::any_of(plan.members, &Member::raised)) return {};
  const uint64_t start = plan.record.index() * kChunkSize;
  const std::string what = cut > 0 ? fmt::format("its last {} bytes", cut)
                                   : fmt::format("its bytes between the offsets {} and {}", start, start + kChunkSize);
  view.OnApplied([this, chunk, file, what](TxnId) { background_.Spawn(TellLostEnd(chunk, file, what)); });
  return {};
}

// Recalls the leases on a file that has lost `what`. That can't come first: to answer, a holder may need the recovery.
Task<void> Recovery::TellLostEnd(ChunkId chunk, InodeId file, std::string what) {
  co_await background_.loop().Yield();  // out of the operation that has started this task
  auto recall = [&](View& view) { return leases_.Change(view, SessionId(), file); };
  (void)co_await driver_.Execute(recall);  // fails only if the metaserver stops, which ends all leases
  const std::string text = ": a power cut has taken " + what + ", which were not synced";
  co_await NotePowerCut(chunk, file, text);
}

Status Recovery::Commit(View& view, const RecoveryRequest& request, const Plan& plan) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(request.chunk));
  if (!record)
    return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} was deleted meanwhile", request.chunk.value));
  if (record->pending_version() != plan.new_version) {
    return Fail(ErrorCode::kInternal, fmt::format("chunk {:016x}: another recovery is running", request.chunk.value));
  }
  for (int i = 0; plan.restored_version && i < record->retired_size(); ++i) {
    TRY(NoteCaughtUp(view, request.chunk, record->retired(i), plan.restored_version));
  }
  std::vector<pb::ReplicaRecord> replicas;
  replicas.reserve(plan.members.size());
  for (const Member& m : plan.members) {
    if (m.left_out) continue;
    replicas.emplace_back().set_server(m.replica.server());
    replicas.back().set_instance(m.replica.instance());
  }
  if (request.last)
    std::ranges::stable_partition(replicas, [&](const auto& r) { return r.server() != request.last.value; });
  uint32_t copies = record->copies();
  const bool empty = std::ranges::none_of(plan.members, &Member::raised);
  if (empty) {
    TRY(PlaceAnew(view, plan, copies, request.surplus, &replicas));
  } else {
    KeepLagging(plan, &replicas);
  }
  const bool keeps_digest = !empty && (plan.from_suspect || KeptDigest(life_, *record));
  auto* changed = view.MutableChunk(request.chunk);
  changed->set_version(plan.new_version);
  changed->clear_pending_version();
  changed->clear_adopted();
  changed->set_digest(keeps_digest ? plan.digest : 0);
  changed->set_digest_changed_ns(keeps_digest ? changed->changed_ns() : 0);
  changed->set_fenced(std::ranges::any_of(replicas, Lags) && (changed->fenced() || HasSilentWriter(*changed)));
  if (ForgetLapsed(changed)) {
    // The clients whose sessions expired may have written past the end of the file without committing the new size. So
    // mark the chunk as possibly having such bytes (`torn`), unless it lies wholly inside the file.
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(InodeId(changed->inode())));
    const bool is_inside = changed->written() && inode && inode->size() >= (changed->index() + 1) * kChunkSize;
    // A clone of the file may end inside this chunk.
    changed->set_torn(changed->torn() || !is_inside || view.areas().shares_chunks());
  }
  if (empty) changed->clear_torn();
  changed->clear_first_write_after_s();
  if (empty && plan.record.written()) {
    TRY(MarkUnwritten(view, request.chunk));
  }
  if (plan.blocks) {
    TRY(CountBlocks(view, request.chunk, plan.blocks));
  }
  ReviseRetired(plan, changed);
  for (pb::ReplicaRecord& leaving : *changed->mutable_replicas()) {
    NoteMissed(plan, &leaving);
    if (leaving.instance() == request.bad.value && !request.absent && !request.damaged) leaving.clear_digest();
  }
  records_.SetReplicas(view, request.chunk, changed, replicas, !empty);
  records_.SetLostBlocks(view, request.chunk, changed, plan.lost);
  // Queue the chunk for repair if it has too few or too many replicas. A caller that asked to delete a surplus replica
  // checks for further surplus itself.
  const Redundancy after = Redundancy::AsRecorded(*changed);
  if (after.missing() > 0 || (after.surplus() > 0 && !request.surplus)) records_.PutWork(view, request.chunk);
  return CommitLostEnd(view, request.chunk, plan);
}

}  // namespace shoal::meta
