#include "fuse/kernel_traits.h"

#include "common/os/system_calls.h"

namespace shoal::fuse {
namespace {

constexpr uint32_t kExpireMinor = 38;  // Linux 6.2
constexpr uint32_t kEpochMinor = 44;   // Linux 6.16: FUSE_NOTIFY_INC_EPOCH

}  // namespace

KernelTraits TraitsOf(uint32_t minor, const std::string& release) {
  // FUSE_NOTIFY_INVAL_ENTRY skips negative entries and does not wait for pending lookups: from Linux's commit
  // c9ba789dad15 to the revert that begins with c12bbaf7c2d1.
  const bool skips_names = IsLinuxAtLeast(6, 19, release) && !IsLinuxAtLeast(7, 2, release);
  return {.expires_names = minor >= kExpireMinor,
          .forgets_names = minor >= kEpochMinor && !skips_names,
          // Linux 6.6 drops them only before the write, so a reader can bring the old bytes back.
          .keeps_overwritten = !IsLinuxAtLeast(7, 2, release)};
}

}  // namespace shoal::fuse
