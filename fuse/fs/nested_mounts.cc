#include "fuse/fs/nested_mounts.h"

#include <fcntl.h>
#include <sys/epoll.h>

#include <algorithm>

#include "fuse/fs/mount_fs.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {

NestedMounts::NestedMounts(MountFs& fs) : fs_(fs), tasks_(fs.loop()) {}

std::string NestedMounts::WholeRoot() const { return fs_.has_top() ? std::string("/") + kTopName : "/"; }

// The table is always readable, so only its edges tell of changes.
void NestedMounts::Watch() {
  table_ = Descriptor(open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC));
  changes_ = Descriptor(epoll_create1(EPOLL_CLOEXEC));
  epoll_event edges{.events = EPOLLIN | EPOLLET, .data = {}};
  if (epoll_ctl(changes_.get(), EPOLL_CTL_ADD, table_.get(), &edges) != 0) return;
  fs_.loop().WatchReadable(changes_.get(), [this] {
    if (epoll_event edge{}; epoll_wait(changes_.get(), &edge, 1, 0) > 0) Look(Scope::kHere);
  });
}

void NestedMounts::LookIfDue(SteadyTime now) {
  constexpr Duration kLookEvery = 10s;
  if (now < due_) return;
  due_ = now + kLookEvery;
  Look(Scope::kAnywhere);
}

bool NestedMounts::LookNow() {
  anywhere_ = HasNestedMounts(fs_.device(), WholeRoot());
  if (anywhere_ && !shortened_) Look(Scope::kHere);
  return anywhere_;
}

void NestedMounts::Look(Scope scope) {
  asked_ = std::max(asked_, scope);
  if (changes_ && !stopped_ && tasks_.size() == 0) tasks_.Spawn(Run());
}

Task<void> NestedMounts::Run() {
  while (!stopped_ && asked_ != Scope::kNone) {
    const bool all = std::exchange(asked_, Scope::kNone) == Scope::kAnywhere;
    bool here = false, anywhere = anywhere_;
    co_await fs_.caches().OnThread([&, this] {
      here = HasNestedMounts(ReadMountTable(), fs_.device(), WholeRoot());
      if (all) anywhere = HasNestedMounts(fs_.device(), WholeRoot());
    });
    here_ = here;
    if (all) anywhere_ = anywhere;
    if (!std::exchange(shortened_, any()) && any()) co_await fs_.caches().ShortenNames();
  }
}

}  // namespace shoal::fuse
