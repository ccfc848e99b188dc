#include "common/cluster/inventory.h"

#include <cstring>

#include "common/base/checksum.h"

namespace shoal {

uint64_t ReplicaDigest(ChunkId chunk, ChunkVersion version, InstanceId instance) {
  uint8_t bytes[20];  // little-endian, as all machines that Shoal runs on
  std::memcpy(bytes, &chunk.value, 8);
  std::memcpy(bytes + 8, &version.value, 4);
  std::memcpy(bytes + 12, &instance.value, 8);
  return Checksum(bytes, sizeof bytes);
}

}  // namespace shoal
