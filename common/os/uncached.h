// Reads and writes an open file, bypassing the page cache.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal {

// For the reads and writes below, offsets and lengths must be multiples of 4096, but buffers need no alignment. `path`
// is used only in error messages. Errors are the same as DiskFile's.

// Read or write with O_DIRECT. Both fail with kNotSupported if the file system can't do that, or if no file descriptor
// is left for reopening the file with that flag.
Result<size_t> ReadDirect(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into);
Status WriteDirect(int fd, const std::string& path, uint64_t offset, DiskFile::Pieces pieces);

// Reads what is on the disk, ignoring cached pages, even where O_DIRECT is unsupported. Implements DiskFile::ReadDisk.
Result<size_t> ReadDisk(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into);

// Residence returns how much of a byte range is in the page cache, or nullopt if that can't be determined.
enum class Cached { kNone, kSome, kAll };
std::optional<Cached> Residence(int fd, uint64_t offset, size_t size);

}  // namespace shoal
