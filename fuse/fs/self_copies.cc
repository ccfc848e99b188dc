#include "fuse/fs/self_copies.h"

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/os/mount_info.h"
#include "fuse/base/control.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {

Task<Status> CheckNoSelfCopy(MountFs& fs, InodeId file, uint32_t process) {
  if (!fs.options().share || process == 0 || fs.engine().Owns(file)) co_return Status();
  const std::vector<MountEntry> mounts = co_await fs.processes().Ask(
      std::vector<MountEntry>(),
      [process, number = fs.ShownNumber(file)] { return MountsWithOpenInode(process, number); });
  for (const MountEntry& mount : mounts) {
    if (mount.device == fs.device() || !HasTag(mount.device, fs.engine().cluster_uuid())) continue;
    // A mount of a snapshot can show an old version under the live file's number.
    if (mount.source.contains(client::kSnapshotListName)) continue;
    LogWarning("inode {}: process {} may not truncate it, since it has the same file open through the mount at {}",
               file.value, process, Printable(mount.mountpoint));
    co_return Fail(ErrorCode::kBusy, "the caller has this file open through another mount");
  }
  co_return Status();
}

}  // namespace shoal::fuse
