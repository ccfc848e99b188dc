#include "metaserver/db/leveldb_format.h"

#include <array>
#include <cstring>

namespace shoal::meta {
namespace {

// Builds the slicing-by-8 CRC tables: table n gives the CRC of a byte followed by n zero bytes.
constexpr std::array<std::array<uint32_t, 256>, 8> MakeCrcTables() {
  std::array<std::array<uint32_t, 256>, 8> tables{};
  for (uint32_t i = 0; i < 256; ++i) {
    uint32_t crc = i;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ (crc & 1 ? 0x82f63b78u : 0);
      table[i] = crc;
    }
  }
  return tables;
}
constexpr auto kCrcTables = MakeCrcTables();

}  // namespace

uint32_t MaskedCrc(std::string_view data) {
  const auto& t = kCrcTables;
  uint32_t crc = 0xffffffffu;
  for (; data.size() >= 8; data.remove_prefix(8)) {
    const uint32_t a = Fixed32(&data[0]) ^ crc, b = Fixed32(&data[4]);
    crc = t[7][a & 0xff] ^ t[6][(a >> 8) & 0xff] ^ t[5][(a >> 16) & 0xff] ^ t[4][a >> 24] ^ t[3][b & 0xff] ^
          t[2][(b >> 8) & 0xff] ^ t[1][(b >> 16) & 0xff] ^ t[0][b >> 24];
  }
  for (char c : data) crc = t[0][(crc ^ static_cast<uint8_t>(c)) & 0xff] ^ (crc >> 8);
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
