// The body of `shoal umount`.
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <thread>

#include "common/os/system_calls.h"
#include "fuse/base/channel.h"
#include "fuse/base/control.h"
#include "fuse/mount.h"
#include "fuse/mounting/loss_notes.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/systemd/units.h"

namespace shoal::fuse {
namespace {

constexpr Duration kUsersAtShutdown = 30s;  // services that name no order are being stopped at the same time
constexpr Duration kPassingHolders = 1s;    // such as the mount namespace of a command that is mounting
constexpr Duration kLookForWorker = 20ms;

// Only it knows whether a worker that has ended has crashed. It holds the pid file until it has ended.
Status WaitForKeeper(Channel& keeper, Duration timeout) {
  const Descriptor process(OpenProcess(keeper.peer().pid));
  const std::optional<Message> last = keeper.Receive(timeout);
  if ((!last && keeper) || (process && !PollFor(process.get(), timeout))) return Fail(ErrorCode::kTimeout);
  return last && last->word == word::kEnded ? DecodeStatus(last->text) : Status();
}

// A worker that crashes or retires hangs up like one that has flushed. Its successor then has the writes.
Status WaitForFlush(const std::string& device, Channel& keeper, Duration timeout) {
  const auto begin = std::chrono::steady_clock::now();
  for (Duration waited = 0s;; waited = std::chrono::steady_clock::now() - begin) {
    const MountWatch worker(device);
    TRY(WaitForWriteOut(device, timeout - waited));
    if (worker.connected() && !worker.ending()) return {};
    const std::optional<Message> last = keeper.Receive(kLookForWorker);
    if (last && last->word == word::kEnded) return DecodeStatus(last->text);
    if (!keeper) return {};
    if (waited >= timeout) return Fail(ErrorCode::kTimeout);
  }
}

Status TakeAwayPatiently(const MountEntry& mount) {
  for (Duration waited = 0s;; waited += 100ms) {
    const std::optional<MountEntry> now = FindMount(mount.mountpoint);
    if (!now || now->device != mount.device) return {};
    Status taken = TakeMountAway(mount.mountpoint, false);
    if (taken || taken.error().code != ErrorCode::kBusy || waited >= kUsersAtShutdown || !IsSystemStopping())
      return taken;
    std::this_thread::sleep_for(100ms);
  }
}

// `before`: the mounts of the file system before one was taken away. Its device number may be another's by now.
bool StaysMounted(const FileSystemWatch& file_system, const std::vector<MountEntry>& before, const MountEntry& gone) {
  for (const MountEntry& now : MountsOf(gone.device)) {
    if (now.id != gone.id && std::ranges::count(before, now.id, &MountEntry::id) > 0) return true;
  }
  for (Duration waited = 0s; file_system.IsMounted(); waited += 5ms) {
    if (waited >= kPassingHolders) return true;
    std::this_thread::sleep_for(5ms);
  }
  return false;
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
  const FileSystemWatch file_system(mount.device);
  const std::vector<MountEntry> before = MountsOf(mount.device);
  const auto began = std::filesystem::file_time_type::clock::now();
  Status taken = TakeAwayPatiently(mount);
  if (!taken && taken.error().code == ErrorCode::kBusy) {
    std::string users = Describe(UsersOfMount(mount));
    for (const MountEntry& inner : ReadMountTable()) {
      if (inner.parent_id == mount.id)
        users += (users.empty() ? "the mount at " : ", the mount at ") + inner.mountpoint;
    }
    if (!options.force)
      return Fail(ErrorCode::kBusy, mountpoint + " is in use" + (users.empty() ? "" : " by " + users));
    TRY(TakeMountAway(mountpoint, true));
    ForgetOrder(mountpoint);
    return {};  // its process lives until the last user is gone
  }
  if (!taken && geteuid() != 0 && geteuid() != mount.owner)
    return Fail(taken.error().code, mountpoint + " was mounted by another user; unmount it as root");
  if (!taken) return taken;
  if (!keeper && !process.connected()) {
    std::fprintf(stderr, "The process of %s has died, or runs in a container: its buffered writes may be lost\n",
                 mountpoint.c_str());
  }
  ForgetOrder(mountpoint);
  const bool serves_others = StaysMounted(file_system, before, mount);
  Status written =
      serves_others ? WaitForFlush(mount.device, keeper, options.timeout) : process.WaitForEnd(options.timeout);
  if (keeper && !serves_others && (written || written.error().code != ErrorCode::kTimeout)) {
    const Status ended = WaitForKeeper(keeper, options.timeout);
    if (written) written = ended;
  }
  // A keeper that is killed ends as silently as one whose worker has stored everything.
  if (written && !serves_others && HasLeftLossNote(process.pid(), began))
    written = Fail(ErrorCode::kIo, "it was killed while it stored its buffered writes");
  if (written) return {};
  const bool late = written.error().code == ErrorCode::kTimeout;
  return Fail(written.error().code,
              mountpoint + " is unmounted, but process " +
                  std::to_string(process.pid() ? process.pid() : keeper.peer().pid) +
                  (late ? " is still writing data; see its log" : " has lost data: " + written.error().message));
}

}  // namespace shoal::fuse
