// Reaper: frees the chunks of deleted files, in small batches, in the background.
#pragma once

#include <deque>
#include <span>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

class ChunkHooks;

// Deletes the extents of each file that has a ReapRecord (a note that the file was deleted), including records from
// before a restart. Each batch changes a bounded number of keys, and the work resumes after a crash. Errors are logged
// and retried. Owner: Core; namespace thread.
class Reaper final : public Component, public RecordWatcher, CoreContext {
 public:
  Reaper(const CoreContext& context, ChunkHooks& chunks);
  ~Reaper() override;
  void Register() override { applier_.Watch(KeyKind::kReap, this); }
  Task<Status> Start() override;
  // Stops the background work. The next start finds the unfinished deletions in the database.
  Task<void> Stop() override;

  // Waits until no deletions are left, or until Stop is called.
  Task<void> WaitIdle();
  size_t pending() const { return queue_.size(); }

 private:
  void Changed(const RecordChange& change) override;
  Task<void> Work();
  Task<Status> Refill();
  Task<Status> DropSome();
  Task<void> FetchSmall(std::span<const InodeId> inodes);
  Task<Status> DropSmall(std::span<const InodeId> inodes, std::vector<InodeId>* large);
  Task<Status> DropLarge(InodeId inode);

  ChunkHooks& chunks_;
  std::deque<InodeId> queue_;
  bool more_in_store_ = true;  // the database may have ReapRecords that are not in `queue_`
  bool working_ = false;
  bool stop_ = false;
  WaitList wake_, idle_;
  TaskGroup group_;
};

}  // namespace shoal::meta
