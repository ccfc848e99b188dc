// SizeFollower: tells the kernel how long an open file is while another mount changes it.
#pragma once

#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;

// The kernel reads, maps and appends by the size of which it heard last. It asks for a newer one before read(2),
// stat(2) and lseek(2) to the end, but not before sendfile(2), splice(2), copy_file_range(2), an access to a mapping or
// an append. So this class tells it the size a few milliseconds after the first change. While the changes go on, it
// does so ever more rarely, because each question takes the lease from the writer.
//
// Owner: MountFs; on the mount's loop. No errors.
class SizeFollower {
 public:
  explicit SizeFollower(MountFs& fs);

  // Other mounts may change the file from now on. Does nothing unless the file is open.
  void Exposed(const KernelFilePtr& file);

  // From now on it tells the kernel nothing more.
  void Stop();
  bool stopped() const { return stopped_; }
  Task<void> Join() { return tasks_.Join(); }  // after Stop, and the engine's

 private:
  Task<void> Follow(KernelFilePtr file);
  Task<void> Pause(Duration length);
  // False: the kernel may have been told the size before the change.
  Task<bool> Tell(KernelFile& file);

  MountFs& fs_;
  bool stopped_ = false;
  WaitList wake_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
