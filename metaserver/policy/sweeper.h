// PolicySweeper: decides when the chunks are compared with their policies.
#pragma once

#include "metaserver/chunks/context.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/policy/runner.h"

namespace shoal::meta {

class Balancer;
class CopiesSetter;
class Mode;

// Sweeps every `policy_every`, when files have been marked or servers have changed, and when the runner needs more
// work. A sweep runs on a thread of its own, and rests in proportion to the time that it took. Conversions go to the
// runner, a page at a time from a cursor, and moves between classes to the balancer. After a sweep, a hot
// class that is too full evicts chunks. Does nothing until the first policy is set.
// Namespace thread; owner: ChunkService.
class PolicySweeper : ChunkContext {
 public:
  PolicySweeper(const ChunkContext& context, leveldb::DB* db, Mode& mode, const CopiesSetter& setter,
                Balancer& balancer, PolicyRunner& runner)
      : ChunkContext(context), mode_(mode), setter_(setter), balancer_(balancer), runner_(runner), db_(db) {}
  void Tick();  // ten times a second

  // What is wanted or possible has changed.
  void StartOver();
  // Somebody waits for chunks that are left.
  void Hurry();
  // Returns when the counts are newer than this call, or after two seconds.
  Task<void> Recount();
  // For those who ask often: counts again if that costs little, and waits for it only if it is quick.
  Task<void> Refresh();

  // Of the cluster: the last sweep's counts, and the conversions since. Cheap.
  void Fill(pb::PolicyOverview* out) const;
  // The same for chunks that the caller has judged, by a Context.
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
  std::unique_ptr<WalkThread> thread_;    // from the first sweep on
  std::optional<PolicyContext> context_;  // of the last sweep
  ChunkId cursor_;                        // the next chunk that is due, and that the runner has not had
  uint64_t converted_ = 0;                // of the backlog, when its last page was read
  bool sweeping_ = false, reading_on_ = false, asked_ = true;
  bool anew_ = true;                             // the balancer has not been told since StartOver
  uint64_t marked_runs_ = 0, counted_runs_ = 0;  // of the setter: at the last tick, and before the last sweep
  uint64_t sweeps_ = 0;
  SteadyTime began_{}, ended_{};  // the last sweep
  SteadyTime told_{}, moved_{};   // the balancer: when it was last asked for moves, and last seen to make some
  SteadyTime looked_{}, hurried_{};
  std::map<std::string, SteadyTime> stuck_since_;  // hot classes that are too full, and have nothing to evict
  std::string error_;                              // of the last sweep
};

}  // namespace shoal::meta
