// A ledger for tests.
#pragma once

#include <sys/mman.h>

#include "fuse/ledger.h"

namespace shoal::fuse {

inline Descriptor NewMemory() { return Descriptor(memfd_create("test", MFD_CLOEXEC)); }

}  // namespace shoal::fuse
