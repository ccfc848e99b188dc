#include "fuse/kernel/kernel_traits.h"

#include "common/base/fault_point.h"

namespace shoal::fuse {
namespace {

constexpr uint64_t kHasExpireOnly = 1ull << 35;  // FUSE_HAS_EXPIRE_ONLY, which some Debian 12 headers lack
// The first FUSE minor version at which the kernel is sure to invalidate cached pages after a direct write. Linux 6.6
// does so only before the write, so a reader can bring the old bytes back. Linux 7.2 fixes that, but can't be
// recognized, because it reports the same protocol version as 6.18.
constexpr uint32_t kDropsOverwrittenMinor = 46;
// The first FUSE minor version (Linux 5.17) at which the kernel is sure to raise a file's size after copy_file_range.
// Linux 5.10 does so only with the writeback cache (__fuse_copy_file_range, fs/fuse/file.c).
constexpr uint32_t kCopyRaisesSizeMinor = 36;
// The first FUSE minor version (Linux 6.16) at which the kernel writes pages back without making copies of them.
constexpr uint32_t kWritesInPlaceMinor = 44;
// The FUSE minor version of Linux 6.19 to 7.1, which may invalidate a name without a lock, and also of 6.18 and 7.2.
constexpr uint32_t kMaySkipLockMinor = 45;

}  // namespace

KernelTraits TraitsOf(uint32_t minor, uint64_t flags) {
  const bool expires = (flags & kHasExpireOnly) != 0 && !LEFT_OUT("mount:expiry");
  return {.expires_names = expires,
          .keeps_overwritten = minor < kDropsOverwrittenMinor,
          .copy_keeps_size = minor < kCopyRaisesSizeMinor,
          .queues_copies = minor < kWritesInPlaceMinor,
          .may_skip_lock = expires && minor >= kMaySkipLockMinor};
}

}  // namespace shoal::fuse
