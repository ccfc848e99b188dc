#include "fuse/kernel/kernel_file.h"

#include <algorithm>

namespace shoal::fuse {

bool KernelFile::IsSettled(uint32_t thread) const {
  if (MayBeExtending()) return false;
  return !in_flight.last_direct || (thread != 0 && in_flight.last_direct->thread == thread);
}

void KernelFile::FillsPages() {
  pages.last_dropped = false;
  ++pages.fills;
}

void KernelFile::Reaches(uint64_t at_least) {
  if (size) size->most = std::max(size->most, at_least);
}

void KernelFile::Forget() {
  size.reset();
  access = {};
  pages = {.fills = pages.fills + 1};
  shared = inherited = false;
  in_flight.last_direct.reset();
  in_flight.stores.clear();
  in_flight.probe.reset();
  saved = {};
}

}  // namespace shoal::fuse
