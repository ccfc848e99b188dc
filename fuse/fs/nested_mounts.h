// NestedMounts: whether something is mounted inside this mount, or a part of it is mounted.
#pragma once

#include "common/base/event_loop.h"
#include "common/os/descriptor.h"

namespace shoal::fuse {

class MountFs;

// Dropping all names at once would unmount what is inside, so KernelCaches must do without that. Above a mounted part,
// the kernel drops them only at the next path, by when something may be mounted inside the part. A mount in this mount
// namespace is noticed at once, and one in another within ten seconds of use. Owner: MountFs; on the loop. No errors.
class NestedMounts {
 public:
  explicit NestedMounts(MountFs& fs);

  void Watch();  // once the device is known
  bool any() const { return here_ || anywhere_; }
  // A name is being cached.
  void LookIfDue(SteadyTime now);
  // Looks in all namespaces, and blocks meanwhile.
  bool LookNow();
  void Stop() { stopped_ = true; }
  Task<void> Join() { return tasks_.Join(); }  // after Stop

 private:
  enum class Scope { kNone, kHere, kAnywhere };  // of mount namespaces

  std::string WholeRoot() const;
  void Look(Scope scope);
  Task<void> Run();

  MountFs& fs_;
  Descriptor table_, changes_;  // /proc/self/mountinfo, and an epoll of it
  bool here_ = false, anywhere_ = false;
  bool shortened_ = false;  // no name is cached for long
  bool stopped_ = false;
  Scope asked_ = Scope::kNone;
  SteadyTime due_{};
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
