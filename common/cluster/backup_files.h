// The layout of a metadata backup made of LevelDB table files, shared by metaservers and chunkservers
// (docs/internals/formats.md).
#pragma once

#include <fmt/format.h>

#include <string>

#include "common/base/checksum.h"

namespace shoal {

inline constexpr char kBackupsFolder[] = "metadata";  // in a chunkserver's data directory
inline constexpr char kBackupIndex[] = "index";       // name of the index file in a backup
inline constexpr size_t kBackupHeaderBytes = 128;     // size of the header of the index file
inline constexpr size_t kBackupChecksumPiece = 1 << 20;

inline std::string BackupFileName(uint64_t checksum, uint64_t size) {
  return fmt::format("{:016x}-{}.ldb", checksum, size);
}

// Returns the checksum of a backup file, chained over pieces of 1 MiB. To continue a checksum, pass that of the
// preceding whole pieces as `before`.
inline uint64_t BackupChecksum(std::string_view bytes, uint64_t before = 0) {
  for (size_t at = 0; at < bytes.size(); at += kBackupChecksumPiece)
    before = Checksum(bytes.substr(at, kBackupChecksumPiece), before);
  return before;
}

}  // namespace shoal
