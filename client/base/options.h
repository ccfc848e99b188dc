// ClientOptions: what an Engine is told at its start.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/base/limits.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

class Journal;

// How to reach a cluster and what the client may use. A plain value; the defaults suit a mount.
struct ClientOptions {
  std::vector<Address> meta;  // metaservers, tried in turn
  ClusterKey key;
  std::string name = "client";       // shown by `shoal status`: "mount:/mnt/x"
  std::string subdir;                // the engine's root: a directory of the file system ("" or "/": its root)
  Duration timeout = kMountTimeout;  // how long an operation waits for an absent metaserver or chunkservers
  bool open_session = true;          // false: only ClusterStatus, ListServers, StatPath, Fsck and Scrub are used
  size_t write_memory = 64 << 20;    // bytes gathered and not yet acknowledged, of all files; writers wait above
  size_t gather_bytes = kMaxIo;      // a chunk with that much gathered is written out
  Duration gather_age = 1s;          // gathered data is written out when it is that old
  bool flush_on_close = false;       // CloseNow: only when there is nothing to do
  // Bytes fetched ahead of a sequential reader. Up to kSmallFileBytes: only for small files (FilePrefetcher) and
  // runs of small reads; 0: nothing.
  size_t read_ahead = 4 << 20;
  // How long nothing may come before a read is sent to another replica too, and before the first is given up. A slow
  // connection on which bytes arrive is not dead.
  Duration hedge_after = 400ms;
  Duration read_try = 1500ms;
  Duration write_try = 2s;     // without an answer, from when a write has arrived; then the metaserver looks into it
  Duration avoid_server = 5s;  // a server that failed is not the first choice for so long
  // With the answer to the oldest early operation (client/cache/early.h): nobody may be there to give one. Not used far
  // from the metaserver.
  Duration early_patience = 20ms;
  std::string cluster{};  // the UUID of the only one that will do; empty: the first that answers, from then on
  // The loop and those that work on the bytes of large reads and writes; 0: by the processors.
  uint32_t threads = 0;
  static constexpr uint32_t kMaxThreads = 64;
  std::shared_ptr<Journal> journal{};  // of a mount; null: no other process can succeed this one
  std::string cache{};                 // the directory of a DiskCache; empty: none
  uint64_t cache_size = 0;             // bytes that it may take there
  static constexpr uint64_t kMinCacheSize = 16 << 20;
};

}  // namespace shoal::client
