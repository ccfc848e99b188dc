// The body of `shoal umount`.
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <thread>

#include "common/base/function_ref.h"
#include "common/base/printable.h"
#include "common/os/system_calls.h"
#include "fuse/base/channel.h"
#include "fuse/base/control.h"
#include "fuse/mount.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/proc/files.h"
#include "fuse/systemd/units.h"

namespace shoal::fuse {
namespace {

constexpr Duration kUsersAtShutdown = 30s;  // services that name no order are being stopped at the same time
constexpr Duration kPassingHolders = 1s;    // such as the mount namespace of a command that is mounting
constexpr Duration kLookForWorker = 20ms;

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

// While the file system stays mounted, its worker confirms the flush, or that worker's successor. Otherwise only the
// keeper can, at its end: it knows whether the worker has crashed. kInterrupted: it has ended without a word.
// kNotReady: the servers have the data, but the worker could not sync it.
Status WaitForFlush(const std::string& device, FunctionRef<bool()> stays_mounted, Channel& keeper, Duration timeout) {
  const Descriptor process(OpenProcess(keeper.peer().pid));
  Status told;
  if (keeper) told = Fail(ErrorCode::kInterrupted);
  const auto end = std::chrono::steady_clock::now() + timeout;
  const auto left = [end]() -> Duration { return end - std::chrono::steady_clock::now(); };
  for (;;) {
    const bool stays = stays_mounted();
    if (stays) {
      Status written = WaitForWriteOut(device, left());
      if (written || written.error().code != ErrorCode::kUnavailable) return written;
    }
    if (!keeper) break;
    if (left() <= 0s) return Fail(ErrorCode::kTimeout);
    while (const std::optional<Message> said = keeper.Receive(stays ? kLookForWorker : left())) {
      if (said->word != word::kEnded) continue;
      told = DecodeStatus(said->text);
      if (told) continue;
      told.error().code = told.error().code == ErrorCode::kUnavailable ? ErrorCode::kNotReady : ErrorCode::kIo;
    }
  }
  // The keeper holds the pid file until it has ended.
  if (process && !PollFor(process.get(), left())) return Fail(ErrorCode::kTimeout);
  return told;
}

}  // namespace

Status Unmount(const std::string& path, const UnmountOptions& options) {
  TRY_ASSIGN(const MountEntry mount, FindShoalMount(path));
  const std::string& mountpoint = mount.mountpoint;
  // A working directory in the mount would keep it busy. What was relative to it is absolute by now.
  if (chdir("/") != 0) return Fail(ErrnoError(errno, "/"));
  Channel keeper = Channel::Connect(KeeperAddress(mount.device));
  // After `kill -9`, the outcome must not depend on how quickly the keeper dies.
  const bool killed = ParseKillPending(ReadProcStatus(static_cast<uint32_t>(keeper.peer().pid)));
  if (killed || (keeper.peer().uid != 0 && keeper.peer().uid != mount.owner)) keeper = Channel();
  keeper.Send(word::kWatch);
  MountWatch process(mount.device);
  AbortIfKilled(mount);
  const FileSystemWatch file_system(mount.device);
  const std::vector<MountEntry> before = MountsOf(mount.device);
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
  if (killed || (!keeper && !process.connected())) {
    std::fprintf(stderr, "The process of %s has died, or runs in a container: its buffered writes may be lost\n",
                 Printable(mountpoint).c_str());
  }
  ForgetOrder(mountpoint);
  bool stays = true;
  const auto stays_mounted = [&] { return stays = stays && StaysMounted(file_system, before, mount); };
  Status written = WaitForFlush(mount.device, stays_mounted, keeper, options.timeout);
  if (written && !stays) written = process.WaitForEnd(options.timeout);
  if (written) return {};
  const Error& error = written.error();
  const std::string who =
      mountpoint + " is unmounted, but process " + std::to_string(process.pid() ? process.pid() : keeper.peer().pid);
  if (error.code == ErrorCode::kTimeout) return Fail(error.code, who + " is still writing data; see its log");
  if (error.code == ErrorCode::kNotReady) return Fail(ErrorCode::kIo, who + " could not sync: " + error.message);
  if (error.code == ErrorCode::kIo) return Fail(error.code, who + " has lost data: " + error.message);
  return Fail(ErrorCode::kIo, who + " was killed while it stored its buffered writes: they may be lost");
}

}  // namespace shoal::fuse
