// MetaContext: the parts of one metaserver, for those who work with several of them.
#pragma once

#include <functional>

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/options.h"

namespace shoal::meta {

class Backups;
class BusyTable;
class ChunkHooks;
class ClientKeys;
class Commit;
class Driver;
class HandIn;
class IdAllocator;
class Leases;
class Journal;
class MetadataScrubber;
class Mode;
class Primacy;
class Reaper;
class Sessions;
class Store;
class Top;

// References to the parts of one metaserver; all of them live on the namespace thread `loop`, and as long as the
// MetaServer (or a test's harness) that owns this. The pointers are set before anything is served, in this order.
struct MetaContext {
  EventLoop& loop;
  const MetaServerOptions& options;
  Metrics& metrics;
  RpcContext& rpc;             // cluster uuid, incarnation
  Dispatcher& dispatcher;      // methods that do not go through the driver (raw requests)
  Primacy* primacy = nullptr;  // null: there are no standbys
  Journal* journal = nullptr;  // events and decisions: note what an operator may ask about
  Top* top = nullptr;          // who does what at this moment
  Commit* commit = nullptr;
  Store* store = nullptr;
  IdAllocator* ids = nullptr;
  BusyTable* busy = nullptr;
  Driver* driver = nullptr;
  Sessions* sessions = nullptr;
  ChunkHooks* chunks = nullptr;
  Reaper* reaper = nullptr;
  HandIn* hand_in = nullptr;
  Leases* leases = nullptr;
  Mode* mode = nullptr;
  ClientKeys* client_keys = nullptr;
  Backups* backups = nullptr;
  MetadataScrubber* scrubber = nullptr;
  // What stands in the CommitRecord, as of the last submitted batch.
  struct Totals {
    int64_t inodes = 0;
    int64_t file_bytes = 0;
    int64_t chunks = 0;
  } totals;
  // Of the LifeRecord: what was given under a lower incarnation than the last restore's is not of this history.
  struct Life {
    uint32_t restored_incarnation = 0;  // 0: never restored
    int64_t restored_ns = 0;
    uint64_t id = 0;
    bool reconciled = true;
  } life;
  // The last server of another cluster that has come with this cluster's key, and for how long health tells of it.
  struct Stranger {
    std::string text;
    SteadyTime until{};
  } stranger{};
  int64_t created_ns = 0;  // of the file system
  uint64_t hash_seed = 0;
  uint32_t hash_bits = 55;      // tests make it small to force collisions
  uint32_t default_copies = 0;  // the root's
  SteadyTime started{};
  std::function<int64_t()> now_ns;  // the wall clock
};

}  // namespace shoal::meta
