// PagedPlanner: plans replica moves for any number of chunks in bounded memory. Does no I/O except through its
// ChunkSource.
#pragma once

#include <map>
#include <span>
#include <vector>

#include "common/base/result.h"
#include "metaserver/balance/move_queue.h"
#include "metaserver/balance/planner.h"

namespace shoal::meta {

// Gives the planner access to all chunks, in id order. The methods fail with the metadata store's errors.
class ChunkSource {
 public:
  virtual ~ChunkSource() = default;
  // Adds up to `most` chunks to `table`, starting at id `first`. Returns the id to continue from, or 0 at the end.
  virtual Result<ChunkId> ReadFrom(ChunkId first, size_t most, ChunkTable* table) = 0;
  // Returns the ids of up to `most` chunks on `server`, starting at `first`.
  virtual Result<std::vector<ChunkId>> ListOn(ServerId server, ChunkId first, size_t most) = 0;
  // Adds the chunks `ids`, which must be ascending, to `table`.
  virtual Status Read(std::span<const ChunkId> ids, ChunkTable* table) = 0;
};

// A balancing plan that may cover only some of the chunks.
struct PagedPlan : BalancePlan {
  bool whole = true;     // the plan considered all chunks
  bool complete = true;  // if false, moves may be needed even if this plan has none
  // Per server, an estimate of what later plans will move to drain servers and even out their fill. May be empty.
  std::vector<MoveQueue::Flow> later;
  std::vector<MoveQueue::Flow> flows;  // per server, this plan's moves plus `later`; filled in by the Balancer
  Amount all;                          // the total of this plan's moves and `later`
};

// Plans replica moves one page of chunks at a time. If all chunks fit in a page, one plan does everything. Otherwise
// each plan reads the next page of chunks on draining servers, or else on overfull ones. If that yields no moves, it
// reads a few pages of a sweep (lap) through all chunks, which finds moves to underfull servers and to better racks and
// storage classes. Balancing is done when a whole sweep finds nothing to move.
//
// A copy of the planner continues from the same position. One thread at a time. Fails with the source's errors.
class PagedPlanner {
 public:
  PagedPlanner();
  explicit PagedPlanner(size_t page) : page_(page) {}

  // Returns the next plan. `chunks` is the total number of chunks. `input.chunks` must be empty and is left empty;
  // `input.servers` is updated to the state after the moves.
  Result<PagedPlan> Next(ChunkSource& source, size_t chunks, BalanceInput& input);
  // Notes that servers or settings changed, so that the chunks already covered by the current sweep must be examined
  // again.
  void Changed() { lap_.dirty = static_cast<bool>(lap_.next); }

 private:
  struct Lap {
    ChunkId next;
    bool dirty = false;   // the chunks before `next` may still need moves (other than to even out disk usage)
    bool levels = false;  // this sweep through all chunks has found moves that even out disk usage
    uint64_t stuck = 0, to_convert = 0, misplaced = 0;
  };
  Status ReadGivers(ChunkSource& source, BalanceRole role, BalanceInput& input);
  Status GoOnWithLap(ChunkSource& source, BalanceInput& input, PagedPlan* plan);
  void EndLap(const BalanceInput& input, PagedPlan* plan);
  BalancePlan AddPage(BalanceInput& input, PagedPlan* plan);

  size_t page_;
  Lap lap_;
  std::map<ServerId, ChunkId> next_on_;  // for each server that is or was draining or overfull, the next chunk to read
  // How widely the planner searches for target servers. Doubles when a sweep through all chunks leaves disk usage
  // uneven and finds no move to improve it.
  size_t depth_ = 1;
  // True while moves to even out disk usage have been found, and usage is not yet even enough.
  bool levelling_ = false;
};

}  // namespace shoal::meta
