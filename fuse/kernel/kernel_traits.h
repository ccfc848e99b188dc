// How the FUSE caches differ between versions of Linux.
#pragma once

#include <cstdint>

namespace shoal::fuse {

// A plain value.
struct KernelTraits {
  bool expires_names = false;      // it knows FUSE_EXPIRE_ONLY
  bool has_epoch = false;          // it knows FUSE_NOTIFY_INC_EPOCH, so older releases lend it names for longer
  bool keeps_overwritten = false;  // direct I/O can leave outdated pages in the cache
};

// By what the kernel offers in its INIT request. Its release number says little, as vendors backport.
KernelTraits TraitsOf(uint32_t minor, uint64_t flags);

}  // namespace shoal::fuse
