// SizeFollower: keeps the kernel's size of an open file up to date while another mount changes the file.
#pragma once

#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;

// The kernel reads, maps and appends using the last size that it was given. It asks for a newer one before read(2),
// stat(2) and lseek(2) to the end, but not before sendfile(2), splice(2), copy_file_range(2), an access to a mapping or
// an append. So this class fetches the size and gives it to the kernel a few milliseconds after another mount's first
// change. While the changes go on, it does so at growing intervals, because each fetch recalls the writer's lease.
//
// Owned by MountFs, and used on the mount's event loop. No function fails.
class SizeFollower {
 public:
  explicit SizeFollower(MountFs& fs);

  // Starts to follow the file's size. Call it when other mounts may change the file from now on. Does nothing unless
  // the file is open. While it is open only for plain writes, this waits for the next call of Opened.
  void Exposed(const KernelFilePtr& file);
  void Opened(const KernelFilePtr& file);

  // Stops all further size updates to the kernel.
  void Stop();
  bool stopped() const { return stopped_; }
  Task<void> Join() { return tasks_.Join(); }  // call after Stop, and after the engine has stopped

 private:
  Task<void> Follow(KernelFilePtr file);
  Task<void> Pause(Duration length);
  // Fetches the file's size, and sends it to the kernel. Returns false if the caller should try again, because the size
  // may predate the other mount's change, or was not sent.
  Task<bool> Tell(KernelFile& file);

  MountFs& fs_;
  bool stopped_ = false;
  WaitList wake_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
