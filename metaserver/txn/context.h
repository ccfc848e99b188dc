// MetaContext: the parts of one metaserver, for those who work with several of them.
#pragma once

#include <functional>

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/options.h"
#include "metaserver/txn/figures.h"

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
class LockOps;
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
  LockOps* locks = nullptr;
  Mode* mode = nullptr;
  ClientKeys* client_keys = nullptr;
  Backups* backups = nullptr;
  MetadataScrubber* scrubber = nullptr;
  Totals totals{};
  Life life{};
  Stranger stranger{};
  int64_t created_ns = 0;  // of the file system
  uint64_t hash_seed = 0;
  uint32_t hash_bits = 55;      // tests make it small to force collisions
  uint32_t default_copies = 0;  // the root's
  SteadyTime started{};
  std::function<int64_t()> now_ns;  // the wall clock
};

}  // namespace shoal::meta
