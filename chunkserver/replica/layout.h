// The layout of a replica file, byte by byte (docs/internals/formats.md). All numbers are little-endian.
//
//   [0, 4 KiB)          header page: who this replica is
//   [4 KiB, 12 KiB)     two state pages, used in turn; the valid one with the higher sequence counts
//   [12 KiB, 144 KiB)   checksum table: 33 pages of 511 entries and the XXH3-64 of those
//   [256 KiB, +64 MiB)  the data; blocks never written are holes
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <set>
#include <span>
#include <string>

#include "common/base/checksum.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"

namespace shoal {

inline constexpr uint32_t kReplicaFormat = 1, kPartFormat = 2;
inline constexpr uint64_t kStateOffset = 4096;
inline constexpr uint64_t kTableOffset = 3 * 4096;
inline constexpr uint32_t kEntriesPerPage = 511;
inline constexpr uint32_t kBlocksPerChunk = kChunkSize / kBlockSize;
inline constexpr uint32_t kTablePages = (kBlocksPerChunk + kEntriesPerPage - 1) / kEntriesPerPage;
inline constexpr uint64_t kDataOffset = 256 << 10;
inline constexpr uint64_t kReplicaFileSize = kDataOffset + kChunkSize;

// Of the two state pages, which are written by turns, the one for this sequence number.
inline constexpr uint64_t StatePageOffset(uint64_t sequence) { return kStateOffset + (sequence + 1) % 2 * 4096; }

static_assert(kTableOffset + kTablePages * 4096ull <= kDataOffset);

// What the write-intent bitmap has a bit for.
inline constexpr uint32_t kRegionBytes = 256 << 10;
inline constexpr uint32_t kRegions = kChunkSize / kRegionBytes;
inline constexpr uint32_t RegionOf(uint32_t block) { return block / (kRegionBytes / kBlockSize); }
using RegionSet = std::bitset<kRegions>;

using Page = std::array<uint8_t, 4096>;
bool IsBlank(const Page& page);  // zeros

// Which part of a coded chunk a file holds, and the fields of its pb::Coding. False: a whole replica. A plain value,
// written as it stands in memory.
struct PartLabel {
  uint8_t number = 0, matrix = 0, k = 0, m = 0;
  uint32_t blocks = 0;
  uint64_t table_digest = 0;

  explicit operator bool() const { return number != 0; }
  bool operator==(const PartLabel&) const = default;
};
static_assert(sizeof(PartLabel) == 16);

// The header page: magic "SHOALREP" | u32 format | u32 block size | u64 chunk size | u64 chunk | u64 instance |
// u32 version | u32 0 | 40 bytes cluster uuid (text, padded with zeros) | PartLabel | ... | at 504 the XXH3-64 of the
// page without these 8 bytes. All that ever changes lies in the first 512 bytes: a torn write leaves the old page or
// the new one. A plain value; errors (kCorrupt) say what is wrong.
struct ReplicaHeader {
  ChunkId chunk;
  InstanceId instance;
  ChunkVersion version;
  std::string cluster_uuid;
  PartLabel part{};

  void Encode(Page& page) const;
  static Result<ReplicaHeader> Decode(const Page& page);
  // Whether a page that does not match its checksum was this header: it has this header's checksum, or all the rest of
  // it.
  bool IsProvenBy(const Page& damaged) const;
};

// In which run something was written. A plain value; 0: not known.
struct Run {
  uint64_t boot = 0;  // of the page cache: it changes at a reboot, and when the file system is mounted anew
  uint64_t server =
      0;  // of the server on this data directory: from a start to the next start without a clean stop before it
};

// A state page: magic "SHOALSTA" | u64 sequence | u32 version | u32 part blocks | u64 synced through (write number) |
// u64 table pages (bit i: page i was written and synced, so zeros in its place are a loss) | 32 bytes write-intent
// bitmap (bit i: region i of 256 KiB may be another after a power cut; durable before the first write to the region) |
// u64 and u64: Run | 100 x (u16 first block, u16 count): lost blocks; a count of 0 ends them | PartLabel | at 504 the
// checksum as in the header. A plain value.
struct ReplicaState {
  uint64_t sequence = 0;
  ChunkVersion version;
  uint64_t synced_through = 0;
  uint64_t table_pages = 0;
  RegionSet dirty_regions;
  Run run;
  // They did not match their checksums when nobody was writing them, and no other replica had them: a power cut makes
  // nothing right that they hold. Where they lie in too many places, the last place reaches up to the last of them.
  std::set<uint32_t> lost;
  static constexpr size_t kLostRuns = 100;
  PartLabel part{};          // as in the header, so that a damaged one can be mended
  uint32_t part_blocks = 0;  // of a finished part, without holes

  void Encode(Page& page) const;
  static Result<ReplicaState> Decode(const Page& page);
  // Whether the other page may be blank. No sync parts states 2 and 3, so a power cut can keep only the later one.
  bool MayBeAlone() const { return sequence == 1 || sequence == 3; }
};

// Whose page of the checksum table, and which. A plain value.
struct TablePlace {
  ChunkId chunk;
  InstanceId instance;
  uint32_t page = 0;
};

// One page of the checksum table: 511 entries and their seal, the XXH3-64 of their bytes, of which the low 24 bits say
// whose page it is: data and table of another replica match each other, and must not be taken for this one's. Entry 0:
// never written. A page of zeros is a page that was never written. A plain value.
struct TablePage {
  std::array<uint64_t, kEntriesPerPage> entries{};
  uint64_t checksum = 0;

  void Seal(const TablePlace& place);
  bool Valid(const TablePlace& place) const;    // sealed rightly, or blank
  bool Nearly(const TablePlace& place) const;   // valid but for one bit of the seal
  bool Foreign(const TablePlace& place) const;  // sealed rightly, but for another place
  bool Blank() const;
};
static_assert(sizeof(TablePage) == 4096);
// Of all kBlocksPerChunk entries of a file: equal for equal files.
uint64_t DigestOfEntries(std::span<const uint64_t> table);

inline constexpr uint32_t TablePageOf(uint32_t block) { return block / kEntriesPerPage; }
inline constexpr uint32_t TableSlotOf(uint32_t block) { return block % kEntriesPerPage; }
inline constexpr uint32_t FirstBlockAfter(uint32_t table_page) {
  return (table_page + 1) * kEntriesPerPage < kBlocksPerChunk ? (table_page + 1) * kEntriesPerPage : kBlocksPerChunk;
}
inline constexpr uint64_t TablePageOffset(uint32_t page) { return kTableOffset + page * 4096ull; }

// Names of replica files: "<chunk, 16 hex digits>.<instance, 16 hex digits>" in "chunks/<low byte of chunk, 2 hex>/".
std::string ReplicaFileName(ChunkId chunk, InstanceId instance);
std::string ReplicaDirectoryName(ChunkId chunk);
// False if it is not such a name.
bool ParseReplicaFileName(const std::string& name, ChunkId& chunk, InstanceId& instance);

}  // namespace shoal
