// MoveQueue: the moves of a plan that are left, when each begins, and how long all will take. Pure: time is handed in.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "metaserver/balance/planner.h"
#include "metaserver/scheduler/estimate.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {

// Hands the moves to the TransferScheduler in the order of the plan, some hundreds for each server at a time; there
// each waits for its own servers. A move whose chunk is being repaired is left out. Owner: the Mover.
class MoveQueue {
 public:
  // What moves still do to a server. A plain value.
  struct Flow {
    Amount in, out;
  };
  // The transfer has started, and its end is to be told with End. This must not call the queue or the scheduler.
  using Begin = std::function<void(const PlannedMove&, const Transfer&)>;

  MoveQueue(TransferScheduler& scheduler, Begin begin) : scheduler_(scheduler), begin_(std::move(begin)) {}

  // By server: what the moves do, added to what `later` plans will. Any thread.
  static std::vector<Flow> FlowsOf(const std::vector<PlannedMove>& moves, size_t servers, std::vector<Flow> later = {});
  // Replaces what has not begun. `servers`: what the moves' indices mean. All of `flows`, from FlowsOf, counts as left.
  void Take(std::vector<PlannedMove> moves, std::vector<ServerId> servers, const std::vector<Flow>& flows);
  // Nothing more begins of what was planned.
  void Forget();
  // At each tick, and after each end: these propose more.
  void Feed();
  void Replace();
  // Finishes the transfer in the scheduler, too. `moved`: it has neither failed nor become obsolete.
  void End(const Transfer& transfer, bool moved);
  // Once a second: measures the progress.
  void Look(SteadyTime now);

  bool idle() const { return next_ == moves_.size() && chunks_.empty(); }
  Flow FlowOf(ServerId server) const;
  const Amount& left() const { return left_; }
  const Amount& moved() const { return moved_; }  // since the start
  // Lately, in bytes per second; 0: nothing can be said yet.
  double speed() const { return idle() ? 0 : byte_speed_.value().value_or(0); }
  // Seconds until all moves are made, as of the last look. Until it is `measured`, the speeds of disks are assumed.
  double TimeLeft() const { return seconds_left_; }
  double TimeLeft(ServerId server) const;
  bool measured() const { return work_speed_.value() && byte_speed_.value(); }
  // What the moves of one server take at the set rate, or at the assumed speed of its disks.
  double Expected(ServerId server, const Flow& flow) const;
  // The rate per server with which the moves that are left would take so long.
  uint64_t RateFor(double seconds) const;
  // Of the servers that have moves left, the one whose clients leave the least; none if they leave all.
  ServerId Busiest() const;

 private:
  struct Server {
    Flow left, running;  // the second is part of the first
    Amount done;         // since the last look
    double begun = 0;    // then: half of the work of those that ran
    Speed speed;         // of its work
  };
  Transfer TransferOf(const PlannedMove& move) const;
  void Feed(size_t count);
  void Propose(const PlannedMove& move);
  void Start(const PlannedMove& move, const Transfer& transfer);
  void Leave(const Transfer& transfer);
  double Longest() const;
  double DecidingShare() const;
  void Forecast();
  void ForgetSpeeds();

  TransferScheduler& scheduler_;
  const Begin begin_;

  std::vector<PlannedMove> moves_;
  size_t next_ = 0;                 // of moves_: not looked at yet
  std::vector<ServerId> by_index_;  // what the moves' indices mean
  // Chunks of which a move is ready, waiting or running, with their moves that must follow it.
  std::map<ChunkId, std::vector<PlannedMove>> chunks_;
  std::deque<PlannedMove> ready_;  // the move before them has ended
  std::map<ServerId, Server> servers_;
  Amount left_, moved_;

  SteadyTime looked_{};
  Amount seen_;                            // moved_ at the last look
  double longest_ = 0, seconds_left_ = 0;  // at the last look: Longest and the forecast
  double begun_ = 0;                       // likewise: half of the work of those that ran
  double pause_ = 0;                       // seconds since the last plan, in which moves were not held up
  uint64_t rate_ = 0;                      // of the scheduler, at which the speeds were measured
  Speed byte_speed_, work_speed_, longest_speed_;
  ShareTrend trend_;
};

}  // namespace shoal::meta
