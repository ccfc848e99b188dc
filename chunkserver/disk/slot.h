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

// The metadata of one replica in a pack: what a replica file keeps in its header, state and checksum table. A slot lies
// within one sector, so a power cut can't tear it. Stored on disk in its in-memory layout.
struct Slot {
  uint64_t chunk = 0;
  uint64_t instance = 0;
  uint32_t version = 0;
  uint32_t sequence = 0;    // counts the updates of the replica's state (ReplicaState::sequence)
  uint16_t first_page = 0;  // the page of the pack that holds the replica's block 0
  uint16_t blocks = 0;      // number of blocks allocated to the replica
  uint32_t lost = 0;        // bit i is set if no replica had a good copy of block i (ReplicaState::lost)
  Run run;
  std::array<uint8_t, kRegions / 8> dirty_regions{};
  std::array<char, 40> cluster_uuid{};
  std::array<uint64_t, kMaxPackedBlocks> entries{};
  uint64_t checksum = 0;

  // Sets the checksum. It is seeded with the pack number and slot index, so that a misplaced slot is invalid.
  void Seal(uint64_t pack, uint32_t index);
  bool Valid(uint64_t pack, uint32_t index) const;
  bool Blank() const;
  uint32_t WrittenBlocks() const;

  // Fills `page` with the metadata page that a replica file would have at `offset`, which must be before its data.
  void Give(uint64_t offset, Page& page) const;
  // Updates the slot from the metadata page that a replica file would have at `offset`. Returns false, and changes
  // nothing, if the page is invalid or its content does not fit in a slot.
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
