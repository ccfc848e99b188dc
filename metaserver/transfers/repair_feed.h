// RepairFeed: finds the chunks that need a repair in the metadata, as fast as the RepairQueue takes them.
#pragma once

#include <map>
#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/db/scans.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class BadReplicas;

// Pages through the recorded work (WorkRecord), and through the chunks of each server that is gone. It reads both
// again when the queue has had to leave chunks out. What can't be read is tried again.
// Namespace thread; owner: Repairer.
class RepairFeed : ChunkContext {
 public:
  RepairFeed(const ChunkContext& context, BadReplicas& bad) : ChunkContext(context), bad_(bad) {}

  // Reads the work of before a restart, in the background.
  void Start();
  // The server is gone: its chunks are queued until it comes back.
  void Leave(ServerId server);
  // It has died, and is expected back. Those of its chunks that lack a copy anyway move up in the queue.
  void Rerank(ServerId server);
  void Tick();

  // A coded chunk whose work is from before the start, so that its cause may be forgotten. Until Settle.
  bool IsInherited(ChunkId chunk) const { return inherited_.contains(chunk); }
  void Settle(ChunkId chunk) { inherited_.erase(chunk); }

 private:
  struct Absentee {
    bool running = false;  // a pass over its chunks
    bool wanted = false;   // another one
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
  std::map<ServerId, Absentee> absentees_;  // while records may name them
  std::set<ChunkId> inherited_;
  bool refilling_ = false;
  SteadyTime refilled_;
};

}  // namespace shoal::meta
