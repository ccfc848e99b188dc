// KeptChains: a client that makes small files gets the same chain for several in a row.
#pragma once

#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "metaserver/placement/placement.h"

namespace shoal::meta {

// Their first writes then travel together (client/write/closed_files.h). How large a file will be nobody knows when it
// gets its chunk, so the client's last new chunk tells: large files are spread as ever, and so are those that are
// written one by one. In memory. Owner: DataOps; namespace thread.
class KeptChains {
 public:
  static constexpr uint32_t kUses = 32;
  static constexpr Duration kTime = 50ms;

  // The session has committed a chunk's first data, and its file has so many bytes.
  void Wrote(SessionId session, uint64_t size, SteadyTime now);
  // As PlaceReplicas. A kept chain counts only while that could have chosen all its servers.
  std::vector<ServerId> Place(SessionId session, const std::vector<PlacementCandidate>& candidates, uint32_t copies,
                              SteadyTime now, std::mt19937_64& rng);

 private:
  // A plain value.
  struct Kept {
    SteadyTime wrote, chosen;
    std::vector<ServerId> chain;
    std::vector<ServerId> of_other_class;  // the candidates that were, when it was chosen
    uint32_t uses = 0;
    uint32_t under_way = 0;  // chunks that are placed and not written
  };
  std::unordered_map<SessionId, Kept> kept_;
  SteadyTime pruned_;
};

}  // namespace shoal::meta
