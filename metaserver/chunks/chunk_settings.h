// ChunkSettings: gives listed chunks the number of copies and the policy of the files that have them.
#pragma once

#include "metaserver/chunks/context.h"
#include "metaserver/chunks/records.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Part of an operation: lists a chunk whose files may want something else than it has.
void ListForSettings(View& view, ChunkId chunk);

// A shared chunk has the most copies that any of its files wants, and keeps them while an older snapshot needs them. It
// gets a policy on which its files agree. So it stays listed, in the store, until those snapshots and clones are gone.
// Namespace thread; owner: ChunkService.
class ChunkSettings : ChunkContext {
 public:
  explicit ChunkSettings(const ChunkContext& context) : ChunkContext(context) {}
  // Called often: goes through the list from time to time.
  void Tick();

 private:
  Task<void> Pass();
  Task<Status> SettleAll();
  Task<Status> SettleOne(const ScannedRecord& listed);
  // `backrefs`: of the chunk, as read after the list said `listed_ns`.
  Status Settle(View& view, ChunkId chunk, int64_t listed_ns, const std::vector<ScannedRecord>& backrefs);

  SteadyTime next_pass_{};
};

}  // namespace shoal::meta
