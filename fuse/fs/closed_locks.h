// ClosedLocks: makes a lock request wait for the locks of open files whose last descriptor has been closed.
#pragma once

#include <cstdint>
#include <map>
#include <unordered_map>

#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;

// The locks of flock(2) and F_OFD_SETLK end with their open file. But close(2) does not wait for the RELEASE request
// that tells the mount so, and the kernel even holds that request back until the file's read-ahead and write-back are
// answered (fuse_file_put in Linux's fs/fuse/file.c). A program that locks right after the close would then find the
// lock taken. Or, since the kernel names an F_OFD_SETLK owner by an address that the next open reuses, it would be
// granted the old lock, and lose it to the late release.
//
// Owner: MountFs; runs on the mount's event loop. Reports no errors.
class ClosedLocks {
 public:
  explicit ClosedLocks(MountFs& fs);

  // Records that a descriptor of `file` was closed, with which locks may end. It need not have been the last.
  void Closed(const FileHandle& file);
  // Records that the mount is done with `file`, and has released its locks.
  void Gone(const FileHandle& file);
  // Call it whenever a request has stopped using a handle.
  void Unused() {
    if (!changed_.empty()) changed_.WakeAll();
  }

  // Waits until the locks are released that have ended with a close(2) of another handle of the same file, if that
  // call returned before this one began.
  Task<void> Await(const FileHandle& asker);

 private:
  using Handles = std::map<uint64_t, const FileHandle*>;  // by FileHandle::number
  Handles OthersOf(const FileHandle& asker) const;
  const FileHandle* Find(InodeId inode, uint64_t number) const;
  Task<void> AwaitTransfers(InodeId inode, uint64_t number);

  MountFs& fs_;
  std::unordered_map<InodeId, Handles> closed_;  // the handles that had locks when a descriptor of theirs was closed
  WaitList changed_;
};

}  // namespace shoal::fuse
