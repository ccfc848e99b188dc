#include "fuse/fs/size_follower.h"

#include <fcntl.h>

#include <algorithm>
#include <utility>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

using Following = KernelFile::Following;

// The delay between giving up a file's lease to another mount and first fetching the file's size. It lets the other
// mount get its lease before the metaserver answers the fetch.
constexpr Duration kSoon = 1ms;
constexpr Duration kSeldom = 1s;

// Returns whether the file is open in a way that lets a call use the kernel's size without asking for it.
bool GoesBySize(const MountFs& fs, const KernelFile& file) {
  return std::ranges::any_of(fs.HandlesOf(file.inode), [](const FileHandle* handle) {
    return (handle->flags & (O_ACCMODE | O_APPEND)) != O_WRONLY;
  });
}

}  // namespace

SizeFollower::SizeFollower(MountFs& fs) : fs_(fs), wake_(fs.loop()), tasks_(fs.loop()) {}

void SizeFollower::Exposed(const KernelFilePtr& file) {
  if (stopped_ || !file || file->handles.all == 0) return;
  fs_.files().Share(*file);
  if (!file->saved.followed) file->saved.followed = fs_.ledger().Put(RecordKind::kFollowed, file->inode.value);
  if (!GoesBySize(fs_, *file)) return;
  if (std::exchange(file->following, Following::kChanged) == Following::kNo) tasks_.Spawn(Follow(file));
}

void SizeFollower::Opened(const KernelFilePtr& file) {
  if (file->saved.followed && file->following == Following::kNo) Exposed(file);
}

Task<void> SizeFollower::Follow(KernelFilePtr file) {
  for (Duration pause = kSoon;; pause = std::min(pause * 2, kSeldom)) {
    co_await Pause(pause);
    if (stopped_ || file->following == Following::kTold || file->handles.all == 0) break;
    file->following = Following::kTold;
    const bool told = co_await Tell(*file);
    if (!told && pause < kSeldom) file->following = Following::kChanged;
  }
  file->following = Following::kNo;
  file->saved.followed = Record();
}

Task<void> SizeFollower::Pause(Duration length) {
  bool over = false;
  const auto timer = WakeAfter(fs_.loop(), length, wake_, &over);
  while (!over && !stopped_) co_await wake_.Wait();
}

Task<bool> SizeFollower::Tell(KernelFile& file) {
  // Wait while KernelSizes is setting the file's attributes in the kernel by a lookup. GetAttr takes a new lease, and
  // the invalidation at that lease's recall would make the kernel discard the lookup's answer.
  while (file.in_flight.probing) co_await fs_.sizes().probed().Wait();
  if (stopped_) co_return true;
  const client::Cred opener = fs_.OpenerOf(file.inode);
  Result<client::Attr> attr = co_await fs_.engine().GetAttr(opener, file.inode);
  if (!attr) co_return true;
  const bool leased = attr->leased;
  if (!file.IsSettled(0)) co_await fs_.files().Settle(file, &*attr);
  if (stopped_) co_return true;
  if (fs_.engine().Truncates(file.inode)) co_return false;  // the answer to the truncation will carry the size
  fs_.sizes().BeginStore(file, attr->size);
  co_return leased;
}

void SizeFollower::Stop() {
  stopped_ = true;
  wake_.WakeAll();
}

}  // namespace shoal::fuse
