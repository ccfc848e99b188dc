// What metaservers and chunkservers both know of a metadata backup that consists of tables (docs/internals/formats.md).
#pragma once

#include <fmt/format.h>

#include <string>

#include "common/base/checksum.h"

namespace shoal {

inline constexpr char kBackupsFolder[] = "metadata";  // in a chunkserver's data directory
inline constexpr char kBackupIndex[] = "index";       // in a backup
inline constexpr size_t kBackupHeaderBytes = 128;     // with which an index begins
inline constexpr size_t kBackupChecksumPiece = 1 << 20;

inline std::string BackupFileName(uint64_t checksum, uint64_t size) {
  return fmt::format("{:016x}-{}.ldb", checksum, size);
}

// Of a file's bytes. `before`: that of the whole pieces in front of them.
inline uint64_t BackupChecksum(std::string_view bytes, uint64_t before = 0) {
  for (size_t at = 0; at < bytes.size(); at += kBackupChecksumPiece)
    before = Checksum(bytes.substr(at, kBackupChecksumPiece), before);
  return before;
}

}  // namespace shoal
