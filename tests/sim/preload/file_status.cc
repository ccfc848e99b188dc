// The attributes of files and file systems.
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/disk.h"

namespace shoal::sim {
namespace {

constexpr unsigned kMajor = 240;  // the simulated disks' major device number; Linux reserves it for local use

void Disguise(struct stat& status) {
  const File file = FileOf(status);
  if (!file.disk || file.disk->rewriting) return;
  const Inode& inode = InodeOf(file);
  status.st_dev = makedev(kMajor, file.disk->remounts << 8 | world->disks.IndexOf(*file.disk));
  if (inode.number) status.st_ino = inode.number;
  status.st_atim = status.st_mtim = ToTimespec(inode.modified);
  status.st_ctim = ToTimespec(inode.changed);
}

// Adjusts the result of a statfs or statvfs call to the simulated disk: its type, and no free blocks or inodes while it
// injects ENOSPC. `Space` is struct statfs or struct statvfs.
template <typename Space>
int DisguiseSpace(int result, File file, Space& space) {
  if (result != 0 || !file.disk) return result;
  const Disk& disk = *file.disk;
  const int lacking = disk.error == ENOSPC && !disk.failing_inode ? disk.failing : 0;
  space.f_fsid = {};
  if (lacking & kGrow) space.f_bfree = space.f_bavail = 0;
  if (lacking & kCreate) space.f_ffree = 0;
  if constexpr (std::is_same_v<Space, struct statvfs>) space.f_favail = space.f_ffree;
  else if (disk.ext4) space.f_type = EXT4_SUPER_MAGIC;
  return 0;
}

int Changed(int result, File file) {
  if (result == 0) Touch(file, false);
  return result;
}

statx_timestamp ToStatx(timespec time) { return {time.tv_sec, static_cast<uint32_t>(time.tv_nsec)}; }

}  // namespace

REPLACE(int, fstatat, int at, const char* path, struct stat* status, int flags) {
  if (*path && AnyDiskFault(kStat))
    if (const int error = Access(FileAt(at, path, flags), kStat)) return Fail(error);
  if (Kernel(SYS_newfstatat, at, path, status, flags) != 0) return -1;
  Disguise(*status);
  return 0;
}
REPLACE(int, stat, const char* path, struct stat* status) { return replaced_fstatat(AT_FDCWD, path, status, 0); }
REPLACE(int, lstat, const char* path, struct stat* status) {
  return replaced_fstatat(AT_FDCWD, path, status, AT_SYMLINK_NOFOLLOW);
}
REPLACE(int, fstat, int fd, struct stat* status) { return replaced_fstatat(fd, "", status, AT_EMPTY_PATH); }
ALIAS(fstatat64, fstatat);
ALIAS(stat64, stat);
ALIAS(lstat64, lstat);
ALIAS(fstat64, fstat);

// Code that was built for a glibc before 2.33 calls these instead, as conda-forge's libstdc++ and Python do. The first
// argument is the version of struct stat, of which a 64-bit machine has only one.
REPLACE(int, __fxstatat, int, int at, const char* path, struct stat* status, int flags) {
  return replaced_fstatat(at, path, status, flags);
}
REPLACE(int, __xstat, int, const char* path, struct stat* status) { return replaced_stat(path, status); }
REPLACE(int, __lxstat, int, const char* path, struct stat* status) { return replaced_lstat(path, status); }
REPLACE(int, __fxstat, int, int fd, struct stat* status) { return replaced_fstat(fd, status); }
ALIAS(__fxstatat64, __fxstatat);
ALIAS(__xstat64, __xstat);
ALIAS(__lxstat64, __lxstat);
ALIAS(__fxstat64, __fxstat);

REPLACE(int, statx, int at, const char* path, int flags, unsigned, struct statx* extended) {
  struct stat status;
  if (replaced_fstatat(at, path, &status, flags & ~AT_STATX_SYNC_TYPE) != 0) return -1;
  if (Kernel(SYS_statx, at, path, flags, STATX_BASIC_STATS, extended) != 0) return -1;
  extended->stx_mask &= STATX_BASIC_STATS;
  extended->stx_ino = status.st_ino;
  extended->stx_dev_major = major(status.st_dev);
  extended->stx_dev_minor = minor(status.st_dev);
  extended->stx_atime = ToStatx(status.st_atim);
  extended->stx_mtime = ToStatx(status.st_mtim);
  extended->stx_ctime = ToStatx(status.st_ctim);
  return 0;
}

REPLACE(int, statfs, const char* path, struct statfs* space) {
  return DisguiseSpace(Kernel(SYS_statfs, path, space), FileAt(AT_FDCWD, path, 0), *space);
}
REPLACE(int, fstatfs, int fd, struct statfs* space) {
  return DisguiseSpace(Kernel(SYS_fstatfs, fd, space), Describe(fd).file, *space);
}
REPLACE(int, statvfs, const char* path, struct statvfs* space) {
  return DisguiseSpace(ORIGINAL(statvfs)(path, space), FileAt(AT_FDCWD, path, 0), *space);
}
REPLACE(int, fstatvfs, int fd, struct statvfs* space) {
  return DisguiseSpace(ORIGINAL(fstatvfs)(fd, space), Describe(fd).file, *space);
}
ALIAS(statfs64, statfs);
ALIAS(fstatfs64, fstatfs);
ALIAS(statvfs64, statvfs);
ALIAS(fstatvfs64, fstatvfs);

REPLACE(int, utimensat, int at, const char* path, const timespec* times, int flags) {
  if (Kernel(SYS_utimensat, at, path, times, flags) != 0) return -1;
  const File file = path ? FileAt(at, path, flags) : Describe(at).file;
  const bool to_now = !times || times[1].tv_nsec == UTIME_NOW;
  Touch(file, to_now);
  if (file.disk && !to_now && times[1].tv_nsec != UTIME_OMIT) InodeOf(file).modified = FromTimespec(times[1]);
  return 0;
}
REPLACE(int, futimens, int fd, const timespec* times) { return replaced_utimensat(fd, nullptr, times, 0); }

REPLACE(int, fchmod, int fd, mode_t mode) { return Changed(Kernel(SYS_fchmod, fd, mode), Describe(fd).file); }
REPLACE(int, fchmodat, int at, const char* path, mode_t mode, int flags) {
  return Changed(ORIGINAL(fchmodat)(at, path, mode, flags), FileAt(at, path, flags));
}
REPLACE(int, chmod, const char* path, mode_t mode) { return replaced_fchmodat(AT_FDCWD, path, mode, 0); }

}  // namespace shoal::sim
