// Mover: carries out planned moves.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "metaserver/balance/drains.h"
#include "metaserver/balance/move_queue.h"
#include "metaserver/chunks/context.h"
#include "metaserver/recovery/replica_copy.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/turnstile.h"

namespace shoal::meta {

class PartRepairer;
class Recovery;

// A move: a new replica is copied to where it should be (REPLICATE); one recovery of the chunk then takes it into the
// record and the old one out, if by then the wanted copies are there without it; the old one is dropped when that is
// durable. So at no instant is there a copy less than before. What has changed since the plan (the chunk is gone, was
// moved, is short of copies) is left out. In the same way a replica goes to another disk of its server, when that asks
// for it: then the copy is made where the replica is (ServerEntry::leaving). Parts are moved by PartRepairer. The
// MoveQueue says when a planned move begins. Namespace thread; owner: ChunkService. Nothing here is durable: a plan is
// forgotten by a restart.
class Mover : ChunkContext {
 public:
  Mover(const ChunkContext& context, Recovery& recovery, Copier& copier, PartRepairer& parts);

  // As those of MoveQueue. `cause`: the event that tells of the plan.
  void Take(std::vector<PlannedMove> moves, std::vector<ServerId> servers, uint64_t cause,
            const std::vector<MoveQueue::Flow>& flows);
  void Forget() { queue_.Forget(); }
  void Look(SteadyTime now) { queue_.Look(now); }
  // At each tick: begins what may begin.
  void StartSome();

  const MoveQueue& queue() const { return queue_; }
  Drains& drains() { return drains_; }
  bool idle() const { return queue_.idle(); }  // but for moves between disks
  SteadyTime last_end() const { return last_end_; }
  SteadyTime last_end_but_drains() const { return last_end_but_drains_; }
  // When the last move from a server of that class ended. Draining servers don't count.
  SteadyTime LastEndIn(const std::string& storage_class) const;
  uint64_t moved_bytes() const { return queue_.moved().bytes; }  // since the start
  uint64_t moved_chunks() const { return queue_.moved().chunks; }
  uint64_t failed() const { return failed_; }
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
    bool for_backup = false;  // only a metadata backup has needed it
    // Its server has asked for it. The target is another server only if that has no room left.
    bool local() const { return transfer.source == transfer.targets[0]; }
  };
  void StartLocal(ServerId id);
  void GoOn(ServerId local);
  void Begin(const PlannedMove& move, const Transfer& transfer, InstanceId leaves);
  Task<void> Run(Job job);
  bool IsObsolete(const Job& job, const pb::ChunkRecord& record, int64_t now_ns) const;
  Status Plan(View& view, Job* job);
  Status PlanStray(View& view, Job* job, const pb::ChunkRecord* record);
  Status CheckCanLeave(const Job& job, const pb::ChunkRecord& record);
  Status FindRoom(View& view, Job* job, const pb::ChunkRecord& record);
  Task<Status> Carry(Job* job);
  Task<Result<bool>> PlaceUnwritten(Job* job);
  Task<Status> CarryPart(Job* job);
  void NoteMoved(const Job& job);
  void NoteBackupWeakened(const Job& job);

  Recovery& recovery_;
  Copier& copier_;
  PartRepairer& parts_;

  MoveQueue queue_;
  Drains drains_{*this};
  Turnstile turnstile_{background_};
  uint64_t cause_ = 0, failed_ = 0;
  SteadyTime last_end_{}, last_end_but_drains_{}, next_backup_note_{};
  std::map<std::string, SteadyTime> last_end_by_class_;
};

}  // namespace shoal::meta
