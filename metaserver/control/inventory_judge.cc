#include "metaserver/control/inventory_judge.h"

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/control/adoption.h"
#include "metaserver/control/reconcile.h"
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
const size_t kDifferencesAtOnce = TestCap<size_t>(32);

// Returns the next batch of `reports`. It ends before a second replica of the same chunk, which must be judged after
// the verdict on the first was applied.
std::span<const pb::ReplicaReport* const> FirstBatchOf(std::span<const pb::ReplicaReport* const> reports) {
  reports = reports.first(std::min(reports.size(), kDifferencesAtOnce));
  const auto twin = std::ranges::adjacent_find(reports, {}, &pb::ReplicaReport::chunk);
  return twin == reports.end() ? reports : std::span(reports.begin(), twin + 1);
}

}  // namespace

void InventoryJudge::Begin(ServerId server) { counters_.unknown_replicas.Add(-std::exchange(kept_[server], 0)); }

Task<Result<bool>> InventoryJudge::JudgeAll(ServerId server, const ReplicaDifferences* differences, bool repeated) {
  counters_.judged_replicas.Add(differences->size());
  Inquiry inquiry{server};
  std::vector<Doubted> doubted;
  for (std::span left(differences->reported); !left.empty();) {
    const auto batch = FirstBatchOf(left);
    left = left.subspan(batch.size());
    doubted.clear();
    CO_TRY(co_await JudgeBatch(&inquiry, batch, &doubted));
    CO_TRY(co_await CheckBatch(&inquiry, &doubted));
  }
  for (std::span left(differences->missing); !left.empty(); left = left.subspan(doubted.size())) {
    doubted.clear();
    for (const ExpectedReplica& replica : left.first(std::min(left.size(), kDifferencesAtOnce)))
      doubted.push_back({ChunkId(replica.chunk), InstanceId(replica.instance), Doubt::kMissing});
    CO_TRY(co_await CheckBatch(&inquiry, &doubted));
  }
  if (!repeated) {
    kept_[server] += inquiry.kept;
    counters_.unknown_replicas.Add(inquiry.kept);
  }
  co_return inquiry.settled;
}

Task<Status> InventoryJudge::JudgeBatch(Inquiry* inquiry, std::span<const pb::ReplicaReport* const> batch,
                                        std::vector<Doubted>* doubted) {
  const ServerId server = inquiry->server;
  std::vector<Verdict> verdicts(batch.size());
  auto op = [&](View& view) -> Status {
    for (const pb::ReplicaReport* replica : batch) {
      const ChunkId chunk(replica->chunk());
      view.Want<pb::ChunkRecord>(ChunkKey(chunk));
      view.Want<pb::DropRecord>(DropKey(server, chunk, InstanceId(replica->instance())));
      view.Want<pb::UnknownRecord>(UnknownKey(server, chunk, InstanceId(replica->instance())));
    }
    for (size_t i = 0; i < batch.size(); ++i) {
      TRY(Judge(view, server, *batch[i], &verdicts[i]));
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(op));
  for (size_t i = 0; i < batch.size(); ++i) {
    const pb::ReplicaReport& replica = *batch[i];
    const ChunkId chunk(replica.chunk());
    const InstanceId instance(replica.instance());
    if (verdicts[i] == Verdict::kKept) {
      ++inquiry->kept;
    } else if (verdicts[i] == Verdict::kAdopted) {
      reconciler_.RecoverSoon(chunk);
    } else if (verdicts[i] == Verdict::kAhead) {
      // The replica's version is above the chunk record's, so its server refuses reads of it. Report the replica as
      // bad, so that a recovery raises the record's version.
      bad_.Add(chunk, instance, replica.version() - 1, true);
    } else if (verdicts[i] == Verdict::kLost) {
      doubted->push_back({chunk, instance, replica.bad() ? Doubt::kBad : Doubt::kOld});
    }
  }
  co_return Status();
}

Task<Status> InventoryJudge::CheckBatch(Inquiry* inquiry, const std::vector<Doubted>* doubted) {
  TaskGroup checks(background_.loop());
  for (const Doubted& one : *doubted) checks.Spawn(CheckLost(inquiry, one.chunk, one.instance, one.doubt));
  co_await checks.Join();
  co_await background_.loop().Yield();  // if all records were cached, nothing above has yielded the thread
  if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  co_return Status();
}

// Compares one reported replica with its chunk's record, and sets `verdict`. If the chunk no longer uses the replica,
// may order its deletion in the same transaction.
Status InventoryJudge::Judge(View& view, ServerId server, const pb::ReplicaReport& replica, Verdict* verdict) {
  ChunkId chunk(replica.chunk());
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  TRY_ASSIGN(const pb::DropRecord* drop,
             view.Get<pb::DropRecord>(DropKey(server, chunk, InstanceId(replica.instance()))));
  *verdict = Verdict::kNothing;
  if (copier_.IsInFlight(InstanceId(replica.instance()))) return {};
  const bool retired = record && FindRetired(*record, InstanceId(replica.instance()));
  // The replica's deletion is already ordered, and no chunk record lists it as removed (`retired`), for example because
  // the whole chunk was deleted.
  if (drop && !retired) {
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
  // The record lists this replica on another server, so its data directory has moved. Keep the replica, as it may be
  // the only copy.
  if (member && member->server() != server.value) {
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
    // An erasure-coded part's version is never raised, so a part with another version than the record's counts as lost.
    const bool other_version = IsCoded(*record) && replica.version() != record->version();
    if (other_version || replica.part() != member->part()) *verdict = Verdict::kLost;
    return {};
  }
  if (!newer && !replica.bad()) NoteReturned(view, server, replica, *record);
  if (retired && record->version() > VersionFloor(life_) &&
      IsNewerThanRestored(life_, *FindRetired(*record, InstanceId(replica.instance())), replica.version())) {
    records_.PutDrop(view, chunk, *FindRetired(*record, InstanceId(replica.instance())), record->version(),
                     true);  // was_member: if the chunk needs the replica, it is reused instead of deleted
    return Keep(view, server, replica, KeptBecause::kNewer, verdict);
  }
  if (drop) return {};
  // An erasure-coded part that is newer than the record and reported as unreadable may just be on a failed disk, and be
  // usable later. So keep it.
  const bool unjudged = before && replica.part() && replica.bad() && replica.version() > record->version();
  if (newer || unjudged || offered == Adopter::Outcome::kTooFew)
    return Keep(view, server, replica, KeptBecause::kNewer, verdict);
  const Retention retention =
      RetentionOf(servers_, damage_, life_, chunk, *record, server, InstanceId(replica.instance()));
  const bool may_rejoin = retired && IsCurrent(life_, *record, *FindRetired(*record, InstanceId(replica.instance())));
  if (before && !may_rejoin) return Keep(view, server, replica, KeptBecause::kOlder, verdict);
  // A part left by an interrupted erasure coding can be deleted only after a recovery of the chunk. Clients might never
  // trigger that recovery, so schedule it here.
  if (replica.part() && HasPendingRaise(*record) && replica.version() == record->pending_version())
    view.OnApplied([this, chunk](TxnId) { reconciler_.RecoverSoon(chunk); });
  if (retention != Retention::kDelete && !may_rejoin) return Keep(view, server, replica, KeptBecause::kSpare, verdict);
  pb::ReplicaRecord stale;
  stale.set_server(server.value);
  stale.set_instance(replica.instance());
  TRY(unknown_.Forget(view, server, chunk, InstanceId(replica.instance())));
  // Order the replica's deletion. If the chunk turns out to need the replica, it is reused instead of deleted.
  records_.PutDrop(view, chunk, stale, replica.version(), true);
  return {};
}

// Adds a replica that has reappeared to the chunk record's list of removed replicas (`retired`). However old it is, it
// may have blocks that the chunk has lost.
void InventoryJudge::NoteReturned(View& view, ServerId server, const pb::ReplicaReport& replica,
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

Status InventoryJudge::Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why,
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

Task<Status> InventoryJudge::Verify(Inquiry* inquiry, ChunkId chunk, InstanceId instance, uint32_t version,
                                    uint32_t part) {
  if (inquiry->silent) co_return Fail(ErrorCode::kTimeout);
  pb::VerifyChunkRequest request;
  request.set_chunk(chunk.value);
  request.set_version(version);
  request.set_instance(instance.value);
  request.set_part(part);
  request.set_length(kBlockSize);
  CO_TRY_ASSIGN(pb::VerifyChunkResponse answer, co_await servers_.Call<pb::VerifyChunkResponse>(
                                                    inquiry->server.value, pb::VERIFY_CHUNK, request, kVerifyTimeout));
  if (!answer.good()) co_return Fail(ErrorCode::kCorrupt, "it can't be read");
  co_return Status();
}

Task<void> InventoryJudge::CheckLost(Inquiry* inquiry, ChunkId chunk, InstanceId instance, Doubt doubt) {
  const ServerId server = inquiry->server;
  const auto read = co_await driver_.Read<pb::ChunkRecord>(ChunkKey(chunk));
  if (!read || !*read) co_return;
  const pb::ChunkRecord& record = **read;
  // A chunk that was never written may have no file on the server yet, so a missing replica is no loss.
  if (doubt == Doubt::kMissing && !record.written()) co_return;
  const pb::ReplicaRecord* piece = FindPiece(record, instance);
  if (!piece) co_return;
  const bool pending = HasPendingRaise(record);  // a recovery is pending, but may end without checking this replica
  const uint32_t version = record.version(), part = piece->part();
  Status fine = Fail(ErrorCode::kCorrupt, "its server reported it as bad");
  if (doubt != Doubt::kBad) fine = co_await Verify(inquiry, chunk, instance, version, part);
  if (fine) co_return;
  // A version mismatch proves no loss if a pending recovery may have raised the replica's version.
  const bool raised = pending && fine.error().code == ErrorCode::kVersionMismatch;
  if (raised) reconciler_.RecoverSoon(chunk);  // restart the recovery, which a metaserver restart may have aborted
  if (raised || !IsReplicaError(fine.error().code)) {
    // It is still unknown whether the replica exists, so the comparison of this server's replicas (inventory) stays
    // unfinished. Until it finishes, RetentionOf does not count this server's replicas as good copies.
    inquiry->settled = false;
    inquiry->silent |= fine.error().code == ErrorCode::kTimeout;
    co_return;
  }
  journal_.Note({.kind = EventKind::kReplicaBad,
                 .text = fmt::format("chunk {:016x}: the {} on {} is lost: {}", chunk.value, part ? "part" : "replica",
                                     servers_.NameOf(server.value), ToString(fine.error())),
                 .chunk = chunk,
                 .server = server,
                 .cause = journal_.About(server)});
  // Report the loss with the version that was checked, so that the report is void if a recovery has raised the
  // replica's version meanwhile, which proves that the replica exists.
  if (fine.error().code == ErrorCode::kVersionMismatch) {
    bad_.AddStale(chunk, instance, version);
  } else {
    bad_.AddAbsent(chunk, instance, version, server);
  }
}

}  // namespace shoal::meta
