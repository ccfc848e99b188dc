// Computes how absent chunkservers affect the redundancy of chunks, as sums that can be updated chunk by chunk. No I/O.
#pragma once

#include <array>
#include <map>

#include "metaserver/placement/redundancy.h"

namespace shoal::meta {

// Counts of chunks by their number of replicas or erasure-coded parts, or the difference between two such counts.
struct CopyCounts {
  void Add(const Redundancy& chunk, int sign);
  void Add(const CopyCounts& other);

  // Maps {replicas or parts needed to read, number wanted, number that are good} to the number of such chunks.
  std::map<std::array<uint32_t, 3>, int64_t> matrix;
  int64_t missing = 0;  // missing replicas or parts of chunks that are still readable, and so can be repaired
  int64_t waiting = 0;  // chunks that miss replicas or parts, and have too few reachable ones for a repair
};

// The chunkservers that are not live, or that are live but may hold outdated replicas.
struct Absences {
  struct State {
    Presence presence = Presence::kLive;  // a server that is merely silent (kSuspect) is recorded here as kDead
    bool suspects = false;                // the server is live, but some of its replicas may be outdated
    bool operator==(const State&) const = default;
    // Returns true if the states are equal, or differ only in whether the absent server is still expected back.
    bool HasReachOf(const State& other) const;
  };
  enum class Effect {
    kNone,
    kShort,
    kDoubtful,  // the chunk may be unavailable or lost
  };

  State Of(ServerId server) const;
  void Set(ServerId server, State state);
  // Returns true if the chunk has a replica or part on a server that is not live.
  bool Concerns(const pb::ChunkRecord& record) const;
  // RedundancyOf and EffectOn consider only which servers are absent. They assume that no replica or part is damaged.
  Redundancy RedundancyOf(const pb::ChunkRecord& record) const;
  Effect EffectOn(const pb::ChunkRecord& record) const;

  std::map<ServerId, State> servers;
};

// Totals over the chunks that have a replica or part on an absent server.
struct AbsentSums {
  // Adds the chunk to the totals (`sign` 1) or subtracts it (-1). Returns the effect of the absences on the chunk.
  Absences::Effect Add(const Absences& absences, const pb::ChunkRecord& record, int sign);
  void Add(const AbsentSums& other);

  int64_t chunks_short = 0, chunks_doubtful = 0;
  // How the absent servers change the counts of chunks by number of copies, compared with all servers being live.
  CopyCounts copies;
};

}  // namespace shoal::meta
