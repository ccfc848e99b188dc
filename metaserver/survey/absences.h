// What it means for chunks that servers are absent, in sums that can be added to and taken from. Pure.
#pragma once

#include <array>
#include <map>

#include "metaserver/placement/redundancy.h"

namespace shoal::meta {

// Chunks by their copies or parts, or the difference of two such counts. A plain value.
struct CopyCounts {
  void Add(const Redundancy& chunk, int sign);
  void Add(const CopyCounts& other);

  std::map<std::array<uint32_t, 3>, int64_t> matrix;  // (needed, wanted, present): chunks
  int64_t missing = 0;                                // copies that have to be made, and can be
  int64_t waiting = 0;                                // chunks that lack copies, and have too few in reach to make one
};

// The servers that are not simply live. A plain value.
struct Absences {
  struct State {
    Presence presence = Presence::kLive;  // never kSuspect, which counts as kDead
    bool suspects = false;                // it is live, and some of its replicas may be old
    bool operator==(const State&) const = default;
    // They differ at most in whether the server is still expected back.
    bool HasReachOf(const State& other) const;
  };
  enum class Effect {
    kNone,
    kShort,
    kDoubtful,  // it may be unavailable or lost
  };

  State Of(ServerId server) const;
  void Set(ServerId server, State state);
  // Whether a replica or part of it is on a server that is not live.
  bool Concerns(const pb::ChunkRecord& record) const;
  // Both take all replicas and parts for good ones.
  Redundancy RedundancyOf(const pb::ChunkRecord& record) const;
  Effect EffectOn(const pb::ChunkRecord& record) const;

  std::map<ServerId, State> servers;
};

// Sums over the chunks that some Absences concern. A plain value.
struct AbsentSums {
  // Counts the chunk (`sign` 1), or takes it away (-1). Returns what it counts as.
  Absences::Effect Add(const Absences& absences, const pb::ChunkRecord& record, int sign);
  void Add(const AbsentSums& other);

  int64_t chunks_short = 0, chunks_doubtful = 0;
  CopyCounts copies;  // against a cluster in which all servers are live
};

}  // namespace shoal::meta
