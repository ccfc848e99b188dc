#include "fuse/nested_mounts.h"

#include <fcntl.h>
#include <sys/epoll.h>

#include "fuse/mount_fs.h"
#include "fuse/mount_table.h"

namespace shoal::fuse {

NestedMounts::NestedMounts(MountFs& fs) : fs_(fs), tasks_(fs.loop()) {}

std::string NestedMounts::WholeRoot() const { return fs_.has_top() ? std::string("/") + kTopName : "/"; }

// The table is always readable, so only its edges tell of changes.
void NestedMounts::Watch() {
  watching_ = !stopped_;
  table_ = Descriptor(open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC));
  changes_ = Descriptor(epoll_create1(EPOLL_CLOEXEC));
  epoll_event edges{.events = EPOLLIN | EPOLLET, .data = {}};
  if (epoll_ctl(changes_.get(), EPOLL_CTL_ADD, table_.get(), &edges) != 0) return;
  fs_.loop().WatchReadable(changes_.get(), [this] {
    if (epoll_event edge{}; epoll_wait(changes_.get(), &edge, 1, 0) > 0) Look();
  });
}

void NestedMounts::LookIfDue(SteadyTime now) {
  constexpr Duration kLookEvery = 10s;
  if (now < due_) return;
  due_ = now + kLookEvery;
  asked_anywhere_ = true;
  Look();
}

bool NestedMounts::LookNow() {
  anywhere_ = HasNestedMounts(fs_.device(), WholeRoot());
  if (anywhere_ && !shortened_) Look();
  return anywhere_;
}

void NestedMounts::Look() {
  asked_ = true;
  if (watching_ && !std::exchange(running_, true)) tasks_.Spawn(Run());
}

Task<void> NestedMounts::Run() {
  while (watching_ && std::exchange(asked_, false)) {
    const bool all = std::exchange(asked_anywhere_, false);
    bool here = false, anywhere = anywhere_;
    co_await fs_.caches().OnThread([&, this] {
      here = HasNestedMounts(ReadMountTable(), fs_.device(), WholeRoot());
      if (all) anywhere = HasNestedMounts(fs_.device(), WholeRoot());
    });
    here_ = here;
    if (all) anywhere_ = anywhere;
    if (!std::exchange(shortened_, any()) && any()) co_await fs_.caches().ShortenNames();
  }
  running_ = false;
}

}  // namespace shoal::fuse
