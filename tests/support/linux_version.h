// For tests of what only newer kernels can do.
#pragma once

#include <fstream>
#include <utility>

namespace shoal::test {

inline bool IsLinuxAtLeast(int major, int minor) {
  std::pair<int, int> version;
  char dot = 0;
  std::ifstream("/proc/sys/kernel/osrelease") >> version.first >> dot >> version.second;
  return version >= std::pair(major, minor);
}

}  // namespace shoal::test
