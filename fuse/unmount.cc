// The body of `shoal umount`.
#include <unistd.h>

#include <cerrno>

#include "common/os/system_calls.h"
#include "fuse/control.h"
#include "fuse/keeper/channel.h"
#include "fuse/mount.h"
#include "fuse/mount_table.h"

namespace shoal::fuse {
namespace {

// Only it knows whether a worker that has ended has crashed.
Status WaitForKeeper(Channel& keeper, Duration timeout) {
  const Descriptor process(OpenProcess(keeper.peer().pid));
  const std::optional<Message> last = keeper.Receive(timeout);
  if (last) return last->word == word::kEnded ? DecodeStatus(last->text) : Status();
  if (keeper || (process && !PollFor(process.get(), timeout))) return Fail(ErrorCode::kTimeout);
  return {};
}

}  // namespace

Status Unmount(const std::string& path, const UnmountOptions& options) {
  TRY_ASSIGN(const MountEntry mount, FindShoalMount(path));
  const std::string& mountpoint = mount.mountpoint;
  // A working directory in the mount would keep it busy. What was relative to it is absolute by now.
  if (chdir("/") != 0) return Fail(ErrnoError(errno, "/"));
  Channel keeper = Channel::Connect(KeeperAddress(mount.device));
  if (keeper.peer().uid != 0 && keeper.peer().uid != mount.owner) keeper = Channel();
  MountWatch process(mount.device);
  AbortIfKilled(mount);
  std::optional<MountEntry> now = FindMount(mountpoint);
  Status taken;
  if (now && now->device == mount.device) taken = TakeMountAway(mountpoint, false);
  if (!taken && taken.error().code == ErrorCode::kBusy) {
    std::string users = Describe(UsersOfMount(mount));
    if (!options.force)
      return Fail(ErrorCode::kBusy, mountpoint + " is in use" + (users.empty() ? "" : " by " + users));
    TRY(TakeMountAway(mountpoint, true));
    return {};  // its process lives until the last user is gone
  }
  if (!taken) return taken;
  const bool serves_others = !MountsOf(mount.device).empty() || IsMountedAnywhere(mount.device);
  Status written = serves_others ? WaitForWriteOut(mount.device, options.timeout) : process.WaitForEnd(options.timeout);
  if (written && keeper && !serves_others) written = WaitForKeeper(keeper, options.timeout);
  if (written) return {};
  const bool late = written.error().code == ErrorCode::kTimeout;
  return Fail(written.error().code,
              mountpoint + " is unmounted, but process " +
                  std::to_string(process.pid() ? process.pid() : keeper.peer().pid) +
                  (late ? " is still writing data; see its log" : " has lost data: " + written.error().message));
}

}  // namespace shoal::fuse
