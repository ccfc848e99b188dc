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
// Conversions go to the runner a page at a time, and moves between storage classes go to the balancer. After a sweep,
// chunks are evicted from each hot class that is too full. Does nothing until the first policy is set. Owned by
// ChunkService; runs on the namespace thread.
class PolicySweeper : ChunkContext {
 public:
  PolicySweeper(const ChunkContext& context, leveldb::DB* db, Mode& mode, const CopiesSetter& setter,
                Balancer& balancer, PolicyRunner& runner)
      : ChunkContext(context), mode_(mode), setter_(setter), balancer_(balancer), runner_(runner), db_(db) {}
  void Tick();  // called ten times a second

  // Requests a new sweep and forgets all retry delays. Call it when policies or servers have changed.
  void StartOver();
  // Requests a sweep and ends the delays of cheap retries, because a user is waiting for the remaining chunks. Acts
  // only while the runner is idle, and at most once a second.
  void Hurry();
  // Requests a sweep, and returns when one that began after this call has ended, or after two seconds.
  Task<void> Recount();
  // Updates the counts for callers that poll. Requests a sweep only if the last one is old in relation to its cost, and
  // waits for it only if sweeps are quick.
  Task<void> Refresh();

  // Fills `out` for the whole cluster, from the last sweep's counts and the conversions since. Cheap.
  void Fill(pb::PolicyOverview* out) const;
  // Fills `out` from a `tally` that the caller has made at `counted_ns`, by judging chunks with Context().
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
  std::unique_ptr<WalkThread> thread_;    // created for the first sweep
  std::optional<PolicyContext> context_;  // what the last sweep judged the chunks with
  ChunkId cursor_;                        // the first due chunk not yet given to the runner
  uint64_t converted_ = 0;                // the backlog's `converted` when its last page was read
  bool sweeping_ = false, reading_on_ = false, asked_ = true;
  bool anew_ = true;  // no sweep has begun since StartOver
  // Values of CopiesSetter::marked_runs(): at the last tick, and at the start of the last finished sweep.
  uint64_t marked_runs_ = 0, counted_runs_ = 0;
  uint64_t sweeps_ = 0;
  SteadyTime began_{}, ended_{};  // when the last sweep began and ended
  // When the balancer was last asked to move chunks, and when its moves were last seen not to be stalled.
  SteadyTime told_{}, moved_{};
  SteadyTime looked_{}, hurried_{};
  // Hot storage classes that are too full but have nothing to evict, and since when.
  std::map<std::string, SteadyTime> stuck_since_;
  std::string error_;  // why the last sweep failed; empty if it succeeded
};

}  // namespace shoal::meta
