// The layout of DIR/history, byte by byte (docs/internals/formats.md). All numbers are little-endian.
//
//   [0, 512)             HistoryHeader
//   [4 KiB, 8 KiB)       WitnessedMarks
//   [8 KiB, +256 KiB)    8192 x LastWrite; a chunk's place is its id modulo that number
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "common/base/checksum.h"
#include "common/cluster/identity.h"
#include "common/os/files.h"

namespace shoal {

inline constexpr char kHistoryName[] = "history";

// The header of DIR/history. It lies within one sector, so a power cut can't tear it. Like the other structs here, it
// is stored in its in-memory layout and ends with a checksum of the preceding bytes.
struct HistoryHeader {
  std::array<char, 8> magic{'S', 'H', 'O', 'A', 'L', 'H', 'I', 'S'};
  uint32_t format = 1;
  uint8_t clean = 0;        // the process that wrote this stopped cleanly
  uint8_t listed = 0;       // 1 if the file DIR/suspects names any replicas that may be outdated
  uint8_t all_suspect = 0;  // 1: all replicas may be outdated; set e.g. if their list could not be saved
  uint8_t unused = 0;
  uint64_t disk = 0;  // the directory's random id
  uint64_t mark = 0;
  uint64_t run = 0;                  // the directory's run number, which changes after each unclean stop (RunMark::run)
  int64_t started_ns = 0;            // when the server process began to use the directory
  int64_t seen_ns = 0;               // when the process wrote this header
  std::array<char, 440> identity{};  // a copy of DIR/identity, padded with zeros
  uint64_t files = 0;                // digest of the replica files' names and mtimes at shutdown; valid only if `clean`
  uint64_t checksum = 0;

  void SetIdentity(const DirectoryIdentity& value);
  std::optional<DirectoryIdentity> Identity() const;
  bool operator==(const HistoryHeader&) const = default;
};
static_assert(sizeof(HistoryHeader) == 512);

// When the directory's server last crashed. The header tells that only until the next start. It has a sector of its
// own.
struct LastCrash {
  static constexpr uint64_t kOffset = 512;
  int64_t seen_ns = 0;  // HistoryHeader::seen_ns of the process that crashed
  uint64_t checksum = 0;
};

// Copies of the write progress counters (marks) of other servers' data directories. A metaserver that was restored from
// a backup has only old values, and can get newer ones from these copies.
struct WitnessedMarks {
  static constexpr uint64_t kOffset = 4096;
  struct One {
    uint64_t disk = 0;  // the directory's id; 0 in an unused entry
    uint64_t mark = 0;
  };
  std::array<One, 255> marks{};
  uint64_t unused = 0;
  uint64_t checksum = 0;
};
static_assert(sizeof(WitnessedMarks) == 4096);

// A record of a replica's last write. A replica file that does not show this write may be an older copy.
struct LastWrite {
  static constexpr uint64_t kOffset = 8192;
  static constexpr size_t kPlaces = 8192;
  uint64_t replica = 0;  // identifies the replica: a hash of its chunk, instance and version
  uint64_t number = 0;   // the write's position in the replica's sequence of writes
  // The checksum that page `page` of the replica's checksum table had after the write. A file with another value there
  // lacks the write. 0 once the next write has begun, which disables that comparison.
  uint64_t seal = 0;
  uint32_t sequence = 0;  // low 32 bits of the sequence number in the file's state page at that write
  uint8_t page = 0;
  std::array<uint8_t, 3> check{};  // the low bytes of the checksum of the preceding fields

  void Seal();
  bool Valid() const;
};
static_assert(sizeof(LastWrite) == 32);

template <typename T>
std::span<uint8_t> RawBytes(T& value) {
  return {reinterpret_cast<uint8_t*>(&value), sizeof value};
}

// Sets the checksum of `value`, one of the structs above, and writes it at `offset`. Does not sync.
template <typename T>
Status WriteSealed(DiskFile& file, uint64_t offset, T& value) {
  value.checksum = Checksum(&value, offsetof(T, checksum));
  return file.Write(offset, RawBytes(value));
}

// Reads what WriteSealed wrote. Returns nothing if the read fails or the checksum does not match.
template <typename T>
std::optional<T> ReadSealed(DiskFile& file, uint64_t offset) {
  T value;
  const Result<size_t> read = file.Read(offset, RawBytes(value));
  if (!read || *read != sizeof value || value.checksum != Checksum(&value, offsetof(T, checksum))) return std::nullopt;
  return value;
}

// Returns a digest of the names and mtimes of the replica files and packs in `directory`. Returns 0 if its folder
// `chunks` can't be listed, or a file's times can't be read.
uint64_t DigestOfFiles(Files& files, const std::string& directory);

// Reads the header of DIR/history. Returns nothing if the file is missing or damaged, or has another format.
std::optional<HistoryHeader> ReadHistoryHeader(DiskFile& file);
std::optional<HistoryHeader> ReadHistoryHeader(Files& files, const std::string& directory);

}  // namespace shoal
