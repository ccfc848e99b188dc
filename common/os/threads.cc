#include "common/os/threads.h"

#include <fstream>
#include <string>

namespace shoal {

uint32_t ProcessOf(uint32_t thread) {
  std::ifstream status("/proc/" + std::to_string(thread) + "/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("Tgid:")) return static_cast<uint32_t>(std::stoul(line.substr(5)));
  }
  return 0;
}

}  // namespace shoal
