// KernelPages: invalidates ("drops") pages of a file in the kernel's page cache.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;

// Drops pages from the kernel's page cache. The kernel writes a dirty page back before it drops it, and waits for any
// page that a FUSE request has locked. So the drops run on the Notifier's threads, while the event loop answers those
// requests. The caller must keep the KernelFile alive meanwhile.
//
// Owned by MountFs, and used on the mount's event loop. No function fails: if the kernel does not know an inode, it has
// nothing cached of it.
class KernelPages {
 public:
  explicit KernelPages(MountFs& fs);

  // Invalidates the file's cached pages and attributes, as when its lease is recalled. Waits until the kernel's dirty
  // pages have been written to the mount. If a truncation holds them back for too long, declares them lost instead
  // (PendingInvalidations::LosePages). Pages that end at or before the offset `from` stay cached. Returns false if the
  // kernel has not yet processed the lookup that creates its inode; the caller must then try again.
  Task<bool> DropAll(KernelFile& file, uint64_t from = 0);
  // Drops the cached pages of `range`. Requires that no write(2) has any of them locked.
  Task<void> DropRange(KernelFile& file, Extent range);
  // Drops all pages of the file while a write(2) to `range` is still unanswered. That write may have its last page
  // locked, so this waits only briefly for that page.
  Task<void> DropAround(KernelFile& file, Extent range);

  // Call these before and after handling a write-back of dirty pages by the kernel, so that AwaitWriteBacks can wait
  // for it. EndWriteBack takes the number that BeginWriteBack has returned.
  static uint64_t BeginWriteBack(KernelFile& file);
  void EndWriteBack(KernelFile& file, uint64_t number);
  // Waits until the write-backs that began before this call have ended.
  Task<void> AwaitWriteBacks(const KernelFile& file);
  // Waits until the mount has read from /dev/fuse the write-back requests that the kernel has queued so far.
  Task<void> AwaitQueued(const KernelFile& file);

 private:
  Task<bool> AwaitTruncation(const KernelFile& file, Notifications blocked);
  Task<void> AwaitDirtyPages(const KernelFile& file);
  std::vector<int64_t> PagesOfWaitingWrites(InodeId file) const;
  // Starts to drop the page with the index `page`, or, if that is not given, all pages from the index `first` on.
  NotificationPtr BeginDrop(KernelFile& file, std::optional<int64_t> page, int64_t first = 0);
  // Starts to invalidate all pages from the index `first` on. Each of `pages` may be locked, and so gets a notification
  // of its own, which is appended to `locked`. `calls` is set to the notifications for the ranges around those pages,
  // and around `reads`, which are left out.
  void BeginAround(KernelFile& file, const std::vector<int64_t>& pages, Notifications* calls, Notifications* locked,
                   int64_t first = 0, std::vector<Extent> reads = {});

  MountFs& fs_;
  WaitList written_back_;
};

}  // namespace shoal::fuse
