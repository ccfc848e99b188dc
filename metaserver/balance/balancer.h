// Balancer: keeps the servers of each class equally full and chunks in their class, and empties draining servers.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "common/proto/balance.pb.h"
#include "metaserver/balance/mover.h"
#include "metaserver/balance/snapshot.h"
#include "metaserver/balance/spread_watch.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

// Looks once in a while, and when servers have changed, whether fills differ by more than the threshold, chunks could
// be spread better, or something is to be drained. Then it reads chunks and makes a plan (PagedPlanner), both on a
// thread of its own with low priority, and has it carried out (Mover). A plan is dropped for a new one when servers
// change or it gets old. The next one is made only when all that the last one moved has been dropped and is in the
// reports of the servers: so no two plans fight. An unfinished drain does not wait for its own drops.
// What operators have said (BalanceRecord, the marks of servers) is durable; all else starts
// anew with the metaserver. Namespace thread; owner: ChunkService.
class Balancer : ChunkContext {
 public:
  Balancer(const ChunkContext& context, leveldb::DB* db, Mover& mover);
  void Register();
  // Loads the settings.
  Task<Status> Start();
  void Tick();  // ten times a second
  // All that was on it is elsewhere, and nothing new comes.
  bool IsDrained(ServerId server) const { return drained_.contains(server); }

  RecordWatcher& chunk_watcher() { return spread_; }

  // Fills in what operators have said of rebalancing.
  void Fill(TransferConditions* conditions) const;

  // For the policies' sweep.
  // Chunks are in the wrong class: a plan is made as soon as the present one is carried out.
  void LookSoon() { look_soon_ = true; }
  // Whether the servers of that class have reported the space that all moves so far have freed.
  bool AreMovesReported(const std::string& storage_class) const;
  // To be called at every tick. An operator's `start` lasts for conversions until none is left.
  void NoteConversions(bool left) {
    conversions_asked_ = asked_ || (conversions_asked_ && left && !settings_.stopped());
  }
  // Why no coded chunk on a draining server can get another form, and what helps. Empty: some can, or soon will.
  void NoteBlocked(std::string why) { blocked_ = std::move(why); }

 private:
  Task<Result<TxnId>> Rebalance(CallInfo info, const pb::RebalanceRequest& request, pb::RebalanceResponse& response);
  Task<Status> Change(const CallInfo* info, const pb::RebalanceRequest* request);
  Task<Status> Preview(pb::RebalanceResponse* response);
  void FillStatus(pb::RebalanceResponse* response) const;
  void FillServers(const BalancePlan& glance, pb::RebalanceResponse* response) const;
  void FillState(const BalancePlan& glance, pb::RebalanceResponse* response) const;
  std::string StuckReason() const;
  std::string ConversionBlock() const;
  bool AwaitsConversions() const;
  bool IsLate() const;
  uint64_t WithinHours(double seconds) const;

  std::map<std::string, ClassIndex> Classes() const;
  std::vector<BalanceServer> Servers() const;
  BalancePlan Glance() const;  // without chunks: the mean, and who is how far from it
  bool IsDraining() const;     // some server that is live has yet to be emptied
  static uint32_t MinuteOfDay();
  bool InWindow() const;
  std::string WaitText() const;
  double threshold() const { return settings_.threshold() ? settings_.threshold() / 10000.0 : 0.02; }
  void SetRate();
  uint64_t Rate() const;  // of one server: in force, or expected
  void NoteChanges(SteadyTime now);
  bool IsDue(SteadyTime now) const;
  Task<Status> Set(pb::BalanceRecord settings);
  double ExpectedSpread(const PagedPlan& plan) const;
  Task<Status> MakePlan(PagedPlanner* planner, BalanceInput* input, PagedPlan* plan);
  Task<void> PlanAndMove();
  Task<void> EndRun();
  Task<void> FindDrained();

  Mover& mover_;

  SpreadWatch spread_{servers_};
  WalkThread thread_;
  PagedPlanner planner_;  // that thread's while a plan is made
  pb::BalanceRecord settings_;
  bool loaded_ = false;
  bool planning_ = false;
  bool finding_ = false;  // FindDrained is at work
  bool asked_ = false;    // an operator has said `start`: the window does not count until it is done
  bool settled_ = false;  // the last plan found nothing to do, and nothing has changed since
  bool look_soon_ = false, conversions_asked_ = false;
  bool after_repairs_ = false;  // the last plan found nothing while repairs ran: the next follows their end
  bool run_ = false;            // something was moved since it was balanced last
  size_t seen_ = 0;             // a hash of what a plan depends on, but for bytes
  size_t takers_ = 0;           // servers that could take replicas at the last glance
  SteadyTime changed_{};        // when that changed; 0: a plan was made since
  SteadyTime glanced_{}, planned_{}, not_before_{};
  Duration pause_{};  // after plans that found nothing to do
  BalancePlan last_;  // without its moves
  // The numbers of the mover when it was balanced last.
  uint64_t moved_bytes_ = 0, moved_chunks_ = 0, failed_ = 0;
  std::set<ServerId> drained_;
  std::string blocked_;
};

}  // namespace shoal::meta
