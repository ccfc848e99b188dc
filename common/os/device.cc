#include "common/os/device.h"

#include <fmt/format.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <set>
#include <vector>

namespace shoal {

uint32_t DepthOfDevice(uint64_t device, const std::string& sysfs) {
  namespace fs = std::filesystem;
  std::vector<fs::path> left{fmt::format("{}/dev/block/{}:{}", sysfs, major(device), minor(device))};
  std::set<fs::path> seen;
  uint32_t depth = 0;
  while (!left.empty()) {
    std::error_code error;
    fs::path disk = fs::canonical(left.back(), error);
    left.pop_back();
    if (error) return kUnknownDepth;
    if (fs::exists(disk / "partition", error)) disk = disk.parent_path();
    if (!seen.insert(disk).second) continue;
    const size_t before = left.size();
    for (fs::directory_iterator part(disk / "slaves", error), end; part != end; part.increment(error))
      left.push_back(part->path());
    if (left.size() > before) continue;
    bool rotational = false;
    std::ifstream(disk / "queue/rotational") >> rotational;
    // A virtio disk claims to be rotational whatever backs it, so treat it as solid-state.
    depth += rotational && !disk.string().contains("/virtio") ? kSpinningDepth : kSolidDepth;
  }
  return std::min(depth, kSolidDepth);
}

// The fields are those of Linux's Documentation/block/stat.rst, whose sectors always have 512 bytes.
DeviceWork WorkOfDevice(uint64_t device, const std::string& sysfs) {
  constexpr size_t kReadSectors = 2, kWriteSectors = 6, kIoTicks = 9;
  std::ifstream stat(fmt::format("{}/dev/block/{}:{}/stat", sysfs, major(device), minor(device)));
  std::array<uint64_t, kIoTicks + 1> fields{};
  for (uint64_t& field : fields) stat >> field;
  return {(fields[kReadSectors] + fields[kWriteSectors]) * 512, fields[kIoTicks]};
}

}  // namespace shoal
