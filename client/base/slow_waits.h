// SlowWaits: remembers recent slow requests to servers, to explain where the time of a slow call went.
#pragma once

#include <deque>
#include <string>
#include <string_view>

#include "common/base/clock.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Keeps the client's recent slow requests. They are matched to a call by time alone, since one call may wait for the
// requests of another. Owned by RequestSender and used on its loop.
class SlowWaits {
 public:
  // Records a request that has ended, including its retries, if it was slow. `chunkserver` is the server's address, or
  // empty for the metaserver.
  void Note(pb::Method method, std::string_view chunkserver, SteadyTime began, SteadyTime ended = Now());
  // Describes the three longest waits since `began`, at most one per method and server: "1200 ms for READ_CHUNK at
  // chunkserver a:7610, ...".
  std::string Since(SteadyTime began) const;
  // Logs a slow call that has just ended, with the waits during it. Logs at most once in 5 seconds.
  void LogCall(std::string_view call, Duration took);

 private:
  struct Wait {
    std::string what;
    SteadyTime began, ended;
  };
  std::deque<Wait> waits_;  // ordered by end time
  SteadyTime quiet_until_{};
};

}  // namespace shoal::client
