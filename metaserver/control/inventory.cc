#include "metaserver/control/inventory.h"

#include "common/base/log.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/control/adoption.h"
#include "metaserver/control/reconcile.h"
#include "metaserver/db/scans.h"
#include "metaserver/events/journal.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/recovery/replica_copy.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kVerifyTimeout = 5s;

}  // namespace

void Inventory::Register() {
  driver_.OnTask(pb::INVENTORY_DIGEST, this, &Inventory::Digest);
  driver_.OnTask(pb::INVENTORY_BUCKET, this, &Inventory::Bucket);
}

// Reads what the records say of a server: digests of all buckets, or the lists of the wanted ones.
Task<Status> Inventory::Collect(ServerId server, const std::set<uint32_t>* wanted, std::array<uint64_t, 256>* digests,
                                Buckets* buckets) {
  auto collect = [wanted, digests, buckets](const Key& key, std::string_view value) {
    const ChunkId chunk(key.number(1));
    const uint32_t bucket = InventoryBucket(chunk);
    if (wanted && !wanted->contains(bucket)) return false;
    pb::ByServerRecord record;
    if (!record.ParseFromArray(value.data(), static_cast<int>(value.size()))) return false;
    if (digests)
      (*digests)[bucket] += ReplicaDigest(chunk, ChunkVersion(record.version()), InstanceId(record.instance()));
    if (buckets) (*buckets)[bucket].push_back({chunk.value, record.instance()});
    return false;
  };
  Pages pages(store_, Key(KeyKind::kByServer, server.value), Store::ScanOptions::kPage, collect);
  while (pages.more()) {
    if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    CO_TRY(co_await pages.Next());
  }
  co_return Status();
}

Task<Result<TxnId>> Inventory::Digest(CallInfo info, const pb::InventoryDigestRequest& request,
                                      pb::InventoryDigestResponse& response) {
  ServerId server(request.server());
  ServerEntry* entry = servers_.registry().Find(server);
  CO_TRY(CheckRegistered(entry, info.connection));
  if (request.digests_size() != static_cast<int>(kInventoryBuckets)) {
    co_return Fail(ErrorCode::kInvalidArgument, "an inventory must have 256 digests");
  }
  entry->want_inventory = false;
  entry->inventory_open = true;
  std::array<uint64_t, 256> ours{};
  CO_TRY(co_await Collect(server, nullptr, &ours, nullptr));
  std::set<uint32_t> differing;
  for (uint32_t b = 0; b < kInventoryBuckets; b++) {
    if (ours[b] != request.digests(static_cast<int>(b))) differing.insert(b);
  }
  Buckets buckets;
  if (!differing.empty()) {
    CO_TRY(co_await Collect(server, &differing, nullptr, &buckets));
    for (uint32_t b : differing) response.add_differing(b);
  }
  LogInfo("inventory of chunkserver {}: {} of 256 parts are compared replica by replica", server.value,
          differing.size());
  open_[server] = Open{std::move(differing), std::move(buckets)};
  EndBucket(server, kInventoryBuckets);
  co_return TxnId();
}

// What one reported replica is, compared with the record; a stale one is ordered to be dropped in the same batch.
Status Inventory::Judge(View& view, ServerId server, const pb::ReplicaReport& replica, Verdict* verdict) {
  ChunkId chunk(replica.chunk());
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  TRY_ASSIGN(const pb::DropRecord* drop,
             view.Get<pb::DropRecord>(DropKey(server, chunk, InstanceId(replica.instance()))));
  *verdict = Verdict::kNothing;
  if (copier_.IsInFlight(InstanceId(replica.instance()))) return {};
  const bool retired = record && FindRetired(*record, InstanceId(replica.instance()));
  if (drop && !retired) {  // older versions ordered the drop without listing the replica as retired
    if (record && drop->was_member() && !replica.bad()) NoteReturned(view, server, replica, *record);
    return {};
  }
  if (!record) {
    TRY_ASSIGN(const pb::UnknownRecord* kept,
               view.Get<pb::UnknownRecord>(UnknownKey(server, chunk, InstanceId(replica.instance()))));
    if (kept && kept->until_ns()) return {};
    return Keep(view, server, replica, KeptBecause::kNoRecord, verdict);
  }
  const bool before = IsOfBefore(life_, replica.instance());
  const uint32_t highest = std::max(record->version(), record->pending_version());
  const bool newer = replica.version() > highest && !replica.bad();
  const pb::ReplicaRecord* member = FindPiece(*record, InstanceId(replica.instance()));
  if (member && member->server() != server.value) {  // its directory has become another server: it may be all there is
    return Keep(view, server, replica, KeptBecause::kMoved, verdict);
  }
  TRY_ASSIGN(const Adopter::Outcome offered, adopter_.Offer(view, server, replica, *record));
  if (offered == Adopter::Outcome::kAdopted) {
    *verdict = Verdict::kAdopted;
    return {};
  }
  if (member) {
    TRY(unknown_.Forget(view, server, chunk, InstanceId(replica.instance())));
    if (replica.bad() || replica.version() < ExpectedVersion(*record, *member)) *verdict = Verdict::kLost;
    if (newer) *verdict = Verdict::kAhead;
    const bool other_version = IsCoded(*record) && replica.version() != record->version();  // no part is ever raised
    if (other_version || replica.part() != member->part()) *verdict = Verdict::kLost;
    return {};
  }
  if (!newer && !replica.bad()) NoteReturned(view, server, replica, *record);
  if (retired && record->version() > VersionFloor(life_) &&
      IsNewerThanRestored(life_, *FindRetired(*record, InstanceId(replica.instance())), replica.version())) {
    records_.PutDrop(view, chunk, *FindRetired(*record, InstanceId(replica.instance())), record->version(),
                     true);  // which recalls it
    return Keep(view, server, replica, KeptBecause::kNewer, verdict);
  }
  if (drop) return {};
  // A part on a failed disk may count later.
  const bool unjudged = before && replica.part() && replica.bad() && replica.version() > record->version();
  if (newer || unjudged || offered == Adopter::Outcome::kTooFew)
    return Keep(view, server, replica, KeptBecause::kNewer, verdict);
  const Retention retention =
      RetentionOf(servers_, damage_, life_, chunk, *record, server, InstanceId(replica.instance()));
  const bool may_rejoin = retired && IsCurrent(life_, *record, *FindRetired(*record, InstanceId(replica.instance())));
  if (before && !may_rejoin) return Keep(view, server, replica, KeptBecause::kOlder, verdict);
  // What an interrupted coding has left can go only after a recovery, for which no client may ever ask.
  if (replica.part() && HasPendingRaise(*record) && replica.version() == record->pending_version())
    view.OnApplied([this, chunk](TxnId) { reconciler_.RecoverSoon(chunk); });
  if (retention != Retention::kDelete && !may_rejoin) return Keep(view, server, replica, KeptBecause::kSpare, verdict);
  pb::ReplicaRecord stale;
  stale.set_server(server.value);
  stale.set_instance(replica.instance());
  TRY(unknown_.Forget(view, server, chunk, InstanceId(replica.instance())));
  records_.PutDrop(view, chunk, stale, replica.version(), true);  // which recalls it, if the chunk needs that
  return {};
}

// Whatever its age, a replica may have blocks that the chunk has lost.
void Inventory::NoteReturned(View& view, ServerId server, const pb::ReplicaReport& replica,
                             const pb::ChunkRecord& record) {
  const ChunkId chunk(replica.chunk());
  if (pb::ReplicaRecord* retired = MutableRetired(view, chunk, record, InstanceId(replica.instance()))) {
    retired->set_server(server.value);
    retired->set_absent(true);
  } else if (!replica.part() && !IsCoded(record) && record.written()) {
    pb::ReplicaRecord found;
    found.set_server(server.value);
    found.set_instance(replica.instance());
    found.set_lagging_version(replica.version());
    AddRetired(view.MutableChunk(chunk), std::move(found));
  }
}

Status Inventory::Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why,
                       Verdict* verdict) {
  *verdict = Verdict::kKept;
  TRY_ASSIGN(bool fresh, unknown_.Keep(view, server, replica, why));
  if (!fresh) return {};
  pb::ReplicaReport copy = replica;
  view.OnApplied([server, copy](TxnId) {
    LogWarning(
        "chunkserver {} has an unknown replica, which is kept for now (see 'shoal meta unknown'): chunk {:016x} version {} instance {:x}",
        server.value, copy.chunk(), copy.version(), copy.instance());
  });
  return {};
}

Task<Result<TxnId>> Inventory::Bucket(CallInfo info, const pb::InventoryBucketRequest& request,
                                      pb::InventoryBucketResponse&) {
  ServerId server(request.server());
  ServerEntry* entry = servers_.registry().Find(server);
  CO_TRY(CheckRegistered(entry, info.connection));
  std::set<uint64_t> have;
  for (const pb::ReplicaReport& replica : request.replicas()) {
    have.insert(replica.instance());
    Verdict verdict = Verdict::kNothing;
    auto op = [&](View& view) { return Judge(view, server, replica, &verdict); };
    CO_TRY(co_await driver_.Execute(op));
    if (verdict == Verdict::kKept) {
      counters_.unknown_replicas.Set(++kept_);
    } else if (verdict == Verdict::kAdopted) {
      reconciler_.RecoverSoon(ChunkId(replica.chunk()));
    } else if (verdict == Verdict::kAhead) {  // it refuses all readers until a recovery has raised the record
      bad_.Add(ChunkId(replica.chunk()), InstanceId(replica.instance()), replica.version() - 1, true);
    } else if (verdict == Verdict::kLost) {
      co_await CheckLost(server, ChunkId(replica.chunk()), InstanceId(replica.instance()),
                         replica.bad() ? Doubt::kBad : Doubt::kOld);
    }
  }
  if (request.more()) {  // what this part lacks may be in the next
    if (const auto open = open_.find(server); open != open_.end())
      std::erase_if(open->second.expected[request.bucket()],
                    [&](const Expected& e) { return have.contains(e.instance); });
    co_return TxnId();
  }
  co_await CheckMissing(server, request.bucket(), std::move(have));
  EndBucket(server, request.bucket());
  co_return TxnId();
}

void Inventory::EndBucket(ServerId server, uint32_t bucket) {
  auto open = open_.find(server);
  if (open == open_.end()) return;
  open->second.differing.erase(bucket);
  open->second.expected.erase(bucket);
  if (!open->second.differing.empty()) return;
  open_.erase(open);
  if (ServerEntry* entry = servers_.registry().Find(server)) entry->inventory_open = false;
  if (!damage_.lost_blocks.empty()) bad_.ServersChanged();  // it may have brought them
  reconciler_.Told(server);
}

// What the records have in the bucket and the server does not.
Task<void> Inventory::CheckMissing(ServerId server, uint32_t bucket, std::set<uint64_t> have) {
  auto open = open_.find(server);
  if (open == open_.end()) co_return;
  std::vector<Expected> expected = open->second.expected[bucket];
  for (const Expected& e : expected) {
    if (have.contains(e.instance)) continue;
    co_await CheckLost(server, ChunkId(e.chunk), InstanceId(e.instance), Doubt::kMissing);
  }
}

Task<Status> Inventory::Verify(ServerId server, ChunkId chunk, InstanceId instance, uint32_t version, uint32_t part) {
  pb::VerifyChunkRequest request;
  request.set_chunk(chunk.value);
  request.set_version(version);
  request.set_instance(instance.value);
  request.set_part(part);
  request.set_length(kBlockSize);
  CO_TRY_ASSIGN(pb::VerifyChunkResponse answer, co_await servers_.Call<pb::VerifyChunkResponse>(
                                                    server.value, pb::VERIFY_CHUNK, request, kVerifyTimeout));
  if (!answer.good()) co_return Fail(ErrorCode::kCorrupt, "it can't be read");
  co_return Status();
}

Task<void> Inventory::CheckLost(ServerId server, ChunkId chunk, InstanceId instance, Doubt doubt) {
  const auto read = co_await driver_.Read<pb::ChunkRecord>(ChunkKey(chunk));
  if (!read || !*read) co_return;
  const pb::ChunkRecord& record = **read;
  if (doubt == Doubt::kMissing && !record.written()) co_return;  // its first write may still be to come
  const pb::ReplicaRecord* piece = FindPiece(record, instance);
  if (!piece) co_return;
  const bool pending = HasPendingRaise(record);  // a recovery may end without a word on this one
  const uint32_t version = record.version(), part = piece->part();
  Status fine = Fail(ErrorCode::kCorrupt, "its server reported it as bad");
  if (doubt != Doubt::kBad) fine = co_await Verify(server, chunk, instance, version, part);
  if (fine) co_return;
  const bool raised = pending && fine.error().code == ErrorCode::kVersionMismatch;  // by the recovery, maybe
  if (raised || !IsReplicaError(fine.error().code)) {
    // Nobody knows yet whether it is there: until then its server's replicas don't count as good (RetentionOf).
    if (ServerEntry* entry = servers_.registry().Find(server)) entry->want_inventory = true;
    co_return;
  }
  journal_.Note({.kind = EventKind::kReplicaBad,
                 .text = fmt::format("chunk {:016x}: the {} on {} is lost: {}", chunk.value, part ? "part" : "replica",
                                     servers_.NameOf(server.value), ToString(fine.error())),
                 .chunk = chunk,
                 .server = server,
                 .cause = journal_.About(server)});
  // Should it have been raised meanwhile, it was there.
  if (fine.error().code == ErrorCode::kVersionMismatch) {
    bad_.AddStale(chunk, instance, version);
  } else {
    bad_.AddAbsent(chunk, instance, version, server);
  }
}

}  // namespace shoal::meta
