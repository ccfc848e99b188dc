// KernelFile: what the kernel may have cached of one regular file, and what is on its way there.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "common/base/ids.h"
#include "fuse/kernel/notifier.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// The bytes of a file from `begin` up to, but not including, `end`.
struct Extent {
  uint64_t begin = 0, end = 0;

  uint64_t length() const { return end - begin; }
  bool Overlaps(Extent other) const { return std::max(begin, other.begin) < std::min(end, other.end); }
  bool operator==(const Extent&) const = default;
};

// The size of the kernel's pages: up to 64 KiB on arm64.
uint64_t PageSize();
// All pages that have a byte of the range.
Extent WholePages(Extent range);
// More than any file has.
inline constexpr Extent kAllPages = {0, uint64_t{1} << 62};

// The mount can't look into the kernel's caches, so this record holds bounds: what the kernel has at most, or at least.
// It only records. file_steps.h decides what follows from it, and fuse/fs/ sends the notifications.
//
// Owner: KernelFiles, until the kernel has forgotten the file and no handle is left. Handles and coroutines share it,
// so it outlives a FORGET that comes while they wait. On the mount's loop.
struct KernelFile {
  // The size that the kernel has. "Lease clock" means a value of Engine::LeaseClock.
  struct SizeBounds {
    uint64_t most = 0;                   // the kernel's size is no larger
    std::optional<uint64_t> sized = {};  // the lease clock when it was last no smaller than the true size
    uint64_t written = 0;                // direct I/O has made the file so long since then
    // A thread was given a smaller size. It zeroes the page behind that size whenever it runs, even if a write has
    // put new bytes there.
    bool lowered = false;
  };
  // By these, the kernel decides who may use the file.
  struct Permissions {
    uint32_t mode = 0, uid = 0, gid = 0;
    bool operator==(const Permissions&) const = default;
  };
  // What the kernel was last told, besides the size.
  struct Access {
    Permissions permissions;
    uint32_t links = 0;
    bool certain = false;  // the kernel has these permissions; otherwise it may have discarded the answer
  };

  struct PageState {
    bool used = false;            // the file was opened for more than direct I/O, or mapped
    Extent cached;                // the kernel has no page outside this range, and is reading none
    uint64_t fills = 0;           // counts the requests that fill pages
    uint32_t drops_in_a_row = 0;  // for direct writes, since a page was last filled
    bool swept = false;           // all pages were dropped for a direct write, and the file has been open ever since
    // The kernel has read pages while its size was old, so they have bytes behind that size. Since Linux 7.3, a write
    // or a fallocate further on zeroes those (truncate_pagecache_range in fuse_perform_write and fuse_file_fallocate,
    // fs/fuse/file.c).
    bool may_be_zeroed = false;
    uint64_t safe_since = 0;  // the lease clock when such pages were gone, and the kernel had the true size; 0: never
    bool copied = false;      // copy_file_range wrote the file, and nobody has opened or read it since
  };

  // The open handles.
  struct Handles {
    uint32_t all = 0;
    uint32_t read_write = 0;  // only these allow a mapping that changes the file
  };

  // What LockedMappings knows, for as long as the file may be mapped.
  struct Locked {
    bool mapped = false;    // for writing, by a process that has released a lock on the file
    uint32_t searches = 0;  // for such a mapping
    // The processes that have released one while no other client had the file open. 0 stands for any process.
    std::vector<uint32_t> releasers;
    uint32_t last_thread = 0;  // that has done so
  };

  // Whether the mount tells the kernel of the sizes that other mounts give the file (SizeFollower).
  enum class Following { kNo, kTold, kChanged };

  // The kernel lets one direct write to a file go at a time, so only the last one may be unfinished there.
  struct DirectWrite {
    uint32_t thread = 0;  // once this thread asks for anything else, its write is over; 0: it can't be seen
    Extent extent;
    bool operator==(const DirectWrite&) const = default;
  };
  // A FUSE_NOTIFY_STORE that raises the kernel's size.
  struct Store {
    NotificationPtr sent;
    uint64_t size = 0;
    bool sleeps = false;  // its thread waits for a page, so it has set the size
    bool IsPast() const { return sleeps || sent->done; }
  };
  struct Drop {
    std::optional<int64_t> page;  // none: all pages
    NotificationPtr sent;
  };
  struct InFlight {
    uint64_t direct_bytes = 0;  // of the direct writes that wait for the engine, which may have the new size already
    std::optional<DirectWrite> last_direct;
    std::vector<std::shared_ptr<Store>> stores;
    bool probing = false;     // KernelSizes is making the kernel accept attributes
    uint32_t permitting = 0;  // so many answers wait until the kernel has new permissions
    NotificationPtr probe;    // the last probe that was answered
    uint32_t prober = 0;      // its thread
    std::vector<Drop> drops;
    // Changes that go past the page cache, until their pages are dropped. A page that was filled before has their old
    // bytes, so these ranges are left out when the kernel writes it back.
    std::vector<Extent> bypasses;
    std::vector<uint64_t> write_backs;  // the numbers of those that wait for the engine, in rising order
    uint64_t next_write_back = 0;
  };

  // What the next worker must know. Each record holds the inode's number.
  struct Saved {
    Record paged, shared, followed;
  };

  explicit KernelFile(InodeId file) : inode(file) {}

  // Some program may store into the file without a write(2).
  bool MayBeMapped() const { return handles.read_write > 0; }
  // Whether a direct write may be making the file longer while the page at the old end is cached.
  bool MayBeExtending() const { return in_flight.direct_bytes > 0 && pages.used; }
  // Whether `thread` may be told the file's size. The kernel drops the page at the old end before it takes a new size
  // from a direct write, but not before it takes one from another answer. A reader would then get that page's zeros.
  bool IsSettled(uint32_t thread) const;
  // Whether a permission check in the kernel goes by these, even if it discards the answer that has them.
  bool Has(Permissions permissions) const { return access.certain && access.permissions == permissions; }

  // A request has come that shows the kernel to have pages of this range, or brings them.
  void FillsPages(Extent range);
  // The kernel is about to learn that the file has at least this size.
  void Reaches(uint64_t at_least);
  // The kernel has forgotten the file. Only the handles, and the work that is under way for them, remain.
  void Forget();

  InodeId inode;
  std::optional<SizeBounds> size;  // none: this worker has not told the kernel of the file
  Access access;
  PageState pages;
  Handles handles;
  Locked locked;
  uint64_t refused_write_backs = 0;  // the stores in their pages are lost
  InodeId directory;                 // in which the kernel has last found it; none: this worker has not seen that
  bool shared = false;     // other mounts could change the file while it was open here, also under an earlier worker
  bool inherited = false;  // an earlier worker had it open, and its lease has not been recalled since
  Following following = Following::kNo;
  InFlight in_flight;
  Saved saved;
};
using KernelFilePtr = std::shared_ptr<KernelFile>;

}  // namespace shoal::fuse
