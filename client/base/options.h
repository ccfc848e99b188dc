// ClientOptions: the settings with which an Engine starts.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/base/limits.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

class Journal;

// How to reach a cluster, and which resources the client may use. The defaults suit a mount.
struct ClientOptions {
  std::vector<Address> meta;  // metaservers, tried in turn
  ClusterKey key;
  std::string name = "client";       // shown by `shoal status`: "mount:/mnt/x"
  std::string subdir;                // the engine's root: a directory of the file system ("" or "/": its root)
  Duration timeout = kMountTimeout;  // how long an operation waits for an absent metaserver or chunkservers
  bool open_session = true;          // false: only for ClusterStatus, ListServers, StatPath, Fsck and Scrub
  size_t write_memory = 64 << 20;    // limit on all unacknowledged write bytes; writers wait above it
  size_t gather_bytes = kMaxIo;      // a chunk's buffered writes are sent once they reach this size
  Duration gather_age = 1s;          // buffered writes are sent once they are this old
  bool flush_on_close = false;       // if true, CloseNow refuses a file that has unwritten data
  // Bytes fetched ahead of a sequential reader; 0 disables that. A value up to kSmallFileBytes enables read-ahead only
  // for small files (FilePrefetcher) and for series of small reads.
  size_t read_ahead = 4 << 20;
  // How long a read may receive no bytes before it is also sent to another replica (hedge_after), and before the first
  // attempt is abandoned (read_try). A slow connection that still delivers bytes does not time out.
  Duration hedge_after = 400ms;
  Duration read_try = 1500ms;
  // How long to wait for the answer to a write, from its arrival at the chunkserver, before asking the metaserver to
  // recover the chunk.
  Duration write_try = 2s;
  Duration avoid_server = 5s;  // a server that failed is not the first choice for this long
  // Once an operation that was reported to the program as done (client/cache/early.h) has been unanswered for this
  // long, further operations wait for the metaserver, since it may be down. Ignored if the round trip to the metaserver
  // is long.
  Duration early_patience = 20ms;
  std::string cluster{};  // the required cluster's UUID; empty: stay with the first cluster that answers
  // Number of threads, counting the event loop and those that process the data of large reads and writes; 0: chosen
  // from the number of processors.
  uint32_t threads = 0;
  static constexpr uint32_t kMaxThreads = 64;
  // A mount's shared memory, from which another process can take over. Null if there is no takeover.
  std::shared_ptr<Journal> journal{};
  std::string cache{};      // the directory of a DiskCache; empty: none
  uint64_t cache_size = 0;  // bytes that the cache may use in that directory
  static constexpr uint64_t kMinCacheSize = 16 << 20;
};

}  // namespace shoal::client
