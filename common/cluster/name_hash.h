// The hash that orders the names of a directory. The metaserver stores them by it, and mounts list them by it.
#pragma once

#include <cstdint>
#include <string_view>

#include "common/base/checksum.h"

namespace shoal {

inline constexpr uint32_t kNameHashBits = 55;

// Returns the readdir cookie that `name` gets unless another name in its directory has the same hash: hash << 8, which
// fits in 63 bits and is above 2.
inline uint64_t FirstCookieOf(std::string_view name, uint64_t seed, uint32_t bits = kNameHashBits) {
  uint64_t hash = Checksum(name, seed) >> (64 - bits);
  if (hash == 0) hash = 1;  // avoid cookie 0, which means the start of the listing
  return hash << 8;
}

}  // namespace shoal
