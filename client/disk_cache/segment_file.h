// SegmentFile: one file of the disk cache (docs/internals/formats.md).
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "client/disk_cache/directory.h"
#include "client/disk_cache/extent.h"

namespace shoal::client {

// A header, a record for each extent, and the blocks. Nothing is synced, and nothing that is read here can be trusted.
// A plain value for jobs: each call opens the file, and waits for the disk. Errors: as of CacheDirectory.
struct SegmentFile {
  static constexpr uint32_t kMaxBlocks = 16384;
  static constexpr uint32_t kRecordBytes = 16;

  struct Contents {
    std::vector<CachedExtent> extents;  // the oldest first; without their `segment`
    int64_t used_ns = 0;
    uint64_t bytes = 0;  // on the disk
  };

  std::shared_ptr<const CacheDirectory> directory;
  uint64_t name = 0;

  Status Create(int64_t used_ns) const;
  // kCorrupt: it is no segment of this cluster and format.
  Result<Contents> Load() const;
  Status SaveUse(int64_t used_ns) const;
  Status Append(const CachedExtent& extent, std::span<const uint8_t> blocks) const;
  // Cancels the record. kNotSupported: that is done, but the blocks still take their space.
  Status Discard(const CachedExtent& extent) const;
  // Whole blocks from that place on. kCorrupt: the file is too short.
  Status Read(uint32_t place, std::span<uint8_t> into) const;
};

}  // namespace shoal::client
