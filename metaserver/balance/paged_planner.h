// PagedPlanner: plans for any number of chunks, in bounded memory. Pure but for what its ChunkSource does.
#pragma once

#include <map>
#include <span>
#include <vector>

#include "common/base/result.h"
#include "metaserver/balance/move_queue.h"
#include "metaserver/balance/planner.h"

namespace shoal::meta {

// All chunks, in the order of their ids. Errors: the store's.
class ChunkSource {
 public:
  virtual ~ChunkSource() = default;
  // Adds up to `most` chunks from `first` on. Gives the next one; none at the end.
  virtual Result<ChunkId> ReadFrom(ChunkId first, size_t most, ChunkTable* table) = 0;
  // Up to `most` of those on a server, from `first` on.
  virtual Result<std::vector<ChunkId>> ListOn(ServerId server, ChunkId first, size_t most) = 0;
  // Adds these, which ascend.
  virtual Status Read(std::span<const ChunkId> ids, ChunkTable* table) = 0;
};

// A plan that may be one of several. A plain value.
struct PagedPlan : BalancePlan {
  bool whole = true;     // it has seen all chunks
  bool complete = true;  // false: that it has no moves does not mean that there are none
  // By server, or empty: an estimate of what later plans will move to drain and to level the servers.
  std::vector<MoveQueue::Flow> later;
  std::vector<MoveQueue::Flow> flows;  // of its moves and those; the Balancer adds them up
  Amount all;                          // its moves and those
};

// Up to a page of chunks get one plan, which does all. Of more, each plan takes the next page of the chunks on draining
// servers, or else on overfull ones. If that yields nothing, it takes a few pages of all chunks, which find the moves
// to servers that are too empty, and to better racks and classes. Nothing is left to do once a lap through all chunks
// says so.
//
// A plain value: a copy goes on from the same place. One thread at a time. Errors: the source's.
class PagedPlanner {
 public:
  PagedPlanner();
  explicit PagedPlanner(size_t page) : page_(page) {}

  // `input` has no chunks, before and after; its servers are then as after the moves. `chunks`: how many there are.
  Result<PagedPlan> Next(ChunkSource& source, size_t chunks, BalanceInput& input);
  // Servers or settings have changed: what the lap has passed needs another look.
  void Changed() { lap_.dirty = static_cast<bool>(lap_.next); }

 private:
  struct Lap {
    ChunkId next;
    bool dirty = false;   // chunks before `next` may need moves, for other reasons than the fill
    bool levels = false;  // it has found moves for the fill
    uint64_t stuck = 0, to_convert = 0, misplaced = 0;
  };
  Status ReadGivers(ChunkSource& source, BalanceRole role, BalanceInput& input);
  Status GoOnWithLap(ChunkSource& source, BalanceInput& input, PagedPlan* plan);
  void EndLap(const BalanceInput& input, PagedPlan* plan);
  BalancePlan AddPage(BalanceInput& input, PagedPlan* plan);

  size_t page_;
  Lap lap_;
  std::map<ServerId, ChunkId> next_on_;  // of servers that are or were draining or overfull
  size_t depth_ = 1;                     // these two as in BalanceInput::Page
  bool levelling_ = false;
};

}  // namespace shoal::meta
