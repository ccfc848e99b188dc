// Node: what the parts of one chunkserver share.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <unordered_map>

#include "chunkserver/ops/head_load.h"
#include "chunkserver/ops/pass_control.h"
#include "chunkserver/ops/traffic.h"
#include "chunkserver/store/backup_store.h"
#include "chunkserver/store/metrics.h"
#include "chunkserver/store/store.h"
#include "common/base/ids.h"
#include "common/cluster/unreached.h"
#include "common/rpc/rpc.h"

namespace shoal {

// The heartbeat lease of a server. It counts on CLOCK_BOOTTIME, which goes on while the machine sleeps, from when the
// renewal was sent. Any thread.
class ServerLease {
 public:
  static int64_t NowNs();
  void RenewedAt(int64_t sent_ns, uint64_t lease_ms) {
    end_ns_.store(sent_ns + static_cast<int64_t>(lease_ms) * 1'000'000);
  }
  void End() { end_ns_.store(0); }
  bool valid() const { return NowNs() < end_ns_.load(std::memory_order_relaxed); }
  // kLeaseLapsed, counted.
  Status Check(ChunkMetrics& metrics) const;

 private:
  std::atomic<int64_t> end_ns_{0};
};

// Which write grants may still make a replica: those with a number above the floor. A recovery that finds no replica of
// a chunk raises the floor of that chunk to its own number. A registration of a new process, which does not know of
// recoveries before it, raises that of all. Bytes granted earlier must not turn up where the record says that there are
// none. Any thread.
class CreateFloor {
 public:
  static constexpr size_t kMaxChunks = 10000;  // with a floor of their own; then the median becomes that of all

  void RaiseAll(uint64_t lease);
  void Raise(ChunkId chunk, uint64_t lease);
  bool Allows(ChunkId chunk, uint64_t lease) const;

 private:
  mutable std::mutex mutex_;
  uint64_t all_ = 0;
  std::unordered_map<ChunkId, uint64_t> chunks_;
};

// Shared by the loops of a server; outlives them. Any thread.
struct Node {
  Node(Metrics& m, const ClusterKey& key, std::string name);

  ChunkMetrics metrics;
  TrafficMeter traffic;
  RpcContext network;  // of what connects to this server and of its connections to other chunkservers
  RpcContext control;  // of its connection to the metaserver
  PassControl passes{network};
  ServerLease lease;
  CreateFloor create_floor;
  Unreached unreached;  // other chunkservers
  std::unique_ptr<ReplicaStore> store;
  std::unique_ptr<BackupStore> backups;  // on its disks
  std::atomic<int64_t> requests{0};      // in work
  HeadLoad head_load;
  std::atomic<uint64_t> last_order{0};
  std::atomic<uint32_t> server{0};             // its number, once it has registered
  Duration clean_after{}, write_back_after{};  // see ChunkServerOptions
};

}  // namespace shoal
