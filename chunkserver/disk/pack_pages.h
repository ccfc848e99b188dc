// PackPages: which data pages of a pack are in use, for file systems whose blocks hold several pages.
#pragma once

#include <algorithm>
#include <bitset>

#include "chunkserver/disk/slot.h"

namespace shoal {

// Tracks the used pages of a pack file. The file system frees only whole blocks, so the free pages of a partly used
// block are "stranded": they still occupy disk space.
class PackPages {
 public:
  explicit PackPages(uint64_t block_bytes = kBlockSize)
      : per_block_(static_cast<uint32_t>(std::clamp<uint64_t>(block_bytes / kBlockSize, 1, kSlotPages))) {}

  // Marks `count` pages as used or free. Returns by how many bytes this changes the wasted space: free pages that share
  // a file system block with a used page, and so still occupy the disk.
  int64_t Mark(uint32_t first, uint32_t count, bool used) {
    const int64_t before = Stranded(first, first + count);
    for (uint32_t page = first; page < first + count; ++page) used_[page] = used;
    return (Stranded(first, first + count) - before) * kBlockSize;
  }

  // Extends the page range [first, end) toward file system block boundaries, over free pages for which `may_go` is
  // true. Returns the new range.
  template <typename MayGo>
  std::pair<uint32_t, uint32_t> Widen(uint32_t first, uint32_t end, MayGo may_go) const {
    auto is_free = [&](uint32_t page) {
      return page >= kSlotPages && page < kPackPages && !used_[page] && may_go(page);
    };
    while (first % per_block_ != 0 && is_free(first - 1)) --first;
    while (end % per_block_ != 0 && is_free(end)) ++end;
    return {first, end};
  }

 private:
  // Returns how many free pages share a file system block with a used page, in the blocks that overlap [first, end).
  int64_t Stranded(uint32_t first, uint32_t end) const {
    int64_t stranded = 0;
    for (uint32_t block = first - first % per_block_; block < end; block += per_block_) {
      uint32_t used = 0;
      for (uint32_t page = block; page < std::min(block + per_block_, kPackPages); ++page) used += used_[page];
      if (used > 0) stranded += per_block_ - used;
    }
    return stranded;
  }

  uint32_t per_block_;
  std::bitset<kPackPages> used_;
};

}  // namespace shoal
