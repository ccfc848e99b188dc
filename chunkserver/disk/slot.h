// The layout of a pack, byte by byte (docs/internals/formats.md). All numbers are little-endian.
//
//   [0, 4 MiB)        16384 slots of 256 bytes, one for each replica; zeros: free
//   [4 MiB, +64 MiB)  their blocks; those of one replica lie together
#pragma once

#include <array>
#include <cstdint>

#include "chunkserver/replica/layout.h"

namespace shoal {

inline constexpr uint32_t kMaxPackedBlocks = 16;
inline constexpr uint32_t kMaxPackedBytes = kMaxPackedBlocks * kBlockSize;
inline constexpr uint32_t kSlotBytes = 256;
inline constexpr uint32_t kSlotsPerPage = kBlockSize / kSlotBytes;
inline constexpr uint32_t kSlotsPerPack = 16384;
inline constexpr uint32_t kSlotPages = kSlotsPerPack / kSlotsPerPage;
inline constexpr uint32_t kPackPages = kSlotPages + 16384;

// What header, state and checksum table of a replica file would say. It lies within one sector, so a power cut leaves
// an old slot or a new one. A plain value, written as it stands in memory.
struct Slot {
  uint64_t chunk = 0;
  uint64_t instance = 0;
  uint32_t version = 0;
  uint32_t sequence = 0;    // of the state
  uint16_t first_page = 0;  // of the pack: where block 0 is
  uint16_t blocks = 0;      // that there is room for
  uint32_t lost = 0;        // bit i: block i
  Run run;
  std::array<uint8_t, kRegions / 8> dirty_regions{};
  std::array<char, 40> cluster_uuid{};
  std::array<uint64_t, kMaxPackedBlocks> entries{};
  uint64_t checksum = 0;

  // The checksum says which slot of which pack this is.
  void Seal(uint64_t pack, uint32_t index);
  bool Valid(uint64_t pack, uint32_t index) const;
  bool Blank() const;
  uint32_t WrittenBlocks() const;

  // The page that a replica file would have at `offset`, which lies before its data.
  void Give(uint64_t offset, Page& page) const;
  // Takes over what such a page says. False: there is no room for that in a slot, and nothing has changed.
  bool Take(uint64_t offset, const Page& page);

 private:
  bool TakeHeader(const Page& page);
  bool TakeState(const Page& page);
  bool TakeTable(const Page& page);
  ReplicaState State() const;
  TablePlace table_place() const { return {ChunkId{chunk}, InstanceId{instance}, 0}; }
};
static_assert(sizeof(Slot) == kSlotBytes);

}  // namespace shoal
