// KeptChains: a client that makes small files gets the same chain for several in a row.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal::meta {

// Their first writes then travel together (client/write/closed_files.h). How large a file will be nobody knows when it
// gets its chunk, so the client's last new chunk tells: large files are spread as ever, and so are those that are
// written one by one. In memory. Owner: DataOps; namespace thread.
class KeptChains {
 public:
  static constexpr uint32_t kUses = 64;
  static constexpr Duration kTime = 100ms;

  // The session has committed a chunk's first data, and its file has so many bytes.
  void Wrote(SessionId session, uint64_t size, SteadyTime now);
  // The session's kept chain, if it was chosen for the same wish and `can_take` more. Else what `place` chooses.
  using Chain = std::vector<ServerId>;
  Chain Place(SessionId session, uint32_t copies, std::string_view storage_class, SteadyTime now,
              const std::function<bool(const Chain&)>& can_take, const std::function<Chain()>& place);

 private:
  // A plain value.
  struct Kept {
    SteadyTime wrote, chosen;
    std::vector<ServerId> chain;
    std::string storage_class;
    uint32_t uses = 0;
    uint32_t under_way = 0;  // chunks that are placed and not written
  };
  std::unordered_map<SessionId, Kept> kept_;
  SteadyTime pruned_;
};

}  // namespace shoal::meta
