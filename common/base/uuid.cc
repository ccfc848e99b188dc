#include "common/base/uuid.h"

#include <fmt/format.h>

#include <random>

namespace shoal {

std::string RandomUuid() {
  std::random_device random;
  uint32_t w[4];
  for (uint32_t& word : w) word = random();
  w[1] = (w[1] & 0xffff0fff) | 0x4000;
  w[2] = (w[2] & 0x3fffffff) | 0x80000000;
  return fmt::format("{:08x}-{:04x}-{:04x}-{:04x}-{:04x}{:08x}", w[0], w[1] >> 16, w[1] & 0xffff, w[2] >> 16,
                     w[2] & 0xffff, w[3]);
}

}  // namespace shoal
