// ChunkSettings: updates the replica count and storage policy of queued chunks to match their files.
#pragma once

#include "metaserver/chunks/context.h"
#include "metaserver/chunks/records.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Queues a chunk whose replica count or policy may differ from what its files want. Call inside a metadata operation.
void ListForSettings(View& view, ChunkId chunk);

// Applies the files' settings to queued chunks. A shared chunk gets the highest replica count of its files, and the
// count is not lowered while an older snapshot needs it. Its policy changes only if its files agree. So a chunk stays
// in the persistent queue until the conflicting snapshots and clones are gone. Namespace thread; owner: ChunkService.
class ChunkSettings : ChunkContext {
 public:
  explicit ChunkSettings(const ChunkContext& context) : ChunkContext(context) {}
  // Starts a pass over the queued chunks if one is due. Call often.
  void Tick();

 private:
  Task<void> Pass();
  Task<Status> SettleAll();
  Task<Status> SettleOne(const ScannedRecord& listed);
  // Applies the files' settings to `chunk`. `backrefs` names the files that share it, and was read after its queue
  // entry, stamped `listed_ns`. Does nothing if the chunk was queued again since.
  Status Settle(View& view, ChunkId chunk, int64_t listed_ns, const std::vector<ScannedRecord>& backrefs);

  SteadyTime next_pass_{};
};

}  // namespace shoal::meta
