// PolicySweeper: decides when the chunks are compared with their policies.
#pragma once

#include "metaserver/chunks/context.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/policy/runner.h"

namespace shoal::meta {

class Balancer;
class CopiesSetter;
class Mode;

// Schedules sweeps: scans that compare all chunks with their storage policies. It sweeps every `policy_every`, after
// files have got new settings or servers have changed, and when the PolicyRunner needs more work. A sweep runs on its
// own thread, and is followed by a pause in proportion to its duration.
//
// Chunks to convert between replicas and erasure coding go to the PolicyRunner in batches. Moves between storage
// classes go to the balancer. After a sweep, old chunks are evicted from each hot storage class that is too full. Does
// nothing until the first policy is set. Owned by ChunkService; runs on the namespace thread.
class PolicySweeper : ChunkContext {
 public:
  PolicySweeper(const ChunkContext& context, leveldb::DB* db, Mode& mode, const CopiesSetter& setter,
                Balancer& balancer, PolicyRunner& runner)
      : ChunkContext(context), mode_(mode), setter_(setter), balancer_(balancer), runner_(runner), db_(db) {}
  void Tick();  // called ten times a second

  // Requests a new sweep (a scan that compares all chunks with their storage policies), and lets failed conversions be
  // retried at once. Call it when policies or servers have changed.
  void StartOver();
  // Requests a new scan of the chunks, because a user is waiting for storage policies to be applied. Also ends the
  // retry delays of conversions whose last attempt cost the chunkservers no work. Acts only while no conversion is
  // queued or running, and at most once a second.
  void Hurry();
  // Requests a scan that compares all chunks with their storage policies. Returns when a scan that began after this
  // call has ended, or after two seconds.
  Task<void> Recount();
  // Updates the counts of chunks by policy state, for callers that poll. Requests a new scan of the chunks only if the
  // last one is old in relation to its duration, and waits for it only if scans are quick.
  Task<void> Refresh();

  // Fills `out` with the progress of storage policies in the whole cluster, from the last scan of the chunks and the
  // conversions since. Cheap.
  void Fill(pb::PolicyOverview* out) const;
  // Fills `out` with the progress of storage policies, from a `tally` of chunks that the caller has counted at
  // `counted_ns` with Context().Judge.
  void Fill(const PolicyTally& tally, int64_t counted_ns, pb::PolicyOverview* out) const;
  PolicyContext Context() const;

 private:
  void LookAtServers();
  bool IsWorthALook(SteadyTime now) const;
  void NoteMoves(int64_t moves, bool anew);
  bool HasFullHotClass() const;
  void NoteStuckClasses();
  Task<Status> Evict();
  Task<void> Sweep();
  Task<Result<PolicyBacklog>> Read();
  Task<void> ReadOn(PolicyBacklog::Rest rest);

  Mode& mode_;
  const CopiesSetter& setter_;
  Balancer& balancer_;
  PolicyRunner& runner_;

  leveldb::DB* const db_;
  std::unique_ptr<WalkThread> thread_;    // runs the scans of the chunks; created on first use
  std::optional<PolicyContext> context_;  // the policies and servers as of the last scan of the chunks
  ChunkId cursor_;                        // the chunk id at which the next scan starts to queue conversions
  // PolicyBacklog::converted when the last batch of chunks to convert was read. Shows whether that batch made progress.
  uint64_t converted_ = 0;
  bool sweeping_ = false, reading_on_ = false, asked_ = true;
  bool anew_ = true;  // no scan has begun since policies or servers changed (StartOver)
  // Two readings of CopiesSetter::marked_runs, which counts the changes of files' storage settings that have reached
  // the chunk records. `marked_runs_` is from the last tick, `counted_runs_` from the start of the last finished scan
  // of the chunks.
  uint64_t marked_runs_ = 0, counted_runs_ = 0;
  uint64_t sweeps_ = 0;
  SteadyTime began_{}, ended_{};  // when the last scan of the chunks began and ended
  // `told_`: when the balancer was last asked to move chunks. `moved_`: when those moves last made progress or had a
  // known reason to wait; used to detect a stall.
  SteadyTime told_{}, moved_{};
  SteadyTime looked_{}, hurried_{};
  // Hot storage classes that are too full but have nothing to evict, and since when.
  std::map<std::string, SteadyTime> stuck_since_;
  std::string error_;  // why the last scan of the chunks failed; empty if it succeeded
};

}  // namespace shoal::meta
