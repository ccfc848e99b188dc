// What the kernel says about the file system of a data directory: whose free space it shares, and when it was mounted.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "common/os/mount_info.h"

namespace shoal {

// Identifies the pool of free space that a directory uses. st_dev is not enough, because btrfs subvolumes and ZFS
// datasets share a pool but each have their own st_dev.
struct StoragePool {
  uint64_t id = 0;       // identifies the pool; reported as DiskReport.file_system
  uint64_t dataset = 0;  // st_dev of a ZFS dataset, else 0; reported as DiskReport.dataset
  bool copies_on_write = false;
};

// Returns the pool of the directory `path`, whose st_dev is `device`. If the pool can't be determined, treats the
// device as a pool of its own. May block.
StoragePool StoragePoolOf(const std::string& path, uint64_t device);
// Returns a number that changes, within one boot, when the file system on `device` is unmounted and mounted again, as
// it must be after its disk alone has lost power. A mount's own id won't do: each mount namespace has another, and
// systemd gives a service a new namespace at each start. May block.
uint64_t SuperblockOf(uint64_t device);
StoragePool ZfsPoolOf(std::span<const MountEntry> mounts, uint64_t device);

}  // namespace shoal
