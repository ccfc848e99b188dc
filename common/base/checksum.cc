#include "common/base/checksum.h"

#include <xxhash.h>

// XXH3 using the widest vector instructions that the processor has (xxh_x86dispatch.h). Only some builds of libxxhash
// have this function, such as Debian's for amd64. With other builds the weak symbol is null.
extern "C" [[gnu::weak]] XXH64_hash_t XXH3_64bits_withSeed_dispatch(const void* data, size_t size, XXH64_hash_t seed);

namespace shoal {

uint64_t Checksum(const void* data, size_t size, uint64_t seed) {
  if (XXH3_64bits_withSeed_dispatch) return XXH3_64bits_withSeed_dispatch(data, size, seed);
  return XXH3_64bits_withSeed(data, size, seed);
}

}  // namespace shoal
