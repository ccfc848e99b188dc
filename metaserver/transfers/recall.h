// Recaller: brings a retired replica or part back into a chunk that needs it.
#pragma once

#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class BadReplicas;
class PartRepairer;
class Recovery;

// A replica is recalled by a recovery, a part by the PartRepairer. It keeps no queue: the DropSender asks again in each
// pass, for as long as DecideRetention says so. Namespace thread; owner: ChunkService.
class Recaller : ChunkContext {
 public:
  Recaller(const ChunkContext& context, Recovery& recovery, PartRepairer& parts, BadReplicas& bad)
      : ChunkContext(context), recovery_(recovery), parts_(parts), bad_(bad) {}

  bool busy() const;
  bool Running(InstanceId instance) const { return running_.contains(instance); }
  // In the background; not while it is busy. Does nothing if that piece is being recalled.
  void Start(ChunkId chunk, InstanceId instance, bool is_part);

 private:
  Task<void> Run(ChunkId chunk, InstanceId instance, bool is_part);

  Recovery& recovery_;
  PartRepairer& parts_;
  BadReplicas& bad_;
  std::set<InstanceId> running_;
};

// Part of an operation: the retired piece was tried, or is of no use, until its server reports it anew.
Status MarkExamined(View& view, ChunkId chunk, InstanceId instance);

}  // namespace shoal::meta
