// Recaller: puts a retired replica or part (removed from its chunk, but not yet deleted) back when the chunk needs it.
#pragma once

#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class BadReplicas;
class PartRepairer;
class Recovery;

// Undoes the removal of a replica or erasure-coded part from its chunk, if the chunk needs it again and it is not yet
// deleted. Keeps no queue: the DropSender, which scans pending deletions, calls Start on each scan for as long as the
// chunk needs that copy. Namespace thread; owner: ChunkService.
class Recaller : ChunkContext {
 public:
  Recaller(const ChunkContext& context, Recovery& recovery, PartRepairer& parts, BadReplicas& bad)
      : ChunkContext(context), recovery_(recovery), parts_(parts), bad_(bad) {}

  bool busy() const;
  bool Running(InstanceId instance) const { return running_.contains(instance); }
  // Starts putting `instance` back into its chunk, in the background, unless that is already under way. Requires
  // !busy().
  void Start(ChunkId chunk, InstanceId instance, bool is_part);

 private:
  Task<void> Run(ChunkId chunk, InstanceId instance, bool is_part);

  Recovery& recovery_;
  PartRepairer& parts_;
  BadReplicas& bad_;
  std::set<InstanceId> running_;
};

// Records that `instance`, a replica or part that awaits deletion, has been examined for reuse by its chunk. It is then
// not examined again until its server next reports it, unless it is up to date and the chunk is unreadable without it.
// Runs inside a metadata operation.
Status MarkExamined(View& view, ChunkId chunk, InstanceId instance);

}  // namespace shoal::meta
