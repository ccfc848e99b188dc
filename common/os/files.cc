#include "common/os/files.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <mutex>
#include <shared_mutex>

#include "common/base/checksum.h"
#include "common/os/encryption.h"
#include "common/os/file_error.h"
#include "common/os/sync_count.h"
#include "common/os/system_calls.h"
#include "common/os/uncached.h"

namespace shoal {
namespace {

std::unexpected<Error> FailErrno(std::string_view call, const std::string& path) {
  int error = errno;
  ExitIfLocked();
  Error why = ErrnoError(error, std::string(call) + " " + path);
  if (error == ENOKEY) why.message += " (the directory is encrypted and locked: see 'fscrypt unlock')";
  return Fail(std::move(why));
}

std::unexpected<Error> FailFile(std::string_view call, const std::string& path) {
  int error = errno;
  return Fail(FileError(error, std::string(call) + " " + path));
}

std::unexpected<Error> FailSync(std::string_view call, const std::string& path) {
  int error = errno;
  return Fail(SyncError(error, std::string(call) + " " + path));
}

class PosixFile : public DiskFile {
 public:
  PosixFile(int fd, std::string path, bool writable) : fd_(fd), path_(std::move(path)), writable_(writable) {}
  ~PosixFile() override { close(fd_); }

  Result<size_t> Read(uint64_t offset, std::span<uint8_t> into) override {
    size_t done = 0;
    while (done < into.size()) {
      ssize_t n = pread(fd_, into.data() + done, into.size() - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return FailFile("read", path_);
      if (n == 0) break;
      done += static_cast<size_t>(n);
    }
    return done;
  }

  Result<size_t> ReadCached(uint64_t offset, std::span<uint8_t> into) override {
    size_t done = 0;
    while (done < into.size()) {
      iovec piece{into.data() + done, into.size() - done};
      ssize_t n = preadv2(fd_, &piece, 1, static_cast<off_t>(offset + done), RWF_NOWAIT);
      if (n < 0 && errno == EINTR) continue;
      if (n < 0 && (errno == EAGAIN || errno == EOPNOTSUPP)) return Fail(ErrorCode::kWouldBlock);
      if (n < 0) return FailFile("read", path_);
      // Linux 5.9 and 5.10 may say 0 before the end of the file (preadv2(2), "BUGS").
      if (n == 0 && offset + done < Size().value_or(UINT64_MAX)) return Fail(ErrorCode::kWouldBlock);
      if (n == 0) break;
      done += static_cast<size_t>(n);
    }
    return done;
  }

  Result<size_t> ReadDisk(uint64_t offset, std::span<uint8_t> into) override {
    return shoal::ReadDisk(fd_, path_, offset, into);
  }

  Result<size_t> ReadDirect(uint64_t offset, std::span<uint8_t> into) override {
    Result<size_t> read = shoal::ReadDirect(fd_, path_, offset, into);
    return read || read.error().code != ErrorCode::kNotSupported ? read : Read(offset, into);
  }

  Status WriteDirect(uint64_t offset, Pieces pieces) override {
    TRY(CheckWritable());
    const std::unique_lock no_sync(syncing_, std::try_to_lock);
    if (!no_sync) return WritePieces(offset, pieces);
    Status written = shoal::WriteDirect(fd_, path_, offset, pieces);
    return written || written.error().code != ErrorCode::kNotSupported ? written : WritePieces(offset, pieces);
  }

  // Only the flags that wait take an error from the descriptor (sync_file_range in Linux's fs/sync.c).
  void StartWriteBack(uint64_t offset, uint64_t length) override {
    sync_file_range(fd_, static_cast<off_t>(offset), static_cast<off_t>(length), SYNC_FILE_RANGE_WRITE);
  }

  bool IsCached(uint64_t offset, size_t length) override {
    return Residence(fd_, offset, length).value_or(Cached::kAll) == Cached::kAll;
  }

  void Prefetch(uint64_t offset, size_t length) override {
    posix_fadvise(fd_, static_cast<off_t>(offset), static_cast<off_t>(length), POSIX_FADV_WILLNEED);
  }

  Status Write(uint64_t offset, std::span<const uint8_t> bytes) override {
    TRY(CheckWritable());
    size_t done = 0;
    while (done < bytes.size()) {
      ssize_t n = pwrite(fd_, bytes.data() + done, bytes.size() - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return FailFile("write", path_);
      done += static_cast<size_t>(n);
    }
    return {};
  }

  Status SyncData() override {
    const std::shared_lock no_direct_write(syncing_);
    syncs_of_process.Add();
    return fdatasync(fd_) == 0 ? Status() : FailSync("fdatasync", path_);
  }
  Status SyncWithTimes() override {
    const std::shared_lock no_direct_write(syncing_);
    syncs_of_process.Add();
    return fsync(fd_) == 0 ? Status() : FailSync("fsync", path_);
  }
  // syncfs writes everything out, but need not flush the disk's own cache behind it: XFS does so only with its log, if
  // there is something in that (xfs_fs_sync_fs), and ext4 without a journal before it writes the metadata
  // (sync_filesystem). fdatasync of any file flushes it, also of one that has not changed (xfs_file_fsync,
  // ext4_sync_file). Of other file systems that is not known. Before Linux 5.8 it reports no errors (syncfs(2)).
  Status SyncFileSystem() override {
    struct statfs fs;
    if (fstatfs(fd_, &fs) != 0) return FailErrno("statfs", path_);
    if ((fs.f_type != EXT4_SUPER_MAGIC && fs.f_type != XFS_SUPER_MAGIC) || !IsLinuxAtLeast(5, 8))
      return Fail(ErrorCode::kNotSupported, "syncfs is not enough for " + path_);
    syncs_of_process.Add();
    return syncfs(fd_) == 0 ? SyncData() : FailSync("syncfs", path_);
  }
  Status Truncate(uint64_t size) override {
    TRY(CheckWritable());
    return ftruncate(fd_, static_cast<off_t>(size)) == 0 ? Status() : FailFile("truncate", path_);
  }
  Status PunchHole(uint64_t offset, uint64_t length) override {
    TRY(CheckWritable());
    int mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    if (fallocate(fd_, mode, static_cast<off_t>(offset), static_cast<off_t>(length)) == 0) return {};
    return FailErrno("punch a hole in", path_);
  }
  Result<uint64_t> Size() override {
    struct stat st;
    if (fstat(fd_, &st) != 0) return FailErrno("stat", path_);
    return static_cast<uint64_t>(st.st_size);
  }
  Result<uint64_t> AllocatedBytes() override {
    struct stat st;
    if (fstat(fd_, &st) != 0) return FailErrno("stat", path_);
    return static_cast<uint64_t>(st.st_blocks) * 512;
  }

  // Only where a file keeps its number for life; elsewhere (FUSE, NFS) it may have another one when it is opened again.
  uint64_t Number() override {
    struct statfs fs;
    struct stat st;
    if (fstatfs(fd_, &fs) != 0 || fstat(fd_, &st) != 0) return 0;
    switch (static_cast<uint64_t>(fs.f_type)) {
      case EXT4_SUPER_MAGIC:
      case XFS_SUPER_MAGIC:
      case BTRFS_SUPER_MAGIC:
      case TMPFS_MAGIC: return st.st_ino;
      default: return 0;
    }
  }

 private:
  Status CheckWritable() const {
    return writable_ ? Status() : Fail(ErrorCode::kReadOnly, path_ + " was opened to be read only");
  }

  int fd_;
  std::string path_;
  bool writable_;
  // Keeps direct writes and syncs apart. A sync in the middle of one leaves the inode clean, and on ext4 without a
  // journal the next sync may then miss the write's extent (before Linux's commit 1308255bbf84).
  std::shared_mutex syncing_;
};

class PosixFiles : public Files {
 public:
  Result<std::unique_ptr<DiskFile>> Open(const std::string& path, Mode mode) override {
    int flags = O_CLOEXEC | O_NOFOLLOW;
    flags |= mode == Mode::kRead ? O_RDONLY : O_RDWR;
    if (mode == Mode::kCreate) flags |= O_CREAT | O_EXCL;
    int fd = open(path.c_str(), flags, 0640);
    if (fd < 0) return FailErrno("open", path);
    // Else a read, or the mmap of IsCached, may wait for the journal (file_accessed in Linux). Only the owner may ask.
    (void)fcntl(fd, F_SETFL, O_NOATIME);
    return std::make_unique<PosixFile>(fd, path, mode != Mode::kRead);
  }

  Result<std::vector<std::string>> List(const std::string& path) override {
    DIR* dir = opendir(path.c_str());
    if (!dir) return FailErrno("list", path);
    std::vector<std::string> names;
    errno = 0;
    while (dirent* entry = readdir(dir)) {
      std::string_view name = entry->d_name;
      if (name != "." && name != "..") names.emplace_back(name);
      errno = 0;
    }
    int error = errno;
    closedir(dir);
    ExitIfLocked();
    if (error != 0) return Fail(ErrnoError(error, "list " + path));
    return names;
  }

  Status CreateDirectory(const std::string& path) override {
    return mkdir(path.c_str(), 0750) == 0 ? Status() : FailErrno("make directory", path);
  }
  Status Rename(const std::string& from, const std::string& to) override {
    return rename(from.c_str(), to.c_str()) == 0 ? Status() : FailErrno("rename to " + to + " from", from);
  }
  Status Unlink(const std::string& path) override {
    return unlink(path.c_str()) == 0 ? Status() : FailErrno("remove", path);
  }
  Status Link(const std::string& from, const std::string& to) override {
    return link(from.c_str(), to.c_str()) == 0 ? Status() : FailErrno("link to " + to + " from", from);
  }
  Status RemoveDirectory(const std::string& path) override {
    return rmdir(path.c_str()) == 0 ? Status() : FailErrno("remove directory", path);
  }
  Result<bool> Exists(const std::string& path) override {
    struct stat st;
    if (lstat(path.c_str(), &st) == 0) return true;
    ExitIfLocked();
    if (errno == ENOENT || errno == ENOTDIR) return false;
    return FailErrno("stat", path);
  }

  Status SyncDirectory(const std::string& path) override {
    int fd = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return FailErrno("open directory", path);
    syncs_of_process.Add();
    Status status = fsync(fd) == 0 ? Status() : FailSync("fsync directory", path);
    close(fd);
    return status;
  }

  Result<FileSystemSpace> Space(const std::string& path) override {
    struct statvfs vfs;
    struct stat st;
    if (statvfs(path.c_str(), &vfs) != 0 || stat(path.c_str(), &st) != 0) return FailErrno("statvfs", path);
    return FileSystemSpace{vfs.f_blocks * vfs.f_frsize,
                           vfs.f_bavail * vfs.f_frsize,
                           static_cast<uint64_t>(st.st_dev),
                           vfs.f_files,
                           vfs.f_favail,
                           vfs.f_frsize,
                           (vfs.f_bfree - std::min(vfs.f_bfree, vfs.f_bavail)) * vfs.f_frsize};
  }

  // Through a descriptor of its own: Linux reports an error of write-back once to each.
  Status WriteOut(const std::string& path, uint64_t offset) override {
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) return Fail(ErrorCode::kNotReady, "can't open " + path);
    const PosixFile closes(fd, path, false);
    constexpr unsigned kAll = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    if (sync_file_range(fd, static_cast<off_t>(offset), 0, kAll) == 0) return {};
    const bool refused = errno == ENOSYS || errno == EINVAL || errno == ESPIPE || errno == EOPNOTSUPP || errno == EPERM;
    return refused ? Fail(ErrorCode::kNotSupported, "can't write back " + path) : FailSync("write back", path);
  }

  Result<FileTimes> Times(const std::string& path) override {
    struct stat st;
    if (lstat(path.c_str(), &st) != 0) return FailErrno("stat", path);
    auto ns = [](const timespec& time) { return int64_t{time.tv_sec} * 1'000'000'000 + time.tv_nsec; };
    return FileTimes{ns(st.st_mtim), ns(st.st_ctim)};
  }

  Result<std::unique_ptr<DiskFile>> Lock(const std::string& path) override {
    int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0640);
    if (fd < 0 && errno == EROFS) {
      fd = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
      errno = EROFS;
    }
    if (fd < 0) return FailErrno("open", path);
    auto file = std::make_unique<PosixFile>(fd, path, true);
    if (flock(fd, LOCK_EX | LOCK_NB) == 0) return file;
    if (errno == EWOULDBLOCK) return Fail(ErrorCode::kBusy, path + " is locked by another process");
    return FailErrno("lock", path);
  }

  uint64_t BootId() override {
    static const uint64_t id = [this]() -> uint64_t {
      uint8_t text[64];  // a file of /proc, whose size says nothing
      auto file = Open("/proc/sys/kernel/random/boot_id", Mode::kRead);
      auto size = file ? (*file)->Read(0, text) : Result<size_t>(0);
      return size && *size > 0 ? Checksum(text, *size) : 0;
    }();
    return id;
  }
};

}  // namespace

Status DiskFile::WritePieces(uint64_t offset, Pieces pieces) {
  for (const std::span<const uint8_t> piece : pieces) {
    TRY(Write(offset, piece));
    offset += piece.size();
  }
  return {};
}

Files& RealFiles() {
  static PosixFiles files;
  return files;
}

Result<std::string> ReadSmallFile(Files& files, const std::string& path, size_t limit) {
  TRY_ASSIGN(auto file, files.Open(path, Files::Mode::kRead));
  TRY_ASSIGN(uint64_t size, file->Size());
  if (size > limit) return Fail(ErrorCode::kTooLarge, path + " is larger than " + std::to_string(limit) + " bytes");
  std::string content(size, '\0');
  TRY_ASSIGN(size_t n, file->Read(0, {reinterpret_cast<uint8_t*>(content.data()), content.size()}));
  content.resize(n);
  return content;
}

Status ReplaceFile(Files& files, const std::string& directory, const std::string& name, std::string_view content) {
  std::string temporary = directory + "/" + name + ".new";
  if (Status gone = files.Unlink(temporary); !gone && gone.error().code != ErrorCode::kNotFound) return gone;
  TRY_ASSIGN(auto file, files.Open(temporary, Files::Mode::kCreate));
  TRY(file->Write(0, {reinterpret_cast<const uint8_t*>(content.data()), content.size()}));
  TRY(file->SyncData());
  TRY(files.Rename(temporary, directory + "/" + name));
  return files.SyncDirectory(directory);
}

Status MakeDirectories(Files& files, const std::string& path) {
  TRY_ASSIGN(bool there, files.Exists(path));
  if (there || path.empty()) return {};
  size_t slash = path.find_last_not_of('/');
  slash = path.rfind('/', slash);
  std::string parent = slash == std::string::npos ? "." : slash == 0 ? "/" : path.substr(0, slash);
  TRY(MakeDirectories(files, parent));
  Status made = files.CreateDirectory(path);
  if (!made && made.error().code != ErrorCode::kExists) return made;
  return files.SyncDirectory(parent);
}

Status RemoveTree(Files& files, const std::string& path) {
  TRY_ASSIGN(bool there, files.Exists(path));
  if (!there) return {};
  auto names = files.List(path);
  if (!names) return files.Unlink(path);
  for (const std::string& name : *names) {
    TRY(RemoveTree(files, path + "/" + name));
  }
  return files.RemoveDirectory(path);
}

}  // namespace shoal
