// Test helpers for the Ledger, the shared memory in which a mount records what it has told the kernel.
#pragma once

#include <sys/mman.h>
#include <sys/sendfile.h>

#include "fuse/state/ledger.h"

namespace shoal::fuse {

inline Descriptor NewMemory() { return Descriptor(memfd_create("test", MFD_CLOEXEC)); }

// Returns a copy of `ledger`, as the mount's next process would find it if this one died now.
inline std::unique_ptr<Ledger> LeftBy(const Ledger& ledger) {
  Descriptor copy = NewMemory();
  for (off_t offset = 0; sendfile(copy.get(), ledger.fd(), &offset, 1 << 20) > 0;) {
  }
  return Ledger::Open(std::move(copy)).value();
}

}  // namespace shoal::fuse
