// MoveQueue: starts the replica moves of a balancing plan, and estimates how long they will take. Reads no clock: the
// caller passes the time.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "metaserver/balance/planner.h"
#include "metaserver/scheduler/estimate.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {

// Submits replica moves to the TransferScheduler in plan order, a limited number at a time. In the scheduler, each move
// waits for its own source and target, not for the moves of other servers. A move whose chunk is being repaired is
// skipped. Owner: the Mover.
class MoveQueue {
 public:
  // The bytes and chunks that moves bring to a server and take from it.
  struct Flow {
    Amount in, out;
  };
  // Called when a move's transfer has started; the owner must later report its end with End. The callback must not call
  // the queue or the scheduler.
  using Begin = std::function<void(const PlannedMove&, const Transfer&)>;

  MoveQueue(TransferScheduler& scheduler, Begin begin) : scheduler_(scheduler), begin_(std::move(begin)) {}

  // Returns each server's traffic from `moves` plus its estimated traffic from future plans (`later`), by server index.
  // Any thread.
  static std::vector<Flow> FlowsOf(const std::vector<PlannedMove>& moves, size_t servers, std::vector<Flow> later = {});
  // Replaces the moves that have not started with `moves`. `servers` maps the moves' server indices to ids. `flows`,
  // from FlowsOf, is counted as the remaining work.
  void Take(std::vector<PlannedMove> moves, std::vector<ServerId> servers, const std::vector<Flow>& flows);
  // Discards the moves that have not started.
  void Forget();
  // Both submit more moves to the scheduler. Call Feed at each tick, and Replace after each move ends.
  void Feed();
  void Replace();
  // Records the end of a move, and finishes its transfer in the scheduler. `moved` is false if it failed or became
  // obsolete.
  void End(const Transfer& transfer, bool moved);
  // Measures the progress and updates the time estimate. Call once a second.
  void Look(SteadyTime now);

  bool idle() const { return next_ == moves_.size() && chunks_.empty(); }
  Flow FlowOf(ServerId server) const;
  const Amount& left() const { return left_; }
  const Amount& moved() const { return moved_; }  // the total moved since this queue was created
  // Returns the recent speed in bytes per second, or 0 if idle or not yet measured.
  double speed() const { return idle() ? 0 : byte_speed_.value().value_or(0); }
  // Returns the estimated seconds until all moves are done, as of the last Look or Take. Until measured() is true, the
  // estimate uses the configured rate or assumed disk speeds.
  double TimeLeft() const { return seconds_left_; }
  double TimeLeft(ServerId server) const;
  bool measured() const { return work_speed_.value() && byte_speed_.value(); }
  // Returns the seconds that `server` needs for `flow` at the configured rate or, without one, at the assumed speed of
  // its disks.
  double Expected(ServerId server, const Flow& flow) const;
  // Returns the rate per server, in bytes per second, that would finish the remaining moves in `seconds`.
  uint64_t RateFor(double seconds) const;
  // Among the servers with moves left, returns the one whose client load leaves the least capacity for moves. Returns
  // no server if clients slow none noticeably.
  ServerId Busiest() const;

 private:
  struct Server {
    Flow left, running;  // `left` includes `running`
    Amount done;         // moved to or from this server since the last call of Look
    // Half the cost (Amount::work) of this server's running moves at the last Look; they count as half done.
    double begun = 0;
    Speed speed;  // this server's measured speed, in Amount::work units per second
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
  size_t next_ = 0;                 // index of the first move in `moves_` not yet submitted
  std::vector<ServerId> by_index_;  // maps the moves' server indices to ids
  // The chunks that have a move ready, waiting or running, each with its further moves, which must wait for that one.
  std::map<ChunkId, std::vector<PlannedMove>> chunks_;
  std::deque<PlannedMove> ready_;  // moves that had to wait for an earlier move of the same chunk, now ended
  std::map<ServerId, Server> servers_;
  Amount left_, moved_;

  SteadyTime looked_{};
  Amount seen_;  // `moved_` as of the last Look
  // As of the last Look: the seconds that the server with the most work needs, and the estimated seconds for all moves.
  double longest_ = 0, seconds_left_ = 0;
  double begun_ = 0;  // Half the cost (Amount::work) of all running moves at the last Look; they count as half done.
  // Seconds spent idle since the last plan, not counting time in which the scheduler had suspended moves.
  double pause_ = 0;
  uint64_t rate_ = 0;  // the scheduler's rate limit when the speeds were measured
  Speed byte_speed_, work_speed_, longest_speed_;
  ShareTrend trend_;
};

}  // namespace shoal::meta
