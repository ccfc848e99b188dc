#include "chunkserver/disk/storage_pool.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>

#include "common/base/checksum.h"

namespace shoal {

StoragePool ZfsPoolOf(std::span<const MountEntry> mounts, uint64_t device) {
  const auto mount = std::ranges::find(mounts, fmt::format("{}:{}", major(device), minor(device)), &MountEntry::device);
  if (mount == mounts.end()) return {device};
  const std::string pool = mount->source.substr(0, mount->source.find('/'));
  return {Checksum(pool.data(), pool.size()), device, true};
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
