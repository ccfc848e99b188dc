#include "common/os/host_name.h"

#include <fmt/format.h>
#include <unistd.h>

#include "common/os/files.h"

namespace shoal {

std::string HostName() {
  char name[256] = {};  // Linux has at most 64 bytes
  return gethostname(name, sizeof name - 1) == 0 && name[0] ? name : "localhost";
}

std::string MachineId() {
  const uint64_t id = RealFiles().BootId();
  return id ? fmt::format("{:016x}", id) : "";
}

}  // namespace shoal
