// SlowWaits: for whom a client has lately waited long, to say where the time of a slow call went.
#pragma once

#include <deque>
#include <string>
#include <string_view>

#include "common/base/clock.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Waits are matched to calls by their times alone, as one call may wait for the requests of another. Owner:
// RequestSender; lives on its loop. No errors.
class SlowWaits {
 public:
  // A request has ended, with all its attempts. `chunkserver`: its address; empty: the metaserver.
  void Note(pb::Method method, std::string_view chunkserver, SteadyTime began, SteadyTime ended = Now());
  // The longest waits since then, one for each method and server: "1200 ms for READ_CHUNK at chunkserver a:7601, ...".
  std::string Since(SteadyTime began) const;
  // Logs a call that has just ended, with the waits during it; at most one in a while.
  void LogCall(std::string_view call, Duration took);

 private:
  struct Wait {
    std::string what;
    SteadyTime began, ended;
  };
  std::deque<Wait> waits_;  // in the order of their ends
  SteadyTime quiet_until_{};
};

}  // namespace shoal::client
