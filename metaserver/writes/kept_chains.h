// KeptChains: gives a client that creates many small files the same chain of chunkservers for several files in a row.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal::meta {

// Reuses a chain of chunkservers for a client's consecutive small files, so that the client can batch their first
// writes (client/write/closed_files.h). A file's size is unknown when its chunk is placed, so the client's previous new
// file serves as the prediction. Large files, and files that are written one at a time, are placed as usual. In memory
// only. Owner: DataOps; namespace thread.
class KeptChains {
 public:
  static constexpr uint32_t kUses = 64;
  static constexpr Duration kTime = 100ms;

  // Notes that `session` has committed the first data of a new chunk, in a file that now has `size` bytes.
  void Wrote(SessionId session, uint64_t size, SteadyTime now);
  // Place returns the servers for a new chunk. It reuses the servers of the session's previous chunk if all of these
  // hold, and otherwise calls `place`:
  // - within kTime, they were chosen and the session has committed a small file;
  // - they were used fewer than kUses times, and the first write of an earlier chunk is not committed yet;
  // - `copies` and `storage_class` match, and `can_take` accepts them.
  using Chain = std::vector<ServerId>;
  Chain Place(SessionId session, uint32_t copies, std::string_view storage_class, SteadyTime now,
              const std::function<bool(const Chain&)>& can_take, const std::function<Chain()>& place);

 private:
  // The chain last chosen for one session, and how it has been used.
  struct Kept {
    SteadyTime wrote, chosen;
    std::vector<ServerId> chain;
    std::string storage_class;
    uint32_t uses = 0;
    uint32_t under_way = 0;  // chunks that were placed, but whose first write is not committed yet
  };
  std::unordered_map<SessionId, Kept> kept_;
  SteadyTime pruned_;
};

}  // namespace shoal::meta
