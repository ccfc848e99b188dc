// What Linux tells of the device below a data directory.
#pragma once

#include <cstdint>
#include <string>

namespace shoal {

inline constexpr uint32_t kSpinningDepth = 1, kUnknownDepth = 8, kSolidDepth = 64;

// How many requests the device with this number (st_dev) should have at once. One that is made of others, as by md or
// LVM, gets the sum of theirs, up to kSolidDepth. btrfs and ZFS name no device.
uint32_t DepthOfDevice(uint64_t device, const std::string& sysfs = "/sys");

// What a device has done since the system started, for all processes.
struct DeviceWork {
  uint64_t bytes = 0;    // read and written
  uint64_t busy_ms = 0;  // with at least one request under way
};
// Zeros if Linux does not tell.
DeviceWork WorkOfDevice(uint64_t device, const std::string& sysfs = "/sys");

}  // namespace shoal
