// How the FUSE caches differ between versions of Linux.
#pragma once

#include <cstdint>

namespace shoal::fuse {

// The cache-related FUSE features and defects of the running kernel.
struct KernelTraits {
  bool expires_names = false;      // the kernel supports FUSE_EXPIRE_ONLY
  bool keeps_overwritten = false;  // direct I/O can leave outdated pages in the cache
  bool copy_keeps_size = false;    // copy_file_range does not raise the size that the kernel has for its target
  // A dirty page counts as written back once a copy of it is queued, even while a truncation holds that queue up.
  bool queues_copies = false;
  // The kernel may be one that invalidates a name without first taking the lock of the name's parent.
  bool may_skip_lock = false;
};

// Returns the traits, given the minor protocol version and the flags in the kernel's INIT request. The kernel's release
// number is not used, because vendors backport features.
KernelTraits TraitsOf(uint32_t minor, uint64_t flags);

}  // namespace shoal::fuse
