// The pieces that LevelDB's files are made of.
// https://github.com/google/leveldb/blob/1.23/doc/log_format.md, table_format.md
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace shoal::meta {

// A range of database keys, including both ends.
struct KeyRange {
  std::string first, last;
  bool Contains(std::string_view key) const { return first <= key && key <= last; }
};

// Strips the 8-byte suffix (sequence number and type) from a key as LevelDB stores it in a table.
inline std::string_view UserKey(std::string_view internal) {
  return internal.substr(0, internal.size() < 8 ? 0 : internal.size() - 8);
}

// CRC-32C as LevelDB stores it ("masked").
uint32_t MaskedCrc(std::string_view data);

uint32_t Fixed32(const char* p);

// Both consume a value from the front of `from`. They return false if it is incomplete, leaving `from` unspecified.
bool TakeNumber(std::string_view* from, uint64_t* number);
bool TakeBytes(std::string_view* from, std::string_view* bytes);  // a varint length, then that many bytes

}  // namespace shoal::meta
