#include "chunkserver/disk/compression.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include <fstream>

#include "common/base/log.h"
#include "common/os/descriptor.h"

namespace shoal {
namespace {

// What follows `start` in the first line that begins with it.
std::string RestOfLine(const std::string& file, const std::string& start) {
  std::ifstream lines(file);
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with(start)) return line.substr(start.size());
  }
  return "";
}

// By the mount's number: the devices of subvolumes are not in the table. btrfs shows no "compress=no".
bool IsMountedToCompress(const Descriptor& directory) {
  const std::string number = RestOfLine(fmt::format("/proc/self/fdinfo/{}", directory.get()), "mnt_id:\t");
  const std::string mount = RestOfLine("/proc/self/mountinfo", number + " ");
  return mount.find(",compress", mount.rfind(' ')) != std::string::npos;
}

// Those of chattr(1), which new files inherit.
int AttributesOf(const Descriptor& directory) {
  int attributes = 0;
  return ioctl(directory.get(), FS_IOC_GETFLAGS, &attributes) == 0 ? attributes : 0;
}

}  // namespace

bool ChooseBufferedIo(const std::string& directory, std::optional<bool> buffered_io) {
  const Descriptor top(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  struct statfs fs {};
  if (!top || fstatfs(top.get(), &fs) != 0 || fs.f_type != BTRFS_SUPER_MAGIC) return buffered_io.value_or(false);
  const int attributes = AttributesOf(Descriptor(openat(top.get(), "chunks/00", O_RDONLY | O_DIRECTORY | O_CLOEXEC)));
  const bool compresses = (attributes & FS_COMPR_FL) || IsMountedToCompress(top);
  if (!compresses) {
    if (AttributesOf(top) & FS_COMPR_FL) {
      LogWarning("{} is not compressed: its subdirectories lack its attribute c. Mount it with compress=zstd:1",
                 directory);
    }
  } else if (attributes & (FS_NOCOW_FL | FS_NOCOMP_FL)) {
    LogWarning("{} is not compressed: its subdirectories have the attribute {}, which overrides the mount option",
               directory, attributes & FS_NOCOW_FL ? "C (nodatacow)" : "m (no compression)");
  } else if (buffered_io == false) {
    LogWarning("{}: btrfs does not compress large writes, because buffered-io is false. Remove that setting",
               directory);
  } else {
    LogInfo("{} is compressed by btrfs, so all its data passes through the page cache", directory);
    return true;
  }
  return buffered_io.value_or(false);
}

}  // namespace shoal
