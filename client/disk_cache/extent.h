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

// One MiB of a chunk.
struct Slice {
  ChunkId chunk;
  uint32_t number = 0;
};

// A set of blocks within one slice (1 MiB), one bit per block.
using BlockSet = std::bitset<kSliceBlocks>;
inline BlockSet BlockRange(uint32_t first, uint32_t count) { return ~BlockSet() >> (kSliceBlocks - count) << first; }

// Consecutive blocks of one slice, and their place in a segment file. Keep it small: the index holds millions.
struct CachedExtent {
  ChunkId chunk;
  uint32_t segment = 0;  // the BlockStore's id of the segment file
  uint16_t record = 0;   // the number of this extent's record in that file
  uint16_t place = 0;    // the first block's position among that file's blocks
  uint16_t count = 0;
  uint8_t slice_number = 0;
  uint8_t first = 0;  // the first block's number in the slice

  Slice slice() const { return {chunk, slice_number}; }
  BlockSet blocks() const { return BlockRange(first, count); }
  uint64_t bytes() const { return uint64_t{count} * kBlockSize; }
};

}  // namespace shoal::client
