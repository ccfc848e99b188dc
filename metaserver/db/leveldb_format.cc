#include "metaserver/db/leveldb_format.h"

#include <array>
#include <cstring>

namespace shoal::meta {
namespace {

constexpr std::array<uint32_t, 256> MakeCrcTable() {
  std::array<uint32_t, 256> table{};
  for (uint32_t i = 0; i < 256; ++i) {
    uint32_t crc = i;
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ (crc & 1 ? 0x82f63b78u : 0);
    table[i] = crc;
  }
  return table;
}
constexpr auto kCrcTable = MakeCrcTable();

}  // namespace

uint32_t MaskedCrc(std::string_view data) {
  uint32_t crc = 0xffffffffu;
  for (char c : data) crc = kCrcTable[(crc ^ static_cast<uint8_t>(c)) & 0xff] ^ (crc >> 8);
  crc ^= 0xffffffffu;
  return ((crc >> 15) | (crc << 17)) + 0xa282ead8u;
}

uint32_t Fixed32(const char* p) {
  uint32_t n;
  std::memcpy(&n, p, 4);
  return n;
}

bool TakeNumber(std::string_view* from, uint64_t* number) {
  *number = 0;
  for (int shift = 0; shift < 64 && !from->empty(); shift += 7) {
    auto byte = static_cast<uint8_t>(from->front());
    from->remove_prefix(1);
    *number |= static_cast<uint64_t>(byte & 0x7f) << shift;
    if (!(byte & 0x80)) return true;
  }
  return false;
}

bool TakeBytes(std::string_view* from, std::string_view* bytes) {
  uint64_t length;
  if (!TakeNumber(from, &length) || from->size() < length) return false;
  *bytes = from->substr(0, length);
  from->remove_prefix(length);
  return true;
}

}  // namespace shoal::meta
