// KernelFile: what the kernel may have cached of one regular file, and the pending operations that affect that cache.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "fuse/kernel/append_state.h"
#include "fuse/kernel/notifier.h"
#include "fuse/proc/mappings.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// The bytes of a file from `begin` up to, but not including, `end`.
struct Extent {
  uint64_t begin = 0, end = 0;

  uint64_t length() const { return end - begin; }
  bool Overlaps(Extent other) const { return std::max(begin, other.begin) < std::min(end, other.end); }
  bool operator==(const Extent&) const = default;
};

// Returns the kernel's page size in bytes, which is up to 64 KiB on arm64.
uint64_t PageSize();
// Returns `range` rounded outward to page boundaries. An empty range stays empty.
Extent WholePages(Extent range);
// A range that covers any file completely.
inline constexpr Extent kAllPages = {0, uint64_t{1} << 62};

// The mount can't inspect the kernel's caches, so this struct holds upper and lower bounds on the size and pages that
// the kernel has cached for one file. It is only data: file_steps.h decides what to do, and fuse/fs/ sends the
// notifications.
//
// Owner: KernelFiles, until the kernel has forgotten the file and no handle is left. Handles and coroutines share
// ownership, so the struct outlives a FORGET that arrives while they wait. Used on the mount's event loop.
struct KernelFile {
  // What is known of the file size that the kernel has cached.
  struct SizeBounds {
    uint64_t most = 0;   // upper bound on the file size that the kernel has cached, in bytes
    uint64_t least = 0;  // the lower bound, once the stores in flight have set the size
    // When (by Engine::LeaseClock) the file size cached in the kernel was last known to be at least the true size. It
    // stays large enough while the mount keeps the file's lease, unless a direct write extends the file (`written`).
    std::optional<uint64_t> sized = {};
    // The size to which a direct write has extended the file, until the kernel is known to have that size; else 0.
    uint64_t written = 0;
    // True if a thread got a FUSE reply with a smaller file size than the kernel may have cached. When that thread next
    // runs, it zeroes the cached page beyond that size, even if a write has put new bytes there meanwhile.
    bool lowered = false;
  };
  // The attributes that the kernel's permission check uses.
  struct Permissions {
    uint32_t mode = 0, uid = 0, gid = 0;
    bool operator==(const Permissions&) const = default;
  };
  // The permissions and link count that the mount last sent to the kernel.
  struct Access {
    Permissions permissions;
    uint32_t links = 0;
    bool certain = false;  // true: the kernel has these permissions; false: it may have discarded the reply
  };

  struct PageState {
    bool used = false;   // the kernel may cache pages: the file was mapped, or opened without direct I/O
    Extent cached;       // the kernel has no page outside this range, and is reading none
    uint64_t fills = 0;  // number of requests so far that put data into the page cache
    // Counts the page invalidations, as after a direct write or a punched hole, since the kernel last filled a page.
    uint32_t drops_in_a_row = 0;
    // True once a long series of direct writes has made the mount invalidate all pages of the file. That is done only
    // once while the file stays open.
    bool swept = false;
    // True if the kernel may have read pages while its cached file size was too small. Those pages may hold valid bytes
    // beyond that size, which a write or a fallocate at a higher offset zeroes since Linux 7.3
    // (truncate_pagecache_range in fuse_perform_write and fuse_file_fallocate, fs/fuse/file.c).
    bool may_be_zeroed = false;
    // When (by Engine::LeaseClock) the mount last corrected the kernel's cached file size, and invalidated the pages
    // that the kernel might have zeroed beyond the outdated size; 0 if never.
    uint64_t safe_since = 0;
    bool copied = false;  // copy_file_range wrote the file, and no open or read has used the page cache since
    // True if the file has lately become longer on another mount, or by a direct write here. See WatchesEnd.
    bool grows = false;
  };

  // Counts of the file's open handles.
  struct Handles {
    uint32_t all = 0;
    uint32_t read_write = 0;  // handles opened with O_RDWR; only they allow a writable shared mapping
  };

  // State for LockedMappings, which flushes a mapping's dirty pages when a file lock is released. It is reset once the
  // file can no longer be mapped for writing.
  struct Locked {
    bool mapped = false;    // a process was found to map the file for writing
    uint32_t searches = 0;  // number of unlocks that had to check whether the file is mapped for writing
    // Ids of the processes that have released a lock on the file while no other client had it open. Before another
    // client may read the file, the mount checks whether they have it mapped. 0 stands for any process.
    std::vector<uint32_t> releasers;
    std::map<uint32_t, MappingSearch> searched;  // the last search of each process for a mapping of the file
  };

  // State of SizeFollower, which tells the kernel when other mounts change the file's size. kNo: it does not watch this
  // file. kTold: the size was sent, or is being sent. kChanged: the size may have changed, and must be sent again.
  enum class Following { kNo, kTold, kChanged };

  // The file's most recent direct write. The kernel runs one direct write per file at a time, so only this one may
  // still be unfinished in the kernel.
  struct DirectWrite {
    uint32_t thread = 0;  // the writer, whose next request proves that the write is over; 0 if unknown
    Extent extent;
    bool operator==(const DirectWrite&) const = default;
  };
  // A FUSE_NOTIFY_STORE notification, sent to raise the file size that the kernel has cached.
  struct Store {
    NotificationPtr sent;
    uint64_t size = 0;
    bool sleeps = false;  // the sending thread is blocked on a page, so the kernel has already set the size
    bool IsPast() const { return sleeps || sent->done; }
  };
  struct Drop {
    std::optional<int64_t> page;  // index of the page being invalidated; none: all pages
    NotificationPtr sent;
  };
  // A READ for the page cache that the engine has not completed. The kernel keeps its pages locked and empty.
  struct PageRead {
    Extent extent;
    std::function<bool()> unanswered;  // returns false once the request has been failed, as when its caller is killed
  };
  struct InFlight {
    // Total bytes of the direct writes that the client library (the engine) has not completed. The file size that the
    // engine reports may already include them.
    uint64_t direct_bytes = 0;
    std::optional<DirectWrite> last_direct;
    std::vector<std::shared_ptr<Store>> stores;
    bool probing = false;     // the mount is looking the file up itself, to set the kernel's attributes
    uint32_t permitting = 0;  // number of replies that are waiting for the kernel to accept new permissions
    // The last answered "probe": a lookup of the file by one of the mount's own threads, to set the kernel's
    // attributes.
    NotificationPtr probe;
    uint32_t prober = 0;  // id of the thread that ran that lookup (`probe`)
    std::vector<Drop> drops;
    std::list<PageRead> reads;  // kept only while the file may be mapped for writing
    // Byte ranges of changes that bypass the page cache, such as direct writes. Each range is listed until its cached
    // pages are invalidated. Those pages may still have the old bytes, so the mount skips these ranges when the kernel
    // writes the pages back.
    std::vector<Extent> bypasses;
    std::vector<uint64_t> write_backs;  // serial numbers of the unfinished writebacks of dirty pages, ascending
    uint64_t next_write_back = 0;
  };

  // Records in shared memory that tell the mount's next worker process, after a crash or an upgrade, which of the flags
  // `pages.used`, `shared` and `following` were set. Each record holds the inode's number.
  struct Saved {
    Record paged, shared, followed;
  };

  explicit KernelFile(InodeId file) : inode(file) {}

  // Returns whether a program may be changing the file through a shared mapping, without a write(2).
  bool MayBeMapped() const { return handles.read_write > 0; }
  // Returns whether an invalidation of pages has not ended. It may be waiting for a request that has locked one.
  bool IsDropping() const {
    return std::ranges::any_of(in_flight.drops, [](const Drop& drop) { return !drop.sent->done; });
  }
  // Whether a direct write may be making the file longer while the page at the old end is cached.
  bool MayBeExtending() const { return in_flight.direct_bytes > 0 && pages.used; }
  // Returns whether no direct write is unfinished, so that a reply to `thread` may safely carry the file's size. The
  // cached page at the old end of the file has zeros where an extending direct write has put data, until the kernel
  // invalidates that page. If a reply raised the size before then, a reader would get those zeros as data.
  bool IsSettled(uint32_t thread) const;
  // Returns whether the kernel is certain to have `permissions` cached already. If not, it might discard the next
  // reply's attributes and check access against outdated permissions.
  bool Has(Permissions permissions) const { return access.certain && access.permissions == permissions; }

  // Records that the kernel has pages of `range` in its cache, or is about to fill them.
  void FillsPages(Extent range);
  // Records that the kernel is about to learn that the file has at least `at_least` bytes.
  void Reaches(uint64_t at_least);
  // Records that the kernel is about to get an answer that may make it lower the file's size to `at_most`.
  void MayShrink(uint64_t at_most);
  // Resets what is known of the kernel's caches, after the kernel has forgotten the inode. The counts of open handles
  // and their pending work remain.
  void Forget();

  InodeId inode;
  std::optional<SizeBounds> size;  // none: this worker process has not yet sent the kernel the file's attributes
  Access access;
  PageState pages;
  Handles handles;
  Locked locked;
  AppendState appends;
  uint64_t refused_write_backs = 0;  // number of failed writebacks; what programs had stored in those pages is lost
  // The directory in which the file was last looked up, created or renamed; none if this worker has seen none of these.
  InodeId directory;
  // Other mounts could change the file while it was open on this mount. The flag survives a crash or an upgrade.
  bool shared = false;
  bool inherited = false;  // an earlier worker process had the file open, and its lease has not been recalled since
  Following following = Following::kNo;
  InFlight in_flight;
  Saved saved;
};
using KernelFilePtr = std::shared_ptr<KernelFile>;

}  // namespace shoal::fuse
