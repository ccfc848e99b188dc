// KernelFiles: the KernelFile of each regular file, and the work before an answer that tells the kernel a size.
#pragma once

#include <cstdint>
#include <unordered_map>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;

inline KernelFile::Permissions PermissionsOf(const client::Attr& attr) { return {attr.mode, attr.uid, attr.gid}; }

// An answer is no safe way to tell a size. The kernel discards it if a write or a notification has come between
// (attr_version in Linux's fs/fuse/inode.c), and read(2) and lseek(2) then go on with the old size. If it accepts a new
// size, it zeroes what it has cached behind that, which by then may be good bytes. So KernelSizes gives the kernel the
// size of an open file before the answer, once for each lease. It does the same for new permissions, because the kernel
// would check the caller by the old ones (fuse_permission in fs/fuse/dir.c).
//
// Owner: MountFs; on the mount's loop. No errors.
class KernelFiles {
 public:
  // What the kernel does with the attributes in an answer.
  enum class Use {
    kRead,    // GETATTR through a handle: it goes on with the size that it has afterwards
    kCheck,   // another GETATTR: it may check permissions by what it has afterwards
    kLookup,  // LOOKUP: if it discards them, it sends a GETATTR before it checks permissions
    kForced,  // CREATE, LINK: it never discards them, however late their thread runs
    kSet,     // SETATTR: the same. No write is under way, and a truncation keeps pages from being dropped
  };

  // Begins with what the ledger has from an earlier worker.
  explicit KernelFiles(MountFs& fs);

  // ---- the records ----

  // Null: the file is not open, and nothing is known of the kernel's caches of it.
  KernelFilePtr Find(InodeId inode) const;
  // The same, but gives a record that the table does not keep in place of null.
  KernelFilePtr FindOrBlank(InodeId inode) const;
  // Counts a handle with these flags of open(2), or takes it off the count.
  KernelFilePtr Open(InodeId inode, int flags);
  void Close(KernelFile& file, int flags);
  void Forgotten(InodeId inode);
  // The kernel was told of a name of the inode in this directory. Does nothing unless it is a regular file.
  void FoundIn(InodeId inode, InodeId directory) {
    if (const auto found = files_.find(inode); found != files_.end()) found->second->directory = directory;
  }
  // The file is opened for more than direct I/O, or mapped.
  void UsesPages(KernelFile& file);
  // Other mounts can change the file while it is open here.
  void Share(KernelFile& file);
  // The kernel gets pages through a handle that was opened at the lease clock `opened`.
  void GivesPages(KernelFile& file, uint64_t opened);

  // ---- answers (kernel_files_answers.cc) ----

  // Comes before an answer to `thread` with these attributes, which it may renew, or mark as not to be cached.
  Task<void> Prepare(client::Attr* attr, uint32_t thread, Use use);
  // Whether a listing, which can't wait for Prepare, may give the attributes.
  bool MayList(const client::Attr& attr) const;
  // The attributes are being given. Comes before Nodes::Told. `thread` is 0 for a listing.
  void Told(const client::Attr& attr, uint32_t thread, bool forced);
  // Whether these attributes say that the file has no blocks, although a mapping may have stored into it. `tar
  // --sparse` would not read such a file. So the kernel may not cache them, and writes the pages back before it gets
  // them.
  bool MayHideStores(const client::Attr& attr) const;
  // Whether the kernel's size is no smaller than the true one.
  bool IsSized(const KernelFile& file) const;
  // Unless IsSized, this comes before the answer to a READ that fills pages up to `end`. The kernel zeroes what they
  // have behind its size when it writes them back, or makes the file longer.
  Task<void> PrepareRead(KernelFile& file, client::Attr attr, uint64_t end);
  // Unless KernelFile::IsSettled, this comes before the kernel is told a size. It drops the pages that direct writes
  // have made old, and marks the attributes as not to be cached.
  Task<void> Settle(KernelFile& file, client::Attr* attr);

 private:
  const KernelFilePtr& Of(InodeId inode);
  Task<void> SetPermissions(KernelFile& file, client::Attr attr);
  Task<void> Raise(KernelFile& file, client::Attr attr, uint64_t clock);

  MountFs& fs_;
  std::unordered_map<InodeId, KernelFilePtr> files_;
};

}  // namespace shoal::fuse
