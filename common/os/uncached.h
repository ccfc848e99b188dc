// Reading and writing an open file past the page cache.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal {

// Offsets and lengths are multiples of 4096; the memory may be anywhere. `path` is for messages. Errors as of DiskFile.

// With O_DIRECT. kNotSupported: the file system can't do that, or no descriptor is left.
Result<size_t> ReadDirect(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into);
Status WriteDirect(int fd, const std::string& path, uint64_t offset, DiskFile::Pieces pieces);

// As DiskFile::ReadDisk.
Result<size_t> ReadDisk(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into);

// How much of the range the page cache has. Nothing: not known.
enum class Cached { kNone, kSome, kAll };
std::optional<Cached> Residence(int fd, uint64_t offset, size_t size);

}  // namespace shoal
