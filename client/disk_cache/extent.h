// The units in which the disk cache finds and stores blocks.
#pragma once

#include <bitset>
#include <cstdint>

#include "common/base/ids.h"
#include "common/base/limits.h"

namespace shoal::client {

inline constexpr uint32_t kSliceBytes = kMaxIo;
inline constexpr uint32_t kSliceBlocks = kSliceBytes / kBlockSize;
inline constexpr uint32_t kChunkSlices = kChunkSize / kSliceBytes;

// One MiB of a chunk. A plain value.
struct Slice {
  ChunkId chunk;
  uint32_t number = 0;
};

// Blocks of a slice.
using BlockSet = std::bitset<kSliceBlocks>;
inline BlockSet BlockRange(uint32_t first, uint32_t count) { return ~BlockSet() >> (kSliceBlocks - count) << first; }

// Consecutive blocks of one slice, and where they are stored. A plain value; the index has millions.
struct CachedExtent {
  ChunkId chunk;
  uint32_t segment = 0;  // the BlockStore's number for it
  uint16_t record = 0;   // in the segment's own index
  uint16_t place = 0;    // of the first block among the segment's
  uint16_t count = 0;
  uint8_t slice_number = 0;
  uint8_t first = 0;  // in the slice

  Slice slice() const { return {chunk, slice_number}; }
  BlockSet blocks() const { return BlockRange(first, count); }
  uint64_t bytes() const { return uint64_t{count} * kBlockSize; }
};

}  // namespace shoal::client
