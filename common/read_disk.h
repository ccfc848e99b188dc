// Reading what a disk has, whatever memory has of it.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "common/result.h"

namespace shoal {

// As DiskFile::ReadDisk. `path` is for messages.
Result<size_t> ReadDisk(int fd, const std::string& path, uint64_t offset, std::span<uint8_t> into);

}  // namespace shoal
