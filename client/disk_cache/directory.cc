#include "client/disk_cache/directory.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>

#include "common/base/checksum.h"
#include "common/os/file_error.h"
#include "common/os/mount_info.h"

namespace shoal::client {
namespace {

constexpr std::string_view kCacheFiles = "shoal-cache-";
constexpr long kFuseType = 0x65735546;  // in linux/magic.h only since Linux 5.17
// Bytes that the cache leaves free, or 5% of the file system if that is less.
constexpr uint64_t kMostLeftFree = 1 << 30;

std::unexpected<Error> Unfit(const std::string& path, std::string_view why) {
  return Fail(ErrorCode::kInvalidArgument, fmt::format("the cache directory {} {}", path, why));
}

std::unexpected<Error> FailToOpen(const std::string& path) {
  const int error = errno;
  if (error == ENOENT) return Unfit(path, "is a broken link, or the directory above it does not exist");
  if (error == ENOTDIR || error == EACCES || error == EPERM || error == ELOOP || error == ENAMETOOLONG)
    return Unfit(path, fmt::format("can't be used: {}", std::strerror(error)));
  return Fail(FileError(error, "opening the directory"));
}

// Returns whether `path` is on a Shoal mount, where a mount might store its cache in itself. Checks the device, because
// the path may lead there through a symbolic link.
bool IsOnShoal(const std::string& path) {
  struct stat st;
  struct statfs system;
  const std::string nearest = stat(path.c_str(), &st) == 0 ? path : path.substr(0, path.rfind('/') + 1) + ".";
  if (stat(nearest.c_str(), &st) != 0 || statfs(nearest.c_str(), &system) != 0 || system.f_type != kFuseType)
    return false;
  const std::string device = fmt::format("{}:{}", major(st.st_dev), minor(st.st_dev));
  return std::ranges::any_of(MountsOf(device), &MountEntry::is_shoal);
}

// Returns the id of the process that holds the flock on the directory, or 0 if /proc/locks does not show it.
int HolderOfLock(const struct stat& st) {
  const std::string file = fmt::format(" {:02x}:{:02x}:{} ", major(st.st_dev), minor(st.st_dev), st.st_ino);
  std::ifstream locks("/proc/locks");
  int process = 0;
  for (std::string line; process == 0 && std::getline(locks, line);) {
    if (line.contains(file) && std::sscanf(line.c_str(), "%*s FLOCK %*s %*s %d", &process) != 1) process = 0;
  }
  return process;
}

std::unexpected<Error> FailLocked(const std::string& path, int holder) {
  // A process that has exited keeps its lock while one of its threads is stuck on the disk.
  std::ifstream status(fmt::format("/proc/{}/status", holder));
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("State:\tZ"))
      return Fail(ErrorCode::kNotReady, "its disk does not answer an earlier mount, which still has the lock");
  }
  return Fail(ErrorCode::kBusy,
              fmt::format("the cache directory {} is in use by another mount or program{}: give each one its own. A "
                          "mount that was unmounted here goes on while a container or program still has it",
                          path, holder > 0 ? fmt::format(" (process {})", holder) : ""));
}

}  // namespace

Result<std::shared_ptr<CacheDirectory>> CacheDirectory::Open(const std::string& path, std::string cluster) {
  if (IsOnShoal(path)) return Unfit(path, "lies in a Shoal mount: name a directory on a disk of this machine");
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return FailToOpen(path);
  auto directory = std::make_shared<CacheDirectory>();
  directory->fd_ = Descriptor(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory->fd_) return FailToOpen(path);
  std::erase_if(cluster, [](unsigned char c) { return !std::isalnum(c) && c != '-'; });
  directory->prefix_ = std::string(kCacheFiles) + cluster;
  directory->seed_ = Checksum(cluster);
  TRY(directory->Claim(path));
  return directory;
}

Status CacheDirectory::Claim(const std::string& path) {
  struct stat st;
  struct statvfs space;
  if (fstat(fd_.get(), &st) != 0 || fstatvfs(fd_.get(), &space) != 0) return FailToOpen(path);
  capacity_ = uint64_t{space.f_blocks} * space.f_frsize;
  if (st.st_uid != geteuid()) return Unfit(path, "belongs to another user: name a new directory");
  if (st.st_mode & S_ISVTX) return Unfit(path, "is shared by all users: name a new directory in it");
  if (flock(fd_.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return FailToOpen(path);
    return FailLocked(path, HolderOfLock(st));
  }
  TRY_ASSIGN(const std::vector<std::string> names, List());
  const auto has = [&names](std::string_view prefix) {
    return std::ranges::any_of(names, [prefix](const std::string& name) { return name.starts_with(prefix); });
  };
  if (!has(prefix_) && has(kCacheFiles))
    return Unfit(path, "holds the cache of another cluster: empty it, or name another directory");
  if (!has(prefix_) && !names.empty()) return Unfit(path, "has other files in it: name a new or empty directory");
  if ((st.st_mode & 07777) != 0700 && fchmod(fd_.get(), 0700) != 0) return FailToOpen(path);
  // Create an empty file named after the cluster, which identifies the directory even when it has no segment files.
  if (std::ranges::count(names, prefix_) == 0 &&
      !Descriptor(openat(fd_.get(), prefix_.c_str(), O_RDONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)))
    return FailToOpen(path);
  for (const std::string& name : names) {
    const uint64_t segment = std::strtoull(name.substr(name.rfind('.') + 1).c_str(), nullptr, 16);
    if (name == FileName(segment)) segments_.push_back(segment);
  }
  std::ranges::sort(segments_);
  return {};
}

Result<std::vector<std::string>> CacheDirectory::List() const {
  Descriptor again(openat(fd_.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  DIR* listing = again ? fdopendir(again.get()) : nullptr;
  if (!listing) return Fail(FileError(errno, "listing the directory"));
  again.Release();
  std::vector<std::string> names;
  for (const dirent* entry; errno = 0, (entry = readdir(listing));) {
    const std::string_view name = entry->d_name;
    if (name != "." && name != ".." && name != "lost+found") names.emplace_back(name);
  }
  const int error = errno;
  closedir(listing);
  if (error != 0) return Fail(FileError(error, "listing the directory"));
  return names;
}

void CacheDirectory::Unlock() const { flock(fd_.get(), LOCK_UN); }

std::string CacheDirectory::FileName(uint64_t segment) const { return fmt::format("{}.{:016x}", prefix_, segment); }

Result<Descriptor> CacheDirectory::OpenSegment(uint64_t name, int flags) const {
  Descriptor file(openat(fd_.get(), FileName(name).c_str(), flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600));
  if (file) return file;
  if (errno == ENOENT) return Fail(ErrorCode::kNotFound, "its files were removed");
  return Fail(FileError(errno, "opening a segment"));
}

Status CacheDirectory::RemoveSegment(uint64_t name) const {
  if (unlinkat(fd_.get(), FileName(name).c_str(), 0) == 0 || errno == ENOENT) return {};
  return Fail(FileError(errno, "removing a segment"));
}

Status CacheDirectory::CheckRoom() const {
  struct statvfs space;
  if (fstatvfs(fd_.get(), &space) != 0) return Fail(FileError(errno, "asking for free space"));
  if (uint64_t{space.f_bavail} * space.f_frsize >= std::min(capacity_ / 20, kMostLeftFree)) return {};
  return Fail(ErrorCode::kNoSpace);
}

}  // namespace shoal::client
