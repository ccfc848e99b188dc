// Reads from sysfs the properties and I/O statistics of the block device that holds a data directory.
#pragma once

#include <cstdint>
#include <string>

namespace shoal {

inline constexpr uint32_t kSpinningDepth = 1, kUnknownDepth = 8, kSolidDepth = 64;

// Returns a suitable queue depth (concurrent requests) for the device with this number (st_dev). A composite device,
// such as md or LVM, gets the sum of its members' depths, up to kSolidDepth. btrfs and ZFS report no real device, and
// get kUnknownDepth.
uint32_t DepthOfDevice(uint64_t device, const std::string& sysfs = "/sys");

// A block device's I/O totals since boot, for all processes.
struct DeviceWork {
  uint64_t bytes = 0;    // read and written
  uint64_t busy_ms = 0;  // time during which at least one request was in flight
};
// Returns the I/O totals of the device with this number (st_dev), or zeros if sysfs has none.
DeviceWork WorkOfDevice(uint64_t device, const std::string& sysfs = "/sys");

}  // namespace shoal
