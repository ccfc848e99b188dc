// How the FUSE caches differ between versions of Linux.
#pragma once

#include <cstdint>
#include <string>

namespace shoal::fuse {

// A plain value.
struct KernelTraits {
  bool expires_names = false;      // it knows FUSE_EXPIRE_ONLY
  bool forgets_names = false;      // every cached name can be taken back
  bool keeps_overwritten = false;  // direct I/O can leave outdated pages in the cache
};

// `minor`: of the FUSE protocol. `release`: as `uname -r` prints it.
KernelTraits TraitsOf(uint32_t minor, const std::string& release);

}  // namespace shoal::fuse
