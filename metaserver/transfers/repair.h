// Repairer: brings chunks that have fewer copies than wanted, or more, to the wanted number.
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

// A background worker over the recorded work (WorkRecord) and the chunks of servers that were away longer than the
// grace: a new replica is copied from a live one (REPLICATE), and becomes part of the record by a compare-and-set on
// the version when nobody may be writing, else by a recovery that levels it. What is more than wanted goes (surplus.h),
// after everything else. Coded chunks go to the PartRepairer. The TransferScheduler says which chunk is next, and when.
// Replicas of servers that are away within the grace count as copies.
// Namespace thread; owner: ChunkService.
class Repairer : ChunkContext {
 public:
  Repairer(const ChunkContext& context, Recovery& recovery, Copier& copier, PartRepairer& parts, BadReplicas& bad)
      : ChunkContext(context), recovery_(recovery), copier_(copier), parts_(parts), bad_(bad) {}
  // Reads the recorded work of before a restart, in the background.
  void Start() { feed_.Start(); }
  void Add(ChunkId chunk) { scheduler_.repairs().Add(chunk); }
  // Called often: starts repairs, and looks for servers whose grace is over.
  void Tick();
  // A chunk that cannot be written for want of copies: at once, and waited for.
  Task<Status> RepairNow(ChunkId chunk);
  // Brings one chunk to the number that it wants now, as soon as no lost copies wait to be made. False: that can't be
  // done at present (no server has room, or too few are in reach). Bounded by the caller.
  Task<Result<bool>> Fit(ChunkId chunk);
  // The server will not come back: its chunks are copied elsewhere now.
  void Leave(ServerId server) { feed_.Leave(server); }
  // The chunk was granted for writing, or is being cut: a copy under way is levelled before it counts.
  void MayChange(ChunkId chunk) {
    auto it = changed_.find(chunk);
    if (it != changed_.end()) it->second = true;
  }

 private:
  enum class End { kDone, kNoTarget, kRetry };
  struct Job : ReplicaCopy {
    bool gone = false;
    bool catch_up = false;
    InstanceId stranded;  // see Recovery::TakeStranded
    size_t counted = 0;   // replicas on servers that are live, or within the grace
    uint64_t cause = 0;   // event that led to it
    Surplus surplus;
  };
  void StartSome();
  Task<void> StartAll();
  // Queues an unsorted chunk by the failures that it survives.
  Task<void> Sort(ChunkId chunk);
  Task<void> Run(ChunkId chunk);
  Task<Status> AwaitTurn(const Transfer* transfer);
  void EndOf(const Transfer& transfer);
  Task<Result<End>> Repair(ChunkId chunk, bool urgent);
  Task<Result<End>> RepairParts(ChunkId chunk, const pb::ChunkRecord* record);
  Status Plan(View& view, Job* job, bool urgent);
  // Ends what is unfinished of the chunk, or places it anew where nobody has anything of it.
  Task<Status> Recover(const Job& job);
  // Has a recovery make all copies equal, and give up that one and those whose servers are away. It makes sure that
  // enough good ones stay; no client reads from or writes to the one that goes. False: all have stayed.
  Task<Result<bool>> TrimSurplus(const Job* job);
  // Has all replicas read that are to stay. False: one is damaged, or has not answered.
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
  std::unordered_map<ChunkId, bool> changed_;  // of running repairs: it may have been written since its copy began
};

}  // namespace shoal::meta
