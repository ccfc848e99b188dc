// KernelPages: makes the kernel drop pages of a file.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;

// The kernel writes a dirty page back before it drops it, and waits for a page that a request has locked. So the drops
// run on the Notifier's threads, while the loop answers those requests. The caller keeps the KernelFile meanwhile.
//
// Owner: MountFs; on the mount's loop. No errors: what the kernel does not know it has not cached.
class KernelPages {
 public:
  explicit KernelPages(MountFs& fs);

  // For a recall: drops all pages and the attributes, and waits until the engine has what was stored into the pages.
  // False: the kernel was told of the file and does not know it yet, so there was nothing to drop.
  // With `from`, the pages that end at or before that offset stay.
  Task<bool> DropAll(KernelFile& file, uint64_t from = 0);
  // Drops the pages of a range that no write(2) has locked.
  Task<void> DropRange(KernelFile& file, Extent range);
  // Drops all pages before the answer to a write(2) of that range, which may have its last page locked.
  Task<void> DropAround(KernelFile& file, Extent range);

  // Around the engine's work on pages that the kernel writes back.
  static uint64_t BeginWriteBack(KernelFile& file);
  void EndWriteBack(KernelFile& file, uint64_t number);
  // Waits for the write-backs that have begun until now.
  Task<void> AwaitWriteBacks(const KernelFile& file);
  // Waits until the mount has read those that the kernel has queued.
  Task<void> AwaitQueued(const KernelFile& file);

 private:
  std::vector<int64_t> PagesOfWaitingWrites(InodeId file) const;
  // Of one page, or of all from `first` on.
  NotificationPtr BeginDrop(KernelFile& file, std::optional<int64_t> page, int64_t first = 0);
  // Drops of each of the `pages` are added to `locked`. `calls` becomes the drops of the ranges between them, from the
  // page `first` on.
  void BeginAround(KernelFile& file, const std::vector<int64_t>& pages, Notifications* calls, Notifications* locked,
                   int64_t first = 0);

  MountFs& fs_;
  WaitList written_back_;
};

}  // namespace shoal::fuse
