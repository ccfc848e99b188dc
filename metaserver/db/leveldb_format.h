// The pieces that LevelDB's files are made of.
// https://github.com/google/leveldb/blob/1.23/doc/log_format.md, table_format.md
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace shoal::meta {

// Keys of a part of a database; both ends belong to it. A plain value.
struct KeyRange {
  std::string first, last;
  bool Contains(std::string_view key) const { return first <= key && key <= last; }
};

// The key as users give it, of one that stands in a table: that ends with 8 bytes of its own.
inline std::string_view UserKey(std::string_view internal) {
  return internal.substr(0, internal.size() < 8 ? 0 : internal.size() - 8);
}

// CRC-32C as LevelDB stores it ("masked").
uint32_t MaskedCrc(std::string_view data);

uint32_t Fixed32(const char* p);

// Take something from the front. False: it is not there as a whole, and what is left of `from` means nothing.
bool TakeNumber(std::string_view* from, uint64_t* number);
bool TakeBytes(std::string_view* from, std::string_view* bytes);  // led by their length

}  // namespace shoal::meta
