#include "metaserver/control/adoption.h"

#include <algorithm>

#include "common/base/fault_point.h"
#include "common/erasure/stripe.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/control/unknown.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/txn/features.h"

namespace shoal::meta {
namespace {

bool IsSameCoding(const pb::Coding& a, const pb::Coding& b) {
  const Result<Stripe> one = Stripe::Of(a), other = Stripe::Of(b);
  return one && other && *one == *other;
}

bool HasIntentSinceRestore(const View& view, const pb::ChunkRecord& record) {
  return record.pending_version() > VersionFloor(view.file_system().life);
}

// Sets the chunk record's version to that of the reported replica or part. If a recovery has reserved a version
// (`pending_version`) since the metadata restore, moves that field past the reserved number, so that the number is not
// reused and that recovery can't commit.
void TakeVersion(const View& view, const pb::ReplicaReport& report, pb::ChunkRecord* record) {
  const uint32_t used = HasIntentSinceRestore(view, *record) ? record->pending_version() + 1 : 0;
  record->set_version(report.version());
  record->set_pending_version(report.part() ? used : std::max(used, report.version()));
  record->set_adopted(report.part() == 0);
}

}  // namespace

Result<Adopter::Outcome> Adopter::Offer(View& view, ServerId server, const pb::ReplicaReport& report,
                                        const pb::ChunkRecord& record) {
  const Life& life = view.file_system().life;
  if (!IsOfBefore(life, report.instance()) || record.version() > VersionFloor(life) || report.bad())
    return Outcome::kRefused;
  if (IsCoded(record) && report.version() > record.version() && MUTATED("adopt:newest")) return Outcome::kRefused;
  // Refuse a replica that the restored record lists as removed, unless a higher version shows that it rejoined the
  // chunk after the backup.
  const pb::ReplicaRecord* retired = FindRetired(record, InstanceId(report.instance()));
  if (retired && report.version() <= (record.adopted() ? retired->lagging_version() + 1 : record.version()))
    return Outcome::kRefused;
  pb::ReplicaRecord piece;
  piece.set_server(server.value);
  piece.set_instance(report.instance());
  piece.set_part(report.part());
  if (!report.part()) {
    if (!WantsReplica(view, server, report, record)) return Outcome::kRefused;
    TRY(AdoptReplica(view, piece, report));
    return Outcome::kAdopted;
  }

  // Refuse parts of a chunk that was allocated but not written when the backup was made: in the restored metadata it
  // reads as zeros.
  const Result<Stripe> stripe = Stripe::Of(report.coding());
  if (!stripe || !stripe->HasPart(report.part()) || !record.written() ||
      FindPiece(record, InstanceId(report.instance())))
    return Outcome::kRefused;
  if (report.version() > record.version()) return OfferNewerPart(view, piece, report, record);
  if (report.version() < record.version() || !IsSameCoding(report.coding(), record.coding())) return Outcome::kRefused;
  Parts parts(record.parts().begin(), record.parts().end());
  if (MUTATED("adopt:moved") || !Join(piece, &parts)) return Outcome::kRefused;
  TRY(AdoptParts(view, report, parts));
  return Outcome::kAdopted;
}

bool Adopter::WantsReplica(const View& view, ServerId server, const pb::ReplicaReport& report,
                           const pb::ChunkRecord& record) const {
  if (report.version() > std::max(record.version(), record.pending_version())) return true;
  if (FindPiece(record, InstanceId(report.instance()))) return false;
  if (report.version() < record.version()) return false;
  // A replica with the record's version may be valid although the record does not list it: a repair may have made it
  // after the backup, without raising the version.
  if (report.version() == record.version())
    return record.adopted() || (record.written() && !IsCoded(record) && !ReplicaOn(record, server));
  // The replica's version is above the record's, but not above `pending_version`, which a recovery has reserved. Refuse
  // the replica if that recovery may have given the record's own replicas a higher version.
  if (report.version() > VersionFloor(view.file_system().life)) return false;
  return report.version() == record.pending_version() || IsCoded(record) ||
         (HasIntentSinceRestore(view, record) && servers_.RedundancyOf(record, damage_).expected() == 0);
}

Status Adopter::AdoptReplica(View& view, const pb::ReplicaRecord& replica, const pb::ReplicaReport& report) {
  const ChunkId chunk(report.chunk());
  const ServerId server(replica.server());
  pb::ChunkRecord* record = view.MutableChunk(chunk);
  if (IsCoded(*record)) {
    Disband(view, chunk, record, {});
    record->set_changed_ns(view.now_ns());
  }
  std::vector<pb::ReplicaRecord> replicas;
  for (const pb::ReplicaRecord& r : record->replicas()) {
    // Keep the replicas on other servers, but clear their `lagging_version`. That field promises that a replica has
    // every acknowledged write, and these may lack writes that the newly added replica has.
    if (r.server() != server.value) replicas.emplace_back(r).clear_lagging_version();
    if (r.server() != server.value || r.instance() == replica.instance()) continue;
    pb::ReplicaReport before;  // `r` is another replica on the same server; keep it on disk as outdated
    before.set_chunk(chunk.value);
    before.set_instance(r.instance());
    before.set_version(record->version());
    TRY(unknown_.Keep(view, server, before, KeptBecause::kOlder));
  }
  replicas.push_back(replica);
  for (pb::ReplicaRecord& r : replicas) r.clear_digest();
  record->clear_replicas();  // so that SetReplicas orders no deletion of the old ones
  TakeVersion(view, report, record);
  records_.SetReplicas(view, chunk, record, replicas);
  return unknown_.Forget(view, server, chunk, InstanceId(replica.instance()));
}

Result<Adopter::Outcome> Adopter::OfferNewerPart(View& view, const pb::ReplicaRecord& part,
                                                 const pb::ReplicaReport& report, const pb::ChunkRecord& record) {
  // Refuse an erasure-coded part whose version is below the `pending_version` that the backup recorded: it is a
  // leftover, and the replicas may have been written since. If a recovery has overwritten that field since the restore,
  // refuse the part only if it was already classified as outdated (kOlder).
  if (!IsCoded(record) && report.version() < record.pending_version()) {
    TRY_ASSIGN(const bool outdated, IsKeptAs(view, ServerId(part.server()), ChunkId(report.chunk()),
                                             InstanceId(part.instance()), KeptBecause::kOlder));
    if (outdated || !HasIntentSinceRestore(view, record)) return Outcome::kRefused;
  }
  TRY_ASSIGN(Parts parts, FellowsOf(view, report));
  Join(part, &parts);
  if (parts.size() < report.coding().k() && !MUTATED("adopt:k-parts")) {
    view.OnApplied([this, report, parts](TxnId) { Remember(report, parts); });
    return Outcome::kTooFew;
  }
  TRY(AdoptParts(view, report, parts));
  view.OnApplied([this, report](TxnId) { Remember(report, {}); });
  return Outcome::kAdopted;
}

Result<Adopter::Parts> Adopter::FellowsOf(View& view, const pb::ReplicaReport& report) const {
  const ChunkId chunk(report.chunk());
  Parts fellows;
  for (auto [it, end] = gathered_.equal_range(chunk); it != end; ++it) {
    if (it->second.version != report.version() || !IsSameCoding(it->second.coding, report.coding())) continue;
    for (const pb::ReplicaRecord& part : it->second.parts) {
      TRY_ASSIGN(const bool kept,
                 IsKeptAs(view, ServerId(part.server()), chunk, InstanceId(part.instance()), KeptBecause::kNewer));
      if (kept && servers_.registry().Find(ServerId(part.server()))) fellows.push_back(part);
    }
  }
  return fellows;
}

void Adopter::Remember(const pb::ReplicaReport& report, Parts parts) {
  const ChunkId chunk(report.chunk());
  const auto [begin, end] = gathered_.equal_range(chunk);
  const auto same = std::find_if(begin, end, [&](const auto& entry) {
    return entry.second.version == report.version() && IsSameCoding(entry.second.coding, report.coding());
  });
  if (same != end) gathered_.erase(same);
  if (!parts.empty()) gathered_.emplace(chunk, Gathered{report.version(), report.coding(), std::move(parts)});
}

// Of two parts with the same part number or server, the one with the higher instance id normally wins. Ids rise, and a
// part is deleted only after its replacement was made, so this picks the surviving part in whatever order the servers
// report.
bool Adopter::Join(pb::ReplicaRecord part, Parts* parts) const {
  auto is_bad = [this](const pb::ReplicaRecord& r) {
    return damage_.IntegrityOf(InstanceId(r.instance())) == Integrity::kBad;
  };
  auto is_rival = [&](const pb::ReplicaRecord& r) { return r.part() == part.part() || r.server() == part.server(); };
  if (is_bad(part)) return false;
  for (const pb::ReplicaRecord& r : *parts) {
    const bool gone = r.server() != part.server() && servers_.IsGone(r.server());
    if (is_rival(r) && r.instance() >= part.instance() && !is_bad(r) && !gone) return false;
    if (r.part() == part.part()) part.set_digest(r.digest());
  }
  std::erase_if(*parts, is_rival);
  parts->push_back(std::move(part));
  return true;
}

Status Adopter::AdoptParts(View& view, const pb::ReplicaReport& report, const Parts& parts) {
  const ChunkId chunk(report.chunk());
  // Erasure-coded parts need the storage policy feature, which may have been enabled only after the backup.
  TRY(UseFeature(view, kPoliciesFeature));
  for (const pb::ReplicaRecord& part : parts) {
    TRY(unknown_.Forget(view, ServerId(part.server()), chunk, InstanceId(part.instance())));
  }
  pb::ChunkRecord* record = view.MutableChunk(chunk);
  Disband(view, chunk, record, parts);
  if (record->version() != report.version()) TakeVersion(view, report, record);
  // The restore ended the writers' sessions, so the chunk may have uncommitted bytes beyond the end of its file.
  record->set_torn(record->torn() || !record->writers().empty());
  record->clear_writers();
  record->clear_unsynced();
  records_.SetParts(view, chunk, record, report.coding(), parts);
  records_.PutWork(view, chunk);
  return {};
}

// Removes the chunk's replicas and parts from its record, without ordering their deletion. Most were deleted from disk
// long ago; each server's next inventory (comparison of its replicas with the metadata) finds and keeps the rest. After
// a restore the Reconciler requests those inventories; if it has already finished, this function does.
void Adopter::Disband(View& view, ChunkId chunk, pb::ChunkRecord* record, const Parts& staying) {
  for (const pb::ReplicaRecord& piece : PiecesOf(*record)) {
    if (std::ranges::count(staying, piece.instance(), &pb::ReplicaRecord::instance) > 0) continue;
    view.Delete(ByServerKey(ServerId(piece.server()), chunk));
    if (!view.file_system().life.reconciled) continue;
    view.OnApplied([this, server = ServerId(piece.server())](TxnId) {
      if (ServerEntry* entry = servers_.registry().Find(server)) entry->want_inventory = true;
    });
  }
  record->clear_replicas();
  record->clear_parts();
}

}  // namespace shoal::meta
