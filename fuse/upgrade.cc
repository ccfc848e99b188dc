// The body of `shoal mount --upgrade`.
#include <fcntl.h>

#include <cerrno>
#include <set>

#include "fuse/base/control.h"
#include "fuse/keeper/keeper.h"
#include "fuse/mount.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {

Status UpgradeMount(const MountEntry& mount) {
  Channel keeper = Channel::Connect(KeeperAddress(mount.device));
  if (!keeper) return Fail(ErrorCode::kNotFound, "its process is dead or runs in a container");
  if (const ucred peer = keeper.peer(); peer.uid != 0 && peer.uid != mount.owner)
    return Fail(ErrorCode::kNotPermitted,
                "process " + std::to_string(peer.pid) + " of another user has its keeper's socket");
  const Descriptor program(open("/proc/self/exe", O_PATH | O_CLOEXEC));
  if (!program) return Fail(ErrnoError(errno, "/proc/self/exe"));
  const int descriptors[] = {program.get()};
  TRY(keeper.Ask(word::kUpgrade, kUpgradeTime, descriptors));
  return {};
}

std::vector<MountEntry> UpgradableMounts() {
  std::vector<MountEntry> mounts;
  std::set<std::string> devices;
  for (MountEntry& mount : ReadMountTable()) {
    if (mount.is_shoal() && (geteuid() == 0 || mount.owner == geteuid()) && devices.insert(mount.device).second)
      mounts.push_back(std::move(mount));
  }
  return mounts;
}

}  // namespace shoal::fuse
