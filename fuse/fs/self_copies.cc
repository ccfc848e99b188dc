#include "fuse/fs/self_copies.h"

#include <fcntl.h>
#include <poll.h>

#include <algorithm>

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/os/mount_info.h"
#include "fuse/base/control.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {

SelfCopies::SelfCopies(MountFs& fs) : fs_(fs), table_(open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC)) {}

bool SelfCopies::ArePossible() {
  if (!fs_.options().share) return false;
  if (pollfd changed{table_.get(), POLLPRI, 0}; poll(&changed, 1, 0) != 0 || !others_) {
    others_.emplace();
    for (const MountEntry& mount : ReadMountTable()) {
      if (mount.is_shoal() && mount.device != fs_.device()) others_->insert(mount.device);
    }
  }
  return std::ranges::any_of(*others_, [&](const auto& other) { return HasTag(other, fs_.engine().cluster_uuid()); });
}

Task<Status> SelfCopies::BeforeTruncating(InodeId file, uint32_t process) {
  auto search = [process, number = fs_.ShownNumber(file)] { return MountsWithOpenInode(process, number); };
  const std::vector<MountEntry> mounts = co_await fs_.processes().Ask(std::vector<MountEntry>(), std::move(search));
  for (const MountEntry& mount : mounts) {
    if (mount.device == fs_.device() || !HasTag(mount.device, fs_.engine().cluster_uuid())) continue;
    // A mount of a snapshot can show an old version under the live file's number.
    if (mount.source.contains(client::kSnapshotListName)) continue;
    LogWarning("inode {}: process {} may not truncate it, since it has the same file open through the mount at {}",
               file.value, process, Printable(mount.mountpoint));
    co_return Fail(ErrorCode::kBusy, "the caller has this file open through another mount");
  }
  co_return Status();
}

}  // namespace shoal::fuse
