// Drains: what is left on servers and data directories that are being drained, and what keeps it there.
#pragma once

#include <map>
#include <string>

#include "common/proto/balance.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

// Tracks the progress of drains. A working data directory is empty when its server reports so. A failed one can't
// delete its replicas and may be unable to count them, so it counts as empty when no chunk depends on a failed
// directory of that server. Namespace thread; owner: Mover. Nothing here is durable.
class Drains : ChunkContext {
 public:
  explicit Drains(const ChunkContext& context) : ChunkContext(context) {}

  // Records `text`, which tells the operator why a replica could not be moved off `server` and what to do. A `minor`
  // obstacle does not replace a recent major one.
  void NoteObstacle(ServerId server, std::string text, bool minor = false);
  // For a server with no current replicas left, returns whether some chunk still needs one of its former replicas.
  // Returns true on an error.
  Task<bool> IsStillNeeded(ServerId server);
  // Counts the chunks that depend on failed directories that are being drained. Call about once a second.
  Task<void> LookAtFailed();
  // Returns what blocks the drain of `server`, or "". Unless `at_once` is set, an obstacle is returned only after it
  // has persisted for 30 s without progress.
  std::string ObstacleOf(ServerId server, bool at_once = false) const;
  void Fill(const ServerEntry& server, pb::BalancedServer* out) const;

 private:
  struct Obstacle {
    std::string text;
    uint64_t left = 0;
    SteadyTime since{}, last{}, last_major{};
  };
  uint64_t LeftOn(const ServerEntry& server, const DiskState& disk) const;

  std::map<ServerId, Obstacle> obstacles_;
  // Per server, the number of chunks that depend on its failed data directories. No entry means unknown.
  std::map<ServerId, uint64_t> dependents_;
};

}  // namespace shoal::meta
