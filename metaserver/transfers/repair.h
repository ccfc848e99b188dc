// Repairer: adds or deletes replicas until each chunk has the wanted number.
#pragma once

#include <optional>
#include <unordered_map>

#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/recovery/replica_copy.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/transfers/repair_feed.h"
#include "metaserver/transfers/surplus.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/turnstile.h"

namespace shoal::meta {

class BadReplicas;
class PartRepairer;
class Recovery;

// Repairs, in the background, the chunks that have a stored repair record (WorkRecord) and the chunks of servers that
// have been down longer than the grace period. Within that period, an absent server's replicas still count as copies.
// The TransferScheduler decides which chunk is next, and when.
//
// A new replica is copied from a live one (REPLICATE). If nobody can have written the chunk meanwhile, it is normally
// added to the chunk's record by a compare-and-set on the version. Otherwise a recovery first makes it equal to the
// others. Surplus replicas are deleted (surplus.h), normally after the other repairs. Erasure-coded chunks are passed
// to the PartRepairer. Namespace thread; owner: ChunkService.
class Repairer : ChunkContext {
 public:
  Repairer(const ChunkContext& context, Recovery& recovery, Copier& copier, PartRepairer& parts, BadReplicas& bad)
      : ChunkContext(context), recovery_(recovery), copier_(copier), parts_(parts), bad_(bad) {}
  // Starts queueing, in the background, the repairs that were recorded before the metaserver started.
  void Start() { feed_.Start(); }
  void Add(ChunkId chunk) { scheduler_.repairs().Add(chunk); }
  // Starts queued repairs, and queues the chunks of servers that have now been down longer than the grace period. Call
  // often.
  void Tick();
  // Repairs a chunk that has too few replicas to be written, bypassing the repair queue, and returns when that attempt
  // has ended.
  Task<Status> RepairNow(ChunkId chunk);
  // Adds or deletes replicas until the chunk has the number that its record asks for. Its copying yields to the repair
  // of lost replicas. Returns false if that can't be done now, because no server has room or too few good replicas are
  // reachable. The caller must limit how many calls run at once.
  Task<Result<bool>> Fit(ChunkId chunk);
  // Starts copying a server's chunks elsewhere, without waiting out its grace period. Call when the server will not
  // come back.
  void Leave(ServerId server) { feed_.Leave(server); }
  // Call when a client is permitted to write the chunk, or it is being truncated. A copy of it that is in progress may
  // then miss changes, so a recovery must update that copy before it becomes a replica.
  void MayChange(ChunkId chunk) {
    auto it = changed_.find(chunk);
    if (it != changed_.end()) it->second = true;
  }

 private:
  enum class End { kDone, kNoTarget, kRetry };
  struct Job : ReplicaCopy {
    bool gone = false;
    bool catch_up = false;
    InstanceId stranded;  // a replica that the last recovery could read but not update, so that it must be copied
    size_t counted = 0;   // the usable replicas on servers that are up or expected back; for the event's text
    uint64_t cause = 0;   // the number of the journal event that led to this repair
    Surplus surplus;
  };
  void StartSome();
  Task<void> StartAll();
  // Reads the record of a queued chunk that has no priority yet, and requeues the chunk by how many more failures it
  // would survive.
  Task<void> Sort(ChunkId chunk);
  Task<void> Run(ChunkId chunk);
  Task<Status> AwaitTurn(const Transfer* transfer);
  void EndOf(const Transfer& transfer);
  Task<Result<End>> Repair(ChunkId chunk, bool urgent);
  Task<Result<End>> RepairParts(ChunkId chunk, const pb::ChunkRecord* record);
  Status Plan(View& view, Job* job, bool urgent);
  // Runs a recovery of the chunk. That completes an interrupted version change, updates outdated replicas, or chooses
  // new servers for a chunk that has no data anywhere yet.
  Task<Status> Recover(const Job& job);
  // Runs a recovery that makes the replicas equal, and then removes `job->surplus.instance` and the replicas on absent
  // servers, provided that enough good ones remain. Clients can no longer read or write a removed replica. Returns
  // false if the surplus is still there.
  Task<Result<bool>> TrimSurplus(const Job* job);
  // Has the chunkservers read and verify the replicas that will remain once the surplus one is deleted. Returns false
  // if one is corrupt or its server does not answer.
  Task<bool> VerifyStaying(const Job* job);
  void NoteCopied(const Job& job);
  bool Displaces(const pb::ChunkRecord& record) const;
  Task<Status> TakeIn(const Job* job);
  Status Add(View& view, const Job& job);
  Task<Status> Finish(ChunkId chunk);
  Task<Result<End>> FinishIfWhole(ChunkId chunk);
  bool PlanRescue(Job* job, std::string_view storage_class);
  void NoteAbsences();
  static Status EndWork(View& view, ChunkId chunk);

  Recovery& recovery_;
  Copier& copier_;
  PartRepairer& parts_;
  BadReplicas& bad_;

  RepairFeed feed_{*this, bad_};
  Turnstile turnstile_{background_};
  bool starting_ = false;
  std::set<ServerId> dead_;
  // For each chunk under repair: true if it may have been written since its copy began.
  std::unordered_map<ChunkId, bool> changed_;
};

}  // namespace shoal::meta
