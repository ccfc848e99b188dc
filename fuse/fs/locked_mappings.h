// LockedMappings: makes the stores into a shared mapping visible to the next holder of a lock on the file.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/base/creds.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;

// What a process has stored into a shared mapping is visible to whoever locks the file after that process has released
// or lowered a lock on it.
//
//  - If other clients have the file open, the release waits until the chunkservers have the stores. So they outlast
//    this mount.
//  - Otherwise the release does not wait. The stores are written when another client's open recalls the lease.
//
// A mount can have pages written back only by dropping them, and FUSE is not told of mappings. So that other files keep
// their cache, this class looks for the mapping in /proc/PID/maps, and assumes one where it can't look.
//
// Owner: MountFs; on the mount's loop. The caller keeps the handle or the KernelFile while it waits.
class LockedMappings {
 public:
  explicit LockedMappings(MountFs& fs) : fs_(fs) {}

  // Comes before `thread` releases or lowers a lock. `exclusive`: it holds an exclusive one on the file.
  // Errors: kIo if stores are lost; the lock is to be released all the same. A database ignores that error and reports
  // its commit, so the writer of a companion (companions.h) also gets SIGBUS.
  Task<Status> BeforeRelease(FileHandle& handle, uint32_t thread, bool exclusive);
  // The same for the locks that end with a descriptor or a process. The kernel has written the pages back by itself.
  Task<void> BeforeClose(FileHandle& handle);
  // Comes before another client may read the file. Returns whether its pages must be dropped first.
  Task<bool> BeforeSharing(KernelFile& file);
  // Comes after `process` has got a lock. `first_exclusive`: the lock is exclusive, and its owner had no such lock.
  // Errors: kIo if another process here has lost an exclusive lock, and still maps the file. It would go on storing
  // into the pages that the new holder reads.
  Task<Status> AfterLock(FileHandle& handle, uint32_t process, bool first_exclusive);

  // Counts the times that stores into the file's mappings may have been lost.
  static uint64_t LossesOf(const FileHandle& handle);
  // An earlier worker may have let any process release a lock.
  static void Inherit(KernelFile& file);

 private:
  Task<SharedMapping> FindMapping(KernelFile& file, std::vector<uint32_t> processes);
  // `of_writer`: the processes may have held an exclusive lock.
  Task<bool> MayHaveStores(KernelFile& file, std::vector<uint32_t> processes, bool of_writer);
  Task<void> StoreWriteBacks(FileHandle& handle);

  MountFs& fs_;
};

}  // namespace shoal::fuse
