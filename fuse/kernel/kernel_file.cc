#include "fuse/kernel/kernel_file.h"

#include <unistd.h>

#include <algorithm>

namespace shoal::fuse {

uint64_t PageSize() {
  static const auto kSize = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  return kSize;
}

Extent WholePages(Extent range) {
  const uint64_t page = PageSize();
  return range.length() == 0 ? Extent() : Extent{range.begin / page * page, (range.end + page - 1) / page * page};
}

bool KernelFile::IsSettled(uint32_t thread) const {
  if (MayBeExtending()) return false;
  return !in_flight.last_direct || (thread != 0 && in_flight.last_direct->thread == thread);
}

void KernelFile::FillsPages(Extent range) {
  if (range.length() == 0) return;
  const Extent added = WholePages(range), had = pages.cached.length() > 0 ? pages.cached : added;
  pages.cached = {std::min(had.begin, added.begin), std::max(had.end, added.end)};
  pages.drops_in_a_row = 0;
  ++pages.fills;
}

void KernelFile::Reaches(uint64_t at_least) {
  if (size) size->most = std::max(size->most, at_least);
}

void KernelFile::MayShrink(uint64_t at_most) {
  if (size) size->least = std::min(size->least, at_most);
}

void KernelFile::Forget() {
  size.reset();
  access = {};
  pages = {.cached = {}, .fills = pages.fills + 1};
  shared = inherited = false;
  in_flight.last_direct.reset();
  in_flight.stores.clear();
  in_flight.probe.reset();
  saved = {};
}

}  // namespace shoal::fuse
