// The file seam: what Shoal asks of a file system, as an interface, so that tests can make calls fail, disks run full,
// bits flip, and power cuts forget what was not synced (tests/support/fake_files.h).
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace shoal {

// An open file. Any thread, also several at once; closed by its destructor. Errors carry the path, and what the errno
// means (common/os/file_error.h): kNoSpace for a full disk, kIo for a failing one.
class DiskFile {
 public:
  // Separate stretches of memory whose bytes follow each other in the file.
  using Pieces = std::span<const std::span<const uint8_t>>;

  virtual ~DiskFile() = default;

  // Reads until `into` is full or the end of the file; the number of bytes read.
  virtual Result<size_t> Read(uint64_t offset, std::span<uint8_t> into) = 0;
  // The same without ever waiting for a disk: kWouldBlock when not all of it is in memory.
  virtual Result<size_t> ReadCached(uint64_t offset, std::span<uint8_t> into) = 0;
  // What the disk has, whatever is in memory; what waits to be written is written first. Offset and length are
  // multiples of 4096. kOverloaded: that can't be said of part of it now.
  virtual Result<size_t> ReadDisk(uint64_t offset, std::span<uint8_t> into) = 0;
  // Writes all of it. After an error any part of it may have been written. Not durable.
  virtual Status Write(uint64_t offset, std::span<const uint8_t> bytes) = 0;
  // As Read and Write, but bypassing the page cache where the file system can do that: they take as long as the disk
  // needs. Offset and length are multiples of 4096. Nobody may use that range of the file during the write.
  virtual Result<size_t> ReadDirect(uint64_t offset, std::span<uint8_t> into) { return Read(offset, into); }
  virtual Status WriteDirect(uint64_t offset, Pieces pieces) { return WritePieces(offset, pieces); }
  // Calls Write for one piece after the other.
  Status WritePieces(uint64_t offset, Pieces pieces);
  // Asks the kernel to begin the write-back of a range, without waiting for its end. The next sync reports any error.
  virtual void StartWriteBack(uint64_t /*offset*/, uint64_t /*length*/) {}
  // Whether the page cache has all of it, or that is not known. Unlike ReadCached it brings nothing there.
  virtual bool IsCached(uint64_t /*offset*/, size_t /*length*/) { return true; }
  // Begins to bring it into the page cache. May wait for the disk.
  virtual void Prefetch(uint64_t /*offset*/, size_t /*length*/) {}
  // Durable when it returns. After an error (always kIo) what was written since the last success is lost or not, nobody
  // knows: calling it again proves nothing.
  virtual Status SyncData() = 0;
  // The same, and its times (Files::Times) are durable too.
  virtual Status SyncWithTimes() { return SyncData(); }
  // Every file of the file system this one is in. kNotSupported where nobody knows that it reaches the disk.
  virtual Status SyncFileSystem() = 0;
  virtual Status Truncate(uint64_t size) = 0;
  // Gives the space back; the range reads as zeros. Where the file system can't: kNotSupported, and nothing is done.
  virtual Status PunchHole(uint64_t offset, uint64_t length) = 0;
  virtual Result<uint64_t> Size() = 0;
  virtual Result<uint64_t> AllocatedBytes() = 0;
  // Tells it from every other file of its file system, whatever their names; 0: not known.
  virtual uint64_t Number() { return 0; }
};

// Space of the file system that a path is on. A plain value.
struct FileSystemSpace {
  uint64_t capacity_bytes = 0;
  uint64_t free_bytes = 0;  // for ordinary users
  uint64_t id = 0;          // st_dev; see also StoragePool
  uint64_t inodes = 0;      // 0: their number has no limit
  uint64_t free_inodes = 0;
  uint64_t block_bytes = 4096;  // in which it gives out space, and takes it back
  uint64_t reserved_bytes = 0;  // unused, but not for ordinary users
};

// When a file was last changed, in nanoseconds since 1970; 0: not known. A plain value.
struct FileTimes {
  int64_t modified_ns = 0;  // mtime, which copying programs set
  int64_t changed_ns = 0;   // ctime, which they can't
};

// Files and directories by path. Any thread. Outlives the files opened with it. Errors as in DiskFile; a missing path
// is kNotFound. Changes of names are durable after SyncDirectory of the directory.
class Files {
 public:
  virtual ~Files() = default;

  // kCreate: kExists if it is there. Writes to a file opened with kRead are kReadOnly.
  enum class Mode { kRead, kReadWrite, kCreate };
  virtual Result<std::unique_ptr<DiskFile>> Open(const std::string& path, Mode mode) = 0;
  // Names in a directory, without "." and "..", in no order.
  virtual Result<std::vector<std::string>> List(const std::string& path) = 0;
  virtual Status CreateDirectory(const std::string& path) = 0;
  virtual Status Rename(const std::string& from, const std::string& to) = 0;
  virtual Status Unlink(const std::string& path) = 0;
  // A second name for a file, on the same file system.
  virtual Status Link(const std::string& from, const std::string& to) = 0;
  // An empty one.
  virtual Status RemoveDirectory(const std::string& path) = 0;
  // Whether there is a file or a directory of that name.
  virtual Result<bool> Exists(const std::string& path) = 0;
  virtual Status SyncDirectory(const std::string& path) = 0;
  // Sends what waits in the page cache to the disk, from `offset` on, and waits for that. Not durable. kIo: as of a
  // failed sync, which the next sync of a file that was already open reports too. Other errors say nothing.
  virtual Status WriteOut(const std::string& /*path*/, uint64_t /*offset*/) { return {}; }
  virtual Result<FileSystemSpace> Space(const std::string& path) = 0;
  virtual Result<FileTimes> Times(const std::string& /*path*/) { return FileTimes(); }
  // Creates the file and locks it until the result is destroyed; kBusy when another process (or another lock of
  // this one) has it.
  virtual Result<std::unique_ptr<DiskFile>> Lock(const std::string& path) = 0;
  // Of the operating system's run: what was written in another one and not synced may be lost. 0: not known. (In the
  // same one too: a disk can lose power alone.)
  virtual uint64_t BootId() { return 0; }
};

// The operating system's.
Files& RealFiles();

// A small file as a whole.
Result<std::string> ReadSmallFile(Files& files, const std::string& path, size_t limit = 1 << 20);
// Replaces (or creates) directory/name at one instant; durable when it returns.
Status ReplaceFile(Files& files, const std::string& directory, const std::string& name, std::string_view content);
// The directory and those above it, as far as they are missing; durable when it returns.
Status MakeDirectories(Files& files, const std::string& path);
// A directory with all that is in it, if it is there. Not durable.
Status RemoveTree(Files& files, const std::string& path);

}  // namespace shoal
