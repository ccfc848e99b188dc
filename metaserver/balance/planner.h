// The planner of rebalancing: which replicas move where. Pure: no I/O, no clock; one input and seed, one plan.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "common/base/ids.h"

namespace shoal {

// A server is its place in BalanceInput::servers.
using ServerIndex = uint16_t;
inline constexpr size_t kMaxBalancedServers = 65000;

// Where the replicas of millions of chunks are: 16 bytes for each chunk and 2 for each replica.
// A plain value; one thread at a time.
class ChunkTable {
 public:
  ChunkTable() { first_.push_back(0); }
  void Reserve(size_t chunks, size_t replicas);
  // `bytes`: what a replica takes on a disk.
  void Add(ChunkId chunk, uint32_t bytes, std::span<const ServerIndex> replicas);

  size_t size() const { return ids_.size(); }
  ChunkId id(size_t i) const { return ChunkId(ids_[i]); }
  uint32_t bytes(size_t i) const { return bytes_[i]; }
  std::span<ServerIndex> replicas(size_t i) { return {replicas_.data() + first_[i], first_[i + 1] - first_[i]}; }
  std::span<const ServerIndex> replicas(size_t i) const {
    return {replicas_.data() + first_[i], first_[i + 1] - first_[i]};
  }

 private:
  std::vector<uint64_t> ids_;
  std::vector<uint32_t> bytes_;
  std::vector<uint32_t> first_;  // of its replicas; one more than chunks
  std::vector<ServerIndex> replicas_;
};

enum class BalanceRole : uint8_t {
  kOpen,      // gives and takes
  kDraining,  // gives everything, takes nothing
  kClosed,    // away, sick, in maintenance: nothing moves from or to it
};

// A server as the planner sees it. A plain value.
struct BalanceServer {
  ServerId id;
  uint16_t rack = 0, host = 0;  // equal numbers are equal labels
  BalanceRole role = BalanceRole::kOpen;
  uint64_t capacity = 0;  // bytes
  uint64_t used = 0;
  uint64_t room = 0;  // bytes that it can still take
};

// What a plan is made of. The table is used up: it shows the places after the plan.
struct BalanceInput {
  std::vector<BalanceServer> servers;
  ChunkTable chunks;
  double threshold = 0.02;  // how far from the mean a server's fill may be
  uint64_t seed = 1;
};

enum class MoveReason : uint8_t { kDrain, kSpread, kFill };

// One replica goes from one server to another. A plain value.
struct PlannedMove {
  ChunkId chunk;
  uint32_t bytes = 0;
  ServerIndex from = 0, to = 0;
  MoveReason reason = MoveReason::kFill;
};

// A plan: moves in the order in which they are best made. Those of one chunk must be made one after the other.
struct BalancePlan {
  std::vector<PlannedMove> moves;
  std::vector<uint64_t> used_after;  // by server
  uint64_t bytes = 0;
  uint64_t least_bytes = 0;  // that any plan must move for the fill and for draining (chunks taken as sand)
  double mean = 0;           // the fill that servers should have
  double spread_before = 0, spread_after = 0;  // how far the farthest server is from that
  uint64_t stuck = 0;                          // replicas on draining servers that no other server can take
  uint64_t stuck_bytes = 0;
  uint64_t misplaced = 0;  // chunks whose spread could be better and stays so
};

// Makes the plan with the fewest bytes after which
//  - draining servers are empty, as far as others can take what they have,
//  - chunks that were on fewer racks (or hosts) than they could are not,
//  - every open server's fill is within the threshold of the mean, as far as the sizes of chunks and the next rule
//  allow.
// No move puts a second replica on a server, fills a server up, or leaves a chunk on fewer racks or hosts than before
// (but where a draining server is the last of its rack). What is within the threshold stays: a plan made right after
// a plan was carried out is empty.
BalancePlan PlanBalance(BalanceInput& input);

}  // namespace shoal
