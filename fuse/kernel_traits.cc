#include "fuse/kernel_traits.h"

#include <sys/utsname.h>

#include <sstream>
#include <utility>

namespace shoal::fuse {
namespace {

constexpr uint32_t kExpireMinor = 38;  // Linux 6.2
constexpr uint32_t kEpochMinor = 44;   // Linux 6.16: FUSE_NOTIFY_INC_EPOCH

}  // namespace

KernelTraits TraitsOf(uint32_t minor, const std::string& release) {
  std::pair<int, int> version;
  char dot = 0;
  std::istringstream(release) >> version.first >> dot >> version.second;
  // FUSE_NOTIFY_INVAL_ENTRY skips negative entries and does not wait for pending lookups: from Linux's commit
  // c9ba789dad15 to the revert that begins with c12bbaf7c2d1.
  const bool skips_names = version >= std::pair(6, 19) && version < std::pair(7, 2);
  return {.expires_names = minor >= kExpireMinor,
          .forgets_names = minor >= kEpochMinor && !skips_names,
          // Linux 6.6 drops them only before the write, so a reader can bring the old bytes back.
          .keeps_overwritten = version < std::pair(7, 2)};
}

std::string KernelRelease() {
  utsname kernel{};
  uname(&kernel);
  return kernel.release;
}

}  // namespace shoal::fuse
