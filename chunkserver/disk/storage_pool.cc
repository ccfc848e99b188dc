#include "chunkserver/disk/storage_pool.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "common/base/checksum.h"

namespace shoal {

StoragePool ZfsPoolOf(std::span<const MountEntry> mounts, uint64_t device) {
  const auto mount = std::ranges::find(mounts, fmt::format("{}:{}", major(device), minor(device)), &MountEntry::device);
  if (mount == mounts.end()) return {device};
  const std::string pool = mount->source.substr(0, mount->source.find('/'));
  return {Checksum(pool.data(), pool.size()), device, true};
}

// ext4 and XFS make a directory in sysfs for each superblock, and sysfs never reuses an inode number. Copy-on-write
// file systems need none, as they tear no block.
uint64_t SuperblockOf(uint64_t device) {
  std::error_code no_block_device;
  const std::string name =
      std::filesystem::read_symlink(fmt::format("/sys/dev/block/{}:{}", major(device), minor(device)), no_block_device)
          .filename();
  uint64_t directory = 0;
  for (const char* type : {"ext4", "xfs"}) {
    struct stat status {};
    if (!name.empty() && stat(fmt::format("/sys/fs/{}/{}", type, name).c_str(), &status) == 0)
      directory = status.st_ino;
  }
  return Checksum(&directory, sizeof directory, device);
}

StoragePool StoragePoolOf(const std::string& path, uint64_t device) {
  constexpr uint32_t kZfsMagic = 0x2fc12fc1;
  struct statfs system {};
  const uint32_t type = statfs(path.c_str(), &system) == 0 ? static_cast<uint32_t>(system.f_type) : 0;
  if (type == kZfsMagic) return ZfsPoolOf(ReadMountTable(), device);
  const int fd = type == BTRFS_SUPER_MAGIC ? open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
  if (fd < 0) return {device};
  btrfs_ioctl_fs_info_args info{};  // statfs's f_fsid won't do: like st_dev, it differs between subvolumes
  const bool told = ioctl(fd, BTRFS_IOC_FS_INFO, &info) == 0;
  close(fd);
  return {told ? Checksum(info.fsid, sizeof info.fsid) : device, 0, true};
}

}  // namespace shoal
