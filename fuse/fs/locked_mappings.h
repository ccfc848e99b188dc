// LockedMappings: makes writes through a shared memory mapping visible to the file's next lock holder or opener.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/kernel/kernel_file.h"
#include "fuse/proc/mappings.h"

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
// unmapped files keep their cache, this class looks for the mapping in /proc/PID/maps. If it can't read that, or if
// reading it would cost more than the cache is worth, it assumes a mapping.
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
  // that error and report its commit as successful. So if the handle is a "companion" (companions.h), such as a
  // database's index, the thread gets SIGBUS if it has lost an exclusive lock, even if the mount has since retaken that
  // lock. If it has had the lock throughout, it may be a mere reader on a full cluster, so only the handle's next lock
  // fails (FileHandle::owes_error).
  Task<Status> BeforeRelease(FileHandle& handle, const client::Cred& caller, bool exclusive);
  // Waits until the chunkservers have the file's mapped writes, if other clients may need them. Call it before
  // releasing the locks of a closed descriptor or an exiting process. The kernel has then already written the pages
  // back by itself.
  Task<void> BeforeClose(FileHandle& handle);
  // Has the kernel write back the file that is about to lose the name `name` in `directory`, if it may be mapped. The
  // rename may replace another file, and makes durable only what the mount has.
  Task<void> BeforeRename(const client::Cred& cred, InodeId directory, const std::string& name);
  // Waits until the chunkservers have the pages that the kernel has written back. A mount that waits at close(2) must
  // call it before it answers a write-back, since a mapping can outlive its descriptor, and munmap(2) waits only for
  // that answer.
  Task<void> AfterWriteBack(FileHandle& handle);
  // Call before the kernel first reads pages through `handle`. If `process` maps the file for writing, takes the
  // exclusive lease unless another client has the file open. The next opener must then recall it, and sees the stores.
  Task<void> BeforeFirstFill(FileHandle& handle, uint32_t process);
  // Call before the kernel reads `pages` through `handle`, which has O_RDWR. A store sends no request, so if `process`
  // has a shared mapping of the file, which mprotect(2) can make writable, and space is short, this reserves it now. If
  // there is none, the read must fail, so that the process gets SIGBUS, unless `thread` is in a plain read.
  Task<Status> ReserveForStores(FileHandle& handle, uint32_t process, uint32_t thread, Extent pages);
  // Call before another client may read the file. Returns whether the kernel's pages must be invalidated first, because
  // they may hold mapped writes.
  Task<bool> BeforeSharing(KernelFile& file);
  // Call after `process` has acquired a lock. `first_exclusive` means that the lock is exclusive, and that its owner
  // had no exclusive lock before. Fails with kIo if another process on this mount has lost an exclusive lock, and still
  // maps the file for writing. That process could go on changing the pages that the new holder reads. If there is
  // none, an exclusive lock makes the mount accept the file's pages again (LockUsers::TrustPages).
  Task<Status> AfterLock(FileHandle& handle, uint32_t process, bool first_exclusive);

  static std::unexpected<Error> StoresLost();
  // Makes later releases through `handle` ignore the stores and locks that were lost until now.
  static void ForgetLosses(FileHandle& handle);
  // Call for an open file that was taken over from the mount's previous process. It is unknown which processes have
  // released locks on the file, so this assumes that any may have left mapped writes that are not written back.
  static void Inherit(KernelFile& file);

 private:
  // Searches `process` for a mapping of the file, and reads at most `budget` bytes of its list of mappings.
  Task<MappingSearch> Search(KernelFile& file, uint32_t process, size_t budget);
  // Returns whether `process` may have written to the file through a shared mapping. A mapping that is read-only now
  // counts only for kWriter. A process that is gone counts only for kOpener, as its child may have the descriptor.
  enum class Role { kReader, kWriter, kOpener };
  Task<bool> MayHaveStores(KernelFile& file, uint32_t process, Role role);
  // Returns whether a process that has opened the file with O_RDWR, or a descendant of one, may have done so.
  Task<bool> OpenersMayHaveStores(KernelFile& file);
  Task<void> StoreWriteBacks(FileHandle& handle);

  MountFs& fs_;
};

}  // namespace shoal::fuse
