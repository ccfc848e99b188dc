// Root's mounts under systemd (docs/internals/shutdown.md). Elsewhere, these functions do nothing. They fail no mount:
// what goes wrong is a warning on standard error.
#pragma once

#include <sys/types.h>

#include <string>

#include "fuse/base/mount_options.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {

// Where the command that mounts runs.
enum class MountCaller {
  kUnmanaged,   // as an ordinary user, in a container, or without systemd
  kSupervisor,  // in a service that watches the mount's process, which therefore stays in it
  kMountUnit,   // systemd mounts a unit, or a line of fstab
  kOther,
};
MountCaller FindCaller(const MountOptions& options);

// "mnt-shoal.mount", as systemd-escape(1) gives it.
std::string MountUnitOf(const std::string& mountpoint);

// Moves a keeper and its children to a scope that ends after the mounts, and before the network and the local servers.
void MoveToScope(pid_t keeper, const std::string& mountpoint);

// The mount's unit is to stop after its users, and before that scope. Where the unit does not exist yet, PrepareOrder
// before mounting spares ApplyOrder a reload of systemd.
void PrepareOrder(const std::string& mountpoint);
void ApplyOrder(const std::string& mountpoint);
// For a directory where nothing is mounted any more.
void ForgetOrder(const std::string& mountpoint);

// All of that for the mounts of a keeper that an older release has started.
void AdoptMounts(pid_t keeper, const MountEntry& mount);

// When the unit's current attempt has ended, systemd starts it again, unless somebody has stopped it.
void RetryMountUnit(const std::string& mountpoint);

bool IsSystemStopping();

}  // namespace shoal::fuse
