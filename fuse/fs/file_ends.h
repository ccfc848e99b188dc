// FileEnds: keeps the kernel right about where open files end.
#pragma once

#include <cstdint>
#include <memory>
#include <unordered_map>
#include <unordered_set>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

class MountFs;

// The kernel reads, maps and appends by the size of which it heard last. It asks for a newer one before read(2),
// stat(2) and lseek(2) to the end, but not before sendfile(2), splice(2), copy_file_range(2), an access to a mapping or
// an append. So when another mount changes a file that is open here, the kernel is told how long it is now: some ms
// after the first change, then ever more rarely while changes go on, as each question takes the writer its lease.
//
// It may also hear of a size too early. When direct I/O of this mount makes a file longer, the page at the old end may
// be cached, with zeros behind it; the kernel drops it before it takes the new size from the write, but not before it
// takes that from the answer to somebody else, who would read the zeros. So such an answer waits until the page is
// gone.
//
// And a page that it read while its size was old has bytes behind that size. Since Linux 7.3 a write or a fallocate
// further on zeroes them in the page cache (truncate_pagecache_range in fuse_perform_write and fuse_file_fallocate,
// fs/fuse/file.c). So such a request is answered when the pages are gone and the kernel has the size.
//
// Owner: MountFs; on the mount's loop. No errors.
class FileEnds {
 public:
  explicit FileEnds(MountFs& fs);

  // Others may change the file from now on.
  void Exposed(InodeId file);
  // The worker before had it open. True: others could change it meanwhile.
  bool Inherit(InodeId file);
  // Others could change it while it was open here, also under an earlier worker.
  bool WasShared(InodeId file) const { return was_shared_.contains(file.value); }
  // Of an inherited lease, the engine tells no more than that the file's caches are to be dropped.
  void Dropped(InodeId file) {
    if (inherited_.erase(file)) Exposed(file);
  }

  // Around Engine::Write for direct I/O. If that waits for the chunkservers, the engine has the new size meanwhile.
  void BeginDirect(InodeId file, uint64_t length) { under_way_[file] += length; }
  void EndDirect(InodeId file, uint64_t length) {
    if ((under_way_[file] -= length) == 0) under_way_.erase(file);
  }
  // Such a write is under way, and the file has pages.
  bool MayBeExtending(InodeId file) const;
  // `thread` is about to hear that it has written there, past the kernel's page cache.
  void WroteDirectly(InodeId file, uint32_t thread, uint64_t offset, uint64_t length);
  // `thread` may be told the file's size.
  bool IsSettled(InodeId file, uint32_t thread) const {
    if (MayBeExtending(file)) return false;
    auto last = written_.find(file);
    return last == written_.end() || (thread != 0 && last->second.thread == thread);
  }
  // Until it may. The attributes are not to be cached after that.
  Task<void> Settle(client::Attr* attr);

  // Whether the page in which the file ends may be cached: it has not been dropped since the kernel last filled one.
  bool MayHaveLastPage(InodeId file) const {
    const auto found = last_dropped_.find(file);
    return found == last_dropped_.end() || found->second != kDone;
  }
  // A read or a write through the page cache has come.
  void FillsPages(InodeId file) {
    if (!last_dropped_.empty()) last_dropped_.erase(file);
  }
  // Drops the pages that a direct write has made old. `last`: the file ends there.
  Task<void> DropWritten(InodeId file, uint64_t offset, uint64_t length, bool last);

  // An open that came at `asked` (Engine::LeaseClock) has succeeded. Its answer tells the kernel no size.
  void Opened(InodeId file, uint64_t asked);
  // The kernel gets pages through a handle that was opened at `opened` (Engine::LeaseClock).
  void GivesPages(InodeId file, uint64_t opened);
  // Whether it may have read some while its size was old.
  bool MayBeZeroed(InodeId file) const {
    const auto found = shared_.find(file);
    return found != shared_.end() ? found->second.read : was_shared_.contains(file.value);
  }
  // Then this comes before the answer to a write through the page cache, or a fallocate, of that range. `extends`: by
  // that answer the kernel knows the file to reach to its end.
  Task<void> DropZeroed(InodeId file, uint64_t offset, uint64_t length, bool extends);

  void Forgotten(InodeId file) {
    written_.erase(file);
    shared_.erase(file);
    was_shared_.erase(file.value);
    was_followed_.erase(file.value);
    inherited_.erase(file);
    last_dropped_.erase(file);
  }

  // From now on it tells the kernel nothing more.
  void Stop();
  Task<void> Join();  // after Stop, and the engine's

 private:
  // The last direct write to a file: those before it are over in the kernel, as it lets one go at a time.
  struct Written {
    uint32_t thread = 0;  // when this asks for anything else, its write is over
    uint64_t offset = 0, length = 0;
    bool operator==(const Written&) const = default;
  };
  // A file that others could change while it was open here, or being opened.
  struct Shared {
    bool read = false;   // since then, and nothing was dropped
    uint64_t sized = 0;  // the lease clock when the kernel had the right size
  };
  static constexpr uint64_t kDone = 0;
  Shared& Share(InodeId file);
  Task<void> Follow(InodeId file);
  Task<void> Pause(Duration length);
  Task<bool> Tell(InodeId file);

  MountFs& fs_;
  std::unordered_map<InodeId, uint64_t> under_way_;  // bytes
  std::unordered_map<InodeId, Written> written_;
  std::unordered_map<InodeId, Shared> shared_;
  std::unordered_map<InodeId, uint64_t> last_dropped_;  // the number of a drop under way, or kDone
  uint64_t drops_ = 0;
  std::unordered_map<InodeId, bool> followed_;  // true: changed since the kernel was told
  SavedSet was_shared_, was_followed_;          // the files of shared_ and followed_, also of earlier workers
  std::unordered_set<InodeId> inherited_;
  bool stopping_ = false;
  WaitList wake_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
