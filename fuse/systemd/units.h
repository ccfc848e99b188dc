// Integrates root's mounts with systemd, so that they are unmounted in the right order at shutdown
// (docs/internals/shutdown.md). For other users or without systemd, these functions change nothing; only PrepareOrder
// leaves that check to its caller. They never make a mount fail; problems are warnings on standard error.
#pragma once

#include <sys/types.h>

#include <string>

#include "fuse/base/mount_options.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {

// The systemd context in which the mount command runs.
enum class MountCaller {
  kUnmanaged,   // as an ordinary user, in a container, or without systemd
  kSupervisor,  // in a service that watches the mount's process, so the process must stay in that service
  kMountUnit,   // run by systemd for a mount unit or a line of fstab
  kOther,
};
MountCaller FindCaller(const MountOptions& options);

// Returns the name of the mount point's unit, such as "mnt-shoal.mount", escaped as by systemd-escape(1).
std::string MountUnitOf(const std::string& mountpoint);

// Moves a mount's supervisor process `keeper` and its children to a systemd scope, which at shutdown stops after the
// mounts, and before the network and the local Shoal servers.
void MoveToScope(pid_t keeper, const std::string& mountpoint);

// These make systemd stop the mount's unit after the units that use the mount, and before the mount's own processes.
// PrepareOrder writes the drop-in files; ApplyOrder also puts them into effect. If the unit does not exist yet, calling
// PrepareOrder before mounting saves ApplyOrder a reload of systemd.
void PrepareOrder(const std::string& mountpoint);
void ApplyOrder(const std::string& mountpoint);
// Removes the drop-in files that PrepareOrder wrote, unless the mount has a unit file. Call it once nothing is mounted
// there.
void ForgetOrder(const std::string& mountpoint);

// Has systemd start the mount's unit again when its current attempt has ended, unless somebody stops the unit.
void RetryMountUnit(const std::string& mountpoint);

bool IsSystemStopping();

}  // namespace shoal::fuse
