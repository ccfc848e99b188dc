// RepairFeed: scans the metadata for chunks that need repair, and adds them to the RepairQueue as it has room.
#pragma once

#include <map>
#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/db/scans.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class BadReplicas;

// Fills the repair queue from two scans: the stored repair records (WorkRecord), and the chunks of each server that is
// no longer expected back. Repeats both scans if the queue has overflowed. Retries failed reads. Namespace thread;
// owner: Repairer.
class RepairFeed : ChunkContext {
 public:
  RepairFeed(const ChunkContext& context, BadReplicas& bad) : ChunkContext(context), bad_(bad) {}

  // Starts queueing, in the background, the repairs that were recorded before the metaserver started.
  void Start();
  // Starts queueing repairs for the chunks of a server that is no longer expected back. Stops if the server returns.
  void Leave(ServerId server);
  // Call when `server` is down but still expected back. Raises the repair priority of its chunks that also lack a copy
  // on another server.
  void Rerank(ServerId server);
  void Tick();

  // Returns true for an erasure-coded chunk whose repair was recorded before the metaserver started. The restart may
  // have lost track of which part is bad, so the repair must first search for that part, and then call Settle.
  bool IsInherited(ChunkId chunk) const { return inherited_.contains(chunk); }
  void Settle(ChunkId chunk) { inherited_.erase(chunk); }

 private:
  struct Absentee {
    bool running = false;  // a scan of the server's chunks is running
    bool wanted = false;   // a further scan has been requested
  };
  bool HasRoom(bool weak_only) const;
  Task<void> ReadWork(bool first);
  Task<void> Inherit(const Pages::Records* work);
  Task<void> Refill();
  Task<void> ReadServer(ServerId server);
  Task<void> ReadWeakened(ServerId server);
  Task<bool> ReadChunksOf(ServerId server, bool weak_only);
  Status Queue(View& view, const Pages::Records& by_server, bool weak_only);

  BadReplicas& bad_;
  // Servers that are no longer expected back, but that may still be listed in chunk records.
  std::map<ServerId, Absentee> absentees_;
  std::set<ChunkId> inherited_;
  bool refilling_ = false;
  SteadyTime refilled_;
};

}  // namespace shoal::meta
