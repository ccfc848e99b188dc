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

#include "chunkserver/replica/identity.h"
#include "common/base/checksum.h"
#include "common/os/files.h"

namespace shoal {

inline constexpr char kHistoryName[] = "history";

// The header of DIR/history. It lies within one sector, so a power cut can't tear it. Like the other structs here, it
// is stored in its in-memory layout and ends with a checksum of the preceding bytes.
struct HistoryHeader {
  std::array<char, 8> magic{'S', 'H', 'O', 'A', 'L', 'H', 'I', 'S'};
  uint32_t format = 1;
  uint8_t clean = 0;        // the process that wrote this stopped cleanly
  uint8_t listed = 0;       // DIR/suspects lists some possibly outdated replicas
  uint8_t all_suspect = 0;  // treat all replicas as possibly outdated, e.g. as DIR/suspects could not be written
  uint8_t unused = 0;
  uint64_t disk = 0;  // the directory's random id
  uint64_t mark = 0;
  uint64_t run = 0;                  // RunMark::run
  int64_t started_ns = 0;            // when its process began to use the directory
  int64_t seen_ns = 0;               // when the process wrote this header
  std::array<char, 440> identity{};  // a copy of DIR/identity, padded with zeros
  uint64_t files = 0;                // DigestOfFiles at the stop; valid only if `clean` is set
  uint64_t checksum = 0;

  void SetIdentity(const DirectoryIdentity& value);
  std::optional<DirectoryIdentity> Identity() const;
  bool operator==(const HistoryHeader&) const = default;
};
static_assert(sizeof(HistoryHeader) == 512);

// The write progress counters (marks) of other servers' data directories, kept in case the metaserver is restored from
// a backup that has only old ones.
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
  uint64_t replica = 0;   // checksum of chunk, instance and version
  uint64_t number = 0;    // the write's number
  uint64_t seal = 0;      // checksum of the last written page of the checksum table; 0 once another write has begun
  uint32_t sequence = 0;  // low 32 bits of ReplicaState::sequence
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

// Sets the checksum of `value`, a HistoryHeader or WitnessedMarks, and writes it at `offset`. Does not sync.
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

// Returns a digest of the names and mtimes of all replica files and packs in `directory`, or 0 on error.
uint64_t DigestOfFiles(Files& files, const std::string& directory);

// Reads the header of DIR/history. Returns nothing if the file is missing or damaged, or has another format.
std::optional<HistoryHeader> ReadHistoryHeader(DiskFile& file);
std::optional<HistoryHeader> ReadHistoryHeader(Files& files, const std::string& directory);

}  // namespace shoal
