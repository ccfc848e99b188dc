// LockedMappings: makes writes through a shared memory mapping visible to the next holder of a lock on the file.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/kernel/kernel_file.h"
#include "fuse/proc/shared_mapping.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;

// Ensures that what a process has written through a shared mapping is visible to whoever locks the file after that
// process has released or downgraded a lock on it.
//
// If other clients have the file open, the unlock waits until the chunkservers have the data, so the data survives a
// failure of this mount. Otherwise the unlock does not wait, and the data is written when another client's open recalls
// the lease.
//
// A mount can make the kernel write pages back only by invalidating them, and FUSE is not told of mappings. So that
// unmapped files keep their cache, this class looks for the mapping in /proc/PID/maps. If it can't read that, it
// assumes a mapping.
//
// Owned by MountFs, and used on the mount's event loop. The caller must keep the handle or the KernelFile alive while
// it waits.
class LockedMappings {
 public:
  explicit LockedMappings(MountFs& fs) : fs_(fs) {}

  // Writes out the file's mapped pages if other clients need them. Call it before `thread` releases or downgrades a
  // lock. `exclusive` says whether the thread holds an exclusive lock on the file.
  //
  // Fails with kIo if writes to the mapping were lost; the caller must still release the lock. A database would ignore
  // that error and report its commit as successful. So the writing thread also gets SIGBUS if the file is a "companion"
  // (companions.h), such as a log that the database protects by locking another file.
  Task<Status> BeforeRelease(FileHandle& handle, const client::Cred& caller, bool exclusive);
  // Waits until the chunkservers have the file's mapped writes, if other clients may need them. Call it before
  // releasing the locks of a closed descriptor or an exiting process. The kernel has then already written the pages
  // back by itself.
  Task<void> BeforeClose(FileHandle& handle);
  // Call before another client may read the file. Returns whether the kernel's pages must be invalidated first, because
  // they may hold mapped writes that were made under a lock.
  Task<bool> BeforeSharing(KernelFile& file);
  // Call after `process` has acquired a lock. `first_exclusive` means that the lock is exclusive, and that its owner
  // had no exclusive lock before. Fails with kIo if another process on this mount has lost an exclusive lock, and still
  // maps the file for writing. That process could go on changing the pages that the new holder reads.
  Task<Status> AfterLock(FileHandle& handle, uint32_t process, bool first_exclusive);

  // Returns a counter that rises whenever writes through the file's mappings may have been lost.
  static uint64_t LossesOf(const FileHandle& handle);
  // Call for an open file that was taken over from the mount's previous process. It is unknown which processes have
  // released locks on the file, so this assumes that any may have left mapped writes that are not written back.
  static void Inherit(KernelFile& file);

 private:
  Task<SharedMapping> FindMapping(KernelFile& file, std::vector<uint32_t> processes);
  // Returns whether one of `processes` may have written to the file through a shared mapping. Set `of_writer` if they
  // may have held an exclusive lock; a mapping that is now read-only then counts too.
  Task<bool> MayHaveStores(KernelFile& file, std::vector<uint32_t> processes, bool of_writer);
  Task<void> StoreWriteBacks(FileHandle& handle);

  MountFs& fs_;
};

}  // namespace shoal::fuse
