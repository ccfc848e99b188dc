// Drains: what is left on servers and data directories that are being drained, and what keeps it there.
#pragma once

#include <map>
#include <string>

#include "common/proto/balance.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

// A directory that works is empty when its server says so. A failed one can neither delete nor always count its
// replicas: it is empty when no chunk depends on a failed directory of its server. Namespace thread; owner: Mover.
// Nothing here is durable.
class Drains : ChunkContext {
 public:
  explicit Drains(const ChunkContext& context) : ChunkContext(context) {}

  // Why a replica of that server could not be moved just now, and what to do. A minor one hides no other.
  void NoteObstacle(ServerId server, std::string text, bool minor = false);
  // Of a server that has no current replica left: whether its former ones are needed.
  Task<bool> IsStillNeeded(ServerId server);
  // About once a second.
  Task<void> LookAtFailed();
  // An obstacle is told when it has lasted, and nothing has left meanwhile.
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
  std::map<ServerId, uint64_t> dependents_;  // chunks that depend on failed directories; absent: not known
};

}  // namespace shoal::meta
