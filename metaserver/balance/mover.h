// Mover: carries out planned moves, a few at a time.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "metaserver/balance/planner.h"
#include "metaserver/chunks/context.h"
#include "metaserver/recovery/replica_copy.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class PartRepairer;
class Recovery;

// A move: a new replica is copied to where it should be (REPLICATE); one recovery of the chunk then takes it into the
// record and the old one out, if by then the wanted copies are there without it; the old one is dropped when that is
// durable. So at no instant is there a copy less than before. What has changed since the plan (the chunk is gone, was
// moved, is short of copies) is left out. In the same way a replica goes to another disk of its server, when that asks
// for it: then the copy is made where the replica is (ServerEntry::leaving). Parts are moved by PartRepairer. The
// TransferScheduler says when a move may begin. Namespace thread; owner: ChunkService. Nothing here is durable: a plan
// is forgotten by a restart.
class Mover : ChunkContext {
 public:
  Mover(const ChunkContext& context, Recovery& recovery, Copier& copier, PartRepairer& parts)
      : ChunkContext(context), recovery_(recovery), copier_(copier), parts_(parts) {}

  // Replaces what has not begun. `servers`: what the moves' indices mean. `cause`: the event that tells of the plan.
  void Take(std::vector<PlannedMove> moves, std::vector<ServerId> servers, uint64_t cause);
  // Nothing more begins of what was planned.
  void Forget();
  // Called often: begins what may begin.
  void StartSome();
  // Once a second: notes how much was moved.
  void Look(SteadyTime now);

  bool idle() const { return left_chunks_ == 0; }  // but for moves between disks
  SteadyTime last_end() const { return last_end_; }

  // What planned moves still do to a server. A plain value.
  struct Flow {
    uint64_t in_left = 0, out_left = 0;  // bytes
  };
  const Flow* FlowOf(ServerId server) const;
  uint64_t left_bytes() const { return left_bytes_; }
  uint64_t left_chunks() const { return left_chunks_; }
  uint64_t moved_bytes() const { return moved_bytes_; }  // since the start
  uint64_t moved_chunks() const { return moved_chunks_; }
  uint64_t failed() const { return failed_; }
  // Lately, in bytes per second; 0: nothing can be said yet.
  double speed() const;
  // Seconds until all is done, as things go now; negative: can't be said.
  double TimeLeft() const;
  // The rate per server with which the moves that are left would take so long.
  uint64_t RateFor(double seconds) const;
  // What keeps more moves from beginning now, for people.
  std::string Limit() const;

 private:
  struct Job : ReplicaCopy {
    Transfer transfer{};
    uint32_t from = 0;
    InstanceId leaves;  // none: whichever is on `from`
    bool part = false;
    MoveReason reason = MoveReason::kFill;
    bool obsolete = false;
    bool local() const { return from == target; }
  };
  void StartLocal();
  void Begin(const PlannedMove& move, const Transfer& transfer, InstanceId leaves);
  void Leave(uint64_t bytes, ServerId from, ServerId to);
  Task<void> Run(Job job);
  bool IsObsolete(const Job& job, const pb::ChunkRecord& record, int64_t now_ns) const;
  Status Plan(View& view, Job* job);
  Task<Status> Carry(Job* job);
  Task<Status> CarryPart(Job* job);
  void NoteMoved(const Job& job);

  Recovery& recovery_;
  Copier& copier_;
  PartRepairer& parts_;

  std::vector<PlannedMove> moves_;
  size_t next_ = 0;                  // of moves_: not looked at yet
  std::deque<PlannedMove> waiting_;  // looked at, could not begin
  std::vector<ServerId> by_index_;   // what the moves' indices mean
  uint64_t cause_ = 0;
  std::map<ServerId, Flow> flows_;
  std::set<TransferWait> waits_;  // why planned moves could not begin at the last try
  uint64_t left_bytes_ = 0, left_chunks_ = 0, moved_bytes_ = 0, moved_chunks_ = 0, failed_ = 0;
  SteadyTime last_end_{};
  std::deque<std::pair<SteadyTime, uint64_t>> samples_;  // of moved_bytes_, one a second while something moves
};

}  // namespace shoal::meta
