#include "metaserver/chunks/retired.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/printable.h"
#include "metaserver/chunks/records.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/room.h"

namespace shoal::meta {
namespace {

constexpr int kMaxRetired = 32;  // the most removed, undeleted replicas that a chunk's record lists

bool IsOutOfReach(const Chunkservers& servers, const ServerEntry& server) {
  return !servers.IsLive(server.id.value) || server.HasFailedDisk();
}

void ClearRetiredDigests(pb::ChunkRecord* record) {
  for (pb::ReplicaRecord& retired : *record->mutable_retired()) retired.clear_digest();
}

}  // namespace

const pb::ReplicaRecord* FindRetired(const pb::ChunkRecord& record, InstanceId instance) {
  const auto found = std::ranges::find(record.retired(), instance.value, &pb::ReplicaRecord::instance);
  return found == record.retired().end() ? nullptr : &*found;
}

void AddRetired(pb::ChunkRecord* record, pb::ReplicaRecord piece) {
  if (!piece.part() && record->retired_changed_ns() != record->changed_ns()) {
    ClearRetiredDigests(record);
    record->set_retired_changed_ns(record->changed_ns());
  }
  if (record->retired_size() >= kMaxRetired) record->mutable_retired()->DeleteSubrange(0, 1);
  *record->add_retired() = std::move(piece);
}

pb::ReplicaRecord* MutableRetired(View& view, ChunkId chunk, const pb::ChunkRecord& record, InstanceId instance) {
  if (!FindRetired(record, instance)) return nullptr;
  return &*std::ranges::find(*view.MutableChunk(chunk)->mutable_retired(), instance.value,
                             &pb::ReplicaRecord::instance);
}

void RemoveRetired(pb::ChunkRecord* record, InstanceId instance) {
  auto& retired = *record->mutable_retired();
  const auto found = std::ranges::find(retired, instance.value, &pb::ReplicaRecord::instance);
  if (found != retired.end()) retired.erase(found);
  if (retired.empty()) record->clear_retired_changed_ns();
}

bool IsCurrent(const Life& life, const pb::ChunkRecord& record, const pb::ReplicaRecord& retired) {
  if (retired.digest() == 0 || IsCoded(record) != (retired.part() != 0)) return false;
  if (IsCoded(record)) return retired.lagging_version() == record.version();
  // A chunk record restored from a backup does not reflect later writes. So the replica counts as up to date only if
  // the chunk's version has been raised since the restore.
  return record.version() > VersionFloor(life) && record.retired_changed_ns() == record.changed_ns();
}

bool IsNewerThanRestored(const Life& life, const pb::ReplicaRecord& absentee, uint32_t version) {
  return !absentee.part() && Lags(absentee) && absentee.lagging_version() < version && version <= VersionFloor(life);
}

uint64_t KeptDigest(const Life& life, const pb::ChunkRecord& record) {
  const bool holds = record.version() > VersionFloor(life) && record.digest_changed_ns() == record.changed_ns();
  return holds ? record.digest() : 0;
}

void OutdateRetired(View& view, ChunkId chunk, const pb::ChunkRecord& record) {
  if (std::ranges::any_of(record.retired(), &pb::ReplicaRecord::digest)) ClearRetiredDigests(view.MutableChunk(chunk));
  if (record.digest()) view.MutableChunk(chunk)->clear_digest();
}

const ServerEntry* FindAbsentRetired(const Chunkservers& servers, const pb::ChunkRecord& record) {
  for (const pb::ReplicaRecord& retired : record.retired()) {
    const ServerEntry* server = servers.registry().Find(ServerId(retired.server()));
    if (server && !retired.part() && IsOutOfReach(servers, *server)) return server;
  }
  return nullptr;
}

Status CheckNoDonorIsAbsent(const Chunkservers& servers, ChunkId chunk, const pb::ChunkRecord& record) {
  if (record.lost_blocks().empty()) return {};
  auto wait_for = [chunk](const ServerEntry& server) {
    return Fail(
        ErrorCode::kUnavailable,
        fmt::format(
            "chunk {:016x} has lost blocks that chunkserver {} may have: bring it back with its disks, or remove it",
            chunk.value, Printable(server.name)));
  };
  for (const pb::ReplicaRecord& member : record.replicas()) {
    const ServerEntry* server = servers.registry().Find(ServerId(member.server()));
    if (server && Lags(member)) return wait_for(*server);
  }
  for (const pb::ReplicaRecord& retired : record.retired()) {
    const ServerEntry* server = servers.registry().Find(ServerId(retired.server()));
    if (server && (retired.absent() || IsOutOfReach(servers, *server))) return wait_for(*server);
  }
  return {};
}

Retention RetentionOf(const Chunkservers& servers, const KnownDamage& damage, const Life& life, ChunkId chunk,
                      const pb::ChunkRecord& record, ServerId server, InstanceId instance, bool newer) {
  auto confirmed = [&, now = BootNow()](const pb::ReplicaRecord& piece) {
    const ServerEntry* holder = servers.registry().Find(ServerId(piece.server()));
    const bool sure =
        holder && HasReported(*holder) && (piece.part() || holder->suspects() == 0) && !HasPendingRaise(record);
    return ReplicaFacts{sure ? servers.PresenceOf(piece.server(), now) : Presence::kSuspect,
                        damage.IntegrityOf(InstanceId(piece.instance()))};
  };
  const Redundancy redundancy = servers.RedundancyOf(record, damage);
  const pb::ReplicaRecord* retired = FindRetired(record, instance);
  const pb::ReplicaRecord* successor = PieceOn(record, server);
  if (successor && successor->part() != (retired ? retired->part() : 0)) successor = nullptr;
  const ServerEntry* own = servers.registry().Find(server);
  const bool current = retired && IsCurrent(life, record, *retired);
  const bool frees_room = own && (!current || !own->HasFailedDisk());
  return DecideRetention({.wanted = redundancy.wanted(),
                          .needed = redundancy.needed(),
                          .whole = Redundancy(record, confirmed).good(),
                          .in_reach = redundancy.recoverable(),
                          .missing = redundancy.missing() > 0,
                          .lost_blocks = !record.lost_blocks().empty() || damage.lost_blocks.contains(chunk) ||
                                         damage.undecodable.contains(chunk),
                          .current = current,
                          .newer = newer,
                          .unexamined = retired && retired->absent(),
                          .replaced = successor && !Lags(*successor) && confirmed(*successor).good(),
                          .needs_room = frees_room && HasReported(*own) && IsNearlyFull(own)});
}

}  // namespace shoal::meta
