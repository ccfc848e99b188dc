#include "fuse/mounting/file_pins.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <set>
#include <utility>

#include "fuse/mounting/mount_table.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

void AddIfFile(const std::string& process, const std::string& path, int flags, const std::string& device,
               std::vector<FilePin>* pins) {
  struct statx st {};
  if (statx(AT_FDCWD, path.c_str(), flags | AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_BASIC_STATS, &st) != 0) return;
  if ((S_ISREG(st.stx_mode) || S_ISLNK(st.stx_mode)) && DeviceOf(st) == device)
    pins->push_back({InodeId(st.stx_ino), st.stx_uid, st.stx_gid, ParsePid(process), S_ISLNK(st.stx_mode)});
}

// Returns whether the entry `number` in a /proc/PID/fd directory is an O_PATH descriptor. The link's permission bits
// show whether the descriptor reads or writes, and O_PATH has none (tid_fd_update_inode in Linux's fs/proc/fd.c).
bool IsPathDescriptor(int directory, const char* number) {
  struct stat link {};
  return fstatat(directory, number, &link, AT_SYMLINK_NOFOLLOW) == 0 && link.st_mode == S_IFLNK;
}

}  // namespace

// Processes with the same mount namespace and root directory see the same mounts, so only the first one's mount table
// is read. The calling process goes first, so that a kernel thread can't stand in for it: such a thread's root may also
// read as "/" and yet be another directory.
std::vector<FilePin> FindBoundFiles(const std::string& device, const std::vector<std::string>& processes,
                                    bool own_table) {
  std::set<std::pair<std::filesystem::path, std::filesystem::path>> views;
  const auto has_new_view = [&views](const std::string& process) {
    std::error_code hidden;
    const std::filesystem::path space = std::filesystem::read_symlink(process + "/ns/mnt", hidden);
    return !hidden && views.emplace(space, std::filesystem::read_symlink(process + "/root", hidden)).second;
  };
  std::vector<FilePin> pins;
  const auto search = [&](const std::string& process) {
    for (const MountEntry& mount : ReadMountTable(process)) {
      if (mount.device == device && mount.root != "/")
        AddIfFile(process, process + "/root" + mount.mountpoint, AT_SYMLINK_NOFOLLOW, device, &pins);
    }
  };
  if (const std::string self = fmt::format("/proc/{}", getpid()); has_new_view(self) && own_table) search(self);
  for (const std::string& process : processes) {
    if (has_new_view(process)) search(process);
  }
  return pins;
}

// Calls getdents64(2) with a small buffer, because readdir(3) would make the kernel create a thousand /proc entries at
// once. It goes through syscall(2), because an older glibc has no wrapper.
std::vector<FilePin> FindPathDescriptors(const std::string& device, const std::vector<std::string>& processes,
                                         Descriptors which) {
  std::vector<FilePin> pins;
  alignas(dirent64) std::array<char, 4096> entries;
  for (const std::string& process : processes) {
    const std::string folder = process + "/fd/";
    const Descriptor descriptors(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    for (ssize_t size;
         descriptors && (size = syscall(SYS_getdents64, descriptors.get(), entries.data(), entries.size())) > 0;) {
      for (ssize_t at = 0; at < size;) {
        const auto* entry = reinterpret_cast<const dirent64*>(entries.data() + at);
        at += entry->d_reclen;
        if (IsPathDescriptor(descriptors.get(), entry->d_name))
          AddIfFile(process, folder + entry->d_name, 0, device, &pins);
      }
      if (which == Descriptors::kLowest) break;
    }
  }
  return pins;
}

// The most recently assigned process id is the last field of /proc/loadavg (proc(5)).
uint32_t NewestProcessId() {
  const Descriptor file(open("/proc/loadavg", O_RDONLY | O_CLOEXEC));
  std::array<char, 128> text{};
  const char* field = read(file.get(), text.data(), text.size() - 1) > 0 ? std::strrchr(text.data(), ' ') : nullptr;
  return field ? static_cast<uint32_t>(std::strtoul(field, nullptr, 10)) : 0;
}

}  // namespace shoal::fuse
