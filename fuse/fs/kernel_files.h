// KernelFiles: tracks what the kernel has cached of each regular file, and prepares the FUSE answers that carry a
// file's size.
#pragma once

#include <cstdint>
#include <unordered_map>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;

inline KernelFile::Permissions PermissionsOf(const client::Attr& attr) { return {attr.mode, attr.uid, attr.gid}; }

// Keeps a KernelFile record for each regular file, and prepares answers with attributes.
//
// An answer is not a reliable way to give the kernel a size. The kernel discards the answer's attributes if a write or
// a notification came between request and answer (attr_version in Linux's fs/fuse/inode.c), and read(2) and lseek(2)
// then use the old size. If the kernel accepts a new size, it zeroes what it has cached beyond that size, which by then
// may be valid data. So KernelSizes sets the size of an open file in the kernel before the answer, once each time the
// mount gets a lease on the file. It also sets new permissions before the answer, because a kernel that discards the
// answer would check the caller against the old ones (fuse_permission in fs/fuse/dir.c).
//
// Owned by MountFs, and used on the mount's event loop. No function fails.
class KernelFiles {
 public:
  // What the kernel does with the attributes in an answer.
  enum class Use {
    // GETATTR through a handle, before a read. If the kernel discards the answer, it reads with its old file size.
    kRead,
    kCheck,   // Any other GETATTR. If the kernel discards the answer, it may check access against its old permissions.
    kLookup,  // LOOKUP: if the kernel discards the attributes, it sends a GETATTR before it checks permissions
    kForced,  // CREATE, LINK: the kernel always applies the attributes, however late the requesting thread runs
    // SETATTR: the kernel always applies the attributes. It runs no write meanwhile, and during a truncation an
    // invalidation of the file's pages would block.
    kSet,
  };

  // Restores the records that an earlier worker process left in the mount's shared memory (the ledger).
  explicit KernelFiles(MountFs& fs);

  // ---- the records ----

  // Returns the file's record, or null if the file is not open and nothing is known of the kernel's caches of it.
  KernelFilePtr Find(InodeId inode) const;
  // Returns the file's record. If there is none, returns a blank one, which is not added to the table.
  KernelFilePtr FindOrBlank(InodeId inode) const;
  // Returns the files that may be mapped for writing, and have cached pages.
  std::vector<InodeId> Mappable() const;
  // Open adds a handle with these open(2) flags to the file's counts, and returns the file's record. Close subtracts
  // the handle again.
  KernelFilePtr Open(InodeId inode, int flags);
  void Close(KernelFile& file, int flags);
  void Forgotten(InodeId inode);
  // Records that the kernel has found `inode` in `directory`. Does nothing unless the inode is a regular file.
  void FoundIn(InodeId inode, InodeId directory) {
    if (const auto found = files_.find(inode); found != files_.end()) found->second->directory = directory;
  }
  // Records that the kernel may cache pages of the file, because it was mapped, or opened without direct I/O.
  void UsesPages(KernelFile& file);
  // Records that other mounts can change the file while it is open on this mount.
  void Share(KernelFile& file);
  // Call when the kernel reads pages through a handle that was opened at the time `opened` (Engine::LeaseClock). Unless
  // the mount has held the file's lease ever since, the kernel's cached file size may be too small, and the kernel may
  // later zero valid bytes beyond it. This function records that risk in PageState::may_be_zeroed.
  void GivesPages(KernelFile& file, uint64_t opened);

  // ---- answers (kernel_files_answers.cc) ----

  // Brings the kernel's size and permissions of the file up to date, as far as the kind of request (`use`) needs that.
  // Call it before answering `thread` with `attr`. May update `attr`, or mark it as not cacheable.
  Task<void> Prepare(client::Attr* attr, uint32_t thread, Use use);
  // Returns whether a directory listing may give these attributes to the kernel. It may not if the kernel's cached size
  // or pages of the file must be corrected first, since a listing can't wait for that.
  bool MayList(const client::Attr& attr) const;
  // Records that the kernel is being sent these attributes. Must be called before Nodes::Told, which marks the inode as
  // known to the kernel. `thread` is 0 for a directory listing. `forced` means that the kernel never discards this kind
  // of answer.
  void Told(const client::Attr& attr, uint32_t thread, bool forced);
  // Returns whether `attr` shows no allocated blocks, although a program may have written to the file through a
  // mapping. `tar --sparse` would take such a file for one big hole. So the kernel must not cache these attributes, and
  // must write its dirty pages back before it is given the attributes.
  bool MayHideStores(const client::Attr& attr) const;
  // Returns whether the kernel may cache `attr`, as far as the file's pages are concerned (MayHideStores, WatchesEnd).
  bool MayCache(const client::Attr& attr) const;
  // Returns whether the size that the kernel has for the file is known to be at least the true size.
  bool IsSized(const KernelFile& file) const;
  // Raises the kernel's size of the file. Unless IsSized is true, call it before answering a READ that fills pages up
  // to the offset `end`. Otherwise the kernel would zero the bytes beyond its stale size when it writes those pages
  // back or extends the file.
  Task<void> PrepareRead(KernelFile& file, client::Attr attr, uint64_t end);
  // Invalidates the cached pages that direct writes have made stale, and marks `attr` as not cacheable. Call it before
  // giving the kernel a size while a direct write may be unfinished (KernelFile::IsSettled is false).
  Task<void> Settle(KernelFile& file, client::Attr* attr);

 private:
  const KernelFilePtr& Of(InodeId inode);
  Task<void> SetPermissions(KernelFile& file, client::Attr attr);
  Task<void> Raise(KernelFile& file, client::Attr attr, uint64_t clock);

  MountFs& fs_;
  std::unordered_map<InodeId, KernelFilePtr> files_;
};

}  // namespace shoal::fuse
