// DataDirectory: one line `data =` of the settings.
#pragma once

#include <cstdint>
#include <string>

namespace shoal {

// A directory that holds replicas, with how much of it Shoal may use. A plain value.
struct DataDirectory {
  std::string path;
  uint64_t capacity = 0;  // bytes; 0: the size of its file system
  uint32_t depth = 0;     // requests that its disk gets at once; 0: by the device
};

}  // namespace shoal
