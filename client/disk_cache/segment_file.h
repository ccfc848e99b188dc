// SegmentFile: one file of the disk cache (docs/internals/formats.md).
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "client/disk_cache/directory.h"
#include "client/disk_cache/extent.h"

namespace shoal::client {

// Names one file of the disk cache, which holds a header, a record per extent, and the blocks. The file is never
// synced, so callers must verify what they read. Can be copied into disk jobs: each call opens the file, and blocks on
// the disk. Errors: as for CacheDirectory.
struct SegmentFile {
  static constexpr uint32_t kMaxBlocks = 16384;
  static constexpr uint32_t kRecordBytes = 16;

  struct Contents {
    std::vector<CachedExtent> extents;  // oldest first; the `segment` field of each is left unset
    int64_t used_ns = 0;
    uint64_t bytes = 0;  // the disk space that the file takes
  };

  std::shared_ptr<const CacheDirectory> directory;
  uint64_t name = 0;

  Status Create(int64_t used_ns) const;
  // Reads the header and the extents' records. Returns kCorrupt if the file is not of this cluster and format.
  Result<Contents> Load() const;
  Status SaveUse(int64_t used_ns) const;
  Status Append(const CachedExtent& extent, std::span<const uint8_t> blocks) const;
  // Cancels the extent's record and frees its blocks. Returns kNotSupported if only freeing the blocks failed.
  Status Discard(const CachedExtent& extent) const;
  // Reads whole blocks, starting at the file's block number `place`. Returns kCorrupt if the file is too short.
  Status Read(uint32_t place, std::span<uint8_t> into) const;
};

}  // namespace shoal::client
