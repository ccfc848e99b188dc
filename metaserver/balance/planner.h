// The planner of rebalancing: which replicas move where. Pure: no I/O, no clock; one input and seed, one plan.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "common/base/ids.h"

namespace shoal {

// A server is its place in BalanceInput::servers.
using ServerIndex = uint16_t;
inline constexpr size_t kMaxBalancedServers = 65000;

// What a replica is taken to need on a disk beside its data: the first pages of a file (chunkserver/replica/layout.h).
inline constexpr uint64_t kReplicaHeadBytes = 16 << 10;
// For the fill, a replica goes at most so many servers beyond its copyset (Copysets::Beside).
inline constexpr size_t kMostCopysetDepth = 16;
constexpr bool IsWidest(size_t depth, size_t servers) { return depth >= kMostCopysetDepth || 2 * depth >= servers; }
// Levelling that takes several pages goes on down to this part of the threshold.
inline constexpr double kLevelled = 0.95;

// Equal numbers are equal labels. 0: a server without one, or a chunk that may be anywhere.
using ClassIndex = uint16_t;

// What a chunk's form and policy ask of its places. A plain value.
struct ChunkWish {
  ClassIndex storage_class = 0;
  uint8_t per_rack = 1;    // more add nothing to its safety
  bool coded : 1 = false;  // its "replicas" are parts
  // The policies' sweep will give it another form, in its class. Of a coded one: its shape no longer fits.
  bool converts : 1 = false;
};

// Where the replicas of millions of chunks are: 20 bytes for each chunk and 2 for each replica.
// A plain value; one thread at a time.
class ChunkTable {
 public:
  ChunkTable() { first_.push_back(0); }
  void Reserve(size_t chunks, size_t replicas);
  // `bytes`: what a replica takes on a disk.
  void Add(ChunkId chunk, uint32_t bytes, std::span<const ServerIndex> replicas, ChunkWish wish = {});

  size_t size() const { return ids_.size(); }
  ChunkId id(size_t i) const { return ChunkId(ids_[i]); }
  uint32_t bytes(size_t i) const { return bytes_[i]; }
  ChunkWish wish(size_t i) const { return wishes_[i]; }
  std::span<ServerIndex> replicas(size_t i) { return {replicas_.data() + first_[i], first_[i + 1] - first_[i]}; }
  std::span<const ServerIndex> replicas(size_t i) const {
    return {replicas_.data() + first_[i], first_[i + 1] - first_[i]};
  }

 private:
  std::vector<uint64_t> ids_;
  std::vector<uint32_t> bytes_;
  std::vector<ChunkWish> wishes_;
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
  ClassIndex storage_class = 0;
  uint64_t fixed = 0;  // of `used`: what others have filled, and no move frees
  uint64_t replicas = 0;
};

// What a plan is made of. The table is used up: it shows the places after the plan.
struct BalanceInput {
  // The table has only some of the chunks: others may suit better.
  struct Page {
    size_t depth = 1;        // at which moves for the fill are sought; without it, as deep as is needed
    bool levelling = false;  // earlier pages had such moves
  };

  std::vector<BalanceServer> servers;
  ChunkTable chunks;
  double threshold = 0.02;  // how far from the mean a server's fill may be
  uint64_t seed = 1;
  bool class_moves = true;
  std::optional<Page> page;
};

enum class MoveReason : uint8_t { kDrain, kSpread, kClass, kFill };

// One replica goes from one server to another. A plain value.
struct PlannedMove {
  ChunkId chunk;
  uint32_t bytes = 0;
  ServerIndex from = 0, to = 0;
  MoveReason reason = MoveReason::kFill;
  bool part = false;
};

// A plan: moves in the order in which they are best made. Those of one chunk must be made one after the other.
struct BalancePlan {
  std::vector<PlannedMove> moves;
  std::vector<uint64_t> used_after;  // by server
  uint64_t bytes = 0;
  uint64_t least_bytes = 0;  // that any plan must move for fill, drains and classes (chunks taken as sand)
  double mean = 0;           // the fill that servers should have, over all classes
  std::vector<double> class_means;
  double spread_before = 0, spread_after = 0;  // how far the farthest server is from that of its class
  uint64_t stuck = 0;                          // replicas on draining servers that no other server can take
  uint64_t to_convert = 0;                     // not among them: parts that leave when their chunk gets another form
  uint64_t misplaced = 0;                      // chunks whose spread could be better and stays so
};

// Makes the plan with the fewest bytes after which
//  - draining servers are empty, as far as others can take what they have,
//  - chunks that were on fewer racks (or hosts) than they could are not,
//  - replicas are in the class that they want, where it has room,
//  - every open server's fill is within the threshold of its class's mean, as far as the sizes of chunks allow.
// No move puts a second replica on a server or a second part on a host, fills a server up, or leaves a chunk with a
// worse Spread than before (but replicas, where a draining server is the last of its rack). What is within the
// threshold stays: a plan made right after a plan was carried out is empty. Replicas go to their
// neighbours in a copyset, and further only where the fill leaves no other way.
BalancePlan PlanBalance(BalanceInput& input);

}  // namespace shoal
