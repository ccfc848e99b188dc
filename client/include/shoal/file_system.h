// libshoal: the C++ API of the Shoal distributed file system.
//
//   auto fs = shoal::FileSystem::Connect({.config_file = "shoal-dev/shoal.conf"});
//   auto file = (*fs)->Open("/logs/today", shoal::OpenOptions::Append());
//   file->Append("hello\n");
//   file->Fsync();
//
// Link with the CMake package: find_package(shoal), target shoal::shoal.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "shoal/areas.h"
#include "shoal/changes.h"
#include "shoal/error.h"
#include "shoal/types.h"

#define SHOAL_API __attribute__((visibility("default")))

namespace shoal {

namespace api_internal {
struct Shared;
struct FileState;
struct DirectoryState;
struct FeedState;
}  // namespace api_internal

// While a call of this thread takes longer than a tenth of a second, `watch` is asked on this thread, about ten times a
// second, whether it shall go on. If not, it fails at once with ECANCELED; what it was doing may still be done. `watch`
// may use this library, though not end what the call uses, and nobody watches its own calls. Null: nobody watches.
SHOAL_API void WatchCalls(Watch watch);

// An open file. Owner: whoever got it from FileSystem::Open; movable. Any thread may call any function, also several
// at once; writes to overlapping ranges that run at the same time end in one order or the other. It keeps its
// FileSystem's connections alive.
//
// Offsets and lengths are bytes; a file has at most 2^52 of them. Errors: FsError, with EBADF after Close.
//
// Durability: bytes written are gathered in this process for at most a second (see ConnectOptions::write_memory) and
// are lost with it until Flush, Fsync, DataSync or Close has returned (after Close also if the metaserver dies in the
// same moment). After Fsync or DataSync they survive a power cut of the whole cluster. An error of writing out that
// happened in the background is returned once by the next of these four.
class SHOAL_API File {
 public:
  using Done = std::function<void(FsResult<size_t>)>;

  File() = default;  // not open
  ~File();           // closes; an error of that is lost (call Close to see it)
  File(File&&) noexcept;
  File& operator=(File&&) noexcept;

  bool is_open() const { return state_ != nullptr; }
  uint64_t inode() const;

  // Up to `length` bytes from `offset` into `to`; fewer only at the end of the file (0: at or behind it).
  FsResult<size_t> Pread(void* to, size_t length, uint64_t offset) const;
  // Writes all of it, or fails. A hole before it reads as zeros. With OpenOptions::append it goes to the end instead,
  // and up to 16 MiB stay in one piece.
  FsResult<size_t> Pwrite(const void* from, size_t length, uint64_t offset);
  FsResult<size_t> Pwrite(std::string_view bytes, uint64_t offset) {
    return Pwrite(bytes.data(), bytes.size(), offset);
  }
  // Puts a record of up to 16 MiB at the end, whoever else appends anywhere, and returns the offset at which it begins.
  // Then others see it, and it survives the death of any process. A record is part of the file as a whole, once, or not
  // at all, whatever process or server dies meanwhile; a power cut of the whole cluster may take what no Fsync has
  // covered. After an error it is not there; only after ETIMEDOUT and ECANCELED it may be.
  // Each call waits for the servers; those of several threads on one file wait together. Many small pieces of which the
  // last may be lost, as of a log, are faster with Pwrite and OpenOptions::append.
  FsResult<uint64_t> Append(const void* from, size_t length);
  FsResult<uint64_t> Append(std::string_view bytes) { return Append(bytes.data(), bytes.size()); }

  // The same without waiting. The memory must stay until the future is ready or `done` was called. `done` runs on the
  // library's own thread: it must not wait for anything, least of all for this library. Writes take effect in the
  // order of these calls, and a later Flush or Fsync covers them.
  std::future<FsResult<size_t>> PreadAsync(void* to, size_t length, uint64_t offset) const;
  std::future<FsResult<size_t>> PwriteAsync(const void* from, size_t length, uint64_t offset);
  std::future<FsStatus> FsyncAsync();
  void PreadAsync(void* to, size_t length, uint64_t offset, Done done) const;
  void PwriteAsync(const void* from, size_t length, uint64_t offset, Done done);
  void FsyncAsync(std::function<void(FsStatus)> done);

  // `mode` as in fallocate(2): 0, KEEP_SIZE, PUNCH_HOLE | KEEP_SIZE, ZERO_RANGE, ZERO_RANGE | KEEP_SIZE.
  FsStatus Fallocate(int mode, uint64_t offset, uint64_t length);
  // Where data, or a hole, begins at or after `offset`; ENXIO as with lseek(2).
  FsResult<uint64_t> SeekData(uint64_t offset) const;
  FsResult<uint64_t> SeekHole(uint64_t offset) const;
  // Copies to another file on the same connection, or within this one; the bytes pass from server to server. Returns
  // how many: fewer only at the end of this file.
  FsResult<uint64_t> CopyRange(uint64_t offset, File& to, uint64_t to_offset, uint64_t length) const;

  // Locks a range for this File, against all others and fcntl(2)'s locks of mounts; `length` 0: to the end, wherever
  // that will be. If somebody else has a lock there, it waits, or fails with EAGAIN. Close gives the locks up.
  FsStatus Lock(FileLock lock, uint64_t offset = 0, uint64_t length = 0, bool wait = true);
  // flock(2).
  FsStatus Flock(FileLock lock, bool wait = true);

  FsStatus Truncate(uint64_t size);  // cuts, or grows with zeros
  FsResult<uint64_t> Size() const;   // with what was written here and is still on its way
  FsResult<FileInfo> Stat() const;
  FsStatus Flush();     // everything written is at the chunkservers, and others see it
  FsStatus Fsync();     // ... and on the disks, with all metadata
  FsStatus DataSync();  // ... without times
  // Waits for calls under way, flushes (but see FileSystem::SetFlushOnClose), and ends this File, also when it fails.
  FsStatus Close();

 private:
  friend struct api_internal::Shared;
  std::shared_ptr<api_internal::FileState> state_;
};

// An open directory. It is listed part by part: however many names it has, that takes no more memory. Owner: whoever
// got it from OpenDirectory; movable. One thread at a time may call Next, and any thread the rest.
class SHOAL_API Directory {
 public:
  Directory() = default;  // EBADF
  // All entries but "." and "..", in no order, then nothing; entries made or removed meanwhile may be there or not.
  FsResult<std::optional<ListEntry>> Next();

  // FileSystem's calls of these names, as openat(2) and its like: a path that does not begin with '/' is taken from
  // this directory, also after it was renamed. An empty path means the directory itself.
  FsResult<File> Open(std::string_view path, const OpenOptions& options = {}) const;
  FsResult<Directory> OpenDirectory(std::string_view path) const;
  FsResult<FileInfo> Stat(std::string_view path) const;
  FsResult<FileInfo> Lstat(std::string_view path) const;
  FsStatus Mkdir(std::string_view path, uint32_t mode = 0755) const;
  FsStatus Unlink(std::string_view path) const;
  FsStatus Rmdir(std::string_view path) const;
  // `to` is taken from `other`. EXDEV: that is of another FileSystem.
  FsStatus Rename(std::string_view from, const Directory& other, std::string_view to, bool replace = true) const;

 private:
  friend struct api_internal::Shared;
  std::shared_ptr<api_internal::DirectoryState> state_;
};

// The changes at and below a path, in the order in which they were made. Owner: whoever got it from FollowChanges;
// movable. One thread at a time may use it. It keeps its FileSystem's connections alive.
class SHOAL_API ChangeFeed {
 public:
  ChangeFeed() = default;  // EBADF
  // The next change. Nothing: all that were made before this call have been returned, and no other has come within
  // `wait`. No change is left out silently: ESTALE if some have expired, if the feed was turned off, its directory
  // removed, or the metadata restored. The program must then follow anew without a cursor, and after that rescan.
  FsResult<std::optional<ChangeEvent>> Next(std::chrono::milliseconds wait = {});
  // For FollowOptions: the place behind what Next has returned. It is short, and plain ASCII.
  std::string cursor() const;
  // How many changes Next can return without asking the cluster. When there are none is a good time to save the cursor.
  size_t pending() const;
  // Whether changes from before the feed was opened may still come. A listing of the past ends when this is false.
  bool is_behind() const;
  // Changes before this time had expired, or were not recorded yet, when the feed was opened.
  FileTime complete_since() const;

 private:
  friend class FileSystem;
  friend struct api_internal::Shared;
  std::shared_ptr<api_internal::FeedState> state_;
};

// One client of one cluster: a session, its connections and a thread. Owner: the program; it lives on while Files are
// open. Any thread may call any function, also several at once. In a child of fork() nothing of the parent's works:
// calls fail at once with ECANCELED, and the child connects anew.
//
// Paths are bytes, separated by '/', taken from ConnectOptions::root (a leading '/' changes nothing); symbolic links
// are followed as in open(2), the last one too, except by Lstat, Remove, Rename, Readlink and Link.
//
// Errors: FsError with the errno that the system call of that name has. While no server answers, calls wait and repeat
// themselves (each change is done exactly once) until ConnectOptions::timeout, then ETIMEDOUT.
//
// Durability: changes of names and attributes, when a call returns, survive the death of any process, and a power cut
// two seconds later, or at once after Fsync of the file or SyncAll.
class SHOAL_API FileSystem {
 public:
  // Waits for a metaserver up to options.timeout. EINVAL at once if nobody knows a host of that name.
  static FsResult<std::unique_ptr<FileSystem>> Connect(const ConnectOptions& options);
  // The same, and what is read is kept on this machine's disk. EBUSY if another connection uses the directory.
  static FsResult<std::unique_ptr<FileSystem>> Connect(const ConnectOptions& options, const CacheOptions& cache);
  ~FileSystem();  // Disconnect, if no File is open
  FileSystem(const FileSystem&) = delete;
  FileSystem& operator=(const FileSystem&) = delete;

  // Writes out everything and ends the session; Files still open fail with EBADF or ECANCELED from now on.
  FsStatus Disconnect();
  // Another root or identity on the same connection and in the same session, which end with the last that uses them.
  FsResult<std::unique_ptr<FileSystem>> Share(const ShareOptions& options);

  // False: File::Close does not wait for the chunkservers, as close(2) on a mount does not, and many small files are
  // written several times as fast. Others see the bytes all the same. They are lost with this process until SyncAll or
  // Disconnect has returned, which also report the first error of such files. Default: true; Share passes it on.
  void SetFlushOnClose(bool flush);
  // True: reading or copying a file updates its access time, as with the mount option relatime. No read waits for that.
  // Default: true; Share passes it on.
  void SetAtime(bool update);
  // The permission bits that new files and directories don't get, unless their directory has a default ACL. Default
  // (nullopt): the process's umask at the time of each call. Share passes it on.
  void SetUmask(std::optional<uint32_t> mask);

  FsResult<File> Open(std::string_view path, const OpenOptions& options = {});
  FsResult<FileInfo> Stat(std::string_view path);
  FsResult<FileInfo> Lstat(std::string_view path);
  FsResult<bool> Exists(std::string_view path);
  // All entries but "." and "..", in no order; entries made or removed meanwhile may be there or not.
  FsResult<std::vector<ListEntry>> List(std::string_view path);
  FsResult<Directory> OpenDirectory(std::string_view path);

  FsStatus Mkdir(std::string_view path, uint32_t mode = 0755);
  FsStatus Mkdirs(std::string_view path, uint32_t mode = 0755);  // with parents; fine if it exists
  FsStatus Remove(std::string_view path);                        // a file, a link, or an empty directory
  FsStatus Unlink(std::string_view path);                        // EISDIR for a directory
  FsStatus Rmdir(std::string_view path);                         // ENOTDIR for anything else
  // Whatever it is, with all that is below it; the servers do it by themselves. What can't be removed stays, the rest
  // goes, and the first error is returned.
  FsStatus RemoveTree(std::string_view path);
  // A file, a link, or a directory with all that is below it, as `cp -a` copies it. The bytes pass from server to
  // server, and are verified. An existing file is replaced when the copy is whole; a directory must not exist. What
  // can't be copied is left out, and the first error is returned. After an interruption, the same call resumes.
  FsStatus CopyTree(std::string_view from, std::string_view to);
  FsStatus Rename(std::string_view from, std::string_view to, bool replace = true);
  // Renames; or, where a quota forbids that (EXDEV), copies, and removes the source once the copy is whole and durable.
  // If the copy fails, or the source changes during it (EBUSY), nothing is moved. What changes later, or can't be
  // removed, stays at the source beside its copy, and the call fails too.
  FsStatus Move(std::string_view from, std::string_view to, bool replace = true);
  FsStatus Link(std::string_view existing, std::string_view path);
  FsStatus Symlink(std::string_view target, std::string_view path);
  FsResult<std::string> Readlink(std::string_view path);

  FsStatus Truncate(std::string_view path, uint64_t size);
  FsStatus Chmod(std::string_view path, uint32_t mode);
  FsStatus Chown(std::string_view path, std::optional<uint32_t> uid, std::optional<uint32_t> gid);
  // What is not given stays.
  FsStatus Utimens(std::string_view path, std::optional<FileTime> accessed, std::optional<FileTime> modified);
  FsResult<std::string> GetXattr(std::string_view path, std::string_view name);
  FsStatus SetXattr(std::string_view path, std::string_view name, std::string_view value);
  // `flags`: 0, XATTR_CREATE (EEXIST if it exists) or XATTR_REPLACE (ENODATA if it does not).
  FsStatus SetXattr(std::string_view path, std::string_view name, std::string_view value, int flags);
  FsResult<std::vector<std::string>> ListXattr(std::string_view path);
  FsStatus RemoveXattr(std::string_view path, std::string_view name);
  // The POSIX ACL as text, an entry a line: "user::rw-", "user:1000:r--", "group::r--", "mask::r--", "other::---". A
  // directory's default ACL may be empty. To set it, entries may be separated by commas, too; an empty text takes it
  // away.
  FsResult<std::string> GetAcl(std::string_view path, bool is_default = false);
  FsStatus SetAcl(std::string_view path, std::string_view text, bool is_default = false);

  // How often each chunk is stored: of a file, or of what is made in a directory from now on. It is copied meanwhile.
  FsStatus SetCopies(std::string_view path, uint32_t copies);
  // Which servers have the bytes from `offset` on, as far as the file goes: ranges without a gap.
  FsResult<std::vector<FileLocation>> Locate(std::string_view path, uint64_t offset = 0, uint64_t length = UINT64_MAX);

  // Trash, quotas, clones and snapshots. Changing a directory's settings or snapshots needs the cluster's key or one
  // that manages, and is for its owner or the superuser (EACCES, EPERM). Such a change survives a power cut when the
  // call returns.

  // Whether names that are removed below a directory are kept, and how long; not given: as before, at first seven days.
  // What is in the trash stays until it expires, also when the trash is turned off.
  FsStatus SetTrash(std::string_view directory, bool on, std::optional<std::chrono::seconds> keep = std::nullopt);
  // The setting that holds for a path.
  FsResult<TrashInfo> GetTrash(std::string_view path);
  // Calls `each` on this thread for every name in the trash below a directory, until it returns false.
  FsStatus ListTrash(std::string_view directory, const std::function<bool(const TrashEntry&)>& each);
  // Deletes those for good. Returns how many names; EACCES if some had to stay.
  FsResult<uint64_t> EmptyTrash(std::string_view directory);
  // Brings back what was last removed at this path, with what was removed below it at the same time and the removed
  // directories above it. For an existing directory: what was last removed below it, or else what was in a
  // removed one of that path. Nothing is replaced. ENOENT: the trash has nothing there. EEXIST: other files have all
  // the names. After an interruption, a call for the path that the tree has now brings the rest. Programs'
  // temporary files stay in the trash, unless the path names one.
  FsResult<UndeleteResult> Undelete(std::string_view path, const UndeleteOptions& options = {});
  FsResult<UndeleteResult> Undelete(std::string_view path, const UndeleteOptions& options, TemporaryFiles& temporary);

  // Whether the changes below a directory are recorded. Records expire after `keep`, and the oldest when all take more
  // than `max_bytes`; not given: as before, at first seven days and 1 GiB. Turning it off deletes the records.
  FsStatus SetChangeFeed(std::string_view directory, bool on, std::optional<std::chrono::seconds> keep = std::nullopt,
                         std::optional<uint64_t> max_bytes = std::nullopt);
  // The nearest feed over a path, which need not exist. ENODATA: there is none.
  FsResult<ChangeFeedInfo> GetChangeFeed(std::string_view path);
  // Reads a feed over the path, which takes the same rights as turning that on. Of several: the cursor's; else with
  // `since` the one that reaches back furthest, or the nearest. EINVAL: the text is no cursor. ESTALE: as in Next.
  FsResult<ChangeFeed> FollowChanges(std::string_view path, const FollowOptions& options = {});

  // Limits what is below a directory; a limit that is not given stays. Returns when the usage is counted.
  FsStatus SetQuota(std::string_view directory, std::optional<uint64_t> max_bytes, std::optional<uint64_t> max_files);
  FsStatus RemoveQuota(std::string_view directory);  // fine if it has none
  // The nearest quota over a path. ENODATA: there is none. EBUSY: its usage is still being counted.
  FsResult<QuotaInfo> GetQuota(std::string_view path);

  // As CopyTree, but the copy shares the data until either is written, and `to` must not exist. Each file is of one
  // instant; for a whole tree of one instant, clone a snapshot. The clone survives a power cut when this returns.
  // After EDQUOT or EOPNOTSUPP nothing of it is left.
  FsStatus Clone(std::string_view from, std::string_view to);

  // The directory as it is now, over all clients, becomes readable as `.snapshots/NAME` in it and in each directory
  // below. Without a name, one is made of the time.
  FsResult<SnapshotInfo> CreateSnapshot(std::string_view directory, std::string_view name = {});
  // These two take the directory of which the snapshot was taken.
  FsStatus DeleteSnapshot(std::string_view directory, std::string_view name);
  FsStatus RenameSnapshot(std::string_view directory, std::string_view name, std::string_view new_name);
  // Those that contain the directory, the oldest first.
  FsResult<std::vector<SnapshotInfo>> ListSnapshots(std::string_view directory);
  FsStatus SetSnapshotSchedule(std::string_view directory, const SnapshotSchedule& schedule);
  FsResult<SnapshotSchedule> GetSnapshotSchedule(std::string_view directory);  // its own
  // Calls `each` on this thread for what differs below a directory, until it returns false; a directory comes before
  // what is in it. An empty name means the live tree.
  FsStatus DiffSnapshots(std::string_view directory, std::string_view from, std::string_view to,
                         const std::function<bool(const Change&)>& each);
  // Makes a path, which need not exist, what it was in a snapshot: what was added below it is removed. If more than the
  // times of directories differs, it takes a snapshot first (RevertResult::backup). Then `each`, if given, hears of
  // every change that will be reverted; false stops with ECANCELED, and nothing is changed. The result survives a power
  // cut when this returns.
  //  - The path itself is never removed: ENOENT if the snapshot lacks it. To reverse the restore of a missing path,
  //    remove it, or restore its parent.
  //  - A caller who may take no snapshot can still restore a single file that it may write. The replaced version gets
  //    another name, and goes to the trash if that is on.
  //  - `snapshot` is a name, or the path of the original, such as "/a/.snapshots/monday/b".
  //  - Renamed directories are moved back, and removed ones return with their settings. A file is replaced in one step.
  //  - What is immutable (EPERM), was changed after the backup (EBUSY), or can't get its owner back (EPERM) stays. The
  //    rest is restored, and the first error is returned. Repeating the call finishes it.
  FsResult<RevertResult> Restore(std::string_view path, std::string_view snapshot, bool dry_run = false,
                                 const std::function<bool(const Change&)>& each = {});
  // Reverts what one user has changed below a directory since a time, from the last snapshot before that time. What
  // others have changed too stays, and is reported as a conflict; so does what holds work from before the time that the
  // snapshot lacks. Otherwise as Restore. ENOENT: no snapshot is old enough.
  FsResult<RevertResult> Undo(std::string_view directory, uint32_t uid, FileTime since, bool dry_run = false,
                              const std::function<bool(const Change&)>& each = {});
  // One round of mirroring: makes a directory of another cluster equal to a new snapshot of `directory`, verifies it,
  // and takes a snapshot there. It sends what has changed since the last round, and resumes one that was interrupted.
  // At the first round the target must be empty or missing (ENOTEMPTY). It keeps earlier rounds for seven days. EIO:
  // some files of the source can't be read, and all else has arrived.
  FsResult<MirrorResult> Mirror(std::string_view directory, FileSystem& other, std::string_view target);

  FsResult<SpaceInfo> Statfs();
  FsResult<SpaceInfo> Statfs(std::string_view path);  // as far as the quotas over it allow
  // Everything written here, and everything the cluster has acknowledged to anyone, survives a power cut.
  FsStatus SyncAll();
  std::string cluster_uuid() const;

 private:
  friend struct api_internal::Shared;
  explicit FileSystem(std::shared_ptr<api_internal::Shared> shared);
  std::shared_ptr<api_internal::Shared> shared_;
};

}  // namespace shoal
