#include "fuse/kernel/kernel_traits.h"

#include "common/base/fault_point.h"

namespace shoal::fuse {
namespace {

constexpr uint64_t kHasExpireOnly = 1ull << 35;  // newer than the headers of some Debian 12 systems
constexpr uint32_t kEpochMinor = 44;             // Linux 6.16
// Linux 6.6 drops them only before the write, so a reader can bring the old bytes back. 7.2 mends that, but speaks the
// protocol of 6.18.
constexpr uint32_t kDropsOverwrittenMinor = 46;

}  // namespace

KernelTraits TraitsOf(uint32_t minor, uint64_t flags) {
  const bool expires = (flags & kHasExpireOnly) != 0 && !LEFT_OUT("mount:expiry");
  return {.expires_names = expires,
          .has_epoch = expires && minor >= kEpochMinor,
          .keeps_overwritten = minor < kDropsOverwrittenMinor};
}

}  // namespace shoal::fuse
