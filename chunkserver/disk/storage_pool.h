// Which data directories draw on the same free space.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "common/os/mount_info.h"

namespace shoal {

// Each subvolume of btrfs and each dataset of ZFS has an st_dev of its own. A plain value.
struct StoragePool {
  uint64_t id = 0;       // as DiskReport.file_system
  uint64_t dataset = 0;  // as DiskReport.dataset
  bool copies_on_write = false;
};

// Of the directory with that st_dev. Blocks. What can't be found out counts as a file system by itself.
StoragePool StoragePoolOf(const std::string& path, uint64_t device);
StoragePool ZfsPoolOf(std::span<const MountEntry> mounts, uint64_t device);

}  // namespace shoal
