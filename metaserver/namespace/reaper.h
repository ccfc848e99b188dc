// Reaper: drops the extents of files that are gone, in small batches, in the background.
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

// Works off the ReapRecords, those of before a restart first. Every batch changes a bounded number of keys; a crash
// between two goes on with the next. Owner: Core; namespace thread. Errors are logged, and tried again.
class Reaper final : public Component, public RecordWatcher, CoreContext {
 public:
  Reaper(const CoreContext& context, ChunkHooks& chunks);
  ~Reaper() override;
  void Register() override { applier_.Watch(KeyKind::kReap, this); }
  Task<Status> Start() override;
  // Ends it; what is not done yet is found again at the next start.
  Task<void> Stop() override;

  // Ends when nothing is left to do.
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
  bool more_in_store_ = true;  // records that are not in the queue
  bool working_ = false;
  bool stop_ = false;
  WaitList wake_, idle_;
  TaskGroup group_;
};

}  // namespace shoal::meta
