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

// It lies within one sector, so a power cut leaves the old one or the new one. Like the others a plain value, written
// as it stands in memory, which ends with the checksum of the rest.
struct HistoryHeader {
  std::array<char, 8> magic{'S', 'H', 'O', 'A', 'L', 'H', 'I', 'S'};
  uint32_t format = 1;
  uint8_t clean = 0;        // its process has stopped cleanly
  uint8_t listed = 0;       // DIR/suspects names replicas
  uint8_t all_suspect = 0;  // that list could not be written
  uint8_t unused = 0;
  uint64_t disk = 0;  // random
  uint64_t mark = 0;
  uint64_t run = 0;                  // RunMark::run
  int64_t started_ns = 0;            // when its process began to use the directory
  int64_t seen_ns = 0;               // when it wrote this
  std::array<char, 440> identity{};  // a copy of DIR/identity, padded with zeros
  uint64_t files = 0;                // with `clean`: DigestOfFiles
  uint64_t checksum = 0;

  void SetIdentity(const DirectoryIdentity& value);
  std::optional<DirectoryIdentity> Identity() const;
  bool operator==(const HistoryHeader&) const = default;
};
static_assert(sizeof(HistoryHeader) == 512);

// The marks of other servers' directories.
struct WitnessedMarks {
  static constexpr uint64_t kOffset = 4096;
  struct One {
    uint64_t disk = 0;  // 0: none
    uint64_t mark = 0;
  };
  std::array<One, 255> marks{};
  uint64_t unused = 0;
  uint64_t checksum = 0;
};
static_assert(sizeof(WitnessedMarks) == 4096);

// What a replica's last write has left.
struct LastWrite {
  static constexpr uint64_t kOffset = 8192;
  static constexpr size_t kPlaces = 8192;
  uint64_t replica = 0;   // checksum of chunk, instance and version
  uint64_t number = 0;    // of the write
  uint64_t seal = 0;      // of the page of the checksum table that was written last; 0: another write has begun
  uint32_t sequence = 0;  // of the replica's state: the low 32 bits
  uint8_t page = 0;
  std::array<uint8_t, 3> check{};  // the low bytes of the checksum of all before

  void Seal();
  bool Valid() const;
};
static_assert(sizeof(LastWrite) == 32);

template <typename T>
std::span<uint8_t> RawBytes(T& value) {
  return {reinterpret_cast<uint8_t*>(&value), sizeof value};
}

// Of a header and of WitnessedMarks. Not durable.
template <typename T>
Status WriteSealed(DiskFile& file, uint64_t offset, T& value) {
  value.checksum = Checksum(&value, offsetof(T, checksum));
  return file.Write(offset, RawBytes(value));
}

// Nothing: it can't be read, or does not match its checksum.
template <typename T>
std::optional<T> ReadSealed(DiskFile& file, uint64_t offset) {
  T value;
  const Result<size_t> read = file.Read(offset, RawBytes(value));
  if (!read || *read != sizeof value || value.checksum != Checksum(&value, offsetof(T, checksum))) return std::nullopt;
  return value;
}

// Of the names and mtimes of all replica files and packs. 0: not known.
uint64_t DigestOfFiles(Files& files, const std::string& directory);

// Nothing: the file is missing or damaged, or of another format.
std::optional<HistoryHeader> ReadHistoryHeader(DiskFile& file);
std::optional<HistoryHeader> ReadHistoryHeader(Files& files, const std::string& directory);

}  // namespace shoal
