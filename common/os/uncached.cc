#include "common/os/uncached.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstring>
#include <vector>

#include "common/base/buffer.h"
#include "common/os/descriptor.h"
#include "common/os/file_error.h"

namespace shoal {
namespace {

constexpr uint64_t kBlock = 4096;
constexpr uint64_t kLargestFolio = 2 << 20;  // largest page cache folio; the kernel evicts a folio whole or not at all

// STATX_DIOALIGN and the offset of its fields in struct statx. They exist since Linux 6.1, and are defined here because
// older headers have only padding in their place.
constexpr unsigned kStatxDirectAlignment = 0x2000;
constexpr size_t kStatxDirectAlignmentAt = 0x98;  // two 32-bit fields: memory alignment, then file offset alignment

// Returns the alignment that direct I/O on this file needs, at least 4096, or 0 if the file does not support direct
// I/O. Asks statx, because some file systems accept O_DIRECT but still read through the cache (see
// ext4_should_use_dio).
uint64_t DirectAlignment(int fd) {
  struct statx st {};
  if (statx(fd, "", AT_EMPTY_PATH, kStatxDirectAlignment, &st) != 0 || !(st.stx_mask & kStatxDirectAlignment))
    return kBlock;
  uint32_t of[2];
  std::memcpy(of, reinterpret_cast<const char*>(&st) + kStatxDirectAlignmentAt, sizeof of);
  return of[1] == 0 ? 0 : std::max<uint64_t>({of[0], of[1], kBlock});
}

Descriptor Reopen(int fd, int flags) {
  return Descriptor(open(("/proc/self/fd/" + std::to_string(fd)).c_str(), flags | O_CLOEXEC));
}

// Reopens the file with O_DIRECT, since setting the flag on `fd` would affect all of its users. Returns an empty
// descriptor if that fails, or if the file's direct I/O alignment is not `alignment`.
Descriptor OpenDirect(int fd, int access, uint64_t alignment = kBlock) {
  if (DirectAlignment(fd) != alignment) return Descriptor();
  return Reopen(fd, access | O_DIRECT);
}

bool IsAligned(const void* memory) { return reinterpret_cast<uintptr_t>(memory) % kBlock == 0; }

// Converts an errno of direct I/O. EINVAL means that the file system needs another alignment (open(2), "O_DIRECT"), and
// becomes kNotSupported.
std::unexpected<Error> FailDirect(int error, const std::string& what) {
  return error == EINVAL ? Fail(ErrorCode::kNotSupported) : Fail(FileError(error, what));
}

// Reads `size` bytes, or up to the end of the file. Returns the number of bytes read, or -1 with errno set.
ssize_t ReadAll(int fd, uint64_t offset, uint8_t* into, size_t size) {
  size_t done = 0;
  while (done < size) {
    ssize_t n = pread(fd, into + done, size - done, static_cast<off_t>(offset + done));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return -1;
    done += static_cast<size_t>(n);
    if (static_cast<size_t>(n) % kBlock != 0 || n == 0) break;  // the end of the file
  }
  return static_cast<ssize_t>(done);
}

// Reads with O_DIRECT from a file that needs an alignment larger than 4096 bytes, such as the OpenZFS record size.
// Reads the enclosing aligned blocks, and copies out the requested range.
Result<size_t> ReadWholeUnits(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into) {
  const uint64_t unit = DirectAlignment(fd);
  const Descriptor direct = unit > kBlock && std::has_single_bit(unit) ? OpenDirect(fd, O_RDONLY, unit) : Descriptor();
  if (!direct) return Fail(ErrorCode::kNotSupported);
  const size_t before = offset % unit, size = (before + into.size() + unit - 1) / unit * unit;
  std::vector<uint8_t> memory(size + unit);
  uint8_t* aligned = memory.data() + (unit - reinterpret_cast<uintptr_t>(memory.data()) % unit);
  const ssize_t n = pread(direct.get(), aligned, size, static_cast<off_t>(offset - before));
  if (const int error = errno; n < 0) return FailDirect(error, "read " + path);
  const size_t got = std::clamp(static_cast<size_t>(n), before, before + into.size()) - before;
  std::copy_n(aligned + before, got, into.data());
  return got;
}

bool HasDisk(int fd) {
  struct statfs fs;
  return fstatfs(fd, &fs) != 0 || fs.f_type != TMPFS_MAGIC;
}

// Reads from the disk without direct I/O, by first evicting the range from the page cache. Pages that are being read
// can't be evicted, so an flock serializes the file's readers, and readahead is turned off.
Result<size_t> ReadEvicted(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into) {
  const Descriptor own = Reopen(fd, O_RDONLY);
  if (own) {
    flock(own.get(), LOCK_EX);  // released when `own` is closed
    posix_fadvise(own.get(), 0, 0, POSIX_FADV_RANDOM);
  }
  const uint64_t begin = offset / kLargestFolio * kLargestFolio;
  const uint64_t end = (offset + into.size() + kLargestFolio - 1) / kLargestFolio * kLargestFolio;
  posix_fadvise(fd, static_cast<off_t>(begin), static_cast<off_t>(end - begin), POSIX_FADV_DONTNEED);
  if (HasDisk(fd) && Residence(fd, offset, into.size()) != Cached::kNone)
    return Fail(ErrorCode::kOverloaded, path + " has not all been written to its disk yet");
  const ssize_t n = ReadAll(own ? own.get() : fd, offset, into.data(), into.size());
  const int error = errno;
  if (n < 0) return Fail(FileError(error, "read " + path));
  return static_cast<size_t>(n);
}

}  // namespace

Result<size_t> ReadDirect(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into) {
  const Descriptor direct = OpenDirect(fd, O_RDONLY);
  if (!direct) return Fail(ErrorCode::kNotSupported);
  Buffer aligned = IsAligned(into.data()) ? Buffer() : Buffer::Allocate(into.size());
  const ssize_t n = ReadAll(direct.get(), offset, aligned.empty() ? into.data() : aligned.mutable_data(), into.size());
  if (const int error = errno; n < 0) return FailDirect(error, "read " + path);
  if (!aligned.empty()) std::memcpy(into.data(), aligned.data(), static_cast<size_t>(n));
  return static_cast<size_t>(n);
}

// The page cache stays coherent: the kernel writes back and invalidates the range's cached pages around a direct write
// (kiocb_invalidate_pages and kiocb_invalidate_post_direct_write in Linux's mm/filemap.c).
Status WriteDirect(int fd, const std::string& path, uint64_t offset, DiskFile::Pieces pieces) {
  const Descriptor direct = OpenDirect(fd, O_WRONLY);
  if (!direct) return Fail(ErrorCode::kNotSupported);
  std::vector<Buffer> aligned;
  std::vector<iovec> parts;
  for (std::span<const uint8_t> piece : pieces) {
    if (!IsAligned(piece.data()))
      piece = aligned.emplace_back(Buffer::CopyOf({reinterpret_cast<const char*>(piece.data()), piece.size()})).bytes();
    parts.push_back({const_cast<uint8_t*>(piece.data()), piece.size()});
  }
  for (std::span<iovec> left = parts; !left.empty();) {
    const ssize_t n = pwritev(direct.get(), left.data(), static_cast<int>(left.size()), static_cast<off_t>(offset));
    if (const int error = errno; n < 0 && error != EINTR) return FailDirect(error, "write " + path);
    size_t done = std::max<ssize_t>(n, 0);
    offset += done;
    for (; !left.empty() && done >= left[0].iov_len; left = left.subspan(1)) done -= left[0].iov_len;
    if (done > 0) left[0] = {static_cast<uint8_t*>(left[0].iov_base) + done, left[0].iov_len - done};
  }
  return {};
}

std::optional<Cached> Residence(int fd, uint64_t offset, size_t size) {
  const uint64_t page = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  const uint64_t begin = offset / page * page;
  size += offset - begin;
  void* mapped = mmap(nullptr, size, PROT_READ, MAP_SHARED, fd, static_cast<off_t>(begin));
  if (mapped == MAP_FAILED) return std::nullopt;
  std::vector<unsigned char> pages((size + page - 1) / page);
  const bool known = mincore(mapped, size, pages.data()) == 0;
  munmap(mapped, size);
  if (!known) return std::nullopt;
  const auto cached = std::ranges::count_if(pages, [](unsigned char p) { return p & 1; });
  return cached == 0 ? Cached::kNone : cached == std::ssize(pages) ? Cached::kAll : Cached::kSome;
}

Result<size_t> ReadDisk(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into) {
  Result<size_t> read = ReadDirect(fd, path, offset, into);
  if (!read && read.error().code == ErrorCode::kNotSupported) read = ReadWholeUnits(fd, path, offset, into);
  if (read || read.error().code != ErrorCode::kNotSupported) return read;
  return ReadEvicted(fd, path, offset, into);
}

}  // namespace shoal
