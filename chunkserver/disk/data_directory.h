// DataDirectory: one `data =` line of the chunkserver's settings.
#pragma once

#include <cstdint>
#include <string>

namespace shoal {

// A directory that holds replicas, and the limits on Shoal's use of it.
struct DataDirectory {
  std::string path;
  uint64_t capacity = 0;  // bytes that Shoal may use; 0: the size of the file system
  uint32_t depth = 0;     // concurrent requests to the disk; 0: chosen to suit the device
};

}  // namespace shoal
