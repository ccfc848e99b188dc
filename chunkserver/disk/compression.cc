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

// Returns what follows `start` in the first line of `file` that begins with it, or "" if no line does.
std::string RestOfLine(const std::string& file, const std::string& start) {
  std::ifstream lines(file);
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with(start)) return line.substr(start.size());
  }
  return "";
}

// Returns whether the mount that holds `directory` has a compress option (btrfs never shows "compress=no"). Looks the
// mount up by its id, because the device numbers of subvolumes are not in mountinfo.
bool IsMountedToCompress(const Descriptor& directory) {
  const std::string number = RestOfLine(fmt::format("/proc/self/fdinfo/{}", directory.get()), "mnt_id:\t");
  const std::string mount = RestOfLine("/proc/self/mountinfo", number + " ");
  return mount.find(",compress", mount.rfind(' ')) != std::string::npos;
}

// Returns the directory's chattr(1) flags, which new files inherit, or 0 on error.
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
