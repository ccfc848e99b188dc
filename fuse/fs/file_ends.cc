#include "fuse/fs/file_ends.h"

#include <algorithm>
#include <utility>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {
constexpr Duration kSoon = 1ms;  // the other has his lease by then, or will have it before the question is answered
constexpr Duration kSeldom = 1s;
}  // namespace

FileEnds::FileEnds(MountFs& fs)
    : fs_(fs),
      was_shared_(fs.ledger(), RecordKind::kShared),
      was_followed_(fs.ledger(), RecordKind::kFollowed),
      wake_(fs.loop()),
      tasks_(fs.loop()) {}

FileEnds::Shared& FileEnds::Share(InodeId file) {
  Shared& shared = shared_.try_emplace(file, Shared{.read = was_shared_.contains(file.value)}).first->second;
  was_shared_.insert(file.value);
  return shared;
}

bool FileEnds::Inherit(InodeId file) {
  inherited_.insert(file);
  if (was_followed_.contains(file.value)) Exposed(file);
  return was_shared_.contains(file.value);
}

void FileEnds::Exposed(InodeId file) {
  if (stopping_ || !fs_.IsOpen(file)) return;
  Share(file);
  was_followed_.insert(file.value);
  auto [followed, is_new] = followed_.try_emplace(file, true);
  followed->second = true;
  if (is_new) tasks_.Spawn(Follow(file));
}

Task<void> FileEnds::Follow(InodeId file) {
  for (Duration pause = kSoon;; pause = std::min(pause * 2, kSeldom)) {
    co_await Pause(pause);
    if (stopping_ || !std::exchange(followed_[file], false) || !fs_.IsOpen(file)) break;
    const bool told = co_await Tell(file);
    if (!told && pause < kSeldom) followed_[file] = true;
  }
  followed_.erase(file);
  was_followed_.erase(file.value);
}

Task<void> FileEnds::Pause(Duration length) {
  bool over = false;
  auto timer = WakeAfter(fs_.loop(), length, wake_, &over);
  while (!over && !stopping_) co_await wake_.Wait();
}

// False: that may have been the size before the change.
Task<bool> FileEnds::Tell(InodeId file) {
  const client::Cred opener = fs_.OpenerOf(file);
  Result<client::Attr> attr = co_await fs_.engine().GetAttr(opener, file);
  if (!attr) co_return true;
  const bool leased = attr->leased;
  if (!IsSettled(file, 0)) co_await Settle(&*attr);
  if (stopping_) co_return true;
  if (fs_.engine().Truncates(file)) co_return false;  // that answer has the size
  fs_.sizes().Extend(file, attr->size);
  co_return leased;
}

void FileEnds::WroteDirectly(InodeId file, uint32_t thread, uint64_t offset, uint64_t length) {
  Written& last = written_[file];
  // A long write comes in pieces.
  if (thread != 0 && last.thread == thread && last.offset + last.length == offset) last.length += length;
  else last = {.thread = thread, .offset = offset, .length = length};
}

bool FileEnds::MayBeExtending(InodeId file) const { return under_way_.contains(file) && fs_.caches().IsPaged(file); }

Task<void> FileEnds::Settle(client::Attr* attr) {
  const InodeId file = attr->inode;
  const Written last = written_[file];
  const uint64_t coming = MayBeExtending(file) ? std::min(under_way_[file], attr->size) : 0;
  co_await fs_.caches().DropOverwritten(file, last.offset, last.length);
  co_await fs_.caches().DropOverwritten(file, attr->size - coming, coming);
  attr->leased = false;
  auto now = written_.find(file);
  if (now != written_.end() && now->second == last) written_.erase(now);
}

Task<void> FileEnds::DropWritten(InodeId file, uint64_t offset, uint64_t length, bool last) {
  const uint64_t drop = ++drops_;
  if (last && length > 0) last_dropped_[file] = drop;
  co_await fs_.caches().DropOverwritten(file, offset, length);
  const auto found = last_dropped_.find(file);
  if (found != last_dropped_.end() && found->second == drop) found->second = kDone;
}

void FileEnds::Opened(InodeId file, uint64_t asked) {
  if (!fs_.engine().HeldSince(file, asked)) Exposed(file);
}

// Who opens the file later does not make the kernel's size right, so that goes by the file and not by the handle.
void FileEnds::GivesPages(InodeId file, uint64_t opened) {
  if (fs_.engine().HeldSince(file, opened) && !was_shared_.contains(file.value)) return;
  Shared& shared = Share(file);
  if (shared.sized == 0 || !fs_.engine().HeldSince(file, shared.sized)) shared.read = true;
}

Task<void> FileEnds::DropZeroed(InodeId file, uint64_t offset, uint64_t length, bool extends) {
  Share(file).read = false;
  co_await fs_.caches().DropMisplaced(file, offset, length);
  const uint64_t clock = fs_.engine().LeaseClock();
  const client::Cred opener = fs_.OpenerOf(file);
  const Result<client::Attr> attr = co_await fs_.engine().GetAttr(opener, file);
  if (!attr || stopping_) co_return;
  if (attr->size > (extends ? offset + length : 0)) {
    const bool told = co_await fs_.sizes().ExtendNow(file, attr->size);
    if (!told) co_return;
  }
  Share(file).sized = clock;
}

void FileEnds::Stop() {
  stopping_ = true;
  wake_.WakeAll();
}

Task<void> FileEnds::Join() { co_await tasks_.Join(); }

}  // namespace shoal::fuse
