// TrafficMeter: what clients read and write here, by client and by chunk.
#pragma once

#include <mutex>
#include <string>

#include "common/base/busiest.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/rpc/rpc.h"

namespace shoal::pb {
class HeartbeatRequest;
class Traffic;
}  // namespace shoal::pb

namespace shoal {

// Counted between two heartbeats, which tell the metaserver; of the many only the busiest are told apart. A client is
// "NAME on HOST", as it names itself and as it is seen. Owner: Node.
// Any thread.
class TrafficMeter {
 public:
  void CountRead(Connection& client, ChunkId chunk, uint64_t bytes, Duration wait) {
    Count(client, chunk, {1, bytes, 0, 0, Ns(wait)});
  }
  void CountWrite(Connection& client, ChunkId chunk, uint64_t bytes, Duration wait) {
    Count(client, chunk, {0, 0, 1, bytes, Ns(wait)});
  }
  // What was counted since the last time.
  void Take(pb::HeartbeatRequest* into);

 private:
  struct Sums {
    uint64_t reads = 0, read_bytes = 0, writes = 0, written_bytes = 0, wait_ns = 0;
    void Add(const Sums& other);
    void Fill(pb::Traffic* out) const;
  };
  static uint64_t Ns(Duration wait) { return static_cast<uint64_t>(wait.count()); }
  void Count(Connection& client, ChunkId chunk, const Sums& one);

  std::mutex mutex_;  // guards all below
  Sums all_;
  Busiest<std::string, Sums> clients_{32};
  Busiest<ChunkId, Sums> chunks_{32};
};

}  // namespace shoal
