#include "fuse/fs/mapped_writes.h"

#include <algorithm>
#include <vector>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

MappedWrites::MappedWrites(MountFs& fs) : fs_(fs), written_(fs.loop()) {}

Task<Result<uint64_t>> MappedWrites::Write(client::Handle& handle, uint64_t offset, Buffer pages,
                                           client::WriteHow how) {
  const InodeId file = handle.inode();
  const uint64_t end = offset + pages.size();
  std::vector<std::pair<uint64_t, uint64_t>> gaps = {{end, end}};
  for (const Range& range : bypassed_) {
    if (range.file == file && range.begin < end) gaps.emplace_back(range.begin, range.end);
  }
  std::ranges::sort(gaps);
  const auto mine = waiting_.emplace(file, next_++).first;
  Result<uint64_t> written = offset;
  uint64_t at = offset;
  for (const auto& [begin, behind] : gaps) {
    if (written && at < begin)
      written = co_await fs_.engine().Write(handle, at, pages.Slice(at - offset, begin - at), how);
    at = std::max(at, behind);
  }
  waiting_.erase(mine);
  written_.WakeAll();
  CO_TRY(written);
  co_return offset;
}

bool MappedWrites::HasWaiting(InodeId file, uint64_t before) const {
  const auto first = waiting_.lower_bound({file, 0});
  return first != waiting_.end() && first->first == file && first->second < before;
}

bool MappedWrites::IsQuiet(InodeId file) const {
  return !HasWaiting(file, next_) && std::ranges::find(bypassed_, file, &Range::file) == bypassed_.end();
}

Task<void> MappedWrites::AwaitEarlier(InodeId file) {
  for (const uint64_t now = next_; HasWaiting(file, now);) co_await written_.Wait();
}

Task<void> MappedWrites::Drop(InodeId file, uint64_t offset, uint64_t length) {
  if (fs_.caches().IsPaged(file) && fs_.MayBeMapped(file)) co_await fs_.caches().DropOverwritten(file, offset, length);
}

}  // namespace shoal::fuse
