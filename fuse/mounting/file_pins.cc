#include "fuse/mounting/file_pins.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <memory>
#include <set>
#include <utility>

#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {
namespace {

void AddIfFile(const std::string& process, const std::string& path, const std::string& device,
               std::vector<FilePin>* pins) {
  struct statx st {};
  if (statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_BASIC_STATS, &st) != 0) return;
  if (S_ISREG(st.stx_mode) && fmt::format("{}:{}", st.stx_dev_major, st.stx_dev_minor) == device)
    pins->push_back({InodeId(st.stx_ino), st.stx_uid, st.stx_gid, PidOf(process)});
}

// The link's mode shows whether the descriptor reads or writes (tid_fd_update_inode in Linux's fs/proc/fd.c).
bool IsPathDescriptor(int directory, const char* number) {
  struct stat link {};
  return fstatat(directory, number, &link, AT_SYMLINK_NOFOLLOW) == 0 && link.st_mode == S_IFLNK;
}

}  // namespace

// A process sees only the mounts below its root. That of a kernel thread may read "/" and be another.
std::vector<FilePin> FindBoundFiles(const std::string& device) {
  std::vector<std::string> processes = Processes();
  processes.insert(processes.begin(), fmt::format("/proc/{}", getpid()));
  std::set<std::pair<std::filesystem::path, std::filesystem::path>> views;
  std::vector<FilePin> pins;
  for (const std::string& process : processes) {
    std::error_code hidden;
    const std::filesystem::path space = std::filesystem::read_symlink(process + "/ns/mnt", hidden);
    if (hidden || !views.emplace(space, std::filesystem::read_symlink(process + "/root", hidden)).second) continue;
    for (const MountEntry& mount : ReadMountTable(process)) {
      if (mount.device == device && mount.root != "/")
        AddIfFile(process, process + "/root" + mount.mountpoint, device, &pins);
    }
  }
  return pins;
}

std::vector<FilePin> FindPathDescriptors(const std::string& device, const std::vector<std::string>& processes) {
  std::vector<FilePin> pins;
  for (const std::string& process : processes) {
    const std::string folder = process + "/fd/";
    const std::unique_ptr<DIR, int (*)(DIR*)> descriptors(opendir(folder.c_str()), closedir);
    while (const dirent* entry = descriptors ? readdir(descriptors.get()) : nullptr) {
      if (IsPathDescriptor(dirfd(descriptors.get()), entry->d_name))
        AddIfFile(process, folder + entry->d_name, device, &pins);
    }
  }
  return pins;
}

}  // namespace shoal::fuse
